//! Compacted logs against a map, over random histories with transactions and losses of power.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use model::batch::{
    BatchBuilder, BatchInfo, BatchProducer, Compression, Marker, NewRecord, Outcome, Records,
};
use model::ids::{BatchSequence, ProducerEpoch, ProducerId};
use model::offset::Offset;
use model::prng::Prng;

use super::world::{World, small_config, split};
use crate::check::check;
use crate::format::layout::SUPERBLOCK_A;
use crate::ids::LogId;
use crate::io::{FileOp, Io};
use crate::log::{Compaction, LogConfig, ReadOutcome};
use crate::recovery::{Severity, recover};
use crate::store::Store;

const KEYS: u64 = 24;
const EPOCH: ProducerEpoch = ProducerEpoch::new(0);

/// A record as it was written.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Written {
    key: u8,
    value: Option<Vec<u8>>,
    /// Number of its transaction.
    transaction: Option<usize>,
}

/// A transaction, and the offset of its marker.
#[derive(Clone, Copy, Debug)]
struct Transaction {
    producer: ProducerId,
    end: Option<(u64, Outcome)>,
}

struct Game {
    world: Option<World>,
    id: LogId,
    prng: Prng,
    seed: u64,
    written: BTreeMap<u64, Written>,
    transactions: Vec<Transaction>,
    sequences: BTreeMap<u64, u32>,
}

fn config(tombstones_ms: u64) -> LogConfig {
    LogConfig {
        segment_bytes: 64 * 1024,
        retention_ms: None,
        is_delete_policy: false,
        compaction: Some(Compaction {
            min_lag_ms: 0,
            max_lag_ms: u64::MAX,
            dirty_ppm: 100_000,
            tombstones_ms,
        }),
        ..LogConfig::default()
    }
}

impl Game {
    fn new(seed: u64) -> Self {
        let mut prng = Prng::new(seed);
        let mut world = World::with(small_config());
        let tombstones_ms = if prng.chance(1, 2) { 0 } else { 20_000 };
        let id = world.log_with(0, config(tombstones_ms));
        world.settle();
        Self {
            world: Some(world),
            id,
            prng,
            seed,
            written: BTreeMap::new(),
            transactions: Vec::new(),
            sequences: BTreeMap::new(),
        }
    }

    fn world(&mut self) -> &mut World {
        self.world.as_mut().unwrap()
    }

    /// The transaction that is open.
    fn open(&self) -> Option<usize> {
        let newest = self.transactions.len().checked_sub(1)?;
        self.transactions[newest].end.is_none().then_some(newest)
    }

    fn append(&mut self) {
        let transaction = match self.prng.below(4) {
            0 => Some(self.open().unwrap_or_else(|| {
                let producer = ProducerId::new(50 + self.prng.below(3));
                self.transactions.push(Transaction {
                    producer,
                    end: None,
                });
                self.transactions.len() - 1
            })),
            _ => None,
        };
        let producer = match transaction {
            Some(number) => Some(self.transactions[number].producer),
            None => (self.prng.below(2) == 0).then(|| ProducerId::new(self.prng.below(3))),
        };
        let codec = [Compression::None, Compression::Zstd, Compression::Lz4];
        let codec = codec[usize::try_from(self.prng.below(3)).unwrap()];
        let time = self.world().now.wall.as_millis();
        let mut builder = BatchBuilder::new(time).compression(codec);
        let count = 1 + u32::try_from(self.prng.below(5)).unwrap();
        if let Some(id) = producer {
            let next = self.sequences.entry(id.get()).or_default();
            builder = builder.producer(BatchProducer {
                id,
                epoch: EPOCH,
                base_sequence: Some(BatchSequence::new(*next)),
            });
            *next += count;
        }
        if transaction.is_some() {
            builder = builder.transactional();
        }
        let mut records = Vec::new();
        for _ in 0..count {
            let key = u8::try_from(self.prng.below(KEYS)).unwrap();
            let len = usize::try_from(self.prng.below(900)).unwrap();
            let mut value = self.prng.next_u64().to_le_bytes().to_vec();
            value.resize(8 + len, key);
            let value = (self.prng.below(6) > 0).then_some(value);
            let record = NewRecord {
                timestamp_ms: time,
                key: Some(&[key]),
                value: value.as_deref(),
                headers: &[],
            };
            builder.push(&record).unwrap();
            records.push(Written {
                key,
                value,
                transaction,
            });
        }
        let base = self.write(&builder.build());
        self.written.extend((base..).zip(records));
    }

    fn write(&mut self, batch: &[u8]) -> u64 {
        let info = BatchInfo::parse(batch).unwrap();
        let id = self.id;
        let world = self.world();
        let appended = world.store.append(world.now, id, batch.into(), &info);
        appended.unwrap().base_offset.get()
    }

