//! The key index against a map, with tiny bounds.
//!
//! Owns: a log in memory that is compacted, cut and trimmed under a running index, and the map that judges every answer.
//! Never: part of the product.
//! Invariants: the map comes from the history of all appends, which compaction does not touch.
//! Source: docs/design/keys.md#proof.

use std::collections::BTreeMap;
use std::ops::Range;

use api::keys::Newest;
use model::batch::{
    BatchBuilder, BatchInfo, BatchProducer, Compression, NewRecord, Records, Stage,
    stamp_offset_epoch, stamp_stage,
};
use model::ids::{ProducerEpoch, ProducerId};
use model::prng::Prng;

use super::search::{Found, Reach, Search};
use super::walk::{Fate, Log};
use super::*;
use crate::delay::{Bounds, Read};

const KEYS: u64 = 24;

/// A record. Its value is its offset.
#[derive(Clone, Copy, Debug)]
struct Written {
    offset: u64,
    key: Option<u64>,
    is_tombstone: bool,
    is_waiting: bool,
    /// The first offset of its transaction, which is also its producer id.
    transaction: Option<u64>,
}

struct Stored {
    offsets: Range<u64>,
    records: Vec<Written>,
    bytes: Bytes,
}

struct World {
    prng: Prng,
    history: Vec<Written>,
    batches: Vec<Stored>,
    /// The marker and the outcome of each transaction that has ended.
    transactions: BTreeMap<u64, Option<(u64, Fate)>>,
    start: u64,
    committed: u64,
    end: u64,
    is_slow: bool,
    reads: usize,
}

fn stored(offsets: Range<u64>, records: Vec<Written>) -> Stored {
    let mut builder = BatchBuilder::new(0);
    if offsets.start.is_multiple_of(5) {
        builder = builder.compression(Compression::Lz4);
    }
    if let Some(id) = records.first().and_then(|one| one.transaction) {
        builder = builder.transactional().producer(BatchProducer {
            id: ProducerId::new(id),
            epoch: ProducerEpoch::new(0),
            base_sequence: None,
        });
    }
    let delta = |offset: u64| u32::try_from(offset - offsets.start).unwrap();
    for one in &records {
        let (key, value) = (one.key.map(u64::to_le_bytes), one.offset.to_le_bytes());
        let delay: [(&[u8], Option<&[u8]>); 1] = [(b"rmq-delay", Some(b"1h"))];
        let record = NewRecord {
            timestamp_ms: 0,
            key: key.as_ref().map(|key| &key[..]),
            value: (!one.is_tombstone).then_some(&value[..]),
            headers: &delay[..usize::from(one.is_waiting)],
        };
        builder.push_at(delta(one.offset), &record).unwrap();
    }
    let mut bytes = builder.reaching(delta(offsets.end - 1)).build();
    if records.iter().any(|one| one.is_waiting) {
        stamp_stage(&mut bytes, Stage::Parked);
    }
    stamp_offset_epoch(&mut bytes, Offset::new(offsets.start), LeaderEpoch::ZERO);
    Stored {
        offsets,
        records,
        bytes: bytes.freeze(),
    }
}

impl Log for World {
    fn read(&mut self, from: Offset, bytes_max: usize) -> Read {
        self.reads += 1;
        if self.is_slow && self.prng.chance(1, 5) {
            return Read::Pending;
        }
        let ends = |one: &Stored| one.offsets.end <= from.get();
        let rest = &self.batches[self.batches.partition_point(ends)..];
        let pieces = rest.iter().take(if bytes_max == 0 { 1 } else { 3 });
        Read::Batches(pieces.map(|one| one.bytes.clone()).collect())
    }

    fn fate(&self, batch: &BatchInfo) -> Fate {
        self.fate_of(batch.producer.map(|producer| producer.id.get()))
    }
}

impl World {
    fn new(seed: u64) -> Self {
        Self {
            prng: Prng::new(seed),
            history: Vec::new(),
            batches: Vec::new(),
            transactions: BTreeMap::new(),
            start: 0,
            committed: 0,
            end: 0,
            is_slow: false,
            reads: 0,
        }
    }

    fn fate_of(&self, transaction: Option<u64>) -> Fate {
        let ending = transaction.map(|id| self.transactions[&id]);
        ending.map_or(Fate::Kept, |end| end.map_or(Fate::Undecided, |end| end.1))
    }

    fn stable(&self) -> u64 {
        let mut all = self.transactions.iter();
        let first = all.find(|(_, end)| end.is_none_or(|end| end.0 >= self.committed));
        first.map_or(self.committed, |(id, _)| {
            (*id).clamp(self.start, self.committed)
        })
    }

