//! The work queues of a store: which log waits for the journal, a segment, the manifest, a timer or the broker.
//!
//! Owns: the queues, the routing rule, and the total size of all write buffers.
//! Never: starts I/O, or does work in proportion to the number of logs in one call.
//! Invariants: a log is in each queue at most once; its `Listed` flags tell in which. A queue may hold ids of deleted logs.
//! Source: docs/design/storage.md#layout.

mod timers;

use std::collections::VecDeque;
use std::time::Duration;

use model::invariant;
use model::limits::{JOURNAL_APPEND_BYTES_MAX, TAIL_FLUSH_BYTES};
use model::offset::Offset;
use model::time::Instant;

use crate::config::StoreConfig;
use crate::ids::LogId;
use crate::io::alarm::Alarm;
use crate::log::Durability;
use crate::log::state::Log;
use crate::log::table::Logs;
use timers::Timers;

/// The journal pauses when the write buffers exceed their budget by this factor. Durable appends then wait for their
/// segments, which slows producers to the speed of the device.
const HOLD_FACTOR: usize = 2;

/// Appends are refused when the write buffers exceed their budget by this factor.
const REFUSE_FACTOR: usize = 4;

/// The target for all write buffers together. Recovery after a crash replays this many bytes from the journal.
const USUAL_BUFFERED_BYTES: usize = 64 << 20;

/// The smallest write buffer that is worth a segment write, as long as memory allows waiting for it.
const WORTH_WRITING_BYTES: usize = 64 << 10;

/// The maximum number of logs flushed in one round, so that a round stays short.
pub(crate) const FLUSHES_PER_ROUND_MAX: usize = 256;

/// The maximum number of timers handled in one call.
const TIMERS_PER_CALL_MAX: usize = 1_024;

/// An event that the broker must handle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreEvent {
    /// More of the log is stored (see [`LogBounds`]).
    Advanced(LogId),
    /// Data that a read waited for is in the cache; ask again.
    Readable(LogId),
    /// Retention or DeleteRecords moved the log start.
    LogStartMoved(LogId),
    /// Retention would move the log start here, or leave it here. The broker may answer with `Store::retain_from`.
    StartOffered(LogId, Offset),
    /// A truncation, a start-over or a skipped gap is complete and durable.
    Cut(LogId),
    /// A replicated log has a new hole, or the scrub has found one in a sole log.
    Holed(LogId),
    /// A condition that an operator must know about.
    Alarm(Alarm),
}

/// The work queues of one store.
#[derive(Debug, Default)]
pub(crate) struct Schedule {
    /// The budget of all write buffers together.
    buffer_bytes_max: usize,
    /// The age at which a write buffer is flushed.
    buffer_age: Duration,
    /// Logs with batches that are routed to neither the journal nor a segment.
    dirty: VecDeque<LogId>,
    /// Logs whose write buffer must go to a segment now.
    flushes: VecDeque<LogId>,
    /// Logs whose acknowledgements wait for a manifest record.
    gated: Vec<LogId>,
    /// The newest durable manifest record when `gated` was last released.
    gated_at: u64,
    age_timers: Timers,
    memory_timers: Timers,
    /// Bytes in all write buffers that no segment write covers yet.
    unflushed_bytes: usize,
    /// The number of logs with such bytes.
    unflushed_logs: usize,
    events: VecDeque<StoreEvent>,
}

impl Schedule {
    pub(crate) fn new(config: &StoreConfig) -> Self {
        Self {
            buffer_bytes_max: config.write_buffer_bytes_max,
            buffer_age: Duration::from_millis(config.write_buffer_age_ms),
            ..Self::default()
        }
    }

