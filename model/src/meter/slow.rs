//! The most recent slow spans.
//!
//! Owns: [`Slow`]: begin and end of the newest spans that were longer than a limit.
//! Never: costs more than a comparison for a fast span.
//! Invariants: one thread writes; a reader sees a span whole or not at all.
//! Source: docs/design/gateway.md#meters.

use std::sync::atomic::{AtomicU64, Ordering, fence};

/// Spans kept: enough for a reader that polls once a second.
const SLOTS: usize = 64;

/// One span. `turn` is odd while it is written.
#[derive(Debug, Default)]
struct Slot {
    turn: AtomicU64,
    start: AtomicU64,
    end: AtomicU64,
}

/// Start and end of an operation, in ns on the cores' clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span {
    /// Begin.
    pub start: u64,
    /// End.
    pub end: u64,
}

/// The newest spans beyond a limit.
#[derive(Debug)]
pub struct Slow {
    /// Nothing is kept until a reader sets it.
    limit: AtomicU64,
    next: AtomicU64,
    slots: Box<[Slot]>,
}

impl Default for Slow {
    fn default() -> Self {
        Self {
            limit: AtomicU64::new(u64::MAX),
            next: AtomicU64::new(0),
            slots: (0..SLOTS).map(|_| Slot::default()).collect(),
        }
    }
}

impl Slow {
    /// Keeps a span if it is longer than the limit.
    #[inline]
    pub(super) fn offer(&self, start: u64, end: u64) {
        if end.saturating_sub(start) > self.limit.load(Ordering::Relaxed) {
            self.keep(start, end);
        }
    }

    #[cold]
    fn keep(&self, start: u64, end: u64) {
        let number = self.next.load(Ordering::Relaxed);
        self.next.store(number.wrapping_add(1), Ordering::Relaxed);
        let place = usize::try_from(number).unwrap_or(0) % SLOTS;
        let Some(slot) = self.slots.get(place) else {
            return;
        };
        let turn = number.wrapping_add(1).wrapping_mul(2);
        slot.turn.store(turn - 1, Ordering::Relaxed);
        // Readers that see one of the new values see that it is being written.
        fence(Ordering::Release);
        slot.start.store(start, Ordering::Relaxed);
        slot.end.store(end, Ordering::Relaxed);
        slot.turn.store(turn, Ordering::Release);
    }

    /// Sets the threshold above which spans are kept, in ns.
    pub fn set_limit(&self, nanos: u64) {
        self.limit.store(nanos, Ordering::Relaxed);
    }

    /// Returns the spans after the cursor `since`, and the next cursor.
    #[must_use]
    pub fn read(&self, since: u64) -> (Vec<Span>, u64) {
        let next = self.next.load(Ordering::Acquire);
        let slots = u64::try_from(SLOTS).unwrap_or(u64::MAX);
        let first = since.max(next.saturating_sub(slots));
        let spans = (first..next).filter_map(|number| {
            let slot = self.slots.get(usize::try_from(number).ok()? % SLOTS)?;
            let turn = slot.turn.load(Ordering::Acquire);
            let span = Span {
                start: slot.start.load(Ordering::Relaxed),
                end: slot.end.load(Ordering::Relaxed),
            };
            fence(Ordering::Acquire);
            let is_whole = slot.turn.load(Ordering::Relaxed) == turn;
            (is_whole && turn == number.wrapping_add(1).wrapping_mul(2)).then_some(span)
        });
        (spans.collect(), next)
    }
}

#[cfg(test)]
mod tests;
