//! The repair of holes: choosing a range, checking another replica's batches, and installing the new segment.
//!
//! Owns: the one repair that a store runs at a time.
//! Never: chooses the other replica, or writes into an existing file.
//! Invariants: one manifest group replaces the old segment and closes its holes (I17). A repair whose range has changed
//! meanwhile is discarded.
//! Source: docs/design/healing.md#repair, ADR-0045.

mod plan;
pub(crate) mod rebuild;

use std::ops::Range;

use bytes::Bytes;
use model::invariant;
use model::offset::Offset;

use crate::cuts::Parts;
use crate::format::manifest::Record;
use crate::ids::LogId;
use crate::io::outbox::{Outbox, Purpose};
use crate::io::{FileOp, IoOutcome};
use crate::log::state::Log;
use crate::log::{Refusal, RepairFailure, RepairStep, SealedSegment};
use crate::manifest::Then;
use crate::repair::{Contents, RepairJob, RepairOutcome, Stage};
use crate::shared::Shared;
use plan::Plan;

/// A repair may use the free space divided by this number.
const FREE_SHARE: u64 = 2;

/// The repair of one store.
#[derive(Debug, Default)]
pub(crate) struct Repairs {
    running: Option<(Plan, Phase)>,
    /// The size of the newest repair's file.
    bytes: u64,
    /// What the newest repair has copied.
    contents: Contents,
}

#[derive(Debug)]
enum Phase {
    /// Nothing is written before another replica has sent the first lost batch.
    Probing(Box<RepairJob>, Offset),
    /// A helper thread has the job.
    Working,
    Paused(Box<RepairJob>),
    Finished(Box<SealedSegment>),
    Failed,
}

impl Repairs {
    /// Plans the repair of the first hole from `from` on. Returns the range that it writes again.
    pub(crate) fn begin(
        &mut self,
        parts: &mut Parts<'_>,
        id: LogId,
        from: Offset,
    ) -> Option<Range<Offset>> {
        assert!(self.running.is_none(), "a store runs one repair at a time");
        let log = parts.shared.logs.get(&id)?;
        if parts.shared.is_stopping || log.is_cutting() {
            return None;
        }
        let lost = log.first_lost(from)?;
        if log.active().is_some_and(|active| active.contains(lost)) {
            parts
                .segments
                .end_segment(parts.shared, parts.journal, parts.now, id);
        }
        let uid = parts.shared.prng.bytes16();
        let log = parts.shared.logs.live(id);
        let (plan, span) = Plan::new(log, lost, (uid, parts.now.wall.as_millis()))?;
        let range = span.base..span.upto;
        debug_assert!(range.contains(&lost), "the range holds the hole");
        self.running = Some((plan, Phase::Probing(RepairJob::new(span), lost)));
        self.bytes = 0;
        Some(range)
    }

    /// Takes the next step, and says what the repair needs.
    pub(crate) fn advance(&mut self, parts: &mut Parts<'_>) -> RepairStep {
        let Some((plan, phase)) = &self.running else {
            // A stop has ended the repair.
            return RepairStep::Failed(RepairFailure::Overtaken);
        };
        let log = parts.shared.logs.get(&plan.log);
        let wanted = log.and_then(|log| Some(phase.wanted()?.max(log.log_start)));
        let failure = match phase {
            Phase::Working => return RepairStep::Working,
            _ if !log.is_some_and(|log| plan.is_current(log)) => RepairFailure::Overtaken,
            Phase::Failed => RepairFailure::Device,
            Phase::Paused(job) if job.stage == Stage::Contradicted => RepairFailure::Contradicted,
            Phase::Probing(job, _) | Phase::Paused(job) if !has_room(parts.shared, job) => {
                RepairFailure::NoSpace
            }
            Phase::Probing(..) | Phase::Paused(_) | Phase::Finished(_) => {
                return match wanted {
                    Some(from) => RepairStep::Wants {
                        from,
                        clean_upto: plan.clean_upto,
                    },
                    None => self.proceed(parts),
                };
            }
        };
        self.abandon(parts.shared);
        RepairStep::Failed(failure)
    }

    /// Checks the batches of another replica, and hands them to the job.
    pub(crate) fn supply(&mut self, shared: &mut Shared, batches: Bytes) -> Result<(), Refusal> {
        let (plan, phase) = self.running.as_mut().ok_or(Refusal::Gone)?;
        let log = shared.logs.get(&plan.log).ok_or(Refusal::Gone)?;
        let from = phase.wanted().ok_or(Refusal::Misplaced)?;
        if !plan.is_current(log) {
            return Err(Refusal::Gone);
        }
        let len = log.check_patch(&batches, from.max(log.log_start)..plan.upto)?;
        let (Phase::Probing(mut job, _) | Phase::Paused(mut job)) =
            std::mem::replace(phase, Phase::Working)
        else {
            invariant!("only a job at rest wants batches")
        };
        job.patch = batches.slice(..len);
        submit(&mut shared.outbox, log, job);
        Ok(())
    }

