//! Reading a log: at once from the write buffer and the cache, otherwise from its segments.
//!
//! Owns: block reads, prefetching, index loads and timestamp lookups.
//! Never: returns bytes from disk that were not verified against their header, position and checksum.
//! Invariants: a read that returns `Pending` is followed by a `Readable` event while its segment exists.
//! Source: docs/design/recovery.md#damage, docs/design/kafka.md#indexes.

mod blocks;
mod index_load;
mod lookup;
mod scrub;
mod verbatim;
mod verify;

use std::collections::VecDeque;

use model::invariant;
use model::offset::Offset;
use model::time::Instant;

use crate::buffers::ReadBudget;
use crate::buffers::arena::Gather;
use crate::ids::{LogId, SegmentAt};
use crate::io::IoOutcome;
use crate::io::outbox::Purpose;
use crate::log::segment::Segment;
use crate::log::state::Hole;
use crate::log::write_buffer::Wanted;
use crate::log::{ReadOutcome, Records};
use crate::segments::Segments;
use crate::shared::Shared;
use blocks::{BlockReads, Demand, PREFETCH_BYTES, PREFETCH_READS_MAX};
use index_load::IndexLoads;
pub(crate) use scrub::Scrubbed;

/// The reader of one store.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    reads: BlockReads,
    indexes: IndexLoads,
    gather: Gather,
    /// The progress of lookups that had to wait.
    resumes: VecDeque<lookup::Resume>,
    /// The buffer for decompressed records.
    scratch: Vec<u8>,
    /// The bytes of records that the current lookup has searched.
    searched: usize,
}

/// The parts of the store that the reader borrows for one call.
pub(crate) struct Sources<'a> {
    pub(crate) shared: &'a mut Shared,
    /// Opens the files to read.
    pub(crate) segments: &'a mut Segments,
    pub(crate) now: Instant,
}

/// The state of an offset that is in a segment but not in the cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fetching {
    Pending,
    Damaged,
}

impl Reader {
    /// Reads whole batches in `[from, upto)`.
    pub(crate) fn read_range(
        &mut self,
        sources: &mut Sources<'_>,
        id: LogId,
        (from, upto): (Offset, Offset),
        budget: ReadBudget,
    ) -> ReadOutcome {
        let Some(log) = sources.shared.logs.get(&id) else {
            // The caller may hold the id of a deleted log.
            return ReadOutcome::Damaged(from);
        };
        let Some(upto) = log.mending.limit_read(from, upto.min(log.log_end)) else {
            // A repair has not ended yet.
            return ReadOutcome::Damaged(from);
        };
        let buffer_start = log.buffer.first_offset().unwrap_or(log.log_end);
        debug_assert!(
            buffer_start == log.segment_upto,
            "the write buffer starts where the segments end"
        );
        let mut next = from.max(log.log_start);
        let (mut records, mut bytes) = (Records::new(), 0);
        while next < upto && next < buffer_start {
            let Some(block) = sources.shared.cache.find_block(id, next) else {
                // A cache miss. A partial answer now is better than a complete one after the read.
                if bytes > 0 {
                    break;
                }
                return match self.fetch_block(sources, id, next) {
                    Fetching::Pending => {
                        sources.shared.meters.misses.add(1);
                        ReadOutcome::Pending
                    }
                    Fetching::Damaged => ReadOutcome::Damaged(next),
                };
            };
            let end = block.last().map_or(next, Offset::next);
            debug_assert!(end > next, "every cached block moves the read forward");
            let (added, reached) = block.read((next, upto), budget, bytes, &mut records);
            bytes += added;
            next = reached;
            if reached < end {
                break;
            }
        }
        if next >= buffer_start && next < upto {
            let wanted = Wanted {
                from: next,
                upto,
                budget,
                have: bytes,
            };
            bytes += log.buffer.read(wanted, &mut self.gather, &mut records);
        } else {
            self.prefetch_blocks(sources, id, next);
        }
        debug_assert!(
            bytes <= budget.bytes_max || budget.at_least_one,
            "a read keeps to its budget"
        );
        debug_assert!(
            bytes == records.iter().map(|piece| piece.len()).sum::<usize>(),
            "the byte count matches the records"
        );
        sources.shared.meters.reads.add(1);
        ReadOutcome::Ready { records, bytes }
    }

    /// Starts the reads that waited for the file of a segment.
    pub(crate) fn handle_opened(&mut self, sources: &mut Sources<'_>, at: SegmentAt) {
        debug_assert!(
            sources
                .shared
                .logs
                .segment(at)
                .is_some_and(|segment| segment.file.is_some()),
            "reads resume on an open file"
        );
        self.reads.submit_waiting(sources, at);
        self.indexes.continue_scan(sources, at);
    }

