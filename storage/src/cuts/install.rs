//! The moment of a cut: the log changes in memory, and the manifest gets the records.
//!
//! Owns: [`Plan`], and the records of a cut.
//! Never: removes a file before the records are durable (I6).
//! Invariants: all records of a cut are in one manifest group (I15). A shortened segment gets a new key, so reads of the
//! old one that are in flight are discarded.
//! Source: docs/design/storage.md#cuts, docs/format.md#replicas.

use bytes::Bytes;
use model::ids::TopicPartition;
use model::invariant;
use model::offset::{LeaderEpoch, Offset};

use super::Parts;
use crate::cut::CutResult;
use crate::format::cut::{CutKind, CutPoint};
use crate::format::index_file::Envelope;
use crate::format::layout::snapshot_path;
use crate::format::manifest::Record;
use crate::ids::LogId;
use crate::io::FileOp;
use crate::io::outbox::Outbox;
use crate::log::producers::ProducerTable;
use crate::log::segment::Segment;
use crate::log::state::{Hole, Log};
use crate::log::{Gap, SealedSegment};
use crate::manifest::Then;
use crate::segments::Segments;
use crate::segments::derived::SNAPSHOTS_MAX;

/// The state of a log after a cut in its segments.
#[derive(Debug)]
pub(super) struct Plan {
    partition: TopicPartition,
    cut: CutPoint,
    /// The chain hash at the cut. It starts again from 0 after a hole and in an empty log.
    chain: u64,
    producers: ProducerTable,
    shortened: Option<SealedSegment>,
    rest: Option<SealedSegment>,
    /// The epoch of the offsets that are skipped.
    gap_epoch: Option<LeaderEpoch>,
}

/// Truncates a log inside its write buffer. The journal keeps the dropped batches, and the new generation voids them.
pub(super) fn cut_buffer(parts: &mut Parts<'_>, id: LogId, to: Offset) {
    let shared = &mut *parts.shared;
    let log = shared.logs.live_mut(id);
    debug_assert!(
        log.can_cut_buffer(to),
        "no file describes the dropped batches"
    );
    debug_assert!(
        log.flushed_upto == log.log_end,
        "the batches below a cut are durable before its record"
    );
    let cut = log.cut.next(CutKind::Journal, (log.log_end, to));
    let bytes = log.cut_buffer(to);
    shared.schedule.release_bytes(log, bytes);
    log.producers.roll_back(to);
    log.finish_cut(cut);
    let (first, segment_upto) = (shared.manifest.push(Record::Cut(id, cut)), log.segment_upto);
    finish(parts, id, first);
    parts.journal.unpin_files(parts.shared, id, segment_upto);
}

/// Ends the records of a cut, which began with number `first`.
fn finish(parts: &mut Parts<'_>, id: LogId, first: u64) {
    debug_assert!(
        parts.shared.logs.live(id).is_cutting(),
        "no batch follows a cut before it is durable (I15)"
    );
    let manifest = &mut parts.shared.manifest;
    manifest.push_replica(parts.shared.logs.live_mut(id));
    manifest.join_from(first);
    manifest.then(Then::Cut(id));
    parts.journal.note_cut(parts.shared.logs.live(id));
}

impl Plan {
    fn new(log: &Log, (kind, upto): (CutKind, Offset), mut producers: ProducerTable) -> Self {
        assert!(
            log.is_at_rest(),
            "the log does not change until the plan is installed"
        );
        if kind == CutKind::Emptied {
            producers.keep_undo_from(upto);
            producers.transactions_mut().reveal_markers(upto);
        }
        Self {
            partition: log.partition,
            cut: log.cut.next(kind, (log.log_end, upto)),
            chain: 0,
            producers,
            shortened: None,
            rest: None,
            gap_epoch: None,
        }
    }

    pub(super) fn of_origin(log: &Log, start: Offset, producers: ProducerTable) -> Self {
        Self::new(log, (CutKind::Emptied, start), producers)
    }

    pub(super) fn of_gap(log: &Log, gap: Gap) -> Self {
        assert!(gap.upto > log.log_end, "a gap removes nothing");
        Self {
            gap_epoch: Some(gap.epoch),
            ..Self::new(log, (CutKind::Segments, gap.upto), log.producers.clone())
        }
    }

    pub(super) fn of_job(log: &Log, result: CutResult) -> Self {
        let CutResult {
            upto,
            shortened,
            rest,
            producers,
        } = result;
        debug_assert!(upto <= log.log_end, "a truncation adds no offset");
        let mut producers = producers.unwrap_or_else(|| log.producers.clone());
        producers.roll_back(upto);
        producers
            .transactions_mut()
            .trim(log.log_start.max(log.compacted_upto()));
        if upto <= log.log_start {
            assert!(rest.is_none(), "an emptied log gets no segment");
            return Self::of_origin(log, upto, producers);
        }
        let made = rest
            .iter()
            .chain(&shortened)
            .map(|made| (made.upto, made.chain_after));
        let old = log
            .segments
            .iter()
            .chain(&log.missing)
            .map(|old| (old.upto, old.chain));
        let chain = made
            .chain(old)
            .find(|(end, _)| *end == upto)
            .map_or(0, |(_, chain)| chain);
        Self {
            chain,
            shortened,
            rest,
            ..Self::new(log, (CutKind::Segments, upto), producers)
        }
    }

