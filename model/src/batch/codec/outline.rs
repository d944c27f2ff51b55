//! Checks the framing of compressed records without decompressing them.
//!
//! Owns: magic numbers, block lengths and ends of the four formats, read without decompressing.
//! Never: promises that the content decompresses; `decompress` finds that out.
//! Invariants: any input that `decompress` accepts passes here; the work grows with the number of
//! blocks, not with their bytes.
//! Source: RFC 1952, RFC 8878, LZ4 frame format 1.6, snappy framing of xerial; ADR-0014.

use zstd::zstd_safe;

use super::{BatchError, Compression, lz4, snappy};

const GZIP_MAGIC: [u8; 3] = [0x1f, 0x8b, 8];
/// Header of 10 bytes, one empty block of 2, checksum and size of 4 each.
const GZIP_BYTES_MIN: usize = 20;
/// Maximum expansion ratio of deflate.
const GZIP_GROWTH_MAX: u64 = 1_032;

/// Checks the framing of a batch's compressed records.
///
/// # Errors
/// [`BatchError::BadPayload`] if they can never be decompressed.
pub fn check_outline(codec: Compression, input: &[u8]) -> Result<(), BatchError> {
    let (is_plausible, why) = match codec {
        Compression::None => return Ok(()),
        Compression::Gzip => (is_gzip(input), "not a whole gzip stream"),
        Compression::Snappy => (snappy::is_whole(input), "not whole snappy blocks"),
        Compression::Lz4 => (lz4::is_whole(input), "not one whole lz4 frame"),
        Compression::Zstd => (is_zstd(input), "not whole zstd frames"),
    };
    if is_plausible {
        Ok(())
    } else {
        Err(BatchError::BadPayload(why))
    }
}

/// A gzip stream has no inner lengths, so only its header and trailing size can be checked.
fn is_gzip(input: &[u8]) -> bool {
    let bytes = u64::try_from(input.len()).unwrap_or(u64::MAX);
    let most = bytes.saturating_mul(GZIP_GROWTH_MAX);
    let size = input.last_chunk().map(|size| u32::from_le_bytes(*size));
    input.len() >= GZIP_BYTES_MIN
        && input.starts_with(&GZIP_MAGIC)
        && size.is_some_and(|size| u64::from(size) <= most)
}

fn is_zstd(mut input: &[u8]) -> bool {
    while !input.is_empty() {
        let frame = zstd_safe::find_frame_compressed_size(input).ok();
        let Some(rest) = frame
            .filter(|frame| *frame > 0)
            .and_then(|frame| input.get(frame..))
        else {
            return false;
        };
        input = rest;
    }
    true
}

#[cfg(test)]
mod tests;
