//! Legal answers to any command.
//!
//! Owns: one success and one failure per kind of command.
//! Never: keeps state: answers need not agree with each other.
//! Invariants: kind, order and number of elements are what the command asks for.
//! Source: the contract of `api::Reply`.

use api::acl::Acl;
use api::cluster::{QuorumMember, QuorumView, TelemetryPlan};
use api::error::{
    AppendError, GroupError, MetadataError, PartitionError, ReadError, TransactionError,
};
use api::group::{self, consumer, streams};
use api::login::{LoginStep, Mechanism, UserView};
use api::metadata::{
    BrokerEndpoint, ConfigEntry, ConfigResource, ConfigSource, ConfigType, CreatedTopic,
    MetadataView, PartitionView, TopicFilter, TopicKey, TopicView,
};
use api::partition::{
    Append, Appended, Fetch, Fetched, HeaderFound, Isolation, ListedOffset, Records,
};
use api::queue::{Acquired, AcquiredRange, QueueCommand, QueueError, QueueReply, QueueTopic};
use api::quota::{Quota, QuotaEntity, Rate, Whom};
use api::topic::DeletedTopic;
use api::transaction::{Identity, TransactionListing, TransactionState, TransactionView};
use api::{
    AclCommand, AclReply, ClusterCommand, ClusterReply, Command, ConfigCommand, ConfigReply,
    CoordinatorCommand, CoordinatorReply, GroupCommand, GroupReply, LoginCommand, LoginReply,
    PartitionCommand, PartitionReply, ProducerCommand, ProducerReply, QuotaCommand, QuotaReply,
    Reply, TopicCommand, TopicReply, TransactionCommand, TransactionReply,
};
use bytes::Bytes;
use model::batch::{BatchBuilder, NewRecord};
use model::ids::{BrokerId, Generation, PartitionId, ProducerEpoch, ProducerId, TopicId};
use model::offset::{LeaderEpoch, Offset};
use model::prng::Prng;

/// An answer; `None` for the one command that has none.
pub(crate) fn reply_to(command: &Command, prng: &mut Prng) -> Option<Reply> {
    let fails = prng.chance(1, 3);
    Some(match command {
        Command::Partition(command) => partition_reply(command, prng, fails)?.into(),
        Command::Topic(command) => topic_reply(command, fails).into(),
        Command::Cluster(ClusterCommand::Mirror(_)) => ClusterReply::Mirrored(Ok(())).into(),
        Command::Cluster(invite @ ClusterCommand::Invite(_)) => {
            invite.refused(MetadataError::TimedOut).into()
        }
        Command::Cluster(ClusterCommand::Quorum) => {
            ClusterReply::Quorum(or_metadata(fails, quorum)).into()
        }
        Command::Cluster(ClusterCommand::Reassign(wanted)) => {
            ClusterReply::Reassigned(or_metadata(fails, || vec![Ok(()); wanted.moves.len()])).into()
        }
        Command::Cluster(
            asked @ (ClusterCommand::Pulse
            | ClusterCommand::Levels
            | ClusterCommand::RaiseLevel(_)
            | ClusterCommand::Moves
            | ClusterCommand::SetDuty(_)
            | ClusterCommand::Elect(_)
            | ClusterCommand::ElectUnclean(_)),
        ) => asked.refused(MetadataError::TimedOut).into(),
        Command::Cluster(ClusterCommand::Telemetry(client)) => {
            let plan = || TelemetryPlan {
                instance: client.instance.unwrap_or([7; 16]),
                metrics: vec!["org.apache.kafka.".to_owned()],
                interval_ms: 100,
            };
            ClusterReply::Telemetry(or_metadata(fails, plan)).into()
        }
        Command::Config(command) => config_reply(command, fails).into(),
        Command::Quota(command) => quota_reply(command, fails).into(),
        Command::Group(command) => group_reply(command, fails).into(),
        Command::Coordinator(command) => coordinator_reply(command, fails).into(),
        Command::Transaction(command) => transaction_reply(command, fails).into(),
        Command::Login(command) => login_reply(command, fails).into(),
        Command::Acl(command) => acl_reply(command, fails).into(),
        // No Kafka request asks for one.
        Command::Audit(command) => command.refused().into(),
        Command::Queue(command) => queue_reply(command, prng, fails)?.into(),
        Command::Survey(command) => command.refused(GroupError::NotAvailable).into(),
        Command::Producer(ProducerCommand::InitId) => {
            let identity = (ProducerId::new(1_000), ProducerEpoch::new(0));
            ProducerReply::Id(or_metadata(fails, || identity)).into()
        }
    })
}

