//! The queue of I/O operations, and the purpose of each one in flight.
//!
//! Owns: numbers of I/Os and files; the queue that `poll_io` drains.
//! Never: inspects outcomes.
//! Invariants: every I/O in flight has exactly one purpose; numbers are never used twice.
//! Source: docs/design/runtime.md#contracts.

use std::collections::VecDeque;

use bytes::Bytes;
use model::map::FastMap;

use crate::buffers::Pieces;
use crate::buffers::arena::Drafts;
use crate::buffers::pieces::Lists;
use crate::ids::{FileKey, IoId, LogId, SegmentAt};
use crate::io::{FileOp, HEAD_BYTES_MAX, Io};

/// The reason for an I/O operation, which routes its completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A journal file is created.
    JournalCreate(FileKey),
    /// A journal file gets its header.
    JournalHead(FileKey),
    /// A journal group with this sequence.
    JournalGroup(u64),
    /// The manifest file that recovery began is opened.
    ManifestOpen,
    /// A manifest file is created.
    ManifestCreate(FileKey),
    /// A manifest file gets its header and checkpoint.
    ManifestHead(FileKey),
    /// A group of manifest records.
    ManifestGroup,
    /// A segment file is created, with its header.
    SegmentCreate(SegmentAt),
    /// A segment group is written. The last field is its number in the segment.
    SegmentGroup(SegmentAt, FileKey, u64),
    /// A segment file is extended.
    SegmentExtend(SegmentAt, FileKey),
    /// A segment file is opened.
    SegmentOpen(SegmentAt),
    /// A read by its number.
    Read(u64),
    /// The index file of a sealed segment is loaded.
    IndexLoad(SegmentAt),
    /// Part of a sealed segment is read to rebuild its index.
    IndexScan(SegmentAt, FileKey),
    /// A derived file is written, which nothing depends on.
    Derived,
    /// A file is removed, trimmed or closed. Nothing waits for the result.
    Cleanup,
    /// A segment of an earlier start is trimmed.
    Trim,
    /// A log is compacted.
    Compact(LogId),
    /// A segment is split for a truncation.
    CutJob(LogId),
    /// The producers at a cut are written.
    CutSnapshot(LogId),
    /// Any other snapshot of the producers is written.
    Snapshot(LogId),
    /// A repair takes a step.
    Repair,
    /// The bookmark of the scrub is loaded.
    ScrubBookmark,
    /// Free space of the device.
    Space,
}

/// The queue of I/Os.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    queue: VecDeque<Io>,
    purposes: FastMap<u64, Purpose>,
    /// The writes in the order of submission. A completed write leaves when it reaches the front.
    writes: VecDeque<IoId>,
    next_io: u64,
    next_file: u64,
    drafts: Drafts,
    lists: Lists,
}

impl Outbox {
    /// Returns an empty list for the `count` pieces of one write.
    pub(crate) fn list(&mut self, count: usize) -> Pieces {
        self.lists.list(count)
    }

    /// Joins the parts into one buffer for a write.
    pub(crate) fn draft(&mut self, parts: &[&[u8]]) -> Bytes {
        self.drafts.copy(parts)
    }

    /// A key for a file that will be created or opened.
    pub(crate) fn file_key(&mut self) -> FileKey {
        let key = FileKey(self.next_file);
        self.next_file += 1;
        key
    }

    /// Queues a durable write.
    pub(crate) fn write(
        &mut self,
        purpose: Purpose,
        (file, position): (FileKey, u64),
        pieces: impl Into<Pieces>,
        len: u32,
    ) {
        debug_assert!(file.0 < self.next_file, "a written file got its key here");
        assert!(position.is_multiple_of(4_096), "writes start at a block");
        assert!(
            len.is_multiple_of(4_096) && len > 0,
            "writes are whole blocks"
        );
        let pieces = pieces.into();
        debug_assert!(pieces.iter().map(Bytes::len).sum::<usize>() <= len as usize);
        let id = self.id(purpose);
        self.writes.push_back(id);
        self.queue.push_back(Io::Write {
            id,
            file,
            position,
            pieces,
            len,
        });
    }

    /// Queues a read.
    pub(crate) fn read(&mut self, purpose: Purpose, (file, position): (FileKey, u64), len: u32) {
        debug_assert!(
            file.0 < self.next_file,
            "a file that is read got its key here"
        );
        assert!(position.is_multiple_of(4_096), "reads start at a block");
        assert!(
            len.is_multiple_of(4_096) && len > 0,
            "reads are whole blocks"
        );
        let id = self.id(purpose);
        self.queue.push_back(Io::Read {
            id,
            file,
            position,
            len,
        });
    }

    /// Queues a file operation.
    pub(crate) fn file(&mut self, purpose: Purpose, op: FileOp) {
        if let FileOp::Create { len, head, .. } = &op {
            debug_assert!(len.is_multiple_of(4_096), "files are whole blocks");
            let head = head.len();
            assert!(
                head <= HEAD_BYTES_MAX && head as u64 <= *len,
                "a head of {head} bytes"
            );
        }
        let id = self.id(purpose);
        self.queue.push_back(Io::File { id, op });
    }

    /// Queues the closing of a file.
    pub(crate) fn close_file(&mut self, file: FileKey) {
        debug_assert!(file.0 < self.next_file, "a closed file got its key here");
        self.file(Purpose::Cleanup, FileOp::Close { file });
    }

    /// Queues the removal of a file. If it fails, the file stays as an orphan.
    pub(crate) fn remove_file(&mut self, path: String) {
        self.file(Purpose::Cleanup, FileOp::Remove { path });
    }

    /// Next I/O to carry out.
    pub(crate) fn poll(&mut self) -> Option<Io> {
        self.queue.pop_front()
    }

    /// Returns the purpose of a completed operation, or `None` if it is not in flight.
    pub(crate) fn complete(&mut self, id: IoId) -> Option<Purpose> {
        let purpose = self.purposes.remove(&id.0);
        let purposes = &self.purposes;
        while self
            .writes
            .pop_front_if(|oldest| !purposes.contains_key(&oldest.0))
            .is_some()
        {}
        purpose
    }

    /// The oldest write in flight.
    pub(crate) fn oldest_write(&self) -> Option<IoId> {
        debug_assert!(
            self.writes
                .front()
                .is_none_or(|id| self.purposes.contains_key(&id.0)),
            "the watchdog never waits for a completed write"
        );
        self.writes.front().copied()
    }

    /// The number of operations that are queued or in flight.
    pub(crate) fn in_flight(&self) -> usize {
        self.purposes.len()
    }

    fn id(&mut self, purpose: Purpose) -> IoId {
        let id = IoId(self.next_io);
        self.next_io += 1;
        self.purposes.insert(id.0, purpose);
        id
    }
}
