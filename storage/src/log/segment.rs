//! One segment of a log, as the running store knows it.
//!
//! Owns: phase, write position, durable end, index of one segment file.
//! Never: performs I/O.
//! Invariants: I1: `position` only grows, so no block is written twice; only an active segment is written;
//! `index` describes durable groups only.
//! Source: docs/design/storage.md#layout, docs/design/storage.md#invariants.

use model::offset::Offset;
use model::time::Instant;
use model::transitions;

use crate::ids::{FileKey, SegmentKey};
use crate::log::index::SparseIndex;

transitions! {
    /// Life of a segment in this process.
    pub enum SegmentPhase {
        /// The file is being created, with its header, and zeroed.
        Creating => [Registering],
        /// Its manifest record is in flight (I5).
        Registering => [Active],
        /// Groups may be written.
        Active => [Sealing],
        /// No group will be added; some may be in flight.
        Sealing => [Sealed],
        /// Complete; never written again (I2).
        Sealed => [],
    }
}

/// One segment.
#[derive(Debug)]
pub(crate) struct Segment {
    pub(crate) key: SegmentKey,
    pub(crate) uid: [u8; 16],
    /// First offset that may be in it.
    pub(crate) base: Offset,
    pub(crate) phase: SegmentPhase,
    /// Open file, if it is open.
    pub(crate) file: Option<FileKey>,
    pub(crate) is_opening: bool,
    /// After a failed open, reads do not try again before this instant.
    pub(crate) closed_until: Option<Instant>,
    pub(crate) is_extending: bool,
    /// Whether the seal is durable, so that the file may be trimmed. A file trimmed earlier would look truncated.
    pub(crate) is_end_known: bool,
    /// Zeroed length of the file.
    pub(crate) len: u64,
    /// The position of the next group.
    pub(crate) position: u64,
    /// Number of the next group.
    pub(crate) next_group: u64,
    /// Number of durable groups.
    pub(crate) durable_groups: u64,
    /// First offset after the durable groups.
    pub(crate) upto: Offset,
    /// File position after the durable groups.
    pub(crate) end: u64,
    /// File position of the newest durable group.
    pub(crate) newest_group: u64,
    /// Bytes of the longest durable group.
    pub(crate) longest_group: u64,
    /// The offset up to which the segment is compacted, or `None` if it is not a result of compaction.
    pub(crate) clean_upto: Option<Offset>,
    /// Largest timestamp in it, ms; -1 if none.
    pub(crate) max_timestamp: i64,
    /// Index of the durable groups, if in memory.
    pub(crate) index: Option<SparseIndex>,
    pub(crate) is_index_loading: bool,
    pub(crate) created: Instant,
    /// Wall clock at creation, ms.
    pub(crate) created_ms: i64,
    /// Chain hash after the durable groups.
    pub(crate) chain: u64,
    /// Bytes and instant of the last extension, for the write rate.
    pub(crate) rate_from: (u64, Instant),
}

impl Segment {
    /// Whether it holds `offset` durably.
    pub(crate) fn contains(&self, offset: Offset) -> bool {
        self.base <= offset && offset < self.upto
    }

    /// Estimates the size of the records from `offset` on.
    pub(crate) fn bytes_from(&self, offset: Offset) -> u64 {
        debug_assert!(
            offset < self.upto,
            "only segments after the offset are counted"
        );
        if offset <= self.base {
            return self.end;
        }
        let block = self.index.as_ref().and_then(|index| index.block_of(offset));
        if let Some(block) = block {
            return self.end.saturating_sub(block.position);
        }
        let all = u128::from(self.upto.get().saturating_sub(self.base.get()));
        let left = u128::from(self.upto.get().saturating_sub(offset.get()));
        let share = (u128::from(self.end) * left).checked_div(all);
        share
            .and_then(|bytes| u64::try_from(bytes).ok())
            .unwrap_or(0)
    }

    /// Whether groups may be written to it.
    pub(crate) fn is_active(&self) -> bool {
        self.phase == SegmentPhase::Active
    }

    /// Whether recovery needs a segment mark to know that the newest group was durable.
    pub(crate) fn wants_mark(&self) -> bool {
        debug_assert!(
            self.durable_groups <= self.next_group,
            "only a written group becomes durable"
        );
        !self.is_sealed() && self.durable_groups > 0
    }

    /// Whether its file could not be opened just now.
    pub(crate) fn is_out_of_reach(&self, now: Instant) -> bool {
        debug_assert!(
            self.file.is_none() || !self.is_opening,
            "an open file is not opened again"
        );
        self.file.is_none() && self.closed_until.is_some_and(|until| now < until)
    }

    /// Whether it is complete.
    pub(crate) fn is_sealed(&self) -> bool {
        self.phase == SegmentPhase::Sealed
    }
}
