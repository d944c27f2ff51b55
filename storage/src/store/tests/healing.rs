//! The scrub, and repairs from a second store.

use std::num::NonZeroU64;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use model::batch::{BatchBuilder, BatchInfo, BatchProducer, Marker, NewRecord, Outcome};
use model::ids::{BatchSequence, ProducerEpoch, ProducerId};
use model::offset::{LeaderEpoch, Offset};
use model::prng::Prng;

use super::world::{EPOCH_MS, World, partition, small_config};
use crate::disk::{Disk, IoError};
use crate::format::segment::FIRST_GROUP_POSITION;
use crate::ids::LogId;
use crate::io::{Io, IoOutcome};
use crate::log::{
    Compaction, LogConfig, ReadOutcome, Refusal, RepairFailure, RepairStep, ReplicaRead, Role,
};
use crate::recovery::finding::Severity;
use crate::store::{StoreConfig, StoreEvent};
use crate::{Election, Gap, ScrubPace};

const BATCHES: u64 = 24;
const EPOCH: LeaderEpoch = LeaderEpoch::new(1);
const PRODUCER: ProducerId = ProducerId::new(5);

type Change = fn(&mut World, LogId);

/// A store with one log, whose segments hold about five batches.
struct Replica {
    world: World,
    id: LogId,
}

fn keyed(key: u64, filler: u8) -> BatchBuilder {
    let mut builder = BatchBuilder::new(EPOCH_MS);
    let (key, value) = (key.to_be_bytes(), vec![filler; 40_000]);
    builder
        .push(&NewRecord::keyed(EPOCH_MS, &key, &value))
        .unwrap();
    builder
}

fn config(compaction: Option<Compaction>) -> LogConfig {
    LogConfig {
        segment_bytes: 230_000,
        retention_ms: None,
        compaction,
        ..LogConfig::default()
    }
}

impl Replica {
    fn new(role: Role) -> Self {
        let mut world = World::with(StoreConfig {
            cache_bytes_max: 0,
            ..small_config()
        });
        let id = world.log_with(0, config(None));
        world.store.set_role(id, role);
        world.store.start_epoch(world.now, id, EPOCH);
        world.pass_ms(1);
        Self { world, id }
    }

    fn with(batch: impl Fn(u64) -> BytesMut) -> Self {
        let mut replica = Self::new(Role::Leader);
        for bytes in (0..BATCHES).map(batch) {
            let (info, world) = (BatchInfo::parse(&bytes).unwrap(), &mut replica.world);
            world
                .store
                .append(world.now, replica.id, bytes, &info)
                .unwrap();
            world.settle();
        }
        replica.world.pass_ms(6_000);
        replica
    }

    fn filled() -> Self {
        Self::with(|offset| keyed(offset % 4, b'v').build())
    }

    fn segments(&self) -> Vec<String> {
        let files = self.world.disk.files().into_iter().map(|(path, _)| path);
        files.filter(|path| path.ends_with(".seg")).collect()
    }

    /// Flips a bit in a group of the nth segment.
    fn rot(&mut self, segment: usize, group: u64) {
        let path = self.segments().remove(segment);
        assert!(
            self.world
                .disk
                .flip(&path, FIRST_GROUP_POSITION + group * 40_960 + 300)
        );
    }

    fn pace(&mut self, interval_ms: u64) {
        let (interval, rate_max) = (Duration::from_millis(interval_ms), NonZeroU64::MAX);
        let pace = ScrubPace { interval, rate_max };
        self.world.store.pace_scrub(self.world.now, Some(pace));
    }

    fn scrub(&mut self) {
        self.pace(1);
        let meters = self.world.store.meters();
        let wanted = meters.scrubs.get() + 1;
        assert!((0..1_000).any(|_| {
            self.world.pass_ms(100);
            meters.scrubs.get() >= wanted
        }));
        self.world.store.pace_scrub(self.world.now, None);
    }