    fn end_transaction(&mut self) {
        let Some(open) = self.open() else { return };
        let outcome = match self.prng.chance(1, 2) {
            true => Outcome::Committed,
            false => Outcome::Aborted,
        };
        let marker = Marker {
            outcome,
            coordinator_epoch: 0,
        };
        let time = self.world().now.wall.as_millis();
        let producer = self.transactions[open].producer;
        let at = self.write(&marker.build(producer, EPOCH, time));
        self.transactions[open].end = Some((at, outcome));
    }

    fn step(&mut self) {
        match self.prng.below(100) {
            0..60 => self.append(),
            60..66 => self.end_transaction(),
            66..80 => self.world().round(),
            80..90 => {
                let world = self.world();
                if !world.pending.is_empty() {
                    world.complete(0);
                }
            }
            90..97 => {
                let ms = 100 + self.prng.below(3_000);
                self.world().pass_ms(ms);
            }
            97 => self.verify(),
            98 => self.crash(),
            _ => self.world().advance_ms(1_000),
        }
    }

    fn crash(&mut self) {
        let flushed = self.world.as_ref().unwrap().flushed(self.id);
        let world = self.world.take().unwrap();
        let (mut world, report) = world.restart(&mut self.prng);
        let damage = report
            .findings
            .iter()
            .find(|one| one.severity == Severity::Damage);
        assert!(damage.is_none(), "seed {}: {damage:?}", self.seed);
        let end = world.store.bounds(self.id).unwrap().log_end.get();
        assert!(end >= flushed, "seed {}: {flushed} became {end}", self.seed);
        let config = config(0);
        world.store.configure(self.id, config);
        self.world = Some(world);
        self.written.split_off(&end);
        // The writes in flight are lost, possibly with the end of a transaction.
        while let Some(last) = self.transactions.last_mut() {
            last.end = last.end.filter(|(at, _)| *at < end);
            let number = self.transactions.len() - 1;
            let is_left = |one: &Written| one.transaction == Some(number);
            if self.written.values().any(is_left) || self.transactions[number].end.is_some() {
                break;
            }
            self.transactions.pop();
        }
        self.sequences = sequences(&self.world.as_ref().unwrap().store, self.id);
    }

    /// Every record that a reader finds, by offset.
    fn read(&mut self) -> BTreeMap<u64, (Written, bool)> {
        let (id, seed) = (self.id, self.seed);
        let world = self.world.as_mut().unwrap();
        let end = world.visible(id);
        let (mut next, mut found) = (0, BTreeMap::new());
        while next < end {
            let outcome = world.read_wait(id, next, 20_000);
            let ReadOutcome::Ready { records, bytes } = outcome else {
                panic!("seed {seed}: {outcome:?} at {next}")
            };
            assert!(
                bytes > 0,
                "seed {seed}: a reader at {next} gets no further, the end is {end}"
            );
            for batch in split(&records) {
                next = take(&batch, next, &mut found);
            }
        }
        found
    }

    /// Readers of committed records find the newest of every key, and nothing that was never there.
    fn verify(&mut self) {
        self.end_transaction();
        self.world().settle();
        let found = self.read();
        let store = &self.world.as_ref().unwrap().store;
        let aborted = store.aborted_in(self.id, Offset::ZERO, Offset::MAX);
        let mut newest = BTreeMap::new();
        for (offset, (record, is_transactional)) in &found {
            let written = &self.written[offset];
            let what = (written.key, &written.value);
            assert_eq!(
                (record.key, &record.value),
                what,
                "seed {} at {offset}",
                self.seed
            );
            let producer = written
                .transaction
                .map(|number| self.transactions[number].producer);
            let is_aborted = *is_transactional
                && aborted.iter().any(|one| {
                    Some(one.producer) == producer
                        && (one.first.get()..=one.marker.get()).contains(offset)
                });
            if !is_aborted {
                newest.insert(record.key, *offset);
            }
        }
        let counts = |one: &Written| {
            let end = one.transaction.map(|number| self.transactions[number].end);
            end.is_none_or(|end| end.is_some_and(|(_, outcome)| outcome == Outcome::Committed))
        };
        let mut expected = BTreeMap::new();
        for (offset, record) in self.written.iter().filter(|(_, one)| counts(one)) {
            expected.insert(record.key, *offset);
        }
        for (key, offset) in expected {
            let is_deleted = self.written[&offset].value.is_none();
            let found = newest.remove(&key);
            let is_right = found == Some(offset) || is_deleted && found.is_none();
            assert!(
                is_right,
                "seed {}: key {key} is at {found:?}, not {offset}",
                self.seed
            );
        }
        assert!(
            newest.is_empty(),
            "seed {}: {newest:?} came back",
            self.seed
        );
    }
}

