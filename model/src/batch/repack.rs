//! Recompression of a batch.
//!
//! Owns: [`repack`], the only place where a client's records are compressed again.
//! Never: changes a record, an offset, a timestamp, or the producer and transaction fields.
//! Invariants: the records are the same bytes before and after; memory stays within the caller's
//! bound plus the compressed output.
//! Source: docs/design/kafka.md#validation; KIP-390 (levels).

use bytes::BytesMut;

use super::codec::{self, Packing};
use super::deep::{KeyRule, deep_check};
use super::retain::put_together;
use super::view::{BatchError, BatchInfo, Compression, HEADER_BYTES};

/// Recompresses the batch with `packing`; `None` if the records exceed `bytes_max` bytes.
///
/// # Errors
/// The records cannot be decoded.
pub fn repack(
    batch: &[u8],
    info: &BatchInfo,
    packing: Packing,
    bytes_max: usize,
) -> Result<Option<BytesMut>, BatchError> {
    let payload = batch.get(HEADER_BYTES..info.len()).unwrap_or_default();
    let mut records = Vec::new();
    match codec::decompress(info.compression, payload, &mut records, bytes_max) {
        Err(BatchError::Oversized) => return Ok(None),
        unpacked => unpacked?,
    }
    let same = (info.records, info.max_timestamp);
    let plain = put_together(batch, (&records, Compression::None), same);
    deep_check(&plain, &BatchInfo::parse_header(&plain)?, KeyRule::Optional)?;
    if packing.codec == Compression::None {
        return Ok(Some(plain));
    }
    drop(plain);
    let mut packed = Vec::new();
    codec::compress_as(packing, &records, &mut packed)?;
    Ok(Some(put_together(batch, (&packed, packing.codec), same)))
}

#[cfg(test)]
mod tests;
