//! Requests parked on one partition.
//!
//! Owns: appends that wait for durability, fetches that wait for data or the device, lookups that wait
//! for the device, deletions that wait for the manifest.
//! Never: answers; hands waiters back to the shard, which does.
//! Invariants: appends are ordered by their last offset; a parked fetch is found by its origin.
//! Source: ARCHITECTURE.md#produce, docs/design/kafka.md#produce, docs/design/kafka.md#fetch.

use std::collections::{BTreeMap, VecDeque};

use api::partition::{Fetch, HeaderFound, ListOffset};
use api::{Origin, Ticket};
use model::batch::Outcome;
use model::ids::ProducerId;
use model::limits;
use model::offset::Offset;

use crate::deadlines::TimerId;

/// The recipient of an append's acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendTarget {
    /// A client.
    Client {
        /// Where the reply goes.
        origin: Origin,
        /// First offset of the batch.
        base_offset: Offset,
        /// Time the broker stamped, ms.
        log_append_time: Option<i64>,
        /// The result of validating its header.
        header: HeaderFound,
    },
    /// The coordinator of a transaction, for its marker.
    Marker {
        /// Where the reply goes.
        origin: Origin,
        /// The producer whose transaction ended.
        producer: ProducerId,
        /// Commit or abort.
        outcome: Outcome,
    },
    /// The shard itself, by the number it gave.
    Internal(u64),
}

/// An append that waits until the high watermark passes its last record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendWaiter {
    /// Last offset of the batch.
    pub last_offset: Offset,
    /// The recipient.
    pub target: AppendTarget,
}

/// The condition that a parked fetch waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchNeed {
    /// A high watermark above its offset.
    Data,
    /// A read of the device.
    Device,
}

/// A parked fetch.
#[derive(Clone, Debug)]
pub struct FetchWaiter {
    /// The request.
    pub fetch: Fetch,
    /// When to give up; `None` while it waits for the device, which always answers.
    pub timer: Option<TimerId>,
    /// The condition that it waits for.
    pub need: FetchNeed,
    /// Already in the shard's queue of fetches to be tried again.
    pub is_queued: bool,
}

/// An offset lookup that waits for the device.
#[derive(Clone, Debug)]
pub struct LookupWaiter {
    /// Where the reply goes.
    pub origin: Origin,
    /// The request.
    pub query: ListOffset,
}

/// Everything parked on one partition.
#[derive(Debug, Default)]
pub struct Waiters {
    appends: VecDeque<AppendWaiter>,
    /// Markers that readers see and that are not on the device yet.
    markers: VecDeque<AppendWaiter>,
    fetches: BTreeMap<Origin, FetchWaiter>,
    lookups: VecDeque<LookupWaiter>,
    /// How many of the oldest lookups the shard has queued to be tried again.
    lookups_queued: usize,
    deletions: VecDeque<(Origin, Offset)>,
}

impl Waiters {
    /// Whether one more append may park. Readers have room of their own: they cannot keep writers out.
    #[must_use]
    pub fn has_room_for_append(&self) -> bool {
        self.appends.len() + self.markers.len() < limits::WAITERS_PER_PARTITION_MAX
    }

    /// Whether one more lookup may park.
    #[must_use]
    pub fn has_room_for_lookup(&self) -> bool {
        self.fetches.len() + self.lookups.len() < limits::WAITERS_PER_PARTITION_MAX
    }

    /// Whether one more fetch of this connection may park.
    #[must_use]
    pub fn has_room_for_fetch(&self, origin: Origin) -> bool {
        let with = |ticket| Origin {
            ticket: Ticket(ticket),
            ..origin
        };
        let most = limits::FETCHES_PER_CONNECTION_MAX;
        let own = self.fetches.range(with(0)..=with(u64::MAX));
        // The broker fetches for many guests under its own name.
        self.has_room_for_lookup() && (own.take(most).count() < most || origin.caller.is_broker())
    }

    /// Whether a marker of this producer waits for its answer.
    #[must_use]
    pub fn has_marker_of(&self, id: ProducerId) -> bool {
        let mut all = self.markers.iter().chain(&self.appends);
        all.any(|one| matches!(one.target, AppendTarget::Marker { producer, .. } if producer == id))
    }

    /// Whether one more deletion may park.
    #[must_use]
    pub fn has_room_for_deletion(&self) -> bool {
        self.deletions.len() < limits::WAITERS_PER_PARTITION_MAX
    }

    /// The number of waiters.
    #[must_use]
    pub fn len(&self) -> usize {
        self.appends.len()
            + self.markers.len()
            + self.fetches.len()
            + self.lookups.len()
            + self.deletions.len()
    }

    /// Whether there are no waiters.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Parks an append. Those come in offset order, except duplicates of batches that are not durable yet.
    pub fn park_append(&mut self, waiter: AppendWaiter) {
        assert!(
            self.has_room_for_append(),
            "the bound is checked before the append"
        );
        let is_newest = self
            .appends
            .back()
            .is_none_or(|back| back.last_offset <= waiter.last_offset);
        if is_newest {
            self.appends.push_back(waiter);
        } else {
            let at = self
                .appends
                .partition_point(|one| one.last_offset <= waiter.last_offset);
            debug_assert!(
                matches!(waiter.target, AppendTarget::Client { .. }),
                "only a client's duplicate comes out of order"
            );
            self.appends.insert(at, waiter);
        }
    }

