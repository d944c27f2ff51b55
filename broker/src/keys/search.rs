//! Finding the newest record of one key.
//!
//! Owns: [`Search`], which goes backwards through the log and may pause at every step.
//! Never: trusts a hash. The index only says where to read, and the whole key is compared.
//! Invariants: a search ends only in a turn in which it has covered the log as it is then. So a record that compaction
//! removes meanwhile is made up for by its successor, and nothing is appended between a verdict and its append.
//! Source: docs/design/keys.md#lookups.

use api::keys::Newest;
use bytes::Bytes;
use model::batch::BatchInfo;
use model::offset::Offset;

use super::KeyIndex;
use super::walk::{Fate, Halt, Turn};

/// What it costs to compare a key, in bytes of a budget.
const COMPARISON_COST_BYTES: usize = 16;

/// What it costs to ask the table or a filter.
const PROBE_COST_BYTES: usize = 128;

/// Which records a search counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Those below the high watermark that are in no open transaction. A reader searches so.
    Committed,
    /// All that were not aborted. A condition is judged so.
    Appended,
}

/// The newest record of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// What the key has.
    pub newest: Newest,
    /// For a reader, the record with the value as a batch of its own.
    pub batch: Option<Bytes>,
}

/// A search for one key. Each round covers `bottom..top` downwards, and the next round covers what was appended meanwhile.
#[derive(Debug)]
pub struct Search {
    key: Bytes,
    reach: Reach,
    bottom: Offset,
    top: Offset,
    /// The round has no match from here on.
    below: Offset,
    /// The first offset of the range below `below` that is being read, and the next one.
    reading: Option<(Offset, Offset)>,
    /// The newest match so far.
    found: Option<(Offset, Found)>,
    /// A matching batch of each transaction that was open when it was met.
    undecided: Vec<BatchInfo>,
}

impl Search {
    /// A search that has not begun.
    #[must_use]
    pub const fn new(key: Bytes, reach: Reach) -> Self {
        Self {
            key,
            reach,
            bottom: Offset::ZERO,
            top: Offset::ZERO,
            below: Offset::ZERO,
            reading: None,
            found: None,
            undecided: Vec::new(),
        }
    }

    /// Goes on. The result holds for the log as it is in this turn.
    ///
    /// # Errors
    /// Why there is no result yet.
    pub fn run(&mut self, index: &mut KeyIndex, turn: &mut Turn<'_>) -> Result<Found, Halt> {
        let goal = match self.reach {
            Reach::Committed => turn.bounds.committed,
            Reach::Appended => turn.bounds.end,
        };
        debug_assert!(self.top <= goal, "a leader's log only grows");
        let hash = index.hashing.of(&self.key);
        loop {
            let lowest = self.bottom.max(turn.bounds.start);
            if let Some(range) = self.reading {
                self.read(turn, range)?;
            } else if self.below > lowest {
                self.narrow(index, (hash, lowest), turn)?;
            } else if self.has_outcome_changed(turn) {
                *self = Self::new(self.key.clone(), self.reach);
            } else if self.top < goal {
                index.filter_upto(turn, goal)?;
                (self.bottom, self.top, self.below) = (self.top, goal, goal);
            } else {
                return self.finish(index, turn);
            }
        }
    }

    /// Lowers `below`, or chooses a range to read.
    fn narrow(
        &mut self,
        index: &KeyIndex,
        (hash, lowest): (u128, Offset),
        turn: &mut Turn<'_>,
    ) -> Result<(), Halt> {
        debug_assert!(self.top <= index.filtered, "the filters cover the round");
        if turn.budget == 0 {
            return Err(Halt::Budget);
        }
        turn.spend(PROBE_COST_BYTES);
        if self.below <= index.loaded {
            return Err(Halt::Waiting);
        }
        if self.below > index.settled {
            self.ask_filters(index, hash, index.settled.max(lowest));
            return Ok(());
        }
        let floor = index.table.cut().max(index.loaded).max(lowest);
        match index.table.get(hash).filter(|newest| *newest >= floor) {
            None if self.below > floor => self.below = floor,
            Some(newest) if newest < self.below => {
                (self.below, self.reading) = (newest.next(), Some((newest, newest)));
            }
            // The key has left the table. Or its entry is of no use: newer than this round, compacted away, or another key's.
            None | Some(_) => self.ask_filters(index, hash, index.loaded.max(lowest)),
        }
        Ok(())
    }

    fn ask_filters(&mut self, index: &KeyIndex, hash: u128, lowest: Offset) {
        debug_assert!(lowest < self.below, "the round has offsets left");
        let block = index.head.probe(hash, self.below);
        let block = block.or_else(|| index.filters.probe(hash, self.below));
        match block.filter(|(range, _)| range.end > lowest) {
            Some((range, true)) => {
                let from = range.start.max(lowest);
                (self.below, self.reading) = (range.end.min(self.below), Some((from, from)));
            }
            Some((range, false)) => self.below = range.start.max(lowest),
            None => self.below = lowest,
        }
    }

    fn read(
        &mut self,
        turn: &mut Turn<'_>,
        (from, mut next): (Offset, Offset),
    ) -> Result<(), Halt> {
        debug_assert!(from >= self.bottom, "a round stays above the one before");
        let walked = turn.walk((&mut next, self.below), COMPARISON_COST_BYTES, |met| {
            if met.record.key != Some(&self.key[..]) {
                return;
            }
            let is_known = |one: &BatchInfo| writer(one) == writer(met.batch);
            if met.is_undecided && !self.undecided.iter().any(is_known) {
                self.undecided.push(*met.batch);
            }
            let newest = match (met.is_undecided, met.record.value) {
                (true, _) if self.reach == Reach::Committed => return,
                (true, _) => Newest::Undecided(met.offset),
                (false, Some(_)) => Newest::At(met.offset),
                (false, None) => Newest::None,
            };
            let is_shown = self.reach == Reach::Committed && newest != Newest::None;
            let batch = is_shown.then(|| met.copy()).flatten();
            self.found = Some((met.offset, Found { newest, batch }));
        });
        self.reading = Some((from, next));
        walked?;
        let has_match = self.found.as_ref().is_some_and(|(at, _)| *at >= from);
        (self.below, self.reading) = (if has_match { self.bottom } else { from }, None);
        Ok(())
    }

    fn has_outcome_changed(&self, turn: &Turn<'_>) -> bool {
        let is_decided = |batch| turn.log.fate(batch) != Fate::Undecided;
        self.undecided.iter().any(is_decided)
    }

    fn finish(&mut self, index: &KeyIndex, turn: &Turn<'_>) -> Result<Found, Halt> {
        debug_assert!(self.reading.is_none(), "every read has ended");
        let start = turn.bounds.start;
        let found = self.found.take().filter(|(offset, _)| *offset >= start);
        // A newer record may have been in the lost range, and an older value must not take its place.
        if found.as_ref().map_or(start, |(offset, _)| *offset) < index.lost {
            return Err(Halt::Unreadable(Offset::new(index.lost.get() - 1)));
        }
        let (newest, batch) =
            found.map_or((Newest::None, None), |(_, one)| (one.newest, one.batch));
        match (newest, self.reach, &batch) {
            (Newest::At(offset), Reach::Committed, None) => Err(Halt::TooLarge(offset)),
            _ => Ok(Found { newest, batch }),
        }
    }
}

fn writer(batch: &BatchInfo) -> Option<model::ids::ProducerId> {
    batch.producer.map(|producer| producer.id)
}
