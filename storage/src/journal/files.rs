//! The life cycle of journal files: create, activate, fill, retire, reuse.
//!
//! Owns: the phase of each file and the count of logs that pin it.
//! Never: reuses or removes a file that the manifest still names (I6).
//! Invariants: a file retires only when segments hold all its batches and later files repeat its segment marks.
//! Source: docs/design/storage.md#layout, docs/design/storage.md#invariants.

use std::collections::BTreeMap;

use bytes::Bytes;
use model::limits::BLOCK_BYTES;
use model::offset::Offset;
use model::{invariant, transitions};
use smallvec::SmallVec;

use super::Journal;
use crate::buffers::Pieces;
use crate::format::journal::JournalHeader;
use crate::format::layout::journal_path;
use crate::format::manifest::Record;
use crate::format::{FLAG_END_KEPT, Uid};
use crate::ids::{FileKey, LogId};
use crate::io::FileOp;
use crate::io::outbox::{Outbox, Purpose};
use crate::log::state::{JournalRef, Log};
use crate::manifest::{Manifest, Then};
use crate::shared::Shared;

/// One block. The header takes the first block of a file.
const BLOCK: u64 = BLOCK_BYTES as u64;

/// The maximum number of journal files. At the limit, groups wait until write buffers are flushed.
pub(crate) const FILES_MAX: usize = 16;

/// The number of retired files kept for reuse. One is too few: a file often retires just after the next was created.
const SPARES_MAX: usize = 2;

/// The value of `retire_after` while the file's segment marks wait for a group.
const UNBOUND: u64 = u64::MAX;

transitions! {
    /// The life cycle of a journal file.
    pub enum FilePhase {
        /// The file is being created and zeroed.
        Creating => [Spare],
        /// The file is ready for use.
        Spare => [Heading],
        /// Its header is being written.
        Heading => [Registering],
        /// Its manifest record is being written (I5).
        Registering => [Active],
        /// The file receives groups.
        Active => [Full],
        /// The file receives no more groups, but recovery still needs it.
        Full => [Retiring],
        /// The record that removes it from the manifest is being written.
        Retiring => [Spare],
    }
}

/// One journal file.
#[derive(Debug)]
pub(super) struct JournalFile {
    pub(super) key: FileKey,
    uid: Uid,
    /// Its number in the lineage, assigned with its header.
    pub(super) number: u64,
    pub(super) phase: FilePhase,
    pub(super) len: u64,
    /// The position of the next group.
    pub(super) position: u64,
    /// The number of logs with batches here that no segment holds yet.
    pub(super) pins: usize,
    /// All logs with batches here.
    pub(super) logs: Vec<LogId>,
    /// How many of `logs` were asked to flush.
    pub(super) drained: usize,
    /// The logs with a segment mark here.
    pub(super) marked: Vec<LogId>,
    /// The group that must be durable before the file may retire.
    retire_after: u64,
}

/// The files of the current lineage.
#[derive(Debug, Default)]
pub(super) struct Files(BTreeMap<FileKey, JournalFile>);

impl JournalFile {
    /// The bytes left for groups. The last block stays unused, so recovery can recognise a truncated file.
    pub(super) fn room(&self) -> u64 {
        debug_assert!(self.position >= BLOCK, "groups never overwrite the header");
        self.len.saturating_sub(self.position + BLOCK)
    }
}

impl Files {
    pub(super) fn get_mut(&mut self, key: FileKey) -> &mut JournalFile {
        self.0
            .get_mut(&key)
            .unwrap_or_else(|| invariant!("a journal file outlives its pins, writes and records"))
    }

    pub(super) fn in_phase(&self, phase: FilePhase) -> impl Iterator<Item = &JournalFile> {
        self.0.values().filter(move |file| file.phase == phase)
    }

    pub(super) fn spare(&self) -> Option<FileKey> {
        self.in_phase(FilePhase::Spare).next().map(|file| file.key)
    }