    /// Lets time pass while every read fails. Returns the number of reads.
    fn fail_reads(&mut self, seconds: u64) -> usize {
        let (world, mut reads) = (&mut self.world, 0);
        for _ in 0..seconds * 10 {
            world.advance_ms(100);
            world.round();
            while let Some(io) = world.pending.front() {
                if let Io::Read { id, .. } = *io {
                    world.pending.pop_front();
                    let failed = IoOutcome::Failed(IoError::Device(5));
                    world.store.handle_io(world.now, id, failed).unwrap();
                    reads += 1;
                } else {
                    world.complete(0);
                }
                world.round();
            }
        }
        reads
    }

    fn holes(&self) -> Vec<(u64, u64)> {
        let holes = self.world.store.holes(self.id);
        holes
            .map(|hole| (hole.start.get(), hole.end.get()))
            .collect()
    }

    fn is_holed(&self) -> bool {
        self.world.store.summary(self.id).unwrap().health.is_holed
    }

    /// One batch, so that a repair takes many steps.
    fn pull(&mut self, from: Offset) -> Bytes {
        loop {
            match self
                .world
                .store
                .read_for_replica(self.world.now, self.id, from, 1)
            {
                ReplicaRead::Ready { records, .. } => return records.concat().into(),
                ReplicaRead::Pending => self.world.pass_ms(1),
                other => panic!("{other:?}"),
            }
        }
    }

    fn begin(&mut self) {
        let world = &mut self.world;
        assert!((0..3).any(|_| {
            world.settle();
            world
                .store
                .begin_repair(world.now, self.id, Offset::ZERO)
                .is_some()
        }));
    }

    /// Takes one step and leaves its I/O pending. Returns the end of the repair.
    fn step(&mut self, source: &mut Self) -> Option<RepairStep> {
        let step = self.world.store.advance_repair(self.world.now, self.id);
        if let RepairStep::Wants { from, clean_upto } = step {
            let world = &mut source.world;
            match world
                .store
                .require_compacted(world.now, source.id, clean_upto)
            {
                true => self.world.store.supply_repair(source.pull(from)).unwrap(),
                false => world.pass_ms(2_000),
            }
        }
        self.world.round();
        matches!(step, RepairStep::Repaired | RepairStep::Failed(_)).then_some(step)
    }

    fn finish(&mut self, source: &mut Self) -> RepairStep {
        let end = (0..200).find_map(|_| {
            let end = self.step(source);
            self.world.settle();
            end
        });
        end.unwrap()
    }

    fn heal(&mut self, source: &mut Self) {
        self.world.pass_ms(1);
        while !self.holes().is_empty() {
            self.begin();
            assert_eq!(self.finish(source), RepairStep::Repaired);
        }
        assert!((0..500).any(|_| {
            self.world.pass_ms(10);
            !self.is_holed()
        }));
    }

    fn all(&mut self) -> Vec<Bytes> {
        let start = self.world.store.bounds(self.id).unwrap().log_start;
        self.world.read_all(self.id, start.get())
    }

    /// Loses power. Also returns the number of findings of damage.
    fn restart(self, seed: u64) -> (Self, usize) {
        let (mut world, report) = self.world.restart(&mut Prng::new(seed));
        let id = world.store.log_of(partition(0)).unwrap();
        world.store.configure(id, config(None));
        let damage = report
            .findings
            .iter()
            .filter(|one| one.severity == Severity::Damage);
        (Self { world, id }, damage.count())
    }

    /// Restarts without snapshots, so that recovery reads every segment and follows the chain hash.
    fn reread(mut self) -> (Self, usize) {
        self.world.settle();
        self.world
            .disk
            .files
            .retain(|path, _| !path.ends_with(".snap"));
        self.restart(1)
    }
}

#[test]
fn scrub_finds_exactly_the_rotten_groups_and_tells_about_a_sole_log() {
    let mut replica = Replica::filled();
    replica.world.store.set_role(replica.id, Role::Sole);
    replica.scrub();
    assert_eq!(replica.holes(), []);
    replica.rot(0, 0);
    replica.rot(4, 1);
    replica.scrub();
    assert_eq!(replica.holes(), [(0, 1), (21, 22)]);
    assert!(
        replica
            .world
            .events
            .contains(&StoreEvent::Holed(replica.id))
    );
}

