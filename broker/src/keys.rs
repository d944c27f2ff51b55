//! The key index of one partition, as its leader keeps it.
//!
//! Owns: [`KeyIndex`], which follows the log forwards, loads its older part backwards, and gives memory back.
//! Never: stores a key or writes a file; outlives a leadership, so the log under it is never truncated.
//! Invariants: the table has the newest decided record of every key between its floor and `settled`. The filters have the
//! key of every record between `loaded` and `filtered` that was not aborted. Both may say too much, never too little.
//! Source: docs/design/keys.md#the-index, ADR-0057.

mod filters;
pub mod search;
mod table;
#[cfg(test)]
mod tests;
pub mod walk;

use std::hash::{DefaultHasher, Hasher};

use bytes::Bytes;
use model::batch::parked::carrier;
use model::limits::keys::{
    BLOCK_BYTES, BLOCK_KEYS, PART_BYTES_MAX, RECORD_COST_BYTES, WINDOW_OFFSETS,
};
use model::offset::{LeaderEpoch, Offset};

use filters::{Draft, Filters};
use table::Table;
use walk::{Halt, Met, Turn};

/// The sizes of an index. Tests make them tiny.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    /// Records with a key in one block.
    pub block_keys: usize,
    /// Bytes of the records of one block.
    pub block_bytes: usize,
    /// Offsets of the first window of a load.
    pub window_offsets: u64,
    /// The bits of a hash that are used.
    pub hash_mask: u128,
}

impl Default for Shape {
    fn default() -> Self {
        Self {
            block_keys: BLOCK_KEYS,
            block_bytes: BLOCK_BYTES,
            window_offsets: WINDOW_OFFSETS,
            hash_mask: u128::MAX,
        }
    }
}

/// The memory of an index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Census {
    /// Keys in the table.
    pub keys: usize,
    /// Bytes of the filters.
    pub filter_bytes: usize,
    /// 1 while the older part of the log is being read.
    pub loading: usize,
    /// 1 if keys had to leave the table.
    pub overflowed: usize,
}

/// The newest offsets of a partition's keys, for the time of one leadership.
#[derive(Debug)]
pub struct KeyIndex {
    hashing: Hashing,
    shape: Shape,
    table: Table,
    filters: Filters,
    /// The newest block, which is not sealed yet.
    head: Draft,
    /// The log start at the last turn.
    start: Offset,
    /// The log below it has not been read.
    loaded: Offset,
    /// The table follows the log up to here, which is at most the last stable offset.
    settled: Offset,
    /// The filters follow the log up to here, which is at least `settled`.
    filtered: Offset,
    window: Window,
    /// The end of the newest range that a sole replica has lost. It may have held any key.
    lost: Offset,
}

/// The part of the log just below `loaded`. The log can only be read forwards, so a load goes back by windows.
#[derive(Debug)]
struct Window {
    width: u64,
    next: Offset,
    bytes: usize,
    draft: Draft,
}

/// Two hashes with secret prefixes, as in compaction. Nobody can make keys collide.
#[derive(Debug)]
struct Hashing([DefaultHasher; 2], u128);

impl Hashing {
    fn of(&self, key: &[u8]) -> u128 {
        let [high, low] = self.0.clone().map(|mut hasher| {
            hasher.write(key);
            u128::from(hasher.finish())
        });
        (high << 64 | low) & self.1
    }
}

impl Window {
    fn below(upto: Offset, width: u64) -> Self {
        debug_assert!(width > 0, "a load moves");
        Self {
            width,
            next: Offset::new(upto.get().saturating_sub(width)),
            bytes: 0,
            draft: Draft::default(),
        }
    }
}

impl KeyIndex {
    /// An index that begins at the last stable offset, and knows nothing yet.
    #[must_use]
    pub fn new(secret: &[u8], stable: Offset, shape: Shape) -> Self {
        let hashers = [0, 1].map(|half| {
            let mut hasher = DefaultHasher::new();
            hasher.write(secret);
            hasher.write_u64(half);
            hasher
        });
        Self {
            hashing: Hashing(hashers, shape.hash_mask),
            shape,
            table: Table::default(),
            filters: Filters::default(),
            head: Draft::default(),
            start: Offset::ZERO,
            loaded: stable,
            settled: stable,
            filtered: stable,
            window: Window::below(stable, shape.window_offsets),
            lost: Offset::ZERO,
        }
    }

    /// Whether the whole log below `upto` has been read. `upto` is at most the last stable offset.
    #[must_use]
    pub fn is_ready(&self, upto: Offset) -> bool {
        self.indexed_upto() >= Some(upto)
    }

    /// The offset below which the whole log has been read; `None` while a new leader still reads the older part.
    #[must_use]
    pub fn indexed_upto(&self) -> Option<Offset> {
        (self.loaded <= self.start).then_some(self.settled)
    }

    /// Whether a committed record of this key, a tombstone too, is known to lie above `offset` and below `below`.
    ///
    /// `true` is always right, so the newest record of a key is never left out. `false` is right if the index is ready and
    /// exact, and `below` is [`Self::indexed_upto`]. Otherwise an older record may pass before the newer one.
    #[must_use]
    pub fn is_superseded(&self, key: &[u8], offset: Offset, below: Offset) -> bool {
        let newest = self.table.get(self.hashing.of(key));
        newest.is_some_and(|newest| offset < newest && newest < below)
    }

    /// Whether no key of the log had to leave the table.
    #[must_use]
    pub fn is_exact(&self) -> bool {
        self.table.cut() <= self.start
    }

