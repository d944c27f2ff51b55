//! What one fetch brought, and the records that a replay keeps of it.
//!
//! Owns: [`Piece`], [`Want`], [`Opened`].
//! Never: needs the machine, so a worker thread can decompress.
//! Invariants: what does not fit is dropped and fetched again, so compression cannot multiply the memory of a replay.
//! Source: docs/replay.md#replay, ADR-0059.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

use crate::batch::{BatchError, BatchInfo, Batches, Record, Records};
use crate::ids::PartitionId;
use crate::limits::replay::{AHEAD_BYTES_MIN, UNPACKED_BYTES_MAX};
use crate::offset::Offset;

/// The answer to one fetch.
#[derive(Clone, Debug)]
pub struct Piece {
    /// The batches that hold something for the reader.
    pub batches: Vec<(BatchInfo, Bytes)>,
    /// The offset after its last batch of any kind; 0 if it has none.
    pub next: Offset,
    /// The end of what the reader may see now.
    pub readable_end: Offset,
}

impl Piece {
    /// The batches in `chunks`, without those that `is_hidden` names: markers, carriers and aborted records.
    ///
    /// # Errors
    /// The bytes are no batches. A last batch that is cut short is left for the next fetch.
    pub fn new<'a>(
        chunks: impl IntoIterator<Item = &'a Bytes>,
        readable_end: Offset,
        mut is_hidden: impl FnMut(&BatchInfo) -> bool,
    ) -> Result<Self, BatchError> {
        let mut piece = Self::gone(Offset::ZERO);
        piece.readable_end = readable_end;
        let with_chunk = |chunk: &'a Bytes| Batches::new(chunk).map(move |batch| (chunk, batch));
        for (chunk, batch) in chunks.into_iter().flat_map(with_chunk) {
            if matches!(batch, Err(BatchError::Truncated { .. })) {
                break;
            }
            let (info, bytes) = batch?;
            piece.next = info.end_offset();
            if !is_hidden(&info) {
                piece.batches.push((info, chunk.slice_ref(bytes)));
            }
        }
        Ok(piece)
    }

    /// Stands for the offsets below `log_start`, which retention has removed.
    #[must_use]
    pub const fn gone(log_start: Offset) -> Self {
        Self {
            batches: Vec::new(),
            next: log_start,
            readable_end: Offset::MAX,
        }
    }
}

/// A fetch that a replay needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Want {
    /// The topic.
    pub topic: Arc<str>,
    /// The partition.
    pub partition: PartitionId,
    /// The first offset.
    pub from: Offset,
    /// The bytes to ask for.
    pub fetch_bytes: usize,
    pub(super) to: Offset,
    pub(super) keep_bytes: usize,
    pub(super) floor_ms: i64,
    pub(super) lane: usize,
}

/// The records that a replay keeps of a piece.
#[derive(Debug)]
pub struct Opened<T> {
    pub(super) items: VecDeque<Item<T>>,
    pub(super) next: Offset,
    pub(super) floor_ms: i64,
    /// What to ask for the next time.
    pub(super) fetch_bytes: usize,
    pub(super) lane: usize,
}

#[derive(Debug)]
pub(super) struct Item<T> {
    pub(super) record: T,
    pub(super) offset: Offset,
    pub(super) time_ms: i64,
    pub(super) bytes: usize,
}

impl Want {
    /// Opens the answer. `keep` gives a record's form and the bytes that this holds, or `None` if a filter passes it by.
    ///
    /// # Errors
    /// A batch is damaged. A replay does not skip it.
    pub fn open<T>(
        &self,
        piece: &Piece,
        mut keep: impl FnMut(&Record<'_>, &BatchInfo) -> Option<(T, usize)>,
    ) -> Result<Opened<T>, BatchError> {
        let mut opened = Opened {
            items: VecDeque::new(),
            next: self.from,
            floor_ms: self.floor_ms,
            fetch_bytes: 2 * self.fetch_bytes,
            lane: self.lane,
        };
        let (mut kept, mut packed, mut unpacked, mut scratch) = (0, 0, 0, Vec::new());
        for (info, bytes) in &piece.batches {
            if info.base_offset >= self.to {
                break;
            }
            if kept >= self.keep_bytes || unpacked >= UNPACKED_BYTES_MAX {
                return Ok(opened.cut(packed));
            }
            scratch.clear();
            for record in Records::open(bytes, info, &mut scratch)? {
                let record = record?;
                if !(self.from..self.to).contains(&record.offset(info)) {
                    continue;
                }
                if kept >= self.keep_bytes {
                    return Ok(opened.cut(packed + bytes.len()));
                }
                kept += opened.add(&record, info, keep(&record, info));
            }
            opened.next = opened.next.max(info.end_offset().min(self.to));
            (packed, unpacked) = (packed + bytes.len(), unpacked + scratch.len());
        }
        opened.next = opened.next.max(piece.next.min(self.to));
        Ok(opened)
    }
}

impl<T> Opened<T> {
    /// Passes one record, and gives the bytes that it holds.
    fn add(&mut self, record: &Record<'_>, batch: &BatchInfo, kept: Option<(T, usize)>) -> usize {
        let offset = record.offset(batch);
        self.next = offset.next();
        self.floor_ms = self.floor_ms.max(record.timestamp(batch));
        let Some((record, bytes)) = kept else {
            return 0;
        };
        let bytes = bytes + size_of::<Item<T>>();
        self.items.push_back(Item {
            record,
            offset,
            time_ms: self.floor_ms,
            bytes,
        });
        bytes
    }

    /// Only `packed` bytes of the fetch were of use, so the next one asks for no more.
    fn cut(mut self, packed: usize) -> Self {
        self.fetch_bytes = packed.max(AHEAD_BYTES_MIN);
        self
    }
}
