//! Retention: moving the log start and removing the segments below it.
//!
//! Owns: retention by time and size, DeleteRecords, and the periodic pass over all logs.
//! Never: removes part of a segment, or anything at or above the high watermark.
//! Invariants: the manifest record is durable before the file is removed (I6) and before readers see the new log start. A
//! jump of the wall clock deletes nothing.
//! Source: docs/design/storage.md#retention, docs/design/kafka.md#timestamps.

use std::ops::Bound;
use std::time::Duration;

use model::ids::TopicPartition;
use model::offset::Offset;
use model::time::{Instant, Now};

use super::Segments;
use super::wall::TrustedWall;
use crate::format::manifest::Record;
use crate::ids::LogId;
use crate::journal::Journal;
use crate::log::segment::Segment;
use crate::log::state::Log;
use crate::manifest::{Manifest, Then};
use crate::schedule::StoreEvent;
use crate::shared::Shared;

/// Interval of the pass.
const TICK: Duration = Duration::from_secs(1);

/// Interval of the pass while space is scarce.
const TICK_SCARCE: Duration = Duration::from_millis(50);

/// While space is scarce, a segment younger than this does not end early for its age.
const EARLY_AGE_MS_MIN: u64 = 10_000;

/// While space is scarce, a segment smaller than this does not end early for its size.
const EARLY_BYTES_MIN: u64 = 1 << 20;

/// The minimum age of a segment before it can expire, unless retention is shorter. A producer of old timestamps can then
/// read its records back, as with Kafka's five-minute check.
const HISTORY_MS_MIN: u64 = 300_000;

/// The number of logs visited per tick.
const LOGS_PER_TICK: usize = 256;

/// The position of the pass over all logs.
#[derive(Debug)]
pub(crate) struct RetentionCursor {
    after: Option<TopicPartition>,
    next_tick: Instant,
    wall: TrustedWall,
    /// Logs of one pass; empty between passes.
    turns: Vec<LogId>,
}

impl RetentionCursor {
    pub(crate) fn new(now: Now) -> Self {
        Self {
            after: None,
            next_tick: now.instant.after(TICK),
            wall: TrustedWall::new(now),
            turns: Vec::new(),
        }
    }

    /// The trusted wall clock, in milliseconds.
    pub(crate) fn wall_ms(&self, now: Now) -> i64 {
        self.wall.peek(now)
    }

    /// When the next tick is due.
    pub(crate) fn next_tick(&self) -> Instant {
        self.next_tick
    }

    /// Calls `visit` with the trusted wall clock for each of the next logs. Returns true at the end of a pass over all logs.
    pub(crate) fn visit_next_logs(
        &mut self,
        shared: &mut Shared,
        now: Now,
        mut visit: impl FnMut(&mut Shared, i64, LogId),
    ) -> bool {
        assert!(
            !shared.is_stopping,
            "retention deletes nothing during a stop"
        );
        assert!(
            self.turns.is_empty(),
            "the previous tick visited all its logs"
        );
        let tick = match shared.space.is_reclaiming() {
            true => TICK_SCARCE,
            false => TICK,
        };
        self.next_tick = now.instant.after(tick);
        let wall_ms = self.wall.read(now);
        let from = self.after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut last = None;
        let next = shared.logs.by_partition().range((from, Bound::Unbounded));
        self.turns.extend(next.take(LOGS_PER_TICK).map(|(tp, id)| {
            last = Some(*tp);
            *id
        }));
        let is_end = self.turns.len() < LOGS_PER_TICK;
        self.after = last.filter(|_| !is_end);
        for id in self.turns.drain(..) {
            visit(shared, wall_ms, id);
        }
        is_end
    }
}

impl Segments {
    /// Applies the retention settings of one log.
    pub(crate) fn apply_retention(
        &mut self,
        shared: &mut Shared,
        journal: &mut Journal,
        (now, wall_ms): (Now, i64),
        id: LogId,
    ) {
        let log = shared.logs.live_mut(id);
        log.producers.expire(wall_ms);
        if let Some(idle) = log.idle_segment() {
            let is_early = shared.space.is_reclaiming() && log.may_end_early(wall_ms, idle);
            if is_early || log.is_active_old(now) || log.is_expired(wall_ms, idle) {
                self.end_segment(shared, journal, now, id);
            }
        }
        self.remove_deleted_segments(shared, journal, now, id);
        let log = shared.logs.live_mut(id);
        // A follower takes its log start from the leader, so its own clock deletes nothing.
        if log.is_follower() {
            return self.resume_log_start(shared, id);
        }
        let start = log.retained_from(wall_ms);
        if log.config.is_start_offered {
            shared
                .schedule
                .emit_event(StoreEvent::StartOffered(id, start));
            return self.resume_log_start(shared, id);
        }
        self.retain_from(shared, id, start);
    }

    /// Raises the log start towards `start`, as far as the log itself needs nothing below.
    pub(crate) fn retain_from(&mut self, shared: &mut Shared, id: LogId, start: Offset) {
        let log = shared.logs.live_mut(id);
        let start = start.min(log.last_stable());
        self.raise_log_start(shared, id, start);
    }

    /// Queues the record that raises the log start, unless a higher start was already requested.
    pub(super) fn request_log_start(manifest: &mut Manifest, log: &mut Log, start: Offset) {
        assert!(
            start <= log.committed_upto,
            "nothing above the high watermark is deleted"
        );
        if start > log.log_start_wanted {
            log.log_start_wanted = start;
            let record = Record::LogStart {
                log: log.id,
                offset: start,
            };
            manifest.push_then(record, Then::LogStart(log.id, start));
        }
    }