    /// Its memory.
    #[must_use]
    pub fn census(&self) -> Census {
        Census {
            keys: self.table.len(),
            filter_bytes: self.filters.bytes() + self.head.bytes() + self.window.draft.bytes(),
            loading: usize::from(self.indexed_upto().is_none()),
            overflowed: usize::from(!self.is_exact()),
        }
    }

    /// Forgets what retention has taken.
    ///
    /// # Errors
    /// The budget is spent.
    pub fn trim(&mut self, turn: &mut Turn<'_>) -> Result<(), Halt> {
        let start = turn.bounds.start;
        debug_assert!(start >= self.start, "the log start only rises");
        if std::mem::replace(&mut self.start, start) < start {
            self.table.expire(start);
        }
        self.filters.trim(start, &mut turn.budget);
        self.table.sweep(&mut turn.budget);
        match turn.budget {
            0 => Err(Halt::Budget),
            _ => Ok(()),
        }
    }

    /// Follows the log up to the last stable offset.
    ///
    /// # Errors
    /// Why it has not got there.
    pub fn follow(&mut self, turn: &mut Turn<'_>) -> Result<(), Halt> {
        let (mut next, stable) = (self.settled, turn.bounds.stable);
        let mut lost = self.lost;
        let walked = turn.scan((&mut next, stable), &mut lost, |met| {
            debug_assert!(!met.is_undecided, "the table takes decided records");
            let hash = met.record.key.map(|key| self.hashing.of(key));
            if let Some(hash) = hash {
                self.table.insert(hash, met.offset);
            }
            if met.offset >= self.filtered {
                self.head.add(hash, met, &self.shape, &mut self.filters);
            }
        });
        (self.settled, self.filtered, self.lost) = (next, self.filtered.max(next), lost);
        walked
    }

    /// Reads the log below the point at which the index began, the newest part first.
    ///
    /// # Errors
    /// Why it has not reached the log start.
    pub fn load(&mut self, turn: &mut Turn<'_>) -> Result<(), Halt> {
        debug_assert!(self.loaded <= self.settled, "only decided records load");
        while self.loaded > turn.bounds.start {
            let Window {
                width,
                next,
                bytes,
                draft,
            } = &mut self.window;
            turn.scan((next, self.loaded), &mut self.lost, |met| {
                let hash = met.record.key.map(|key| self.hashing.of(key));
                if let Some(hash) = hash {
                    self.table.insert(hash, met.offset);
                }
                draft.add(hash, met, &self.shape, &mut self.filters);
                *bytes += met.record.raw.len();
            })?;
            self.filters.seal(draft);
            self.loaded = Offset::new(self.loaded.get().saturating_sub(*width));
            // Compaction leaves wide gaps, and a lookup waits for a whole window.
            let width = match *bytes < self.shape.block_bytes {
                true => width.saturating_mul(2),
                false => (*width / 2).max(1),
            };
            self.window = Window::below(self.loaded, width);
        }
        Ok(())
    }

    /// Removes some of the keys that were written longest ago. The filters still find them.
    pub fn shed(&mut self, budget: &mut usize) {
        self.table.overflow();
        self.table.sweep(budget);
    }

    /// Makes the filters smaller, so that lookups read more. Returns whether that was possible.
    pub fn coarsen(&mut self, budget: &mut usize) -> bool {
        let before = self.census().filter_bytes;
        if self.head.bytes() + self.window.draft.bytes() > self.filters.bytes() {
            self.filters.seal(&mut self.head);
            self.filters.seal(&mut self.window.draft);
        }
        let freed = self.filters.coarsen(self.loaded);
        *budget = budget.saturating_sub(freed + RECORD_COST_BYTES);
        self.census().filter_bytes < before
    }

    /// Records from `from` on that are the newest of their keys, and a carrier to the offset at which to go on.
    ///
    /// # Errors
    /// Nothing could be read, or the first record is too large.
    pub fn snapshot(&self, turn: &mut Turn<'_>, from: Offset) -> Result<Vec<Bytes>, Halt> {
        debug_assert!(self.indexed_upto().is_some(), "the index is loaded");
        let (mut next, mut batches, mut bytes, mut left_out) = (from, Vec::new(), 0, None);
        let walked = turn.walk((&mut next, self.settled), RECORD_COST_BYTES, |met| {
            let is_newest = |key| !self.is_superseded(key, met.offset, self.settled);
            if left_out.is_none() && met.record.key.is_some_and(is_newest) {
                let copy = (bytes < PART_BYTES_MAX).then(|| met.copy()).flatten();
                bytes += copy.as_ref().map_or(0, Bytes::len);
                left_out = copy.is_none().then_some(met.offset);
                batches.extend(copy);
            }
        });
        if let Some(offset) = left_out.filter(|_| batches.is_empty()) {
            return Err(Halt::TooLarge(offset));
        }
        let next = left_out.unwrap_or(next);
        if next == from {
            return walked.map(|()| batches);
        }
        // A carrier has a limited reach, so it begins behind the last record.
        let behind = batches.last().and_then(|last| walk::end_of(last));
        let behind = behind.unwrap_or(from);
        if behind < next {
            batches.push(carrier(behind, next, LeaderEpoch::ZERO).freeze());
        }
        Ok(batches)
    }

    /// Lets the filters run ahead of the table, over open transactions and records that are not committed.
    fn filter_upto(&mut self, turn: &mut Turn<'_>, upto: Offset) -> Result<(), Halt> {
        debug_assert!(
            self.filtered >= self.settled,
            "the filters are never behind"
        );
        turn.scan(
            (&mut self.filtered, upto),
            &mut self.lost,
            |met: &Met<'_>| {
                let hash = met.record.key.map(|key| self.hashing.of(key));
                self.head.add(hash, met, &self.shape, &mut self.filters);
            },
        )
    }
}
