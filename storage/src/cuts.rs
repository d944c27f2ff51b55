//! Cuts: truncating a follower's log, starting it over, and skipping a hole of its leader.
//!
//! Owns: the steps of each cut that is under way.
//! Never: changes a log while one of its writes is in flight.
//! Invariants: one manifest group makes a cut, and the log takes no batch before that group is durable (I15). A crash
//! therefore leaves the whole old log or the cut one.
//! Source: docs/design/storage.md#cuts, ADR-0035.

mod install;

use std::collections::BTreeMap;

use model::invariant;
use model::offset::Offset;
use model::time::Now;

use crate::cut::{CutJob, CutResult};
use crate::ids::LogId;
use crate::io::FileOp;
use crate::io::outbox::Purpose;
use crate::journal::Journal;
use crate::log::Gap;
use crate::log::producers::ProducerTable;
use crate::log::segment::Segment;
use crate::log::state::Log;
use crate::segments::Segments;
use crate::segments::compaction::source;
use crate::shared::Shared;
use install::{Plan, cut_buffer};

/// The maximum number of cuts with a job or a snapshot in flight. The file thread must stay free for the journal.
const WORKING_MAX: usize = 16;

/// The change that the broker asked for.
#[derive(Debug)]
pub(crate) enum Request {
    Truncate(Offset),
    StartOver(Offset, ProducerTable),
    Skip(Gap),
}

/// The parts of the store that a cut borrows for one call.
pub(crate) struct Parts<'a> {
    pub(crate) shared: &'a mut Shared,
    pub(crate) segments: &'a mut Segments,
    pub(crate) journal: &'a mut Journal,
    pub(crate) now: Now,
}

/// The cuts of one store, by the step that they wait for. The last step is the manifest's.
#[derive(Debug, Default)]
pub(crate) struct Cuts {
    /// The writes of the log must end.
    draining: BTreeMap<LogId, Request>,
    /// A job splits the segment at this offset.
    splitting: BTreeMap<LogId, Offset>,
    /// The snapshot of the producers at the cut is being written.
    saving: BTreeMap<LogId, Plan>,
}

impl Cuts {
    pub(crate) fn begin(&mut self, shared: &mut Shared, id: LogId, request: Request) {
        let log = shared.logs.live_mut(id);
        // The next stream names the leader's log start again.
        log.log_start_waiting = Offset::ZERO;
        let Some(replica) = &mut log.replica else {
            invariant!("only a follower is cut")
        };
        assert!(!replica.is_cutting, "a log has one cut at a time");
        debug_assert!(!replica.is_leader, "a leader never truncates");
        replica.is_cutting = true;
        self.draining.insert(id, request);
    }

    pub(crate) fn is_draining(&self) -> bool {
        !self.draining.is_empty()
    }

    /// Advances the cuts that wait for the writes of their logs. A stop abandons them, which leaves the old logs.
    pub(crate) fn close_round(&mut self, parts: &mut Parts<'_>) {
        for (id, request) in std::mem::take(&mut self.draining) {
            if parts.is_wanted(id)
                && let Some(request) = self.try_start(parts, id, request)
            {
                self.draining.insert(id, request);
            }
        }
    }

    /// Returns the request if it must wait longer.
    fn try_start(&mut self, parts: &mut Parts<'_>, id: LogId, request: Request) -> Option<Request> {
        let log = parts.shared.logs.live_mut(id);
        debug_assert!(log.is_cutting(), "nothing is appended to a draining log");
        if let Request::Truncate(to) = request
            && log.can_cut_buffer(to)
        {
            if !log.is_at_rest() {
                parts.shared.schedule.mark_dirty(log);
                return Some(request);
            }
            cut_buffer(parts, id, to);
            return None;
        }
        if !parts.seal_log(id) || self.splitting.len() + self.saving.len() >= WORKING_MAX {
            return Some(request);
        }
        let log = parts.shared.logs.live(id);
        let plan = match request {
            Request::Truncate(to) => {
                return (!self.try_start_job(parts, id, to)).then_some(request);
            }
            Request::StartOver(start, mut producers) => {
                producers.postpone_expiry(parts.now.wall.as_millis());
                Plan::of_origin(log, start, producers)
            }
            Request::Skip(gap) => Plan::of_gap(log, gap),
        };
        self.save(parts, id, plan);
        None
    }

