//! The range of a repair, and the checks on the batches that fill it.
//!
//! Owns: [`Plan`].
//! Never: changes a log.
//! Invariants: a range is one whole segment, or lies between segments. A batch is taken only if the log's own table has its
//! epoch at its offsets, because one leader writes each epoch.
//! Source: docs/design/healing.md#repair.

use std::ops::Range;

use model::batch::Batches;
use model::offset::Offset;

use crate::format::Uid;
use crate::format::layout::segment_path;
use crate::ids::{LogId, SegmentKey};
use crate::log::Refusal;
use crate::log::segment::Segment;
use crate::log::state::Log;
use crate::repair::Span;
use crate::segments::compaction::source;

/// The facts about a log on which a repair relies.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) log: LogId,
    base: Offset,
    pub(super) upto: Offset,
    /// The other replica must have compacted this far. Otherwise removed records would return.
    pub(super) clean_upto: Offset,
    old: Option<SegmentKey>,
    generation: u32,
}

impl Plan {
    /// Plans the repair of a lost offset. Returns `None` while a file that it needs may still change.
    pub(super) fn new(log: &Log, lost: Offset, (uid, now_ms): (Uid, i64)) -> Option<(Self, Span)> {
        debug_assert!(lost < log.segment_upto, "the write buffer has no holes");
        let all = || log.segments.iter().chain(&log.missing);
        let old = all().find(|segment| segment.contains(lost));
        let before = all().filter(|segment| segment.upto <= old.map_or(lost, |old| old.base));
        let previous = before.max_by_key(|segment| segment.upto);
        let later = all().filter(|segment| segment.base > lost);
        let next = later.min_by_key(|segment| segment.base);
        let is_settled = |segment: &Segment| segment.is_end_known && !segment.is_extending;
        if !old.or(previous).is_none_or(is_settled) {
            return None;
        }
        let gap_base = previous.map_or(log.log_start, |one| one.upto.max(log.log_start));
        let gap_upto = next.map_or(log.segment_upto, |one| one.base.min(log.segment_upto));
        let (base, upto) = old.map_or((gap_base, gap_upto), |old| (old.base, old.upto));
        let previous = previous.filter(|one| one.upto == base);
        let at_end = next.filter(|one| one.durable_groups > 0).is_none();
        if old.is_none() && at_end && log.flushing_upto != upto {
            // The group that has the chain hash after the gap is in flight.
            return None;
        }
        let is_plain = |segment: &Segment| segment.clean_upto.is_none();
        let plan = Self {
            log: log.id,
            base,
            upto,
            clean_upto: log.cleaned_above(base),
            old: old.map(|old| old.key),
            generation: log.cut.generation,
        };
        let span = Span {
            log: log.id,
            tp: log.partition,
            base,
            upto,
            old: old.map(source),
            chain_before: previous
                .map(|one| one.chain)
                .or((base == Offset::ZERO).then_some(0)),
            chain_after: old
                .map(|old| old.chain)
                .or(at_end.then_some(log.flushing_chain)),
            successor: next.map(|one| segment_path(log.partition, one.base, &one.uid)),
            is_strict: log.config.compaction.is_none()
                && old.is_some_and(is_plain)
                && previous.is_none_or(is_plain),
            clean_upto: plan.clean_upto,
            segment_bytes: log.config.segment_bytes,
            uid,
            created_ms: old.map_or(now_ms, |old| old.created_ms),
        };
        Some((plan, span))
    }

    /// Whether no cut, deletion or compaction has touched the range.
    pub(super) fn is_current(&self, log: &Log) -> bool {
        debug_assert!(log.id == self.log, "a plan is for one log");
        let mut all = log.segments.iter().chain(&log.missing);
        !log.is_cutting()
            && log.cut.generation == self.generation
            && log.log_start < self.upto
            && log.cleaned_above(self.base) <= self.clean_upto
            && self
                .old
                .is_none_or(|key| all.any(|segment| segment.key == key))
    }
}

impl Log {
    /// The first unreadable offset from `from` on.
    pub(super) fn first_lost(&self, from: Offset) -> Option<Offset> {
        let from = from.max(self.log_start);
        let hole = self.holes.iter().find(|hole| hole.upto > from)?;
        Some(hole.from.max(from)).filter(|lost| *lost < self.segment_upto)
    }

    /// How far the log is compacted, or zero if that is not above `base`.
    fn cleaned_above(&self, base: Offset) -> Offset {
        let all = self.segments.iter().chain(&self.missing);
        let cleaned = all.filter_map(|segment| segment.clean_upto).max();
        cleaned.filter(|upto| *upto > base).unwrap_or(Offset::ZERO)
    }

    /// Verifies another replica's batches, of which the first must hold the start of `wanted`. Returns the length of those
    /// that belong to this log's history.
    pub(super) fn check_patch(
        &self,
        batches: &[u8],
        wanted: Range<Offset>,
    ) -> Result<usize, Refusal> {
        debug_assert!(!wanted.is_empty(), "a repair wants an offset of its range");
        let (mut next, mut len) = (wanted.start, 0);
        for batch in Batches::new(batches) {
            let (info, _) = batch.map_err(|_| Refusal::Malformed)?;
            let end = info
                .base_offset
                .checked_add(u64::from(info.last_offset_delta) + 1)
                .filter(|end| (info.base_offset..*end).contains(&next))
                .filter(|_| len == 0 || info.base_offset == next)
                .ok_or(Refusal::Misplaced)?;
            let last = info.last_offset().min(Offset::new(wanted.end.get() - 1));
            // A full table has dropped its oldest epochs, but all replicas agree on committed offsets.
            let is_own = |offset| match self.epochs.at(offset) {
                Some(epoch) => info.leader_epoch == Some(epoch),
                None => offset < self.committed_upto,
            };
            if next >= wanted.end || !is_own(next) || !is_own(last) {
                break;
            }
            (next, len) = (end, len + info.len());
        }
        debug_assert!(len <= batches.len(), "only whole batches are taken");
        (len > 0).then_some(len).ok_or(Refusal::WrongEpoch)
    }
}
