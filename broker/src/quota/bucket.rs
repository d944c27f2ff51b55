//! The token bucket of a quota.
//!
//! Owns: [`Bucket`]: a balance that fills with time and may fall below zero.
//! Never: refuses a charge.
//! Invariants: the balance never exceeds the rate times the window.
//! Source: KIP-599 (token bucket), KIP-13 (window); docs/design/security.md#limits.

use std::time::Duration;

use api::quota::{Account, Quota, Rate};
use model::time::Instant;

/// The longest throttle time for request-time and connection quotas: one window.
const SHORT_WAIT_MAX: Duration = Duration::from_secs(1);

/// The longest throttle time that fits the wire: 31 bits of milliseconds.
const WAIT_MAX: Duration = Duration::from_millis(i32::MAX as u64);

/// A token bucket.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bucket {
    /// The refill rate.
    pub(super) rate: Rate,
    /// Charges not yet reported to the account's owner.
    pub(super) untold: f64,
    quota: Quota,
    left: f64,
    at: Instant,
}

impl Bucket {
    /// A full bucket.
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

    /// Refills up to now at the current rate.
    pub(super) fn bring_up(&mut self, account: &Account, now: Instant) {
        debug_assert_eq!(self.quota, account.quota, "a bucket belongs to one quota");
        let was_full = self.fill(now);
        if self.rate != account.rate {
            self.rate = account.rate;
            let capacity = capacity(self.quota, self.rate);
            self.left = match was_full {
                true => capacity,
                false => self.left.min(capacity),
            };
        }
        debug_assert!(
            self.left <= capacity(self.quota, self.rate),
            "the balance fits the window at the current rate"
        );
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

    /// The balance; negative means debt.
    pub(super) fn left(&self) -> f64 {
        self.left
    }

    /// Adopts the owner's balance, minus the charges that the owner has not seen.
    pub(super) fn learn(&mut self, now: Instant, left: f64) {
        debug_assert!(self.untold >= 0.0, "only positive charges are reported");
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

/// The refill per second, in the unit of charges. Request time is charged in core seconds.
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
