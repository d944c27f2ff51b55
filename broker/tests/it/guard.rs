//! The guard and the audit log in a whole shard: what depends on time, order and the disk.
//!
//! Owns: these cases. The rights of each API are in the matrix of tests/wire.
//! Never: looks inside the guard.
//! Invariants: every audit log that a test reads passes its check.
//! Source: ADR-0022, ADR-0023.

use std::sync::Arc;
use std::time::Duration;

use api::access::Operation::{self, All, Describe, Read, Write};
use api::access::{Authorizer as _, Policy, Principal, Proof, Resource};
use api::acl::Acl;
use api::audit::{AUDIT_TOPIC, AuditError};
use api::error::{AppendError, MetadataError, PartitionError, ReadError};
use api::group::consumer::{Beat, Wish};
use api::metadata::TopicKey;
use api::quota::{Quota, QuotaEntity, Rate, Usage, Whom};
use api::{
    AclCommand, AclReply, AuditCommand, Caller, GroupCommand, GroupReply, Origin, PartitionCommand,
    QuotaCommand, Reply, TopicCommand, TopicReply,
};
use broker::audit::{AuditConfig, Required, Verifier};
use broker::metadata::codec::{decode_image, encode_image};
use broker::metadata::{Change, MetadataCommand, QuotaSetting, audit_topic, plan_create};
use broker::{BrokerConfig, CoreMessage};
use crypto::signature::{PublicKey, SigningKey};
use model::batch::{Batches, Records};
use model::ids::{ConnectionId, ShardId, TopicId};

use crate::ask::{batch, fetch, large_batch, named};
use crate::disk::Hold;
use crate::rig::{OWN, Rig};

const SECOND: Duration = Duration::from_secs(1);

fn key() -> SigningKey {
    SigningKey::from_seed(&[3; 32]).unwrap()
}

/// A shard with the topic `t`, on which the super user `root` is logged in.
fn guarded(required: Required) -> Rig {
    let mut rig = Rig::with(BrokerConfig {
        access: Policy {
            is_enforced: true,
            super_users: vec!["root".to_owned()],
            allows_if_none: false,
        },
        audit: AuditConfig {
            required,
            retention_ms: None,
            key: Some(Arc::new(key())),
        },
        ..BrokerConfig::default()
    });
    let audit = plan_create(
        &rig.image,
        &rig.config,
        &audit_topic(),
        TopicId::from_bytes([5; 16]),
    );
    rig.commit(&MetadataCommand::CreateTopics(vec![audit.unwrap()]));
    rig.create_other("t");
    rig.log_in(1, "root");
    rig
}

fn annas(operation: Operation, topics: &str) -> Vec<Acl> {
    vec![Acl::allow("User:anna", operation, Resource::Topic(topics)).with_star_as_prefix()]
}

fn as_anna(acls: Vec<Acl>) -> Rig {
    let mut rig = guarded(Required::Admin);
    rig.commit(&MetadataCommand::CreateAcls(acls));
    rig.log_in(1, "anna");
    rig
}

impl Rig {
    /// Returns whether the connection may stay.
    fn log_in(&self, connection: u64, user: &str) -> bool {
        let guard = self.shard().guard().unwrap();
        let principal = Principal::new(user, [10, 0, 0, 7].into(), Proof::Certificate);
        guard.enter(self.now, ConnectionId::new(connection), principal.into());
        guard.poll_dismissed().is_none()
    }

    fn limit_anna(&mut self, quota: Quota, limit: f64) {
        let entity = QuotaEntity::User(Whom::Named("anna".to_owned()));
        self.commit(&MetadataCommand::AlterQuotas(vec![QuotaSetting {
            entity,
            values: vec![(quota, Rate::new(limit))],
        }]));
    }

    fn try_append(&mut self, topic: &str) -> Result<(), AppendError> {
        self.append(topic, batch(self.now.wall.as_millis(), 1))
            .map(drop)
    }

    fn try_create(&mut self, name: &str, partitions: u32) -> Result<(), MetadataError> {
        let topics = vec![Self::new_topic(name, partitions, &[])];
        let reply = self.ask(
            TopicCommand::Create {
                topics,
                validate_only: false,
            }
            .into(),
        );
        let Reply::Topic(TopicReply::Created(mut each)) = reply else {
            panic!("{reply:?}")
        };
        each.remove(0).1.map(drop)
    }

