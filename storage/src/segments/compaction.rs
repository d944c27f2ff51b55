//! Starting a compaction and installing its result.
//!
//! Owns: the choice of segments, and their replacement by compacted ones.
//! Never: reads or writes records; `compact` does that on another thread. One job runs at a time.
//! Invariants: only records below the last stable offset are compacted. New segments replace old ones oldest first, each
//! with one manifest record (I7).
//! Source: docs/design/kafka.md#compaction, docs/design/storage.md#invariants (I7), docs/design/storage.md#retention.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::time::Duration;

use model::ids::TopicPartition;
use model::invariant;
use model::meter::table::StoreMeters;
use model::offset::Offset;
use model::time::{Instant, Now};

use super::{Segments, adopt_segment};
use crate::compact::{Job, Progress, Source};
use crate::format::segment::FIRST_GROUP_POSITION;
use crate::ids::{LogId, SegmentAt};
use crate::io::outbox::Purpose;
use crate::io::{FileOp, IoOutcome};
use crate::log::segment::Segment;
use crate::log::state::{Hole, Log};
use crate::log::{Compaction, SealedSegment};
use crate::manifest::Then;
use crate::shared::Shared;

/// Keys remembered at once: about 100 MiB.
const KEYS_MAX: usize = 2_000_000;

/// How long a log rests after a compaction that failed.
const REST: Duration = Duration::from_mins(10);

/// The new segments may use the free space divided by this number.
const FREE_SHARE: u64 = 2;

/// The denominator of a share in parts per million.
const WHOLE: u64 = 1_000_000;

/// The compaction of one core.
#[derive(Debug, Default)]
pub(crate) struct Compactor {
    is_busy: bool,
    /// The log of the running job, unless its result must be discarded.
    wanted: Option<LogId>,
    /// The partition compacted last. Later partitions go first, so that none starves.
    after: Option<TopicPartition>,
    /// The logs whose compaction failed, and the time of their next attempt.
    resting: BTreeMap<LogId, Instant>,
    /// No segment is replaced before this instant.
    held_until: Option<Instant>,
    progress: Progress,
}

impl Compactor {
    /// Whether a job is running.
    pub(crate) fn is_busy(&self) -> bool {
        self.is_busy
    }

    /// Discards the result of the running job if it belongs to this log.
    pub(crate) fn discard_job(&mut self, id: LogId) {
        self.wanted.take_if(|wanted| *wanted == id);
    }

    /// Discards the job that may have read a damaged segment of this log, and ends the rest after a failure.
    pub(crate) fn note_repair(&mut self, id: LogId) {
        self.discard_job(id);
        self.resting.remove(&id);
    }

    /// Whether the result of the last job may be installed.
    pub(crate) fn is_wanted(&self, now: Now) -> bool {
        self.wanted.is_some() && !self.is_held(now)
    }

    /// Ends a pass over all logs.
    pub(crate) fn end_pass(&mut self, now: Now) {
        if !self.is_busy {
            self.after = None;
        }
        self.resting.retain(|_, until| *until > now.instant);
    }

    /// Limits the bytes per second of the running job and of later ones.
    pub(crate) fn limit_rate(&self, rate: Option<NonZeroU64>) {
        self.progress.set_rate(rate);
    }

    /// Keeps compaction from changing any log before `until`.
    pub(crate) fn hold_until(&mut self, until: Option<Instant>) {
        self.held_until = until;
    }

    fn is_held(&self, now: Now) -> bool {
        self.held_until.is_some_and(|until| now.instant < until)
    }

    /// Publishes the progress of the running job.
    pub(crate) fn update_meter(&self, meters: &StoreMeters) {
        meters.compaction_left.set(self.progress.remaining());
    }

