//! Rebuilding the producers and transactions of a log whose holes are filled.
//!
//! Owns: the read of a whole log beside its appends.
//! Never: runs while the log has a hole, because the result could be worse than the present state.
//! Invariants: the new table replaces the old one in the step that reaches the log end.
//! Source: docs/design/healing.md#producers.

use std::collections::BTreeSet;
use std::time::Duration;

use model::batch::BatchInfo;
use model::offset::Offset;
use model::time::{Instant, Now};

use crate::ids::LogId;
use crate::log::producers::ProducerTable;
use crate::log::state::Log;
use crate::log::{ReplicaRead, marker_of};
use crate::read::{Reader, Sources};

/// The bytes of one step, and the pause after it. Together they outrun the producers of a partition.
const STEP_BYTES: usize = 1 << 20;
const STEP_PAUSE: Duration = Duration::from_millis(2);

/// The pause while every log that waits has a hole or a cut.
const BLOCKED_PAUSE: Duration = Duration::from_millis(100);

/// The rebuilds of one store. They run one at a time.
#[derive(Debug, Default)]
pub(crate) struct Rebuilds {
    waiting: BTreeSet<LogId>,
    running: Option<Rebuild>,
    due: Option<Instant>,
}

#[derive(Debug)]
struct Rebuild {
    log: LogId,
    /// The cuts and repairs of the log when the read began.
    version: (u32, u64),
    next: Offset,
    table: ProducerTable,
}

impl Rebuilds {
    pub(crate) fn add(&mut self, now: Instant, id: LogId) {
        self.waiting.insert(id);
        self.due = Some(now);
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.due
    }

    pub(crate) fn handle_timeout(
        &mut self,
        reader: &mut Reader,
        sources: &mut Sources<'_>,
        now: Now,
    ) {
        if self.due.take_if(|due| *due <= now.instant).is_none() {
            return;
        }
        let logs = &sources.shared.logs;
        self.waiting
            .retain(|id| logs.get(id).is_some_and(|log| log.mending.is_stale));
        let mut ready = self.waiting.iter().map(|id| logs.live(*id));
        let Some(log) = ready.find(|log| log.holes.is_empty() && !log.is_cutting()) else {
            self.running = None;
            self.due = (!self.waiting.is_empty()).then(|| now.instant.after(BLOCKED_PAUSE));
            return;
        };
        let version = (log.cut.generation, log.mending.record);
        let resumed = self
            .running
            .take()
            .filter(|one| (one.log, one.version) == (log.id, version) && one.next >= log.log_start);
        let mut rebuild = resumed.unwrap_or_else(|| Rebuild {
            log: log.id,
            version,
            next: log.log_start,
            table: ProducerTable::default(),
        });
        rebuild.read(reader, sources);
        match rebuild.next == sources.shared.logs.live(rebuild.log).log_end {
            true => rebuild.finish(sources, now),
            false => self.running = Some(rebuild),
        }
        self.due = Some(now.instant.after(STEP_PAUSE));
    }
}

impl Rebuild {
    fn read(&mut self, reader: &mut Reader, sources: &mut Sources<'_>) {
        let read = reader.read_verbatim(sources, self.log, self.next, STEP_BYTES);
        let log = sources.shared.logs.live(self.log);
        self.table.keep_undo_from(log.floor());
        if let ReplicaRead::Ready { records, upto, .. } = read {
            records.iter().for_each(|batches| self.record(log, batches));
            self.next = upto;
        }
        debug_assert!(self.next <= log.log_end, "a cut begins the read again");
        self.table
            .transactions_mut()
            .reveal_markers(log.committed_upto);
    }

    fn record(&mut self, log: &Log, mut rest: &[u8]) {
        while let Ok(info) = BatchInfo::parse_header(rest)
            && let Some((batch, later)) = rest.split_at_checked(info.len())
        {
            // A producer that the old table has forgotten is the first to be forgotten again.
            let known = info.producer.and_then(|one| log.producers.get(one.id));
            let used_ms = known.map_or(0, |state| state.last_used_ms);
            self.table
                .record(used_ms, (info.base_offset, &info), marker_of(batch, &info));
            rest = later;
        }
        debug_assert!(rest.is_empty(), "the reader returns whole batches");
    }

    fn finish(mut self, sources: &mut Sources<'_>, now: Now) {
        let shared = &mut *sources.shared;
        let log = shared.logs.live_mut(self.log);
        assert!(log.holes.is_empty(), "the table has seen every batch");
        // Retention has deleted all batches of these producers.
        for (id, state) in log.producers.iter() {
            if self.table.get(id).is_none() {
                self.table.restore(id, *state);
            }
        }
        self.table.postpone_expiry(now.wall.as_millis());
        if log.replica.is_none() {
            self.table.drop_undo();
        }
        log.producers = self.table;
        log.forget_aborted_below(Some(log.log_start.max(log.compacted_upto())));
        log.mending.settle();
        // A snapshot of the old table at this offset must be written again.
        let end = log.log_end;
        log.snapshots.pop_back_if(|upto| *upto == end);
        // The last stable offset may have moved.
        shared.schedule.emit_advanced(log);
        sources.segments.derived().take_snapshot(shared, self.log);
    }
}
