//! Which offsets readers may see.
//!
//! Owns: high watermark and last stable offset, derived from the log's stored offset.
//! Never: performs I/O, looks at records; moves backwards.
//! Invariants: log start <= last stable offset <= high watermark <= stored offset <= log end.
//! Source: docs/design/kafka.md#fetch, docs/design/storage.md#write-path; KIP-98 (last stable offset).

use api::partition::Isolation;
use model::offset::{LeaderEpoch, Offset};
use storage::log::LogBounds;

/// The offsets of a log that consumers may see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Visible {
    /// First readable offset.
    pub log_start: Offset,
    /// Offsets below it may be read.
    pub high_watermark: Offset,
    /// Offsets below it belong to no open transaction.
    pub last_stable: Offset,
    /// Next offset to be assigned.
    pub log_end: Offset,
    /// Epoch of the last append or epoch start.
    pub leader_epoch: LeaderEpoch,
}

impl Visible {
    /// Offsets below it may be read with this isolation.
    #[must_use]
    pub const fn upto(&self, isolation: Isolation) -> Offset {
        match isolation {
            Isolation::ReadUncommitted | Isolation::Stored => self.high_watermark,
            Isolation::ReadCommitted => self.last_stable,
        }
    }
}

/// The high watermark of a partition that this broker leads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Watermark {
    high: Offset,
}

impl Watermark {
    /// The watermark for a log's stored offset.
    #[must_use]
    pub const fn of(stored: &LogBounds) -> Self {
        let high = stored.stored_upto;
        Self { high }
    }

    /// Updates the watermark after the log has stored more; `true` if it rose. With one replica it
    /// equals the stored offset.
    pub fn advance(&mut self, stored: &LogBounds) -> bool {
        debug_assert!(
            stored.stored_upto <= stored.log_end,
            "only appended records are stored"
        );
        debug_assert!(
            stored.flushed_upto <= stored.stored_upto,
            "a flushed record counts as stored"
        );
        self.raise(stored.stored_upto)
    }

    /// Raises the watermark to a committed offset; `true` if it rose.
    pub fn raise(&mut self, committed: Offset) -> bool {
        let is_higher = committed > self.high;
        self.high = self.high.max(committed);
        is_higher
    }

    /// Offsets below it may be read.
    #[must_use]
    pub const fn high(self) -> Offset {
        self.high
    }

    /// The visible offsets of a log in this state.
    #[must_use]
    pub fn visible(self, log: &LogBounds) -> Visible {
        assert!(
            self.high <= log.log_end,
            "nothing is visible that is not there"
        );
        Visible {
            log_start: log.log_start,
            high_watermark: self.high,
            last_stable: log
                .first_undecided
                .map_or(self.high, |first| first.clamp(log.log_start, self.high)),
            log_end: log.log_end,
            leader_epoch: log.leader_epoch,
        }
    }
}

#[cfg(test)]
mod tests;
