//! Any way of fetching gives exactly the matching records, once.
//!
//! Owns: random logs, random readers, and the list that says what they must get.
//! Never: uses the product's filter for that list.
//! Invariants: a failure names its seed.
//! Source: docs/design/views.md#proof.

use std::sync::Arc;

use api::partition::Append;
use api::transaction::{Identity, Wanted};
use model::batch::{BatchProducer, Compression, Records};
use model::ids::BatchSequence;
use model::prng::Prng;

use super::*;
use crate::ask::append;
use crate::transactions::{begin, end, membership};

const CODECS: [Compression; 5] = [
    Compression::None,
    Compression::None,
    Compression::Gzip,
    Compression::Lz4,
    Compression::Zstd,
];

/// Offset, timestamp, key, value.
type Seen = (u64, i64, Vec<u8>, Vec<u8>);

struct Written {
    seen: Seen,
    is_match: bool,
    is_aborted: bool,
}

struct World {
    rig: Rig,
    prng: Prng,
    written: Vec<Written>,
    starts: u8,
}

impl World {
    fn below(&mut self, bound: u64) -> u64 {
        self.prng.next_u64() % bound
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[usize::try_from(self.below(all.len() as u64)).unwrap()]
    }

    fn write(&mut self, transaction: Option<(Identity, Wanted)>) {
        let producer = transaction.map(|(producer, _)| producer);
        let is_aborted = matches!(transaction, Some((_, Wanted::Abort)));
        let time = self.rig.now.wall.as_millis();
        let mut builder = BatchBuilder::new(time).compression(self.pick(&CODECS));
        if let Some(Identity { id, epoch }) = producer {
            let base_sequence = Some(BatchSequence::new(0));
            builder = builder
                .producer(BatchProducer {
                    id,
                    epoch,
                    base_sequence,
                })
                .transactional();
        }
        let (share, mut all) = (self.pick(&[0, 0, 1, 5, 10]), Vec::new());
        for _ in 0..=self.below(8) {
            let is_match = self.below(10) < share;
            let pad = "x".repeat(self.pick(&[0, 10, 300, 40_000]));
            let value = format!(r#"{{"px":{},"pad":"{pad}"}}"#, u8::from(is_match));
            let (at, key) = (
                time - self.pick(&[0, 1, 1_000]),
                format!("k{}", self.below(12)),
            );
            builder
                .push(&NewRecord::keyed(at, key.as_bytes(), value.as_bytes()))
                .unwrap();
            all.push((at, key, value, is_match));
        }
        let append = Append {
            transaction: producer.map(|_| Arc::new(membership())),
            ..append("t", builder.build())
        };
        let origin = self.rig.send(PartitionCommand::Append(append).into());
        let base = self
            .rig
            .appended(origin)
            .unwrap()
            .unwrap()
            .base_offset
            .get();
        self.written.extend(
            (base..)
                .zip(all)
                .map(|(offset, (at, key, value, is_match))| Written {
                    seen: (offset, at, key.into_bytes(), value.into_bytes()),
                    is_match,
                    is_aborted,
                }),
        );
    }

    fn step(&mut self) {
        match self.below(12) {
            0 | 1 => {
                let (producer, wanted) = (
                    begin(&mut self.rig),
                    self.pick(&[Wanted::Abort, Wanted::Commit]),
                );
                self.write(Some((producer, wanted)));
                self.write(None);
                end(&mut self.rig, producer, wanted).unwrap();
            }
            // A crash begins a new leader epoch, and empties the cache.
            2 => {
                self.starts += 1;
                self.rig.restart_after(&MetadataCommand::RegisterBroker {
                    broker: OWN,
                    incarnation: [self.starts; 16],
                    host: "localhost".to_owned(),
                    port: 9092,
                    rack: None,
                    is_clean: false,
                });
            }
            _ => self.write(None),
        }
    }

    /// One fetch with random bounds, which is answered at once, at its deadline or when it is cancelled.
    fn fetch_somehow(&mut self, wanted: Fetch) -> Fetched {
        let wanted = Fetch {
            bytes_max: self.pick(&[1, 200, 50_000, 1 << 20]),
            at_least_one: self.pick(&[true, true, false]),
            wait_until: self
                .pick(&[None, Some(0), Some(20)])
                .map(|ms| self.rig.deadline(ms)),
            ..wanted
        };
        let (most, topic) = (
            (!wanted.at_least_one).then_some(wanted.bytes_max),
            wanted.topic.clone(),
        );
        self.rig.disk.hold = self.pick(&[Hold::Nothing, Hold::Nothing, Hold::Reads]);
        let origin = self.rig.send(PartitionCommand::Fetch(wanted).into());
        if self.pick(&[true, false, false]) {
            let (partition, ticket) = (P0, origin.ticket);
            self.rig.send(
                PartitionCommand::CancelFetch {
                    topic,
                    partition,
                    ticket,
                }
                .into(),
            );
        }
        self.rig.pass(Duration::from_millis(20));
        self.rig.disk.hold = Hold::Nothing;
        self.rig.release();
        let fetched = self.rig.fetched(origin).expect("answered").unwrap();
        assert!(most.is_none_or(|most| fetched.bytes <= most as usize));
        assert!(fetched.diverging.is_none() && fetched.aborted.is_empty());
        fetched
    }

    /// Reads to the end. Like kafka-go, the reader may go on behind its last record instead of behind the batch.
    fn read(&mut self, mut wanted: Fetch) -> Vec<Seen> {
        let mut found = Vec::new();
        for _ in 0..10_000 {
            let fetched = self.fetch_somehow(wanted.clone());
            let is_slow = self.pick(&[true, false, false]);
            for (info, bytes) in fetched
                .records
                .iter()
                .flat_map(|chunk| Batches::new(chunk))
                .map(Result::unwrap)
            {
                assert!(!info.is_control && !info.is_transactional);
                let records = records_of(bytes, &info, wanted.offset);
                let next = records
                    .last()
                    .map_or(wanted.offset, |last| Offset::new(last.0))
                    .next();
                found.extend(records);
                wanted.offset = if is_slow { next } else { info.end_offset() };
                wanted.last_fetched_epoch = info.leader_epoch;
            }
            if wanted.offset == fetched.high_watermark {
                return found;
            }
        }
        panic!("the reader never reaches the end");
    }
}

/// What a reader at `from` keeps of a batch. Only a carrier has a record below that.
fn records_of(batch: &[u8], info: &BatchInfo, from: Offset) -> Vec<Seen> {
    let mut scratch = Vec::new();
    let all = Records::open(batch, info, &mut scratch)
        .unwrap()
        .map(Result::unwrap);
    let kept = all.filter_map(|record| {
        let offset = record.offset(info);
        assert_eq!(offset < from, info.stage == Stage::Note);
        Some((
            offset.get(),
            record.timestamp(info),
            record.key?.to_vec(),
            record.value?.to_vec(),
        ))
    });
    kept.collect()
}

impl World {
    /// What a reader gets from an offset on.
    fn expected(&self, view: &str, from: u64, isolation: Isolation) -> Vec<Seen> {
        let is_newest = view == "newest";
        let is_committed = is_newest || isolation == Isolation::ReadCommitted;
        let counts = |one: &&Written| !(one.is_aborted && is_committed);
        let is_replaced = |one: &Written| {
            let mut all = self.written.iter().filter(counts);
            is_newest && all.any(|other| other.seen.2 == one.seen.2 && other.seen.0 > one.seen.0)
        };
        let all = self.written.iter().filter(counts);
        let shown = all.filter(|one| one.is_match && one.seen.0 >= from && !is_replaced(one));
        shown.map(|one| one.seen.clone()).collect()
    }

