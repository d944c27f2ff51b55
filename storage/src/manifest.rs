//! The manifest of one core: records in order, one group in flight, a new generation when it is full.
//!
//! Owns: record numbers, the follow-ups of durable records, and the manifest files.
//! Never: interprets a record.
//! Invariants: follow-ups run in record order, each after its record is durable. A new generation is complete before the
//! old one gets `Switched`, and takes records only after that. An idle manifest ends with one mark group.
//! Source: docs/design/storage.md#layout, docs/design/storage.md#invariants (I5 to I8), docs/design/recovery.md#verdicts.

mod replica;

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use model::ids::ShardId;
use model::invariant;
use model::limits::BLOCK_BYTES;
use model::offset::Offset;
use model::time::Instant;
use model::wire::Writer;

use crate::buffers::Pieces;
use crate::format::frame::{CrossMark, Frame};
use crate::format::layout::manifest_path;
use crate::format::manifest::{
    FLAG_CHECKPOINT_END, GROUP_RECORDS_MAX, GroupWriter, ManifestHeader, RECORD_BYTES_MAX, Record,
};
use crate::format::{Uid, round_up};
use crate::ids::{FileKey, LogId, SegmentAt};
use crate::io::FileOp;
use crate::io::outbox::{Outbox, Purpose};

/// The idle time after which the journal or the manifest writes a mark group.
pub(crate) const MARK_AFTER: Duration = Duration::from_millis(5);

/// The idle time after which an outstanding cross mark gets a group of its own.
pub(crate) const CROSS_MARK_AFTER: Duration = Duration::from_secs(1);

/// The maximum number of records that must be in one group. A file with room for any record has room for this many.
const JOINED_MAX: u64 = BLOCK / RECORD_BYTES_MAX;

/// One block.
const BLOCK: u64 = BLOCK_BYTES as u64;

/// The follow-up of a record, which runs when the record is durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Then {
    /// Groups may be written to the segment.
    SegmentReady(SegmentAt, FileKey),
    /// Groups may be written to the journal file.
    JournalActive(FileKey),
    /// The journal file is free.
    JournalRetired(FileKey),
    /// Readers see the new log start.
    LogStart(LogId, Offset),
    /// These files are removed (I6).
    Remove(Vec<String>),
    /// The zeros after the end of a sealed segment are trimmed.
    Trim(SegmentAt),
    /// The cut of the log is complete.
    Cut(LogId),
    /// The orderly stop is complete.
    Stopped,
}

/// The file that takes records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ManifestFile {
    pub(crate) key: FileKey,
    pub(crate) uid: Uid,
    pub(crate) generation: u64,
    pub(crate) len: u64,
    /// The position of the next group.
    pub(crate) position: u64,
    pub(crate) next_seq: u64,
    pub(crate) durable_seq: u64,
    /// Newest durable group with records.
    pub(crate) record_seq: u64,
    /// The durability mark in the newest group written.
    pub(crate) marked_seq: u64,
    pub(crate) prev_hash: u64,
}

impl ManifestFile {
    /// Whether no mark, written or in flight, covers the newest records.
    fn wants_mark_group(&self) -> bool {
        debug_assert!(
            self.record_seq <= self.durable_seq,
            "only durable records ask for a mark"
        );
        self.record_seq > self.marked_seq
    }

    /// Bytes for groups, leaving room for the last record, which names the next generation.
    fn room(&self) -> u64 {
        self.len.saturating_sub(self.position + BLOCK)
    }

    /// Encodes the next group and advances the position. Returns the group's position and length.
    fn encode<'a>(
        &mut self,
        writer: &mut GroupWriter,
        records: impl Iterator<Item = &'a Record>,
        (flags, cross_mark): (u32, CrossMark),
    ) -> (u64, u32) {
        let frame = Frame {
            lineage: self.uid,
            seq: self.next_seq,
            block: self.position / BLOCK,
            durable_through: self.durable_seq,
            prev_hash: self.prev_hash,
            count: 0,
            body_len: 0,
            flags,
            cross_mark,
        };
        let (len, hash) = writer.write(frame, records);
        let position = self.position;
        self.position += u64::from(len);
        assert!(
            self.position <= self.len,
            "groups stay inside the zeroed file"
        );
        self.next_seq += 1;
        self.prev_hash = hash;
        self.marked_seq = self.durable_seq;
        (position, len)
    }
}

