//! Queues on one broker.
//!
//! Owns: the tests of handing out, settling, waiting and restarts; the helpers of all queue tests.
//! Never: looks inside; asks by command and reads replies.
//! Invariants: no clock, no thread, no sleep.
//! Source: docs/design/queues.md#proof.

mod bounds;
mod cluster;
mod letters;
mod losses;
mod priorities;
mod random;

use std::time::Duration;

use api::metadata::ConfigResource;
use api::partition::DeleteRecords;
use api::queue::{
    Acquire, AcquireMode, Acquired, QueueError, QueueKey, QueueView, Requeued, Settle, Settlement,
    Strictness, Verdict,
};
use api::{Origin, PartitionCommand, QueueCommand, QueueReply, Reply};
use broker::CoreMessage;
use broker::metadata::MetadataCommand;
use model::batch::{BatchBuilder, Batches, NewRecord};
use model::ids::{ConnectionId, TopicPartition};
use model::offset::Offset;

use crate::ask::{P0, batch, named};
use crate::disk::Hold;
use crate::rig::{OWN, Quorum, Rig};

const RELEASE: Verdict = Verdict::Release { after_ms: None };
const REJECT: Verdict = Verdict::Reject { why: None };

fn key() -> QueueKey {
    QueueKey {
        group: "g".into(),
        topic: named("t"),
        partition: P0,
    }
}

pub(crate) fn acquire(member: &str, records_max: u32) -> Acquire {
    Acquire {
        queue: key(),
        member: member.into(),
        client: "worker".into(),
        records_max,
        bytes_max: 1 << 20,
        mode: AcquireMode::RecordLimit,
        lock_ms: None,
    }
}

fn settle(member: &str, (first, last): (u64, u64), verdict: Verdict) -> QueueCommand {
    let (first, last) = (Offset::new(first), Offset::new(last));
    QueueCommand::Settle(Settle {
        queue: key(),
        member: member.into(),
        ranges: vec![Settlement {
            first,
            last,
            deliveries: None,
            verdict,
        }],
        strictness: Strictness::AllOrNothing,
    })
}

/// First offset, last offset and deliveries of each range.
fn ranges(acquired: &Acquired) -> Vec<(u64, u64, u16)> {
    let each = acquired.ranges.iter();
    each.map(|one| (one.first.get(), one.last.get(), one.deliveries))
        .collect()
}

fn of_queue(reply: Reply) -> QueueReply {
    let Reply::Queue(reply) = reply else {
        panic!("{reply:?}")
    };
    reply
}

/// A topic `t`, and a group `g` that reads it from the start.
fn rig(topic: &[(&str, &str)], group: &[(&str, &str)]) -> Rig {
    let mut rig = Rig::new();
    rig.create("t", topic);
    for (key, value) in [("share.auto.offset.reset", "earliest")]
        .iter()
        .chain(group)
    {
        rig.configure(key, value);
    }
    rig
}

impl Rig {
    pub(crate) fn configure(&mut self, key: &str, value: &str) {
        self.alter_resource(ConfigResource::Group("g".to_owned()), key, value);
    }

    /// Asks, and lets as many rounds pass as the answer needs.
    fn queue(&mut self, command: QueueCommand) -> QueueReply {
        let origin = self.send(command.into());
        self.pass(Duration::from_micros(1));
        of_queue(self.answer(origin).expect("an answer"))
    }

