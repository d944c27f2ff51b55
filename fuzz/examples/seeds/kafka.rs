//! Kafka requests, encoded by a client library that is not ours.

use bytes::{Bytes, BytesMut};
use kafka::versions::{Api, TABLE};
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic,
};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::StrBytes;
use model::batch::{BatchBuilder, NewRecord};

use crate::{Seed, chosen};

fn batch() -> Bytes {
    let mut builder = BatchBuilder::new(1_000);
    builder
        .push(&NewRecord::keyed(1_000, b"key", b"value"))
        .expect("one record fits");
    builder.build().freeze()
}

fn text(value: &'static str) -> StrBytes {
    StrBytes::from_static_str(value)
}

/// A non-trivial request, for APIs where empty lists are not enough.
fn filled(key: ApiKey) -> Option<RequestKind> {
    let topic = || TopicName(text("topic"));
    Some(match key {
        ApiKey::Produce => RequestKind::Produce(produce(topic())),
        ApiKey::Fetch => RequestKind::Fetch(fetch(topic())),
        ApiKey::Metadata => {
            RequestKind::Metadata(MetadataRequest::default().with_topics(Some(vec![
                MetadataRequestTopic::default().with_name(Some(topic())),
            ])))
        }
        ApiKey::ListOffsets => {
            RequestKind::ListOffsets(ListOffsetsRequest::default().with_topics(vec![
                ListOffsetsTopic::default()
                    .with_name(topic())
                    .with_partitions(vec![ListOffsetsPartition::default().with_timestamp(-1)]),
            ]))
        }
        ApiKey::JoinGroup => RequestKind::JoinGroup(
            JoinGroupRequest::default()
                .with_group_id(GroupId(text("group")))
                .with_session_timeout_ms(10_000)
                .with_protocol_type(text("consumer"))
                .with_protocols(vec![
                    JoinGroupRequestProtocol::default()
                        .with_name(text("range"))
                        .with_metadata(Bytes::from_static(b"subscription")),
                ]),
        ),
        ApiKey::OffsetCommit => RequestKind::OffsetCommit(offset_commit(topic())),
        ApiKey::CreateTopics => RequestKind::CreateTopics(
            CreateTopicsRequest::default()
                .with_timeout_ms(1_000)
                .with_topics(vec![
                    CreatableTopic::default()
                        .with_name(topic())
                        .with_num_partitions(2)
                        .with_replication_factor(1),
                ]),
        ),
        _ => return None,
    })
}

fn produce(topic: TopicName) -> ProduceRequest {
    let data = PartitionProduceData::default().with_records(Some(batch()));
    ProduceRequest::default()
        .with_acks(-1)
        .with_timeout_ms(1_000)
        .with_topic_data(vec![
            TopicProduceData::default()
                .with_name(topic)
                .with_partition_data(vec![data]),
        ])
}

fn fetch(topic: TopicName) -> FetchRequest {
    let partition = FetchPartition::default().with_partition_max_bytes(1_000_000);
    FetchRequest::default()
        .with_max_wait_ms(500)
        .with_min_bytes(1)
        .with_max_bytes(1_000_000)
        .with_topics(vec![
            FetchTopic::default()
                .with_topic(topic)
                .with_partitions(vec![partition]),
        ])
}

fn offset_commit(topic: TopicName) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(7);
    OffsetCommitRequest::default()
        .with_group_id(GroupId(text("group")))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![
            OffsetCommitRequestTopic::default()
                .with_name(topic)
                .with_partitions(vec![partition]),
        ])
}

/// The body at this version, with the header's tagged fields before it where there are any.
fn body(api: &Api, version: i16) -> Option<Vec<u8>> {
    if let Some(body) = by_hand(api, version) {
        return Some(body);
    }
    let key = ApiKey::try_from(api.key.to_wire()).ok()?;
    let encode = |request: &RequestKind| {
        let mut out = BytesMut::new();
        if api.is_flexible(version) {
            out.extend_from_slice(&[0]);
        }
        request
            .encode(&mut out, version)
            .ok()
            .map(|()| out.to_vec())
    };
    filled(key)
        .and_then(|request| encode(&request))
        .or_else(|| plain(key).and_then(|r| encode(&r)))
}

