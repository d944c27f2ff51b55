//! Reading blocks of segments into the cache.
//!
//! Owns: the block reads in flight, and the logs that wait for a free read slot.
//! Never: caches bytes that `verify` has not accepted.
//! Invariants: each block has one read at a time. A block that fails twice becomes a hole.
//! Source: docs/design/recovery.md#damage.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use model::invariant;
use model::time::Instant;

use super::Sources;
use super::verify::{VerifiedBlock, verify_block};
use crate::ids::{FileKey, LogId, SegmentAt};
use crate::io::outbox::Purpose;
use crate::log::index::IndexBlock;
use crate::segments::Segments;
use crate::shared::Shared;

/// The maximum number of block reads in flight.
const READS_MAX: usize = 64;

/// Prefetching stops at this many block reads in flight.
pub(super) const PREFETCH_READS_MAX: usize = 32;

const _: () = assert!(
    PREFETCH_READS_MAX < READS_MAX,
    "prefetching leaves slots for waiting readers"
);

/// The bytes prefetched for a sequential reader.
pub(super) const PREFETCH_BYTES: u64 = 2 << 20;

/// How long the cache protects a block for the reader that asked for it.
const WANTED_FOR: Duration = Duration::from_millis(500);

/// How long a reader that found no slot waits before it is told to try again.
const BLOCKED_FOR: Duration = Duration::from_millis(20);

/// Why a block is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Demand {
    /// A reader waits for it.
    Wanted,
    /// A reader will probably ask for it.
    Prefetch,
}

/// The read of one block.
#[derive(Clone, Copy, Debug)]
struct BlockRead {
    at: SegmentAt,
    block: IndexBlock,
    /// `None` while the read waits for its file to open.
    file: Option<FileKey>,
    is_wanted: bool,
    is_retry: bool,
    /// Whether the scrub started it. Its batches are then cached only if a reader waits for them.
    is_scrub: bool,
}

/// The block reads of one store.
#[derive(Debug, Default)]
pub(super) struct BlockReads {
    next_number: u64,
    inflight: BTreeMap<u64, BlockRead>,
    /// The number of the read for each segment and file position.
    by_place: BTreeMap<(SegmentAt, u64), u64>,
    /// The logs whose readers found no free slot.
    blocked: Vec<LogId>,
    wake_at: Option<Instant>,
    /// The read of the scrub that has failed once, and the time of that.
    failed_scrub: Option<(BlockRead, Instant)>,
}

impl BlockReads {
    pub(super) fn in_flight(&self) -> usize {
        debug_assert!(
            self.inflight.len() == self.by_place.len(),
            "both maps hold the same reads"
        );
        self.inflight.len()
    }

    /// Starts reading a block, or joins the read that is already in flight.
    pub(super) fn start_read(
        &mut self,
        sources: &mut Sources<'_>,
        at: SegmentAt,
        block: IndexBlock,
        demand: Demand,
    ) {
        let is_wanted = demand == Demand::Wanted;
        if let Some(number) = self.by_place.get(&(at, block.position)) {
            let Some(read) = self.inflight.get_mut(number) else {
                invariant!("a listed block has a read")
            };
            read.is_wanted |= is_wanted;
        } else if self.inflight.len() < READS_MAX && sources.shared.cache.has_room(sources.now) {
            self.add_read(
                sources,
                BlockRead {
                    at,
                    block,
                    file: None,
                    is_wanted,
                    is_retry: false,
                    is_scrub: false,
                },
            );
        } else if is_wanted {
            if !self.blocked.contains(&at.log) {
                self.blocked.push(at.log);
            }
            self.wake_at.get_or_insert(sources.now.after(BLOCKED_FOR));
        }
    }

    /// Starts reading a block for the scrub, unless a reader is doing so.
    pub(super) fn start_scrub(
        &mut self,
        sources: &mut Sources<'_>,
        at: SegmentAt,
        block: IndexBlock,
    ) {
        debug_assert!(!self.has_scrub(), "the scrub has one read at a time");
        if !self.by_place.contains_key(&(at, block.position)) {
            let read = BlockRead {
                at,
                block,
                file: None,
                is_wanted: false,
                is_retry: false,
                is_scrub: true,
            };
            self.add_read(sources, read);
        }
    }

    /// When the read of the scrub failed, if it has not been repeated yet.
    pub(super) fn scrub_failed_at(&self) -> Option<Instant> {
        self.failed_scrub.map(|(_, at)| at)
    }

    /// Repeats the failed read of the scrub, unless its segment is gone or a reader has taken over.
    pub(super) fn retry_scrub(&mut self, sources: &mut Sources<'_>) {
        let has_slot = self.inflight.len() < PREFETCH_READS_MAX;
        if let Some((read, _)) = self.failed_scrub.take_if(|_| has_slot)
            && sources.shared.logs.segment(read.at).is_some()
            && !sources.shared.logs.live(read.at.log).is_cutting()
            && !self.by_place.contains_key(&(read.at, read.block.position))
        {
            self.add_read(sources, read.again());
        }
    }

