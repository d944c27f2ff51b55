//! The rate limit of compaction.
//!
//! Owns: the pauses between its reads and writes.
//! Never: runs on a data core; saves up time for a later burst.
//! Invariants: a new limit takes effect within [`PAUSE_MAX`].
//! Source: docs/design/kafka.md#compaction; Kafka's `log.cleaner.io.max.bytes.per.second`.

#[cfg(test)]
mod tests;

use std::cell::Cell;
use std::num::NonZeroU64;
use std::time::Duration;

use model::time::Instant;
use storage::compact::Progress;

use crate::clock::Clock;

/// The longest pause before the limit is read again.
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// Debts are kept in billionths of a byte, so that a nanosecond pays a whole number of them.
const NANOS: u128 = 1_000_000_000;

/// Slows one compaction down.
#[derive(Debug)]
pub(super) struct Throttle {
    progress: Progress,
    clock: Clock,
    /// The time before this has paid for earlier bytes.
    paid_until: Cell<Instant>,
}

impl Throttle {
    pub(super) fn new(progress: Progress) -> Self {
        let clock = Clock::new();
        Self {
            progress,
            clock,
            paid_until: Cell::new(clock.instant()),
        }
    }

    /// Blocks until the rate limit allows these bytes.
    pub(super) fn charge(&self, bytes: usize) {
        let mut debt = bytes as u128 * NANOS;
        loop {
            let now = self.clock.instant();
            let passed = now.since(self.paid_until.replace(now));
            match pay(&mut debt, passed, self.progress.rate()) {
                Some(pause) => std::thread::park_timeout(pause),
                None => return,
            }
        }
    }
}

/// Subtracts the elapsed time from a debt. Returns the next pause if debt remains.
fn pay(debt: &mut u128, passed: Duration, rate: Option<NonZeroU64>) -> Option<Duration> {
    let rate = u128::from(rate?.get());
    *debt = debt.saturating_sub(passed.as_nanos().saturating_mul(rate));
    let nanos = u64::try_from(debt.div_ceil(rate)).unwrap_or(u64::MAX);
    (nanos > 0).then(|| Duration::from_nanos(nanos).min(PAUSE_MAX))
}
