//! The orderly stop: flush the write buffers, seal the segments, retire the journal, write the clean marker.
//!
//! Owns: the order of these steps.
//! Never: writes the marker while the next start would have anything to replay (I8).
//! Invariants: phases only move forward. On a full device the stop ends without a marker.
//! Source: docs/design/storage.md#invariants (I8).

use model::time::Now;
use model::transitions;

use super::Store;
use crate::ids::LogId;
use crate::log::segment::SegmentPhase;
use crate::log::state::Log;
use crate::manifest::Then;
use crate::schedule::FLUSHES_PER_ROUND_MAX;

transitions! {
    /// The progress of the stop.
    pub enum StopPhase {
        /// No stop was requested.
        Running => [Flushing],
        /// Write buffers are being flushed.
        Flushing => [Sealing, Leaving],
        /// Segments are being sealed and journal files retired.
        Sealing => [Marking, Leaving],
        /// The clean marker is being written.
        Marking => [Leaving],
        /// The store waits for its last I/O.
        Leaving => [Done],
        /// The stop is complete.
        Done => [],
    }
}

impl Store {
    /// Starts an orderly stop. Further calls have no effect.
    pub fn begin_shutdown(&mut self, _now: Now) {
        if self.shared.is_stopping {
            return;
        }
        self.stop.become_next(StopPhase::Flushing);
        self.shared.is_stopping = true;
        self.shared.manifest.begin_stop();
        self.repairs.abandon(&mut self.shared);
        for id in self.log_ids() {
            self.shared
                .schedule
                .request_flush(self.shared.logs.live_mut(id));
        }
    }

    /// Whether the orderly stop is complete.
    #[must_use]
    pub fn is_shut_down(&self) -> bool {
        self.stop == StopPhase::Done
    }

    /// Advances the stop as far as possible.
    pub(super) fn proceed_stop(&mut self, now: Now) {
        debug_assert!(
            self.shared.is_stopping == (self.stop != StopPhase::Running),
            "the parts know about a stop"
        );
        while self.shared.is_stopping {
            let before = self.stop;
            self.proceed_phase(now);
            if self.stop == before {
                return;
            }
        }
    }

    fn proceed_phase(&mut self, now: Now) {
        match self.stop {
            StopPhase::Running | StopPhase::Done => {}
            StopPhase::Flushing => self.proceed_flushing(now),
            // The marker cannot be written if the manifest is full.
            StopPhase::Sealing | StopPhase::Marking if self.is_out_of_manifest() => {
                self.stop.become_next(StopPhase::Leaving);
            }
            StopPhase::Sealing => self.proceed_sealing(now),
            StopPhase::Marking => {}
            StopPhase::Leaving => {
                if self.is_idle() && !self.shared.manifest.wants_mark_group() {
                    self.stop.become_next(StopPhase::Done);
                }
            }
        }
    }

    /// Whether no I/O is in flight. A compaction does not count, because it may take long and is not needed.
    fn is_idle(&self) -> bool {
        debug_assert!(
            !self.compactor.is_busy() || self.shared.outbox.in_flight() > 0,
            "a running compaction counts as I/O"
        );
        self.shared.outbox.in_flight() == usize::from(self.compactor.is_busy())
    }

    fn is_out_of_manifest(&self) -> bool {
        !self.shared.space.may_allocate() && self.shared.manifest.is_stuck()
    }

    fn proceed_flushing(&mut self, now: Now) {
        if !self.shared.space.may_allocate() && self.is_idle() {
            return self.leave_without_space(now);
        }
        if self.shared.schedule.unflushed_bytes() > 0
            || !self.shared.logs.values().all(Log::is_flushed)
        {
            return;
        }
        self.stop.become_next(StopPhase::Sealing);
        for id in self.log_ids() {
            assert!(
                self.shared.logs.live(id).buffer.is_empty(),
                "segments hold every batch before they are sealed"
            );
            self.segments.derived().take_snapshot(&mut self.shared, id);
            self.shared
                .manifest
                .update_replica(self.shared.logs.live_mut(id));
        }
    }

    /// Ends the stop on a full device. Acknowledged batches are already durable; the journal takes what still fits, and a mark.
    fn leave_without_space(&mut self, now: Now) {
        assert!(
            !self.shared.space.may_allocate(),
            "only a full device skips the clean marker"
        );
        // A log that gets no segment falls back to the journal.
        for _ in 0..=self.shared.schedule.queued_flushes() / FLUSHES_PER_ROUND_MAX {
            self.segments
                .close_round(&mut self.shared, &mut self.journal, now);
        }
        self.journal.hasten_mark_group();
        self.journal.close_round(&mut self.shared, now.instant);
        if self.is_idle() {
            self.stop.become_next(StopPhase::Leaving);
        }
    }

    fn proceed_sealing(&mut self, now: Now) {
        assert!(
            self.shared.schedule.unflushed_bytes() == 0,
            "nothing is appended during a stop"
        );
        self.journal.end_active_file();
        let mut is_sealed = true;
        for id in self.log_ids() {
            self.segments
                .end_segment(&mut self.shared, &mut self.journal, now, id);
            is_sealed &= self.shared.logs.live(id).is_sealed();
        }
        if is_sealed && let Some(marker) = self.journal.try_finish(&mut self.shared) {
            self.stop.become_next(StopPhase::Marking);
            self.shared.manifest.push_then(marker, Then::Stopped);
        }
    }

    /// Closes the files now that the clean marker is durable.
    pub(super) fn handle_clean_marker(&mut self) {
        assert!(
            self.journal.file_count() == 0,
            "a clean stop leaves nothing to replay (I8)"
        );
        self.stop.become_next(StopPhase::Leaving);
        self.shared.manifest.drop_successor(&mut self.shared.outbox);
        for id in self.log_ids() {
            for segment in &mut self.shared.logs.live_mut(id).segments {
                assert!(
                    segment.is_sealed(),
                    "a clean stop leaves only sealed segments (I8)"
                );
                self.segments
                    .close_segment(&mut self.shared.outbox, segment);
            }
        }
    }

    fn log_ids(&self) -> Vec<LogId> {
        self.shared.logs.by_partition().values().copied().collect()
    }
}

impl Log {
    fn is_flushed(&self) -> bool {
        self.flushing_upto == self.log_end && self.groups.is_empty()
    }

    fn is_sealed(&self) -> bool {
        self.segments
            .iter()
            .all(|segment| segment.phase == SegmentPhase::Sealed)
    }
}
