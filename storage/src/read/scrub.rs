//! Reading a block only to verify it.
//!
//! Owns: the read of the scrub, which ignores the cache and adds nothing to it.
//! Never: takes a slot that a waiting reader needs.
//! Invariants: it finds holes by the same rules as every other read.
//! Source: docs/design/healing.md#scrub.

use std::time::Duration;

use model::offset::Offset;

use super::blocks::PREFETCH_READS_MAX;
use super::{Reader, Sources};
use crate::ids::{LogId, SegmentAt};
use crate::segments::Segments;

/// The result of one step of the scrub.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scrubbed {
    /// The step must be repeated later.
    Waiting,
    /// The offsets below `upto` are being read, or need no read.
    Passed { upto: Offset, bytes: u64 },
}

impl Reader {
    /// Starts reading the block of an offset from the device.
    pub(crate) fn scrub_block(
        &mut self,
        sources: &mut Sources<'_>,
        id: LogId,
        offset: Offset,
    ) -> Scrubbed {
        let log = sources.shared.logs.live(id);
        let skip = |upto| Scrubbed::Passed { upto, bytes: 0 };
        if log.is_cutting() {
            return skip(Offset::MAX);
        }
        let offset = offset.max(log.log_start);
        if let Some(hole) = log.hole_at(offset) {
            return skip(hole.upto);
        }
        let Some(segment) = log.segment_of(offset) else {
            // The offset is in the write buffer, or compaction and cuts have changed the log.
            let next = log.segments.iter().find(|segment| segment.base > offset);
            return skip(next.map_or(Offset::MAX, |segment| segment.base));
        };
        if segment.is_out_of_reach(sources.now) {
            return skip(segment.upto);
        }
        let at = SegmentAt {
            log: id,
            segment: segment.key,
        };
        let Some(index) = &segment.index else {
            // The indexes of sealed segments are loaded on demand.
            let upto = segment.upto;
            return match self.indexes.try_load_for_scrub(sources.shared, at) {
                true => Scrubbed::Waiting,
                false => skip(upto),
            };
        };
        let Some(block) = index.block_of(offset) else {
            // An index rebuilt from a corrupt segment may not cover all its offsets.
            let hole = segment.unindexed_from(offset);
            Segments::record_hole(sources.shared, id, hole);
            return skip(hole.upto);
        };
        if self.reads.in_flight() >= PREFETCH_READS_MAX {
            return Scrubbed::Waiting;
        }
        debug_assert!(block.upto > offset, "the block holds the offset");
        self.reads.start_scrub(sources, at, block);
        Scrubbed::Passed {
            upto: block.upto,
            bytes: block.end - block.position,
        }
    }

    /// Repeats a failed read of the scrub once `pause` has passed. Returns the rest of the pause, or `None` if the scrub
    /// may move on.
    pub(crate) fn retry_scrub(
        &mut self,
        sources: &mut Sources<'_>,
        pause: Duration,
    ) -> Option<Duration> {
        let failed_at = self
            .reads
            .scrub_failed_at()
            .max(self.indexes.scrub_failed_at)?;
        let left = pause.saturating_sub(sources.now.since(failed_at));
        if left.is_zero() {
            self.indexes.scrub_failed_at = None;
            self.reads.retry_scrub(sources);
        }
        Some(left)
    }

    /// Whether the read of the scrub is in flight.
    pub(crate) fn is_scrubbing(&self) -> bool {
        self.reads.has_scrub()
    }
}
