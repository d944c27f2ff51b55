//! Records of groups, transactions and queues, as they come out of `__consumer_offsets`, `__transaction_state` and side logs.
//!
//! Owns: the promises of both coordinators about arbitrary keys and values.
//! Never: checks the resulting state.
//! Invariants: no panic while records are replayed, nor when the partition is served, its deadlines pass and it is given up.
//! Source: docs/design/testing.md#fuzzing; docs/design/kafka.md#classic-groups, docs/design/kafka.md#transactions.

use std::time::Duration;

use api::metadata::TopicKey;
use broker::BrokerConfig;
use broker::coordinator::{Guest, Host, Replayed, Topics};
use broker::group::{GroupConfig, Groups};
use broker::txn::{TransactionConfig, Transactions};
use model::ids::{PartitionId, ProducerId, TopicId, TopicPartition};
use model::time::{Instant, Now, Timestamp};

pub(crate) const PARTITION: TopicPartition = TopicPartition {
    topic: TopicId::from_bytes([9; 16]),
    partition: PartitionId::new(0),
};
/// The maximum number of deadlines to fire: some arm the next one.
const DEADLINES: u32 = 64;

/// Every topic has the same id and one partition.
pub(crate) struct Catalog;

impl Topics for Catalog {
    fn resolve(&self, key: &TopicKey) -> Option<(String, TopicId, u32)> {
        let name = match key {
            TopicKey::Name(name) => name.clone(),
            TopicKey::Id(_) => "topic".to_owned(),
        };
        Some((name, TopicId::from_bytes([7; 16]), 1))
    }

    fn keeper_of(&self, _group: &str) -> Option<(String, PartitionId)> {
        Some(("__consumer_offsets".to_owned(), PartitionId::new(0)))
    }
}

/// One record: a byte of flags (bit 0: a tombstone, bit 1: in a transaction), then key and value, each behind its length in two bytes.
#[must_use]
pub fn encode(flags: u8, key: &[u8], value: &[u8]) -> Vec<u8> {
    let mut bytes = vec![flags];
    for part in [key, value] {
        let len = u16::try_from(part.len()).unwrap_or(u16::MAX);
        bytes.extend_from_slice(&len.to_be_bytes());
        bytes.extend_from_slice(part);
    }
    bytes
}

/// Replays the records that the input holds, in both coordinators.
///
/// # Panics
/// If a coordinator does.
pub fn run(data: &[u8]) {
    let groups = GroupConfig::from(&BrokerConfig::default());
    live(Host::new(Groups::new(groups, 1)), data);
    let transactions = TransactionConfig::default();
    live(Host::new(Transactions::new(transactions)), data);
    replay_queues(data);
}

/// The same records as those of a side log.
fn replay_queues(mut data: &[u8]) {
    let now = Now {
        instant: Instant::from_nanos(1),
        wall: Timestamp::from_millis(1_700_000_000_000),
    };
    let mut replay = broker::queue::records::Replay::default();
    while let Some((&flags, rest)) = data.split_first() {
        data = rest;
        let (key, value) = (take_field(&mut data), take_field(&mut data));
        if replay
            .apply(now, key, (flags & 1 == 0).then_some(value))
            .is_err()
        {
            return;
        }
    }
}

fn live<G: Guest>(mut host: Host<G>, mut data: &[u8]) {
    let mut now = Now {
        instant: Instant::from_nanos(1),
        wall: Timestamp::from_millis(1_700_000_000_000),
    };
    host.begin_load(PARTITION);
    while let Some((&flags, rest)) = data.split_first() {
        data = rest;
        let key = take_field(&mut data);
        let value = take_field(&mut data);
        let record = Replayed {
            key,
            value: (flags & 1 == 0).then_some(value),
            timestamp: now.wall,
            transaction: (flags & 2 != 0).then(|| ProducerId::new(5)),
        };
        host.guest_mut().replay(PARTITION, record);
    }
    host.finish_load(now, PARTITION, &Catalog);
    for _ in 0..DEADLINES {
        while host.poll_output().is_some() {}
        let Some(due) = host.poll_timeout() else {
            break;
        };
        now.instant = due.max(now.instant).after(Duration::from_millis(1));
        host.handle_timeout(now, &Catalog);
    }
    host.unload(PARTITION);
}

/// The next length-prefixed bytes, or the rest of the input if it is shorter.
pub(crate) fn take_field<'a>(data: &mut &'a [u8]) -> &'a [u8] {
    let Some((len, rest)) = data.split_first_chunk::<2>() else {
        return std::mem::take(data);
    };
    let len = usize::from(u16::from_be_bytes(*len)).min(rest.len());
    let (part, rest) = rest.split_at(len);
    *data = rest;
    part
}