    /// Whether a successor of the active file exists or is being prepared.
    pub(super) fn has_next(&self) -> bool {
        self.0.values().any(|file| match file.phase {
            FilePhase::Creating
            | FilePhase::Spare
            | FilePhase::Heading
            | FilePhase::Registering => true,
            FilePhase::Active | FilePhase::Full | FilePhase::Retiring => false,
        })
    }
}

impl Journal {
    pub(super) fn active_file(&self) -> Option<&JournalFile> {
        let Some(file) = self.files.0.get(&self.active?) else {
            invariant!("the active journal file exists")
        };
        debug_assert!(
            file.phase == FilePhase::Active,
            "the key and the phase of the active file agree"
        );
        Some(file)
    }

    /// Prepares the next file once the active one is half full. Drains full files if there will be no next one.
    pub(super) fn prepare_files(&mut self, shared: &mut Shared) {
        if self
            .active_file()
            .is_some_and(|file| file.position * 2 <= file.len)
        {
            return;
        }
        if !shared.is_stopping {
            if self.files.0.len() < FILES_MAX
                && !self.files.has_next()
                && shared.space.may_allocate()
            {
                self.create_file(shared);
            }
            if self.active.is_none() {
                self.switch_file(&mut shared.outbox);
            }
        }
        self.drain_if_short(shared);
    }

    fn create_file(&mut self, shared: &mut Shared) {
        let (key, uid) = (shared.outbox.file_key(), shared.prng.bytes16());
        let is_first = self.files.0.is_empty() && self.next_number == 0;
        let len = if is_first {
            self.first_file_bytes
        } else {
            self.file_bytes
        };
        // The lists start as large as the largest so far, so that writing groups does not allocate.
        let logs = self.files.0.values().map(|file| file.logs.len());
        let logs = logs.max().unwrap_or(0);
        let file = JournalFile {
            key,
            uid,
            number: 0,
            phase: FilePhase::Creating,
            len,
            position: BLOCK,
            pins: 0,
            logs: Vec::with_capacity(logs),
            drained: 0,
            marked: Vec::with_capacity(logs),
            retire_after: 0,
        };
        self.files.0.insert(key, file);
        assert!(
            self.files.0.len() <= FILES_MAX,
            "the number of journal files is bounded"
        );
        let create = FileOp::Create {
            file: key,
            path: journal_path(self.shard, &uid),
            len,
            // The header holds the first sequence number, which is not known yet.
            head: Bytes::new(),
        };
        shared.outbox.file(Purpose::JournalCreate(key), create);
    }

    pub(crate) fn handle_file_created(&mut self, key: FileKey) {
        self.files.get_mut(key).phase.become_next(FilePhase::Spare);
    }

    /// Removes the remains of a file that did not fit on the device.
    pub(crate) fn handle_create_failed(&mut self, outbox: &mut Outbox, key: FileKey) {
        let file = self.files.get_mut(key);
        assert!(
            file.phase == FilePhase::Creating,
            "a file that failed to be created holds no groups"
        );
        outbox.remove_file(journal_path(self.shard, &file.uid));
        self.files.0.remove(&key);
    }

    /// Ends the active file and writes the header of a spare.
    pub(super) fn switch_file(&mut self, outbox: &mut Outbox) {
        let is_switching =
            |file: &JournalFile| matches!(file.phase, FilePhase::Heading | FilePhase::Registering);
        if self.files.0.values().any(is_switching) {
            return;
        }
        let Some(key) = self.files.spare() else {
            // The spare may still be in creation, or the device is full. A later round tries again.
            return;
        };
        self.end_active_file();
        let file = self.files.get_mut(key);
        assert!(file.position == BLOCK, "a spare is written from its start");
        assert!(
            file.pins == 0,
            "no log needs the old contents of a spare (I1)"
        );
        file.phase.become_next(FilePhase::Heading);
        file.number = self.next_number;
        self.next_number += 1;
        let header = JournalHeader {
            lineage: self.lineage,
            file: file.uid,
            number: file.number,
            first_seq: self.next_seq,
            shard: self.shard,
            flags: FLAG_END_KEPT,
        };
        header.encode_into(&mut self.header);
        let pieces = Pieces::from_iter([outbox.draft(&[self.header.as_slice()])]);
        outbox.write(Purpose::JournalHead(key), (key, 0), pieces, 4_096);
    }