fn acl_reply(command: &AclCommand, fails: bool) -> AclReply {
    let found = or_metadata(fails, || vec![Acl::membership("anna", "admin")]);
    match command {
        AclCommand::Describe(_) => AclReply::Described(found),
        AclCommand::Create(acls) => AclReply::Created(vec![found.map(drop); acls.len()]),
        AclCommand::Delete(filters) => AclReply::Deleted(vec![found; filters.len()]),
    }
}

fn quorum() -> (QuorumView, Vec<BrokerEndpoint>) {
    let member = |id, log_end| QuorumMember {
        broker: BrokerId::new(id),
        log_end,
        heard_ms_ago: Some(log_end),
        caught_up_ms_ago: None,
    };
    let view = QuorumView {
        leader: Some(BrokerId::new(1)),
        term: 2,
        committed: 7,
        voters: vec![member(1, 8), member(2, 0)],
        observers: vec![member(3, 7)],
    };
    (view, vec![endpoint()])
}

fn login_reply(command: &LoginCommand, fails: bool) -> LoginReply {
    match command {
        // Without logins there are no tokens.
        LoginCommand::Step { .. } => LoginReply::Step(LoginStep::Unavailable),
        LoginCommand::Tokens { .. } => LoginReply::Tokens(Err(api::token::TokenError::WrongLogin)),
        LoginCommand::Users(_) if fails => LoginReply::Users(Vec::new()),
        LoginCommand::Users(_) => LoginReply::Users(vec![UserView {
            name: "anna".to_owned(),
            credentials: vec![(Mechanism::ScramSha256, 4_096)],
        }]),
        LoginCommand::Alter(changes) => {
            let one = |_| or_metadata(fails, || ());
            LoginReply::Altered(changes.iter().map(one).collect())
        }
    }
}

fn partition_reply(
    command: &PartitionCommand,
    prng: &mut Prng,
    fails: bool,
) -> Option<PartitionReply> {
    Some(match command {
        PartitionCommand::CancelFetch { .. } => return None,
        PartitionCommand::EndTransaction(_) => PartitionReply::TransactionEnded(match fails {
            true => Err(AppendError::DiskFull),
            false => Ok(()),
        }),
        PartitionCommand::Delay(command) => command.wish.refused(PartitionError::NotLeader.into()),
        PartitionCommand::Key(_) => PartitionReply::Fetched(Err(PartitionError::NotLeader.into())),
        PartitionCommand::Place(_) | PartitionCommand::AppendIf(_) => {
            PartitionReply::Appended(Err(AppendError::DiskFull))
        }
        PartitionCommand::Append(append) => PartitionReply::Appended(appended(append, fails)),
        PartitionCommand::Fetch(fetch) => PartitionReply::Fetched(fetched(fetch, prng, fails)),
        PartitionCommand::ListOffset(_) => {
            PartitionReply::Offset(or_read(fails, || ListedOffset {
                offset: Some(Offset::new(5)),
                timestamp: Some(1_700_000_000_000),
                leader_epoch: Some(LeaderEpoch::ZERO),
            }))
        }
        PartitionCommand::Producers { .. } => {
            PartitionReply::Producers(Err(PartitionError::NotLeader))
        }
        PartitionCommand::EpochEnd(_) => {
            PartitionReply::EpochEnd(or_read(fails, || Some((LeaderEpoch::ZERO, Offset::new(9)))))
        }
        PartitionCommand::DeleteRecords(_) | PartitionCommand::Trim(_) => {
            PartitionReply::RecordsDeleted(or_read(fails, || Offset::new(3)).map_err(Into::into))
        }
    })
}