    /// Takes the first append whose last record lies below `high_watermark`.
    pub fn pop_append(&mut self, high_watermark: Offset) -> Option<AppendWaiter> {
        debug_assert!(
            self.appends.front().map(|one| one.last_offset)
                <= self.appends.back().map(|one| one.last_offset),
            "appends wait in offset order"
        );
        let is_durable = self.appends.front()?.last_offset < high_watermark;
        if is_durable {
            self.appends.pop_front()
        } else {
            None
        }
    }

    /// Parks an already visible marker until it is on disk.
    pub fn park_marker(&mut self, waiter: AppendWaiter) {
        debug_assert!(
            matches!(waiter.target, AppendTarget::Marker { .. }),
            "only markers wait for a flush"
        );
        debug_assert!(
            self.markers
                .back()
                .is_none_or(|last| last.last_offset < waiter.last_offset),
            "markers wait in offset order"
        );
        debug_assert!(
            self.has_room_for_append(),
            "a marker keeps the room that it had as an append"
        );
        self.markers.push_back(waiter);
    }

    /// Takes the first marker below `flushed`.
    pub fn pop_marker(&mut self, flushed: Offset) -> Option<AppendWaiter> {
        self.markers
            .pop_front_if(|marker| marker.last_offset < flushed)
    }

    /// Takes any append or marker, oldest first, for a partition that goes away.
    pub fn pop_any_append(&mut self) -> Option<AppendWaiter> {
        self.markers
            .pop_front()
            .or_else(|| self.appends.pop_front())
    }

    /// Parks a fetch.
    pub fn park_fetch(&mut self, origin: Origin, waiter: FetchWaiter) {
        assert!(
            self.has_room_for_fetch(origin),
            "the bound is checked before parking"
        );
        debug_assert!(!waiter.is_queued, "a new waiter is not in the retry queue");
        debug_assert!(
            waiter.need == FetchNeed::Data || waiter.timer.is_none(),
            "a disk read has no deadline"
        );
        debug_assert!(!self.has_fetch(origin), "no parked fetch is overwritten");
        debug_assert!(
            waiter.timer.is_none() || waiter.fetch.wait_until.is_some(),
            "only a fetch with a deadline has a timer"
        );
        self.fetches.insert(origin, waiter);
    }

    /// Whether a fetch of this origin is parked.
    #[must_use]
    pub fn has_fetch(&self, origin: Origin) -> bool {
        self.fetches.contains_key(&origin)
    }

    /// Takes the parked fetch of this origin.
    pub fn take_fetch(&mut self, origin: Origin) -> Option<FetchWaiter> {
        self.fetches.remove(&origin)
    }

    /// The parked fetch of this origin.
    pub fn fetch_mut(&mut self, origin: Origin) -> Option<&mut FetchWaiter> {
        self.fetches.get_mut(&origin)
    }

    /// Takes any fetch.
    pub fn pop_any_fetch(&mut self) -> Option<(Origin, FetchWaiter)> {
        self.fetches.pop_first()
    }

    /// Marks every fetch that `wakes` accepts as queued and gives the origins of those that were not.
    pub fn queue_fetches(
        &mut self,
        wakes: impl Fn(FetchNeed) -> bool,
        mut queue: impl FnMut(Origin),
    ) {
        debug_assert!(
            self.fetches.len() <= limits::WAITERS_PER_PARTITION_MAX,
            "a wake-up visits a bounded number of fetches"
        );
        for (origin, waiter) in &mut self.fetches {
            if !waiter.is_queued && wakes(waiter.need) {
                waiter.is_queued = true;
                queue(*origin);
            }
        }
    }

    /// Parks a lookup.
    pub fn park_lookup(&mut self, waiter: LookupWaiter) {
        assert!(
            self.has_room_for_lookup(),
            "the bound is checked before parking"
        );
        self.lookups.push_back(waiter);
    }

    /// Marks all lookups as queued and returns how many were not. Each lookup is thus queued only
    /// once, however many reads complete.
    pub fn queue_lookups(&mut self) -> usize {
        let added = self.lookups.len() - self.lookups_queued;
        self.lookups_queued = self.lookups.len();
        added
    }

    /// Takes the oldest lookup; those that are queued are the oldest.
    pub fn pop_lookup(&mut self) -> Option<LookupWaiter> {
        debug_assert!(
            self.lookups_queued <= self.lookups.len(),
            "queued lookups are parked"
        );
        self.lookups_queued = self.lookups_queued.saturating_sub(1);
        self.lookups.pop_front()
    }

    /// Parks a deletion of the records below `before`.
    pub fn park_deletion(&mut self, origin: Origin, before: Offset) {
        assert!(
            self.has_room_for_deletion(),
            "the bound is checked before parking"
        );
        self.deletions.push_back((origin, before));
    }

    /// Whether a deletion is pending.
    #[must_use]
    pub fn has_deletion(&self) -> bool {
        !self.deletions.is_empty()
    }

    /// Takes the oldest deletion if `log_start` has reached it.
    pub fn pop_deletion(&mut self, log_start: Offset) -> Option<Origin> {
        let is_done = self.deletions.front()?.1 <= log_start;
        if is_done {
            self.deletions.pop_front().map(|(origin, _)| origin)
        } else {
            None
        }
    }

    /// Takes any deletion, oldest first.
    pub fn pop_any_deletion(&mut self) -> Option<Origin> {
        self.deletions.pop_front().map(|(origin, _)| origin)
    }
}

#[cfg(test)]
mod tests;