    fn acquire(&mut self, acquire: Acquire) -> Acquired {
        match self.queue(QueueCommand::Acquire(acquire)) {
            QueueReply::Acquired(Ok(acquired)) => acquired,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn take(&mut self, member: &str, records_max: u32) -> Vec<(u64, u64, u16)> {
        ranges(&self.acquire(acquire(member, records_max)))
    }

    pub(crate) fn decide(&mut self, member: &str, range: (u64, u64), verdict: Verdict) {
        assert_eq!(
            self.queue(settle(member, range, verdict)),
            QueueReply::Settled(Ok(Vec::new()))
        );
    }

    fn view(&mut self) -> QueueView {
        match self.queue(QueueCommand::Describe(key())) {
            QueueReply::Described(Ok(Some(view))) => *view,
            other => panic!("{other:?}"),
        }
    }

    fn await_work(&mut self) -> Origin {
        let until = self.deadline(600_000);
        self.send(
            QueueCommand::AwaitWork {
                queue: key(),
                until,
            }
            .into(),
        )
    }

    fn woken(&mut self, origin: Origin) -> Option<bool> {
        self.answer(origin)
            .map(|reply| of_queue(reply) == QueueReply::Woken(Ok(true)))
    }

    fn requeue(&mut self, offsets: &[u64]) -> Vec<Requeued> {
        let offsets = offsets.iter().copied().map(Offset::new).collect();
        match self.queue(QueueCommand::Requeue {
            queue: key(),
            offsets,
        }) {
            QueueReply::Requeued(Ok(each)) => each,
            other => panic!("{other:?}"),
        }
    }

    fn delete_before(&mut self, before: u64) {
        let deletion = DeleteRecords {
            topic: named("t"),
            partition: P0,
            before: Some(Offset::new(before)),
        };
        self.ask(PartitionCommand::DeleteRecords(deletion).into());
    }

    fn pass_ms(&mut self, ms: u64) {
        self.pass(Duration::from_millis(ms));
    }

    fn needed(&self) -> Option<Option<u64>> {
        let tp = TopicPartition {
            topic: self.image.topic_by_name("t")?.id,
            partition: P0,
        };
        Some(self.shard().queue_needs(tp)?.unfinished.map(Offset::get))
    }
}

#[test]
fn accepted_records_never_come_again_and_a_restart_frees_all_locks() {
    let mut rig = rig(&[], &[]);
    rig.fill("t", 6);
    assert_eq!(rig.take("a", 4), [(0, 3, 1)]);
    assert_eq!(rig.take("b", 4), [(4, 5, 1)]);
    rig.decide("a", (1, 2), Verdict::Accept);
    rig.decide("b", (4, 4), RELEASE);
    rig.restart();
    assert_eq!(
        rig.take("c", 9),
        [(0, 0, 1), (3, 3, 1), (4, 4, 2), (5, 5, 1)]
    );
    assert_eq!(rig.view().counters.accepted, 2);
}

#[test]
fn an_acceptance_is_answered_and_frees_retention_only_when_it_is_durable() {
    let mut rig = rig(&[], &[]);
    rig.fill("t", 2);
    rig.take("a", 2);
    rig.disk.hold = Hold::Writes;
    let origin = rig.send(settle("a", (0, 1), Verdict::Accept).into());
    assert!(rig.answer(origin).is_none());
    assert_eq!(rig.needed(), Some(Some(0)));
    rig.release();
    assert!(rig.answer(origin).is_some());
    assert_eq!(rig.needed(), Some(Some(2)));
}

#[test]
fn the_settlements_of_one_round_are_one_write() {
    let mut rig = rig(&[], &[]);
    rig.fill("t", 8);
    rig.take("a", 8);
    let before = rig.meters().store.groups.get();
    rig.crowd(
        (0..8)
            .map(|at| settle("a", (at, at), Verdict::Accept).into())
            .collect(),
    );
    assert_eq!(rig.meters().store.groups.get(), before + 1);
}

#[test]
fn a_refused_write_is_not_confirmed_and_is_repeated() {
    let mut rig = rig(&[], &[]);
    rig.fill("t", 2);
    rig.take("a", 2);
    let free = std::mem::replace(&mut rig.disk.free, 0);
    rig.pass_ms(20_000);
    let refused = rig.queue(settle("a", (0, 0), Verdict::Accept));
    assert!(
        matches!(refused.error(), Some(QueueError::Unconfirmed(_))),
        "{refused:?}"
    );
    rig.disk.free = free;
    rig.pass_ms(20_000);
    rig.restart();
    // The lock of the other record has ended meanwhile.
    assert_eq!(rig.take("a", 2), [(1, 1, 2)]);
}

#[test]
fn a_new_queue_begins_where_its_group_says_and_stays_there() {
    for (reset, first) in [("earliest", 0), ("by_duration:PT1M0.5S", 1), ("latest", 2)] {
        let mut rig = rig(&[], &[("share.auto.offset.reset", reset)]);
        rig.fill("t", 1);
        rig.pass_ms(1_000);
        rig.fill("t", 1);
        rig.pass_ms(60_000);
        rig.take("a", 1);
        rig.restart();
        rig.fill("t", 1);
        assert_eq!(rig.take("a", 9), [(first, 2, 1)], "{reset}");
    }
}

#[test]
fn a_command_waits_for_the_side_topic_but_not_for_ever() {
    let mut rig = rig(&[], &[]);
    rig.fill("t", 1);
    assert_eq!(
        rig.queue(QueueCommand::Describe(key())),
        QueueReply::Described(Ok(None))
    );
    rig.quorum = Quorum::IsSilent;
    let late = rig.send(QueueCommand::Acquire(acquire("a", 1)).into());
    rig.pass_ms(15_001);
    assert_eq!(
        rig.answer(late).map(of_queue),
        Some(QueueReply::Acquired(Err(QueueError::Loading)))
    );
    rig.quorum = Quorum::Commits;
    rig.pass_ms(20_000);
    assert_eq!(rig.take("a", 1), [(0, 0, 1)]);
}

// Kafka 4.4 stops 2,000 offsets behind such a record.
#[test]
fn one_held_record_holds_up_no_other() {
    let mut rig = rig(&[], &[("share.partition.max.record.locks", "100")]);
    rig.fill("t", 1);
    rig.take("slow", 1);
    for first in (1..5_000).step_by(99) {
        rig.fill("t", 99);
        assert_eq!(rig.take("a", 500), [(first, first + 98, 1)]);
        rig.decide("a", (first, first + 98), Verdict::Accept);
    }
    assert_eq!((rig.view().start.get(), rig.view().lag), (0, 1));
}

// KAFKA-19227, and NATS 4112.
#[test]
fn locks_stay_within_their_bound_and_freed_room_wakes_a_waiter() {
    let mut rig = rig(&[], &[("share.partition.max.record.locks", "200")]);
    rig.fill("t", 900);
    let whole = Acquire {
        mode: AcquireMode::BatchOptimized,
        ..acquire("a", 1)
    };
    assert_eq!(ranges(&rig.acquire(whole)), [(0, 199, 1)]);
    rig.configure("share.partition.max.record.locks", "100");
    let waiter = rig.await_work();
    rig.decide("a", (0, 99), Verdict::Accept);
    assert_eq!((rig.woken(waiter), rig.take("b", 9)), (None, vec![]));
    rig.decide("a", (100, 100), Verdict::Accept);
    assert_eq!(
        (rig.woken(waiter), rig.take("b", 9)),
        (Some(true), vec![(200, 200, 1)])
    );
}

#[test]
fn waiters_are_woken_in_order_and_share_the_work() {
    let mut rig = rig(&[], &[]);
    let waiters = [(); 3].map(|()| rig.await_work());
    rig.fill("t", 1);
    assert_eq!(waiters.map(|one| rig.woken(one)), [Some(true), None, None]);
    // The first never comes.
    rig.pass_ms(21);
    assert_eq!(waiters.map(|one| rig.woken(one)), [None, Some(true), None]);
    rig.fill("t", 7);
    assert_eq!(
        (rig.take("b", 99), rig.take("c", 99)),
        (vec![(0, 3, 1)], vec![(4, 7, 1)])
    );
}

#[test]
fn a_wait_ends_by_cancellation_deadline_or_stop() {
    let mut rig = rig(&[], &[]);
    let [cancelled, late] = [(); 2].map(|()| rig.await_work());
    rig.send(
        QueueCommand::CancelWait {
            queue: key(),
            ticket: cancelled.ticket,
        }
        .into(),
    );
    assert_eq!([rig.woken(cancelled), rig.woken(late)], [Some(false), None]);
    rig.pass_ms(600_000);
    assert_eq!(rig.woken(late), Some(false));
    let stopped = rig.await_work();
    rig.control(CoreMessage::Shutdown);
    assert_eq!((rig.woken(stopped), rig.stops), (Some(false), 1));
}

#[test]
fn a_former_holder_cannot_settle_and_a_renewal_keeps_the_lock() {
    let mut rig = rig(&[], &[]);
    rig.fill("t", 2);
    rig.take("a", 2);
    rig.pass_ms(20_000);
    rig.decide("a", (0, 0), Verdict::Renew);
    rig.pass_ms(20_000);
    assert_eq!(rig.take("b", 2), [(1, 1, 2)]);
    for last in [1, Offset::MAX.get()] {
        let late = rig.queue(settle("a", (0, last), Verdict::Accept));
        assert_eq!(late.error(), Some(&QueueError::NotHeld(Offset::new(1))));
    }
    assert_eq!(rig.view().locked, 2);
}

#[test]
fn a_closed_connection_frees_its_own_records_at_once() {
    let mut rig = rig(&[], &[]);
    rig.fill("t", 2);
    rig.take("a", 1);
    let mut other = rig.origin();
    other.caller.connection = ConnectionId::new(2);
    rig.send_as(other, QueueCommand::Acquire(acquire("a", 1)).into());
    rig.send_as(other, QueueCommand::Disconnect(key()).into());
    assert_eq!(rig.take("b", 2), [(1, 1, 2)]);
}

#[test]
fn the_back_off_doubles_up_to_its_maximum_and_outlives_a_restart() {
    let group = [
        ("rapidmq.retry.backoff.ms", "1000"),
        ("rapidmq.retry.backoff.max.ms", "3000"),
    ];
    let mut rig = rig(&[], &group);
    rig.fill("t", 1);
    rig.take("a", 1);
    for (deliveries, (least, most)) in (2..).zip([(1_000, 1_200), (2_000, 2_400), (2_400, 3_000)]) {
        rig.decide("a", (0, 0), RELEASE);
        rig.restart();
        let waiter = rig.await_work();
        rig.pass_ms(least - 1);
        assert_eq!(rig.woken(waiter), None);
        rig.pass_ms(most - least + 3);
        assert_eq!(
            (rig.woken(waiter), rig.take("a", 1)),
            (Some(true), vec![(0, 0, deliveries)])
        );
    }
}

#[test]
fn a_poisonous_record_does_not_use_up_the_deliveries_of_its_neighbours() {
    let mut rig = rig(&[], &[]);
    rig.fill("t", 16);
    while let [(first, last, _), ..] = rig.take("a", 16)[..] {
        match (first..=last).contains(&5) {
            true => {
                _ = rig.queue(QueueCommand::Leave {
                    queue: key(),
                    member: "a".into(),
                })
            }
            false => rig.decide("a", (first, last), Verdict::Accept),
        }
    }
    let counters = rig.view().counters;
    assert_eq!((counters.accepted, counters.exhausted), (15, 1));
}

#[test]
fn a_small_hand_out_of_a_large_batch_is_cut() {
    let mut rig = rig(&[], &[]);
    rig.fill("t", 9_000);
    let acquired = rig.acquire(acquire("a", 3));
    let (info, _) = Batches::new(&acquired.records[0]).next().unwrap().unwrap();
    assert_eq!((info.records, acquired.bytes), (3, info.len()));
}

#[test]
fn offsets_that_compaction_removed_are_finished_without_a_count() {
    let mut rig = rig(
        &[
            ("cleanup.policy", "compact"),
            ("segment.ms", "1000"),
            ("min.cleanable.dirty.ratio", "0"),
        ],
        &[],
    );
    for _ in 0..2 {
        rig.fill("t", 5);
        rig.pass_ms(120_000);
    }
    let taken = rig.take("a", 99);
    assert!(taken[0].0 >= 4, "{taken:?}");
    let view = rig.view();
    assert_eq!(
        (view.start.get(), view.lag, view.counters),
        (taken[0].0, view.locked, Default::default())
    );
}

#[test]
fn records_that_retention_takes_are_counted_and_alarmed_without_a_worker() {
    let mut rig = rig(&[], &[]);
    rig.fill("t", 5);
    rig.take("a", 1);
    rig.delete_before(3);
    rig.pass_ms(1_100);
    assert_eq!(rig.meters().shard.queue_retention_lost.get(), 2);
    assert!(rig.notices[0].contains("rapidmq.queue.retention=hold"));
    rig.decide("a", (0, 0), Verdict::Accept);
    assert_eq!(
        rig.requeue(&[0, 3, 5]),
        [Requeued::Gone, Requeued::Unfinished, Requeued::Gone]
    );
}

#[test]
fn unreadable_records_are_set_aside_and_come_back() {
    let mut rig = rig(&[], &[]);
    rig.fill("t", 2);
    rig.control(CoreMessage::Shutdown);
    rig.restart();
    rig.queue(QueueCommand::SetStart {
        queue: key(),
        start: Offset::ZERO,
    });
    rig.fill("t", 1);
    rig.disk.is_unreadable = true;
    let origin = rig.send(QueueCommand::Acquire(acquire("a", 9)).into());
    rig.pass_ms(9_000);
    let Some(QueueReply::Acquired(Ok(acquired))) = rig.answer(origin).map(of_queue) else {
        panic!("no records")
    };
    assert_eq!(
        (ranges(&acquired), rig.view().damaged),
        (vec![(2, 2, 1)], 2)
    );
    assert!(
        rig.notices
            .iter()
            .any(|line| line.contains("cannot read 2 records"))
    );
    rig.disk.is_unreadable = false;
    rig.restart();
    assert_eq!(rig.take("a", 2), [(0, 1, 1)]);
}

#[test]
fn an_old_acceptance_does_not_swallow_offsets_that_are_given_out_again() {
    lose_the_end("1");
    lose_the_end("3");
}

fn lose_the_end(levels: &str) {
    let mut rig = rig(&[("rapidmq.priority.levels", levels)], &[]);
    rig.fill("t", 2);
    rig.take("a", 2);
    rig.alter("t", "rapidmq.durability", "memory");
    rig.alter("t", "rapidmq.flush.interval.ms", "1000");
    rig.fill("t", 3);
    rig.take("a", 3);
    rig.decide("a", (0, 4), Verdict::Accept);
    // The registration of the new process begins an epoch.
    rig.restart_after(&MetadataCommand::RegisterBroker {
        broker: OWN,
        incarnation: [2; 16],
        host: "localhost".to_owned(),
        port: 9092,
        rack: None,
        is_clean: false,
    });
    assert_eq!(rig.fill("t", 4), 2, "the log has lost its end");
    assert_eq!(rig.take("a", 9), [(2, 5, 1)]);
}

#[test]
fn expired_records_are_passed_by_and_counted() {
    let mut rig = rig(&[("rapidmq.ttl.ms", "5000")], &[]);
    let now = rig.now.wall.as_millis();
    rig.append("t", batch(now - 5_000, 3)).unwrap();
    let mut mixed = BatchBuilder::new(now);
    for age in [0, 6_000, 4_000] {
        mixed.push(&NewRecord::value(now - age, b"v")).unwrap();
    }
    rig.append("t", mixed.build()).unwrap();
    assert_eq!(rig.take("a", 9), [(3, 3, 1), (5, 5, 1)]);
    assert_eq!(rig.view().counters.expired, 4);
    assert_eq!(rig.requeue(&[1]), [Requeued::PutBack]);
    assert_eq!(rig.take("a", 9), [(1, 1, 1)]);
}

#[test]
fn an_operator_moves_finishes_and_deletes_a_queue_durably() {
    let mut rig = rig(&[], &[]);
    rig.fill("t", 9);
    rig.take("a", 2);
    let started = rig.queue(QueueCommand::SetStart {
        queue: key(),
        start: Offset::new(3),
    });
    assert_eq!(started, QueueReply::Started(Ok(Offset::new(3))));
    let finished = vec![
        (Offset::new(5), Offset::new(6)),
        (Offset::new(8), Offset::MAX),
    ];
    assert_eq!(
        rig.queue(QueueCommand::Finish {
            queue: key(),
            ranges: finished
        }),
        QueueReply::Finished(Ok(3))
    );
    rig.restart();
    assert_eq!(rig.take("a", 9), [(3, 4, 1), (7, 7, 1)]);
    assert_eq!(rig.view().counters.skipped, 3);
    assert_eq!(
        rig.queue(QueueCommand::Delete(key())),
        QueueReply::Deleted(Ok(true))
    );
    rig.restart();
    assert_eq!(
        rig.queue(QueueCommand::List {
            topic: named("t"),
            partition: P0
        }),
        QueueReply::Listed(Ok(Vec::new()))
    );
    assert_eq!(rig.needed(), Some(None));
}

#[test]
fn a_full_window_takes_nothing_new_and_names_its_oldest_record() {
    let mut rig = rig(&[], &[("share.partition.max.record.locks", "20000")]);
    rig.fill("t", 17_000);
    rig.take("a", 16_384);
    let QueueCommand::Settle(mut scattered) = settle("a", (0, 0), Verdict::Accept) else {
        unreachable!()
    };
    let accept = |at| Settlement {
        first: Offset::new(at),
        last: Offset::new(at),
        ..scattered.ranges[0].clone()
    };
    scattered.ranges = (1..16_384).step_by(2).map(accept).collect();
    rig.queue(QueueCommand::Settle(scattered));
    rig.decide("a", (2, 2), RELEASE);
    assert_eq!(rig.take("b", 9), [(2, 2, 2)]);
    assert!(rig.notices[0].contains("the oldest at offset 0"));
    rig.decide("b", (2, 2), Verdict::Accept);
    assert_eq!(rig.take("b", 1), [(16_384, 16_384, 1)]);
}

#[test]
fn a_deleted_topic_takes_its_queues_along() {
    let mut rig = rig(&[], &[]);
    let waiter = rig.await_work();
    rig.delete_topic(named("t")).unwrap();
    assert!(of_queue(rig.answer(waiter).unwrap()).error().is_some());
    assert_eq!(rig.meters().shard.queues.get(), 0);
}

#[test]
fn a_malformed_command_changes_nothing() {
    let mut rig = rig(&[], &[]);
    let nameless = Acquire {
        queue: QueueKey {
            group: "".into(),
            ..key()
        },
        ..acquire("a", 1)
    };
    let endless = Acquire {
        lock_ms: Some(u32::MAX),
        ..acquire("a", 1)
    };
    let acquires = [nameless, endless, acquire("", 1), acquire("a", 0)].map(QueueCommand::Acquire);
    for command in acquires.into_iter().chain([settle("a", (2, 1), REJECT)]) {
        assert!(matches!(
            rig.queue(command).error(),
            Some(QueueError::Invalid(_))
        ));
    }
    assert_eq!(
        rig.queue(QueueCommand::Topics),
        QueueReply::Topics(Ok(Vec::new()))
    );
}

// Pulsar 23494: acknowledged records came again after a reload.
#[test]
fn a_compacted_side_log_gives_the_same_queue() {
    let mut rig = rig(&[], &letters::GROUP);
    rig.fill("t", 1_000);
    rig.take("a", 600);
    for at in 0..600 {
        let why = Some(format!("{at:500}").into());
        rig.decide("a", (at, at), Verdict::Reject { why });
    }
    // Each leadership begins with a snapshot of 330 KB, and updates follow.
    for updates in (1..16).rev() {
        rig.restart();
        for _ in 0..=updates {
            let (at, ..) = rig.take("a", 1)[0];
            rig.decide("a", (at, at), Verdict::Accept);
        }
    }
    rig.pass_ms(600_000);
    assert!(rig.meters().store.compacted.get() > 0);
    let before = rig.view();
    rig.restart();
    rig.pass_ms(1);
    assert_eq!(before.lag, 865);
    assert_eq!(rig.view(), before);
}

// NATS 6387: a record that was removed while it waited for its next delivery slowed the consumer for ever.
#[test]
fn a_record_that_is_deleted_during_its_back_off_leaves_the_queue() {
    let mut rig = rig(&[], &[("rapidmq.retry.backoff.ms", "5000")]);
    rig.fill("t", 2);
    rig.take("a", 1);
    rig.decide("a", (0, 0), RELEASE);
    rig.delete_before(1);
    rig.pass_ms(9_000);
    assert_eq!(
        (rig.take("a", 9), rig.view().counters.retention_lost),
        (vec![(1, 1, 1)], 1)
    );
}

#[test]
fn an_unreadable_side_log_closes_the_queues_until_it_can_be_read() {
    let mut rig = rig(&[], &[]);
    rig.fill("t", 2);
    rig.take("a", 1);
    rig.decide("a", (0, 0), Verdict::Accept);
    rig.control(CoreMessage::Shutdown);
    rig.restart_with(Hold::Reads);
    rig.disk.is_unreadable = true;
    rig.release();
    rig.pass_ms(9_000);
    assert!(
        rig.queue(QueueCommand::Acquire(acquire("a", 9)))
            .error()
            .is_some()
    );
    assert!(
        rig.notices
            .iter()
            .any(|line| line.contains("queues of t/0 are closed"))
    );
    assert_eq!(rig.needed(), None);
    rig.disk.is_unreadable = false;
    rig.restart();
    assert_eq!(rig.take("a", 9), [(1, 1, 1)]);
}

#[test]
fn more_queues_than_one_turn_serves_are_all_durable_before_their_answers() {
    let mut rig = rig(&[], &[]);
    rig.take("a", 1);
    let start = |group: u32| QueueCommand::SetStart {
        queue: QueueKey {
            group: group.to_string().into(),
            ..key()
        },
        start: Offset::ZERO,
    };
    rig.crowd((0..600).map(|group| start(group).into()).collect());
    rig.restart();
    let listed = rig.queue(QueueCommand::List {
        topic: named("t"),
        partition: P0,
    });
    assert!(matches!(listed, QueueReply::Listed(Ok(all)) if all.len() == 601));
}

#[test]
fn a_delayed_record_comes_once_as_its_copy_and_a_header_can_expire_a_record() {
    let mut rig = rig(&[("rapidmq.headers.enable", "true")], &[]);
    let now = rig.now.wall.as_millis();
    let mut mixed = BatchBuilder::new(now);
    for (name, value) in [("plain", ""), ("rmq-delay", "10s"), ("rmq-ttl", "1s")] {
        let headers = &[(name.as_bytes(), Some(value.as_bytes()))];
        mixed
            .push(&NewRecord {
                headers,
                ..NewRecord::value(now, b"v")
            })
            .unwrap();
    }
    rig.append("t", mixed.build()).unwrap();
    rig.pass_ms(2_000);
    let acquired = rig.acquire(Acquire {
        mode: AcquireMode::BatchOptimized,
        ..acquire("a", 9)
    });
    let (info, _) = Batches::new(&acquired.records[0]).next().unwrap().unwrap();
    assert_eq!((ranges(&acquired), info.records), (vec![(0, 0, 1)], 1));
    rig.decide("a", (0, 0), Verdict::Accept);
    let waiter = rig.await_work();
    rig.pass_ms(7_000);
    assert_eq!((rig.woken(waiter), rig.view().lag), (None, 0));
    rig.pass_ms(2_000);
    assert_eq!((rig.woken(waiter), rig.take("a", 9).len()), (Some(true), 1));
    assert_eq!((rig.view().locked, rig.view().counters.expired), (1, 1));
}