fn or_read<T>(fails: bool, value: impl FnOnce() -> T) -> Result<T, ReadError> {
    if fails {
        Err(PartitionError::UnknownTopicOrPartition.into())
    } else {
        Ok(value())
    }
}

fn or_group<T>(fails: bool, value: impl FnOnce() -> T) -> Result<T, GroupError> {
    if fails {
        Err(GroupError::RebalanceInProgress)
    } else {
        Ok(value())
    }
}

fn or_metadata<T>(fails: bool, value: impl FnOnce() -> T) -> Result<T, MetadataError> {
    if fails {
        Err(MetadataError::InvalidRequest("refused".to_owned()))
    } else {
        Ok(value())
    }
}

fn appended(append: &Append, fails: bool) -> Result<Appended, AppendError> {
    assert_eq!(
        append.info.len(),
        append.batch.len(),
        "the view fits the batch"
    );
    if fails {
        return Err(AppendError::TooLarge {
            bytes: append.info.bytes,
            limit: 1,
        });
    }
    Ok(Appended {
        base_offset: Offset::new(7),
        log_append_time: None,
        log_start: Offset::ZERO,
        header: HeaderFound::Believed,
    })
}

fn fetched(fetch: &Fetch, prng: &mut Prng, fails: bool) -> Result<Fetched, ReadError> {
    if fails {
        let (offset, log_end) = (fetch.offset, Offset::new(1));
        return Err(ReadError::OutOfRange {
            offset,
            log_start: Offset::ZERO,
            log_end,
        });
    }
    let mut records = Records::new();
    if prng.chance(1, 2) && fetch.bytes_max > 0 {
        let mut builder = BatchBuilder::new(0);
        let pushed = builder.push(&NewRecord::value(0, b"value"));
        assert!(pushed.is_ok());
        records.push(builder.build().freeze());
    }
    Ok(Fetched {
        bytes: records.iter().map(Bytes::len).sum(),
        records,
        high_watermark: Offset::new(10),
        last_stable: Offset::new(10),
        log_start: Offset::ZERO,
        diverging: None,
        aborted: match fetch.isolation {
            Isolation::ReadUncommitted | Isolation::Stored => Vec::new(),
            Isolation::ReadCommitted => vec![(ProducerId::new(3), Offset::ZERO)],
        },
    })
}

fn queue_reply(command: &QueueCommand, prng: &mut Prng, fails: bool) -> Option<QueueReply> {
    if fails {
        return command.refused(QueueError::Loading);
    }
    let has_some = prng.chance(1, 2);
    Some(match command {
        QueueCommand::Acquire(_) => {
            let mut acquired = Acquired::default();
            if has_some {
                acquired.records.push(Bytes::from_static(b"batch"));
                acquired.ranges.push(AcquiredRange {
                    first: Offset::ZERO,
                    last: Offset::new(2),
                    deliveries: 1,
                });
            }
            QueueReply::Acquired(Ok(acquired))
        }
        QueueCommand::AwaitWork { .. } => QueueReply::Woken(Ok(has_some)),
        QueueCommand::Settle(_) => QueueReply::Settled(Ok(Vec::new())),
        QueueCommand::Describe(_) => QueueReply::Described(Ok(has_some.then(Box::default))),
        QueueCommand::Topics => QueueReply::Topics(Ok(vec![QueueTopic {
            name: "topic".to_owned(),
            id: TopicId::from_bytes([1; 16]),
            partitions: 2,
        }])),
        QueueCommand::SetStart { start, .. } => QueueReply::Started(Ok(*start)),
        QueueCommand::Delete(_) => QueueReply::Deleted(Ok(has_some)),
        _ => return command.refused(PartitionError::NotLeader.into()),
    })
}

