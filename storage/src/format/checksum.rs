//! Fields under one checksum.
//!
//! Owns: the checksum, magic number and version of a fixed-length structure.
//! Never: panics on input.
//! Invariants: the magic number and version are checked before the checksum, so foreign and newer files get their own
//! errors.
//! Source: docs/design/storage.md#invariants (I11).

use model::wire::{Reader, Writer};

use super::FormatError;

/// Appends the CRC32C of everything so far, after padding to `len - 4`.
#[must_use]
pub fn with_checksum(mut writer: Writer, len: usize) -> Vec<u8> {
    add_checksum(&mut writer, len);
    writer.into_vec()
}

/// Like [`with_checksum`], but in a reusable writer.
pub fn add_checksum(writer: &mut Writer, len: usize) {
    writer.pad_to(len - 4);
    let crc = crc32c::crc32c(writer.as_slice());
    writer.u32(crc);
}

/// Verifies the CRC of the first `len` bytes and returns a reader over their fields.
///
/// # Errors
/// `Truncated` or `BadChecksum`.
pub fn verify_checksum<'a>(
    bytes: &'a [u8],
    len: usize,
    what: &'static str,
) -> Result<Reader<'a>, FormatError> {
    let whole = Reader::new(bytes, what).raw(len)?;
    let (fields, crc) = whole
        .split_last_chunk::<4>()
        .ok_or(FormatError::Truncated { what })?;
    if crc32c::crc32c(fields) != u32::from_le_bytes(*crc) {
        return Err(FormatError::BadChecksum { what });
    }
    Ok(Reader::new(fields, what))
}

/// Checks magic and version of a structure before its checksum, so that foreign and newer bytes are named as such.
///
/// # Errors
/// `Truncated`, `BadMagic` or `NewerVersion`.
pub fn check_kind(bytes: &[u8], magic: &[u8; 8], what: &'static str) -> Result<(), FormatError> {
    let mut reader = Reader::new(bytes, what);
    if reader.array()? != *magic {
        return Err(FormatError::BadMagic { what });
    }
    let found = reader.u32()?;
    if found > super::FORMAT_VERSION {
        return Err(FormatError::NewerVersion { what, found });
    }
    if found == 0 {
        return Err(FormatError::Inconsistent {
            what,
            why: "format version 0 does not exist",
        });
    }
    Ok(())
}