    /// The write of the producers at the cut. Recovery ignores the file until the manifest has its generation.
    pub(super) fn snapshot(&self, log: &Log) -> FileOp {
        let path = snapshot_path(self.partition, self.cut.upto);
        if log.mending.is_unsaved {
            return FileOp::Remove { path };
        }
        let file = self
            .producers
            .to_snapshot((log.id, self.cut.generation), (self.cut.upto, self.chain));
        let mut envelope = Envelope::default();
        if file.encode_into(&mut envelope).is_err() {
            invariant!("a bounded producer table can be archived");
        }
        FileOp::Replace {
            path,
            contents: Bytes::from(envelope.parts().concat()),
        }
    }

    /// Removes the files of a cut that does not happen.
    pub(super) fn abandon(self, outbox: &mut Outbox) {
        outbox.remove_file(snapshot_path(self.partition, self.cut.upto));
        if let Some(rest) = self.rest {
            outbox.remove_file(rest.path);
        }
    }

    pub(super) fn install(mut self, parts: &mut Parts<'_>, id: LogId) {
        let (cut, shared) = (self.cut, &mut *parts.shared);
        if let Some(epoch) = self.gap_epoch {
            shared
                .manifest
                .follow_epoch(shared.logs.live_mut(id), epoch);
        }
        let first = shared.manifest.push(Record::Cut(id, cut));
        let mut paths = self.remove_segments(parts, id);
        let shared = &mut *parts.shared;
        let log = shared.logs.live_mut(id);
        debug_assert!(
            cut.generation == log.cut.generation.wrapping_add(1),
            "no other cut overtook this plan"
        );
        self.replace_snapshots(log, &mut paths);
        debug_assert!(
            self.producers.can_roll_back(cut.upto),
            "the batches after a cut get undo steps"
        );
        log.producers = self.producers;
        // The cut may have skipped a gap, or rebuilt the producers over unreadable groups.
        log.mending.is_blind = true;
        log.move_empty_buffer(cut.upto, self.chain);
        log.finish_cut(cut);
        // After damage, the manifest's seal may claim more than the part that remains.
        if let Some(newest) = log.segments.back() {
            shared.manifest.push(newest.seal_record(id));
        }
        for made in self.shortened.iter().chain(&self.rest) {
            record_hole_upto(parts, id, made.base);
            parts.segments.add_sealed(parts.shared, parts.now, id, made);
        }
        record_hole_upto(parts, id, cut.upto);
        parts
            .shared
            .cache
            .remove_range(id, Offset::ZERO, Offset::MAX);
        finish(parts, id, first);
        parts.shared.manifest.then(Then::Remove(paths));
    }

    /// Takes the segments that reach beyond the cut out of the log. Returns the paths to remove.
    fn remove_segments(&mut self, parts: &mut Parts<'_>, id: LogId) -> Vec<String> {
        let shared = &mut *parts.shared;
        let log = shared.logs.live_mut(id);
        let (upto, is_emptied) = (self.cut.upto, self.cut.kind == CutKind::Emptied);
        let is_cut =
            |segment: &mut Segment| is_emptied || segment.upto > upto || segment.base >= upto;
        let present = std::iter::from_fn(|| log.segments.pop_back_if(is_cut));
        let mut paths = Vec::new();
        for mut segment in present.chain(log.missing.extract_if(.., is_cut)) {
            assert!(
                segment.is_sealed(),
                "no write to a cut segment is in flight"
            );
            if let Some(shortened) = self.shortened.as_mut().filter(|one| one.uid == segment.uid) {
                if segment.len > segment.end {
                    shortened.zeroed_upto = segment.len;
                }
                parts
                    .segments
                    .close_segment(&mut shared.outbox, &mut segment);
                continue;
            }
            // The cut's own record removes all other segments, however many they are.
            if !is_emptied && segment.base < upto {
                shared.manifest.push(Record::SegmentRemove {
                    log: id,
                    uid: segment.uid,
                });
            }
            paths.extend(parts.segments.release_segment(
                &mut shared.outbox,
                self.partition,
                segment,
            ));
        }
        paths
    }

    fn replace_snapshots(&self, log: &mut Log, paths: &mut Vec<String>) {
        let old = std::mem::replace(&mut log.snapshots, [self.cut.upto].into());
        for upto in old.into_iter().rev().filter(|upto| *upto != self.cut.upto) {
            match self.cut.allows_snapshot(log.cut.generation, upto)
                && log.snapshots.len() < SNAPSHOTS_MAX
            {
                true => log.snapshots.push_front(upto),
                false => paths.push(snapshot_path(self.partition, upto)),
            }
        }
        debug_assert!(
            log.snapshots.iter().is_sorted(),
            "the newest snapshot is the last"
        );
    }
}

/// Records the offsets between the last segment and `upto` as a hole, if there are any.
fn record_hole_upto(parts: &mut Parts<'_>, id: LogId, upto: Offset) {
    let log = parts.shared.logs.live(id);
    let from = log
        .segments
        .back()
        .map_or(Offset::ZERO, |newest| newest.upto)
        .max(log.log_start);
    Segments::record_hole(parts.shared, id, Hole { from, upto });
}
