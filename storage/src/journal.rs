//! The journal of one core: one write makes the small appends of all its logs durable.
//!
//! Owns: sequence numbers, groups in flight, journal files and durability marks.
//! Never: writes a segment, or writes a block of a live file twice (I1).
//! Invariants: `durable_seq` passes a group only when that group and all earlier ones are durable (I3).
//! Source: docs/design/storage.md#layout, docs/design/storage.md#invariants, docs/design/recovery.md#verdicts.

mod commit;
pub(crate) mod drain;
mod ends;
pub(crate) mod files;
mod marks;

use std::collections::{BTreeMap, VecDeque};

use model::ids::ShardId;
use model::invariant;
use model::limits::GROUPS_INFLIGHT_MAX;
use model::offset::Offset;
use model::time::Instant;
use model::wire::Writer;

use crate::config::StoreConfig;
use crate::format::Uid;
use crate::format::frame::{CrossMark, lineage_tag};
use crate::format::journal::{GroupBuilder, SegDurableEntry};
use crate::format::manifest::Record;
use crate::ids::{FileKey, LogId};
use crate::log::state::Log;
use crate::manifest::Manifest;
use crate::shared::Shared;
use ends::RecentEnds;
use files::Files;

/// A group in flight.
#[derive(Debug)]
struct JournalGroup {
    seq: u64,
    /// The logs with batches in the group.
    touched: Vec<LogId>,
    is_done: bool,
}

/// The journal. `commit` builds groups, `marks` decides on durability marks, `files` rotates files and `drain` empties them.
#[derive(Debug)]
pub(crate) struct Journal {
    shard: ShardId,
    file_bytes: u64,
    first_file_bytes: u64,
    /// Identifies this process start in every group.
    lineage: Uid,
    next_seq: u64,
    /// Every group up to this one is durable.
    durable_seq: u64,
    /// The durability mark in the newest group written.
    marked_seq: u64,
    /// The newest durable group with batches. Only such a group needs a mark.
    data_seq: u64,
    prev_hash: u64,
    /// The cross mark in the newest group written.
    manifest_mark: CrossMark,
    recent: RecentEnds,
    inflight: VecDeque<JournalGroup>,
    /// The logs of groups that became durable, until the store advances them.
    released: VecDeque<Vec<LogId>>,
    /// Segment marks that wait for the next group.
    marks: VecDeque<SegDurableEntry>,
    /// When a mark group is due, unless another group is written first.
    mark_at: Option<Instant>,
    is_mark_due: bool,
    files: Files,
    /// The file that receives groups.
    active: Option<FileKey>,
    next_number: u64,
    /// The lineage, uid and number of each file of earlier starts.
    old_files: Vec<(Uid, Uid, u64)>,
    /// Logs with batches that are durable only in `old_files`, and the end of those batches.
    carried: BTreeMap<LogId, Offset>,
    /// Bytes written for which no log was drained yet.
    drain_debt: u64,
    builder: GroupBuilder,
    header: Writer,
    /// Empty lists, kept to avoid an allocation per group.
    spare_lists: Vec<Vec<LogId>>,
}

impl Journal {
    /// Creates the empty journal of a new process start.
    pub(crate) fn new(config: &StoreConfig, lineage: Uid, old_files: Vec<(Uid, Uid, u64)>) -> Self {
        assert!(
            config.journal_bytes.is_multiple_of(4_096),
            "journal files are whole blocks"
        );
        assert!(
            config.journal_first_bytes.is_multiple_of(4_096),
            "the first journal file is whole blocks"
        );
        Self {
            shard: config.shard,
            file_bytes: config.journal_bytes,
            first_file_bytes: config.journal_first_bytes,
            lineage,
            next_seq: 1,
            durable_seq: 0,
            marked_seq: 0,
            data_seq: 0,
            prev_hash: 0,
            manifest_mark: CrossMark::default(),
            recent: RecentEnds::default(),
            inflight: VecDeque::new(),
            released: VecDeque::new(),
            marks: VecDeque::new(),
            mark_at: None,
            is_mark_due: false,
            files: Files::default(),
            active: None,
            next_number: 0,
            old_files,
            carried: BTreeMap::new(),
            drain_debt: 0,
            builder: GroupBuilder::default(),
            header: Writer::default(),
            spare_lists: Vec::new(),
        }
    }