    /// Applies the routing rule to the batch of `len` bytes that the log has just received.
    pub(crate) fn route_append(&mut self, now: Instant, log: &mut Log, len: usize) {
        debug_assert!(
            log.unflushed_bytes >= len,
            "the batch is in the write buffer"
        );
        let threshold = flush_threshold(self.buffer_bytes_max, self.unflushed_logs);
        if log.unflushed_bytes == len {
            log.unflushed_since = now;
            self.unflushed_logs += 1;
        }
        self.unflushed_bytes += len;
        self.arm_age_timer(log);
        // A large write skips the journal: writing it twice costs more than a shared flush saves.
        let is_large = len > JOURNAL_APPEND_BYTES_MAX || log.unflushed_bytes >= threshold;
        match log.config.durability {
            _ if is_large => self.request_flush(log),
            Durability::Disk => self.mark_dirty(log),
            Durability::Memory => self.arm_memory_timer(now, log),
        }
        if log.config.durability == Durability::Memory && log.raise_stored() {
            self.emit_advanced(log);
        }
    }

    /// Schedules the batches that recovery found only in old journal files.
    pub(crate) fn add_recovered_log(&mut self, log: &mut Log) {
        assert!(
            log.unflushed_bytes == log.buffer.bytes(),
            "no recovered batch is in flight"
        );
        self.unflushed_bytes += log.unflushed_bytes;
        self.unflushed_logs += usize::from(log.unflushed_bytes > 0);
        self.mark_dirty(log);
        self.arm_age_timer(log);
        if log.unflushed_bytes > TAIL_FLUSH_BYTES {
            self.request_flush(log);
        }
    }

    /// Subtracts `bytes` of a log from the totals, because they go to a segment or the log is deleted.
    pub(crate) fn release_bytes(&mut self, log: &mut Log, bytes: usize) {
        debug_assert!(
            log.unflushed_bytes <= self.unflushed_bytes,
            "the total includes every log"
        );
        log.unflushed_bytes -= bytes;
        self.unflushed_bytes -= bytes;
        self.unflushed_logs -= usize::from(bytes > 0 && log.unflushed_bytes == 0);
        debug_assert!(
            (self.unflushed_logs == 0) == (self.unflushed_bytes == 0),
            "both totals reach zero together"
        );
    }

    pub(crate) fn unflushed_bytes(&self) -> usize {
        self.unflushed_bytes
    }

    /// Whether the journal should pause until the segments catch up.
    pub(crate) fn is_backlogged(&self) -> bool {
        self.unflushed_bytes > self.buffer_bytes_max.saturating_mul(HOLD_FACTOR)
    }

    /// Whether appends should be refused.
    pub(crate) fn is_overfull(&self) -> bool {
        self.unflushed_bytes > self.buffer_bytes_max.saturating_mul(REFUSE_FACTOR)
    }

    /// Queues the unrouted batches of a log for the next journal group.
    pub(crate) fn mark_dirty(&mut self, log: &mut Log) {
        debug_assert!(
            (log.routed_upto < log.log_end) == (log.unrouted_bytes > 0),
            "the routing cursor and its byte count agree"
        );
        if log.routed_upto < log.log_end && !log.listed.is_dirty {
            log.listed.is_dirty = true;
            self.dirty.push_back(log.id);
        }
    }

    /// The log that has waited longest for the journal.
    pub(crate) fn first_dirty(&self) -> Option<LogId> {
        self.dirty.front().copied()
    }

    /// Removes [`Self::first_dirty`] from its queue.
    pub(crate) fn pop_dirty(&mut self, logs: &mut Logs) {
        let Some(id) = self.dirty.pop_front() else {
            invariant!("the journal pops only a log that it has seen")
        };
        if let Some(log) = logs.get_mut(&id) {
            debug_assert!(log.listed.is_dirty, "a dirty log is queued once");
            log.listed.is_dirty = false;
        }
    }

    /// Sends the whole write buffer of a log to a segment as soon as one is ready.
    pub(crate) fn request_flush(&mut self, log: &mut Log) {
        log.flush_target = log.log_end;
        self.resume_flush(log);
    }

