//! Single situations of a replica.
//!
//! Owns: one test for each rule of the store's interface for replication.
//! Never: draws random histories; `model` does.
//! Invariants: deterministic.
//! Source: docs/design/storage.md#replicas, docs/design/recovery.md#replicas.

use bytes::Bytes;
use model::batch::{NewRecord, Outcome};
use model::ids::ProducerId;
use model::offset::{LeaderEpoch, Offset};
use model::prng::Prng;
use storage::check::{Verdict, check};
use storage::disk::Disk;
use storage::{
    Admit, Durability, Election, FileOp, Io, IoError, LogConfig, Origin, Refusal, ReplicaRead,
    Role, TimeLookup,
};

use super::{LEADER, Node, anonymous, at, compacted, info, marker, pair, plain, producer, stamped};
use crate::kit::scene::partition;

impl Node {
    /// Appends `count` batches of two offsets each.
    fn fill(&mut self, count: u8) -> Vec<Bytes> {
        (0..count)
            .map(|_| self.push(pair(anonymous(), 1, 10), 1))
            .collect()
    }

    fn cut(&mut self, to: u64, election: Election) {
        self.world
            .store
            .truncate(self.id, at(to), election)
            .unwrap();
        self.world.settle();
        assert!(!self.world.store.is_cutting(self.id));
    }

    fn admit(&self, batch: &[u8]) -> Admit {
        self.world
            .store
            .admit(self.world.now, self.id, &info(batch))
    }

    fn lose_journal(&mut self) {
        self.world.come_to_rest();
        for path in self.files(".j") {
            self.world.disk.remove(&path).unwrap();
        }
        self.restart();
    }

    /// Completes I/O until an operation of this kind is the next.
    fn run_until(&mut self, is_wanted: fn(&FileOp) -> bool) {
        for _ in 0..1_000 {
            self.world.round();
            match self.world.pending.pop_front() {
                Some(io) if matches!(&io, Io::File { op, .. } if is_wanted(op)) => {
                    return self.world.pending.push_front(io);
                }
                Some(io) => self.world.perform(io),
                None => self.world.advance_ms(1_100),
            }
        }
        panic!("the operation never starts");
    }
}

#[test]
fn one_bad_batch_refuses_the_whole_append() {
    let mut node = Node::new(plain());
    let old = node.fill(1).remove(0);
    let batch = |base, epoch| stamped(pair(anonymous(), 1, 10), at(base), epoch).to_vec();
    let mut corrupt = batch(4, 2);
    corrupt[70] ^= 1;
    let before = node.bounds();
    for (second, refusal) in [
        (corrupt, Refusal::Malformed),
        (batch(4, 2)[..70].to_vec(), Refusal::Malformed),
        (batch(5, 2), Refusal::Misplaced),
        (batch(3, 2), Refusal::Misplaced),
        (batch(4, 1), Refusal::WrongEpoch),
        (batch(4, LEADER.get() + 1), Refusal::WrongEpoch),
    ] {
        assert_eq!(
            node.offer(&[batch(2, 2), second].concat().into()),
            Err(refusal)
        );
    }
    assert_eq!(node.offer(&old), Err(Refusal::Misplaced));
    assert_eq!(node.offer(&batch(1, 1).into()), Err(Refusal::Misplaced));
    node.world.store.set_role(node.id, Role::Leader);
    assert_eq!(node.offer(&batch(2, 2).into()), Err(Refusal::NotFollower));
    assert_eq!(node.bounds(), before);
}

#[test]
fn a_follower_reads_the_leaders_own_memory_before_anything_is_written() {
    let mut node = Node::new(plain());
    node.world.store.set_role(node.id, Role::Leader);
    let batch = pair(anonymous(), 1, 9_000);
    let (place, info) = (batch.as_ptr(), info(&batch));
    node.world
        .store
        .append(node.world.now, node.id, batch, &info)
        .unwrap();
    let ReplicaRead::Ready { records, upto, .. } = node.read(at(0)) else {
        panic!("not ready")
    };
    assert_eq!(
        (records[0].as_ptr(), upto, node.bounds().stored_upto),
        (place, at(2), at(0))
    );
}

