//! The watchdog for writes that do not complete.
//!
//! Owns: the age of the oldest write, the stall alarm and the decision to fence the device.
//! Never: counts time in which this core did not run, for example on a suspended machine.
//! Invariants: the watchdog checks twice a second while a write is in flight.
//! Source: docs/design/storage.md#disk-failures.

use std::time::Duration;

use model::fatal::{Fatal, Reason};
use model::time::Instant;

use super::alarm::{Alarm, StallLimits};
use crate::ids::IoId;

/// The interval between checks. A longer gap means that this core did not run, so only this much of it counts.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The oldest write, as last seen.
#[derive(Debug)]
pub(crate) struct Watchdog {
    limits: StallLimits,
    seen: Option<Seen>,
    is_unfit: bool,
}

#[derive(Clone, Copy, Debug)]
struct Seen {
    oldest: IoId,
    at: Instant,
    waited: Duration,
}

impl Watchdog {
    pub(crate) fn new(limits: StallLimits) -> Self {
        Self {
            limits,
            seen: None,
            is_unfit: false,
        }
    }

    /// When the next check is due, or `None` while no write is in flight.
    pub(crate) fn next_look(&self) -> Option<Instant> {
        self.seen.map(|seen| seen.at.after(CHECK_INTERVAL))
    }

    /// Starts the checks when a write is in flight, and stops them when none is.
    pub(crate) fn arm(&mut self, now: Instant, oldest: Option<IoId>) {
        let is_idle = oldest.is_none() && !self.is_unfit;
        if self.seen.is_none() != is_idle {
            self.check_oldest(now, oldest);
        }
    }

    /// Checks the oldest write if a check is due. Returns an alarm when a stall begins or ends.
    ///
    /// # Errors
    /// The write has exceeded the fence limit (A10).
    pub(crate) fn handle_timeout(
        &mut self,
        now: Instant,
        oldest: Option<IoId>,
    ) -> Result<Option<Alarm>, Fatal> {
        if self.next_look().is_none_or(|due| due > now) {
            return Ok(None);
        }
        let waited = self.check_oldest(now, oldest);
        if waited >= self.limits.fence {
            let what = format!("a write has not come back for {waited:?}; the device stalls");
            return Err(Fatal::new(Reason::DiskWriteFailed, what));
        }
        let was_unfit = self.is_unfit;
        self.is_unfit = waited >= self.limits.unfit;
        Ok(match (was_unfit, self.is_unfit) {
            (false, true) => Some(Alarm::Stalled { waited }),
            (true, false) => Some(Alarm::StallOver),
            (false, false) | (true, true) => None,
        })
    }

    /// Updates and returns the age of the oldest write.
    fn check_oldest(&mut self, now: Instant, oldest: Option<IoId>) -> Duration {
        debug_assert!(
            self.seen
                .zip(oldest)
                .is_none_or(|(seen, oldest)| seen.oldest <= oldest),
            "a completed write does not return"
        );
        self.seen = oldest.map(|oldest| {
            let waited = match self.seen.filter(|seen| seen.oldest == oldest) {
                Some(seen) => seen.waited + now.since(seen.at).min(CHECK_INTERVAL),
                None => Duration::ZERO,
            };
            Seen {
                oldest,
                at: now,
                waited,
            }
        });
        self.seen.map_or(Duration::ZERO, |seen| seen.waited)
    }
}
