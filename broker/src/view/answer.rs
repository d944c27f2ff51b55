//! The batches of a view's answer.
//!
//! Owns: joining the records of many stored batches into few new ones.
//! Never: copies a field of a stored header into a new batch that an excluded record has shaped, such as its first timestamp.
//! Invariants: offsets rise. A batch lies within one leader epoch, or a client would take it for a truncation. No batch is
//! transactional, because a view shows no markers.
//! Source: docs/design/views.md#answers.

use api::partition::Records as Chunks;
use bytes::Bytes;
use model::batch::{
    BatchBuilder, BatchError, BatchInfo, Compression, HEADER_BYTES, NewRecord, Record,
    stamp_log_append_time, stamp_offset_epoch,
};
use model::limits::view::JOINED_BYTES_MAX;
use model::offset::{LeaderEpoch, Offset};
use smallvec::SmallVec;

/// Offsets that one batch spans: far below what a header can say.
const SPAN_MAX: u64 = 1 << 30;

/// Bytes that a record may gain in another batch, where its length and its two deltas may be longer.
const GROWTH_BYTES_MAX: usize = 14;

/// The records that a scan has found.
#[derive(Debug, Default)]
pub(super) struct Answer {
    closed: Chunks,
    closed_bytes: usize,
    open: Option<Open>,
    /// Bytes that were compressed since the last [`Self::take_packed`].
    packed_bytes: usize,
}

/// A batch that takes more records.
#[derive(Debug)]
struct Open {
    builder: BatchBuilder,
    kind: Kind,
    base: Offset,
    base_timestamp: i64,
    /// The offset at which its reader goes on.
    end: Offset,
}

/// What the records of one batch have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Kind {
    epoch: Option<LeaderEpoch>,
    compression: Compression,
    log_append_time: Option<i64>,
}

impl Answer {
    /// The bytes that these records add at most, before compression.
    pub(super) fn room_for(records: &[Record<'_>]) -> usize {
        let each = records.iter().map(|one| one.raw.len() + GROWTH_BYTES_MAX);
        HEADER_BYTES + each.sum::<usize>()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.closed.is_empty() && self.open.is_none()
    }

    /// Its length, with the last batch still uncompressed.
    pub(super) fn bytes(&self) -> usize {
        self.closed_bytes + self.open.as_ref().map_or(0, |open| open.builder.bytes())
    }

    /// Adds a stored batch of which every record is shown.
    pub(super) fn push_whole(&mut self, batch: Bytes) {
        debug_assert!(batch.len() > HEADER_BYTES, "the batch has a record");
        self.close();
        self.closed_bytes += batch.len();
        self.closed.push(batch);
    }

    /// Adds one record of a stored batch.
    ///
    /// # Errors
    /// The record alone is larger than a batch may be.
    pub(super) fn push(&mut self, record: &Record<'_>, info: &BatchInfo) -> Result<(), BatchError> {
        let (offset, timestamp_ms) = (record.offset(info), record.timestamp(info));
        let kind = Kind {
            epoch: info.leader_epoch,
            compression: info.compression,
            log_append_time: info.is_log_append_time.then_some(timestamp_ms),
        };
        let takes_it = |open: &Open| {
            open.kind == kind
                && open.base.distance(offset) < SPAN_MAX
                && open.builder.bytes() + record.raw.len() <= JOINED_BYTES_MAX
                && timestamp_ms.checked_sub(open.base_timestamp).is_some()
        };
        if !self.open.as_ref().is_some_and(takes_it) {
            self.close();
        }
        let open = self.open.get_or_insert_with(|| Open {
            builder: BatchBuilder::new(timestamp_ms).compression(kind.compression),
            kind,
            base: offset,
            base_timestamp: timestamp_ms,
            end: offset,
        });
        debug_assert!(offset >= open.end, "offsets rise");
        let headers: SmallVec<[_; 8]> = record.headers.collect();
        let copy = NewRecord {
            timestamp_ms,
            key: record.key,
            value: record.value,
            headers: &headers,
        };
        let pushed = open.builder.push_at(delta(open.base, offset), &copy);
        open.end = offset.next();
        self.open.take_if(|open| open.builder.records() == 0);
        pushed
    }

    /// Notes that a stored batch has no further record to show, so that the reader need not come back to it.
    pub(super) fn reach(&mut self, info: &BatchInfo) {
        let end = info.end_offset();
        match &mut self.open {
            Some(open)
                if open.kind.epoch == info.leader_epoch && open.base.distance(end) <= SPAN_MAX =>
            {
                debug_assert!(end >= open.end, "a scan goes forward");
                open.end = end;
            }
            Some(_) => self.close(),
            None => {}
        }
    }

    /// The bytes that were compressed since the last call.
    pub(super) fn take_packed(&mut self) -> usize {
        std::mem::take(&mut self.packed_bytes)
    }

    /// The batches and their length.
    pub(super) fn finish(&mut self) -> (Chunks, usize) {
        self.close();
        let bytes = std::mem::take(&mut self.closed_bytes);
        debug_assert_eq!(
            bytes,
            self.closed.iter().map(Bytes::len).sum::<usize>(),
            "the length matches the batches"
        );
        (std::mem::take(&mut self.closed), bytes)
    }

    fn close(&mut self) {
        let Some(open) = self.open.take() else {
            return;
        };
        debug_assert!(
            open.builder.records() > 0,
            "kafka-go fails at an empty batch"
        );
        if open.kind.compression != Compression::None {
            self.packed_bytes += open.builder.bytes();
        }
        let mut batch = open
            .builder
            .reaching(delta(open.base, open.end) - 1)
            .build();
        if let Some(time) = open.kind.log_append_time {
            stamp_log_append_time(&mut batch, time);
        }
        stamp_offset_epoch(&mut batch, open.base, open.kind.epoch.unwrap_or_default());
        self.closed_bytes += batch.len();
        self.closed.push(batch.freeze());
    }
}

fn delta(base: Offset, offset: Offset) -> u32 {
    debug_assert!(
        base.distance(offset) <= SPAN_MAX,
        "a batch's span is bounded"
    );
    u32::try_from(base.distance(offset)).unwrap_or(u32::MAX)
}