    /// Keeps the files of earlier starts until the recovered write buffer of this log is durable again.
    pub(crate) fn carry_log(&mut self, log: &Log) {
        assert!(
            self.next_seq == 1,
            "logs are carried over before the first group"
        );
        if log.unflushed_bytes > 0 {
            self.carried.insert(log.id, log.log_end);
        }
    }

    /// Writes as many groups as may be in flight.
    pub(crate) fn close_round(&mut self, shared: &mut Shared, now: Instant) {
        self.prepare_files(shared);
        if shared.is_stopping {
            self.cancel_mark_group();
        }
        while self.inflight.len() < GROUPS_INFLIGHT_MAX
            && (shared.schedule.first_dirty().is_some() || self.is_mark_due)
        {
            if !self.try_write_group(shared) {
                break;
            }
        }
        if self.inflight.is_empty() && !self.is_mark_due {
            self.schedule_mark_group(now, shared.manifest.newest_record());
        }
    }

    /// Handles the completed write of group `seq`. The caller then drains [`Self::poll_released`].
    pub(crate) fn handle_group_written(&mut self, manifest: &mut Manifest, seq: u64) {
        debug_assert!(
            self.released.is_empty(),
            "the store advanced the logs of earlier groups"
        );
        let Some(group) = self.inflight.iter_mut().find(|group| group.seq == seq) else {
            invariant!("a completed journal group was in flight")
        };
        debug_assert!(!group.is_done, "a journal group completes once");
        group.is_done = true;
        // Writes complete in any order, but recovery stops at the first gap (I3).
        while let Some(group) = self.inflight.pop_front_if(|group| group.is_done) {
            assert!(
                group.seq == self.durable_seq + 1,
                "groups become durable in order"
            );
            self.durable_seq = group.seq;
            if !group.touched.is_empty() {
                self.data_seq = group.seq;
            }
            self.released.push_back(group.touched);
        }
        let mark = CrossMark {
            of: lineage_tag(&self.lineage),
            through: self.durable_seq,
        };
        manifest.note_journal(mark, self.data_seq);
    }

    /// The logs of the next group that became durable. The caller returns the list with [`Self::recycle_list`].
    pub(crate) fn poll_released(&mut self) -> Option<Vec<LogId>> {
        self.released.pop_front()
    }

    pub(crate) fn recycle_list(&mut self, list: Vec<LogId>) {
        debug_assert!(list.is_empty(), "every log of a group was advanced");
        if self.spare_lists.len() < 2 * GROUPS_INFLIGHT_MAX {
            self.spare_lists.push(list);
        }
    }

    /// Every group up to this one is durable.
    pub(crate) fn durable_seq(&self) -> u64 {
        debug_assert!(
            self.durable_seq + self.inflight.len() as u64 + 1 == self.next_seq,
            "every group is durable or in flight"
        );
        self.durable_seq
    }

    /// Notes that the offsets of a log below `upto` no longer depend on the files of earlier starts.
    pub(crate) fn release_carried(&mut self, id: LogId, upto: Offset) {
        if self.carried.get(&id).is_some_and(|end| *end <= upto) {
            self.carried.remove(&id);
        }
    }

    /// Notes the new end of a log that was cut.
    pub(crate) fn note_cut(&mut self, log: &Log) {
        assert!(
            !self.carried.contains_key(&log.id),
            "a cut waits until recovered batches are written again"
        );
        self.recent.lower_ends(log.id, log.log_end);
    }

    /// Retires all files once every segment is sealed. Returns the clean marker when no file is left.
    pub(crate) fn try_finish(&mut self, shared: &mut Shared) -> Option<Record> {
        assert!(
            shared.is_stopping,
            "the journal finishes only in an orderly stop"
        );
        assert!(
            self.active.is_none(),
            "a finishing journal accepts no groups"
        );
        if !self.inflight.is_empty() {
            return None;
        }
        // Sealed segments need no marks, so no file has to wait for one.
        self.marks.clear();
        self.bind_retirement(self.durable_seq);
        self.retire_old_files(&mut shared.manifest);
        self.retire_files(shared);
        while let Some(key) = self.files.spare() {
            self.remove_file(&mut shared.outbox, key);
        }
        (self.file_count() == 0).then_some(Record::CleanStop {
            lineage: self.lineage,
        })
    }
}