    pub(super) fn has_scrub(&self) -> bool {
        self.inflight.values().any(|read| read.is_scrub)
    }

    fn add_read(&mut self, sources: &mut Sources<'_>, mut read: BlockRead) {
        assert!(
            self.inflight.len() < READS_MAX,
            "the number of reads is bounded"
        );
        let number = self.next_number;
        self.next_number += 1;
        let before = self.by_place.insert((read.at, read.block.position), number);
        assert!(before.is_none(), "a block has one read at a time");
        read.submit(sources, number);
        self.inflight.insert(number, read);
    }

    /// Submits the reads that waited for the file of a segment.
    pub(super) fn submit_waiting(&mut self, sources: &mut Sources<'_>, at: SegmentAt) {
        for (number, read) in &mut self.inflight {
            if read.at == at && read.file.is_none() {
                read.submit(sources, *number);
            }
        }
    }

    /// Drops the reads that waited for the file of a segment.
    pub(super) fn drop_waiting(&mut self, at: SegmentAt) {
        self.inflight
            .retain(|_, read| read.at != at || read.file.is_some());
        self.by_place
            .retain(|_, number| self.inflight.contains_key(number));
    }

    /// Handles a completed read. `bytes` is `None` if it failed.
    pub(super) fn handle_read(
        &mut self,
        sources: &mut Sources<'_>,
        number: u64,
        bytes: Option<Bytes>,
    ) {
        let has_failed = bytes.is_none();
        let bytes = bytes.unwrap_or_default();
        let Some(read) = self.inflight.remove(&number) else {
            invariant!("a submitted read is kept until it completes")
        };
        let Some(file) = read.file else {
            invariant!("a submitted read has a file")
        };
        let listed = self.by_place.remove(&(read.at, read.block.position));
        assert!(listed == Some(number), "a read is listed under its block");
        sources.segments.end_file_use(sources.shared, file);
        // The segment may have been removed during the read.
        if let Some(segment) = sources.shared.logs.segment(read.at) {
            let log_end = sources.shared.logs.live(read.at.log).log_end;
            let verified = verify_block(&bytes, &segment.uid, &read.block, log_end);
            if verified.holes.is_empty() || read.is_retry {
                read.deliver(sources.shared, sources.now, verified);
            } else if has_failed && read.is_scrub && !read.is_wanted {
                // The device may be away for a moment, and nobody waits for this block.
                self.failed_scrub = Some((read, sources.now));
            } else {
                // A second read tells a transient fault from damage on the medium.
                self.add_read(sources, read.again());
            }
        }
        self.wake_blocked(sources.shared);
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        debug_assert!(
            self.blocked.is_empty() || self.wake_at.is_some(),
            "a blocked reader has a wake-up time"
        );
        self.wake_at
    }

    pub(super) fn handle_timeout(&mut self, shared: &mut Shared, now: Instant) {
        if self.wake_at.take_if(|due| *due <= now).is_some() {
            self.wake_blocked(shared);
        }
    }

    fn wake_blocked(&mut self, shared: &mut Shared) {
        for id in std::mem::take(&mut self.blocked) {
            shared.schedule.emit_readable(&mut shared.logs, id);
        }
    }
}

impl BlockRead {
    fn again(self) -> Self {
        Self {
            file: None,
            is_retry: true,
            ..self
        }
    }

    fn submit(&mut self, sources: &mut Sources<'_>, number: u64) {
        assert!(self.file.is_none(), "a read is submitted once");
        let Some(file) = sources.shared.logs.live_segment(self.at).file else {
            // Files are opened on demand. The read is submitted again when the file is open.
            return sources.segments.open_segment(sources.shared, self.at);
        };
        self.file = Some(file);
        sources.segments.begin_file_use(file);
        let IndexBlock { position, end, .. } = self.block;
        let len = u32::try_from(end - position).unwrap_or(u32::MAX - u32::MAX % 4_096);
        sources
            .shared
            .outbox
            .read(Purpose::Read(number), (file, position), len);
    }

    /// Caches the valid batches, records the holes and wakes the reader.
    fn deliver(&self, shared: &mut Shared, now: Instant, verified: VerifiedBlock) {
        let wanted_until = self.is_wanted.then(|| now.after(WANTED_FOR));
        let is_cached = self.is_wanted || !self.is_scrub;
        for block in verified.blocks.into_iter().filter(|_| is_cached) {
            shared.cache.insert(now, self.at.log, block, wanted_until);
        }
        for hole in verified.holes {
            assert!(self.is_retry, "a hole is recorded only after a second read");
            Segments::record_hole(shared, self.at.log, hole);
        }
        if self.is_wanted {
            shared.schedule.emit_readable(&mut shared.logs, self.at.log);
        }
    }
}