/// The library has no streams groups, and lacks the newest versions for share groups.
fn by_hand(api: &Api, version: i16) -> Option<Vec<u8>> {
    let joins: [&[u8]; 4] = [
        // Ids, epochs, rebalance timeout.
        b"\0\x06group\x02m\0\0\0\0\0\0\0\0\0\0\0\0\xea\x60",
        // A subtopology with a source, a changelog and a copartition group.
        b"\x01\0\0\0\0\x02\x020\x02\x06topic\x01\x02\x04log\0\0\0\0\0\0\x02\x02k\x02v\0\0\x01\x01\x02\x02\0\0\x01\x01\0\0\0",
        // No tasks; process, endpoint, no tags.
        b"\x01\x01\x01\x02p\x01\x02h\0\x50\0\x01",
        // The offset of one task.
        b"\x02\x020\0\0\0\0\0\0\0\0\0\0\0\x07\0\0\0\0",
    ];
    match api.name {
        "StreamsGroupHeartbeat" => Some(joins.concat()),
        "StreamsGroupDescribe" => Some(b"\0\x02\x06group\x01\0".to_vec()),
        "ShareGroupHeartbeat" => Some(b"\0\x06group\x02m\0\0\0\0\0\x02\x06topic\0".to_vec()),
        "ShareGroupDescribe" => Some(b"\0\x02\x06group\x01\0".to_vec()),
        "ShareFetch" => Some(share_fetch(0, version)),
        "ShareAcknowledge" => {
            let renews: &[u8] = if version > 1 { b"\0" } else { b"" };
            Some(
                [
                    b"\0\x06group\x02m\0\0\0\x01",
                    renews,
                    &share_topics(1),
                    b"\0",
                ]
                .concat(),
            )
        }
        "DescribeShareGroupOffsets" => {
            Some(b"\0\x03\x06group\0\0\x02g\x02\x06topic\x02\0\0\0\0\0\0\0".to_vec())
        }
        "AlterShareGroupOffsets" => {
            Some(b"\0\x06group\x02\x06topic\x02\0\0\0\0\0\0\0\0\0\0\0\x07\0\0\0".to_vec())
        }
        "DeleteShareGroupOffsets" => Some(b"\0\x06group\x02\x06topic\0\0".to_vec()),
        _ => None,
    }
}

fn share_fetch(epoch: i32, version: i16) -> Vec<u8> {
    let numbers = [epoch, 500, 1, 1_000, 5, 5].map(i32::to_be_bytes).concat();
    let modes: &[u8] = if version > 1 { b"\x01\0" } else { b"" };
    [
        b"\0\x06group\x02m",
        &numbers[..],
        modes,
        &share_topics(epoch),
        b"\x01\0",
    ]
    .concat()
}

/// Two partitions. After the first request of a session, the second has verdicts on three offsets.
fn share_topics(epoch: i32) -> Vec<u8> {
    let verdicts = match epoch {
        0 => vec![1],
        _ => [&[2][..], &[0; 15], b"\x02\x04\x01\x02\x03\0"].concat(),
    };
    [
        &[2][..],
        &[1; 16],
        b"\x03\0\0\0\0\x01\0\0\0\0\x01",
        &verdicts,
        b"\0\0",
    ]
    .concat()
}

/// A session from its first request to its last.
fn share_session() -> Vec<u8> {
    let frame = |epoch| rapidmq_fuzz::kafka_request::frame(78, 2, 0, &share_fetch(epoch, 2));
    [vec![3], frame(0), frame(1), frame(2), frame(-1)].concat()
}