#[test]
fn replication_continues_while_clients_are_refused_for_space() {
    let mut node = Node::new(plain());
    node.world.disk.put("other", vec![0; 20 << 20]);
    node.world.io.capacity = node.world.io.used(&node.world.disk) + (512 << 10);
    node.idle();
    let world = &mut node.world;
    let (other, batch) = (
        world.store.create_log(world.now, partition(1), plain()),
        pair(anonymous(), 1, 1),
    );
    assert_eq!(
        world
            .store
            .append(world.now, other, batch.clone(), &info(&batch)),
        Err(IoError::NoSpace)
    );
    node.fill(1);
    node.world.settle();
    assert_eq!(node.bounds().flushed_upto, at(2));
}

#[test]
fn a_write_from_before_a_cut_never_counts_for_the_batches_after_it() {
    let mut node = Node::new(plain());
    node.fill(3);
    node.world.round();
    node.world
        .store
        .truncate(node.id, at(2), Election::Clean)
        .unwrap();
    let next = stamped(pair(anonymous(), 2, 10), at(2), 2);
    while node.offer(&next) == Err(Refusal::Cutting) {
        assert!(!node.world.pending.is_empty(), "a cut needs no timer");
        node.world.complete(&mut Prng::new(0));
        node.world.round();
    }
    assert!(node.files(".seg").is_empty());
    while let Some(io) = node.world.pending.pop_front() {
        node.world.perform(io);
    }
    assert_eq!(
        (node.bounds().flushed_upto, node.bounds().log_end),
        (at(2), at(4))
    );
    node.world.settle();
    node.restart();
    assert_eq!(node.batches()[1..], [next]);
}

#[test]
fn a_cut_below_the_floor_needs_an_unclean_election_and_keeps_the_suffix() {
    let mut node = Node::new(plain());
    let batches = node.fill(4);
    node.commit_all();
    node.idle();
    node.restart();
    node.world.come_to_rest();
    assert_eq!(
        node.world.store.truncate(node.id, at(6), Election::Clean),
        Err(Refusal::BelowFloor)
    );
    let origin = node.world.store.origin(node.id).unwrap();
    assert_eq!(
        node.world.store.start_over(node.id, &origin),
        Err(Refusal::BelowFloor)
    );
    node.cut(3, Election::Unclean);
    node.restart();
    assert_eq!(node.batches(), batches[..1]);
    assert_eq!(node.summary().floor, at(2));
    assert_eq!(
        node.world.disk.contents(&node.files(".cut")[0]).unwrap(),
        batches[1..].concat()
    );
    let report = check(&node.world.disk);
    assert_eq!(report.verdict(), Verdict::Clean);
    assert!(report.findings.iter().any(|one| one.file.contains(".cut")));
}

#[test]
fn a_marker_above_the_floor_stays_hidden_and_can_be_cut_after_an_orderly_stop() {
    let mut node = Node::new(plain());
    node.push(pair(producer(1, 0).transactional(), 1, 10), 1);
    node.commit_all();
    node.push(marker(1, Outcome::Aborted), 1);
    let cut = node.push(pair(producer(2, 0), 1, 10), 1);
    node.stop();
    node.restart();
    assert_eq!(
        (node.summary().floor, node.bounds().first_undecided),
        (at(2), Some(at(0)))
    );
    assert_ne!(node.admit(&cut), Admit::Fresh);
    node.cut(2, Election::Clean);
    assert_eq!(node.admit(&cut), Admit::Fresh);
    assert!(!node.world.store.has_aborted_since(node.id, at(0)));
    assert_eq!(
        node.world
            .store
            .producer(node.id, ProducerId::new(1))
            .unwrap()
            .transaction,
        Some(at(0))
    );
}

#[test]
fn a_cut_below_the_oldest_undo_step_rebuilds_the_producers() {
    let mut node = Node::new(plain());
    for number in 0..16_400 {
        node.push(pair(producer(1, 2 * number), 1, 0), 1);
        if number % 1_000 == 0 {
            node.world.settle();
        }
    }
    node.cut(4, Election::Clean);
    assert_eq!(
        node.admit(&pair(producer(1, 8), 1, 0)),
        Admit::OutOfOrder {
            expected: 4,
            got: 8
        }
    );
}

#[test]
fn a_cut_forgets_the_timestamps_of_its_suffix() {
    let mut node = Node::new(plain());
    for len in [17_000, 19_000, 17_000, 17_000] {
        node.push(pair(anonymous(), 1, len), 1);
        node.world.settle();
    }
    node.cut(2, Election::Clean);
    node.batches();
    assert_eq!(
        node.world
            .store
            .find_max_timestamp(node.world.now, node.id, at(2)),
        TimeLookup::Found(at(0), 17_000)
    );
}

