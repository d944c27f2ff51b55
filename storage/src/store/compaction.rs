//! When a log is compacted, and what follows.
//!
//! Owns: the choice of segments; their replacement by new ones.
//! Never: reads or writes records: a helper does, beside the cores; runs twice at a time.
//! Invariants: what readers may not see yet, and what an open transaction may still abort, is not compacted; new segments take the place
//! of old ones oldest first, each with one manifest record, and the old files go after it.
//! Source: kafka.md 3.6, reliability.md 2.3 I7, 2.8.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::time::Duration;

use model::ids::TopicPartition;
use model::offset::Offset;
use model::time::{Instant, Now};

use super::Store;
use super::manifest::Then;
use super::open::adopt_segment;
use crate::compact::{Job, Progress, Source};
use crate::format::manifest::{Record, Replacement};
use crate::format::segment::FIRST_GROUP_POSITION;
use crate::ids::{LogId, SegmentAt, SegmentKey};
use crate::io::outbox::Purpose;
use crate::io::{FileOp, IoOutcome};
use crate::log::segment::Segment;
use crate::log::state::Log;
use crate::log::{Compaction, SealedSegment};

/// Keys remembered at once: about 100 MiB.
const KEYS_MAX: usize = 2_000_000;

/// How long a log rests after a compaction that failed.
const REST: Duration = Duration::from_mins(10);

/// One of so many free bytes may be taken by new segments before the old ones go.
const FREE_SHARE: u64 = 2;

/// A million, of which shares are counted.
const WHOLE: u64 = 1_000_000;

/// The compaction of one core.
#[derive(Debug, Default)]
pub(crate) struct Compactor {
    is_busy: bool,
    /// The log that was compacted last: those behind it come first, so that none waits for ever.
    after: Option<TopicPartition>,
    /// Until when logs rest whose compaction failed.
    resting: BTreeMap<LogId, Instant>,
    /// No segment is replaced before this instant.
    held_until: Option<Instant>,
    progress: Progress,
}

impl Compactor {
    /// Whether a compaction is on its way.
    pub(crate) fn is_busy(&self) -> bool {
        self.is_busy
    }

    fn is_held(&self, now: Now) -> bool {
        self.held_until.is_some_and(|until| now.instant < until)
    }

    /// Every log was looked at.
    pub(crate) fn end_pass(&mut self, now: Now) {
        if !self.is_busy {
            self.after = None;
        }
        self.resting.retain(|_, until| *until > now.instant);
    }
}

impl Store {
    /// Limits the bytes per second that compaction reads and writes, also for one that is running.
    pub fn limit_compaction(&mut self, rate: Option<NonZeroU64>) {
        self.compactor.progress.set_rate(rate);
    }

    /// Keeps compaction from changing any log before `until`. The result of a compaction that ends earlier is discarded.
    pub fn hold_compaction(&mut self, until: Option<Instant>) {
        self.compactor.held_until = until;
    }

    /// Compaction has changed no batch from this offset on.
    #[must_use]
    pub fn compacted_upto(&self, id: LogId) -> Offset {
        let segments = self.logs.get(&id).into_iter().flat_map(|log| &log.segments);
        // Compacted segments are the oldest ones.
        let clean = segments.map_while(|segment| segment.clean_upto);
        clean.max().unwrap_or(Offset::ZERO)
    }

    /// Shows how far the running compaction is.
    pub(super) fn meter_compaction(&self) {
        let remaining = self.compactor.progress.remaining();
        self.meters.compaction_left.set(remaining);
    }

    /// Starts a compaction if this log needs one and none is on its way.
    pub(super) fn consider_compaction(&mut self, now: Now, wall_ms: i64, id: LogId) {
        // It needs room before it gives any back.
        let has_room = !self.space.is_reclaiming() && self.space.free() > 0;
        let may_begin = !self.compactor.is_busy && has_room && !self.compactor.is_held(now);
        let until = self.compactor.resting.get(&id);
        let rests = until.is_some_and(|until| now.instant < *until);
        if !may_begin || rests || self.stop.is_begun() {
            return;
        }
        let Some(log) = self.logs.get(&id) else {
            return;
        };
        let partition = log.partition;
        if self.compactor.after.is_some_and(|after| partition <= after) {
            return;
        }
        if let Some(mut job) = log.compaction(wall_ms, &self.compactor.progress) {
            job.seed = self.prng.next_u64();
            job.bytes_max = self.space.free() / FREE_SHARE;
            self.compactor.is_busy = true;
            self.compactor.after = Some(partition);
            let op = FileOp::Compact(Box::new(job));
            self.outbox.file(Purpose::Compact(id), op);
            self.meter_compaction();
        }
    }

