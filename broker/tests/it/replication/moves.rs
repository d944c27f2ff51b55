//! Replicas that move between shards.
//!
//! Owns: the tests of deleted replicas and of throttles.
//! Never: tests the rules of the record; the state machine's tests do.
//! Invariants: as in the parent.
//! Source: docs/design/controller.md#moves.

use api::PartitionCommand;
use api::metadata::{ConfigChange, ConfigOp, ConfigResource};
use api::partition::{Acks, Append};
use broker::metadata::{MetadataCommand, ReplicaCommand, Targets};
use broker::peer::Role;
use model::ids::{PartitionId, TopicPartition};

use crate::ask::{append, large_batch};
use crate::disk::Hold;
use crate::trio::{TP, Trio, WALL_MS, id};

/// Ten batches of `fill` per second.
const RATE: u64 = 100_000;

impl Trio {
    pub(super) fn aim(&mut self, target: Option<&[usize]>, throttle: Option<u64>) {
        let target = target.map(|nodes| nodes.iter().copied().map(id).collect());
        self.decide(ReplicaCommand::Reassign(Targets {
            each: vec![(TP, target)],
            throttle,
            keeps_factor: false,
        }));
    }

    /// Writes 100 batches to the partition that has the number of its leader.
    pub(super) fn fill(&mut self, node: usize) {
        for _ in 0..100 {
            let wanted = Append {
                partition: PartitionId::new(id(node).get()),
                ..append("t", large_batch(WALL_MS, 10_000))
            };
            self.send(node, PartitionCommand::Append(wanted));
            self.run();
        }
    }

    /// The batches of all partitions on a node.
    fn batches(&self, node: usize) -> u64 {
        let replicas = self.nodes[node].shard.replicas();
        replicas
            .iter()
            .map(|(_, one)| one.bounds.log_end.get())
            .sum()
    }

    fn has_log(&self, node: usize) -> bool {
        self.nodes[node].shard.store().log_of(TP).is_some()
    }

    fn set(&mut self, resource: ConfigResource, key: &str, value: &str) {
        self.commit(&MetadataCommand::AlterConfigs(vec![ConfigChange {
            resource,
            is_replacement: false,
            changes: vec![(key.to_owned(), ConfigOp::Set, Some(value.to_owned()))],
        }]));
    }

    pub(super) fn throttle(&mut self, side: &str, (node, rate): (usize, u64), replicas: &str) {
        let (broker, topic) = (
            ConfigResource::Broker(Some(id(node))),
            ConfigResource::Topic("t".to_owned()),
        );
        self.set(
            broker,
            &format!("{side}.replication.throttled.rate"),
            &rate.to_string(),
        );
        self.set(
            topic,
            &format!("{side}.replication.throttled.replicas"),
            replicas,
        );
    }
}

#[test]
fn sole_replica_moves_away_and_back_with_its_producers() {
    let mut trio = Trio::with(&[&[0]], &[]);
    trio.write_sequence(0, 0);
    for (sequence, from, to) in [(1, 0, 1), (2, 1, 0)] {
        trio.aim(Some(&[to]), None);
        trio.pass(1_000);
        assert!(!trio.has_log(from));
        for sent in [sequence - 1, sequence] {
            assert_eq!(trio.write_sequence(to, sent), Some(Ok(sent.into())));
        }
    }
}

#[test]
fn follower_that_is_left_alone_leads_after_its_writes() {
    let mut trio = Trio::with(&[&[0, 1]], &[]);
    trio.write(0, Acks::All, 1);
    trio.nodes[1].disk.hold = Hold::Writes;
    trio.write(0, Acks::Leader, 1);
    trio.aim(Some(&[1]), None);
    assert_eq!(trio.replica(1).role, Role::Offline);
    trio.release(1);
    assert_eq!(trio.write(1, Acks::All, 1), Some(Ok(2)));
}

#[test]
fn replica_that_moved_during_a_restart_is_deleted_after_the_registration() {
    let mut trio = Trio::new();
    trio.write(0, Acks::All, 1);
    trio.restart(2);
    trio.aim(Some(&[0, 1]), None);
    assert!(trio.has_log(2));
    trio.register(2);
    assert!(!trio.has_log(2));
}

#[test]
fn throttled_move_keeps_its_rate_and_its_cancellation_deletes_the_copy() {
    let mut trio = Trio::with(&[&[0, 1]], &[]);
    trio.fill(0);
    trio.aim(Some(&[0, 2]), Some(RATE));
    trio.pass(5_000);
    assert!((45..=51).contains(&trio.batches(2)), "{}", trio.batches(2));
    trio.aim(None, None);
    assert!(!trio.has_log(2) && trio.has_log(1));
    trio.aim(Some(&[0, 2]), Some(RATE));
    trio.pass(12_000);
    assert_eq!((trio.batches(2), trio.has_log(1)), (100, false));
}

#[test]
fn configured_throttle_limits_only_the_replicas_that_it_names() {
    for (side, node, replicas, is_limited) in [
        ("leader", 0, "0:0", true),
        ("leader", 0, "0:2", false),
        ("leader", 1, "*", false),
        ("follower", 2, "1:1, 0:2", true),
        ("follower", 2, "1:2", false),
    ] {
        let mut trio = Trio::with(&[&[0, 1]], &[]);
        trio.fill(0);
        trio.throttle(side, (node, RATE), replicas);
        trio.aim(Some(&[0, 2]), None);
        trio.pass(2_000);
        assert_eq!(trio.batches(2) <= 21, is_limited, "{side} {replicas}");
        trio.throttle(side, (node, i64::MAX.cast_unsigned()), replicas);
        trio.pass(1_000);
        assert_eq!(trio.batches(2), 100);
    }
}

#[test]
fn two_leaders_share_the_rate_of_their_follower() {
    let mut trio = Trio::with(&[&[0], &[1]], &[]);
    trio.fill(0);
    trio.fill(1);
    trio.throttle("follower", (2, RATE), "*");
    let partitions = [0, 1].map(|index| TopicPartition {
        partition: PartitionId::new(index),
        ..TP
    });
    trio.decide(ReplicaCommand::Grow(
        partitions.map(|tp| (tp, id(2))).into(),
    ));
    trio.pass(5_000);
    assert!((45..=52).contains(&trio.batches(2)), "{}", trio.batches(2));
}

#[test]
fn throttle_never_delays_a_replica_in_sync() {
    let mut trio = Trio::new();
    trio.throttle("leader", (0, 0), "*");
    trio.fill(0);
    assert_eq!(trio.ends(), [100; 3]);
}