    /// Starts a job if the log needs one and none is running.
    pub(crate) fn try_start_job(
        &mut self,
        shared: &mut Shared,
        (now, wall_ms): (Now, i64),
        id: LogId,
    ) {
        assert!(!shared.is_stopping, "no compaction starts during a stop");
        // Compaction needs space before it frees any.
        let has_room = !shared.space.is_reclaiming() && shared.space.free() > 0;
        let rests = self
            .resting
            .get(&id)
            .is_some_and(|until| now.instant < *until);
        let log = shared.logs.live(id);
        let had_turn = self.after.is_some_and(|after| log.partition <= after);
        if self.is_busy || self.is_held(now) || !has_room || rests || had_turn {
            return;
        }
        if let Some(mut job) = log.plan_compaction(wall_ms, &self.progress) {
            debug_assert!(
                job.sources
                    .iter()
                    .all(|source| source.upto <= log.last_stable()),
                "only stable records are compacted"
            );
            job.seed = shared.prng.next_u64();
            job.bytes_max = shared.space.free() / FREE_SHARE;
            self.is_busy = true;
            self.wanted = Some(id);
            self.after = Some(log.partition);
            shared
                .outbox
                .file(Purpose::Compact(id), FileOp::Compact(Box::new(job)));
            self.update_meter(&shared.meters);
        }
    }

    /// Handles the end of a job. Returns the new segments, or `None` if it made none.
    pub(crate) fn handle_job_done(
        &mut self,
        meters: &StoreMeters,
        now: Now,
        id: LogId,
        outcome: IoOutcome,
    ) -> Option<Vec<SealedSegment>> {
        assert!(self.is_busy, "a job completes once");
        self.is_busy = false;
        self.progress.set_remaining(0);
        self.update_meter(meters);
        if let IoOutcome::Compacted(made) = outcome
            && !made.is_empty()
        {
            meters.compactions.add(1);
            return Some(made);
        }
        meters.compactions_failed.add(1);
        self.resting.insert(id, now.instant.after(REST));
        None
    }
}

impl Segments {
    /// Replaces old segments by compacted ones, and removes the new files that are no longer needed.
    pub(crate) fn install_compacted(
        &mut self,
        shared: &mut Shared,
        now: Now,
        id: LogId,
        made: Vec<SealedSegment>,
    ) {
        debug_assert!(
            made.is_sorted_by_key(|segment| segment.base),
            "segments are replaced oldest first"
        );
        let log_start = shared.logs.get(&id).map(|log| log.log_start);
        let mut is_valid = log_start.is_some();
        for segment in made {
            if log_start.is_some_and(|start| segment.upto <= start) {
                shared.outbox.remove_file(segment.path);
                continue;
            }
            // If one segment is rejected, all later ones are too. They may have dropped a tombstone that still hides a record here.
            is_valid = is_valid && self.try_replace_segments(shared, now, id, &segment);
            if !is_valid {
                shared.outbox.remove_file(segment.path);
            }
        }
    }

