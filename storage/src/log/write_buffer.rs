//! The write buffer: the newest batches of one partition, kept in memory until a segment holds them durably.
//!
//! Owns: stamped batches as byte handles, in offset order.
//! Never: decides when to write; looks inside a batch.
//! Invariants: batches are contiguous in offsets, and `bytes` is their total length. `oldest_last` and `end` are valid
//! while the buffer is not empty.
//! Source: docs/design/storage.md#layout.

use std::collections::VecDeque;

use bytes::Bytes;
use model::offset::{LeaderEpoch, Offset};

use crate::buffers::ReadBudget;
use crate::buffers::arena::Gather;
use crate::log::Records;

/// The number of newest batches that are checked before a binary search.
const NEWEST_LOOKED_AT: usize = 4;

/// A read joins small batches from this count on, because one copy is cheaper than sending many pieces.
const GATHER_COUNT_MIN: usize = 8;

/// A read joins batches only if their average size is below this.
const GATHER_BELOW_BYTES: usize = 2 * 1024;

/// One stamped batch.
#[derive(Clone, Debug)]
pub(crate) struct BufferedBatch {
    /// First offset.
    pub(crate) base: Offset,
    /// Last offset.
    pub(crate) last: Offset,
    /// Epoch stamped into it.
    pub(crate) epoch: LeaderEpoch,
    /// Largest timestamp its header claims, ms; -1 if none.
    pub(crate) max_timestamp: i64,
    /// Chain hash of the log after this batch.
    pub(crate) chain_after: u64,
    /// The whole batch.
    pub(crate) bytes: Bytes,
}

/// The range and the budget of a read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wanted {
    /// Offset in the first batch.
    pub(crate) from: Offset,
    /// Batches end below it.
    pub(crate) upto: Offset,
    /// The total in bytes.
    pub(crate) budget: ReadBudget,
    /// Bytes that were found elsewhere.
    pub(crate) have: usize,
}

/// The batches, oldest first.
#[derive(Debug, Default)]
pub(crate) struct WriteBuffer {
    batches: VecDeque<BufferedBatch>,
    bytes: usize,
    /// The last offset of the oldest batch, and the offset after the newest. These copies avoid a CPU cache miss when there
    /// are thousands of logs.
    oldest_last: Offset,
    end: Offset,
}

impl WriteBuffer {
    /// Adds the newest batch.
    ///
    /// # Panics
    /// If it does not follow the one before: offsets of a log have no gaps here.
    pub(crate) fn push(&mut self, batch: BufferedBatch) {
        debug_assert!(batch.base <= batch.last, "a batch has at least one offset");
        if self.batches.is_empty() {
            self.oldest_last = batch.last;
        } else {
            assert!(self.end == batch.base, "tail batches are contiguous");
        }
        self.end = batch.last.next();
        self.bytes += batch.bytes.len();
        self.batches.push_back(batch);
    }

    /// Prefetches the newest entry, next to which the next append writes.
    pub(crate) fn touch_newest(&self) -> u64 {
        let newest = self.batches.back();
        newest.map_or(0, |newest| newest.base.get() ^ newest.chain_after)
    }

    /// The newest batch.
    pub(crate) fn newest(&self) -> Option<&BufferedBatch> {
        debug_assert!(
            self.batches
                .back()
                .is_none_or(|newest| newest.last.next() == self.end),
            "the copy of the end offset is current"
        );
        self.batches.back()
    }

    /// Sum of the batch lengths.
    #[must_use]
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// First offset held.
    #[must_use]
    pub(crate) fn first_offset(&self) -> Option<Offset> {
        self.batches.front().map(|batch| batch.base)
    }

    /// Whether nothing is held.
    #[must_use]
    pub(crate) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Every batch from the one that contains `from`.
    pub(crate) fn iter_from(&self, from: Offset) -> impl Iterator<Item = &BufferedBatch> {
        self.batches.range(self.position(from)..)
    }

    /// The index of the batch that contains `from`. The journal asks for the newest batches and a flush for the oldest, so
    /// both ends are checked first.
    fn position(&self, from: Offset) -> usize {
        debug_assert!(
            self.batches
                .front()
                .is_none_or(|oldest| oldest.last == self.oldest_last),
            "the copy of the oldest offset is current"
        );
        if self.batches.is_empty() || self.oldest_last >= from {
            return 0;
        }
        let newest = self.batches.iter().rev().take(NEWEST_LOOKED_AT);
        let later = newest.take_while(|batch| batch.last >= from).count();
        if later < NEWEST_LOOKED_AT {
            return self.batches.len() - later;
        }
        self.batches.partition_point(|batch| batch.last < from)
    }

    /// Batches wholly inside `[from, upto)`; both are batch boundaries.
    pub(crate) fn iter_range(
        &self,
        from: Offset,
        upto: Offset,
    ) -> impl Iterator<Item = &BufferedBatch> {
        self.iter_from(from)
            .take_while(move |batch| batch.last < upto)
    }

    /// Adds whole batches to `out`, many small ones in one piece; returns the bytes added.
    pub(crate) fn read(&self, wanted: Wanted, gather: &mut Gather, out: &mut Records) -> usize {
        let Wanted {
            from,
            upto,
            budget,
            have,
        } = wanted;
        let (mut added, mut count) = (0, 0_usize);
        let later = self.batches.range(self.position(from)..);
        for batch in later.clone().take_while(|batch| batch.last < upto) {
            let total = have + added;
            let is_forced = total == 0 && budget.at_least_one;
            if total + batch.bytes.len() > budget.bytes_max && !is_forced {
                break;
            }
            added += batch.bytes.len();
            count += 1;
        }
        debug_assert!(
            count <= 1 || have + added <= budget.bytes_max,
            "only a single batch may exceed the budget"
        );
        let batches = later.take(count);
        if count >= GATHER_COUNT_MIN && added / count < GATHER_BELOW_BYTES {
            out.push(gather.copy(added, batches.map(|batch| &batch.bytes)));
        } else {
            out.extend(batches.map(|batch| batch.bytes.clone()));
        }
        added
    }

    /// The number of batches below `upto`, which is a batch boundary.
    pub(crate) fn count_below(&self, upto: Offset) -> usize {
        self.batches.partition_point(|batch| batch.last < upto)
    }

    /// Removes the batches from `to` on, which is a batch boundary. Returns their size.
    pub(crate) fn truncate(&mut self, to: Offset) -> usize {
        let dropped = self.batches.drain(self.count_below(to)..);
        let bytes: usize = dropped.map(|batch| batch.bytes.len()).sum();
        self.bytes -= bytes;
        self.end = to;
        assert!(
            self.batches
                .back()
                .is_none_or(|newest| newest.last.next() == to),
            "a cut is between batches"
        );
        bytes
    }

    /// Removes the oldest batch if it is below `upto`, which is a batch boundary.
    pub(crate) fn take_below(&mut self, upto: Offset) -> Option<BufferedBatch> {
        if self.oldest_last >= upto {
            return None;
        }
        let batch = self.batches.pop_front()?;
        if let Some(oldest) = self.batches.front() {
            self.oldest_last = oldest.last;
        }
        self.bytes -= batch.bytes.len();
        debug_assert!(
            !self.batches.is_empty() || self.bytes == 0,
            "an empty write buffer counts no bytes"
        );
        Some(batch)
    }
}

#[cfg(test)]
mod tests;