/// A request with nothing but defaults.
fn plain(key: ApiKey) -> Option<RequestKind> {
    Some(match key {
        ApiKey::Produce => RequestKind::Produce(ProduceRequest::default()),
        ApiKey::Fetch => RequestKind::Fetch(FetchRequest::default()),
        ApiKey::ListOffsets => RequestKind::ListOffsets(ListOffsetsRequest::default()),
        ApiKey::Metadata => RequestKind::Metadata(MetadataRequest::default()),
        ApiKey::OffsetCommit => RequestKind::OffsetCommit(OffsetCommitRequest::default()),
        ApiKey::OffsetFetch => RequestKind::OffsetFetch(OffsetFetchRequest::default()),
        ApiKey::FindCoordinator => RequestKind::FindCoordinator(FindCoordinatorRequest::default()),
        ApiKey::JoinGroup => RequestKind::JoinGroup(JoinGroupRequest::default()),
        ApiKey::Heartbeat => RequestKind::Heartbeat(HeartbeatRequest::default()),
        ApiKey::LeaveGroup => RequestKind::LeaveGroup(LeaveGroupRequest::default()),
        ApiKey::SyncGroup => RequestKind::SyncGroup(SyncGroupRequest::default()),
        ApiKey::DescribeGroups => RequestKind::DescribeGroups(DescribeGroupsRequest::default()),
        ApiKey::ListGroups => RequestKind::ListGroups(ListGroupsRequest::default()),
        ApiKey::ApiVersions => RequestKind::ApiVersions(ApiVersionsRequest::default()),
        ApiKey::CreateTopics => RequestKind::CreateTopics(CreateTopicsRequest::default()),
        ApiKey::DeleteTopics => RequestKind::DeleteTopics(DeleteTopicsRequest::default()),
        ApiKey::DeleteRecords => RequestKind::DeleteRecords(DeleteRecordsRequest::default()),
        ApiKey::InitProducerId => RequestKind::InitProducerId(InitProducerIdRequest::default()),
        ApiKey::OffsetForLeaderEpoch => {
            RequestKind::OffsetForLeaderEpoch(OffsetForLeaderEpochRequest::default())
        }
        ApiKey::DescribeConfigs => RequestKind::DescribeConfigs(DescribeConfigsRequest::default()),
        ApiKey::AlterConfigs => RequestKind::AlterConfigs(AlterConfigsRequest::default()),
        ApiKey::CreatePartitions => {
            RequestKind::CreatePartitions(CreatePartitionsRequest::default())
        }
        ApiKey::DeleteGroups => RequestKind::DeleteGroups(DeleteGroupsRequest::default()),
        ApiKey::IncrementalAlterConfigs => {
            RequestKind::IncrementalAlterConfigs(IncrementalAlterConfigsRequest::default())
        }
        ApiKey::OffsetDelete => RequestKind::OffsetDelete(OffsetDeleteRequest::default()),
        ApiKey::DescribeClientQuotas => {
            let mut component = ComponentData::default();
            component.entity_type = text("user");
            component._match = Some(text("alice"));
            let mut request = DescribeClientQuotasRequest::default();
            request.components = vec![component];
            RequestKind::DescribeClientQuotas(request)
        }
        ApiKey::AlterClientQuotas => {
            let mut entity = EntityData::default();
            entity.entity_type = text("client-id");
            entity.entity_name = Some(text("etl"));
            let mut operation = OpData::default();
            operation.key = text("producer_byte_rate");
            operation.value = 1_000.0;
            let mut entry = EntryData::default();
            entry.entity = vec![entity];
            entry.ops = vec![operation];
            let mut request = AlterClientQuotasRequest::default();
            request.entries = vec![entry];
            RequestKind::AlterClientQuotas(request)
        }
        ApiKey::DescribeAcls => {
            let mut request = DescribeAclsRequest::default();
            (
                request.resource_type_filter,
                request.operation,
                request.permission_type,
            ) = (1, 1, 1);
            RequestKind::DescribeAcls(request)
        }
        ApiKey::CreateAcls => {
            let mut entry = create_acls_request::AclCreation::default();
            (entry.resource_type, entry.operation, entry.permission_type) = (2, 3, 3);
            (entry.resource_name, entry.principal, entry.host) =
                (text("topic"), text("User:a"), text("*"));
            RequestKind::CreateAcls(CreateAclsRequest::default().with_creations(vec![entry]))
        }
        ApiKey::DeleteAcls => {
            let mut filter = delete_acls_request::DeleteAclsFilter::default();
            (
                filter.resource_type_filter,
                filter.operation,
                filter.permission_type,
            ) = (1, 1, 1);
            RequestKind::DeleteAcls(DeleteAclsRequest::default().with_filters(vec![filter]))
        }
        ApiKey::DescribeCluster => RequestKind::DescribeCluster(DescribeClusterRequest::default()),
        ApiKey::AlterReplicaLogDirs => {
            RequestKind::AlterReplicaLogDirs(AlterReplicaLogDirsRequest::default())
        }
        ApiKey::DescribeLogDirs => RequestKind::DescribeLogDirs(DescribeLogDirsRequest::default()),
        ApiKey::DescribeProducers => {
            RequestKind::DescribeProducers(DescribeProducersRequest::default())
        }
        ApiKey::ListTransactions => {
            RequestKind::ListTransactions(ListTransactionsRequest::default())
        }
        ApiKey::ConsumerGroupHeartbeat => {
            let mut request = ConsumerGroupHeartbeatRequest::default();
            request.group_id = GroupId(text("group"));
            request.member_id = text("member");
            request.rebalance_timeout_ms = 60_000;
            request.subscribed_topic_names = Some(vec![TopicName(text("topic"))]);
            request.topic_partitions = Some(Vec::new());
            RequestKind::ConsumerGroupHeartbeat(request)
        }
        ApiKey::ConsumerGroupDescribe => {
            let mut request = ConsumerGroupDescribeRequest::default();
            request.group_ids = vec![GroupId(text("group"))];
            RequestKind::ConsumerGroupDescribe(request)
        }
        ApiKey::DescribeTransactions => {
            let mut request = DescribeTransactionsRequest::default();
            request.transactional_ids = vec![TransactionalId(text("payments"))];
            RequestKind::DescribeTransactions(request)
        }
        ApiKey::AddPartitionsToTxn => {
            let mut topic = AddPartitionsToTxnTopic::default();
            topic.name = TopicName(text("orders"));
            topic.partitions = vec![0, 1];
            let mut request = AddPartitionsToTxnRequest::default();
            request.v3_and_below_topics = vec![topic];
            RequestKind::AddPartitionsToTxn(request)
        }
        ApiKey::AddOffsetsToTxn => RequestKind::AddOffsetsToTxn(AddOffsetsToTxnRequest::default()),
        ApiKey::EndTxn => RequestKind::EndTxn(EndTxnRequest::default()),
        ApiKey::TxnOffsetCommit => {
            let mut topic = TxnOffsetCommitRequestTopic::default();
            topic.name = TopicName(text("orders"));
            topic.partitions = vec![TxnOffsetCommitRequestPartition::default()];
            let mut request = TxnOffsetCommitRequest::default();
            request.topics = vec![topic];
            RequestKind::TxnOffsetCommit(request)
        }
        ApiKey::WriteTxnMarkers => {
            let mut topic = WritableTxnMarkerTopic::default();
            topic.name = TopicName(text("orders"));
            topic.partition_indexes = vec![0];
            let mut marker = WritableTxnMarker::default();
            marker.topics = vec![topic];
            let mut request = WriteTxnMarkersRequest::default();
            request.markers = vec![marker];
            RequestKind::WriteTxnMarkers(request)
        }
        ApiKey::ElectLeaders => RequestKind::ElectLeaders(ElectLeadersRequest::default()),
        ApiKey::AlterPartitionReassignments => {
            RequestKind::AlterPartitionReassignments(AlterPartitionReassignmentsRequest::default())
        }
        ApiKey::ListPartitionReassignments => {
            RequestKind::ListPartitionReassignments(ListPartitionReassignmentsRequest::default())
        }
        ApiKey::DescribeQuorum => {
            RequestKind::DescribeQuorum(DescribeQuorumRequest::default().with_topics(vec![
                describe_quorum_request::TopicData::default()
                    .with_topic_name(TopicName(text("__cluster_metadata")))
                    .with_partitions(vec![describe_quorum_request::PartitionData::default()]),
            ]))
        }
        ApiKey::UnregisterBroker => {
            RequestKind::UnregisterBroker(UnregisterBrokerRequest::default())
        }
        ApiKey::UpdateFeatures => RequestKind::UpdateFeatures(
            UpdateFeaturesRequest::default().with_feature_updates(vec![
                update_features_request::FeatureUpdateKey::default()
                    .with_feature(text("transaction.version"))
                    .with_max_version_level(2),
            ]),
        ),
        ApiKey::GetTelemetrySubscriptions => {
            RequestKind::GetTelemetrySubscriptions(GetTelemetrySubscriptionsRequest::default())
        }
        ApiKey::PushTelemetry => RequestKind::PushTelemetry(
            PushTelemetryRequest::default().with_metrics(Bytes::from_static(b"metrics")),
        ),
        ApiKey::ListConfigResources => {
            RequestKind::ListConfigResources(ListConfigResourcesRequest::default())
        }
        ApiKey::DescribeTopicPartitions => {
            RequestKind::DescribeTopicPartitions(DescribeTopicPartitionsRequest::default())
        }
        ApiKey::SaslHandshake => RequestKind::SaslHandshake(SaslHandshakeRequest::default()),
        ApiKey::SaslAuthenticate => {
            RequestKind::SaslAuthenticate(SaslAuthenticateRequest::default())
        }
        ApiKey::DescribeUserScramCredentials => {
            let request = DescribeUserScramCredentialsRequest::default().with_users(None);
            RequestKind::DescribeUserScramCredentials(request)
        }
        ApiKey::AlterUserScramCredentials => {
            let upsertion = ScramCredentialUpsertion::default()
                .with_name(text("anna"))
                .with_mechanism(1)
                .with_iterations(4_096)
                .with_salt(Bytes::from_static(&[7; 16]))
                .with_salted_password(Bytes::from_static(&[9; 32]));
            let request =
                AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion]);
            RequestKind::AlterUserScramCredentials(request)
        }
        _ => return None,
    })
}

