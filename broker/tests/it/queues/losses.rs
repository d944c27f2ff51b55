//! The ways in which a queue could lose records, or grow without a bound.
//!
//! Owns: the tests of `drain`, added partitions, clock jumps and the second level of the bounds.
//! Never: looks inside; asks by command and reads replies.
//! Invariants: no clock, no thread, no sleep.
//! Source: docs/design/queues.md#proof.

use api::partition::{Append, OffsetQuery};
use api::{SurveyCommand, TopicCommand};
use model::batch::Compression;
use model::ids::{PartitionId, ShardId};

use super::letters::{CONSENT, GROUP, letters};
use super::*;
use crate::ask::append;

const DRAIN: (&str, &str) = ("rapidmq.queue.retention", "drain");

/// The log start, once retention has had its turns.
fn log_start(rig: &mut Rig) -> u64 {
    rig.pass_ms(12_000);
    rig.list("t", OffsetQuery::Earliest)
        .unwrap()
        .offset
        .unwrap()
        .get()
}

#[test]
fn the_first_worker_of_a_held_or_drained_topic_gets_the_backlog() {
    for mode in ["hold", "drain"] {
        let mut rig = Rig::new();
        rig.create("t", &[(DRAIN.0, mode)]);
        rig.fill("t", 3);
        assert_eq!(rig.take("a", 9), [(0, 2, 1)]);
        assert_eq!(log_start(&mut rig), 0);
    }
}

#[test]
fn an_added_partition_is_read_whole_by_old_queues_and_from_its_end_by_new_ones() {
    let mut rig = Rig::new();
    rig.create("t", &[]);
    rig.take("a", 1);
    let (topics, validate_only) = (vec![("t".to_owned(), 2, Vec::new())], false);
    rig.ask(
        TopicCommand::CreatePartitions {
            topics,
            validate_only,
        }
        .into(),
    );
    let partition = PartitionId::new(1);
    let records = Append {
        partition,
        ..append("t", batch(rig.now.wall.as_millis(), 3))
    };
    rig.ask(PartitionCommand::Append(records).into());
    rig.pass_ms(1);
    let take = |rig: &mut Rig, group: &str, partition| {
        let queue = QueueKey {
            group: group.into(),
            partition,
            ..key()
        };
        ranges(&rig.acquire(Acquire {
            queue,
            ..acquire("a", 9)
        }))
    };
    take(&mut rig, "new", P0);
    rig.restart();
    assert_eq!(take(&mut rig, "g", partition), [(0, 2, 1)]);
    assert_eq!(take(&mut rig, "new", partition), []);
}

#[test]
fn a_jump_of_the_clock_expires_nothing() {
    let mut rig = rig(&[("rapidmq.ttl.ms", "3600000")], &[]);
    rig.fill("t", 3);
    rig.now.wall = rig.now.wall.plus_millis(86_400_000);
    assert_eq!(rig.take("a", 9), [(0, 2, 1)]);
}

#[test]
fn a_drain_frees_a_disk_that_refuses_its_side_log() {
    let mut rig = rig(&[DRAIN], &[]);
    rig.fill("t", 3);
    rig.take("a", 2);
    rig.disk.free = 1 << 20;
    rig.pass_ms(20_000);
    assert!(
        rig.queue(settle("a", (0, 1), Verdict::Accept))
            .error()
            .is_some()
    );
    assert_eq!(log_start(&mut rig), 2);
}

#[test]
fn a_drain_spares_a_topic_that_is_only_compacted() {
    let mut rig = rig(&[DRAIN, ("cleanup.policy", "compact")], &[]);
    rig.fill("t", 2);
    rig.take("a", 2);
    rig.decide("a", (0, 1), Verdict::Accept);
    assert_eq!(log_start(&mut rig), 0);
}

#[test]
fn a_drain_waits_for_the_end_of_a_backup() {
    let mut rig = rig(&[DRAIN], &[]);
    rig.fill("t", 2);
    rig.take("a", 2);
    let hold = SurveyCommand::Hold {
        shard: ShardId::new(0),
        markers_until: None,
        compaction_until: Some(rig.deadline(13_000)),
    };
    rig.ask(hold.into());
    rig.decide("a", (0, 1), Verdict::Accept);
    assert_eq!([log_start(&mut rig), log_start(&mut rig)], [0, 2]);
}

#[test]
fn a_dead_letter_of_a_drained_topic_has_its_record() {
    let mut rig = rig(&[DRAIN], &GROUP[..1]);
    rig.create("dlq.t", &[CONSENT]);
    rig.fill("t", 1);
    rig.take("a", 1);
    rig.decide("a", (0, 0), REJECT);
    assert_eq!(letters(&mut rig)[0]["value"], "value");
}

#[test]
fn a_dead_letter_waits_while_its_topic_is_in_memory() {
    let mut rig = rig(&[], &GROUP);
    rig.create("dlq.t", &[CONSENT, ("rapidmq.durability", "memory")]);
    rig.fill("t", 1);
    rig.take("a", 1);
    rig.decide("a", (0, 0), REJECT);
    assert!(rig.view().hindrance.unwrap().contains("durability=disk"));
}

#[test]
fn a_deletion_drops_dead_letters_only_if_the_group_wants_none() {
    let mut rig = rig(&[], &GROUP);
    rig.fill("t", 1);
    rig.take("a", 1);
    rig.decide("a", (0, 0), REJECT);
    assert!(rig.queue(QueueCommand::Delete(key())).error().is_some());
    rig.configure(GROUP[0].0, "");
    assert_eq!(rig.queue(QueueCommand::Delete(key())).error(), None);
    assert!(
        rig.notices
            .iter()
            .any(|line| line.contains("never written"))
    );
}

#[test]
fn released_records_cannot_become_dead_letters_without_end() {
    let mut rig = rig(
        &[],
        &[GROUP[0], ("share.partition.max.record.locks", "5000")],
    );
    rig.fill("t", 5_000);
    rig.take("a", 5_000);
    rig.decide("a", (4_000, 4_999), RELEASE);
    rig.decide("a", (0, 3_999), REJECT);
    assert_eq!(rig.take("a", 1), []);
}

#[test]
fn a_window_of_twice_its_bound_hands_out_only_its_oldest_records() {
    let mut rig = rig(&[], &[("share.partition.max.record.locks", "40000")]);
    rig.fill("t", 34_000);
    rig.take("a", 34_000);
    let QueueCommand::Settle(mut scattered) = settle("a", (0, 0), Verdict::Accept) else {
        unreachable!()
    };
    let accept = |at| Settlement {
        first: Offset::new(at),
        last: Offset::new(at),
        ..scattered.ranges[0].clone()
    };
    scattered.ranges = (1..34_000).step_by(2).map(accept).collect();
    rig.queue(QueueCommand::Settle(scattered));
    rig.configure("share.partition.max.record.locks", "20000");
    for at in [2, 30_000] {
        rig.decide("a", (at, at), RELEASE);
    }
    assert_eq!(rig.take("b", 9), [(2, 2, 2)]);
}

#[test]
fn a_hand_out_decompresses_a_bounded_amount() {
    let mut rig = rig(&[("rapidmq.ttl.ms", "3600000")], &[]);
    let now = rig.now.wall.as_millis();
    let mut builder = BatchBuilder::new(now);
    builder
        .push(&NewRecord::value(now, &vec![0; 8 << 20]))
        .unwrap();
    let bomb = builder.compression(Compression::Zstd).build();
    for _ in 0..3 {
        rig.append("t", bomb.clone()).unwrap();
    }
    assert_eq!(rig.take("a", 9), [(0, 1, 1)]);
}
