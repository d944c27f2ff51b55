//! Routing completed I/O to the part that asked for it.
//!
//! Owns: the routing, and the order of the steps when a completion concerns several parts.
//! Never: retries a failed write (A10).
//! Invariants: a creation that lacks space is not fatal. Every other failed creation or write is. A failed read is damage.
//! Source: ARCHITECTURE.md#invariants (A10), docs/design/storage.md#disk-failures.

use model::fatal::{Fatal, Reason};
use model::invariant;
use model::time::Now;

use super::Store;
use super::stop::StopPhase;
use crate::disk::IoError;
use crate::ids::{IoId, LogId, SegmentAt};
use crate::io::IoOutcome;
use crate::io::outbox::Purpose;
use crate::log::Durability;
use crate::log::state::Log;
use crate::manifest::Then;
use crate::schedule::StoreEvent;
use crate::segments::Segments;
use crate::segments::derived::DerivedFiles;

impl Store {
    /// Handles the completion of an I/O operation.
    ///
    /// # Errors
    /// A write or flush failed (A10). The process must end.
    pub fn handle_io(&mut self, now: Now, id: IoId, outcome: IoOutcome) -> Result<(), Fatal> {
        let unknown = || {
            Fatal::new(
                Reason::InvariantBroken,
                format!("unknown completion {}", id.0),
            )
        };
        let purpose = self.shared.outbox.complete(id).ok_or_else(unknown)?;
        match purpose {
            Purpose::JournalHead(_)
            | Purpose::JournalGroup(_)
            | Purpose::ManifestOpen
            | Purpose::ManifestHead(_)
            | Purpose::ManifestGroup
            | Purpose::SegmentGroup(..) => self.complete_write(now, purpose, &outcome)?,
            Purpose::JournalCreate(_)
            | Purpose::ManifestCreate(_)
            | Purpose::SegmentCreate(_)
            | Purpose::SegmentExtend(..) => self.complete_allocation(now, purpose, &outcome)?,
            Purpose::Read(_) | Purpose::IndexLoad(_) | Purpose::IndexScan(..) => {
                let (reader, mut sources) = self.reader(now);
                reader.handle_io(&mut sources, purpose, outcome);
            }
            Purpose::SegmentOpen(at) => self.complete_open(now, at, &outcome)?,
            Purpose::Compact(id) => self.complete_compaction(now, id, outcome),
            Purpose::CutJob(id) => self.complete_cut_job(now, id, outcome)?,
            Purpose::CutSnapshot(id) => {
                let (cuts, mut parts) = self.cuts(now);
                cuts.handle_saved(&mut parts, id);
            }
            Purpose::Snapshot(id) => self.segments.handle_snapshot_written(&mut self.shared, id),
            Purpose::Repair => self.repairs.handle_step_done(&mut self.shared, outcome),
            Purpose::ScrubBookmark => self.scrubber.handle_loaded(&outcome),
            Purpose::Space => self.complete_space_poll(now, &outcome),
            Purpose::Trim => self.segments.trim_next_recovered(&mut self.shared),
            Purpose::Derived | Purpose::Cleanup => {}
        }
        self.run_follow_ups(now);
        Ok(())
    }

    fn complete_write(
        &mut self,
        now: Now,
        purpose: Purpose,
        outcome: &IoOutcome,
    ) -> Result<(), Fatal> {
        if let IoOutcome::Failed(error) = outcome {
            return Err(failed(purpose, *error));
        }
        let shared = &mut self.shared;
        match purpose {
            Purpose::JournalHead(key) => self
                .journal
                .handle_header_written(&mut shared.manifest, key),
            Purpose::JournalGroup(seq) => self.complete_journal_group(seq),
            Purpose::ManifestOpen => shared.manifest.handle_opened(),
            Purpose::ManifestHead(_) => shared
                .manifest
                .handle_checkpoint_written(&mut shared.outbox),
            Purpose::ManifestGroup => shared.manifest.handle_group_written(&mut shared.outbox),
            Purpose::SegmentGroup(at, file, number) => {
                self.segments.end_file_use(shared, file);
                self.complete_segment_group(now, at, number);
            }
            other => invariant!("{other:?} is not routed as a write"),
        }
        Ok(())
    }

    fn complete_journal_group(&mut self, seq: u64) {
        self.journal
            .handle_group_written(&mut self.shared.manifest, seq);
        while let Some(mut touched) = self.journal.poll_released() {
            for id in touched.drain(..) {
                self.advance_log(id);
            }
            self.journal.recycle_list(touched);
        }
        self.journal.retire_old_files(&mut self.shared.manifest);
        self.journal.retire_files(&mut self.shared);
    }