    fn set_free_space(&mut self, bytes: u64) {
        self.disk.free = bytes;
        self.pass(11 * SECOND);
    }

    /// The events of the audit log without the logins, once it is signed.
    fn audited(&mut self) -> Vec<String> {
        self.log_in(1, "root");
        self.pass(12 * SECOND);
        let mut verifier = Verifier::new(PublicKey::parse(&key().public_key()).unwrap());
        verifier
            .await_head(self.image.audit_head(OWN).unwrap().as_bytes())
            .unwrap();
        let mut events = Vec::new();
        for (first, _) in self.read_all(AUDIT_TOPIC) {
            let fetched = self.fetch(fetch(AUDIT_TOPIC, first)).unwrap();
            let (info, batch) = Batches::new(&fetched.records[0]).next().unwrap().unwrap();
            for record in Records::open(batch, &info, &mut Vec::new()).unwrap() {
                let value = record.unwrap().value.unwrap();
                verifier.push(value).unwrap();
                let fields: serde_json::Value = serde_json::from_slice(value).unwrap();
                events.push(
                    ["action", "resource", "result", "count"]
                        .map(|name| fields[name].to_string())
                        .join(" ")
                        .replace('"', ""),
                );
            }
        }
        assert_eq!(verifier.finish().unwrap().unsigned, 0);
        events.retain(|event| !event.starts_with("HEAD") && !event.starts_with("LOGIN"));
        events
    }
}

#[test]
fn a_command_before_a_login_ends_the_connection_and_does_nothing() {
    let mut rig = guarded(Required::Admin);
    let guard = rig.shard().guard().unwrap();
    guard.leave(ConnectionId::new(1));
    let origin = rig.send(
        TopicCommand::Delete {
            topics: vec![named("t")],
        }
        .into(),
    );
    assert!(rig.answer(origin).is_none() && rig.image.topic_by_name("t").is_some());
    assert_eq!(guard.poll_dismissed().unwrap().0, origin.caller.connection);
}

#[test]
fn a_revoked_right_is_gone_for_the_next_append_and_only_the_first_use_is_audited() {
    let mut rig = as_anna(annas(Write, "t"));
    for _ in 0..3 {
        rig.fill("t", 1);
        rig.pass(2 * SECOND);
    }
    rig.commit(&MetadataCommand::DeleteAcls(annas(Write, "t")));
    for _ in 0..2 {
        assert!(matches!(
            rig.try_append("t"),
            Err(AppendError::Partition(PartitionError::Denied(_)))
        ));
    }
    assert_eq!(
        rig.audited(),
        ["WRITE topic:t allowed 1", "WRITE topic:t denied 2"]
    );
}

#[test]
fn a_long_poll_gets_no_record_that_came_after_its_right_was_revoked() {
    let mut rig = as_anna([annas(Read, "t"), annas(Write, "t")].concat());
    // The first one is authorized, the second one takes the fast path.
    let polls = [(); 2].map(|()| rig.send_fetch(fetch("t", 0), rig.deadline(10_000)));
    rig.commit(&MetadataCommand::DeleteAcls(annas(Read, "t")));
    rig.fill("t", 1);
    for poll in polls {
        assert!(matches!(
            rig.fetched(poll),
            Some(Err(ReadError::Partition(PartitionError::Denied(_))))
        ));
    }
}

#[test]
fn an_allowed_append_or_fetch_allocates_nothing_in_the_guard() {
    let mut rig = as_anna(annas(All, "t"));
    rig.fill("t", 1);
    let mut reply = rig.ask(PartitionCommand::Fetch(fetch("t", 0)).into());
    let commands = [
        PartitionCommand::Append(crate::ask::append("t", batch(0, 1))).into(),
        PartitionCommand::Fetch(fetch("t", 0)).into(),
    ];
    let (guard, origin) = (rig.shard().guard().unwrap(), rig.origin());
    let heap = allocation_counter::measure(|| {
        assert!(commands.iter().all(|command| guard.clears(origin, command)));
        guard.review(rig.now, origin, &mut reply);
    });
    assert_eq!(heap.count_total, 0);
}

