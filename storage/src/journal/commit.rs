//! Group commit: the waiting batches of all logs become one journal group.
//!
//! Owns: the contents and the write of each group.
//! Never: acknowledges a batch; that happens when the write completes.
//! Invariants: a log enters a group only after the manifest has durably recorded its id (I13).
//! Source: docs/design/storage.md#layout, docs/design/storage.md#invariants, docs/design/recovery.md#verdicts.

use model::invariant;
use model::limits::{BLOCK_BYTES, GROUPS_INFLIGHT_MAX};

use super::files::FilePhase;
use super::{Journal, JournalGroup};
use crate::format::frame::{FRAME_BYTES, Frame};
use crate::format::journal::{AppendEntry, ENTRY_BYTES, topic_tag};
use crate::ids::{FileKey, LogId};
use crate::io::outbox::Purpose;
use crate::log::state::{Log, Via};
use crate::shared::Shared;

/// The maximum size of a group, so that one round does not delay the next for long.
const GROUP_BYTES_MAX: u64 = 4 << 20;
const _: () = assert!(
    GROUP_BYTES_MAX <= crate::format::frame::GROUP_BYTES_MAX as u64,
    "recovery accepts the largest group"
);

/// Batches above this are never journaled; they wait for their segment.
const JOURNAL_BATCH_BYTES_MAX: u64 = 2 << 20;
const _: () = assert!(
    JOURNAL_BATCH_BYTES_MAX < GROUP_BYTES_MAX,
    "the largest journaled batch fits a group"
);

/// Whether a group can take another log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fill {
    HasRoom,
    /// A batch did not fit. Its log stays first in the queue.
    Full,
}

impl Journal {
    /// Builds and writes one group. Returns false if nothing more can be written in this round.
    pub(super) fn try_write_group(&mut self, shared: &mut Shared) -> bool {
        debug_assert!(self.builder.bytes() == 0, "a group starts empty");
        let Some(file) = self.active_file() else {
            // There is no active file at start and during a switch.
            self.switch_file(&mut shared.outbox);
            return false;
        };
        let (key, room) = (file.key, file.room().min(GROUP_BYTES_MAX));
        if let Some(ends) = self.recent.next() {
            self.builder.ends(ends);
        }
        if room < BLOCK_BYTES as u64 || room < (FRAME_BYTES + self.builder.bytes()) as u64 {
            self.builder.clear();
            self.switch_file(&mut shared.outbox);
            return false;
        }
        let budget = room - FRAME_BYTES as u64;
        let has_marks = self.add_segment_marks(&mut shared.logs, key, budget);
        let mut touched = self.spare_lists.pop().unwrap_or_default();
        let fill = self.add_dirty_logs(shared, (key, budget), &mut touched);
        if self.builder.is_empty() && !self.is_mark_due {
            self.builder.clear();
            self.recycle_list(touched);
            // An empty group that is full means that the rest of the file is too small.
            if fill == Fill::Full {
                self.switch_file(&mut shared.outbox);
            }
            return false;
        }
        debug_assert!(
            self.builder.bytes() as u64 <= budget,
            "a group keeps to its budget"
        );
        let seq = self.next_seq;
        self.issue_group(shared, key, touched);
        if has_marks && self.marks.is_empty() {
            self.bind_retirement(seq);
        }
        true
    }

    /// Adds waiting batches to the group, and their logs to `touched`.
    fn add_dirty_logs(
        &mut self,
        shared: &mut Shared,
        target: (FileKey, u64),
        touched: &mut Vec<LogId>,
    ) -> Fill {
        // Pausing is safe only while a completion is due that starts another round.
        if shared.schedule.is_backlogged()
            && shared.space.may_allocate()
            && shared.outbox.in_flight() > 0
        {
            return Fill::HasRoom;
        }
        while let Some(id) = shared.schedule.first_dirty() {
            match shared.logs.get_mut(&id) {
                Some(log) if log.write_gate > shared.manifest.durable_record() => {
                    shared.schedule.gate_log(log)
                }
                Some(log) if !log.is_waiting_for_segment_slot() => {
                    let before = log.routed_upto;
                    let fill = self.add_batches(log, target);
                    if log.routed_upto > before {
                        touched.push(id);
                    }
                    if fill == Fill::Full {
                        return fill;
                    }
                }
                // A segment takes the batches soon, or the log was deleted.
                Some(_) | None => {}
            }
            shared.schedule.pop_dirty(&mut shared.logs);
        }
        Fill::HasRoom
    }

