//! Single rules of the leader and the follower.

use model::ids::{BrokerId, MetaIndex};
use model::offset::{LeaderEpoch, Offset};
use storage::Election;
use storage::log::LogBounds;

use super::{Epochs, TP, index, offset, stored};
use crate::metadata::PartitionState;
use crate::peer::follower::{Follower, Step};
use crate::peer::leader::{Leader, Request, Verdict};
use crate::peer::message::{Feed, Marks, StreamId};
use crate::peer::pace::{Fitness, Pace};

const A: BrokerId = BrokerId::new(1);
const B: BrokerId = BrokerId::new(2);
const C: BrokerId = BrokerId::new(3);
const EPOCH: LeaderEpoch = LeaderEpoch::new(9);

fn log(epochs: &[u32]) -> Epochs {
    let records = epochs.iter().copied().map(LeaderEpoch::new).collect();
    Epochs {
        records,
        ..Epochs::default()
    }
}

/// A leads, B is in sync, and C is not.
struct Scene {
    record: PartitionState,
    log: Epochs,
    leader: Leader,
}

impl Scene {
    fn new(log: Epochs) -> Self {
        let record = PartitionState {
            isr: vec![A, B],
            leader_epoch: EPOCH,
            min_isr: 2,
            ..PartitionState::new(vec![A, B, C])
        };
        let log = Epochs {
            led: Some(EPOCH),
            ..log
        };
        let leader = Leader::new(A, &record, &log);
        Self {
            record,
            log,
            leader,
        }
    }

    fn subscribe(
        &mut self,
        broker: BrokerId,
        stream: u64,
        log: &Epochs,
    ) -> (Follower, Option<Verdict>) {
        let mut follower = Follower::new(&self.record);
        let asked = follower.subscribe(TP, (MetaIndex::new(1), StreamId(stream)), log);
        (follower, self.leader.subscribe(broker, &asked, &self.log))
    }

    fn connect(&mut self) {
        for broker in [B, C] {
            self.subscribe(broker, 1, &log(&[]));
        }
    }

    fn ack(&mut self, broker: BrokerId, end: usize) {
        self.leader
            .acknowledge(broker, StreamId(1), stored(offset(end)));
    }
}

#[test]
fn diverging_follower_does_not_move_the_watermark() {
    let mut scene = Scene::new(log(&[1, 3]));
    let (_, verdict) = scene.subscribe(B, 1, &log(&[1, 1]));
    assert_eq!(
        verdict,
        Some(Verdict::Diverging(LeaderEpoch::new(1), offset(1)))
    );
    scene.ack(B, 2);
    assert_eq!(scene.leader.advance(offset(2)), Offset::ZERO);
}

#[test]
fn handshake_repeats_until_both_know_the_epoch() {
    let mut scene = Scene::new(log(&[0, 1, 3, 5]));
    let (mut own, mut cuts) = (log(&[0, 2, 2, 4]), Vec::new());
    while let (mut follower, Some(Verdict::Diverging(epoch, end))) =
        scene.subscribe(B, 1 + cuts.len() as u64, &own)
    {
        let Step::Truncate(to, Election::Clean) =
            follower.handle(Feed::Diverging(epoch, end), &own)
        else {
            panic!("no truncation");
        };
        own.records.truncate(index(to));
        cuts.push(to.get());
    }
    assert_eq!(cuts, [3, 1]);
}

#[test]
fn follower_joins_only_at_the_start_of_the_epoch() {
    let mut scene = Scene::new(Epochs {
        floor: offset(1),
        ..log(&[1, 1])
    });
    scene.connect();
    scene.ack(C, 1);
    assert!(!scene.leader.try_expand(C, Offset::ZERO));
    scene.ack(C, 2);
    assert!(
        !scene.leader.try_expand(C, offset(1)),
        "it has deleted less"
    );
    assert!(scene.leader.try_expand(C, Offset::ZERO));
}

