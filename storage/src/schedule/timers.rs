//! A queue of logs ordered by deadline.
//!
//! Owns: [`Timers`].
//! Never: cancels a timer; the handler checks whether the work is still due.
//! Invariants: the earliest deadline comes out first.
//! Source: docs/design/storage.md#layout.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use model::time::Instant;

use crate::ids::LogId;

/// Logs ordered by deadline. Each log has a flag that keeps it from being added twice.
#[derive(Debug, Default)]
pub(super) struct Timers {
    logs: BinaryHeap<Reverse<(Instant, LogId)>>,
}

impl Timers {
    pub(super) fn insert(&mut self, due: Instant, id: LogId) {
        self.logs.push(Reverse((due, id)));
    }

    /// When the earliest is due.
    pub(super) fn next(&self) -> Option<Instant> {
        self.logs.peek().map(|Reverse((due, _))| *due)
    }

    /// Removes the earliest timer, even if it is not due.
    pub(super) fn pop(&mut self) -> Option<LogId> {
        self.logs.pop().map(|Reverse((_, id))| id)
    }

    pub(super) fn pop_due(&mut self, now: Instant) -> Option<LogId> {
        if self.next()? > now { None } else { self.pop() }
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.logs.len()
    }
}
