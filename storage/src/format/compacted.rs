//! The extra header fields of a compacted segment: its end, and when its tombstones were first seen.
//!
//! Owns: [`Extra`] and its place in the header block, which is reserved in other segments.
//! Never: decides when a tombstone expires.
//! Invariants: entries rise in offsets; there are [`SEEN_MAX`] at most.
//! Source: docs/design/storage.md#retention; KIP-534.

use model::limits::BLOCK_BYTES;
use model::offset::Offset;
use model::wire::Writer;

use super::FormatError;
use super::checksum::{add_checksum, verify_checksum};
use super::segment::SegmentHeader;

/// The maximum number of entries in one segment.
pub const SEEN_MAX: usize = 64;

/// The position of the extra fields in the header block.
const AT: usize = 160;
const _: () = assert!(
    AT + 16 + 16 * SEEN_MAX + 4 <= BLOCK_BYTES,
    "all entries fit the header block"
);
const WHAT: &str = "segment header";

/// The time at which compaction first saw a range of records. The range starts where the previous entry ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seen {
    /// The end of the range, exclusive.
    pub upto: Offset,
    /// Wall clock, ms.
    pub at_ms: i64,
}

/// The header fields that only a compacted segment has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Extra {
    /// First offset after the segment; zero in others.
    pub upto: Offset,
    /// When its tombstones were first seen.
    pub seen: Vec<Seen>,
}

/// The header block of a compacted segment.
#[must_use]
pub fn encode_header(header: &SegmentHeader, upto: Offset, seen: &[Seen]) -> Vec<u8> {
    let mut writer = Writer::with_capacity(BLOCK_BYTES);
    header.write_fields(&mut writer);
    writer.pad_to(AT);
    writer.u64(upto.get());
    let seen = seen.get(..SEEN_MAX).unwrap_or(seen);
    writer.u32(u32::try_from(seen.len()).unwrap_or(0)).u32(0);
    for entry in seen {
        writer.u64(entry.upto.get()).i64(entry.at_ms);
    }
    add_checksum(&mut writer, BLOCK_BYTES);
    writer.into_vec()
}

/// Decodes the extra fields from the first valid copy of the header.
///
/// # Errors
/// Neither copy is valid, or there are too many entries.
pub fn decode_extra(blocks: &[u8]) -> Result<Extra, FormatError> {
    decode(blocks).or_else(|first| decode(blocks.get(BLOCK_BYTES..).ok_or(first)?))
}

fn decode(block: &[u8]) -> Result<Extra, FormatError> {
    let mut fields = verify_checksum(block, BLOCK_BYTES, WHAT)?;
    fields.raw(AT)?;
    let upto = Offset::new(fields.u64()?);
    let count = fields.u32()? as usize;
    fields.u32()?;
    if count > SEEN_MAX {
        return Err(FormatError::Inconsistent {
            what: WHAT,
            why: "it has too many times of tombstones",
        });
    }
    let mut seen = Vec::with_capacity(count);
    for _ in 0..count {
        seen.push(Seen {
            upto: Offset::new(fields.u64()?),
            at_ms: fields.i64()?,
        });
    }
    Ok(Extra { upto, seen })
}