    /// Returns false if the device has no room for the job's files.
    fn try_start_job(&mut self, parts: &mut Parts<'_>, id: LogId, to: Offset) -> bool {
        let shared = &mut *parts.shared;
        let log = shared.logs.live(id);
        assert!(log.buffer.is_empty(), "a job sees every batch");
        let keeps_suffix = to < log.committed_upto;
        if !shared.space.may_allocate()
            || (keeps_suffix && shared.space.free() < log.bytes_from(to))
        {
            return false;
        }
        let job = CutJob {
            log: id,
            tp: log.partition,
            log_start: log.log_start,
            floor: log.committed_upto,
            to,
            sources: log.segments.iter().map(source).collect(),
            index: log.segment_of(to).and_then(|segment| segment.index.clone()),
            keeps_suffix,
            rebuilds_producers: !log.producers.can_roll_back(to) && !log.producers.is_empty(),
            uid: shared.prng.bytes16(),
            now_ms: parts.now.wall.as_millis(),
        };
        shared
            .outbox
            .file(Purpose::CutJob(id), FileOp::Cut(Box::new(job)));
        self.splitting.insert(id, to);
        true
    }

    /// Handles the end of a job. Without a result, the device was full and the job runs again later.
    pub(crate) fn handle_job_done(
        &mut self,
        parts: &mut Parts<'_>,
        id: LogId,
        result: Option<CutResult>,
    ) {
        let Some(to) = self.splitting.remove(&id) else {
            invariant!("a job completes once")
        };
        match result {
            None => drop(self.draining.insert(id, Request::Truncate(to))),
            Some(result) if parts.is_wanted(id) => {
                let plan = Plan::of_job(parts.shared.logs.live(id), result);
                self.save(parts, id, plan);
            }
            Some(result) => result
                .rest
                .into_iter()
                .for_each(|rest| parts.shared.outbox.remove_file(rest.path)),
        }
    }

    /// Writes the snapshot before the cut, because the batches of some producers may be deleted.
    fn save(&mut self, parts: &mut Parts<'_>, id: LogId, plan: Plan) {
        let write = plan.snapshot(parts.shared.logs.live(id));
        parts.shared.outbox.file(Purpose::CutSnapshot(id), write);
        debug_assert!(
            self.saving.len() + self.splitting.len() < WORKING_MAX,
            "the file work of cuts is bounded"
        );
        let before = self.saving.insert(id, plan);
        assert!(before.is_none(), "a cut writes one snapshot");
    }

    /// Makes the cut. A snapshot that failed is rebuilt from the log at the next start (I9).
    pub(crate) fn handle_saved(&mut self, parts: &mut Parts<'_>, id: LogId) {
        let Some(plan) = self.saving.remove(&id) else {
            invariant!("a snapshot completes once")
        };
        match parts.is_wanted(id) {
            true => plan.install(parts, id),
            false => plan.abandon(&mut parts.shared.outbox),
        }
    }
}

impl Parts<'_> {
    fn is_wanted(&self, id: LogId) -> bool {
        !self.shared.is_stopping && self.shared.logs.get(&id).is_some()
    }

    /// Takes the next step towards a log whose batches are all in sealed segments. Returns whether it is reached.
    fn seal_log(&mut self, id: LogId) -> bool {
        let log = self.shared.logs.live_mut(id);
        if log.flush_target < log.log_end {
            self.shared.schedule.request_flush(log);
        }
        if !log.is_at_rest() {
            return false;
        }
        self.segments
            .end_segment(self.shared, self.journal, self.now, id);
        self.shared.logs.live(id).is_immutable()
    }
}

impl Log {
    fn is_immutable(&self) -> bool {
        debug_assert!(self.segment_upto == self.log_end, "the flush is complete");
        let is_done = |segment: &Segment| segment.is_end_known && !segment.is_extending;
        self.segments.iter().all(is_done)
    }
}