    /// Adds the unrouted batches of one log, one entry per leader epoch.
    fn add_batches(&mut self, log: &mut Log, (key, budget): (FileKey, u64)) -> Fill {
        debug_assert!(
            log.flushing_upto <= log.routed_upto,
            "a batch in a segment write is not journaled afterwards"
        );
        let batch_max = JOURNAL_BATCH_BYTES_MAX.min(self.first_file_bytes / 4);
        while log.routed_upto < log.log_end {
            let used = (self.builder.bytes() + ENTRY_BYTES) as u64;
            let Some(left) = budget.checked_sub(used) else {
                // Earlier logs may have left no room even for the entry.
                return Fill::Full;
            };
            let Some(run) = log.next_run(left, batch_max) else {
                // A batch that no group can take waits for its segment and must not block the queue.
                return if log.next_batch_bytes() > batch_max {
                    Fill::HasRoom
                } else {
                    Fill::Full
                };
            };
            debug_assert!(
                run.first == log.routed_upto,
                "journal entries of a log leave no gap"
            );
            let upto = run.last.next();
            let batches = log.buffer.iter_range(run.first, upto);
            self.builder
                .append(&run, batches.map(|batch| batch.bytes.clone()));
            log.account_route(upto);
            log.push_route(upto, Via::Journal(self.next_seq));
            self.pin_file(log, key, upto);
        }
        Fill::HasRoom
    }

    /// Writes the group in the builder to the active file.
    fn issue_group(&mut self, shared: &mut Shared, key: FileKey, touched: Vec<LogId>) {
        debug_assert!(
            self.inflight.len() < GROUPS_INFLIGHT_MAX,
            "recovery relies on the bound on groups in flight"
        );
        let file = self.files.get_mut(key);
        debug_assert!(
            file.phase == FilePhase::Active,
            "groups go only to a file that the manifest names (I5)"
        );
        let (seq, position) = (self.next_seq, file.position);
        let cross_mark = shared.manifest.cross_mark();
        debug_assert!(
            cross_mark >= self.manifest_mark,
            "cross marks never go back"
        );
        let group = self.builder.finish(Frame {
            lineage: self.lineage,
            seq,
            block: position / BLOCK_BYTES as u64,
            durable_through: self.durable_seq,
            prev_hash: self.prev_hash,
            count: 0,
            body_len: 0,
            flags: 0,
            cross_mark,
        });
        file.position += u64::from(group.len);
        assert!(
            file.position + BLOCK_BYTES as u64 <= file.len,
            "groups stay inside the zeroed file"
        );
        let ends = touched
            .iter()
            .map(|id| (*id, shared.logs.live(*id).routed_upto));
        self.recent.note_group((seq, group.len), ends);
        self.inflight.push_back(JournalGroup {
            seq,
            touched,
            is_done: false,
        });
        self.next_seq += 1;
        self.prev_hash = group.hash;
        self.marked_seq = self.durable_seq;
        self.manifest_mark = cross_mark;
        self.is_mark_due = false;
        self.mark_at = None;
        shared.outbox.write(
            Purpose::JournalGroup(seq),
            (key, position),
            group.pieces,
            group.len,
        );
        shared.meters.groups.add(1);
        shared.meters.journaled.add(u64::from(group.len));
        self.drain_in_step(shared, group.len);
    }
}

impl Log {
    /// Whether the log's batches go to its segment as soon as a group in flight completes.
    fn is_waiting_for_segment_slot(&self) -> bool {
        self.flush_target > self.routed_upto && self.active().is_some() && !self.has_group_slot()
    }

    fn next_batch_bytes(&self) -> u64 {
        let Some(batch) = self.buffer.iter_from(self.routed_upto).next() else {
            invariant!("an unrouted batch is in the write buffer")
        };
        batch.bytes.len() as u64
    }

    /// The longest run of waiting batches of one epoch that fits, or `None` if not even one does.
    fn next_run(&self, budget: u64, batch_max: u64) -> Option<AppendEntry> {
        let mut batches = self.buffer.iter_from(self.routed_upto);
        let first = batches
            .next()
            .filter(|batch| batch.bytes.len() as u64 <= budget.min(batch_max))?;
        let mut entry = AppendEntry {
            log: self.id,
            topic_tag: topic_tag(self.partition.topic),
            generation: self.cut.generation,
            epoch: first.epoch,
            first: first.base,
            last: first.last,
            chain_before: self.routed_chain,
            committed_floor: self.floor(),
            crc: 0,
            batches: 1,
        };
        let mut left = budget - first.bytes.len() as u64;
        for batch in batches {
            let len = batch.bytes.len() as u64;
            if batch.epoch != entry.epoch || len > left.min(batch_max) {
                break;
            }
            left -= len;
            entry.last = batch.last;
            entry.batches += 1;
        }
        debug_assert!(
            entry.last < self.log_end,
            "an entry holds only appended offsets"
        );
        Some(entry)
    }
}
