//! Preallocation: zeroing a segment file ahead of its writes, and trimming the unused rest.
//!
//! Owns: the length of every segment file.
//! Never: trims a file before its seal is durable; recovery would take it for truncated.
//! Invariants: a file has at most one extension in flight.
//! Source: docs/design/storage.md#layout.

use model::invariant;
use model::time::Now;

use super::{BLOCK, Segments};
use crate::format::layout::segment_path;
use crate::format::segment::FIRST_GROUP_POSITION;
use crate::ids::{FileKey, SegmentAt};
use crate::io::outbox::Purpose;
use crate::io::space::FreeSpace;
use crate::io::{FileOp, Zeros};
use crate::log::state::Log;
use crate::log::table::Logs;
use crate::shared::Shared;

/// Seconds of writing at the current rate that a zeroed extent should last.
const EXTENT_SECONDS: u64 = 60;

/// The minimum period for measuring the write rate. A shorter one would turn a segment's first records into a large, wasted
/// extent.
const RATE_MS_MIN: u64 = 10_000;

/// The maximum size of the first extent, because a flush waits for it.
const FIRST_EXTENT_BYTES_MAX: u64 = 8 << 20;

/// The maximum size of an extent that is only reserved. Its rest makes large appends slower once the follower is in sync.
const RESERVED_EXTENT_BYTES_MAX: u64 = 16 << 20;

impl Segments {
    /// Extends the file before it runs out of zeroed space, so that writes need not wait.
    pub(super) fn extend_ahead(&mut self, shared: &mut Shared, now: Now, at: SegmentAt) {
        let log = shared.logs.live(at.log);
        let Some(segment) = log.active() else {
            invariant!("a segment that just took a group is active")
        };
        let room = segment.len.saturating_sub(segment.position);
        let extent = self.extent_of(&shared.space, now, log);
        if room < extent / 2 && segment.len < log.config.segment_bytes {
            let len = (segment.position + extent).min(log.config.segment_bytes);
            self.extend_segment(shared, now, at, len);
        }
    }

    /// Extends the file if the next group does not fit into its zeroed part.
    pub(super) fn extend_for_next(&mut self, shared: &mut Shared, now: Now, at: SegmentAt) {
        let log = shared.logs.live(at.log);
        let Some(segment) = log.active() else {
            invariant!("only the active segment is extended")
        };
        let needed = segment.position + log.next_group_bytes() + BLOCK;
        if needed > segment.len {
            let ahead = segment.position + self.extent_of(&shared.space, now, log);
            let ahead = ahead.min(log.config.segment_bytes);
            self.extend_segment(shared, now, at, needed.max(ahead));
        }
    }

    fn extent_of(&self, space: &FreeSpace, now: Now, log: &Log) -> u64 {
        let (extent_min, extent_max) = self.extent_bytes;
        let extent_max = match log.zeros() {
            Zeros::Written => extent_max,
            Zeros::Reserved => RESERVED_EXTENT_BYTES_MAX.clamp(extent_min, extent_max),
        };
        match space.is_reclaiming() {
            true => extent_min,
            false => (log.write_rate(now) * EXTENT_SECONDS).clamp(extent_min, extent_max),
        }
    }

    fn extend_segment(&mut self, shared: &mut Shared, now: Now, at: SegmentAt, len: u64) {
        if !shared.space.may_allocate() {
            return shared.space.park_log(at.log);
        }
        let zeros = shared.logs.live(at.log).zeros();
        let segment = shared.logs.live_segment(at);
        let Some(file) = segment.file else {
            invariant!("only an open file is extended")
        };
        let len = len.next_multiple_of(BLOCK);
        if segment.is_extending || len <= segment.len {
            return;
        }
        assert!(
            segment.position <= segment.len,
            "an extension never zeroes a written block (I1)"
        );
        segment.is_extending = true;
        segment.rate_from = (segment.position, now.instant);
        self.open_files.begin_use(file);
        shared.outbox.file(
            Purpose::SegmentExtend(at, file),
            FileOp::Extend { file, len, zeros },
        );
    }