/// Puts the records of a batch into `found`. Returns the offset after it.
fn take(batch: &Bytes, from: u64, found: &mut BTreeMap<u64, (Written, bool)>) -> u64 {
    let info = BatchInfo::parse(batch).unwrap();
    assert!(info.last_offset().get() >= from, "a batch below {from}");
    assert!(!info.is_empty(), "readers do without empty batches");
    let mut scratch = Vec::new();
    let records = Records::open(batch, &info, &mut scratch).unwrap();
    for record in records.map(Result::unwrap).filter(|_| !info.is_control) {
        let written = Written {
            key: record.key.unwrap()[0],
            value: record.value.map(<[u8]>::to_vec),
            transaction: None,
        };
        let offset = record.offset(&info).get();
        found.insert(offset, (written, info.is_transactional));
    }
    info.end_offset().get()
}

/// The next sequence of every producer.
fn sequences(store: &Store, id: LogId) -> BTreeMap<u64, u32> {
    let producers = store.producers(id);
    let next = producers.filter_map(|(id, state)| {
        let newest = state.batches().last()?;
        Some((id.get(), newest.last_sequence + 1))
    });
    next.collect()
}

fn play(seed: u64, steps: u32) -> Game {
    let mut game = Game::new(seed);
    for _ in 0..steps {
        game.step();
    }
    game.verify();
    game
}

#[test]
fn the_newest_record_of_every_key_stays_and_no_deleted_one_comes_back() {
    let mut compactions = 0;
    for seed in 0..40 {
        let mut game = play(seed, 1_200);
        compactions += game.world().store.meters().compactions.get();
        let disk = &game.world().disk;
        // Only the log of one core is here, and no superblock.
        let findings = check(disk).findings.into_iter();
        let mut damage = findings.filter(|one| one.severity == Severity::Damage);
        let damage = damage.find(|one| one.file != SUPERBLOCK_A);
        assert!(damage.is_none(), "seed {seed}: {damage:#?}");
    }
    assert!(compactions > 20, "only {compactions} compactions");
}

#[test]
fn a_log_whose_keys_are_written_again_and_again_stops_growing() {
    let mut game = Game::new(7);
    let mut sizes = Vec::new();
    for _ in 0..4 {
        for _ in 0..1_500 {
            game.append();
        }
        game.end_transaction();
        game.world().pass_ms(10_000);
        let id = game.id;
        sizes.push(game.world().store.extent(id).unwrap().bytes);
    }
    game.verify();
    let records = game.read().len();
    assert!(
        records < 400,
        "{records} of {} records are left",
        game.written.len()
    );
    assert!(sizes[3] < 400_000, "{sizes:?}");
}

#[test]
fn producers_are_known_from_a_compacted_log_alone() {
    let mut game = play(3, 1_500);
    game.world().pass_ms(10_000);
    let id = game.id;
    let before = sequences(&game.world().store, id);
    assert!(game.world().store.meters().compactions.get() > 0);
    let mut world = game.world.take().unwrap();
    let snapshots: BTreeSet<String> = world
        .disk
        .files()
        .into_iter()
        .map(|(path, _)| path)
        .collect();
    for path in snapshots.iter().filter(|path| path.ends_with(".snap")) {
        crate::disk::Disk::remove(&mut world.disk, path).unwrap();
    }
    let recovered = recover(&mut world.disk, world.config.shard, 0).unwrap();
    let store = Store::open(world.config.clone(), recovered, world.now);
    assert_eq!(sequences(&store, id), before);
}

/// Segments end after a second.
fn hasty() -> LogConfig {
    LogConfig {
        segment_ms: 1_000,
        ..config(0)
    }
}

/// Writes records in one batch, in a producer's transaction if one is named.
fn put(world: &mut World, id: LogId, producer: Option<u64>, records: &[(&[u8], Option<&[u8]>)]) {
    let time = world.now.wall.as_millis();
    let mut builder = BatchBuilder::new(time);
    if let Some(id) = producer {
        let producer = BatchProducer {
            id: ProducerId::new(id),
            epoch: EPOCH,
            base_sequence: Some(BatchSequence::new(0)),
        };
        builder = builder.producer(producer).transactional();
    }
    for (key, value) in records {
        let record = NewRecord {
            timestamp_ms: time,
            key: Some(key),
            value: *value,
            headers: &[],
        };
        builder.push(&record).unwrap();
    }
    put_batch(world, id, &builder.build());
}

fn put_batch(world: &mut World, id: LogId, batch: &[u8]) {
    let info = BatchInfo::parse(batch).unwrap();
    let appended = world.store.append(world.now, id, batch.into(), &info);
    assert!(appended.is_ok(), "{appended:?}");
    world.settle();
}

