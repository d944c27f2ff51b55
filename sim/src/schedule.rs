//! Virtual time and the events that wait for it.
//!
//! Owns: the clock, the event queue, and a hash over the order of events.
//! Never: looks into an event.
//! Invariants: time never goes back. Events of the same instant keep the order in which they were scheduled.
//! Source: docs/design/testing.md#simulation.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use model::time::{Instant, Now, Timestamp};

/// Wall clock at the start of every run, ms: an arbitrary moment, always the same.
const EPOCH_MS: i64 = 1_700_000_000_000;

/// An event queue with its clock.
#[derive(Debug)]
pub(crate) struct Schedule<E> {
    now: Instant,
    sequence: u64,
    /// Events are large, so the heap holds only their slots.
    order: BinaryHeap<Reverse<(Instant, u64, usize)>>,
    slots: Vec<Option<E>>,
    free: Vec<usize>,
    trace: u64,
}

impl<E> Schedule<E> {
    pub(crate) fn new() -> Self {
        Self {
            now: Instant::from_nanos(1),
            sequence: 0,
            order: BinaryHeap::new(),
            slots: Vec::new(),
            free: Vec::new(),
            trace: 0,
        }
    }

    pub(crate) fn instant(&self) -> Instant {
        self.now
    }

    pub(crate) fn now(&self) -> Now {
        let ms = (self.now.as_nanos() / 1_000_000).cast_signed();
        Now {
            instant: self.now,
            wall: Timestamp::from_millis(EPOCH_MS + ms),
        }
    }

    pub(crate) fn trace(&self) -> u64 {
        self.trace
    }

    pub(crate) fn push(&mut self, at: Instant, event: E) {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[slot] = Some(event);
        self.sequence += 1;
        self.order.push(Reverse((at, self.sequence, slot)));
    }

    /// Moves the clock to the next event, or to `until` if that comes first.
    pub(crate) fn pop(&mut self, until: Instant) -> Option<E> {
        if self.order.peek().is_none_or(|next| next.0.0 > until) {
            self.now = self.now.max(until);
            return None;
        }
        let Reverse((at, sequence, slot)) = self.order.pop()?;
        self.now = self.now.max(at);
        self.note(sequence ^ at.as_nanos());
        self.free.push(slot);
        self.slots[slot].take()
    }

    pub(crate) fn clear(&mut self) {
        self.order.clear();
        self.slots.clear();
        self.free.clear();
    }

    /// Mixes a value into the hash of the run.
    pub(crate) fn note(&mut self, value: u64) {
        self.trace = (self.trace ^ value)
            .wrapping_mul(0x0000_0100_0000_01b3)
            .rotate_left(17);
    }
}