    fn complete_segment_group(&mut self, now: Now, at: SegmentAt, number: u64) {
        let id = at.log;
        if self.shared.logs.get(&id).is_none() {
            // The log was deleted while the group was in flight.
            return;
        }
        Segments::handle_group_written(&mut self.shared, now.instant, at, number);
        self.advance_log(id);
        let (shared, journal) = (&mut self.shared, &mut self.journal);
        let upto = shared.logs.live(id).segment_upto;
        journal.unpin_files(shared, id, upto);
        journal.retire_old_files(&mut shared.manifest);
        journal.push_segment_mark(shared.logs.live(id));
        self.segments.try_seal_segment(shared, journal, now, id);
        shared.schedule.resume_flush(shared.logs.live_mut(id));
    }

    /// Raises the durable end of a log and tells the broker.
    fn advance_log(&mut self, id: LogId) {
        let shared = &mut self.shared;
        let Some(log) = shared.logs.get_mut(&id) else {
            // The log was deleted while its write was in flight.
            return;
        };
        let durable_record = shared.manifest.durable_record();
        if log.gate > durable_record {
            shared.schedule.gate_log(log);
        }
        let flushed = log.flushed_upto;
        let mut is_higher = log.advance(self.journal.durable_seq(), durable_record);
        // Transaction markers count only once they are on the device, even in a memory-durable log.
        is_higher |= log.config.durability == Durability::Memory && log.flushed_upto > flushed;
        self.journal.release_carried(id, log.written_upto);
        if is_higher {
            shared.schedule.emit_advanced(log);
        }
        if log.snapshot.is_some() {
            DerivedFiles::write_snapshot_if_durable(&mut shared.outbox, log);
        }
    }

    /// Handles an operation that may fail for lack of space.
    fn complete_allocation(
        &mut self,
        now: Now,
        purpose: Purpose,
        outcome: &IoOutcome,
    ) -> Result<(), Fatal> {
        let shared = &mut self.shared;
        let len = match outcome {
            IoOutcome::Failed(IoError::NoSpace) => None,
            IoOutcome::Failed(error) => return Err(failed(purpose, *error)),
            IoOutcome::Done { len } => Some(*len),
            IoOutcome::Written
            | IoOutcome::Bytes(_)
            | IoOutcome::Space { .. }
            | IoOutcome::Cut(_)
            | IoOutcome::Repair(_)
            | IoOutcome::Compacted(_) => Some(0),
        };
        if len.is_none() {
            shared.space.note_failure(now.instant);
        }
        if let Purpose::SegmentCreate(_) = purpose {
            self.segments
                .release_create_slot(shared, &mut self.journal, now);
        }
        match (purpose, len) {
            (Purpose::JournalCreate(key), Some(_)) => self.journal.handle_file_created(key),
            (Purpose::JournalCreate(key), None) => {
                self.journal.handle_create_failed(&mut shared.outbox, key)
            }
            (Purpose::ManifestCreate(_), Some(_)) => shared.manifest.handle_file_created(),
            (Purpose::ManifestCreate(_), None) => {
                shared.manifest.handle_create_failed(&mut shared.outbox)
            }
            (Purpose::SegmentCreate(at), Some(_)) => self.segments.handle_file_created(shared, at),
            (Purpose::SegmentCreate(at), None) => self.segments.handle_create_failed(shared, at),
            (Purpose::SegmentExtend(at, file), len) => {
                self.segments.handle_extended(shared, (at, file), len)
            }
            (other, _) => invariant!("{other:?} is not routed as an allocation"),
        }
        Ok(())
    }

    fn complete_open(&mut self, now: Now, at: SegmentAt, outcome: &IoOutcome) -> Result<(), Fatal> {
        let shared = &mut self.shared;
        if let IoOutcome::Failed(error) = outcome {
            self.reader.abandon_segment(at);
            return self.segments.handle_open_failed(shared, now, at, *error);
        }
        let Some(file) = self.segments.handle_opened(shared, at) else {
            // The segment was removed meanwhile. Its readers must ask again.
            self.reader.abandon_segment(at);
            shared.schedule.emit_readable(&mut shared.logs, at.log);
            return Ok(());
        };
        let (reader, mut sources) = self.reader(now);
        reader.handle_opened(&mut sources, at);
        self.segments
            .flush_log(&mut self.shared, &mut self.journal, now, at.log);
        self.segments.end_file_use(&mut self.shared, file);
        Ok(())
    }

