//! The store of one core: the state machine that the broker talks to.
//!
//! Owns: the parts (journal, segments, reader) and the order in which a round calls them.
//! Never: performs I/O. It emits [`Io`] requests and handles their completions.
//! Invariants: I1 to I9.
//! Source: docs/design/storage.md#layout, ADR-0033.

mod append;
mod completion;
mod heal;
mod lifecycle;
mod open;
mod prefetch;
mod queries;
mod replica;
mod stop;

use std::num::NonZeroU64;

use model::fatal::Fatal;
use model::offset::Offset;
use model::time::{Instant, Now};

use crate::buffers::arena::Arena;
use crate::cuts::{Cuts, Parts};
use crate::format::manifest::Record;
use crate::io::Io;
use crate::io::watchdog::Watchdog;
use crate::journal::Journal;
use crate::log::LogBounds;
use crate::log::state::Log;
use crate::log::table::Logs;
use crate::read::{Reader, Sources};
use crate::repairs::Repairs;
use crate::repairs::rebuild::Rebuilds;
use crate::scrub::Scrubber;
use crate::segments::Segments;
use crate::segments::compaction::Compactor;
use crate::segments::retention::RetentionCursor;
use crate::shared::Shared;
use stop::StopPhase;

pub use crate::config::StoreConfig;
pub use crate::schedule::StoreEvent;

/// The offsets assigned to an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// First offset.
    pub base_offset: Offset,
    /// Last offset.
    pub last_offset: Offset,
    /// The bounds of the log after the append.
    pub bounds: LogBounds,
}

/// All logs of one core.
#[derive(Debug)]
pub struct Store {
    shared: Shared,
    journal: Journal,
    segments: Segments,
    reader: Reader,
    retention: RetentionCursor,
    compactor: Compactor,
    cuts: Cuts,
    repairs: Repairs,
    rebuilds: Rebuilds,
    scrubber: Scrubber,
    watchdog: Watchdog,
    arena: Arena,
    stop: StopPhase,
}

impl Store {
    /// Starts the writes that the inputs of this round have asked for. The shell calls it once per round, after all inputs.
    pub fn close_round(&mut self, now: Now) {
        self.proceed_stop(now);
        if self.cuts.is_draining() {
            let (cuts, mut parts) = self.cuts(now);
            cuts.close_round(&mut parts);
        }
        // Segments go first, so that the journal skips the batches that they take. Both may queue manifest records.
        self.segments
            .close_round(&mut self.shared, &mut self.journal, now);
        self.journal.close_round(&mut self.shared, now.instant);
        self.write_manifest(now);
        let shared = &self.shared;
        self.watchdog.arm(now.instant, shared.outbox.oldest_write());
        shared
            .meters
            .tail_memory
            .set_size(shared.schedule.unflushed_bytes());
        shared.meters.cache_memory.set_size(shared.cache.bytes());
    }

    /// The next I/O operation for the shell to perform.
    pub fn poll_io(&mut self) -> Option<Io> {
        self.shared.outbox.poll()
    }

    /// The next event for the broker.
    #[inline]
    pub fn poll_event(&mut self) -> Option<StoreEvent> {
        self.shared.schedule.poll_event(&mut self.shared.logs)
    }