/// The state of the next generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Successor {
    /// None is needed.
    None,
    /// The file is being created.
    Creating(ManifestFile),
    /// The file is ready for a checkpoint.
    Created(ManifestFile),
    /// Header and checkpoint are being written.
    Filling(ManifestFile),
    /// The `Switched` record is being written to the current file.
    Switching(ManifestFile),
}

/// The manifest.
#[derive(Debug)]
pub(crate) struct Manifest {
    shard: ShardId,
    bytes_min: u64,
    file: ManifestFile,
    /// Whether the shell has it open.
    is_open: bool,
    successor: Successor,
    queue: VecDeque<Record>,
    /// The numbers of the queued records that must be in one group with the next record.
    joined: VecDeque<Range<u64>>,
    /// Number of the newest record ever queued; records count from 1.
    newest_record: u64,
    durable_record: u64,
    /// Records covered by the write in flight.
    inflight_record: Option<u64>,
    /// When a mark group is due.
    mark_at: Option<Instant>,
    is_mark_due: bool,
    thens: VecDeque<(u64, Then)>,
    ready: VecDeque<Then>,
    /// Generations up to this one were tried: a path is never used twice.
    tried: u64,
    /// Whether the store stops: no file is prepared any more.
    is_stopping: bool,
    /// The durable end of the journal.
    journal: CrossMark,
    /// Its newest durable group with data.
    journal_data_seq: u64,
    /// The journal sequence in the newest cross mark.
    journal_marked: u64,
    /// The encoder of groups.
    writer: GroupWriter,
}

impl Manifest {
    /// Continues the manifest in `file`, which recovery wrote and the shell is opening.
    pub(crate) fn new(shard: ShardId, bytes_min: u64, file: ManifestFile) -> Self {
        assert!(
            file.position.is_multiple_of(BLOCK),
            "the next group starts on a block"
        );
        assert!(
            file.durable_seq + 1 == file.next_seq,
            "recovery leaves no group in flight"
        );
        Self {
            shard,
            bytes_min: bytes_min.max(4 * BLOCK),
            file,
            is_open: false,
            successor: Successor::None,
            queue: VecDeque::new(),
            joined: VecDeque::new(),
            newest_record: 0,
            durable_record: 0,
            inflight_record: None,
            mark_at: None,
            is_mark_due: false,
            thens: VecDeque::new(),
            ready: VecDeque::new(),
            tried: file.generation,
            is_stopping: false,
            journal: CrossMark::default(),
            journal_data_seq: 0,
            journal_marked: 0,
            writer: GroupWriter::default(),
        }
    }

    /// Queues a record. Returns its number.
    pub(crate) fn push(&mut self, record: Record) -> u64 {
        debug_assert!(
            !matches!(record, Record::Switched { .. }),
            "only the manifest itself ends a generation"
        );
        self.queue.push_back(record);
        self.newest_record += 1;
        self.newest_record
    }

    /// Queues a record with a follow-up. Returns the record's number.
    pub(crate) fn push_then(&mut self, record: Record, then: Then) -> u64 {
        let number = self.push(record);
        self.then(then);
        number
    }

    /// Adds a follow-up to the record that was just queued.
    pub(crate) fn then(&mut self, then: Then) {
        assert!(
            !self.queue.is_empty(),
            "a follow-up waits for a queued record"
        );
        self.thens.push_back((self.newest_record, then));
    }

    /// Keeps the queued records from number `first` on in one group, so that a crash leaves all of them or none.
    pub(crate) fn join_from(&mut self, first: u64) {
        assert!(
            self.newest_record - first < JOINED_MAX,
            "joined records fit any group"
        );
        self.joined.push_back(first..self.newest_record);
    }

    /// Every record up to this number is durable.
    pub(crate) fn durable_record(&self) -> u64 {
        debug_assert!(
            self.durable_record <= self.newest_record,
            "only a queued record becomes durable"
        );
        self.durable_record
    }

    /// The durable end of the manifest, for the cross mark in journal groups.
    pub(crate) fn cross_mark(&self) -> CrossMark {
        CrossMark {
            of: self.file.generation,
            through: self.file.durable_seq,
        }
    }

    /// The newest durable group with records. It is empty during a stop.
    pub(crate) fn newest_record(&self) -> CrossMark {
        match self.is_stopping {
            true => CrossMark::default(),
            false => CrossMark {
                of: self.file.generation,
                through: self.file.record_seq,
            },
        }
    }

