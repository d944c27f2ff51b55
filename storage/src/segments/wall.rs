//! A wall clock for retention that ignores sudden jumps forward.
//!
//! Owns: [`TrustedWall`].
//! Never: corrects a clock that goes back, because that deletes less.
//! Invariants: the trusted time is never ahead of the wall clock.
//! Source: docs/design/storage.md#retention (clock jumps must not delete data).

use std::time::Duration;

use model::time::{Instant, Now};

/// A lead over the monotonic clock of more than this is a jump.
const JUMP_MS: i64 = 60_000;

/// A jump is trusted after this long. An operator or a time server can correct the clock before then.
const BELIEVED_AFTER: Duration = Duration::from_secs(3_600);

/// The last trusted time, and the start of the current jump.
#[derive(Debug)]
pub(crate) struct TrustedWall {
    at: Instant,
    wall_ms: i64,
    ahead_since: Option<Instant>,
}

impl TrustedWall {
    pub(crate) fn new(now: Now) -> Self {
        Self {
            at: now.instant,
            wall_ms: now.wall.as_millis(),
            ahead_since: None,
        }
    }

    /// Milliseconds since the Unix epoch.
    pub(crate) fn peek(&self, now: Now) -> i64 {
        let passed = now.instant.since(self.at).as_millis();
        let expected = self
            .wall_ms
            .saturating_add(i64::try_from(passed).unwrap_or(i64::MAX));
        let wall_ms = now.wall.as_millis();
        let since = self.ahead_since.unwrap_or(now.instant);
        let is_new = now.instant < since.after(BELIEVED_AFTER);
        match wall_ms > expected.saturating_add(JUMP_MS) && is_new {
            true => expected,
            false => wall_ms,
        }
    }

    /// Like [`Self::peek`], but also tracks jumps. Call it every few seconds.
    pub(crate) fn read(&mut self, now: Now) -> i64 {
        let believed = self.peek(now);
        debug_assert!(
            believed <= now.wall.as_millis(),
            "the trusted time never runs ahead"
        );
        if believed == now.wall.as_millis() {
            *self = Self::new(now);
        } else {
            self.ahead_since.get_or_insert(now.instant);
        }
        believed
    }
}

#[cfg(test)]
mod tests;