    fn turn(&mut self, budget: usize) -> Turn<'_> {
        let bounds = Bounds {
            start: Offset::new(self.start),
            stable: Offset::new(self.stable()),
            committed: Offset::new(self.committed),
            end: Offset::new(self.end),
        };
        Turn {
            log: self,
            bounds,
            budget,
        }
    }

    fn push(&mut self, records: Vec<Written>) {
        let offsets = self.end..self.end + records.len().max(1) as u64;
        self.end = offsets.end;
        self.history.extend(&records);
        self.batches.push(stored(offsets, records));
    }

    fn append(&mut self) {
        let open = self.transactions.iter().rfind(|(_, end)| end.is_none());
        let transaction = match self.prng.below(12) {
            0 => Some(self.end),
            1 | 2 => open.map(|(id, _)| *id),
            _ => None,
        };
        if let Some(id) = transaction {
            self.transactions.entry(id).or_default();
        }
        let offsets = self.end..=self.end + self.prng.below(6);
        let records = offsets.map(|offset| Written {
            offset,
            // Low keys are hot.
            key: Some(self.prng.below(KEYS).min(self.prng.below(KEYS))).filter(|key| *key != 3),
            is_tombstone: self.prng.chance(1, 6),
            is_waiting: self.prng.chance(1, 20),
            transaction,
        });
        let records = records.collect();
        self.push(records);
    }

    fn end_transaction(&mut self) {
        let fate = [Fate::Kept, Fate::Aborted][usize::from(self.prng.chance(1, 2))];
        if let Some(end) = self.transactions.values_mut().find(|end| end.is_none()) {
            *end = Some((self.end, fate));
            self.push(Vec::new());
        }
    }

    /// A border between batches at or above the high watermark.
    fn border(&mut self) -> u64 {
        let wanted = self.committed + self.prng.below(2 * (self.end - self.committed) + 1);
        let mut starts = self.batches.iter().map(|one| one.offsets.start);
        starts.find(|start| *start >= wanted).unwrap_or(self.end)
    }

    fn truncate(&mut self) {
        let end = self.border();
        self.end = end;
        self.history.retain(|one| one.offset < end);
        self.batches.retain(|one| one.offsets.start < end);
        self.transactions.retain(|id, _| *id < end);
        for ending in self.transactions.values_mut() {
            *ending = ending.filter(|(marker, _)| *marker < end);
        }
    }

    /// Removes the superseded records below a random offset, and the tombstones below `tombstones`.
    fn compact(&mut self, tombstones: u64) {
        let stable = self.stable();
        let (newest, upto) = (
            self.map(stable, Reach::Committed),
            self.prng.below(stable + 1),
        );
        let stays = |one: &Written| {
            let is_newest = |key| newest.get(&key).is_some_and(|it| it.offset == one.offset);
            let is_over = one.is_tombstone && one.offset < tombstones;
            one.offset >= upto || one.key.is_some_and(is_newest) && !is_over
        };
        for batch in &mut self.batches {
            if !batch.records.iter().all(stays) {
                let records = batch.records.iter().copied().filter(stays).collect();
                *batch = stored(batch.offsets.clone(), records);
            }
        }
        self.batches
            .retain(|one| !one.records.is_empty() || one.offsets.end > upto);
    }

    /// The newest record of each key below an offset.
    fn map(&self, upto: u64, reach: Reach) -> BTreeMap<u64, Written> {
        let counts = |one: &&Written| match self.fate_of(one.transaction) {
            _ if one.is_waiting || !(self.start..upto).contains(&one.offset) => false,
            Fate::Kept => true,
            Fate::Aborted => false,
            Fate::Undecided => reach == Reach::Appended,
        };
        let all = self.history.iter().filter(counts);
        all.filter_map(|one| Some((one.key?, *one))).collect()
    }

    fn judge(&self, key: u64, reach: Reach, found: &Found) {
        let upto = match reach {
            Reach::Committed => self.committed,
            Reach::Appended => self.end,
        };
        let expected = match self.map(upto, reach).get(&key) {
            Some(one) if self.fate_of(one.transaction) == Fate::Undecided => {
                Newest::Undecided(Offset::new(one.offset))
            }
            Some(one) if !one.is_tombstone => Newest::At(Offset::new(one.offset)),
            Some(_) | None => Newest::None,
        };
        assert_eq!(found.newest, expected, "key {key}, {reach:?}");
        if let (Newest::At(offset), Reach::Committed) = (expected, reach) {
            let (_, record) = opened(found.batch.as_ref().unwrap());
            assert_eq!(record, Some((key, Some(offset.get()))));
        }
    }
}

