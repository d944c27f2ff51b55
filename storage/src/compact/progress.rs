//! The counters that a core shares with its running compaction.
//!
//! Owns: [`Progress`]: the progress of the compaction, and its rate limit.
//! Never: waits; the shell's disk enforces the rate.
//! Invariants: each number has one writer at a time.
//! Source: docs/design/kafka.md#compaction, ADR-0019.

use std::num::NonZeroU64;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Shared between a store and its compaction.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<Numbers>);

#[derive(Debug, Default)]
struct Numbers {
    remaining: AtomicU64,
    /// Zero is no limit.
    rate: AtomicU64,
}

impl Progress {
    /// Bytes per second that the compaction may read and write together. It may change while one runs.
    #[must_use]
    pub fn rate(&self) -> Option<NonZeroU64> {
        NonZeroU64::new(self.0.rate.load(Ordering::Relaxed))
    }

    pub(crate) fn set_rate(&self, rate: Option<NonZeroU64>) {
        let rate = rate.map_or(0, NonZeroU64::get);
        self.0.rate.store(rate, Ordering::Relaxed);
    }

    /// Bytes that the compaction has yet to read.
    pub(crate) fn remaining(&self) -> u64 {
        self.0.remaining.load(Ordering::Relaxed)
    }

    pub(crate) fn set_remaining(&self, bytes: u64) {
        self.0.remaining.store(bytes, Ordering::Relaxed);
    }
}

impl PartialEq for Progress {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Progress {}