#[test]
fn a_cut_waits_for_space_and_a_deleted_log_leaves_no_file() {
    let mut node = Node::new(plain());
    node.fill(3);
    node.idle();
    node.world
        .store
        .truncate(node.id, at(4), Election::Clean)
        .unwrap();
    node.run_until(|op| matches!(op, FileOp::Cut(_)));
    let capacity = std::mem::take(&mut node.world.io.capacity);
    node.idle();
    assert!(node.world.store.is_cutting(node.id));
    node.world.io.capacity = capacity;
    node.idle();
    assert_eq!(node.batches().len(), 2);
    node.world
        .store
        .truncate(node.id, at(2), Election::Clean)
        .unwrap();
    node.run_until(|op| matches!(op, FileOp::Cut(_)));
    node.world.store.delete_log(node.world.now, node.id);
    node.world.settle();
    assert_eq!(node.world.disk.list("p").unwrap(), []);
}

#[test]
fn a_compaction_that_spans_an_unclean_cut_is_discarded() {
    let mut node = Node::new(compacted());
    node.fill(3);
    node.commit_all();
    node.run_until(|op| matches!(op, FileOp::Compact(_)));
    let job = node.world.pending.pop_front().unwrap();
    let (id, outcome) = node.world.io.perform(&mut node.world.disk, job);
    node.cut(0, Election::Unclean);
    let batches: Vec<_> = (0..3)
        .map(|key| node.push(pair(anonymous(), key, 10), 2))
        .collect();
    node.idle();
    node.world
        .store
        .handle_io(node.world.now, id, outcome)
        .unwrap();
    assert_eq!(node.batches(), batches);
}

#[test]
fn a_follower_starts_inside_a_batch_and_knows_the_deleted_producers() {
    let (mut leader, mut follower) = (Node::new(plain()), Node::new(plain()));
    let deleted = leader.push(pair(producer(7, 0), 1, 10), 1);
    let kept = leader.fill(2);
    leader.commit_all();
    leader
        .world
        .store
        .delete_records(leader.world.now, leader.id, at(3));
    leader.world.settle();
    let wrong = Origin {
        start: at(1),
        ..leader.world.store.origin(leader.id).unwrap()
    };
    assert_eq!(
        follower.world.store.start_over(follower.id, &wrong),
        Err(Refusal::Malformed)
    );
    follower.follow(&mut leader);
    for _ in 0..3 {
        assert_eq!(
            (follower.bounds().log_start, follower.batches()),
            (at(3), kept.clone())
        );
        assert!(matches!(follower.admit(&deleted), Admit::Duplicate { .. }));
        follower.restart();
        follower.idle();
    }
}

#[test]
fn a_follower_continues_inside_an_empty_batch_of_a_compacted_leader() {
    let (mut leader, mut follower) = (Node::new(compacted()), Node::new(plain()));
    leader.fill(1);
    follower.follow(&mut leader);
    leader.fill(3);
    leader.commit_all();
    leader.idle();
    // A mirrored log may also end in an empty batch.
    leader.push(anonymous().reaching(99).build(), 1);
    follower.follow(&mut leader);
    follower.restart();
    let shape = |batch: &Bytes| (info(batch).base_offset.get(), info(batch).records);
    assert_eq!(
        follower.batches().iter().map(shape).collect::<Vec<_>>(),
        [(0, 2), (2, 0), (6, 1), (8, 0)]
    );
}

#[test]
fn tombstones_and_markers_stay_until_every_replica_has_compacted_past_them() {
    let mut node = Node::new(compacted());
    node.push(pair(producer(1, 0).transactional(), 9, 10), 1);
    let marker = node.push(marker(1, Outcome::Committed), 1);
    let mut tombstone = anonymous();
    tombstone.push(&NewRecord::tombstone(0, &[9])).unwrap();
    let tombstone = node.push(tombstone.build(), 1);
    for (limit, expected) in [
        (0, [true, true]),
        (0, [true, true]),
        (3, [false, true]),
        (4, [false, false]),
    ] {
        node.world.store.allow_purge(node.id, at(limit));
        node.fill(1);
        node.commit_all();
        node.idle();
        assert_eq!(
            node.world.store.cleaned_upto(node.id),
            node.bounds().log_end
        );
        let batches = node.batches();
        assert_eq!(
            [batches.contains(&marker), batches.contains(&tombstone)],
            expected
        );
    }
}