    /// New segments are there, or not.
    pub(super) fn compacted(&mut self, now: Now, id: LogId, outcome: IoOutcome) {
        self.compactor.is_busy = false;
        self.compactor.progress.set_remaining(0);
        self.meter_compaction();
        let made = match outcome {
            IoOutcome::Compacted(made) => made,
            IoOutcome::Written | IoOutcome::Bytes(_) | IoOutcome::Done { .. } => Vec::new(),
            IoOutcome::Space { .. } | IoOutcome::Failed(_) => Vec::new(),
        };
        if made.is_empty() {
            self.meters.compactions_failed.add(1);
            self.compactor.resting.insert(id, now.instant.after(REST));
            return;
        }
        self.meters.compactions.add(1);
        let mut is_valid = !self.stop.is_begun() && !self.compactor.is_held(now);
        let log_start = self.logs.get(&id).map(|log| log.log_start);
        for segment in made {
            if log_start.is_some_and(|start| segment.upto <= start) {
                let path = segment.path;
                self.outbox.file(Purpose::Cleanup, FileOp::Remove { path });
                continue;
            }
            // Without one the next must not count either: a tombstone may be gone there that still hides something here.
            is_valid = is_valid && self.replace_segments(now, id, &segment);
            if !is_valid {
                let path = segment.path;
                self.outbox.file(Purpose::Cleanup, FileOp::Remove { path });
            }
        }
        self.forget_lookups(id);
        self.emit_readable(id);
    }

    /// Puts a new segment in the place of old ones; false if they are not there any more.
    fn replace_segments(&mut self, now: Now, id: LogId, made: &SealedSegment) -> bool {
        let Some(log) = self.logs.get_mut(&id) else {
            return false;
        };
        let partition = log.partition;
        let segments = &mut log.segments;
        let from = segments.partition_point(|old| old.base < made.base);
        let upto = segments.partition_point(|old| old.base < made.upto);
        let log_start = log.log_start;
        // The oldest ones may have gone meanwhile, with everything below the log start.
        let is_left = |old: &Segment| from == 0 && old.base <= log_start;
        let is_first = segments
            .get(from)
            .is_some_and(|old| old.base == made.base || is_left(old));
        let newest = upto.checked_sub(1).and_then(|at| segments.get(at));
        let is_last = newest.is_some_and(|old| old.is_sealed() && old.upto == made.upto);
        if !is_first || !is_last {
            return false;
        }
        let key = SegmentKey(self.next_segment);
        self.next_segment += 1;
        let segment = adopt_segment(now, key, made);
        let Some(record) = segment.replacement(id) else {
            return false;
        };
        let old: Vec<Segment> = segments.drain(from..upto).collect();
        segments.insert(from, segment);
        log.forget_aborted_below(made.clean_upto);
        let before: u64 = old.iter().map(|old| old.end).sum();
        let freed = before.saturating_sub(made.valid_end);
        self.meters.compacted.add(freed);
        let paths = old
            .iter()
            .flat_map(|old| self.release_segment(partition, old))
            .collect();
        self.cache.remove_range(id, made.base, made.upto);
        self.manifest.push_then(record, Then::Remove(paths));
        let at = SegmentAt {
            log: id,
            segment: key,
        };
        let entries = made.index.as_ref().map_or(0, |index| index.entries().len());
        self.account_index(at, entries);
        self.store_index(at);
        true
    }
}

impl Segment {
    /// Bytes of groups that were never compacted.
    fn dirty_bytes(&self) -> u64 {
        match self.clean_upto.is_some_and(|upto| upto >= self.upto) {
            true => 0,
            false => self.end - FIRST_GROUP_POSITION,
        }
    }