    fn check(&mut self, view: &str, isolation: Isolation, seed: u64) {
        let end = self
            .rig
            .list(view, OffsetQuery::Latest)
            .unwrap()
            .offset
            .unwrap();
        let from = self.below(end.get() + 1) * self.below(2);
        let found = self.read(Fetch {
            isolation,
            ..fetch(view, from)
        });
        let expected = self.expected(view, from, isolation);
        let offsets = |all: &[Seen]| Vec::from_iter(all.iter().map(|one| one.0));
        assert_eq!(offsets(&found), offsets(&expected), "seed {seed}, {view}");
        assert!(found == expected, "seed {seed}: a record has changed");
    }
}

#[test]
fn any_way_of_fetching_gives_exactly_the_matching_records_once() {
    let filter = (FILTER, "value.px == 1");
    for seed in 0..12 {
        let mut world = World {
            rig: with_transactions(&[INDEX], &[filter]),
            prng: Prng::new(seed),
            written: Vec::new(),
            starts: 1,
        };
        let newest = new_view("newest", "t", &[filter, (NEWEST, "true")]);
        world.rig.try_topic(newest).unwrap();
        for _ in 0..3 {
            (0..10).for_each(|_| world.step());
            world.check("v", Isolation::ReadUncommitted, seed);
            world.check("v", Isolation::ReadCommitted, seed);
            world.check("newest", Isolation::ReadUncommitted, seed);
        }
    }
}