    /// Records the durable end of the journal and its newest durable group with batches.
    pub(crate) fn note_journal(&mut self, journal: CrossMark, data_seq: u64) {
        debug_assert!(
            data_seq <= journal.through,
            "only a durable group asks for a cross mark"
        );
        debug_assert!(
            journal.through >= self.journal.through,
            "the durable end of the journal only rises"
        );
        (self.journal, self.journal_data_seq) = (journal, data_seq);
    }

    /// The cross mark for the next group. It is empty during a stop, because journal files then retire in any order.
    fn next_cross_mark(&mut self) -> CrossMark {
        let is_marked = !self.is_stopping;
        self.journal_marked = self.journal.through;
        if is_marked {
            self.journal
        } else {
            CrossMark::default()
        }
    }

    /// Whether the journal has advanced enough to need a group for the cross mark alone.
    fn wants_cross_mark(&self) -> bool {
        let is_marked = self.journal_data_seq <= self.journal_marked || self.is_stopping;
        !is_marked && self.may_write() && self.queue.is_empty() && !self.is_filling_up()
    }

    /// Stops preparing files and writing cross marks.
    pub(crate) fn begin_stop(&mut self) {
        assert!(!self.is_stopping, "a stop begins once");
        self.is_stopping = true;
    }

    /// Makes a needed mark group due without waiting for its timer.
    pub(crate) fn hasten_mark_group(&mut self) {
        debug_assert!(self.is_stopping, "only a stop skips the idle time");
        self.is_mark_due = true;
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.mark_at
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        self.is_mark_due |= self.mark_at.take_if(|due| *due <= now).is_some();
    }

    /// Next follow-up that is due.
    pub(crate) fn poll_ready(&mut self) -> Option<Then> {
        debug_assert!(
            self.thens
                .front()
                .is_none_or(|(after, _)| *after > self.durable_record),
            "no due follow-up is left waiting"
        );
        self.ready.pop_front()
    }

    /// Whether a checkpoint of everything is to be taken now, with [`Self::write_checkpoint`].
    pub(crate) fn wants_checkpoint(&self) -> bool {
        matches!(self.successor, Successor::Created(_))
            && self.is_filling_up()
            && self.is_open
            && self.inflight_record.is_none()
    }

    /// Writes a group of queued records if the file can take one.
    pub(crate) fn write_queued(&mut self, outbox: &mut Outbox) {
        if self.may_write() {
            self.write_group(outbox);
        }
    }

    /// Whether the current file may take a group.
    fn may_write(&self) -> bool {
        let is_present = matches!(
            self.successor,
            Successor::None | Successor::Creating(_) | Successor::Created(_)
        );
        is_present && self.is_open && self.inflight_record.is_none()
    }

    /// Whether the newest records need a mark group, and one can be written.
    pub(crate) fn wants_mark_group(&self) -> bool {
        let is_quiet = self.may_write() && self.queue.is_empty();
        is_quiet && self.file.wants_mark_group() && self.file.room() >= BLOCK
    }

    /// Writes a mark group if one is due, or starts its timer.
    pub(crate) fn schedule_mark_group(&mut self, outbox: &mut Outbox, now: Instant) {
        let idle = match (self.wants_mark_group(), self.wants_cross_mark()) {
            (true, _) => MARK_AFTER,
            (false, true) => CROSS_MARK_AFTER,
            (false, false) => {
                (self.mark_at, self.is_mark_due) = (None, false);
                return;
            }
        };
        if self.is_mark_due {
            self.is_mark_due = false;
            self.inflight_record = Some(self.durable_record);
            self.write_records(outbox, 0);
        } else {
            let due = now.after(idle);
            self.mark_at = Some(self.mark_at.map_or(due, |at| at.min(due)));
        }
    }

    /// Whether [`Self::create_successor`] should be called. One file is always kept in reserve, because freeing space on a
    /// full device needs records.
    pub(crate) fn wants_successor(&self) -> bool {
        let is_wanted = !self.is_stopping || self.is_filling_up();
        self.successor == Successor::None && self.is_open && is_wanted
    }

    fn is_filling_up(&self) -> bool {
        self.file.room() < self.file.len / 4
    }