/// The same body with names that are no UTF-8.
fn in_latin_1(body: &[u8]) -> Vec<u8> {
    let mut body = body.to_vec();
    for name in [&b"topic"[..], b"group"] {
        while let Some(at) = body.windows(name.len()).position(|bytes| bytes == name) {
            body[at] = 0xe9;
        }
    }
    body
}

/// One request per input: the oldest and the newest version of every API.
pub(crate) fn requests() -> Vec<Seed> {
    let mut seeds = Vec::new();
    for (index, api) in (0_u8..).zip(TABLE) {
        for version in [api.min, api.max] {
            let Some(body) = body(api, version) else {
                continue;
            };
            let step = u8::try_from(version - api.min).expect("few versions");
            let input = |body: &[u8]| {
                let length = u16::try_from(body.len()).expect("small bodies");
                let mut input = chosen(1, &[index, step]);
                input.extend_from_slice(&length.to_le_bytes());
                input.extend_from_slice(body);
                input
            };
            let latin = in_latin_1(&body);
            if latin != body {
                seeds.push((format!("{}-{version}-latin-1", api.name), input(&latin)));
            }
            seeds.push((format!("{}-{version}", api.name), input(&body)));
        }
    }
    seeds
}

/// Several requests in sequence, as clients send them.
pub(crate) fn streams() -> Vec<Seed> {
    let stream = |newest: fn(&Api) -> i16| {
        let mut out = vec![3];
        for (correlation, api) in (0_u32..).zip(TABLE) {
            let version = newest(api);
            if let Some(body) = body(api, version) {
                let key = api.key.to_wire();
                let frame = rapidmq_fuzz::kafka_request::frame(key, version, correlation, &body);
                out.extend_from_slice(&frame);
            }
        }
        out
    };
    vec![
        ("all-newest".to_owned(), stream(|api| api.max)),
        ("share-session".to_owned(), share_session()),
        ("all-oldest".to_owned(), stream(|api| api.min)),
        (
            "tls-hello".to_owned(),
            b"\x00\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03".to_vec(),
        ),
        (
            "http-get".to_owned(),
            b"\x00GET / HTTP/1.1\r\nhost: broker\r\n\r\n".to_vec(),
        ),
    ]
}