fn group_reply(command: &GroupCommand, fails: bool) -> GroupReply {
    match command {
        GroupCommand::Join(join) => GroupReply::Joined(joined(join, fails)),
        GroupCommand::Sync(_) => GroupReply::Synced(or_group(fails, || group::Synced {
            protocol_type: "consumer".to_owned(),
            protocol: "range".to_owned(),
            assignment: Bytes::from_static(b"assignment"),
        })),
        GroupCommand::Heartbeat(_) => GroupReply::Heartbeat(or_group(fails, || ())),
        GroupCommand::Leave(leave) => {
            let each = leave.members.iter().map(|_| Ok(())).collect();
            GroupReply::Left(or_group(fails, || each))
        }
        GroupCommand::Beat(beat) => GroupReply::Beaten(or_group(fails, || consumer::Beaten {
            member: beat.member.clone(),
            epoch: Generation::new(2),
            interval_ms: 5_000,
            assignment: beat.owned.clone(),
        })),
        GroupCommand::ShareBeat(beat) => GroupReply::Beaten(or_group(fails, || consumer::Beaten {
            member: beat.member.clone(),
            epoch: Generation::new(2),
            interval_ms: 5_000,
            assignment: Some([crate::coordinator_log::PARTITION].into()),
        })),
        GroupCommand::AdmitToQueues { .. } => GroupReply::AdmittedToQueues(or_group(fails, || ())),
        GroupCommand::StreamsBeat(beat) => {
            GroupReply::StreamsBeaten(or_group(fails, || streams_beaten(beat)).map_err(Into::into))
        }
        GroupCommand::Commit(commit) => GroupReply::OffsetsCommitted(
            commit
                .offsets
                .iter()
                .map(|one| (one.topic.clone(), one.partition, or_group(fails, || ())))
                .collect(),
        ),
        GroupCommand::FetchCommitted(query) => {
            let asked = query.partitions.clone().unwrap_or_default();
            let found = asked
                .into_iter()
                .map(|(topic, at)| (topic, at, Ok(committed())));
            GroupReply::CommittedOffsets(or_group(fails, || found.collect()))
        }
        GroupCommand::Describe { group } => {
            GroupReply::Described(or_group(fails, || described(group)))
        }
        GroupCommand::Delete { .. } => GroupReply::Deleted(or_group(fails, || ())),
        GroupCommand::DeleteOffsets { partitions, .. } => {
            let each = partitions
                .iter()
                .map(|(topic, at)| (topic.clone(), *at, Ok(())));
            GroupReply::OffsetsDeleted(or_group(fails, || each.collect()))
        }
    }
}

const PRODUCER: Identity = Identity {
    id: ProducerId::new(7),
    epoch: ProducerEpoch::new(1),
};

fn transaction(id: &str) -> TransactionListing {
    TransactionListing {
        id: id.to_owned(),
        producer: PRODUCER,
        state: TransactionState::Ongoing,
        started: None,
    }
}

fn transaction_reply(command: &TransactionCommand, fails: bool) -> TransactionReply {
    if fails {
        return command.refused(TransactionError::Fenced);
    }
    match command {
        TransactionCommand::Begin(_) | TransactionCommand::End(_) => {
            TransactionReply::Identity(Ok(PRODUCER))
        }
        TransactionCommand::Add(add) if add.partitions.len() > 1 => {
            TransactionReply::Missing(add.partitions.iter().take(1).cloned().collect())
        }
        TransactionCommand::Add(_)
        | TransactionCommand::AddGroup { .. }
        | TransactionCommand::Join(_) => TransactionReply::Done(Ok(())),
        TransactionCommand::Describe { id } => TransactionReply::Described(Ok(TransactionView {
            listing: transaction(id),
            timeout_ms: 60_000,
            partitions: vec![("topic".to_owned(), PartitionId::new(0))],
        })),
    }
}

fn coordinator_reply(command: &CoordinatorCommand, fails: bool) -> CoordinatorReply {
    match command {
        CoordinatorCommand::ListTransactions { .. } => {
            CoordinatorReply::Transactions(or_group(fails, || vec![transaction("a")]))
        }
        CoordinatorCommand::Find { .. } | CoordinatorCommand::FindTransaction { .. } => {
            CoordinatorReply::Found(or_group(fails, endpoint))
        }
        CoordinatorCommand::ListGroups { .. } => {
            CoordinatorReply::Groups(or_group(fails, || vec![listed()]))
        }
    }
}

