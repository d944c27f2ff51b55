//! The clocks of the HTTP thread.
//!
//! Owns: its only readings of time.
//! Never: used by a data core.
//! Invariants: none.
//! Source: docs/design/style.md#rules (rule 19).

use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// A point in time, for durations.
#[expect(
    clippy::disallowed_methods,
    reason = "this thread is a shell of its own"
)]
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// Milliseconds since 1970.
#[expect(
    clippy::disallowed_methods,
    reason = "this thread is a shell of its own"
)]
pub(crate) fn wall_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    i64::try_from(since.unwrap_or_default().as_millis()).unwrap_or(i64::MAX)
}
