//! The store's interface for healing: the scrub, and the repair of holes.
//!
//! Owns: the calls with which the broker drives a repair.
//! Never: talks to another replica.
//! Invariants: a repair takes one step per call, so the caller sets its pace.
//! Source: docs/design/healing.md#repair.

use std::ops::Range;

use bytes::Bytes;
use model::offset::Offset;
use model::time::Now;

use super::Store;
use crate::cuts::Parts;
use crate::ids::LogId;
use crate::log::{Refusal, RepairStep};
use crate::read::Sources;
use crate::repairs::Repairs;
use crate::scrub::ScrubPace;

impl Store {
    /// Sets the pace of the scrub, or turns it off. A new store does not scrub.
    pub fn pace_scrub(&mut self, now: Now, pace: Option<ScrubPace>) {
        self.scrubber.set_pace(now.instant, pace);
    }

    /// Begins to repair the first hole from `from` on. Returns the range that will be written again, or `None` if there is no
    /// hole or its segment is still being sealed.
    ///
    /// # Panics
    /// If the last repair has not ended.
    pub fn begin_repair(&mut self, now: Now, id: LogId, from: Offset) -> Option<Range<Offset>> {
        let (repairs, mut parts) = self.repairs(now);
        repairs.begin(&mut parts, id, from)
    }

    /// Takes the next step of the repair of this log. `Repaired` and `Failed` end it.
    pub fn advance_repair(&mut self, now: Now, id: LogId) -> RepairStep {
        let (repairs, mut parts) = self.repairs(now);
        let step = repairs.advance(&mut parts);
        if step == RepairStep::Repaired {
            debug_assert!(
                self.shared.logs.live(id).mending.record > self.shared.manifest.durable_record(),
                "the log counts as holed until its repair is durable"
            );
            self.compactor.note_repair(id);
            self.reader.forget_lookups(id);
            self.rebuilds.add(now.instant, id);
        }
        step
    }

    /// Hands the repair the batches that it wants.
    ///
    /// # Errors
    /// They are malformed, hold other offsets, or belong to another history. The repair still wants them.
    pub fn supply_repair(&mut self, batches: Bytes) -> Result<(), Refusal> {
        self.repairs.supply(&mut self.shared, batches)
    }

    /// Ends a repair that wants batches which no replica has.
    pub fn abandon_repair(&mut self) {
        self.repairs.abandon(&mut self.shared);
    }

    /// The bytes that the newest repair has written.
    #[must_use]
    pub fn repair_bytes(&self) -> u64 {
        self.repairs.bytes()
    }

    /// Whether a log is compacted up to an offset. If not, it is compacted soon, whatever its dirty ratio.
    pub fn require_compacted(&mut self, now: Now, id: LogId, upto: Offset) -> bool {
        let shared = &mut self.shared;
        let Some(log) = shared.logs.get_mut(&id) else {
            // The caller may hold the id of a deleted log.
            return false;
        };
        if upto <= log.compacted_upto().max(log.log_start) {
            return true;
        }
        let is_possible = log.config.compaction.is_some() && upto <= log.committed_upto;
        if !is_possible || log.is_cutting() || shared.is_stopping {
            return false;
        }
        if let Some(replica) = &mut log.replica {
            replica.clean_wanted = upto;
        }
        if log.segment_upto < upto {
            shared.schedule.request_flush(log);
        } else if log.active().is_some_and(|active| active.base < upto) {
            self.segments
                .end_segment(shared, &mut self.journal, now, id);
        }
        false
    }

    pub(super) fn handle_healing_timeout(&mut self, now: Now) {
        debug_assert!(!self.shared.is_stopping, "a stop starts no read");
        let mut sources = Sources {
            shared: &mut self.shared,
            segments: &mut self.segments,
            now: now.instant,
        };
        self.scrubber.handle_timeout(&mut self.reader, &mut sources);
        self.rebuilds
            .handle_timeout(&mut self.reader, &mut sources, now);
    }

    fn repairs(&mut self, now: Now) -> (&mut Repairs, Parts<'_>) {
        let parts = Parts {
            shared: &mut self.shared,
            segments: &mut self.segments,
            journal: &mut self.journal,
            now,
        };
        (&mut self.repairs, parts)
    }
}