fn joined(join: &group::Join, fails: bool) -> Result<group::Joined, group::JoinRefused> {
    let member = if join.member.is_empty() {
        "member-1".to_owned()
    } else {
        join.member.clone()
    };
    if fails {
        return Err(group::JoinRefused {
            error: GroupError::MemberIdRequired,
            member,
        });
    }
    Ok(group::Joined {
        generation: Generation::new(3),
        protocol_type: join.protocol_type.clone(),
        protocol: join
            .protocols
            .first()
            .map(|(name, _)| name.clone())
            .unwrap_or_default(),
        leader: member.clone(),
        member: member.clone(),
        skip_assignment: join.can_skip_assignment,
        members: vec![(
            member,
            join.instance.clone(),
            Bytes::from_static(b"metadata"),
        )],
    })
}

fn committed() -> group::Committed {
    group::Committed {
        position: Some(group::Position::at(Offset::new(4))),
        metadata: "note".to_owned(),
    }
}

fn described(group: &str) -> group::GroupView {
    group::GroupView {
        group: group.to_owned(),
        state: group::GroupState::Stable,
        protocol_type: "consumer".to_owned(),
        protocol: "range".to_owned(),
        members: vec![group::MemberView {
            member: "member-1".to_owned(),
            instance: None,
            client_id: "fuzz".to_owned(),
            client_host: "/127.0.0.1".to_owned(),
            metadata: Bytes::from_static(b"metadata"),
            assignment: Bytes::new(),
        }],
        readers: Some(Box::new(consumer::ReadersView {
            epoch: Generation::new(3),
            target_epoch: Generation::new(2),
            assignor: "uniform",
            members: vec![reader()],
        })),
        streams: Some(Box::new(streams::StreamsView {
            members: vec![streams::ThreadView::default()],
            ..streams::StreamsView::default()
        })),
    }
}

fn streams_beaten(beat: &streams::StreamsBeat) -> Box<streams::StreamsBeaten> {
    let names = beat.topology.iter().flat_map(streams::Topology::topics);
    let missing = names.map(|name| api::metadata::NewTopic {
        name: name.to_owned(),
        partitions: Some(1),
        replication_factor: None,
        assignment: Vec::new(),
        configs: Vec::new(),
    });
    Box::new(streams::StreamsBeaten {
        member: beat.member.clone(),
        statuses: vec![(streams::Status::MissingInternalTopics, String::new())],
        tasks: beat.owned.clone(),
        missing_topics: missing.collect(),
        ..streams::StreamsBeaten::default()
    })
}

fn reader() -> consumer::ReaderView {
    let assigned = || consumer::AssignedTopic {
        id: TopicId::from_bytes([7; 16]),
        name: "topic".to_owned(),
        partitions: vec![PartitionId::new(0), PartitionId::new(1)],
    };
    consumer::ReaderView {
        member: "member-1".to_owned(),
        instance: Some("instance".to_owned()),
        rack: None,
        epoch: Some(Generation::new(2)),
        client_id: "fuzz".to_owned(),
        client_host: "/127.0.0.1".to_owned(),
        topics: vec!["topic".to_owned()],
        pattern: Some("t.*".to_owned()),
        assignment: vec![assigned()],
        target: vec![assigned()],
        dialect: consumer::Dialect::Consumer,
    }
}

fn listed() -> group::GroupListing {
    group::GroupListing {
        group: "group".to_owned(),
        protocol_type: "consumer".to_owned(),
        state: group::GroupState::Empty,
        kind: group::GroupKind::Consumer,
    }
}

fn endpoint() -> BrokerEndpoint {
    BrokerEndpoint {
        id: BrokerId::new(1),
        host: "localhost".to_owned(),
        port: 9_092,
        rack: None,
        listeners: Vec::new(),
    }
}

