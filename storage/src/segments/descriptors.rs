//! Opening and closing segment files on demand.
//!
//! Owns: the link between a segment and its open file.
//! Never: closes a file with I/O in flight.
//! Invariants: `Segment::file` is set only while `OpenFiles` holds that file.
//! Source: docs/design/storage.md#layout.

use std::time::Duration;

use model::fatal::{Fatal, Reason};
use model::ids::TopicPartition;
use model::invariant;
use model::time::Now;

use super::{Opening, Segments};
use crate::disk::IoError;
use crate::format::layout::{index_path, segment_path};
use crate::format::manifest::Record;
use crate::ids::{FileKey, LogId, SegmentAt};
use crate::io::FileOp;
use crate::io::outbox::{Outbox, Purpose};
use crate::log::segment::Segment;
use crate::log::state::{Hole, Log};
use crate::schedule::StoreEvent;
use crate::shared::Shared;

/// How long a segment whose file could not be opened is left alone.
const OPEN_AGAIN_AFTER: Duration = Duration::from_secs(1);

impl Segments {
    /// Opens the file of a segment, unless that is already in progress.
    pub(crate) fn open_segment(&mut self, shared: &mut Shared, at: SegmentAt) {
        let partition = shared.logs.live(at.log).partition;
        let segment = shared.logs.live_segment(at);
        assert!(
            segment.file.is_none(),
            "a segment has one descriptor at most"
        );
        if segment.is_opening {
            return;
        }
        segment.is_opening = true;
        let file = shared.outbox.file_key();
        let opening = Opening {
            file,
            partition,
            base: segment.base,
            uid: segment.uid,
        };
        let path = opening.path();
        let before = self.opening.insert(at, opening);
        assert!(
            before.is_none(),
            "a file is not opened while it is being created"
        );
        shared
            .outbox
            .file(Purpose::SegmentOpen(at), FileOp::Open { file, path });
    }

    /// Attaches an opened file to its segment. The caller ends the use of the returned file with [`Self::end_file_use`].
    pub(crate) fn handle_opened(&mut self, shared: &mut Shared, at: SegmentAt) -> Option<FileKey> {
        let file = self.finish_opening(at).file;
        let Some(segment) = shared.logs.segment_mut(at) else {
            // The segment was removed while its file was being opened.
            shared.outbox.close_file(file);
            return None;
        };
        assert!(segment.is_opening, "an open completes once");
        segment.is_opening = false;
        segment.file = Some(file);
        self.open_files.insert(file, at);
        self.open_files.begin_use(file);
        Some(file)
    }

    /// Handles a file that cannot be opened. A missing file becomes a hole; after other errors a later read tries again.
    ///
    /// # Errors
    /// Groups were waiting to be written to the file (A10).
    pub(crate) fn handle_open_failed(
        &mut self,
        shared: &mut Shared,
        now: Now,
        at: SegmentAt,
        error: IoError,
    ) -> Result<(), Fatal> {
        self.finish_opening(at);
        let wants_flush = shared.logs.get(&at.log).is_some_and(Log::wants_flush);
        let Some(segment) = shared.logs.segment_mut(at) else {
            // The segment and its file were removed while the file was being opened.
            return Ok(());
        };
        assert!(segment.is_opening, "an open fails once");
        segment.is_opening = false;
        segment.is_index_loading = false;
        if segment.is_active() && wants_flush {
            let what = format!("opening a segment to write to it: {error}");
            return Err(Fatal::new(Reason::DiskWriteFailed, what));
        }
        let hole = Hole {
            from: segment.base,
            upto: segment.upto,
        };
        match error {
            IoError::NotFound => Self::record_hole(shared, at.log, hole),
            IoError::Device(_) | IoError::NoSpace | IoError::Short => {
                segment.closed_until = Some(now.instant.after(OPEN_AGAIN_AFTER));
            }
        }
        shared.schedule.emit_readable(&mut shared.logs, at.log);
        Ok(())
    }

    /// Records in the log and in the manifest that a range of offsets cannot be read.
    pub(crate) fn record_hole(shared: &mut Shared, log: LogId, hole: Hole) {
        if shared.logs.live_mut(log).add_hole(hole) {
            let Hole { from, upto } = hole;
            shared.manifest.push(Record::Damaged { log, from, upto });
            shared.meters.holes.add(1);
            if shared.logs.live(log).replica.is_some() {
                shared.schedule.emit_event(StoreEvent::Holed(log));
            }
        }
    }

    /// Keeps a file open for one I/O operation.
    pub(crate) fn begin_file_use(&mut self, file: FileKey) {
        self.open_files.begin_use(file);
    }

    /// Ends one use of a file, and closes the files that are no longer wanted.
    pub(crate) fn end_file_use(&mut self, shared: &mut Shared, file: FileKey) {
        if self.open_files.end_use(file) {
            shared.outbox.close_file(file);
        }
        self.close_surplus_files(shared);
    }

    /// Closes the file of a segment as soon as it is idle.
    pub(crate) fn close_segment(&mut self, outbox: &mut Outbox, segment: &mut Segment) {
        if let Some(file) = segment.file.take()
            && self.open_files.doom(file)
        {
            outbox.close_file(file);
        }
    }

    /// Closes a segment that has left its log. Returns the paths to remove once the manifest has forgotten it (I6).
    pub(crate) fn release_segment(
        &mut self,
        outbox: &mut Outbox,
        partition: TopicPartition,
        mut segment: Segment,
    ) -> [String; 2] {
        self.close_segment(outbox, &mut segment);
        [
            segment_path(partition, segment.base, &segment.uid),
            index_path(partition, segment.base, &segment.uid),
        ]
    }

    pub(super) fn finish_opening(&mut self, at: SegmentAt) -> Opening {
        self.opening
            .remove(&at)
            .unwrap_or_else(|| invariant!("the file of {at:?} was being created or opened"))
    }

    pub(super) fn close_surplus_files(&mut self, shared: &mut Shared) {
        while let Some((file, at)) = self.open_files.poll_victim() {
            let held = shared.logs.live_segment(at).file.take();
            assert!(
                held == Some(file),
                "an open file and its segment name each other"
            );
            shared.outbox.close_file(file);
        }
    }
}