    /// Queues a log again if its flush is not finished.
    pub(crate) fn resume_flush(&mut self, log: &mut Log) {
        if log.wants_flush() && !log.listed.is_flush {
            debug_assert!(log.unflushed_bytes > 0, "a flush has bytes to write");
            log.listed.is_flush = true;
            self.flushes.push_back(log.id);
        }
    }

    pub(crate) fn queued_flushes(&self) -> usize {
        self.flushes.len()
    }

    /// Removes the next entry of the flush queue. Returns `None` if its log was deleted.
    pub(crate) fn pop_flush(&mut self, logs: &mut Logs) -> Option<LogId> {
        let Some(id) = self.flushes.pop_front() else {
            invariant!("a round pops no more flushes than were queued")
        };
        let log = logs.get_mut(&id)?;
        debug_assert!(log.listed.is_flush, "a flush is queued once");
        log.listed.is_flush = false;
        Some(id)
    }

    /// Requests flushes of the oldest write buffers while the total exceeds the budget.
    pub(crate) fn flush_oldest(&mut self, logs: &mut Logs) {
        let mut turns = FLUSHES_PER_ROUND_MAX;
        while self.unflushed_bytes > self.buffer_bytes_max
            && turns > 0
            && let Some(id) = self.age_timers.pop()
        {
            turns -= 1;
            if let Some(log) = logs.get_mut(&id) {
                log.listed.is_age_timed = false;
                self.request_flush(log);
            }
        }
    }

    /// Restarts the timers for batches that arrived after a finished flush was requested.
    pub(crate) fn finish_flush(&mut self, now: Instant, log: &mut Log) {
        debug_assert!(!log.wants_flush(), "the flush reached its target");
        log.unflushed_since = now;
        self.arm_age_timer(log);
        if !log.listed.is_memory_timed {
            self.mark_dirty(log);
        }
    }

    /// Parks a log until the next manifest record is durable.
    pub(crate) fn gate_log(&mut self, log: &mut Log) {
        debug_assert!(
            log.gate > self.gated_at,
            "a log waits only for a record that is not durable yet"
        );
        if !log.listed.is_gated {
            log.listed.is_gated = true;
            self.gated.push(log.id);
        }
    }

    /// Returns the parked logs if the manifest has advanced. A log that must wait longer is parked again by the caller.
    pub(crate) fn release_gated(
        &mut self,
        logs: &mut Logs,
        durable_record: u64,
    ) -> Option<Vec<LogId>> {
        debug_assert!(
            self.gated_at <= durable_record,
            "a durable record stays durable"
        );
        if self.gated_at == durable_record {
            return None;
        }
        self.gated_at = durable_record;
        for id in &self.gated {
            if let Some(log) = logs.get_mut(id) {
                log.listed.is_gated = false;
            }
        }
        Some(std::mem::take(&mut self.gated))
    }

    /// The deadlines of the earliest memory timer and the earliest age timer.
    pub(crate) fn poll_timeouts(&self) -> [Option<Instant>; 2] {
        [self.memory_timers.next(), self.age_timers.next()]
    }

    /// Queues the logs whose timers have expired.
    pub(crate) fn handle_timeout(&mut self, logs: &mut Logs, now: Instant) {
        for _ in 0..TIMERS_PER_CALL_MAX {
            let Some(id) = self.memory_timers.pop_due(now) else {
                // No further timer has expired.
                break;
            };
            if let Some(log) = logs.get_mut(&id) {
                debug_assert!(log.listed.is_memory_timed, "a log has one memory timer");
                log.listed.is_memory_timed = false;
                self.mark_dirty(log);
            }
        }
        for _ in 0..TIMERS_PER_CALL_MAX {
            let Some(id) = self.age_timers.pop_due(now) else {
                // No further timer has expired.
                break;
            };
            if let Some(log) = logs.get_mut(&id) {
                self.handle_age_timer(now, log);
            }
        }
    }

