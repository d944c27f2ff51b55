//! The segment files of all logs of one core.
//!
//! Owns: writing segments, their life cycle, their descriptors and the derived files beside them.
//! Never: serves a read, or appends to a segment of an earlier start (I2).
//! Invariants: only the newest segment of a log can be unsealed.
//! Source: docs/design/storage.md#layout, docs/design/storage.md#invariants.

pub(crate) mod compaction;
pub(crate) mod derived;
mod descriptors;
mod extents;
mod files;
mod flush;
mod group;
mod open_files;
pub(crate) mod retention;
mod start;
mod wall;

use std::collections::{BTreeMap, VecDeque};

use model::ids::TopicPartition;
use model::invariant;
use model::limits::BLOCK_BYTES;
use model::offset::Offset;
use model::time::Now;
use model::wire::Writer;

use crate::config::StoreConfig;
use crate::format::Uid;
use crate::format::layout::segment_path;
use crate::ids::{FileKey, LogId, SegmentAt, SegmentKey};
use crate::log::SealedSegment;
use crate::log::segment::{Segment, SegmentPhase};
use crate::log::table::Logs;
use crate::manifest::Then;
use crate::shared::Shared;
use derived::DerivedFiles;
use open_files::OpenFiles;

/// One block.
const BLOCK: u64 = BLOCK_BYTES as u64;

/// The writer of segments. `flush` writes groups, `files` creates and seals files, `extents` sizes them, and `descriptors`
/// opens and closes them.
#[derive(Debug)]
pub(crate) struct Segments {
    /// The smallest and the largest zeroed extent.
    extent_bytes: (u64, u64),
    next_key: u64,
    open_files: OpenFiles,
    /// The files being created or opened.
    opening: BTreeMap<SegmentAt, Opening>,
    /// The number of files being created.
    creating: usize,
    /// The logs that wait for their turn to create a file.
    create_queue: VecDeque<LogId>,
    /// Sealed segments of earlier starts that still have preallocated zeros after their end.
    untrimmed: VecDeque<SegmentAt>,
    derived: DerivedFiles,
    header: Writer,
}

/// A segment file being created or opened. Its log may be deleted before that completes.
#[derive(Clone, Copy, Debug)]
struct Opening {
    file: FileKey,
    partition: TopicPartition,
    base: Offset,
    uid: Uid,
}

impl Opening {
    fn path(&self) -> String {
        segment_path(self.partition, self.base, &self.uid)
    }
}

impl Segments {
    pub(crate) fn new(config: &StoreConfig) -> Self {
        assert!(
            config.extent_bytes.0 <= config.extent_bytes.1,
            "the smallest extent is not above the largest"
        );
        Self {
            extent_bytes: config.extent_bytes,
            next_key: 0,
            open_files: OpenFiles::new(config.open_files_max),
            opening: BTreeMap::new(),
            creating: 0,
            create_queue: VecDeque::new(),
            untrimmed: VecDeque::new(),
            derived: DerivedFiles::default(),
            header: Writer::default(),
        }
    }

    /// Gives a log the segments that recovery found, and those whose files are missing.
    pub(crate) fn adopt_segments(
        &mut self,
        logs: &mut Logs,
        now: Now,
        id: LogId,
        (found, missing): (&[SealedSegment], &[SealedSegment]),
    ) {
        assert!(
            logs.live(id).segments.is_empty(),
            "recovered segments come before new ones"
        );
        for sealed in found {
            let segment = adopt_segment(now, self.new_key(), sealed);
            let at = SegmentAt {
                log: id,
                segment: segment.key,
            };
            if segment.len > segment.end {
                self.untrimmed.push_back(at);
            }
            logs.live_mut(id).segments.push_back(segment);
            if sealed.index.is_some() {
                self.derived.account_index(logs, at);
            }
        }
        let missing = missing
            .iter()
            .map(|sealed| adopt_segment(now, self.new_key(), sealed));
        logs.live_mut(id).missing.extend(missing);
    }

