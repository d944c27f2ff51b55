//! What the decisions of replication need to know about a log.
//!
//! Owns: [`Lineage`] and its implementation for the store.
//! Never: changes a log.
//! Invariants: start <= floor <= end.
//! Source: KIP-101, KIP-279.

use model::offset::{LeaderEpoch, Offset};
use storage::{LogId, Store};

/// The offsets and leader epochs of a log.
pub(crate) trait Lineage {
    fn start(&self) -> Offset;
    /// Records below this offset are known to be committed.
    fn floor(&self) -> Offset;
    /// The log needs no tombstone below this offset from another replica.
    fn purged(&self) -> Offset;
    fn end(&self) -> Offset;
    /// The epoch of the last record.
    fn last_epoch(&self) -> Option<LeaderEpoch>;
    /// The largest known epoch not above this one, and its end. `None` if it is newer than all.
    fn epoch_end(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)>;
}

/// A log in a store.
pub(crate) struct Stored<'a>(pub(crate) &'a Store, pub(crate) LogId);

impl Lineage for Stored<'_> {
    fn start(&self) -> Offset {
        self.0
            .bounds(self.1)
            .map_or(Offset::ZERO, |log| log.log_start)
    }

    fn floor(&self) -> Offset {
        // Only committed records are deleted, and the log start may have been saved before the watermark.
        let floor = self
            .0
            .committed_upto(self.1)
            .unwrap_or_default()
            .max(self.start());
        debug_assert!(floor <= self.end(), "committed records are in the log");
        floor
    }

    fn purged(&self) -> Offset {
        self.0.purged_upto(self.1)
    }

    fn end(&self) -> Offset {
        debug_assert!(!self.0.is_cutting(self.1), "a log has no end during a cut");
        self.0
            .bounds(self.1)
            .map_or(Offset::ZERO, |log| log.log_end)
    }

    fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.0.last_epoch(self.1)
    }

    fn epoch_end(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        self.0.epoch_end(self.1, epoch)
    }
}