#[test]
fn scrub_keeps_its_pace_and_its_place_over_restarts_and_hurries_after_a_hole() {
    let (mut replica, mut read) = (Replica::filled(), Vec::new());
    replica.rot(3, 0);
    // Each process lives for four pauses of 20 s.
    while replica.holes().is_empty() {
        replica = replica.restart(1).0;
        replica.pace(20_000_000);
        replica.world.pass_ms(90_000);
        read.push(replica.world.store.meters().scrubbed.get());
        assert!(read.len() < 6, "{read:?}");
    }
    assert!(
        read.len() > 1 && (1..400_000).contains(&read[0]),
        "{read:?}"
    );
    replica.world.pass_ms(60_000);
    assert_eq!(replica.world.store.meters().scrubs.get(), 2);
}

#[test]
fn scrub_waits_out_a_short_outage_and_loses_one_block_to_a_longer_one() {
    for (seconds, reads, holes) in [(60, 1, vec![]), (110, 2, vec![(0, 2)])] {
        let mut replica = Replica::filled();
        // The first read comes after 40 s, and the second one 40 s later.
        replica.pace(40_000_000);
        assert!(replica.fail_reads(seconds) >= reads);
        replica.world.pass_ms(60_000);
        replica.scrub();
        assert_eq!(replica.holes(), holes);
    }
}

#[test]
fn short_outage_during_an_index_scan_of_the_scrub_leaves_no_hole() {
    let mut replica = Replica::filled();
    let (id, world) = (replica.id, &mut replica.world);
    world.disk.files.retain(|path, _| !path.ends_with(".idx"));
    world.store.shared.logs.live_mut(id).segments[0].index = None;
    replica.pace(40_000_000);
    assert_eq!(replica.fail_reads(60), 2);
    replica.scrub();
    assert_eq!(replica.holes(), []);
    assert_eq!(replica.all().len(), 24);
}

#[test]
fn every_kind_of_damage_is_repaired_whether_a_scrub_or_a_start_finds_it() {
    let mut source = Replica::filled();
    let damages: [fn(&mut Replica); 5] = [
        |replica| replica.rot(0, 0),
        |replica| {
            [0, 2, 4]
                .into_iter()
                .for_each(|group| replica.rot(1, group))
        },
        |replica| replica.rot(4, 1),
        |replica| {
            let path = replica.segments().remove(1);
            assert!(replica.world.disk.truncate(&path, FIRST_GROUP_POSITION));
        },
        |replica| replica.world.disk.remove(&replica.segments()[2]).unwrap(),
    ];
    for (damage, restarts) in damages.iter().flat_map(|one| [(one, false), (one, true)]) {
        let mut replica = Replica::filled();
        replica.world.store.set_role(replica.id, Role::Follower);
        if !restarts {
            // The files of a new process are closed, so a removed one is missed.
            replica = replica.restart(1).0;
        }
        damage(&mut replica);
        if restarts {
            replica = replica.reread().0;
        }
        // A start does not read the older groups of an open segment.
        replica.scrub();
        assert!(replica.is_holed());
        replica.heal(&mut source);
        assert_eq!(replica.all(), source.all());
        let (mut replica, findings) = replica.reread();
        assert_eq!((findings, replica.holes()), (0, vec![]));
        assert_eq!(replica.all(), source.all());
    }
}

#[test]
fn power_cut_at_every_step_of_a_repair_leaves_the_hole_or_the_records() {
    let (mut source, mut outcomes) = (Replica::filled(), [0; 2]);
    for (steps, seed) in (1..8).flat_map(|steps| (0..3).map(move |seed| (steps, seed))) {
        let mut replica = Replica::filled();
        replica.rot(1, 1);
        replica.rot(1, 2);
        replica.scrub();
        replica.begin();
        (0..steps).find_map(|_| {
            replica.world.settle();
            replica.step(&mut source)
        });
        let (mut replica, _) = replica.restart(seed);
        assert!([vec![], vec![(6, 8)]].contains(&replica.holes()));
        outcomes[replica.holes().len()] += 1;
        replica.heal(&mut source);
        assert_eq!(replica.all(), source.all());
    }
    assert!(outcomes.iter().all(|count| *count > 0), "{outcomes:?}");
}