    /// Stops writing to the active file, if there is one.
    pub(crate) fn end_active_file(&mut self) {
        if let Some(key) = self.active.take() {
            let file = self.files.get_mut(key);
            file.phase.become_next(FilePhase::Full);
            file.retire_after = self.next_seq - 1;
        }
    }

    /// Adds a file to the manifest now that its header is durable (I5).
    pub(crate) fn handle_header_written(&mut self, manifest: &mut Manifest, key: FileKey) {
        let file = self.files.get_mut(key);
        assert!(
            file.number + 1 == self.next_number,
            "files are registered in the order of their numbers"
        );
        file.phase.become_next(FilePhase::Registering);
        let record = Record::JournalAdd {
            lineage: self.lineage,
            file: file.uid,
            number: file.number,
        };
        manifest.push_then(record, Then::JournalActive(key));
    }

    /// Activates a file now that the manifest names it.
    pub(crate) fn handle_file_registered(&mut self, shared: &mut Shared, key: FileKey) {
        assert!(
            self.active.is_none(),
            "one journal file is active at a time"
        );
        self.files.get_mut(key).phase.become_next(FilePhase::Active);
        self.active = Some(key);
        self.retire_files(shared);
    }

    /// Keeps file `key` until segments hold the log's offsets below `upto`.
    pub(super) fn pin_file(&mut self, log: &mut Log, key: FileKey, upto: Offset) {
        debug_assert!(
            log.journal_refs.back().is_none_or(|pin| pin.upto < upto),
            "the pins of a log rise in offsets"
        );
        if let Some(newest) = log.journal_refs.back_mut()
            && newest.file == key
        {
            newest.upto = upto;
            return;
        }
        log.journal_refs.push_back(JournalRef { file: key, upto });
        let file = self.files.get_mut(key);
        file.pins += 1;
        file.logs.push(log.id);
    }

    /// Releases the files that a log needed only for offsets below `upto`.
    pub(crate) fn unpin_files(&mut self, shared: &mut Shared, id: LogId, upto: Offset) {
        let log = shared.logs.live_mut(id);
        let mut is_any_free = false;
        while let Some(pin) = log.journal_refs.pop_front_if(|pin| pin.upto <= upto) {
            let file = self.files.get_mut(pin.file);
            assert!(file.pins > 0, "every pin is counted once");
            debug_assert!(
                matches!(file.phase, FilePhase::Active | FilePhase::Full),
                "the manifest names every pinned file"
            );
            file.pins -= 1;
            is_any_free |= file.pins == 0;
        }
        if is_any_free {
            self.retire_files(shared);
        }
    }

    /// Retires every full file that recovery no longer needs.
    pub(crate) fn retire_files(&mut self, shared: &mut Shared) {
        let durable = self.durable_seq;
        let is_free = |file: &&JournalFile| {
            file.phase == FilePhase::Full && file.pins == 0 && file.retire_after <= durable
        };
        // The loop ends because each call either retires the file or raises its `retire_after`.
        while let Some(key) = self.files.0.values().find(is_free).map(|file| file.key) {
            self.retire_file(shared, key);
        }
    }