fn topic_reply(command: &TopicCommand, fails: bool) -> TopicReply {
    match command {
        TopicCommand::Charged { command, .. } => topic_reply(command, fails),
        TopicCommand::Describe { topics, .. } => TopicReply::Described(view(topics, fails)),
        TopicCommand::Create { topics, .. } => TopicReply::Created(
            topics
                .iter()
                .map(|topic| (topic.name.clone(), or_metadata(fails, created)))
                .collect(),
        ),
        TopicCommand::Delete { topics } => TopicReply::Deleted(
            topics
                .iter()
                .map(|key| DeletedTopic {
                    key: key.clone(),
                    name: Some("topic".to_owned()),
                    id: Some(topic_id()),
                    result: or_metadata(fails, || ()),
                })
                .collect(),
        ),
        TopicCommand::CreatePartitions { topics, .. } => TopicReply::PartitionsCreated(
            topics
                .iter()
                .map(|(name, ..)| (name.clone(), or_metadata(fails, || ())))
                .collect(),
        ),
    }
}

fn quota_reply(command: &QuotaCommand, fails: bool) -> QuotaReply {
    let user = |whom| QuotaEntity::User(whom);
    let rates = || Rate::new(1_000.0).map(|rate| (Quota::Produced, rate));
    match command {
        QuotaCommand::Describe(_) => QuotaReply::Described(vec![
            (user(Whom::Others), rates().into_iter().collect()),
            (user(Whom::Named("alice".to_owned())), Vec::new()),
        ]),
        QuotaCommand::Alter { changes, .. } => {
            QuotaReply::Altered(changes.iter().map(|_| or_metadata(fails, || ())).collect())
        }
        // Only cores ask for it.
        QuotaCommand::Report { .. } | QuotaCommand::Count { .. } => {
            command.refused(&MetadataError::TimedOut)
        }
    }
}

fn config_reply(command: &ConfigCommand, fails: bool) -> ConfigReply {
    match command {
        ConfigCommand::Describe { resources } => ConfigReply::Described(
            resources
                .iter()
                .map(|_| or_metadata(fails, || vec![config()]))
                .collect(),
        ),
        ConfigCommand::List => ConfigReply::Listed(or_metadata(fails, || {
            vec![ConfigResource::Group("group".to_owned())]
        })),
        ConfigCommand::Alter { changes, .. } => {
            ConfigReply::Altered(changes.iter().map(|_| or_metadata(fails, || ())).collect())
        }
    }
}

fn topic_id() -> TopicId {
    TopicId::from_bytes([7; 16])
}

fn view(topics: &TopicFilter, fails: bool) -> MetadataView {
    let asked = match topics {
        TopicFilter::All => vec![TopicKey::Name("topic".to_owned())],
        TopicFilter::These(keys) => keys.clone(),
    };
    let described = |key: TopicKey| {
        let outcome = if fails {
            Err(MetadataError::UnknownTopic)
        } else {
            Ok(topic_view(&key))
        };
        (key, outcome)
    };
    MetadataView {
        cluster_id: "AAAAAAAAAAAAAAAAAAAAAA".to_owned(),
        controller: BrokerId::new(1),
        brokers: vec![endpoint()],
        fenced: Vec::new(),
        leaving: Vec::new(),
        topics: asked.into_iter().map(described).collect(),
    }
}

fn topic_view(key: &TopicKey) -> TopicView {
    let name = match key {
        TopicKey::Name(name) => name.clone(),
        TopicKey::Id(_) => "topic".to_owned(),
    };
    TopicView {
        name,
        id: topic_id(),
        is_internal: false,
        source: None,
        partitions: vec![PartitionView {
            partition: PartitionId::new(0),
            leader: Some(BrokerId::new(1)),
            leader_epoch: LeaderEpoch::ZERO,
            replicas: vec![BrokerId::new(1)],
            isr: vec![BrokerId::new(1)],
            elr: Vec::new(),
            offline: Vec::new(),
            adding: Vec::new(),
        }],
    }
}

fn created() -> CreatedTopic {
    CreatedTopic {
        id: topic_id(),
        partitions: 1,
        replication_factor: 1,
        configs: vec![config()],
    }
}

fn config() -> ConfigEntry {
    ConfigEntry {
        name: "retention.ms".to_owned(),
        value: Some("604800000".to_owned()),
        source: ConfigSource::Default,
        kind: ConfigType::Long,
        documentation: "How long records are kept.",
        is_read_only: false,
        synonyms: Vec::new(),
    }
}