    /// Shows a durable log start to readers and removes the segments below it.
    pub(crate) fn handle_log_start(
        &mut self,
        shared: &mut Shared,
        journal: &mut Journal,
        now: Now,
        (id, start): (LogId, Offset),
    ) {
        let Some(log) = shared.logs.get_mut(&id) else {
            // The log was deleted while the record was in flight.
            return;
        };
        assert!(start > log.log_start, "the log start only rises");
        assert!(
            start <= log.log_start_wanted,
            "a durable log start was requested"
        );
        log.log_start = start;
        log.epochs.trim_front(start);
        log.producers.transactions_mut().trim(start);
        log.holes.retain(|hole| hole.upto > start);
        shared.cache.remove_range(id, Offset::ZERO, start);
        shared.schedule.emit_event(StoreEvent::LogStartMoved(id));
        // The manifest names a missing segment for as long as a reader can ask for its records.
        for Segment { uid, .. } in log.missing.extract_if(.., |segment| segment.upto <= start) {
            shared.manifest.push(Record::SegmentRemove { log: id, uid });
        }
        self.remove_deleted_segments(shared, journal, now, id);
    }

    /// Removes the segments below the log start. An active segment is sealed first.
    fn remove_deleted_segments(
        &mut self,
        shared: &mut Shared,
        journal: &mut Journal,
        now: Now,
        id: LogId,
    ) {
        let log = shared.logs.live(id);
        let start = log.log_start;
        if log.idle_segment().is_some_and(|idle| idle.upto <= start) {
            self.end_segment(shared, journal, now, id);
        }
        let log = shared.logs.live_mut(id);
        let is_deleted = |segment: &mut Segment| segment.is_sealed() && segment.upto <= start;
        while let Some(segment) = log.segments.pop_front_if(is_deleted) {
            assert!(
                segment.is_all_durable(),
                "no write to a removed segment is in flight"
            );
            let record = Record::SegmentRemove {
                log: id,
                uid: segment.uid,
            };
            let paths = self.release_segment(&mut shared.outbox, log.partition, segment);
            shared
                .manifest
                .push_then(record, Then::Remove(paths.into()));
        }
    }
}

impl Segment {
    /// Timestamp that decides its age, ms.
    pub(super) fn newest_ms(&self) -> i64 {
        if self.max_timestamp >= 0 {
            self.max_timestamp
        } else {
            self.created_ms
        }
    }
}

impl Log {
    /// The last stable offset. Retention and compaction stay below it.
    pub(super) fn last_stable(&self) -> Offset {
        debug_assert!(
            self.committed_upto <= self.stored_upto,
            "readers see only stored records"
        );
        let undecided = self.producers.transactions().first_undecided();
        undecided.map_or(self.committed_upto, |first| first.min(self.committed_upto))
    }

    /// The active segment, if it holds groups and none is in flight.
    fn idle_segment(&self) -> Option<&Segment> {
        self.active()
            .filter(|segment| segment.durable_groups > 0 && segment.is_all_durable())
    }

    /// Whether sealing the segment now lets retention delete sooner, because it exceeds the size limit or the time limit.
    fn may_end_early(&self, wall_ms: i64, segment: &Segment) -> bool {
        debug_assert!(
            segment.durable_groups > 0,
            "sealing an empty segment frees nothing"
        );
        let age = u64::try_from(wall_ms.saturating_sub(segment.created_ms)).unwrap_or(0);
        let is_old = self
            .config
            .retention_ms
            .is_some_and(|limit| age > limit.max(EARLY_AGE_MS_MIN));
        let is_large = self
            .config
            .retention_bytes
            .is_some_and(|limit| segment.end >= limit.max(EARLY_BYTES_MIN));
        self.config.is_delete_policy && (is_old || is_large)
    }

    fn is_expired(&self, wall_ms: i64, segment: &Segment) -> bool {
        debug_assert!(
            segment.is_all_durable(),
            "expiry sees the timestamps of all groups"
        );
        let Some(retention_ms) = self.config.retention_ms else {
            // The log has no time limit.
            return false;
        };
        let is_older_than = |since_ms: i64, limit: u64| {
            u64::try_from(wall_ms.saturating_sub(since_ms)).is_ok_and(|age| age > limit)
        };
        self.config.is_delete_policy
            && is_older_than(segment.newest_ms(), retention_ms)
            && is_older_than(segment.created_ms, retention_ms.min(HISTORY_MS_MIN))
    }

    /// The log start that retention asks for.
    fn retained_from(&self, wall_ms: i64) -> Offset {
        let mut start = self.log_start_wanted;
        let mut bytes = self.segment_bytes() + self.buffer.bytes() as u64;
        for segment in self
            .segments
            .iter()
            .take_while(|segment| segment.is_sealed())
        {
            let left = bytes.saturating_sub(segment.end);
            let is_surplus = self
                .config
                .retention_bytes
                .is_some_and(|limit| left >= limit);
            let is_surplus = is_surplus && self.config.is_delete_policy;
            if segment.upto > start && !is_surplus && !self.is_expired(wall_ms, segment) {
                break;
            }
            bytes = left;
            start = start.max(segment.upto);
        }
        debug_assert!(
            start >= self.log_start,
            "retention never lowers the log start"
        );
        start
    }
}
