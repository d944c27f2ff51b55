//! The leader epoch table of one partition.
//!
//! Owns: which epoch starts at which offset.
//! Never: decides who leads.
//! Invariants: epochs and start offsets both rise strictly from entry to entry; bounded in length.
//! Source: KIP-101, KIP-320, docs/design/kafka.md#leader-epochs.

use std::collections::VecDeque;
use std::ops::Range;

use model::offset::{LeaderEpoch, Offset};

/// The maximum number of entries. Dropping the oldest makes answers about it coarser, but never wrong.
pub const EPOCHS_PER_LOG_MAX: usize = 4_096;

/// Start of one leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochStart {
    /// The epoch.
    pub epoch: LeaderEpoch,
    /// Offset of its first record, or the log end if it has none yet.
    pub start: Offset,
}

/// All known epochs of one log, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EpochTable {
    entries: VecDeque<EpochStart>,
}

impl EpochTable {
    /// Starts `epoch` at `start`. An epoch that is not newer than the newest is ignored; epochs without
    /// a record are replaced.
    pub fn start(&mut self, epoch: LeaderEpoch, start: Offset) {
        if self.newest().is_some_and(|newest| epoch <= newest) {
            return;
        }
        self.truncate(start);
        self.entries.push_back(EpochStart { epoch, start });
        if self.entries.len() > EPOCHS_PER_LOG_MAX {
            self.entries.pop_front();
        }
        debug_assert!(
            self.entries.len() <= EPOCHS_PER_LOG_MAX,
            "the epoch table is bounded"
        );
    }

    /// Forgets the epochs that start at or above `from`.
    pub fn truncate(&mut self, from: Offset) {
        while self
            .entries
            .pop_back_if(|entry| entry.start >= from)
            .is_some()
        {}
    }

    /// The epoch of the last offset in a range, or `None` if the range is empty.
    #[must_use]
    pub fn last_in(&self, range: Range<Offset>) -> Option<LeaderEpoch> {
        let last = Offset::new(range.end.get().checked_sub(1)?);
        self.at(last).filter(|_| !range.is_empty())
    }

    /// The newest epoch.
    #[must_use]
    pub fn newest(&self) -> Option<LeaderEpoch> {
        self.entries.back().map(|entry| entry.epoch)
    }

    /// The start offset of the newest epoch.
    #[must_use]
    pub fn newest_start(&self) -> Option<Offset> {
        self.entries.back().map(|entry| entry.start)
    }

    /// Returns the largest known epoch not above `epoch`, and its end offset. An epoch older than all known ones ends at
    /// the start of the oldest. Returns `None` for an epoch newer than all known ones.
    #[must_use]
    pub fn end_of(&self, epoch: LeaderEpoch, log_end: Offset) -> Option<(LeaderEpoch, Offset)> {
        let newest = self.newest()?;
        if epoch > newest {
            return None;
        }
        debug_assert!(
            self.iter().is_sorted_by(|a, b| a.epoch < b.epoch),
            "epochs are sorted for a binary search"
        );
        let after = self.entries.partition_point(|entry| entry.epoch <= epoch);
        let end = self.entries.get(after).map_or(log_end, |entry| entry.start);
        let floor = after.checked_sub(1).and_then(|at| self.entries.get(at));
        Some((floor.map_or(epoch, |entry| entry.epoch), end))
    }

    /// Epoch of the record at `offset`.
    #[must_use]
    pub fn at(&self, offset: Offset) -> Option<LeaderEpoch> {
        let after = self.entries.partition_point(|entry| entry.start <= offset);
        after
            .checked_sub(1)
            .and_then(|at| self.entries.get(at))
            .map(|entry| entry.epoch)
    }

    /// Forgets epochs that end at or below `log_start`; the one that contains it now starts there.
    pub fn trim_front(&mut self, log_start: Offset) {
        while self
            .entries
            .get(1)
            .is_some_and(|second| second.start <= log_start)
        {
            self.entries.pop_front();
        }
        if let Some(first) = self.entries.front_mut() {
            first.start = first.start.max(log_start);
        }
        debug_assert!(
            self.iter().is_sorted_by(|a, b| a.start < b.start),
            "trimming keeps the start offsets rising"
        );
    }

    /// Every entry, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = EpochStart> + '_ {
        self.entries.iter().copied()
    }
}

#[cfg(test)]
mod tests;