    fn handle_age_timer(&mut self, now: Instant, log: &mut Log) {
        debug_assert!(log.listed.is_age_timed, "a log has one age timer");
        log.listed.is_age_timed = false;
        // The timer may have been set for batches that were flushed since.
        if log.unflushed_bytes > 0 && log.unflushed_since.after(self.buffer_age) <= now {
            self.request_flush(log);
        } else {
            self.arm_age_timer(log);
        }
    }

    fn arm_age_timer(&mut self, log: &mut Log) {
        // Completions drive a running flush, so it needs no timer.
        if log.unflushed_bytes > 0 && !log.wants_flush() && !log.listed.is_age_timed {
            log.listed.is_age_timed = true;
            self.age_timers
                .insert(log.unflushed_since.after(self.buffer_age), log.id);
        }
    }

    fn arm_memory_timer(&mut self, now: Instant, log: &mut Log) {
        debug_assert!(
            log.config.durability == Durability::Memory,
            "a durable append never waits for a timer"
        );
        if !log.listed.is_memory_timed {
            log.listed.is_memory_timed = true;
            let wait = Duration::from_millis(u64::from(log.config.flush_interval_ms));
            self.memory_timers.insert(now.after(wait), log.id);
        }
    }

    /// Queues an event that is not merged with earlier ones.
    pub(crate) fn emit_event(&mut self, event: StoreEvent) {
        assert!(
            !matches!(event, StoreEvent::Advanced(_) | StoreEvent::Readable(_)),
            "merged events go through their own calls"
        );
        self.events.push_back(event);
    }

    /// Tells the broker that more of a log is stored. Repeats are merged until the broker polls.
    pub(crate) fn emit_advanced(&mut self, log: &mut Log) {
        if !log.listed.is_advanced {
            log.listed.is_advanced = true;
            self.events.push_back(StoreEvent::Advanced(log.id));
        }
    }

    /// Tells the broker to retry its reads of a log, unless the log was deleted. Repeats are merged.
    pub(crate) fn emit_readable(&mut self, logs: &mut Logs, id: LogId) {
        if let Some(log) = logs.get_mut(&id)
            && !log.listed.is_readable
        {
            log.listed.is_readable = true;
            self.events.push_back(StoreEvent::Readable(id));
        }
    }

    /// The broker asks after every input, and mostly there is none.
    #[inline]
    pub(crate) fn poll_event(&mut self, logs: &mut Logs) -> Option<StoreEvent> {
        if self.events.is_empty() {
            return None;
        }
        self.pop_event(logs)
    }

    fn pop_event(&mut self, logs: &mut Logs) -> Option<StoreEvent> {
        let event = self.events.pop_front()?;
        match event {
            StoreEvent::Advanced(id) => {
                if let Some(log) = logs.get_mut(&id) {
                    debug_assert!(log.listed.is_advanced, "an advance is queued once");
                    log.listed.is_advanced = false;
                }
            }
            StoreEvent::Readable(id) => {
                if let Some(log) = logs.get_mut(&id) {
                    debug_assert!(log.listed.is_readable, "a wake-up is queued once");
                    log.listed.is_readable = false;
                }
            }
            StoreEvent::Cut(id) => {
                if let Some(replica) = logs.get_mut(&id).and_then(|log| log.replica.as_mut()) {
                    assert!(replica.is_cutting, "a cut ends once");
                    replica.is_cutting = false;
                }
            }
            StoreEvent::Holed(_)
            | StoreEvent::LogStartMoved(_)
            | StoreEvent::StartOffered(..)
            | StoreEvent::Alarm(_) => {}
        }
        Some(event)
    }

    #[cfg(test)]
    pub(crate) fn age_timers(&self) -> usize {
        self.age_timers.len()
    }
}

/// The size at which a write buffer is flushed when `logs` buffers share a budget of `bytes_max`.
pub(crate) fn flush_threshold(bytes_max: usize, logs: usize) -> usize {
    let logs = logs.max(1);
    let worth = (USUAL_BUFFERED_BYTES / logs).max(WORTH_WRITING_BYTES);
    TAIL_FLUSH_BYTES.min(worth).min(bytes_max / logs).max(1)
}
