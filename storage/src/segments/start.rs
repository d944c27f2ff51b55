//! A higher log start waits for a snapshot of the producers.
//!
//! Owns: the order of the snapshot and the manifest record that deletes batches.
//! Never: lets a deletion wait on a device that is short of space.
//! Invariants: a start after a crash knows the producers of deleted batches, so their retries stay duplicates.
//! Source: docs/design/kafka.md#producer-state.

use model::offset::Offset;

use super::Segments;
use crate::ids::LogId;
use crate::log::Durability;
use crate::log::state::Log;
use crate::shared::Shared;

impl Segments {
    /// Raises the log start to `start`, or to a higher one that still waits, as soon as a snapshot covers it.
    pub(crate) fn raise_log_start(&mut self, shared: &mut Shared, id: LogId, start: Offset) {
        let log = shared.logs.live_mut(id);
        debug_assert!(!log.is_cutting(), "a cut drops the start that waits");
        let start = start.max(std::mem::take(&mut log.log_start_waiting));
        debug_assert!(
            start <= log.committed_upto,
            "a waiting start stays committed"
        );
        if start > log.log_start_wanted && log.keeps_producers() && !shared.space.is_reclaiming() {
            if !log.awaits_snapshot() && log.snapshot_upto() < start {
                self.derived.take_snapshot(shared, id);
            }
            let log = shared.logs.live_mut(id);
            // A log that cannot have a snapshot now, such as one under repair, does not wait.
            if log.awaits_snapshot() {
                log.log_start_waiting = start;
                return;
            }
        }
        let log = shared.logs.live_mut(id);
        Self::request_log_start(&mut shared.manifest, log, start);
    }

    /// Handles the end of a snapshot's write. A failed one holds no deletion back, because the file is derived (I9).
    pub(crate) fn handle_snapshot_written(&mut self, shared: &mut Shared, id: LogId) {
        let Some(log) = shared.logs.get_mut(&id) else {
            // The log was deleted while the file was written.
            return;
        };
        assert!(log.snapshot_writes > 0, "a write ends once");
        log.snapshot_writes -= 1;
        if log.snapshot_writes == 0 && !shared.is_stopping {
            // The covered part goes first, so that a stream of deletions cannot starve.
            let covered = log.log_start_waiting.min(log.snapshot_upto());
            Self::request_log_start(&mut shared.manifest, log, covered);
            self.resume_log_start(shared, id);
        }
    }

    /// Looks again at the log start that waits, if there is one.
    pub(crate) fn resume_log_start(&mut self, shared: &mut Shared, id: LogId) {
        if shared.logs.live(id).log_start_waiting > Offset::ZERO {
            self.raise_log_start(shared, id, Offset::ZERO);
        }
    }
}

impl Log {
    /// A crash may take the newest batches of a `memory` log anyway, and its snapshot would wait for the next flush.
    fn keeps_producers(&self) -> bool {
        self.config.durability != Durability::Memory && !self.producers.is_empty()
    }

    fn awaits_snapshot(&self) -> bool {
        self.snapshot.is_some() || self.snapshot_writes > 0
    }

    /// The offset of the newest snapshot whose write has begun.
    fn snapshot_upto(&self) -> Offset {
        debug_assert!(self.snapshots.iter().is_sorted(), "the newest is last");
        self.snapshots.back().copied().unwrap_or(Offset::ZERO)
    }
}
