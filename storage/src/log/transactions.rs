//! The transactions of one partition: which are open, which were aborted, and how far everything is decided.
//!
//! Owns: the first offset of every open transaction, the last stable offset, and the aborted ranges.
//! Never: decides an outcome; the markers in the log do.
//! Invariants: the state follows from the batches, the log start and the high watermark. A marker counts only below the
//! high watermark.
//! Source: docs/design/kafka.md#producer-state, docs/design/kafka.md#transactions, KIP-98.

#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};

use model::batch::Outcome;
use model::ids::ProducerId;
use model::limits::{ABORTED_PER_PARTITION_MAX, PRODUCERS_PER_PARTITION_MAX};
use model::offset::Offset;

/// A transaction whose records readers of committed data skip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Aborted {
    /// The producer.
    pub producer: ProducerId,
    /// Its first record.
    pub first: Offset,
    /// Its marker.
    pub marker: Offset,
    /// Transactions that ended after this one began here or later.
    pub decided: Offset,
}

/// A transaction that a marker has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Ended {
    first: Offset,
    marker: Offset,
}

/// The transactions of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transactions {
    /// First offsets of the open ones.
    open: BTreeSet<Offset>,
    /// Ended by markers that readers may not see yet, in their order.
    ended: VecDeque<Ended>,
    /// The aborted transactions are sorted by marker offset.
    aborted: VecDeque<Aborted>,
}

impl Transactions {
    /// A producer wrote the first record of a transaction.
    pub fn begin(&mut self, first: Offset) {
        self.open.insert(first);
    }

    /// A marker ended the transaction that began at `first`.
    pub fn end(
        &mut self,
        (producer, first): (ProducerId, Offset),
        marker: Offset,
        outcome: Outcome,
    ) {
        self.open.remove(&first);
        self.ended.push_back(Ended { first, marker });
        if outcome == Outcome::Aborted {
            let decided = self.open.first().copied().unwrap_or(marker.next());
            self.aborted.push_back(Aborted {
                producer,
                first,
                marker,
                decided,
            });
        }
    }

    /// Completes the transactions whose markers are below the high watermark `visible`.
    pub fn reveal_markers(&mut self, visible: Offset) {
        while self
            .ended
            .pop_front_if(|ended| ended.marker < visible)
            .is_some()
        {}
    }

    /// The first offset and the marker of each transaction whose marker is not visible.
    pub(crate) fn hidden_markers(&self) -> impl Iterator<Item = (Offset, Offset)> {
        self.ended.iter().map(|ended| (ended.first, ended.marker))
    }

    /// Puts one of [`Self::hidden_markers`] back.
    pub(crate) fn hide_marker(&mut self, (first, marker): (Offset, Offset)) {
        self.ended.push_back(Ended { first, marker });
    }

    /// Forgets the markers from `to` on. `open` has the first offsets of the transactions that are open there.
    pub(crate) fn roll_back(&mut self, to: Offset, open: impl Iterator<Item = Offset>) {
        self.open = open.collect();
        while self.ended.pop_back_if(|one| one.marker >= to).is_some() {}
        while self.aborted.pop_back_if(|one| one.marker >= to).is_some() {}
    }

    /// The first record that belongs to a transaction without a visible end.
    #[must_use]
    pub fn first_undecided(&self) -> Option<Offset> {
        let ended = self.ended.iter().map(|ended| ended.first).min();
        let open = self.open.first().copied();
        open.into_iter().chain(ended).min()
    }

    /// Forgets the aborted transactions that end below `log_start`.
    pub fn trim(&mut self, log_start: Offset) {
        while self
            .aborted
            .pop_front_if(|aborted| aborted.marker < log_start)
            .is_some()
        {}
    }

    /// Aborted transactions with records in `[from, upto)`, in the order of their first records.
    #[must_use]
    pub fn aborted_in(&self, from: Offset, upto: Offset) -> Vec<Aborted> {
        let after = self
            .aborted
            .partition_point(|aborted| aborted.marker < from);
        let mut found = Vec::new();
        for aborted in self.aborted.range(after..) {
            if aborted.first < upto {
                found.push(*aborted);
            }
            if aborted.decided >= upto {
                break;
            }
        }
        found.sort_unstable_by_key(|aborted| aborted.first);
        found
    }

    /// The most recently aborted transaction.
    #[must_use]
    pub fn newest_aborted(&self) -> Option<&Aborted> {
        self.aborted.back()
    }

    /// Every aborted transaction, in the order of their markers.
    pub fn aborted(&self) -> impl Iterator<Item = &Aborted> {
        self.aborted.iter()
    }

    /// Puts an aborted transaction back as a snapshot had it.
    pub fn restore(&mut self, aborted: Aborted) {
        self.aborted.push_back(aborted);
    }

    /// Whether new transactions must be refused.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.open.len() >= PRODUCERS_PER_PARTITION_MAX
            || self.aborted.len() >= ABORTED_PER_PARTITION_MAX
    }

    /// Whether none is open and none was aborted.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.open.is_empty() && self.ended.is_empty() && self.aborted.is_empty()
    }
}