#[test]
fn refused_elements_keep_their_places_among_the_others() {
    let mut rig = as_anna(annas(All, "a*"));
    rig.create("a1", &[]);
    let mut topics = ["t", "a1", "x", "a2"].map(named).to_vec();
    topics.push(TopicKey::Id(rig.image.topic_by_name("t").unwrap().id));
    let reply = rig.ask(TopicCommand::Delete { topics }.into());
    let Reply::Topic(TopicReply::Deleted(each)) = reply else {
        panic!("{reply:?}")
    };
    let seen = Vec::from_iter(each.iter().map(|one| {
        (
            one.name.as_deref(),
            matches!(one.result, Err(MetadataError::Denied(_))),
        )
    }));
    assert_eq!(
        seen,
        [
            (Some("t"), true),
            (Some("a1"), false),
            (Some("x"), true),
            (Some("a2"), false),
            (None, true)
        ]
    );
    assert_eq!(
        rig.audited()[3..],
        [
            "DELETE topic:a1 allowed 1",
            "DELETE topic:a2 allowed 1",
            "DELETE topic:a2 failed 1"
        ]
    );
}

#[test]
fn a_regular_expression_matches_only_topics_that_the_member_may_describe() {
    let mut rig = as_anna(vec![Acl::allow("User:anna", Read, Resource::Group("g"))]);
    rig.create_offsets_topic();
    let assigned = |rig: &mut Rig| {
        let beat = Beat {
            principal: None,
            group: "g".to_owned(),
            member: "m".to_owned(),
            wish: Wish::Join,
            instance: None,
            rack: None,
            client_id: String::new(),
            client_host: String::new(),
            rebalance_timeout_ms: Some(30_000),
            topics: None,
            pattern: Some(".*".to_owned()),
            assignor: None,
            owned: Some([].into()),
        };
        let reply = rig.ask(GroupCommand::Beat(Box::new(beat)).into());
        let Reply::Group(GroupReply::Beaten(Ok(beaten))) = reply else {
            panic!("{reply:?}")
        };
        beaten.assignment.unwrap().len()
    };
    assert_eq!(assigned(&mut rig), 0);
    rig.commit(&MetadataCommand::CreateAcls(annas(Describe, "t")));
    rig.pass(11 * SECOND);
    assert_eq!(assigned(&mut rig), 1);
    rig.restart();
    rig.pass(SECOND);
    rig.log_in(1, "anna");
    assert_eq!(assigned(&mut rig), 1);
}

#[test]
fn a_change_is_not_made_before_its_audit_record_is_durable() {
    let mut rig = guarded(Required::Admin);
    rig.disk.hold = Hold::Writes;
    let origin = rig.send(AclCommand::Create(annas(All, "t")).into());
    assert_eq!(rig.image.acls().count(), 0);
    rig.release();
    assert!(rig.answer(origin).is_some() && rig.image.acls().count() == 1);
    rig.restart();
    assert_eq!(rig.audited(), ["CREATE_ACL topic:t allowed 1"]);
}

#[test]
fn on_a_full_disk_rights_do_not_change_but_topics_can_be_deleted() {
    let mut rig = guarded(Required::Admin);
    rig.pass(12 * SECOND);
    rig.set_free_space(1 << 20);
    let grant = rig.send(AclCommand::Create(annas(All, "t")).into());
    let refused = [Err(MetadataError::NotAudited(AuditError::DiskFull))];
    assert!(
        matches!(rig.answer(grant), Some(Reply::Acl(AclReply::Created(each))) if each == refused)
    );
    rig.send(
        TopicCommand::Delete {
            topics: vec![named("t")],
        }
        .into(),
    );
    rig.pass(SECOND);
    assert!(rig.image.topic_by_name("t").is_none() && rig.image.acls().count() == 0);
    rig.set_free_space(1 << 40);
    assert_eq!(
        rig.audited(),
        [
            "CREATE_ACL topic:t allowed 1",
            "CREATE_ACL topic:t failed 1",
            "DELETE topic:t allowed 1"
        ]
    );
}

#[test]
fn audit_required_decides_what_goes_on_without_the_audit_log() {
    for (required, expected) in [
        (Required::None, (true, true)),
        (Required::Admin, (false, true)),
        (Required::All, (false, false)),
    ] {
        let mut rig = guarded(required);
        rig.read("t", 0);
        rig.pass(12 * SECOND);
        rig.set_free_space(1 << 20);
        rig.ask(AclCommand::Create(annas(All, "t")).into());
        assert_eq!(
            (
                rig.image.acls().count() == 1,
                rig.fetch(fetch("t", 0)).is_ok()
            ),
            expected
        );
        rig.set_free_space(1 << 40);
        assert!(rig.fetch(fetch("t", 0)).is_ok());
    }
}