    /// Adds a segment that a cut has shortened or written to the end of its log, and to the manifest.
    pub(crate) fn add_sealed(
        &mut self,
        shared: &mut Shared,
        now: Now,
        id: LogId,
        made: &SealedSegment,
    ) {
        let mut segment = adopt_segment(now, self.new_key(), made);
        segment.is_end_known = false;
        let at = SegmentAt {
            log: id,
            segment: segment.key,
        };
        let mut records = Vec::new();
        segment.checkpoint(id, &mut records);
        for record in records {
            shared.manifest.push(record);
        }
        shared.manifest.then(Then::Trim(at));
        let segments = &mut shared.logs.live_mut(id).segments;
        assert!(
            segments
                .back()
                .is_none_or(|newest| newest.upto <= made.base),
            "segments do not overlap"
        );
        segments.push_back(segment);
        self.derived.write_index(shared, at);
        self.derived.account_index(&mut shared.logs, at);
    }

    /// Lets a repaired segment replace those that begin in its range. Returns the manifest record and the paths to remove.
    pub(crate) fn swap_in(
        &mut self,
        shared: &mut Shared,
        now: Now,
        id: LogId,
        made: &SealedSegment,
    ) -> (u64, Vec<String>) {
        let segment = adopt_segment(now, self.new_key(), made);
        let at = SegmentAt {
            log: id,
            segment: segment.key,
        };
        let Some(record) = segment.replacement(id) else {
            invariant!("a repair sets `clean_upto` on its output")
        };
        let log = shared.logs.live_mut(id);
        let from = log.segments.partition_point(|old| old.base < made.base);
        let upto = log.segments.partition_point(|old| old.base < made.upto);
        let is_inside = |old: &mut Segment| (made.base..made.upto).contains(&old.base);
        let mut paths = Vec::new();
        for old in log
            .segments
            .drain(from..upto)
            .chain(log.missing.extract_if(.., is_inside))
        {
            assert!(old.is_sealed(), "a repair replaces only sealed segments");
            assert!(
                old.upto <= made.upto,
                "the new segment has all their offsets"
            );
            paths.extend(self.release_segment(&mut shared.outbox, log.partition, old));
        }
        log.segments.insert(from, segment);
        log.compaction_record = shared.manifest.push(record);
        let record = log.compaction_record;
        shared.cache.remove_range(id, made.base, made.upto);
        self.derived.write_index(shared, at);
        self.derived.account_index(&mut shared.logs, at);
        (record, paths)
    }

    /// The writer of indexes and producer snapshots.
    pub(crate) fn derived(&mut self) -> &mut DerivedFiles {
        &mut self.derived
    }

    fn new_key(&mut self) -> SegmentKey {
        self.next_key += 1;
        SegmentKey(self.next_key - 1)
    }

    /// The number of files being created, and of logs that wait for their turn.
    #[cfg(test)]
    pub(crate) fn creations(&self) -> (usize, usize) {
        (self.creating, self.create_queue.len())
    }

    #[cfg(test)]
    pub(crate) fn open_files(&mut self) -> &mut OpenFiles {
        &mut self.open_files
    }
}

fn adopt_segment(now: Now, key: SegmentKey, recovered: &SealedSegment) -> Segment {
    let is_ordered: bool = recovered.base <= recovered.upto && recovered.upto <= Offset::MAX;
    assert!(is_ordered, "a segment's offsets rise");
    Segment {
        key,
        uid: recovered.uid,
        base: recovered.base,
        phase: SegmentPhase::Sealed,
        file: None,
        is_opening: false,
        closed_until: None,
        is_extending: false,
        is_end_known: true,
        len: recovered.zeroed_upto,
        position: recovered.valid_end,
        next_group: recovered.groups,
        durable_groups: recovered.groups,
        upto: recovered.upto,
        clean_upto: recovered.clean_upto,
        end: recovered.valid_end,
        newest_group: recovered.valid_end,
        longest_group: 0,
        max_timestamp: recovered.max_timestamp,
        index: recovered.index.clone(),
        is_index_loading: false,
        created: now.instant,
        created_ms: recovered.created_ms,
        chain: recovered.chain_after,
        rate_from: (recovered.valid_end, now.instant),
    }
}