    /// The record that puts it in the place of older ones; `None` if it was written record by record.
    pub(crate) fn replacement(&self, log: LogId) -> Option<Record> {
        let replacement = Replacement {
            uid: self.uid,
            base: self.base,
            upto: self.upto,
            clean_upto: self.clean_upto?,
            created_ms: self.created_ms,
            valid_end: self.end,
            chain_after: self.chain,
            max_timestamp: self.max_timestamp,
            groups: self.durable_groups,
        };
        Some(Record::SegmentReplace(log, replacement))
    }
}

impl Log {
    /// What there is to compact, if it is enough.
    fn compaction(&self, wall_ms: i64, progress: &Progress) -> Option<Job> {
        let config = self.config.compaction?;
        let sources = self.compactable(&config, wall_ms);
        let dirty: u64 = sources.iter().map(|one| one.dirty_bytes()).sum();
        let all: u64 = sources
            .iter()
            .map(|one| one.end - FIRST_GROUP_POSITION)
            .sum();
        let oldest = sources.iter().find(|one| one.dirty_bytes() > 0)?;
        let is_overdue = is_older(wall_ms, oldest.created_ms, config.max_lag_ms);
        let is_enough = dirty.saturating_mul(WHOLE) >= all.saturating_mul(config.dirty_ppm.into());
        if !is_enough && !is_overdue {
            return None;
        }
        let end = sources.last()?.upto;
        let fenced = self.producers.iter();
        let fenced = fenced.filter(|(_, state)| state.batches().is_empty());
        let newest = self.producers.iter();
        let newest = newest.filter_map(|(_, state)| Some(state.batches().last()?.last_offset));
        let aborted = self.producers.transactions().aborted();
        // New records are read twice: for their keys, and to be copied.
        progress.set_remaining(dirty + all);
        Some(Job {
            log: self.id,
            tp: self.partition,
            aborted: aborted.filter(|one| one.first < end).copied().collect(),
            newest: newest.filter(|last| *last < end).collect(),
            fenced: fenced.map(|(id, state)| (id, state.epoch)).collect(),
            tombstones_ms: config.tombstones_ms,
            bytes_max: 0,
            segment_bytes: self.config.segment_bytes,
            keys_max: KEYS_MAX,
            now_ms: wall_ms,
            seed: 0,
            progress: progress.clone(),
            sources: sources.into_iter().map(source).collect(),
        })
    }

    /// The oldest segments, as far as they are complete, old enough, decided and without a hole.
    fn compactable(&self, config: &Compaction, wall_ms: i64) -> Vec<&Segment> {
        let undecided = self.producers.transactions().first_undecided();
        let limit = undecided.map_or(self.committed_upto, |first| first.min(self.committed_upto));
        let mut next = None;
        let mut found = Vec::new();
        for segment in &self.segments {
            let is_complete = segment.is_sealed() && segment.is_end_known && segment.upto <= limit;
            let is_adjacent = next.is_none_or(|next| next == segment.base);
            let touches = |hole: &crate::log::state::Hole| {
                hole.from < segment.upto && segment.base < hole.upto
            };
            let is_old = is_older(wall_ms, segment.newest_ms(), config.min_lag_ms);
            let is_whole = !self.holes.iter().any(touches);
            if !is_complete || !is_adjacent || !is_old || !is_whole {
                break;
            }
            next = Some(segment.upto);
            found.push(segment);
        }
        found
    }

    /// Records of aborted transactions are gone up to there, and their markers.
    pub(super) fn forget_aborted_below(&mut self, upto: Option<Offset>) {
        if let Some(upto) = upto {
            self.producers.transactions_mut().trim(upto);
        }
    }
}

fn source(segment: &Segment) -> Source {
    Source {
        uid: segment.uid,
        base: segment.base,
        upto: segment.upto,
        clean_upto: segment.clean_upto,
        valid_end: segment.end,
        chain_after: segment.chain,
        created_ms: segment.created_ms,
    }
}

fn is_older(wall_ms: i64, since_ms: i64, age_ms: u64) -> bool {
    let age = wall_ms.saturating_sub(since_ms);
    // Without a limit a time in the future is none either.
    age_ms == 0 || u64::try_from(age).is_ok_and(|age| age >= age_ms)
}
