//! The command line's clocks.
//!
//! Owns: the only clock reads of the client verbs and the main thread.
//! Never: used by the shells of the broker, which have their own.
//! Invariants: none.
//! Source: docs/design/style.md#rules (rule 19).

use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// A point in time, for measuring and for deadlines.
#[expect(clippy::disallowed_methods, reason = "a client verb is its own shell")]
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// Sleeps between two polls.
#[expect(clippy::disallowed_methods, reason = "a client verb is its own shell")]
pub(crate) fn pause(time: Duration) {
    sleep(time);
}

/// Time since the Unix epoch.
#[expect(clippy::disallowed_methods, reason = "a client verb is its own shell")]
pub(crate) fn since_epoch() -> Duration {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
}

/// Milliseconds since the Unix epoch.
pub(crate) fn wall_ms() -> i64 {
    i64::try_from(since_epoch().as_millis()).unwrap_or(i64::MAX)
}