    /// Creates the next generation's file, sized for a checkpoint of `records_now` records.
    pub(crate) fn create_successor(&mut self, outbox: &mut Outbox, uid: Uid, records_now: u64) {
        assert!(
            self.successor == Successor::None,
            "one successor is prepared at a time"
        );
        let needed = 4 * (records_now * RECORD_BYTES_MAX + 4 * BLOCK);
        let len = needed.max(self.bytes_min).next_multiple_of(BLOCK);
        let generation = self.tried + 1;
        assert!(
            generation > self.file.generation,
            "recovery chooses the highest generation"
        );
        self.tried = generation;
        let key = outbox.file_key();
        let file = ManifestFile {
            key,
            uid,
            generation,
            len,
            position: BLOCK,
            next_seq: 1,
            durable_seq: 0,
            record_seq: 0,
            marked_seq: 0,
            prev_hash: 0,
        };
        self.successor = Successor::Creating(file);
        let path = manifest_path(self.shard, generation);
        outbox.file(
            Purpose::ManifestCreate(key),
            FileOp::Create {
                file: key,
                path,
                len,
                // The header is written with the checkpoint.
                head: Bytes::new(),
            },
        );
    }

    /// The number of records that fit into the next group.
    fn fitting_records(&self) -> usize {
        let fitting = self.file.room().saturating_sub(BLOCK) / RECORD_BYTES_MAX;
        usize::try_from(fitting).map_or(GROUP_RECORDS_MAX, |count| count.min(GROUP_RECORDS_MAX))
    }

    /// Whether records wait for a new file and none is being prepared.
    pub(crate) fn is_stuck(&self) -> bool {
        let is_waiting = !self.queue.is_empty() && self.fitting_records() == 0;
        is_waiting && self.may_write() && self.successor == Successor::None
    }

    fn write_group(&mut self, outbox: &mut Outbox) {
        debug_assert!(
            self.inflight_record.is_none(),
            "one manifest group is in flight at a time"
        );
        let mut count = self.queue.len().min(self.fitting_records());
        if count == 0 {
            return;
        }
        while self
            .joined
            .iter()
            .any(|joined| joined.contains(&(self.durable_record + count as u64)))
        {
            count -= 1;
        }
        assert!(count > 0, "joined records fit any group");
        self.write_records(outbox, count);
        let waiting = u64::try_from(self.queue.len()).unwrap_or(u64::MAX);
        self.inflight_record = Some(self.newest_record - waiting);
    }

    /// Writes the `count` oldest records as one group.
    fn write_records(&mut self, outbox: &mut Outbox, count: usize) {
        let cross_mark = self.next_cross_mark();
        let records = self.queue.iter().take(count);
        let (position, len) = self.file.encode(&mut self.writer, records, (0, cross_mark));
        self.queue.drain(..count);
        self.issue_group(outbox, position, len);
        assert!(
            self.file.position + BLOCK <= self.file.len,
            "a block stays free for the `Switched` record"
        );
    }

    /// Writes the encoded group to the current file.
    fn issue_group(&self, outbox: &mut Outbox, position: u64, len: u32) {
        assert!(
            self.is_open,
            "the manifest is written only after it was opened"
        );
        let group = outbox.draft(&self.writer.parts());
        let place = (self.file.key, position);
        outbox.write(
            Purpose::ManifestGroup,
            place,
            Pieces::from_iter([group]),
            len,
        );
    }

    /// Handles the opening of the file that recovery wrote.
    pub(crate) fn handle_opened(&mut self) {
        assert!(!self.is_open, "the manifest is opened once");
        self.is_open = true;
    }

    /// Handles the creation of the next generation's file.
    pub(crate) fn handle_file_created(&mut self) {
        let Successor::Creating(file) = self.successor else {
            invariant!("a created manifest file was requested")
        };
        self.successor = Successor::Created(file);
    }

    /// The next generation's file could not be created; it is tried again when there is room.
    pub(crate) fn handle_create_failed(&mut self, outbox: &mut Outbox) {
        let Successor::Creating(file) = self.successor else {
            invariant!("a failed manifest file was requested")
        };
        outbox.remove_file(manifest_path(self.shard, file.generation));
        self.successor = Successor::None;
    }

    /// Removes the next generation's file, which was not needed.
    pub(crate) fn drop_successor(&mut self, outbox: &mut Outbox) {
        if let Successor::Created(file) = self.successor {
            self.abandon_successor(outbox, file);
        }
    }

    fn abandon_successor(&mut self, outbox: &mut Outbox, file: ManifestFile) {
        assert!(
            file.key != self.file.key,
            "the current manifest is never abandoned"
        );
        outbox.close_file(file.key);
        let path = manifest_path(self.shard, file.generation);
        outbox.remove_file(path);
        self.successor = Successor::None;
    }