/// The header of a batch of an answer, and its key and value unless it is a carrier.
fn opened(batch: &[u8]) -> (BatchInfo, Option<(u64, Option<u64>)>) {
    let (info, mut scratch) = (BatchInfo::parse(batch).unwrap(), Vec::new());
    let number = |bytes: &[u8]| u64::from_le_bytes(bytes.try_into().unwrap());
    let mut records = Records::open(batch, &info, &mut scratch).unwrap().flatten();
    let record = records.find_map(|one| Some((number(one.key?), one.value.map(number))));
    (info, record)
}

/// A reader of a snapshot.
#[derive(Default)]
struct Watcher {
    next: u64,
    values: BTreeMap<u64, Option<u64>>,
}

impl Watcher {
    /// Reads a part. Returns whether the snapshot is whole.
    fn step(&mut self, world: &mut World, index: &KeyIndex, budget: usize) -> bool {
        let stable = world.stable();
        self.next = self.next.max(world.start);
        if !index.is_ready(Offset::new(stable)) {
            return false;
        }
        let newest = world.map(stable, Reach::Committed);
        let batches = index.snapshot(&mut world.turn(budget), Offset::new(self.next));
        for batch in batches.unwrap_or_default() {
            let (info, record) = opened(&batch);
            if let Some((key, value)) = record {
                assert!(info.base_offset.get() >= self.next, "no record comes twice");
                assert!(!index.is_exact() || newest[&key].offset == info.base_offset.get());
                self.values.insert(key, value);
            }
            self.next = info.end_offset().get();
        }
        if self.next < stable {
            return false;
        }
        let values = std::mem::take(self).values.into_iter();
        let seen: Vec<_> = values.filter_map(|(key, at)| Some((key, at?))).collect();
        let live = newest.iter().filter(|(_, one)| !one.is_tombstone);
        assert_eq!(
            seen,
            Vec::from_iter(live.map(|(key, one)| (*key, one.offset)))
        );
        true
    }
}

/// Returns the numbers of answers, of answers by an index that had overflowed, and of whole snapshots.
fn live(seed: u64) -> [usize; 3] {
    let (mut world, mut prng) = (World::new(seed), Prng::new(!seed));
    world.is_slow = true;
    let shape = Shape {
        block_keys: 5,
        block_bytes: 120,
        window_offsets: 2,
        // With three bits, most keys collide.
        hash_mask: if seed.is_multiple_of(4) { 7 } else { u128::MAX },
    };
    let (keys_max, filter_bytes_max) = [(6, 400), (100, 100_000), (0, 0)][(seed % 3) as usize];
    let mut index = KeyIndex::new(&seed.to_le_bytes(), Offset::ZERO, shape);
    let (mut searches, mut watcher, mut counts) = (Vec::new(), Watcher::default(), [0; 3]);
    for _ in 0..2_000 {
        let mut budget = usize::try_from(1 + prng.below(6_000)).unwrap();
        match prng.below(200) {
            0 => {
                world.truncate();
                index = KeyIndex::new(&[1], Offset::new(world.stable()), shape);
                searches.clear();
            }
            1 => {
                world.start += prng.below((world.committed - world.start) / 2 + 1);
                watcher = Watcher::default();
            }
            2..6 => world.compact(watcher.next),
            6..12 => world.end_transaction(),
            12..30 => world.append(),
            30..45 => world.committed = world.border(),
            45..75 => {
                let mut turn = world.turn(budget);
                _ = index.trim(&mut turn).and_then(|()| index.follow(&mut turn));
            }
            75..90 => _ = index.load(&mut world.turn(budget)),
            90..100 if index.census().keys > keys_max => index.shed(&mut budget),
            100..115 if index.census().filter_bytes > filter_bytes_max => {
                index.coarsen(&mut budget);
            }
            115..135 if shape.hash_mask == u128::MAX => {
                counts[2] += usize::from(watcher.step(&mut world, &index, 4 * budget));
            }
            _ if searches.len() < 3 => {
                let reach = [Reach::Committed, Reach::Appended][usize::from(prng.chance(1, 2))];
                let key = prng.below(KEYS);
                let search = Search::new(key.to_le_bytes().to_vec().into(), reach);
                searches.push((key, reach, search));
            }
            _ => {
                let (key, reach, mut search) = searches.remove(0);
                match search.run(&mut index, &mut world.turn(budget)) {
                    Ok(found) => {
                        world.judge(key, reach, &found);
                        counts[0] += 1;
                        counts[1] += usize::from(!index.is_exact());
                    }
                    Err(Halt::Budget | Halt::Waiting) => searches.push((key, reach, search)),
                    Err(halt) => panic!("{halt:?}"),
                }
            }
        }
    }
    counts
}

