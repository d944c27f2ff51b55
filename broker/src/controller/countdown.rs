//! The time that the running moves still need.
//!
//! Owns: a few readings of their backlog.
//! Never: assumes the throttle as the pace: producers add to the backlog, and disks may be slower.
//! Invariants: the pace is that of the last 15 to 30 s, or of the time since the backlog was largest.
//! Source: docs/moving.md#progress.

use std::time::Duration;

use model::time::Instant;

/// The age at which a reading replaces the one before it. Leaders measure at most once a second.
const WINDOW: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug, Default)]
struct Reading {
    at: Instant,
    bytes: u64,
}

#[derive(Debug, Default)]
pub(super) struct Countdown {
    oldest: Reading,
    middle: Reading,
    newest: Reading,
}

impl Countdown {
    pub(super) fn note(&mut self, at: Instant, bytes: u64) {
        debug_assert!(self.newest.at <= at, "readings come in order");
        self.newest = Reading { at, bytes };
        if bytes > self.oldest.bytes || bytes == 0 {
            (self.oldest, self.middle) = (self.newest, self.newest);
        } else if at.since(self.middle.at) >= WINDOW {
            (self.oldest, self.middle) = (self.middle, self.newest);
        }
    }

    /// `None` unless the backlog has fallen.
    pub(super) fn time_left(&self) -> Option<Duration> {
        debug_assert!(
            self.oldest.at <= self.newest.at,
            "the readings are in order"
        );
        let copied = self.oldest.bytes.checked_sub(self.newest.bytes)?;
        let passed = self.newest.at.since(self.oldest.at).as_millis();
        let millis = (passed * u128::from(self.newest.bytes)).checked_div(copied.into())?;
        Some(Duration::from_millis(millis.try_into().ok()?))
    }
}