    /// Handles the end of an extension. `len` is the new length, or `None` if the device was full.
    pub(crate) fn handle_extended(
        &mut self,
        shared: &mut Shared,
        (at, file): (SegmentAt, FileKey),
        len: Option<u64>,
    ) {
        self.end_file_use(shared, file);
        let Some(segment) = shared.logs.segment_mut(at) else {
            // The segment was removed during the extension.
            return;
        };
        assert!(segment.is_extending, "an extension completes once");
        segment.is_extending = false;
        let is_late = segment.is_end_known;
        match len {
            Some(len) => {
                segment.len = segment.len.max(len);
                if let Some(index) = &mut segment.index {
                    index.reserve(len);
                }
                shared.schedule.resume_flush(shared.logs.live_mut(at.log));
            }
            None => shared.space.park_log(at.log),
        }
        // The seal became durable first, and the trim had to wait for this extension.
        if is_late {
            Self::trim_segment(shared, at);
        }
    }

    /// Frees the zeros after the end of a segment now that its seal is durable.
    pub(crate) fn trim_segment(shared: &mut Shared, at: SegmentAt) {
        if let Some(segment) = shared.logs.segment_mut(at) {
            segment.is_end_known = true;
        }
        if let Some(truncate) = prepare_trim(&mut shared.logs, at) {
            shared.outbox.file(Purpose::Cleanup, truncate);
        }
    }

    /// Trims the next segment of an earlier start. A crash leaves one per partition and no request waits for them, so they go
    /// one at a time.
    pub(crate) fn trim_next_recovered(&mut self, shared: &mut Shared) {
        while let Some(at) = self.untrimmed.pop_front() {
            if let Some(truncate) = prepare_trim(&mut shared.logs, at)
                && !shared.is_stopping
            {
                // Without a snapshot, the next start would read the segment to rebuild the producers.
                self.derived.take_snapshot(shared, at.log);
                return shared.outbox.file(Purpose::Trim, truncate);
            }
        }
    }
}

/// Shortens a segment in memory and returns the matching operation, if the segment exists and can be trimmed now.
fn prepare_trim(logs: &mut Logs, at: SegmentAt) -> Option<FileOp> {
    let log = logs.get_mut(&at.log)?;
    let partition = log.partition;
    let segment = log.segment_mut(at.segment)?;
    assert!(segment.is_sealed(), "only a sealed segment is trimmed");
    assert!(
        segment.is_end_known,
        "the seal is durable before the trim (I12)"
    );
    if segment.len <= segment.end || segment.is_extending {
        return None;
    }
    segment.len = segment.end;
    let path = segment_path(partition, segment.base, &segment.uid);
    Some(FileOp::Truncate {
        path,
        len: segment.end,
    })
}

impl Log {
    /// The length of a new segment file: room for the buffered and the expected batches, within the extent limits.
    pub(super) fn first_len(&self, now: Now, (extent_min, extent_max): (u64, u64)) -> u64 {
        let waiting = self.unflushed_bytes as u64 * 2;
        let wanted = waiting.max(self.write_rate(now) * EXTENT_SECONDS);
        let extent = wanted.clamp(extent_min, extent_max.min(FIRST_EXTENT_BYTES_MAX));
        let extent = extent
            .min(self.config.segment_bytes)
            .max(self.next_group_bytes());
        // The last block stays unused, so recovery can recognise a truncated file.
        (FIRST_GROUP_POSITION + extent + BLOCK).next_multiple_of(BLOCK)
    }

    /// Writing zeros at the rate of a catch-up would delay the device's other writes several times as much as the catch-up does.
    fn zeros(&self) -> Zeros {
        match &self.replica {
            Some(replica) if !replica.is_leader && self.log_end < replica.leader_high => {
                Zeros::Reserved
            }
            Some(_) | None => Zeros::Written,
        }
    }

    /// Bytes per second written to the newest segment lately.
    fn write_rate(&self, now: Now) -> u64 {
        let Some(segment) = self.segments.back() else {
            // A log without a segment has no rate yet.
            return 0;
        };
        let (from, since) = segment.rate_from;
        debug_assert!(
            from <= segment.position,
            "the write position never goes back (I1)"
        );
        let bytes = segment
            .position
            .saturating_sub(from)
            .saturating_add(self.unflushed_bytes as u64);
        let millis = u64::try_from(now.instant.since(since).as_millis()).unwrap_or(u64::MAX);
        let millis = millis.max(RATE_MS_MIN);
        bytes.saturating_mul(1_000) / millis
    }
}