#[test]
fn every_answer_is_that_of_a_map_whatever_happens_to_the_log() {
    let mut sums = [0; 3];
    for seed in 0..60 {
        let counts = std::panic::catch_unwind(|| live(seed));
        let counts = counts.unwrap_or_else(|_| panic!("seed {seed}"));
        sums = [0, 1, 2].map(|at| sums[at] + counts[at]);
    }
    assert!(
        sums[0] > 5_000 && sums[1] > 2_000 && sums[2] > 100,
        "{sums:?}"
    );
}

/// A committed log in which each key is its record's offset.
fn distinct(batches: u64, records: u64) -> World {
    let mut world = World::new(0);
    for _ in 0..batches {
        let records = (world.end..world.end + records).map(|offset| Written {
            offset,
            key: Some(offset),
            is_tombstone: false,
            is_waiting: false,
            transaction: None,
        });
        world.push(records.collect());
    }
    world.committed = world.end;
    world
}

fn look_up(world: &mut World, index: &mut KeyIndex, key: u64) -> Result<Newest, Halt> {
    let mut search = Search::new(key.to_le_bytes().to_vec().into(), Reach::Committed);
    let found = search.run(index, &mut world.turn(usize::MAX));
    found.map(|found| found.newest)
}

#[test]
fn a_new_leader_answers_for_recent_keys_before_it_has_read_the_rest() {
    let mut world = distinct(100, 100);
    let mut index = KeyIndex::new(b"s", Offset::new(10_000), Shape::default());
    assert_eq!(index.load(&mut world.turn(400_000)), Err(Halt::Budget));
    let recent = look_up(&mut world, &mut index, 9_500);
    assert_eq!(recent, Ok(Newest::At(Offset::new(9_500))));
    assert_eq!(look_up(&mut world, &mut index, 5), Err(Halt::Waiting));
    assert_eq!(look_up(&mut world, &mut index, 10_001), Err(Halt::Waiting));
    assert_eq!(index.indexed_upto(), None);
}

#[test]
fn keys_that_have_left_the_table_cost_a_block_and_missing_ones_next_to_nothing() {
    let mut world = distinct(200, 100);
    let mut index = KeyIndex::new(b"s", Offset::ZERO, Shape::default());
    assert_eq!(index.follow(&mut world.turn(usize::MAX)), Ok(()));
    while index.census().keys > 1_000 {
        index.shed(&mut 100_000);
    }
    assert!(index.census().filter_bytes < 70_000);
    for (keys, reads_max) in [(19_900..20_000, 100), (20_000..20_100, 60), (5..6, 30)] {
        world.reads = 0;
        for key in keys {
            let expected = (key < 20_000).then_some(Newest::At(Offset::new(key)));
            let found = look_up(&mut world, &mut index, key);
            assert_eq!(found, Ok(expected.unwrap_or(Newest::None)));
        }
        assert!(world.reads <= reads_max, "{}", world.reads);
    }
    while index.coarsen(&mut 1) {}
    let oldest = look_up(&mut world, &mut index, 0);
    assert_eq!(oldest, Ok(Newest::At(Offset::ZERO)));
    assert!(index.census().filter_bytes < 200);
}

#[test]
fn a_large_batch_is_indexed_over_several_turns_and_retention_frees_its_keys() {
    let mut world = distinct(1, 8_000);
    let mut index = KeyIndex::new(b"s", Offset::ZERO, Shape::default());
    assert_eq!(index.follow(&mut world.turn(1)), Err(Halt::Budget));
    assert_eq!(index.census().keys, 1_001);
    while index.follow(&mut world.turn(1)).is_err() {}
    world.start = 7_000;
    while index.trim(&mut world.turn(10_000)).is_err() {}
    assert_eq!((index.census().keys, index.is_exact()), (1_000, true));
}

#[test]
fn an_older_value_does_not_stand_in_for_a_lost_range() {
    struct Holed(World);
    impl Log for Holed {
        fn read(&mut self, from: Offset, _: usize) -> Read {
            match from.get() {
                10..20 => Read::Lost(Offset::new(20)),
                _ => self.0.read(from, 0),
            }
        }
        fn fate(&self, _: &BatchInfo) -> Fate {
            Fate::Kept
        }
    }
    let mut world = distinct(3, 10);
    let bounds = world.turn(0).bounds;
    let mut turn = Turn {
        log: &mut Holed(world),
        bounds,
        budget: usize::MAX,
    };
    let mut index = KeyIndex::new(b"s", bounds.end, Shape::default());
    assert_eq!(index.load(&mut turn), Ok(()));
    let answers = [5_u64, 25, 99].map(|key| {
        let mut search = Search::new(key.to_le_bytes().to_vec().into(), Reach::Appended);
        search.run(&mut index, &mut turn).map(|found| found.newest)
    });
    let lost = Err(Halt::Unreadable(Offset::new(19)));
    assert_eq!(answers, [lost, Ok(Newest::At(Offset::new(25))), lost]);
}