    pub(crate) fn handle_step_done(&mut self, shared: &mut Shared, outcome: IoOutcome) {
        let Some((_, phase @ Phase::Working)) = &mut self.running else {
            invariant!("a step completes once")
        };
        *phase = match outcome {
            IoOutcome::Repair(RepairOutcome::Paused(job)) => {
                (self.bytes, self.contents) = (job.bytes(), job.contents);
                Phase::Paused(job)
            }
            IoOutcome::Repair(RepairOutcome::Finished(made)) => Phase::Finished(made),
            IoOutcome::Failed(_) => Phase::Failed,
            other => invariant!("a repair does not end with {other:?}"),
        };
        if shared.is_stopping {
            self.abandon(shared);
        }
    }

    /// Ends the repair and removes its file, unless a step is in flight.
    pub(crate) fn abandon(&mut self, shared: &mut Shared) {
        let at_rest = |(_, phase): &mut (Plan, Phase)| !matches!(phase, Phase::Working);
        let Some((plan, phase)) = self.running.take_if(at_rest) else {
            // The completion of the step ends it.
            return;
        };
        let path = match phase {
            Phase::Paused(job) => job.path().map(str::to_owned),
            Phase::Finished(made) => Some(made.path),
            Phase::Probing(..) | Phase::Working | Phase::Failed => None,
        };
        if let Some(path) = path {
            shared.outbox.remove_file(path);
        }
        if let Some(log) = shared.logs.get_mut(&plan.log) {
            log.mending.is_unsaved &= log.mending.is_stale;
        }
    }

    /// The bytes that the newest repair has written.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    fn proceed(&mut self, parts: &mut Parts<'_>) -> RepairStep {
        let Some((plan, phase)) = self.running.take() else {
            invariant!("the caller has seen the repair")
        };
        let log = parts.shared.logs.live_mut(plan.log);
        let is_stale = log.needs_rebuild(self.contents);
        match phase {
            Phase::Paused(mut job) => {
                if job.stage == Stage::Filled && is_stale {
                    // After a crash, no hole would tell that these snapshots lack its batches.
                    (job.removes_snapshots, log.mending.is_unsaved) = (true, true);
                    log.snapshot = None;
                    log.snapshots.clear();
                }
                submit(&mut parts.shared.outbox, log, job);
                self.running = Some((plan, Phase::Working));
                RepairStep::Working
            }
            Phase::Finished(made) => {
                log.mending.is_stale = is_stale;
                log.mending.is_unsaved &= is_stale;
                let is_hidden = is_stale && self.contents.has_transactions;
                let closed = log.close_holes(made.base..made.upto);
                log.mending
                    .hidden
                    .extend(closed.into_iter().filter(|_| is_hidden));
                install(parts, plan.log, &made);
                RepairStep::Repaired
            }
            Phase::Probing(..) | Phase::Working | Phase::Failed => {
                invariant!("the caller handles the other phases")
            }
        }
    }
}

impl Phase {
    /// The offset that another replica must send.
    fn wanted(&self) -> Option<Offset> {
        match self {
            Self::Probing(_, lost) => Some(*lost),
            Self::Paused(job) => matches!(job.stage, Stage::Lacking(_)).then(|| job.needed()),
            Self::Working | Self::Finished(_) | Self::Failed => None,
        }
    }
}

impl Log {
    /// Whether the producers must be rebuilt once these batches are part of the log.
    fn needs_rebuild(&self, contents: Contents) -> bool {
        let may_differ = self.mending.is_blind || !contents.is_original;
        self.mending.is_stale
            || may_differ && (contents.has_producers || !self.producers.is_empty())
    }
}

fn has_room(shared: &Shared, job: &RepairJob) -> bool {
    let old = job.span.old.map_or(0, |old| old.valid_end);
    let left = old.saturating_sub(job.bytes());
    !shared.space.is_refusing() && left < shared.space.free() / FREE_SHARE
}

fn submit(outbox: &mut Outbox, log: &Log, mut job: Box<RepairJob>) {
    debug_assert!(!log.is_cutting(), "a cut ends a repair");
    job.log_start = log.log_start;
    outbox.file(Purpose::Repair, FileOp::Repair(job));
}

fn install(parts: &mut Parts<'_>, log: LogId, made: &SealedSegment) {
    let shared = &mut *parts.shared;
    let (from, upto) = (made.base, made.upto);
    let first = shared.manifest.push(Record::Repaired { log, from, upto });
    let segments = &shared.logs.live(log).segments;
    // After damage to its end, the manifest's seal of the previous segment reaches into the new one.
    if let Some(previous) = segments
        .iter()
        .rfind(|old| old.base < from && old.upto == from)
    {
        shared.manifest.push(previous.seal_record(log));
    }
    let (last, paths) = parts.segments.swap_in(shared, parts.now, log, made);
    shared.manifest.join_from(first);
    shared.manifest.then(Then::Remove(paths));
    debug_assert!(
        shared.logs.live(log).hole_at(from).is_none(),
        "a checkpoint agrees with the records"
    );
    shared.logs.live_mut(log).mending.record = last;
    shared.meters.repairs.add(1);
    // Reads of the old segment that are in flight are discarded.
    shared.schedule.emit_readable(&mut shared.logs, log);
}
