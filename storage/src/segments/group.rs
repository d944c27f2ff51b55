//! One segment group: its batches, its bytes and its block in the cache.
//!
//! Owns: cutting a group from a write buffer and encoding it.
//! Never: decides when to write; `flush` does.
//! Invariants: a group is a run of whole batches from `flushing_upto`. Small batches share one cache buffer with the
//! header.
//! Source: docs/design/storage.md#layout.

use bytes::{Bytes, BytesMut};
use model::batch::crc_with_batch;
use model::invariant;
use model::offset::{LeaderEpoch, Offset};
use model::wire::Writer;

use super::Segments;
use crate::buffers::{Gathered, Pieces};
use crate::cache::{CachedBatch, CachedBlock};
use crate::format::round_up;
use crate::format::segment::{GROUP_HEADER_BYTES, GroupHeader, PAYLOAD_BYTES_MAX};
use crate::ids::LogId;
use crate::log::state::{GroupInFlight, Log};
use crate::log::write_buffer::BufferedBatch;
use crate::shared::Shared;

/// Bytes of batches in one group, unless a single batch is larger.
const GROUP_PAYLOAD_MAX: usize = 1 << 20;
const _: () = assert!(
    GROUP_PAYLOAD_MAX <= PAYLOAD_BYTES_MAX,
    "recovery accepts the largest group"
);

/// Groups whose batches are smaller than this on average are copied into one piece.
const GATHER_BELOW_BYTES: usize = 8 * 1024;

/// The run of batches that one group takes.
pub(super) struct Cut {
    pub(super) upto: Offset,
    pub(super) bytes: usize,
    pub(super) batches: u32,
    pub(super) first_epoch: LeaderEpoch,
    pub(super) last_epoch: LeaderEpoch,
    pub(super) max_timestamp: i64,
    pub(super) chain_after: u64,
}

impl Cut {
    fn of(batch: &BufferedBatch) -> Self {
        Self {
            upto: batch.last.next(),
            bytes: batch.bytes.len(),
            batches: 1,
            first_epoch: batch.epoch,
            last_epoch: batch.epoch,
            max_timestamp: batch.max_timestamp,
            chain_after: batch.chain_after,
        }
    }

    fn add(&mut self, batch: &BufferedBatch) {
        debug_assert!(
            batch.base == self.upto,
            "the batches of a group are contiguous"
        );
        self.upto = batch.last.next();
        self.bytes += batch.bytes.len();
        self.batches += 1;
        self.last_epoch = batch.epoch;
        self.max_timestamp = self.max_timestamp.max(batch.max_timestamp);
        self.chain_after = batch.chain_after;
    }

    /// Whether the batches are better copied into one piece.
    fn is_small(&self) -> bool {
        self.batches > 1 && self.bytes / (self.batches as usize) < GATHER_BELOW_BYTES
    }
}

impl Segments {
    /// Returns the pieces of a group, header first, and the shared buffer if its batches were copied together.
    pub(super) fn encode_group(
        &mut self,
        shared: &mut Shared,
        id: LogId,
        cut: &Cut,
        header: &GroupHeader,
    ) -> (Pieces, Option<Gathered>) {
        let log = shared.logs.live(id);
        if cut.is_small() {
            let whole = shared.cache.memory(GROUP_HEADER_BYTES + cut.bytes);
            let (whole, gathered) = log.gather(cut, header, (whole, &mut self.header));
            debug_assert!(
                gathered.bytes.len() == cut.bytes,
                "the payload has the planned length"
            );
            return (Pieces::from_iter([whole]), Some(gathered));
        }
        let crc = |crc, batch: &BufferedBatch| crc_with_batch(crc, &batch.bytes);
        let crc = log.batches_of(cut).fold(0, crc);
        header.encode_into((cut.bytes, crc), &mut self.header);
        let mut pieces = shared.outbox.list(1 + cut.batches as usize);
        pieces.push(shared.outbox.draft(&[self.header.as_slice()]));
        pieces.extend(log.batches_of(cut).map(|batch| batch.bytes.clone()));
        debug_assert!(
            pieces.len() == 1 + header.batches as usize,
            "the header counts the batches that follow it"
        );
        (pieces, None)
    }
}

