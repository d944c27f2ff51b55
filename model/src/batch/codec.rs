//! The four compression codecs of record batches.
//!
//! Owns: compressing a batch's records and decompressing them within a hard limit.
//! Never: reserves memory by a size that the input announces without a bound of its own.
//! Invariants: output never exceeds the caller's limit; every malformed input is a [`BatchError::BadPayload`].
//! Source: KIP-98, RFC 1952, RFC 8878, LZ4 frame format 1.6, snappy framing of xerial; docs/design/runtime.md#limits.

mod lz4;
mod outline;
mod snappy;

use std::io::{Read, Write};

use super::view::{BatchError, Compression};

pub use outline::check_outline;

/// Largest accepted zstd window, as a power of two: 128 MiB. Level 22 announces it and every
/// consumer accepts it. The decoder reserves that much address space but touches only as much as it
/// outputs.  spec: ADR-0014
const ZSTD_WINDOW_LOG_MAX: u32 = 27;

/// Compression level of zstd for batches built here; the library's own default.
const ZSTD_LEVEL: i32 = 3;

/// Highest zstd level. Above it, one megabyte costs a data core more than 100 ms.
const ZSTD_LEVEL_MAX: i32 = 12;

/// Window of zstd when compressing, as a power of two: 2 MiB. The encoder's tables follow from it.
const ZSTD_WINDOW_LOG: u32 = 21;

/// Compression settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Packing {
    /// The codec.
    pub codec: Compression,
    /// The level on the codec's own scale, clamped to its range; `None` for the default.
    pub level: Option<i32>,
}

impl Compression {
    /// Every codec, by rising number on the wire.
    pub const ALL: [Self; 5] = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];

    /// The number in attribute bits 0 to 2.
    #[must_use]
    pub const fn to_wire(self) -> u8 {
        match self {
            Self::None => 0,
            Self::Gzip => 1,
            Self::Snappy => 2,
            Self::Lz4 => 3,
            Self::Zstd => 4,
        }
    }

    /// From attribute bits 0 to 2.
    ///
    /// # Errors
    /// [`BatchError::BadCompression`] for a number that names no codec.
    pub const fn from_wire(number: u8) -> Result<Self, BatchError> {
        match number {
            0 => Ok(Self::None),
            1 => Ok(Self::Gzip),
            2 => Ok(Self::Snappy),
            3 => Ok(Self::Lz4),
            4 => Ok(Self::Zstd),
            unknown => Err(BatchError::BadCompression(unknown)),
        }
    }
}

/// Decompresses `input` into `out`, replacing its contents, up to `limit` bytes.
///
/// # Errors
/// [`BatchError::BadPayload`] if the input is malformed or has trailing bytes, [`BatchError::Oversized`] if it gives
/// more than `limit`.
pub fn decompress(
    codec: Compression,
    input: &[u8],
    out: &mut Vec<u8>,
    limit: usize,
) -> Result<(), BatchError> {
    out.clear();
    match codec {
        Compression::None => {
            if input.len() > limit {
                return Err(TOO_LARGE);
            }
            out.extend_from_slice(input);
            Ok(())
        }
        Compression::Gzip => read_bounded(flate2::read::MultiGzDecoder::new(input), out, limit)
            .map_err(|error| error.named("gzip stream is malformed")),
        Compression::Snappy => snappy::decompress(input, out, limit),
        Compression::Lz4 => lz4::decompress(input, out, limit),
        Compression::Zstd => decompress_zstd(input, out, limit),
    }
}

/// Replaces `out` by `input` compressed.
///
/// # Errors
/// [`BatchError::BadPayload`] if the codec refuses, which none does for inputs a batch may have.
pub fn compress(codec: Compression, input: &[u8], out: &mut Vec<u8>) -> Result<(), BatchError> {
    compress_as(Packing { codec, level: None }, input, out)
}

/// Like [`compress`], at the requested level if the codec has levels.
///
/// # Errors
/// As [`compress`].
pub fn compress_as(packing: Packing, input: &[u8], out: &mut Vec<u8>) -> Result<(), BatchError> {
    out.clear();
    let Packing { codec, level } = packing;
    match codec {
        Compression::None => {
            out.extend_from_slice(input);
            Ok(())
        }
        Compression::Gzip => {
            let effort = level.and_then(|level| u32::try_from(level.min(9)).ok());
            let effort = effort.map_or_else(flate2::Compression::default, flate2::Compression::new);
            let mut encoder = flate2::write::GzEncoder::new(out, effort);
            encoder
                .write_all(input)
                .and_then(|()| encoder.finish())
                .map(|_| ())
                .map_err(|_| BatchError::BadPayload("gzip encoder failed"))
        }
        Compression::Snappy => snappy::compress(input, out),
        Compression::Lz4 => lz4::compress(input, out),
        Compression::Zstd => compress_zstd(input, out, level.unwrap_or(ZSTD_LEVEL))
            .map_err(|_| BatchError::BadPayload("zstd encoder failed")),
    }
}

fn compress_zstd(input: &[u8], out: &mut Vec<u8>, level: i32) -> std::io::Result<()> {
    let lowest = *zstd::compression_level_range().start();
    let level = level.clamp(lowest, ZSTD_LEVEL_MAX);
    let mut encoder = zstd::stream::write::Encoder::new(out, level)?;
    encoder.window_log(ZSTD_WINDOW_LOG)?;
    encoder.set_pledged_src_size(u64::try_from(input.len()).ok())?;
    encoder.write_all(input)?;
    encoder.finish().map(|_| ())
}

const TOO_LARGE: BatchError = BatchError::Oversized;

fn decompress_zstd(input: &[u8], out: &mut Vec<u8>, limit: usize) -> Result<(), BatchError> {
    const MALFORMED: BatchError = BatchError::BadPayload("zstd frame is malformed");
    let mut decoder = zstd::stream::read::Decoder::with_buffer(input).map_err(|_| MALFORMED)?;
    decoder
        .window_log_max(ZSTD_WINDOW_LOG_MAX)
        .map_err(|_| MALFORMED)?;
    read_bounded(decoder, out, limit).map_err(|error| error.named("zstd frame is malformed"))
}

/// How a bounded read ended early.
enum ReadStop {
    Malformed,
    TooLarge,
}

impl ReadStop {
    fn named(&self, malformed: &'static str) -> BatchError {
        match self {
            Self::Malformed => BatchError::BadPayload(malformed),
            Self::TooLarge => TOO_LARGE,
        }
    }
}

/// Appends all of `reader` to `out`. Memory grows only with the bytes read.
fn read_bounded(reader: impl Read, out: &mut Vec<u8>, limit: usize) -> Result<(), ReadStop> {
    let one_more = u64::try_from(limit).unwrap_or(u64::MAX).saturating_add(1);
    reader
        .take(one_more)
        .read_to_end(out)
        .map_err(|_| ReadStop::Malformed)?;
    if out.len() > limit {
        Err(ReadStop::TooLarge)
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