#[test]
fn only_a_leader_applies_retention_and_only_below_the_floor() {
    let mut node = Node::new(LogConfig {
        retention_ms: Some(1),
        is_delete_policy: true,
        ..compacted()
    });
    node.fill(1);
    node.commit_all();
    let uncommitted = node.fill(2);
    node.idle();
    node.restart();
    node.idle();
    assert_eq!(node.batches().len(), 3);
    node.world.store.set_role(node.id, Role::Leader);
    node.idle();
    assert_eq!(node.batches(), uncommitted);
}

#[test]
fn a_lost_end_is_cut_and_stays_lossy_until_it_is_cleared() {
    let mut node = Node::new(plain());
    node.fill(1);
    node.idle();
    node.fill(1);
    node.lose_journal();
    for _ in 0..2 {
        assert!(node.summary().health.is_lossy && !node.summary().health.is_holed);
        assert_eq!(node.bounds().log_end, at(2));
        node.stop();
        assert!(
            check(&node.world.disk)
                .findings
                .iter()
                .any(|one| one.what.contains("this replica lost"))
        );
        node.restart();
    }
    node.world.store.clear_health(node.id);
    node.world.settle();
    node.restart();
    assert!(node.summary().health.is_sound());
}

#[test]
fn a_torn_write_leaves_a_replica_unverified_through_the_next_start() {
    let mut node = Node::new(plain());
    node.fill(1);
    node.world.settle();
    for path in node.files(".j") {
        let contents = node.world.disk.contents(&path).unwrap();
        let last = contents.iter().rposition(|byte| *byte != 0).unwrap_or(0);
        node.world.disk.flip(&path, last as u64);
    }
    for _ in 0..2 {
        node.restart();
        assert!(node.summary().health.is_unverified && !node.summary().health.is_lossy);
        node.stop();
    }
}

#[test]
fn a_memory_log_is_lossy_only_after_a_crash() {
    let mut node = Node::new(LogConfig {
        durability: Durability::Memory,
        ..plain()
    });
    node.fill(1);
    node.stop();
    node.restart();
    assert!(node.summary().health.is_sound());
    node.restart();
    assert!(node.summary().health.is_lossy);
}

#[test]
fn a_follower_copies_the_jump_of_a_log_that_was_sole() {
    let (mut leader, mut follower) = (Node::new(plain()), Node::new(plain()));
    leader.fill(1);
    leader.idle();
    leader.world.store.set_role(leader.id, Role::Sole);
    leader.lose_journal();
    assert_eq!(leader.bounds().log_end, Offset::new(2 + (1 << 48)));
    leader.world.store.set_role(leader.id, Role::Follower);
    for epoch in [1, 2] {
        follower.follow(&mut leader);
        follower.restart();
        assert_eq!(follower.summary(), leader.summary());
        assert_eq!(follower.summary().last_epoch, Some(LeaderEpoch::new(epoch)));
        assert_eq!(follower.batches(), leader.batches());
        leader.push(pair(anonymous(), 1, 10), 2);
        leader.world.settle();
        leader.restart();
    }
}

#[test]
fn a_log_acknowledges_from_memory_only_once_a_crash_would_make_it_lossy() {
    let mut node = Node::new(plain());
    node.world.store.configure(
        node.id,
        LogConfig {
            durability: Durability::Memory,
            ..plain()
        },
    );
    node.fill(1);
    assert_eq!(node.bounds().stored_upto, at(0));
    node.world.settle();
    node.fill(1);
    assert_eq!(node.bounds().stored_upto, at(4));
    node.restart();
    assert!(node.summary().health.is_lossy);
}

#[test]
fn a_replica_keeps_the_producers_that_a_slow_clock_has_dated() {
    let (mut leader, mut follower) = (Node::new(plain()), Node::new(plain()));
    leader.world.now.wall = leader.world.now.wall.plus_millis(-3 * 86_400_000);
    let batch = leader.push(pair(producer(7, 0), 1, 10), 1);
    leader.commit_all();
    leader
        .world
        .store
        .delete_records(leader.world.now, leader.id, at(2));
    leader.world.settle();
    let state = leader.world.store.producer(leader.id, ProducerId::new(7));
    assert_eq!(
        state.unwrap().last_used_ms,
        leader.world.now.wall.as_millis()
    );
    follower.follow(&mut leader);
    leader.stop();
    leader.restart();
    for node in [leader, follower] {
        assert!(matches!(node.admit(&batch), Admit::Duplicate { .. }));
    }
}