#[test]
fn proposed_member_counts_until_the_record_is_newer() {
    let mut scene = Scene::new(log(&[]));
    scene.connect();
    scene.ack(C, 0);
    assert!(scene.leader.try_expand(C, Offset::ZERO));
    scene.ack(B, 1);
    scene.leader.disconnect(C);
    scene.leader.apply(&scene.record);
    assert_eq!(scene.leader.advance(offset(1)), Offset::ZERO);
    scene.record.partition_epoch += 1;
    scene.leader.apply(&scene.record);
    assert_eq!(scene.leader.advance(offset(1)), offset(1));
}

#[test]
fn only_the_newest_subscription_can_show_a_loss() {
    let mut scene = Scene::new(Epochs {
        floor: offset(1),
        ..log(&[1])
    });
    scene.subscribe(C, 1, &log(&[]));
    scene.subscribe(B, 5, &log(&[1]));
    assert_eq!(scene.subscribe(B, 4, &log(&[])).1, None);
    assert!(!scene.leader.try_report_lossy());
    scene.subscribe(B, 6, &log(&[]));
    assert!(scene.leader.try_report_lossy());
    assert_eq!(scene.leader.request(), Some(Request::Lossy(B)));
}

#[test]
fn log_that_cannot_be_compared_is_kept_only_by_a_member() {
    let mut scene = Scene::new(Epochs {
        start: offset(1),
        floor: offset(1),
        ..log(&[2])
    });
    assert_eq!(scene.subscribe(B, 1, &log(&[2])).1, Some(Verdict::Accepted));
    assert_eq!(
        scene.subscribe(C, 1, &log(&[1])).1,
        Some(Verdict::StartOver)
    );
}

#[test]
fn accepted_stream_never_truncates() {
    let own = log(&[1, 1]);
    let (mut follower, _) = Scene::new(own.clone()).subscribe(B, 1, &own);
    follower.handle(Feed::Marks(Marks::default()), &own);
    let (from, batches) = (offset(1), bytes::Bytes::new());
    for feed in [
        Feed::Diverging(LeaderEpoch::new(1), from),
        Feed::StartOver(from, batches.clone()),
        Feed::Append {
            from,
            high: from,
            batches,
        },
    ] {
        assert_eq!(follower.handle(feed, &own), Step::Reject);
    }
}

#[test]
fn tombstones_wait_for_a_replica_outside_the_isr() {
    let mut scene = Scene::new(log(&[]));
    scene.connect();
    for (broker, cleaned, agreed) in [(B, 5, 0), (C, 3, 3)] {
        let marks = Marks {
            cleaned: offset(cleaned),
            ..Marks::default()
        };
        scene.leader.acknowledge(broker, StreamId(1), marks);
        assert_eq!(scene.leader.cleaned(offset(9)), offset(agreed));
    }
}

#[test]
fn follower_that_always_trails_the_others_joins_under_load() {
    let (mut scene, mut pace) = (Scene::new(log(&[])), Pace::default());
    scene.connect();
    for end in [10, 20, 30, 40] {
        scene.ack(B, end);
        scene.ack(C, end - 1);
        scene.leader.advance(offset(end));
        let bounds = LogBounds {
            log_start: Offset::ZERO,
            stored_upto: offset(end),
            flushed_upto: offset(end),
            log_end: offset(end),
            leader_epoch: EPOCH,
            first_undecided: None,
        };
        pace.tick(&mut scene.leader, &bounds, |_| Fitness::Fit);
    }
    assert_eq!(
        scene.leader.request(),
        Some(Request::Expand(C, MetaIndex::new(1)))
    );
}

#[test]
fn only_a_log_that_never_heard_of_a_purge_beyond_its_end_is_discarded() {
    // The follower's records and what it knows of purges, and the leader's watermark. The leader has purged three offsets.
    for (records, known, high, step) in [
        (2, 1, 5, Step::Discard(offset(0))),
        (2, 3, 5, Step::Follow),
        (3, 1, 5, Step::Follow),
        (0, 0, 5, Step::Follow),
        (2, 1, 2, Step::Follow),
    ] {
        let own = Epochs {
            purged: offset(known),
            ..log(&[1; 3][..records])
        };
        let (mut follower, _) = Scene::new(log(&[1; 5])).subscribe(C, 1, &own);
        let marks = Marks {
            purged: offset(3),
            ..stored(offset(high))
        };
        assert_eq!(follower.handle(Feed::Marks(marks), &own), step);
    }
}