#[test]
fn repair_refuses_batches_of_another_place_epoch_or_history() {
    let (mut replica, mut source) = (Replica::filled(), Replica::filled());
    replica.rot(1, 1);
    replica.scrub();
    let files = replica.segments();
    replica.begin();
    let changed = |source: &mut Replica, at: usize| {
        let mut bytes = source.pull(Offset::new(6)).to_vec();
        bytes[at] ^= 2;
        Bytes::from(bytes)
    };
    for (batches, refusal) in [
        (source.pull(Offset::new(7)), Refusal::Misplaced),
        (changed(&mut source, 15), Refusal::WrongEpoch),
        (changed(&mut source, 500), Refusal::Malformed),
    ] {
        assert_eq!(replica.world.store.supply_repair(batches), Err(refusal));
    }
    let mut stranger = Replica::with(|offset| keyed(offset % 4, b'w').build());
    assert_eq!(
        replica.finish(&mut stranger),
        RepairStep::Failed(RepairFailure::Contradicted)
    );
    assert_eq!((replica.holes(), replica.segments()), (vec![(6, 7)], files));
}

#[test]
fn cut_retention_deletion_and_stop_overtake_a_repair_and_leave_no_file() {
    let mut source = Replica::filled();
    let changes: [(Change, usize); 4] = [
        (
            |world, id| {
                world
                    .store
                    .truncate(id, Offset::new(5), Election::Unclean)
                    .unwrap()
            },
            1,
        ),
        (
            |world, id| world.store.delete_records(world.now, id, Offset::new(10)),
            3,
        ),
        (|world, id| world.store.delete_log(world.now, id), 0),
        (|world, _| world.store.begin_shutdown(world.now), 5),
    ];
    for (change, files) in changes {
        let mut replica = Replica::filled();
        replica.world.store.set_role(replica.id, Role::Follower);
        replica.rot(1, 1);
        replica.scrub();
        replica.begin();
        for _ in 0..2 {
            replica.world.settle();
            assert_eq!(replica.step(&mut source), None);
        }
        change(&mut replica.world, replica.id);
        replica.world.settle();
        assert_eq!(
            replica.finish(&mut source),
            RepairStep::Failed(RepairFailure::Overtaken)
        );
        assert_eq!(replica.segments().len(), files);
    }
}

#[test]
fn repair_needs_no_copy_of_deleted_records() {
    let (mut replica, mut source) = (Replica::filled(), Replica::filled());
    [1, 2, 3]
        .into_iter()
        .for_each(|group| replica.rot(1, group));
    replica.scrub();
    for one in [&mut replica, &mut source] {
        one.world
            .store
            .delete_records(one.world.now, one.id, Offset::new(8));
        one.world.settle();
    }
    replica.heal(&mut source);
    let (mut replica, findings) = replica.reread();
    assert_eq!((findings, replica.all()), (0, source.all()));
}

fn compaction(dirty_ppm: u32) -> LogConfig {
    config(Some(Compaction {
        min_lag_ms: 0,
        max_lag_ms: u64::MAX,
        dirty_ppm,
        tombstones_ms: 0,
    }))
}

#[test]
fn compaction_that_meets_damage_hurries_the_scrub_and_resumes_after_the_repair() {
    let mut replica = Replica::filled();
    replica.pace(1 << 40);
    replica.rot(1, 1);
    replica.world.store.configure(replica.id, compaction(0));
    replica.world.pass_ms(60_000);
    assert_eq!(replica.holes(), [(6, 7)]);
    replica.heal(&mut Replica::filled());
    replica.world.pass_ms(3_000);
    assert!(replica.all().len() < 10);
}

#[test]
fn repair_brings_back_no_record_that_compaction_has_removed() {
    let (mut replica, mut source) = (Replica::filled(), Replica::filled());
    replica.world.store.configure(replica.id, compaction(0));
    // The source never compacts by itself.
    source
        .world
        .store
        .configure(source.id, compaction(2_000_000));
    replica.world.pass_ms(3_000);
    let compacted = replica.all();
    assert!(compacted.len() < 10);
    replica.rot(0, 0);
    replica.scrub();
    assert!(replica.is_holed());
    replica.heal(&mut source);
    assert_eq!(replica.all(), compacted);
}

