//! What is left of a quota.
//!
//! Owns: [`Bucket`]: a balance that fills with time and may fall below zero.
//! Never: refuses a charge.
//! Invariants: the balance is at most what the quota gives in its window.
//! Source: KIP-599 (token bucket), KIP-13 (window); docs/design/security.md#limits.

use std::time::Duration;

use api::quota::{Account, Quota, Rate};
use model::time::Instant;

/// How long a client waits at most for time and connections: one of these windows.
const SHORT_WAIT_MAX: Duration = Duration::from_secs(1);

/// What clients can be told: milliseconds in 31 bits.
const WAIT_MAX: Duration = Duration::from_millis(i32::MAX as u64);

/// What is left of a quota.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bucket {
    /// What fills it.
    pub(super) rate: Rate,
    /// What was charged here and the core that keeps the account does not know.
    pub(super) untold: f64,
    quota: Quota,
    left: f64,
    at: Instant,
}

impl Bucket {
    /// That of an account that was not charged for long.
    pub(super) fn full(account: &Account, now: Instant) -> Self {
        let (quota, rate) = (account.quota, account.rate);
        Self {
            rate,
            untold: 0.0,
            quota,
            left: capacity(quota, rate),
            at: now,
        }
    }

    /// Lets it fill until now, by the present limit.
    pub(super) fn bring_up(&mut self, account: &Account, now: Instant) {
        let was_full = self.fill(now);
        if self.rate != account.rate {
            self.rate = account.rate;
            let capacity = capacity(self.quota, self.rate);
            self.left = match was_full {
                true => capacity,
                false => self.left.min(capacity),
            };
        }
    }

    // Whether it is full then.
    fn fill(&mut self, now: Instant) -> bool {
        let gained = now.since(self.at).as_secs_f64() * self.unit_rate();
        let capacity = capacity(self.quota, self.rate);
        self.left = (self.left + gained).min(capacity);
        self.at = self.at.max(now);
        self.left >= capacity
    }

    /// The same after a charge.
    pub(super) fn charged(self, amount: f64) -> Self {
        Self {
            left: self.left - amount,
            ..self
        }
    }

    /// What is left, negative for a debt.
    pub(super) fn left(&self) -> f64 {
        self.left
    }

    /// Takes the word of the core that keeps the account; it does not know the latest charges.
    pub(super) fn learn(&mut self, now: Instant, left: f64) {
        self.fill(now);
        self.left = (left - self.untold).min(capacity(self.quota, self.rate));
    }

    /// Whether a new one would be the same.
    pub(super) fn is_at_rest(&mut self, now: Instant) -> bool {
        self.fill(now) && self.untold == 0.0
    }

    /// How long it takes until the debt is paid.
    pub(super) fn debt(&self) -> Duration {
        if self.left >= 0.0 {
            return Duration::ZERO;
        }
        let most = match self.quota {
            Quota::Work | Quota::Connections => SHORT_WAIT_MAX,
            Quota::Produced | Quota::Consumed | Quota::Mutations => WAIT_MAX,
            Quota::OpenConnections | Quota::Partitions | Quota::StoredBytes => Duration::ZERO,
        };
        let seconds = -self.left / self.unit_rate();
        Duration::try_from_secs_f64(seconds).map_or(most, |debt| debt.min(most))
    }

    fn unit_rate(&self) -> f64 {
        unit_rate(self.quota, self.rate)
    }
}

/// What is gained in a second, in the unit of charges: those for time are in seconds of a core.
fn unit_rate(quota: Quota, rate: Rate) -> f64 {
    match quota {
        Quota::Work => rate.get() / 100.0,
        Quota::Produced
        | Quota::Consumed
        | Quota::Mutations
        | Quota::Connections
        | Quota::OpenConnections
        | Quota::Partitions
        | Quota::StoredBytes => rate.get(),
    }
}

fn capacity(quota: Quota, rate: Rate) -> f64 {
    unit_rate(quota, rate) * quota.window().as_secs_f64()
}