#[test]
fn a_key_that_was_deleted_in_the_last_batch_of_a_compaction_stays_deleted() {
    let mut world = World::new();
    let id = world.log_with(0, hasty());
    world.settle();
    put(&mut world, id, None, &[(b"k", Some(b"old")), (b"k", None)]);
    for number in 0..4_u8 {
        world.pass_ms(5_000);
        put(&mut world, id, None, &[(&[number], Some(&[7; 200]))]);
    }
    world.pass_ms(10_000);
    assert!(world.store.meters().compactions.get() > 1);
    let (end, mut next, mut found) = (world.visible(id), 0, BTreeMap::new());
    while next < end {
        let ReadOutcome::Ready { records, .. } = world.read_wait(id, next, 20_000) else {
            panic!("nothing at {next}")
        };
        for batch in split(&records) {
            next = take(&batch, next, &mut found);
        }
    }
    let newest = found.values().rfind(|(record, _)| record.key == b'k');
    assert!(newest.is_none_or(|(record, _)| record.value.is_none()));
}

#[test]
fn a_transaction_whose_marker_was_compacted_is_over_for_an_old_snapshot_too() {
    let mut world = World::new();
    let id = world.log_with(0, hasty());
    world.settle();
    put(&mut world, id, Some(9), &[(b"t", Some(&[1; 40_000]))]);
    world.pass_ms(10_000);
    let marker = Marker {
        outcome: Outcome::Committed,
        coordinator_epoch: 0,
    };
    let time = world.now.wall.as_millis();
    let marker = marker.build(ProducerId::new(9), EPOCH, time);
    put_batch(&mut world, id, &marker);
    put(&mut world, id, None, &[(b"x", Some(&[1; 40_000]))]);
    world.pass_ms(10_000);
    assert!(world.store.meters().compactions.get() > 0);
    let files = world.disk.files().into_iter().map(|(path, _)| path);
    let newest = files.filter(|path| path.ends_with(".snap")).max().unwrap();
    crate::disk::Disk::remove(&mut world.disk, &newest).unwrap();
    let recovered = recover(&mut world.disk, world.config.shard, 0).unwrap();
    let store = Store::open(world.config.clone(), recovered, world.now);
    assert_eq!(store.bounds(id).unwrap().first_undecided, None);
}

#[test]
fn a_reader_whose_segment_is_replaced_while_its_file_opens_is_answered() {
    let is_job = |io: &Io| {
        let op = match io {
            Io::File { op, .. } => op,
            Io::Write { .. } | Io::Read { .. } => return false,
        };
        matches!(op, FileOp::Compact(_))
    };
    let is_open = |io: &Io| {
        matches!(
            io,
            Io::File {
                op: FileOp::Open { .. },
                ..
            }
        )
    };
    let mut world = World::new();
    let plain = LogConfig {
        compaction: None,
        ..hasty()
    };
    let id = world.log_with(0, plain);
    world.settle();
    for number in 0..3_u8 {
        put(&mut world, id, None, &[(&[number], Some(&[7; 40_000]))]);
        world.pass_ms(5_000);
    }
    let (mut world, _) = world.restart(&mut Prng::new(1));
    world.settle();
    // The device says how much room there is.
    world.pass_ms(100);
    let _index = world.read(id, 0, 1_000);
    world.settle();
    world.store.configure(id, hasty());
    while !world.pending.iter().any(is_job) {
        world.advance_ms(200);
        world.round();
    }
    while !world.pending.iter().any(is_open) {
        let _wanted = world.read(id, 1, 1_000);
        world.round();
        let other = world
            .pending
            .iter()
            .position(|io| !is_job(io) && !is_open(io));
        if let Some(at) = other {
            world.complete(at);
        }
        world.round();
    }
    let job = world.pending.iter().position(is_job).unwrap();
    world.complete(job);
    world.settle();
    assert_eq!(world.store.reader.reads_in_flight(), 0);
    assert_eq!(world.read_all(id, 1).len(), 2);
}

#[test]
fn a_hold_discards_the_running_compaction_and_starts_none_until_it_lapses() {
    let mut world = World::new();
    let plain = LogConfig {
        compaction: None,
        ..hasty()
    };
    let id = world.log_with(0, plain);
    for _ in 0..4 {
        world.pass_ms(5_000);
        put(&mut world, id, None, &[(b"k", Some(&[7; 40_000]))]);
    }
    world.pass_ms(5_000);
    world.store.configure(id, hasty());
    while !world.store.compactor.is_busy() {
        world.advance_ms(200);
        world.round();
    }
    let until = world.now.instant.after(std::time::Duration::from_secs(20));
    world.store.hold_compaction(Some(until));
    world.pass_ms(19_000);
    assert_eq!(world.store.meters().compactions.get(), 1);
    assert_eq!(world.read_all(id, 0).len(), 4);
    assert_eq!(world.store.compacted_upto(id).get(), 0);
    world.pass_ms(10_000);
    assert!(world.store.compacted_upto(id).get() > 0);
}
