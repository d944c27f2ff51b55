//! The share of a core that catch-up gets while clients write.
//!
//! Owns: the time until which the bytes that were sent are paid for.
//! Never: limits a core without producers, or bytes that only keep up with producers.
//! Invariants: a catch-up gains on any load, so it ends.
//! Source: docs/design/replication.md#flow-control, ADR-0043.

use std::time::Duration;

use model::time::Instant;

/// A core counts as serving producers for this long after an append.
const BUSY_FOR: Duration = Duration::from_millis(300);

/// Unused time that catch-up may make up for. A busy core fires a timer about this late.
const SLACK: Duration = Duration::from_millis(5);

/// Paces the catch-up of one core.
#[derive(Debug, Default)]
pub(crate) struct Ration {
    busy_until: Instant,
    paid_until: Instant,
}

impl Ration {
    pub(crate) fn note_append(&mut self, now: Instant) {
        self.busy_until = now.after(BUSY_FOR);
    }

    /// When catch-up may send again.
    pub(crate) fn opens_at(&self) -> Instant {
        self.paid_until.min(self.busy_until)
    }

    /// Notes bytes by which a follower has gained on the producers.
    pub(crate) fn charge(&mut self, now: Instant, bytes: usize, bytes_per_s: u64) {
        assert!(bytes_per_s > 0, "a catch-up ends");
        if now >= self.busy_until {
            self.paid_until = now;
            return;
        }
        let cost = (bytes as u64).saturating_mul(1_000_000_000) / bytes_per_s;
        let from = self
            .paid_until
            .after(now.since(self.paid_until).saturating_sub(SLACK));
        self.paid_until = from.after(Duration::from_nanos(cost));
    }
}