#[test]
fn an_orderly_stop_writes_the_events_of_the_last_second() {
    let mut rig = as_anna(Vec::new());
    rig.try_append("t").unwrap_err();
    rig.control(CoreMessage::Shutdown);
    rig.try_append("u").unwrap_err();
    rig.pass(SECOND / 2);
    assert_eq!(rig.stops, 1);
    rig.restart();
    assert_eq!(
        rig.audited(),
        ["WRITE topic:t denied 1", "WRITE topic:u denied 1"]
    );
}

#[test]
fn not_even_an_admin_writes_or_shortens_the_audit_log() {
    let mut rig = guarded(Required::Admin);
    rig.ask(
        AuditCommand::Append {
            notary: ShardId::new(0),
            entries: Vec::new(),
        }
        .into(),
    );
    assert_eq!(rig.try_append(AUDIT_TOPIC), Err(AppendError::InternalTopic));
    assert!(rig.delete_topic(named(AUDIT_TOPIC)).is_err());
    rig.alter_all("log.retention.ms", "1");
    rig.alter_all("log.roll.ms", "1");
    rig.alter_all("log.cleanup.policy", "compact,delete");
    rig.pass(900 * SECOND);
    assert_eq!(rig.audited()[0], "CLUSTER_ACTION cluster denied 1");
}

#[test]
fn connections_of_a_user_are_counted_over_all_cores() {
    let mut rig = as_anna(Vec::new());
    rig.limit_anna(Quota::OpenConnections, 3.0);
    let (from, to) = (ShardId::new(1), ShardId::new(0));
    let users = vec![(
        "anna".to_owned(),
        Usage {
            connections: 1,
            stored_bytes: 0,
        },
    )];
    let origin = Origin {
        caller: Caller::broker(from),
        ..rig.origin()
    };
    rig.send_as(origin, QuotaCommand::Count { from, to, users }.into());
    let logins = [(2, "anna"), (3, "anna"), (2, "anna"), (4, "bert")];
    assert_eq!(
        logins.map(|(connection, user)| rig.log_in(connection, user)),
        [true, false, true, true]
    );
    rig.shard().guard().unwrap().leave(ConnectionId::new(2));
    assert!(rig.log_in(5, "anna"));
}

#[test]
fn a_user_creates_no_more_partitions_than_the_quota_allows() {
    let mut rig = as_anna(annas(All, "*"));
    rig.limit_anna(Quota::Partitions, 3.0);
    rig.create_wide("a", 2);
    rig.replace_image(
        Arc::new(decode_image(&encode_image(&rig.image)).unwrap()),
        Change::AclsChanged,
    );
    assert!(matches!(
        rig.try_create("b", 2),
        Err(MetadataError::LimitReached(_))
    ));
    for (wanted, expected) in [(4, 2), (3, 3)] {
        rig.ask(
            TopicCommand::CreatePartitions {
                topics: vec![("a".to_owned(), wanted, Vec::new())],
                validate_only: false,
            }
            .into(),
        );
        assert_eq!(
            rig.image.topic_by_name("a").unwrap().partitions.len(),
            expected
        );
    }
    rig.delete_topic(named("a")).unwrap();
    assert_eq!(rig.try_create("b", 3), Ok(()));
}

#[test]
fn the_topics_of_a_user_take_nothing_while_they_hold_too_many_bytes() {
    let mut rig = as_anna(annas(All, "*"));
    rig.limit_anna(Quota::StoredBytes, 100_000.0);
    rig.create("a", &[]);
    rig.create("b", &[]);
    rig.fill("b", 1);
    rig.append("a", large_batch(rig.now.wall.as_millis(), 100_000))
        .unwrap();
    rig.pass(2 * SECOND);
    assert_eq!(
        (rig.try_append("b"), rig.try_append("t")),
        (Err(AppendError::StoredBytes), Ok(()))
    );
    rig.delete_topic(named("a")).unwrap();
    rig.pass(2 * SECOND);
    assert_eq!(rig.try_append("b"), Ok(()));
}

