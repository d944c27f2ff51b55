//! Durability marks: later groups record that earlier writes were durable, so recovery can tell torn from corrupt.
//!
//! Owns: the queue of segment marks, and the timer for a mark group when the journal falls idle.
//! Never: marks a write that has not completed.
//! Invariants: the newest mark of an open segment stays in a file that the manifest names.
//! Source: docs/design/recovery.md#verdicts.

use model::offset::Offset;
use model::time::Instant;

use super::Journal;
use crate::format::frame::CrossMark;
use crate::format::journal::{ENTRY_BYTES, GroupPlace, SegDurableEntry};
use crate::ids::FileKey;
use crate::log::state::Log;
use crate::log::table::Logs;
use crate::manifest::{CROSS_MARK_AFTER, MARK_AFTER};

/// The maximum number of segment marks in one group.
const GROUP_MARKS_MAX: usize = 1_024;

impl Journal {
    /// Queues a mark for the newest durable group of the log's open segment. Returns false if there is no such group.
    pub(crate) fn push_segment_mark(&mut self, log: &Log) -> bool {
        let Some(segment) = log
            .segments
            .iter()
            .rev()
            .find(|segment| segment.wants_mark())
        else {
            // The segment may be sealed, or its second group completed before its first.
            return false;
        };
        debug_assert!(
            segment.newest_group < segment.end,
            "a mark points at a durable group"
        );
        debug_assert!(
            segment.upto == log.segment_upto,
            "only the newest segment is open"
        );
        self.marks.push_back(SegDurableEntry {
            log: log.id,
            segment: segment.uid,
            group_seq: segment.durable_groups - 1,
            last: Offset::new(segment.upto.get() - 1),
            place: Some(GroupPlace {
                position: segment.newest_group,
                max_timestamp: segment.max_timestamp,
                longest: u32::try_from(segment.longest_group).unwrap_or(u32::MAX),
                has_producers: !log.producers.is_empty(),
            }),
        });
        true
    }

    /// Makes a needed mark group due without waiting for its timer.
    pub(crate) fn hasten_mark_group(&mut self) {
        self.is_mark_due |= self.wants_mark();
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.mark_at
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        self.is_mark_due |= self.mark_at.take_if(|due| *due <= now).is_some();
    }

    /// Moves queued marks into the group for file `key`. Returns whether it added any.
    pub(super) fn add_segment_marks(&mut self, logs: &mut Logs, key: FileKey, budget: u64) -> bool {
        debug_assert!(
            self.builder.is_empty(),
            "marks go first, so that batches cannot crowd them out"
        );
        let mut added = 0;
        while added < GROUP_MARKS_MAX
            && (self.builder.bytes() + ENTRY_BYTES) as u64 <= budget
            && let Some(entry) = self.marks.pop_front()
        {
            let Some(log) = logs.get_mut(&entry.log) else {
                // The log was deleted while its mark waited.
                continue;
            };
            debug_assert!(
                entry.last < log.segment_upto.max(log.cut.reach),
                "a mark covers only durable offsets"
            );
            self.builder.seg_durable(&entry);
            added += 1;
            if log.mark_file != Some(key) {
                log.mark_file = Some(key);
                self.files.get_mut(key).marked.push(entry.log);
            }
        }
        added > 0
    }

    /// Starts the timer for a mark group if a durability mark or a cross mark is outstanding.
    pub(super) fn schedule_mark_group(&mut self, now: Instant, manifest: CrossMark) {
        debug_assert!(
            self.inflight.is_empty(),
            "only an idle journal needs a mark group"
        );
        let idle = if self.wants_mark() {
            MARK_AFTER
        } else if manifest > self.manifest_mark && self.active.is_some() {
            CROSS_MARK_AFTER
        } else {
            // Everything durable is marked.
            return;
        };
        let due = now.after(idle);
        self.mark_at = Some(self.mark_at.map_or(due, |at| at.min(due)));
    }

    /// Cancels a mark group that would carry only a cross mark.
    pub(super) fn cancel_mark_group(&mut self) {
        if !self.wants_mark() {
            (self.mark_at, self.is_mark_due) = (None, false);
        }
    }

    /// Whether durable data is newer than every mark that is written or in flight.
    fn wants_mark(&self) -> bool {
        debug_assert!(
            self.marked_seq <= self.durable_seq,
            "a mark covers only durable groups"
        );
        self.data_seq > self.marked_seq || !self.marks.is_empty()
    }
}