    /// Writes the header and checkpoint of the next generation. The checkpoint describes the current state, so it replaces
    /// the queued records.
    pub(crate) fn write_checkpoint(&mut self, outbox: &mut Outbox, checkpoint: &[Record]) {
        assert!(
            self.inflight_record.is_none(),
            "a checkpoint does not overtake a group"
        );
        let Successor::Created(mut file) = self.successor else {
            invariant!("a checkpoint goes to a created file")
        };
        let needed = u64::try_from(checkpoint.len()).unwrap_or(u64::MAX) * RECORD_BYTES_MAX;
        if 2 * needed + 4 * BLOCK > file.len {
            // The state has grown since the file was created, so a larger file is needed.
            return self.abandon_successor(outbox, file);
        }
        let header = ManifestHeader {
            uid: file.uid,
            generation: file.generation,
            shard: self.shard,
        };
        let groups = checkpoint.len().div_ceil(GROUP_RECORDS_MAX).max(1);
        let len = usize::try_from(needed).unwrap_or(usize::MAX);
        let mut whole = Writer::with_capacity(len + (1 + groups) * BLOCK_BYTES);
        header.encode_into(&mut whole);
        let cross_mark = self.next_cross_mark();
        for number in 0..groups {
            let rest = checkpoint.get(number * GROUP_RECORDS_MAX..).unwrap_or(&[]);
            let records = rest.get(..rest.len().min(GROUP_RECORDS_MAX)).unwrap_or(&[]);
            let is_last = number + 1 == groups;
            let flags = if is_last { FLAG_CHECKPOINT_END } else { 0 };
            file.encode(&mut self.writer, records.iter(), (flags, cross_mark));
            for part in self.writer.parts() {
                whole.raw(part);
            }
            // The next group starts on a block.
            whole.pad_to(round_up(whole.len()));
        }
        assert!(
            whole.len() as u64 == file.position,
            "the groups of a checkpoint are where their headers say"
        );
        self.queue.clear();
        self.inflight_record = Some(self.newest_record);
        self.successor = Successor::Filling(file);
        let len = u32::try_from(file.position).unwrap_or(u32::MAX);
        let pieces = Pieces::from_iter([outbox.draft(&[whole.as_slice()])]);
        outbox.write(Purpose::ManifestHead(file.key), (file.key, 0), pieces, len);
    }

    /// Writes `Switched` to the current file now that the checkpoint of its successor is durable.
    pub(crate) fn handle_checkpoint_written(&mut self, outbox: &mut Outbox) {
        assert!(
            self.inflight_record.is_some(),
            "a checkpoint counts only after `Switched`"
        );
        let Successor::Filling(mut next) = self.successor else {
            invariant!("a completed checkpoint was in flight")
        };
        // The end flag proves that the checkpoint is complete, so it needs no mark group.
        next.durable_seq = next.next_seq - 1;
        let cross_mark = self.next_cross_mark();
        let record = Record::Switched {
            generation: next.generation,
        };
        let records = std::iter::once(&record);
        let (position, len) = self.file.encode(&mut self.writer, records, (0, cross_mark));
        self.issue_group(outbox, position, len);
        self.successor = Successor::Switching(next);
    }

    /// Handles the completed write of a group.
    pub(crate) fn handle_group_written(&mut self, outbox: &mut Outbox) {
        if let Successor::Switching(next) = self.successor {
            assert!(
                next.durable_seq > 0,
                "the old generation is removed only after the new one is durable"
            );
            let old = std::mem::replace(&mut self.file, next);
            outbox.close_file(old.key);
            let path = manifest_path(self.shard, old.generation);
            outbox.remove_file(path);
            self.successor = Successor::None;
        } else {
            let is_mark_group = self.inflight_record == Some(self.durable_record);
            self.file.durable_seq = self.file.next_seq - 1;
            if !is_mark_group {
                self.file.record_seq = self.file.durable_seq;
            }
        }
        self.finish_write();
    }

    fn finish_write(&mut self) {
        let Some(number) = self.inflight_record.take() else {
            invariant!("a completed manifest group was in flight")
        };
        assert!(
            number >= self.durable_record,
            "records become durable in order"
        );
        self.durable_record = number;
        self.joined.retain(|joined| joined.end > number);
        while let Some((_, then)) = self.thens.pop_front_if(|(after, _)| *after <= number) {
            self.ready.push_back(then);
        }
        debug_assert!(
            self.durable_record + self.queue.len() as u64 == self.newest_record,
            "every record is durable or queued"
        );
    }
}
