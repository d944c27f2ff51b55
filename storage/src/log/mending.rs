//! What a log remembers about its repairs.
//!
//! Owns: [`Mending`], and the closing of holes.
//! Never: performs I/O.
//! Invariants: ranges are hidden only while the producers are stale.
//! Source: docs/design/healing.md#producers.

use std::ops::Range;

use model::offset::Offset;

use super::state::{Hole, Log};

/// The effects of holes that outlast their repair.
#[derive(Debug, Default)]
pub(crate) struct Mending {
    /// Whether the producers may have been built without the batches of a hole.
    pub(crate) is_blind: bool,
    /// Whether such batches have returned, so that the producers must be rebuilt.
    pub(crate) is_stale: bool,
    /// Whether the snapshots are removed, so that a start would rebuild the producers. None is written meanwhile.
    pub(crate) is_unsaved: bool,
    /// Repaired ranges with transactions. Consumers must not read them before the log knows which were aborted.
    pub(crate) hidden: Vec<Hole>,
    /// The manifest record of the newest repair.
    pub(crate) record: u64,
}

impl Mending {
    /// Shortens a consumer's read to end before a hidden range. Returns `None` if it starts inside one.
    #[inline]
    pub(crate) fn limit_read(&self, from: Offset, mut upto: Offset) -> Option<Offset> {
        debug_assert!(
            self.is_stale || self.hidden.is_empty(),
            "a rebuild ends the hiding"
        );
        for hole in self.hidden.iter().filter(|hole| from < hole.upto) {
            upto = (from < hole.from).then(|| upto.min(hole.from))?;
        }
        Some(upto)
    }

    /// Notes that the producers reflect every batch again.
    pub(crate) fn settle(&mut self) {
        debug_assert!(self.is_stale, "only stale producers are rebuilt");
        *self = Self {
            record: self.record,
            ..Self::default()
        };
    }
}

impl Log {
    /// Whether the log has a hole, or a repair that is not complete.
    pub(crate) fn is_holed(&self, durable_record: u64) -> bool {
        !self.holes.is_empty() || self.mending.is_stale || self.mending.record > durable_record
    }

    /// Takes a range out of the holes. Returns the parts that were holes.
    pub(crate) fn close_holes(&mut self, range: Range<Offset>) -> Vec<Hole> {
        let (mut left, mut closed) = (Vec::new(), Vec::new());
        for hole in &self.holes {
            let part = |from: Offset, upto: Offset| {
                let (from, upto) = (from.max(hole.from), upto.min(hole.upto));
                (from < upto).then_some(Hole { from, upto })
            };
            left.extend(part(self.log_start, range.start));
            left.extend(part(range.end, Offset::MAX));
            closed.extend(part(range.start, range.end));
        }
        left.sort_unstable_by_key(|hole| hole.from);
        self.holes = left;
        debug_assert!(self.hole_at(range.start).is_none(), "the range is readable");
        closed
    }
}
