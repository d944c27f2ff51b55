//! Writes that wait for disk space.
//!
//! Owns: the remaining writes and their retry time.
//! Never: performs a write.
//! Invariants: they are tried at most once per [`INTERVAL`], however many proposals come.
//! Source: docs/design/storage.md#disk-failures.
#![expect(
    clippy::disallowed_methods,
    reason = "the shell of the control core reads the clock"
)]

use std::time::{Duration, Instant};

use raft_host::Write;

use crate::settings::ControlError;

/// Time between two tries.
const INTERVAL: Duration = Duration::from_secs(1);

/// When to try again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Retry(Instant);

impl Retry {
    /// Whether a retry is due.
    pub(crate) fn is_due(self) -> bool {
        self.left().is_zero()
    }

    /// Time until then.
    pub(crate) fn left(self) -> Duration {
        self.0.saturating_duration_since(Instant::now())
    }
}

/// Writes blocked by a full disk, and their continuation.
#[derive(Debug)]
pub(crate) struct Stuck<T> {
    /// In order.
    pub(crate) writes: Vec<Write>,
    /// To be done once they are durable.
    pub(crate) then: T,
    /// When to try again.
    pub(crate) retry: Retry,
    /// The failed operation and its error.
    pub(crate) cause: ControlError,
}

impl Stuck<()> {
    pub(crate) fn new(writes: Vec<Write>, cause: ControlError) -> Self {
        Self {
            writes,
            then: (),
            retry: Retry(Instant::now() + INTERVAL),
            cause,
        }
    }

    /// Attaches a continuation.
    pub(crate) fn before<T>(self, then: T) -> Stuck<T> {
        let Self {
            writes,
            then: (),
            retry,
            cause,
        } = self;
        Stuck {
            writes,
            then,
            retry,
            cause,
        }
    }
}
