//! The newest offset of each recently written key.
//!
//! Owns: [`Table`], and the sweep that removes its oldest entries.
//! Never: rehashes. A hash map of a million keys would stop the core whenever it grows.
//! Invariants: an entry at or above the cut and the log start is never removed.
//! Source: docs/design/keys.md#memory.

use std::collections::BTreeMap;

use model::limits::keys::RECORD_COST_BYTES;
use model::offset::Offset;

/// Entries that are looked at to judge the whole table. Those with the lowest hashes are a fair sample.
const SAMPLE: usize = 128;

/// A sweep removes about one entry in so many.
const SWEPT_SHARE: usize = 8;

/// What it costs to pass an entry that stays, in bytes of a budget.
const VISIT_COST_BYTES: usize = 16;

/// Offsets by the hash of their key.
#[derive(Debug, Default)]
pub(super) struct Table {
    newest: BTreeMap<u128, Offset>,
    /// Entries below it may be missing, because memory was short.
    cut: Offset,
    /// The log start.
    start: Offset,
    /// The hash at which a running sweep goes on.
    hand: Option<u128>,
}

impl Table {
    pub(super) fn len(&self) -> usize {
        self.newest.len()
    }

    pub(super) const fn cut(&self) -> Offset {
        self.cut
    }

    pub(super) fn get(&self, hash: u128) -> Option<Offset> {
        self.newest.get(&hash).copied()
    }

    /// Notes a record. A load brings older ones after newer ones.
    pub(super) fn insert(&mut self, hash: u128, offset: Offset) {
        if offset >= self.cut {
            let newest = self.newest.entry(hash).or_insert(offset);
            *newest = offset.max(*newest);
        }
    }

    /// Takes a new log start, and begins a sweep if that is worth it.
    pub(super) fn expire(&mut self, start: Offset) {
        debug_assert!(start > self.start, "the log start has moved");
        self.start = start;
        if self.hand.is_none() && self.old_offset().is_some_and(|old| old < start) {
            self.hand = Some(0);
        }
    }

    /// Gives up the oldest entries, unless a sweep is still removing others.
    pub(super) fn overflow(&mut self) {
        if self.hand.is_some() {
            return;
        }
        if let Some(old) = self.old_offset() {
            (self.cut, self.hand) = (self.cut.max(old.next()), Some(0));
        }
    }

    /// Goes on with a running sweep.
    pub(super) fn sweep(&mut self, budget: &mut usize) {
        let Some(hand) = self.hand.take() else {
            return;
        };
        let (floor, mut gone) = (self.cut.max(self.start), Vec::new());
        for (hash, offset) in self.newest.range(hand..) {
            if *budget == 0 {
                self.hand = Some(*hash);
                break;
            }
            let is_gone = *offset < floor;
            gone.extend(is_gone.then_some(*hash));
            *budget = budget.saturating_sub(match is_gone {
                true => RECORD_COST_BYTES,
                false => VISIT_COST_BYTES,
            });
        }
        for hash in gone {
            let removed = self.newest.remove(&hash);
            debug_assert!(removed < Some(floor), "only old entries leave");
        }
    }

    /// An offset that about one entry in [`SWEPT_SHARE`] does not exceed.
    fn old_offset(&self) -> Option<Offset> {
        let mut sample: Vec<Offset> = self.newest.values().take(SAMPLE).copied().collect();
        sample.sort_unstable();
        sample.get(sample.len() / SWEPT_SHARE).copied()
    }
}