#[test]
fn replica_does_not_compact_behind_a_lost_segment() {
    let mut replica = Replica::filled();
    let first = replica.segments().remove(0);
    replica.world.disk.files.remove(&first);
    let (mut replica, _) = replica.restart(1);
    let (id, store) = (replica.id, &mut replica.world.store);
    store.commit(id, Offset::new(BATCHES));
    store.configure(id, compaction(0));
    replica.world.pass_ms(3_000);
    assert_eq!(replica.world.store.compacted_upto(id), Offset::ZERO);
    replica.heal(&mut Replica::filled());
    replica.world.pass_ms(3_000);
    assert!(replica.world.store.compacted_upto(id) > Offset::ZERO);
}

fn with_aborted_transaction() -> Replica {
    let epoch = ProducerEpoch::new(0);
    Replica::with(|offset| match offset {
        3 => {
            let base_sequence = Some(BatchSequence::new(0));
            let producer = BatchProducer {
                id: PRODUCER,
                epoch,
                base_sequence,
            };
            keyed(0, b't').producer(producer).transactional().build()
        }
        4 => Marker {
            outcome: Outcome::Aborted,
            coordinator_epoch: 0,
        }
        .build(PRODUCER, epoch, EPOCH_MS),
        _ => keyed(0, b'v').build(),
    })
}

#[test]
fn transaction_in_a_copied_gap_is_aborted_before_a_consumer_sees_it() {
    let mut source = with_aborted_transaction();
    for crashes in [false, true] {
        let mut replica = Replica::new(Role::Follower);
        let id = replica.id;
        for offset in (0..3).chain(14..BATCHES).map(Offset::new) {
            let world = &mut replica.world;
            if offset.get() == 14 {
                world
                    .store
                    .skip_gap(
                        id,
                        Gap {
                            upto: offset,
                            epoch: EPOCH,
                        },
                    )
                    .unwrap();
                world.settle();
            }
            world
                .store
                .append_replicated(world.now, id, &source.pull(offset), EPOCH)
                .unwrap();
            world.settle();
        }
        // The gap is longer than a segment.
        while !replica.holes().is_empty() {
            replica.begin();
            assert_eq!(replica.finish(&mut source), RepairStep::Repaired);
        }
        assert_eq!(replica.world.store.meters().repairs.get(), 2);
        assert_eq!(
            replica.world.read(id, 3, 1),
            ReadOutcome::Damaged(Offset::new(3))
        );
        assert!(replica.is_holed());
        if crashes {
            replica = replica.restart(1).0;
        }
        replica.heal(&mut source);
        for _ in 0..2 {
            let aborted = replica
                .world
                .store
                .aborted_in(id, Offset::ZERO, Offset::MAX);
            assert_eq!(
                aborted
                    .iter()
                    .map(|one| one.first.get())
                    .collect::<Vec<_>>(),
                [3]
            );
            assert_eq!(replica.all(), source.all());
            replica = replica.restart(2).0;
        }
    }
}

#[test]
fn repaired_transaction_stays_aborted_over_a_restart_with_another_hole() {
    let (mut replica, mut source) = (with_aborted_transaction(), with_aborted_transaction());
    replica.rot(0, 3);
    replica.rot(2, 1);
    let (mut replica, _) = replica.reread();
    replica.world.pass_ms(1);
    let (id, store) = (replica.id, &mut replica.world.store);
    // This snapshot lacks the transaction.
    store
        .segments
        .derived()
        .take_snapshot(&mut store.shared, id);
    replica.begin();
    assert_eq!(replica.finish(&mut source), RepairStep::Repaired);
    replica.world.pass_ms(1_000);
    let (replica, _) = replica.restart(1);
    assert_eq!(replica.holes().len(), 1);
    let aborted = replica
        .world
        .store
        .aborted_in(id, Offset::ZERO, Offset::MAX);
    let firsts: Vec<_> = aborted.iter().map(|one| one.first.get()).collect();
    assert_eq!(firsts, [3]);
}
