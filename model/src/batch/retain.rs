//! A batch of some of a batch's records.
//!
//! Owns: [`retain`] and [`hollow`], the only places that make a stored batch smaller.
//! Never: changes a record, an offset or a timestamp.
//! Invariants: offsets, epoch, producer and sequence stay; a record that stays is copied byte for
//! byte; the largest timestamp is that of the retained records.
//! Source: docs/design/kafka.md#compaction, docs/design/kafka.md#compaction; KIP-98.

use bytes::BytesMut;

use super::codec;
use super::records::{Record, Records};
use super::view::{
    BatchError, BatchInfo, CODEC_MASK, CRC_AT, CRC_FROM, Compression, HEADER_BYTES, LENGTH_UPTO,
    MAX_TIMESTAMP_AT,
};

/// Position of the length field, four bytes.
const LENGTH_AT: usize = 8;
/// Position of the lower byte of the attributes, which has the codec.
const CODEC_AT: usize = 22;
/// Position of the record count, four bytes.
const COUNT_AT: usize = 57;

/// Result of filtering a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Retained {
    /// Every record stays: the batch is unchanged.
    All,
    /// Some stay.
    Some(BytesMut),
    /// None stays.
    None,
}

/// Keeps the records that `keep` accepts, compressed as they were. `scratch` is memory for decompressed ones.
///
/// # Errors
/// The records cannot be read.
pub fn retain(
    batch: &[u8],
    info: &BatchInfo,
    scratch: &mut Vec<u8>,
    mut keep: impl FnMut(&Record<'_>) -> bool,
) -> Result<Retained, BatchError> {
    let (mut kept, mut count, mut latest) = (Vec::new(), 0, -1);
    for record in Records::open(batch, info, scratch)? {
        let record = record?;
        if keep(&record) {
            kept.extend_from_slice(record.raw);
            count += 1;
            latest = latest.max(record.timestamp(info));
        }
    }
    if count == info.records {
        return Ok(Retained::All);
    }
    if count == 0 {
        return Ok(Retained::None);
    }
    let mut compressed = Vec::new();
    let is_compressed = info.compression != Compression::None
        && codec::compress(info.compression, &kept, &mut compressed).is_ok();
    let (payload, codec) = match is_compressed {
        true => (&compressed, info.compression),
        false => (&kept, Compression::None),
    };
    Ok(Retained::Some(put_together(
        batch,
        (payload, codec),
        (count, latest),
    )))
}

/// Removes all records. A producer's newest batch is kept in this form to preserve its sequence.
#[must_use]
pub fn hollow(batch: &[u8]) -> BytesMut {
    put_together(batch, (&[], Compression::None), (0, -1))
}

/// Rebuilds the batch with a new payload, codec, record count and largest timestamp.
pub(super) fn put_together(
    batch: &[u8],
    (payload, codec): (&[u8], Compression),
    (count, latest): (u32, i64),
) -> BytesMut {
    let mut out = BytesMut::with_capacity(HEADER_BYTES + payload.len());
    out.extend_from_slice(batch.get(..HEADER_BYTES).unwrap_or_default());
    out.extend_from_slice(payload);
    let behind = i32::try_from(out.len().saturating_sub(LENGTH_UPTO)).unwrap_or(i32::MAX);
    put(&mut out, LENGTH_AT, behind.to_be_bytes());
    if let Some(flags) = out.get_mut(CODEC_AT) {
        *flags = *flags & !CODEC_MASK | codec.to_wire();
    }
    put(&mut out, MAX_TIMESTAMP_AT, latest.to_be_bytes());
    put(&mut out, COUNT_AT, count.to_be_bytes());
    let crc = crc32c::crc32c(out.get(CRC_FROM..).unwrap_or_default());
    put(&mut out, CRC_AT, crc.to_be_bytes());
    out
}

fn put<const N: usize>(out: &mut BytesMut, at: usize, field: [u8; N]) {
    if let Some(place) = out.get_mut(at..at + N) {
        place.copy_from_slice(&field);
    }
}

#[cfg(test)]
mod tests;