#[test]
fn a_queue_needs_rights_on_its_group_and_its_topic_and_is_hidden_without() {
    use api::{QueueCommand, QueueReply};
    let ask = |rig: &mut Rig, command: QueueCommand| match rig.ask(command.into()) {
        Reply::Queue(reply) => reply,
        other => panic!("{other:?}"),
    };
    let is_denied = |reply: QueueReply| {
        reply
            .error()
            .is_some_and(|error| error.class() == api::Class::Denied)
    };
    let acquire = crate::queues::acquire("a", 1);
    let on_group = vec![Acl::allow("User:anna", Read, Resource::Group("g"))];
    for half in [on_group.clone(), annas(Read, "t")] {
        assert!(is_denied(ask(
            &mut as_anna(half),
            QueueCommand::Acquire(acquire.clone())
        )));
    }
    let mut rig = as_anna([on_group, annas(Read, "t")].concat());
    rig.take("a", 1);
    assert!(is_denied(ask(
        &mut rig,
        QueueCommand::Delete(acquire.queue.clone())
    )));
    let list = QueueCommand::List {
        topic: named("t"),
        partition: acquire.queue.partition,
    };
    assert!(matches!(ask(&mut rig, list.clone()), QueueReply::Listed(Ok(all)) if all.len() == 1));
    rig.commit(&MetadataCommand::DeleteAcls(vec![Acl::allow(
        "User:anna",
        Read,
        Resource::Group("g"),
    )]));
    assert_eq!(ask(&mut rig, list), QueueReply::Listed(Ok(Vec::new())));
}

#[test]
fn a_view_is_made_and_changed_only_by_who_may_read_its_source() {
    use crate::views::{EU, new_view};
    let mut rig = as_anna(annas(All, "v*"));
    let is_denied = |error| matches!(error, MetadataError::Denied(_));
    for source in ["t", " t", "missing"] {
        assert!(is_denied(
            rig.try_topic(new_view("v", source, &[EU])).unwrap_err()
        ));
    }
    let twice = new_view("v", "v1", &[(api::view::OF, "t")]);
    assert!(is_denied(rig.try_topic(twice).unwrap_err()));
    rig.commit(&MetadataCommand::CreateAcls(annas(Read, "t")));
    rig.try_topic(new_view("v", "t", &[])).unwrap();
    rig.try_change("v", EU.0, Some(EU.1)).unwrap();
    rig.commit(&MetadataCommand::DeleteAcls(annas(Read, "t")));
    assert!(is_denied(rig.try_change("v", EU.0, None).unwrap_err()));
    assert!(rig.try_change("v", api::view::OF, Some("v")).is_err());
    assert_eq!(rig.image.view_by_name("v").unwrap().configs[EU.0], EU.1);
    assert!(
        rig.audited()
            .iter()
            .any(|event| event.starts_with("READ topic:t denied"))
    );
}

#[test]
fn the_reader_of_a_view_needs_no_right_to_its_source_and_gets_none() {
    use crate::views::{EU, letters, new_view};
    let mut rig = guarded(Required::Admin);
    let view = rig.try_topic(new_view("v", "t", &[EU])).unwrap();
    rig.append("t", letters("aB")).unwrap();
    rig.commit(&MetadataCommand::CreateAcls(annas(Read, "v")));
    rig.log_in(1, "anna");
    assert_eq!(rig.shown("v", 0), ["B@1"]);
    let source = rig.image.topic_by_name("t").unwrap().id;
    let mut is_served = |topic| {
        rig.fetch(api::partition::Fetch {
            topic,
            ..fetch("v", 0)
        })
        .is_ok()
    };
    assert!(is_served(TopicKey::Id(view)));
    assert!(!is_served(TopicKey::Id(source)) && !is_served(named("t")));
    rig.log_in(1, "bob");
    assert!(rig.fetch(fetch("v", 0)).is_err());
}

#[test]
fn a_view_counts_as_one_partition_of_its_creator() {
    use crate::views::new_view;
    let mut rig = as_anna(annas(All, "*"));
    rig.limit_anna(Quota::Partitions, 4.0);
    rig.try_create("wide", 3).unwrap();
    rig.try_topic(new_view("v", "wide", &[])).unwrap();
    let refused = rig.try_topic(new_view("w", "wide", &[]));
    assert!(matches!(refused, Err(MetadataError::LimitReached(_))));
    rig.delete_topic(named("wide")).unwrap();
    rig.try_create("wider", 4).unwrap();
}
