//! The clocks of a data core.
//!
//! Owns: the only place of this crate that reads clocks.
//! Never: is read more than once per round, except to bound a spin or to time a device write.
//! Invariants: all threads of a process share one arbitrary start, so instants may cross the mesh and come from the control core;
//! time in which the machine was suspended counts, so that a lease ends.
//! Source: ARCHITECTURE.md#invariants (A11).

use std::sync::OnceLock;
use std::time::{SystemTime, UNIX_EPOCH};

use model::time::{Instant, Now, Timestamp};
use rustix::time::{ClockId, clock_gettime};

const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// Reads the monotonic and the wall clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    start_nanos: i64,
}

impl Clock {
    /// The clock of this process. It starts one second before its first use, so that zero is never "now".
    pub(crate) fn new() -> Self {
        static START_NANOS: OnceLock<i64> = OnceLock::new();
        let start_nanos = *START_NANOS.get_or_init(|| read_monotonic() - NANOS_PER_SECOND);
        Self { start_nanos }
    }

    /// The monotonic clock alone.
    pub(crate) fn instant(self) -> Instant {
        Instant::from_nanos(u64::try_from(read_monotonic() - self.start_nanos).unwrap_or(0))
    }

    /// Both clocks.
    pub(crate) fn now(self) -> Now {
        Now {
            instant: self.instant(),
            wall: read_wall(),
        }
    }
}

/// Nanoseconds since the machine started.
fn read_monotonic() -> i64 {
    let time = clock_gettime(ClockId::Boottime);
    time.tv_sec * NANOS_PER_SECOND + time.tv_nsec
}

/// Reads both clocks as the data cores do, for other threads.
#[must_use]
pub fn read_now() -> Now {
    Clock::new().now()
}

/// Reads the wall clock, for use before the cores run.
#[expect(
    clippy::disallowed_methods,
    reason = "the shell's one reading of the wall clock"
)]
#[must_use]
pub fn read_wall() -> Timestamp {
    let millis = match SystemTime::now().duration_since(UNIX_EPOCH) {
        Ok(since) => i64::try_from(since.as_millis()).unwrap_or(i64::MAX),
        Err(before) => -i64::try_from(before.duration().as_millis()).unwrap_or(i64::MAX),
    };
    Timestamp::from_millis(millis)
}