    /// Drops the reads that waited for a file that cannot be used.
    pub(crate) fn abandon_segment(&mut self, at: SegmentAt) {
        self.reads.drop_waiting(at);
        self.indexes.drop_scan(at);
    }

    /// Handles the completion of a block read, an index load or an index scan.
    pub(crate) fn handle_io(
        &mut self,
        sources: &mut Sources<'_>,
        purpose: Purpose,
        outcome: IoOutcome,
    ) {
        // The kind of error does not matter.
        let bytes = if let IoOutcome::Bytes(bytes) = outcome {
            Some(bytes)
        } else {
            None
        };
        match purpose {
            Purpose::Read(number) => self.reads.handle_read(sources, number, bytes),
            Purpose::IndexLoad(at) => {
                self.indexes
                    .handle_loaded(sources, at, &bytes.unwrap_or_default())
            }
            Purpose::IndexScan(at, file) => {
                sources.segments.end_file_use(sources.shared, file);
                self.indexes.handle_scanned(sources, at, bytes);
            }
            other => invariant!("the reader does not start {other:?}"),
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.reads.poll_timeout()
    }

    pub(crate) fn handle_timeout(&mut self, shared: &mut Shared, now: Instant) {
        self.reads.handle_timeout(shared, now);
    }

    /// Starts reading the block that holds `offset`.
    fn fetch_block(&mut self, sources: &mut Sources<'_>, id: LogId, offset: Offset) -> Fetching {
        let log = sources.shared.logs.live(id);
        debug_assert!(
            offset < log.segment_upto,
            "only durable offsets are read from disk"
        );
        debug_assert!(
            !sources.shared.cache.contains(id, offset),
            "a cached block is not read again"
        );
        let is_readable = |segment: &&Segment| {
            log.hole_at(offset).is_none() && !segment.is_out_of_reach(sources.now)
        };
        let Some(segment) = log.segment_of(offset).filter(is_readable) else {
            // The offset is in a hole, or its file is missing or could not be opened recently.
            return Fetching::Damaged;
        };
        let at = SegmentAt {
            log: id,
            segment: segment.key,
        };
        let Some(index) = &segment.index else {
            // The indexes of sealed segments are loaded on demand.
            IndexLoads::load_index(sources.shared, at);
            return Fetching::Pending;
        };
        let Some(block) = index.block_of(offset) else {
            // An index rebuilt from a corrupt segment may not cover all its offsets.
            let hole = segment.unindexed_from(offset);
            Segments::record_hole(sources.shared, id, hole);
            return Fetching::Damaged;
        };
        self.reads.start_read(sources, at, block, Demand::Wanted);
        Fetching::Pending
    }

    /// Prefetches the blocks from `offset` on, which a sequential reader asks for next.
    fn prefetch_blocks(&mut self, sources: &mut Sources<'_>, id: LogId, mut offset: Offset) {
        let mut left = PREFETCH_BYTES;
        while left > 0 && self.reads.in_flight() < PREFETCH_READS_MAX {
            let log = sources.shared.logs.live(id);
            let Some(segment) = log.segment_of(offset) else {
                // The prefetch has reached the write buffer or a missing segment.
                return;
            };
            if segment.is_out_of_reach(sources.now) {
                return;
            }
            let at = SegmentAt {
                log: id,
                segment: segment.key,
            };
            let Some(index) = &segment.index else {
                // The index is not in memory. The next read continues the prefetch.
                return IndexLoads::load_index(sources.shared, at);
            };
            let Some(block) = index.block_of(offset) else {
                // The segment is corrupt here. The read that needs this offset records the hole.
                return;
            };
            debug_assert!(block.upto > offset, "the prefetch moves forward");
            if !sources.shared.cache.contains(id, offset) && log.hole_at(offset).is_none() {
                self.reads.start_read(sources, at, block, Demand::Prefetch);
            }
            left = left.saturating_sub(block.end - block.position);
            offset = block.upto;
        }
    }

    #[cfg(test)]
    pub(crate) fn reads_in_flight(&self) -> usize {
        self.reads.in_flight()
    }
}

impl Segment {
    /// The offsets from `from` on for which the index has no block.
    fn unindexed_from(&self, from: Offset) -> Hole {
        debug_assert!(self.contains(from), "the hole is inside the segment");
        let first = self
            .index
            .as_ref()
            .and_then(|index| index.entries().first());
        let later = first.map(|entry| entry.base).filter(|base| *base > from);
        Hole {
            from,
            upto: later.unwrap_or(self.upto),
        }
    }
}
