//! Quotas through a whole shard: set, described, charged.
//!
//! Owns: topic changes by clients that are over quota.
//! Never: throttles a client; sessions do.
//! Invariants: time stands still unless a test says otherwise.
//! Source: KIP-546, KIP-599; ADR-0020.

use std::time::Duration;

use api::error::MetadataError;
use api::metadata::{TopicFilter, TopicKey};
use api::quota::{
    Account, Holder, Overdraft, Quota, QuotaChange, QuotaEntity, QuotaFilter, Rate, Whom,
};
use api::{Command, QuotaCommand, QuotaReply, Reply, TopicCommand, TopicReply};
use broker::CoreMessage;
use model::ids::ShardId;

use crate::rig::{Quorum, Rig};

fn account() -> Account {
    Account {
        quota: Quota::Mutations,
        holder: Holder::ClientId("admin".to_owned()),
        rate: Rate::new(1.0).unwrap(),
    }
}

fn charged(overdraft: Overdraft, command: TopicCommand) -> Command {
    Command::Topic(TopicCommand::Charged {
        account: account(),
        overdraft,
        command: Box::new(command),
    })
}

/// Outcomes of a request that creates topics with these partition counts.
fn create(
    rig: &mut Rig,
    overdraft: Overdraft,
    topics: &[(&str, u32)],
) -> Vec<Result<(), MetadataError>> {
    let topics = topics
        .iter()
        .map(|(name, partitions)| Rig::new_topic(name, *partitions, &[]));
    let command = TopicCommand::Create {
        topics: topics.collect(),
        validate_only: false,
    };
    let reply = rig.ask(charged(overdraft, command));
    let Reply::Topic(TopicReply::Created(created)) = reply else {
        panic!("{reply:?}")
    };
    created
        .into_iter()
        .map(|(_, made)| made.map(drop))
        .collect()
}

#[test]
fn topics_are_made_until_one_of_them_exhausts_the_quota() {
    let mut rig = Rig::new();
    let exceeded = || Err(MetadataError::QuotaExceeded);
    // The bucket holds eleven seconds of credit and may be overdrawn once.
    let made = create(
        &mut rig,
        Overdraft::Refused,
        &[("a", 10), ("b", 10), ("c", 1)],
    );
    assert_eq!(made, [Ok(()), Ok(()), exceeded()]);
    // An invalid topic is refused with its own error and is not charged.
    let made = create(&mut rig, Overdraft::Refused, &[("a", 1)]);
    assert_eq!(made, [Err(MetadataError::TopicExists("a".to_owned()))]);
    rig.pass(Duration::from_millis(8_990));
    assert_eq!(
        create(&mut rig, Overdraft::Refused, &[("c", 1)]),
        [exceeded()]
    );
    rig.pass(Duration::from_millis(10));
    assert_eq!(create(&mut rig, Overdraft::Refused, &[("c", 1)]), [Ok(())]);
}

#[test]
fn old_clients_are_never_refused_and_pay_all_the_same() {
    let mut rig = Rig::new();
    for name in ["a", "b", "c"] {
        assert_eq!(create(&mut rig, Overdraft::Granted, &[(name, 7)]), [Ok(())]);
    }
    let till = rig.shard().till();
    assert_eq!(
        till.debt(rig.now.instant, &account()),
        Duration::from_secs(10)
    );
    let keys = ["a", "b"].map(|name| TopicKey::Name(name.to_owned()));
    let delete = TopicCommand::Delete {
        topics: keys.to_vec(),
    };
    let reply = rig.ask(charged(Overdraft::Granted, delete));
    assert!(matches!(&reply, Reply::Topic(TopicReply::Deleted(each)) if each[1].result.is_ok()));
    assert_eq!(
        till.debt(rig.now.instant, &account()),
        Duration::from_secs(24)
    );
}

/// Whether a change is made or only checked.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Intent {
    Make,
    Check,
}

fn alter(rig: &mut Rig, value: f64, intent: Intent) -> Result<(), MetadataError> {
    let changes = vec![QuotaChange {
        entity: QuotaEntity::User(Whom::Others),
        values: vec![("producer_byte_rate".to_owned(), Some(value))],
    }];
    let command = QuotaCommand::Alter {
        changes,
        validate_only: intent == Intent::Check,
    };
    let reply = rig.ask(command.into());
    let Reply::Quota(QuotaReply::Altered(mut altered)) = reply else {
        panic!("{reply:?}")
    };
    altered.remove(0)
}

fn described(rig: &mut Rig) -> usize {
    let reply = rig.ask(QuotaCommand::Describe(QuotaFilter::default()).into());
    let Reply::Quota(QuotaReply::Described(entries)) = reply else {
        panic!("{reply:?}")
    };
    entries.len()
}

#[test]
fn quotas_hold_as_soon_as_they_are_committed_and_after_a_restart() {
    let mut rig = Rig::new();
    assert_eq!(rig.shard().till().edition(), 0);
    assert_eq!(alter(&mut rig, 5.0, Intent::Check), Ok(()));
    assert_eq!(described(&mut rig), 0);
    assert_eq!(alter(&mut rig, 5.0, Intent::Make), Ok(()));
    assert_eq!(described(&mut rig), 1);
    assert!(rig.shard().till().edition() > 0);
    assert!(matches!(
        alter(&mut rig, 0.0, Intent::Make),
        Err(MetadataError::InvalidRequest(_))
    ));
    rig.restart();
    assert!(rig.shard().till().edition() > 0);
    rig.quorum = Quorum::Refuses;
    assert!(alter(&mut rig, 6.0, Intent::Make).is_err());
}

#[test]
fn a_shard_that_stops_answers_whoever_is_charged() {
    let mut rig = Rig::new();
    let report = || {
        Command::Quota(QuotaCommand::Report {
            keeper: ShardId::new(0),
            charges: vec![(account(), 12.0)],
        })
    };
    let reply = rig.ask(report());
    assert!(matches!(&reply, Reply::Quota(QuotaReply::Kept { left, .. }) if *left == [-1.0]));
    rig.control(CoreMessage::Shutdown);
    let reply = rig.ask(report());
    assert!(matches!(&reply, Reply::Quota(QuotaReply::Kept { left, .. }) if left.is_empty()));
    let describe = TopicCommand::Describe {
        topics: TopicFilter::All,
        auto_create: true,
    };
    let reply = rig.ask(charged(Overdraft::Granted, describe));
    assert!(matches!(reply, Reply::Topic(TopicReply::Described(_))));
}