    fn retire_file(&mut self, shared: &mut Shared, key: FileKey) {
        assert!(self.active != Some(key), "the active file never retires");
        // The newest mark of an open segment must be repeated in a later file first.
        let mut marked = std::mem::take(&mut self.files.get_mut(key).marked);
        let mut is_needed = false;
        for log in marked.drain(..).filter_map(|id| shared.logs.get(&id)) {
            is_needed |= log.mark_file == Some(key) && self.push_segment_mark(log);
        }
        let file = self.files.get_mut(key);
        file.marked = marked;
        if is_needed {
            file.retire_after = UNBOUND;
        } else {
            file.phase.become_next(FilePhase::Retiring);
            let record = Record::JournalRetire { file: file.uid };
            shared.manifest.push_then(record, Then::JournalRetired(key));
        }
    }

    /// Lets the files that wait for repeated marks retire once group `seq` is durable.
    pub(super) fn bind_retirement(&mut self, seq: u64) {
        debug_assert!(self.marks.is_empty(), "every repeated mark is in a group");
        debug_assert!(
            seq < self.next_seq,
            "retirement waits for a group that was issued"
        );
        for file in self.files.0.values_mut() {
            if file.retire_after == UNBOUND {
                file.retire_after = seq;
            }
        }
    }

    /// Retires the files of earlier starts once all their batches are durable elsewhere.
    pub(crate) fn retire_old_files(&mut self, manifest: &mut Manifest) {
        if self.old_files.is_empty() || !self.carried.is_empty() {
            return;
        }
        for (_, file, _) in std::mem::take(&mut self.old_files) {
            let path = journal_path(self.shard, &file);
            manifest.push_then(Record::JournalRetire { file }, Then::Remove(vec![path]));
        }
    }

    /// Reuses or removes a file now that the manifest no longer names it.
    pub(crate) fn handle_file_retired(&mut self, shared: &mut Shared, key: FileKey) {
        let is_wanted =
            self.files.in_phase(FilePhase::Spare).count() < SPARES_MAX && !shared.is_stopping;
        let file = self.files.get_mut(key);
        assert!(
            file.phase == FilePhase::Retiring,
            "only a retired file is reused or removed"
        );
        assert!(
            file.marked.is_empty(),
            "a retired file holds no needed mark"
        );
        if !is_wanted || file.len != self.file_bytes {
            return self.remove_file(&mut shared.outbox, key);
        }
        file.phase.become_next(FilePhase::Spare);
        file.position = BLOCK;
        file.logs.clear();
        file.retire_after = 0;
        file.drained = 0;
    }

    pub(super) fn remove_file(&mut self, outbox: &mut Outbox, key: FileKey) {
        let file = self.files.get_mut(key);
        assert!(
            !is_named(file.phase),
            "the manifest forgets a file before it is removed (I6)"
        );
        outbox.close_file(key);
        outbox.remove_file(journal_path(self.shard, &file.uid));
        self.files.0.remove(&key);
    }

    /// The number of files, including those of earlier starts.
    pub(crate) fn file_count(&self) -> usize {
        self.old_files.len() + self.files.0.len()
    }

    /// Adds a record for every file that the manifest names, in replay order.
    pub(crate) fn checkpoint(&self, records: &mut Vec<Record>) {
        let files = self.files.0.values();
        let mut named: SmallVec<[&JournalFile; FILES_MAX]> =
            files.filter(|file| is_named(file.phase)).collect();
        named.sort_unstable_by_key(|file| file.number);
        debug_assert!(
            named.is_sorted_by(|a, b| a.number < b.number),
            "named files have distinct numbers"
        );
        let named = named
            .iter()
            .map(|file| (self.lineage, file.uid, file.number));
        let all = self.old_files.iter().copied().chain(named);
        records.extend(all.map(|(lineage, file, number)| Record::JournalAdd {
            lineage,
            file,
            number,
        }));
    }
}

/// Whether the manifest names a journal file in this phase.
fn is_named(phase: FilePhase) -> bool {
    match phase {
        FilePhase::Registering | FilePhase::Active | FilePhase::Full => true,
        FilePhase::Creating | FilePhase::Spare | FilePhase::Heading | FilePhase::Retiring => false,
    }
}
