//! Random histories of records that share a few ids.
//!
//! Owns: the model, which judges by the answers and the final log alone.
//! Never: tells the model what the table holds.
//! Invariants: a seed gives one history.
//! Source: docs/design/deduplication.md#proof.

use std::collections::BTreeSet;

use model::prng::Prng;

use super::*;

const WINDOW_MS: u64 = 10_000;
/// A new leader may keep an id so much longer.
const SLACK_MS: u64 = 1_000;
const IDS: u64 = 24;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Clocks {
    /// Producers may send timestamps of the past.
    Steady,
    /// The wall clock jumps ahead, so a new leader may forget early.
    Ahead,
    /// It jumps back, and timestamps lie in the future, so a new leader may forget late.
    Back,
}

#[derive(Clone, Debug)]
struct Sent {
    id: u64,
    at_ms: u64,
    is_acknowledged: bool,
    transaction: Option<usize>,
    /// The transaction that was open meanwhile.
    beside: Option<usize>,
}

struct World {
    rig: Rig,
    prng: Prng,
    clocks: Clocks,
    sent: Vec<Sent>,
    /// Unanswered batches with their records; those of the idempotent producer with their bytes.
    open: Vec<(Origin, std::ops::Range<usize>, Option<BytesMut>)>,
    sequence: u32,
    transaction: Option<usize>,
    starts_ms: Vec<u64>,
    jumps_ms: Vec<u64>,
}

impl World {
    fn now_ms(&self) -> u64 {
        self.rig.now.instant.as_nanos() / 1_000_000
    }

    /// New records, whose keys are their numbers.
    fn words(&mut self, transaction: Option<usize>) -> (String, std::ops::Range<usize>) {
        let (first, mut words) = (self.sent.len(), Vec::new());
        for _ in 0..=self.prng.below(3) {
            let id = self.prng.below(IDS);
            words.push(format!("{}={id}", self.sent.len()));
            self.sent.push(Sent {
                id,
                at_ms: self.now_ms(),
                is_acknowledged: false,
                transaction,
                beside: self.transaction,
            });
        }
        (words.join(" "), first..self.sent.len())
    }

    fn produce(&mut self) {
        let (words, records) = self.words(None);
        let time_ms = match (self.prng.below(4), self.clocks) {
            (0, _) => 0,
            (1, Clocks::Back) => self.rig.now.wall.as_millis() + 30_000,
            _ => self.rig.now.wall.as_millis() - self.prng.below(3_000).cast_signed(),
        };
        let is_idempotent = self.prng.chance(1, 2);
        let mut builder = BatchBuilder::new(0);
        if is_idempotent {
            builder = of_producer(IDEMPOTENT, self.sequence);
            self.sequence += u32::try_from(records.len()).unwrap();
        }
        let batch = with_ids(builder, time_ms, &words);
        let origin = self.rig.send_append("t", batch.clone());
        self.open
            .push((origin, records, is_idempotent.then_some(batch)));
        self.collect();
    }

    fn collect(&mut self) {
        for open in std::mem::take(&mut self.open) {
            match self.rig.appended(open.0) {
                Some(answer) => self.acknowledge(answer.map(|_| open.1).unwrap()),
                None => self.open.push(open),
            }
        }
    }

    fn acknowledge(&mut self, records: std::ops::Range<usize>) {
        for one in &mut self.sent[records] {
            one.is_acknowledged = true;
        }
    }

    /// The power fails while some batches are on their way to the device.
    fn crash(&mut self) {
        self.rig.disk.hold = Hold::Writes;
        for _ in 0..self.prng.below(5) {
            self.produce();
        }
        self.rig.disk.lose_power(&mut self.prng);
        self.rig.restart();
        self.starts_ms.push(self.now_ms());
        for (_, records, batch) in std::mem::take(&mut self.open) {
            if let Some(batch) = batch {
                put(&mut self.rig, batch);
                self.acknowledge(records);
            }
        }
    }