    /// Replaces the segments in the range of `made`. Returns false if they have changed since the job began.
    fn try_replace_segments(
        &mut self,
        shared: &mut Shared,
        now: Now,
        id: LogId,
        made: &SealedSegment,
    ) -> bool {
        let log = shared.logs.live_mut(id);
        let segments = &mut log.segments;
        let from = segments.partition_point(|old| old.base < made.base);
        let upto = segments.partition_point(|old| old.base < made.upto);
        // Retention may have removed the oldest segments during the job.
        let is_left = |old: &Segment| from == 0 && old.base <= log.log_start;
        let is_first = segments
            .get(from)
            .is_some_and(|old| old.base == made.base || is_left(old));
        let newest = upto.checked_sub(1).and_then(|at| segments.get(at));
        let is_last = newest.is_some_and(|old| old.is_sealed() && old.upto == made.upto);
        if !is_first || !is_last {
            return false;
        }
        let segment = adopt_segment(now, self.new_key(), made);
        let at = SegmentAt {
            log: id,
            segment: segment.key,
        };
        let Some(record) = segment.replacement(id) else {
            invariant!("compaction sets `clean_upto` on its output")
        };
        let (mut before, mut paths) = (0_u64, Vec::new());
        for old in segments.drain(from..upto) {
            assert!(old.is_sealed(), "compaction replaces only sealed segments");
            before += old.end;
            paths.extend(self.release_segment(&mut shared.outbox, log.partition, old));
        }
        segments.insert(from, segment);
        log.forget_aborted_below(made.clean_upto);
        shared
            .meters
            .compacted
            .add(before.saturating_sub(made.valid_end));
        shared.cache.remove_range(id, made.base, made.upto);
        log.compaction_record = shared.manifest.push_then(record, Then::Remove(paths));
        self.derived.write_index(shared, at);
        self.derived.account_index(&mut shared.logs, at);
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
}

impl Log {
    /// Plans a job if enough of the log is uncompacted, or if its deadline has passed.
    fn plan_compaction(&self, wall_ms: i64, progress: &Progress) -> Option<Job> {
        // Stale producers may not know every aborted transaction.
        let config = self.config.compaction.filter(|_| !self.mending.is_stale)?;
        let sources = self.compactable(&config, wall_ms);
        let dirty: u64 = sources.iter().map(|one| one.dirty_bytes()).sum();
        let all: u64 = sources
            .iter()
            .map(|one| one.end - FIRST_GROUP_POSITION)
            .sum();
        debug_assert!(dirty <= all, "the uncompacted share is at most one");
        let oldest = sources.iter().find(|one| one.dirty_bytes() > 0)?;
        let is_overdue = is_older(wall_ms, oldest.created_ms, config.max_lag_ms);
        let is_enough = dirty.saturating_mul(WHOLE) >= all.saturating_mul(config.dirty_ppm.into());
        let replica = self.replica.as_ref();
        let is_awaited =
            replica.is_some_and(|one| one.clean_wanted > self.compacted_upto().max(self.log_start));
        if !is_enough && !is_overdue && !is_awaited {
            return None;
        }
        let end = sources.last()?.upto;
        let fenced = self.producers.possible_states();
        let fenced = fenced.filter(|(_, state)| state.batches().is_empty());
        let newest = self.producers.possible_states();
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
            purge_upto: self
                .replica
                .as_ref()
                .map_or(Offset::MAX, |replica| replica.purge_upto),
            bytes_max: 0,
            segment_bytes: self.config.segment_bytes,
            keys_max: KEYS_MAX,
            now_ms: wall_ms,
            seed: 0,
            progress: progress.clone(),
            sources: sources.into_iter().map(source).collect(),
        })
    }

    /// The oldest segments that are sealed, old enough, stable and without a hole.
    fn compactable(&self, config: &Compaction, wall_ms: i64) -> Vec<&Segment> {
        let limit = self.last_stable();
        let mut next = None;
        let mut found = Vec::new();
        for segment in &self.segments {
            let is_complete = segment.is_sealed() && segment.is_end_known && segment.upto <= limit;
            let is_adjacent = next.is_none_or(|next| next == segment.base);
            // A repair needs a source that has compacted as far. It would never find one if this log went on behind a lost file.
            let floor = match self.replica {
                Some(_) => self.log_start.min(segment.base),
                None => segment.base,
            };
            let touches = |hole: &Hole| hole.from < segment.upto && floor < hole.upto;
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

    /// Publishes the progress of compaction once a crash cannot take it back.
    pub(crate) fn note_cleaned(&mut self, durable_record: u64) {
        let upto = self.compacted_upto();
        if let Some(replica) = &mut self.replica
            && self.compaction_record <= durable_record
        {
            replica.cleaned_upto = upto;
        }
    }

    /// Forgets the aborted transactions that compaction has removed.
    pub(crate) fn forget_aborted_below(&mut self, upto: Option<Offset>) {
        if let Some(upto) = upto {
            self.producers.transactions_mut().trim(upto);
        }
    }
}

/// Describes a segment for a job on another thread.
pub(crate) fn source(segment: &Segment) -> Source {
    assert!(
        segment.is_end_known,
        "a seal is durable before its segment is replaced"
    );
    assert!(
        segment.is_sealed(),
        "another thread reads only immutable files"
    );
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
    // With no minimum age, even a timestamp in the future qualifies.
    age_ms == 0 || u64::try_from(age).is_ok_and(|age| age >= age_ms)
}