    /// When [`Self::handle_timeout`] is next due.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        // A stopping store neither polls free space nor applies retention.
        let is_serving = !self.shared.is_stopping;
        let [memory, age] = self.shared.schedule.poll_timeouts();
        let candidates = [
            self.journal.poll_timeout(),
            self.shared.manifest.poll_timeout(),
            memory,
            age,
            self.reader.poll_timeout(),
            self.shared.space.next_poll().filter(|_| is_serving),
            self.watchdog.next_look(),
            self.scrubber.poll_timeout().filter(|_| is_serving),
            self.rebuilds.poll_timeout().filter(|_| is_serving),
            is_serving.then(|| self.retention.next_tick()),
        ];
        candidates.into_iter().flatten().min()
    }

    /// Handles the timers that have expired.
    ///
    /// # Errors
    /// A write has stalled for too long (A10). The process must end.
    pub fn handle_timeout(&mut self, now: Now) -> Result<(), Fatal> {
        let shared = &mut self.shared;
        self.journal.handle_timeout(now.instant);
        shared.manifest.handle_timeout(now.instant);
        shared
            .schedule
            .handle_timeout(&mut shared.logs, now.instant);
        self.reader.handle_timeout(shared, now.instant);
        if !shared.is_stopping {
            shared.space.handle_timeout(&mut shared.outbox, now.instant);
            if self.retention.next_tick() <= now.instant {
                self.clean_next_logs(now);
            }
            self.handle_healing_timeout(now);
        }
        let oldest = self.shared.outbox.oldest_write();
        if let Some(alarm) = self.watchdog.handle_timeout(now.instant, oldest)? {
            self.shared.schedule.emit_event(StoreEvent::Alarm(alarm));
        }
        Ok(())
    }

    /// Limits the bytes per second that compaction reads and writes. The limit also applies to a running job.
    pub fn limit_compaction(&mut self, rate: Option<NonZeroU64>) {
        self.compactor.limit_rate(rate);
    }

    /// Keeps compaction from changing any log before `until`. The result of a compaction that ends earlier is discarded.
    pub fn hold_compaction(&mut self, until: Option<Instant>) {
        self.compactor.hold_until(until);
    }

    /// Applies retention and compaction to the logs whose turn it is.
    fn clean_next_logs(&mut self, now: Now) {
        self.compactor.update_meter(&self.shared.meters);
        let clean = |shared: &mut Shared, wall_ms, id| {
            let log = shared.logs.live_mut(id);
            if log.is_cutting() {
                return;
            }
            // On a full device, the room in the manifest is kept for deletions.
            if log.replica.is_some() && shared.space.may_allocate() {
                log.note_cleaned(shared.manifest.durable_record());
                shared.manifest.update_replica(log);
            }
            self.segments
                .apply_retention(shared, &mut self.journal, (now, wall_ms), id);
            self.compactor.try_start_job(shared, (now, wall_ms), id);
        };
        if self.retention.visit_next_logs(&mut self.shared, now, clean) {
            self.compactor.end_pass(now);
        }
    }

    /// Writes the queued manifest records, or the next generation of the manifest.
    fn write_manifest(&mut self, now: Now) {
        let Shared {
            logs,
            manifest,
            outbox,
            space,
            prng,
            ..
        } = &mut self.shared;
        if manifest.wants_successor() && space.may_allocate() {
            manifest.create_successor(
                outbox,
                prng.bytes16(),
                checkpoint_len(logs, &self.journal) as u64,
            );
        }
        manifest.write_queued(outbox);
        if manifest.wants_checkpoint() {
            manifest.write_checkpoint(outbox, &checkpoint(logs, &self.journal));
        }
        if self.stop == StopPhase::Leaving {
            manifest.hasten_mark_group();
        }
        manifest.schedule_mark_group(outbox, now.instant);
    }

    /// The cuts, and the parts that they borrow.
    fn cuts(&mut self, now: Now) -> (&mut Cuts, Parts<'_>) {
        let parts = Parts {
            shared: &mut self.shared,
            segments: &mut self.segments,
            journal: &mut self.journal,
            now,
        };
        (&mut self.cuts, parts)
    }

    /// The reader, and the parts that it borrows.
    fn reader(&mut self, now: Now) -> (&mut Reader, Sources<'_>) {
        let sources = Sources {
            shared: &mut self.shared,
            segments: &mut self.segments,
            now: now.instant,
        };
        (&mut self.reader, sources)
    }
}

/// The manifest records that describe the whole store.
fn checkpoint(logs: &Logs, journal: &Journal) -> Vec<Record> {
    let len = checkpoint_len(logs, journal);
    let mut records = Vec::with_capacity(len);
    records.extend([Record::Started, Record::NextLog(logs.next_id())]);
    for id in logs.by_partition().values() {
        logs.live(*id).checkpoint(&mut records);
    }
    journal.checkpoint(&mut records);
    assert!(
        records.len() <= len,
        "the estimate that sizes a manifest file is an upper bound"
    );
    records
}

/// An upper bound on the number of records in a checkpoint.
fn checkpoint_len(logs: &Logs, journal: &Journal) -> usize {
    2 + logs.values().map(Log::checkpoint_len).sum::<usize>() + journal.file_count()
}

#[cfg(test)]
mod tests;