    fn complete_compaction(&mut self, now: Now, id: LogId, outcome: IoOutcome) {
        if matches!(outcome, IoOutcome::Failed(IoError::Device(_))) {
            // A job does not say where the damage is, and would fail at the same place again.
            self.scrubber.hurry(now.instant);
        }
        let shared = &mut self.shared;
        if let Some(made) = self
            .compactor
            .handle_job_done(&shared.meters, now, id, outcome)
        {
            if shared.is_stopping
                || !self.compactor.is_wanted(now)
                || shared.logs.get(&id).is_some_and(Log::is_cutting)
            {
                for segment in made {
                    shared.outbox.remove_file(segment.path);
                }
            } else {
                self.segments.install_compacted(shared, now, id, made);
            }
            self.reader.forget_lookups(id);
            shared.schedule.emit_readable(&mut shared.logs, id);
        }
    }

    fn complete_cut_job(&mut self, now: Now, id: LogId, outcome: IoOutcome) -> Result<(), Fatal> {
        let result = match outcome {
            IoOutcome::Cut(result) => Some(*result),
            IoOutcome::Failed(IoError::NoSpace) => {
                self.shared.space.note_failure(now.instant);
                None
            }
            // The deletion of the log removed its directory.
            IoOutcome::Failed(IoError::NotFound) if self.shared.logs.get(&id).is_none() => None,
            IoOutcome::Failed(error) => return Err(failed(Purpose::CutJob(id), error)),
            other => invariant!("a cut does not end with {other:?}"),
        };
        let (cuts, mut parts) = self.cuts(now);
        cuts.handle_job_done(&mut parts, id, result);
        Ok(())
    }

    fn complete_space_poll(&mut self, now: Now, outcome: &IoOutcome) {
        let shared = &mut self.shared;
        if let Some(alarm) = shared
            .space
            .handle_report(&shared.meters, now.instant, outcome)
        {
            shared.schedule.emit_event(StoreEvent::Alarm(alarm));
        }
        for id in shared.space.release_parked() {
            if let Some(log) = shared.logs.get_mut(&id) {
                shared.schedule.resume_flush(log);
            }
        }
    }

    /// Runs the steps that waited for manifest records that are now durable.
    fn run_follow_ups(&mut self, now: Now) {
        while let Some(then) = self.shared.manifest.poll_ready() {
            self.run_follow_up(now, then);
        }
        let shared = &mut self.shared;
        let durable_record = shared.manifest.durable_record();
        if let Some(gated) = shared
            .schedule
            .release_gated(&mut shared.logs, durable_record)
        {
            for id in gated {
                self.end_announcement(id);
                self.advance_log(id);
                if let Some(log) = self.shared.logs.get_mut(&id) {
                    self.shared.schedule.mark_dirty(log);
                    self.shared.schedule.resume_flush(log);
                }
            }
        }
    }

    fn run_follow_up(&mut self, now: Now, then: Then) {
        let (shared, journal) = (&mut self.shared, &mut self.journal);
        match then {
            Then::SegmentReady(at, file) => {
                self.segments
                    .handle_registered(shared, journal, now, (at, file));
                // A segment that becomes active this late in a stop is sealed at once.
                if self.stop == StopPhase::Sealing && shared.logs.get(&at.log).is_some() {
                    self.segments.end_segment(shared, journal, now, at.log);
                }
            }
            Then::JournalActive(key) => journal.handle_file_registered(shared, key),
            Then::JournalRetired(key) => journal.handle_file_retired(shared, key),
            Then::LogStart(id, start) => {
                self.segments
                    .handle_log_start(shared, journal, now, (id, start))
            }
            Then::Remove(paths) => {
                for path in paths {
                    shared.outbox.remove_file(path);
                }
            }
            Then::Trim(at) => Segments::trim_segment(shared, at),
            Then::Cut(id) => {
                self.reader.forget_lookups(id);
                if shared.logs.get(&id).is_some() {
                    shared.schedule.emit_event(StoreEvent::Cut(id));
                }
                // Reads of the cut segments were discarded.
                shared.schedule.emit_readable(&mut shared.logs, id);
            }
            Then::Stopped => self.handle_clean_marker(),
        }
    }
}

fn failed(purpose: Purpose, error: IoError) -> Fatal {
    Fatal::new(
        Reason::DiskWriteFailed,
        format!("{purpose:?} failed: {error}"),
    )
}