impl Log {
    /// The run of batches from `flushing_upto` that fits into `left` bytes of the segment.
    pub(super) fn cut_group(&self, left: u64) -> Option<Cut> {
        let mut batches = self.buffer.iter_from(self.flushing_upto);
        let first = batches.next()?;
        debug_assert!(
            first.base == self.flushing_upto,
            "a group starts at a batch boundary"
        );
        let fits = |bytes: usize| round_up(GROUP_HEADER_BYTES + bytes) as u64 <= left;
        if !fits(first.bytes.len()) {
            return None;
        }
        let mut cut = Cut::of(first);
        for batch in batches {
            let bytes = cut.bytes + batch.bytes.len();
            if bytes > GROUP_PAYLOAD_MAX || !fits(bytes) {
                break;
            }
            cut.add(batch);
        }
        debug_assert!(
            cut.upto < self.log_end || cut.chain_after == self.chain,
            "the last group reaches the log's chain hash"
        );
        Some(cut)
    }

    fn batches_of(&self, cut: &Cut) -> impl Iterator<Item = &BufferedBatch> {
        self.buffer.iter_range(self.flushing_upto, cut.upto)
    }

    /// Copies the header and the batches into one empty cache buffer.
    fn gather(
        &self,
        cut: &Cut,
        header: &GroupHeader,
        (mut whole, writer): (BytesMut, &mut Writer),
    ) -> (Bytes, Gathered) {
        debug_assert!(whole.is_empty(), "a reused buffer holds no old bytes");
        let memory = whole.capacity();
        whole.resize(GROUP_HEADER_BYTES, 0);
        self.batches_of(cut)
            .for_each(|batch| whole.extend_from_slice(&batch.bytes));
        debug_assert!(
            whole.capacity() == memory,
            "the group fits the buffer that the cache counts"
        );
        let (place, batches) = whole.split_at_mut(GROUP_HEADER_BYTES);
        header.encode_into((batches.len(), crc32c::crc32c(batches)), writer);
        place.copy_from_slice(writer.as_slice());
        // Splitting lets the cache reclaim the buffer once no slice of it is held.
        let whole = whole.split().freeze();
        let bytes = whole.slice(GROUP_HEADER_BYTES..);
        (whole, Gathered { bytes, memory })
    }

    /// Moves the batches of a durable group from the write buffer into an empty cache block.
    pub(super) fn take_block(
        &mut self,
        group: GroupInFlight,
        mut block: CachedBlock,
    ) -> CachedBlock {
        debug_assert!(
            self.buffer.first_offset() == Some(group.base),
            "batches leave the write buffer oldest first"
        );
        let gathered = group.payload.map(|payload| block.push_gathered(payload));
        let mut start = 0;
        while let Some(batch) = self.buffer.take_below(group.upto) {
            let len = batch.bytes.len();
            let (piece, from) = match gathered {
                Some(piece) => (piece, start),
                None => (block.push_piece(batch.bytes), 0),
            };
            block.push_batch(CachedBatch {
                base: batch.base,
                last: batch.last,
                max_timestamp: batch.max_timestamp,
                piece,
                start: from,
                end: from + len,
            });
            start += len;
        }
        debug_assert!(
            block.last().map(Offset::next) == Some(group.upto),
            "the cache receives the whole group"
        );
        block
    }

    /// The size of a group that holds only the next batch.
    pub(super) fn next_group_bytes(&self) -> u64 {
        let Some(batch) = self.buffer.iter_from(self.flushing_upto).next() else {
            invariant!("a segment is prepared only for a waiting batch")
        };
        round_up(GROUP_HEADER_BYTES + batch.bytes.len()) as u64
    }
}