    fn transact(&mut self) {
        let (producer, number) = (begin(&mut self.rig), Some(self.sent.len()));
        let (mut sequence, mut all) = (0, Vec::new());
        self.transaction = number;
        for _ in 0..=self.prng.below(3) {
            let (words, records) = self.words(number);
            put_in(&mut self.rig, (producer, sequence), &words);
            sequence += u32::try_from(records.len()).unwrap();
            all.push(records);
            match self.prng.below(6) {
                0 => self.crash(),
                1 | 2 => self.produce(),
                _ => {}
            }
        }
        self.transaction = None;
        let is_committed = self.prng.chance(1, 2);
        let wanted = if is_committed {
            Wanted::Commit
        } else {
            Wanted::Abort
        };
        end(&mut self.rig, producer, wanted).unwrap();
        for records in all.into_iter().filter(|_| is_committed) {
            self.acknowledge(records);
        }
    }

    fn step(&mut self) {
        match self.prng.below(20) {
            0 | 1 => self.crash(),
            2 | 3 => self.transact(),
            4 if self.clocks != Clocks::Steady => {
                let jump = self.prng.below(100_000).cast_signed();
                let jump = if self.clocks == Clocks::Ahead {
                    jump
                } else {
                    -jump
                };
                self.rig.now.wall = self.rig.now.wall.plus_millis(jump);
                self.jumps_ms.push(self.now_ms());
            }
            4..=9 => self.rig.pass(Duration::from_millis(self.prng.below(5_000))),
            _ => self.produce(),
        }
    }

    /// Returns the number of dropped records.
    fn judge(&mut self, seed: u64) -> usize {
        let number = |one: &String| one.split_once('@').unwrap().0.parse().unwrap();
        let log: Vec<usize> = committed(&mut self.rig).iter().map(number).collect();
        let stored: BTreeSet<_> = log.iter().copied().collect();
        assert_eq!(
            stored.len(),
            log.len(),
            "seed {seed}: a record is stored twice"
        );
        let any_in = |times: &[u64], from, to| times.iter().any(|at| (from..=to).contains(at));
        let mut dropped = 0;
        for (number, one) in self.sent.iter().enumerate() {
            let others = log.iter().filter(|other| **other != number);
            let mut copies = others
                .map(|other| &self.sent[*other])
                .filter(|copy| copy.id == one.id && copy.at_ms <= one.at_ms);
            if stored.contains(&number) {
                let is_excused = |copy: &Sent| {
                    // A copy in an open transaction proves nothing to others.
                    let is_racing = copy.transaction != one.transaction
                        && copy.beside.is_some()
                        && copy.beside == one.beside;
                    // The trusted clock lags behind a jump until the next start, so that may precede the copy.
                    let is_forgotten = self.clocks == Clocks::Ahead
                        && any_in(&self.jumps_ms, 0, one.at_ms)
                        && any_in(&self.starts_ms, copy.at_ms, one.at_ms);
                    one.at_ms - copy.at_ms >= WINDOW_MS || is_racing || is_forgotten
                };
                assert!(
                    copies.all(is_excused),
                    "seed {seed}: {number} is a duplicate: {one:?}"
                );
            } else if one.is_acknowledged {
                let since = one.at_ms - WINDOW_MS - SLACK_MS;
                let is_late =
                    self.clocks == Clocks::Back && any_in(&self.starts_ms, since, one.at_ms);
                assert!(
                    copies.any(|copy| copy.at_ms > since || is_late),
                    "seed {seed}: {number} is lost: {one:?}"
                );
                dropped += 1;
            }
        }
        dropped
    }
}

#[test]
fn every_acknowledged_id_is_delivered_and_only_once_in_its_window() {
    let mut dropped = 0;
    for (seed, clocks) in (0..18).zip(
        [Clocks::Steady, Clocks::Ahead, Clocks::Back]
            .into_iter()
            .cycle(),
    ) {
        let mut world = World {
            rig: rig(&[]),
            prng: Prng::new(seed),
            clocks,
            sent: Vec::new(),
            open: Vec::new(),
            sequence: 0,
            transaction: None,
            starts_ms: Vec::new(),
            jumps_ms: Vec::new(),
        };
        for _ in 0..100 {
            world.step();
        }
        dropped += world.judge(seed);
    }
    assert!(dropped > 500, "{dropped}");
}
