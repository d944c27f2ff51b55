//! The formats of a join: the token, the two frames and the two files.
//!
//! Owns: their common envelope of kind, version and checksum.
//! Never: decides who may join.
//! Invariants: bytes of one kind never decode as another; `Debug` shows no secret.
//! Source: ADR-0038, docs/format.md#files-of-a-cluster-member.

mod files;
mod frames;
#[cfg(test)]
mod tests;
mod token;

use model::wire::{DecodeError, Reader, Writer};

pub use files::{KeyFile, PendingJoin, Seat};
pub use frames::{JoinAnswer, JoinRequest, Protection, Rejection};
pub use token::{Token, TokenError};

/// Bytes of `host:port`: the longest DNS name with a port.
pub const ADDRESS_BYTES_MAX: usize = 261;

const VERSION: u8 = 1;

#[derive(Clone, Copy)]
pub(crate) enum Kind {
    Token = 1,
    Request = 2,
    Answer = 3,
    KeyFile = 4,
    PendingJoin = 5,
    Offer = 6,
}

pub(crate) fn seal(kind: Kind, body: impl FnOnce(&mut Writer)) -> Vec<u8> {
    let mut out = Writer::new();
    out.u8(kind as u8).u8(VERSION);
    body(&mut out);
    let checksum = crc32c::crc32c(out.as_slice());
    out.raw(&checksum.to_le_bytes());
    out.into_vec()
}

pub(crate) fn unseal<T>(
    kind: Kind,
    bytes: &[u8],
    body: impl FnOnce(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<T, DecodeError> {
    const WHAT: &str = "the content";
    let (sealed, checksum) = bytes
        .split_last_chunk()
        .ok_or(DecodeError::Truncated(WHAT))?;
    if crc32c::crc32c(sealed) != u32::from_le_bytes(*checksum) {
        return Err(DecodeError::Checksum(WHAT));
    }
    let mut reader = Reader::new(sealed, WHAT);
    let [found, version] = reader.array()?;
    if [found, version] != [kind as u8, VERSION] {
        return Err(DecodeError::UnknownMandatory {
            kind: found,
            version,
        });
    }
    let value = body(&mut reader)?;
    reader.end().map(|()| value)
}

/// Addresses end up in logs and on terminals, so control characters are refused.
fn read_address(reader: &mut Reader<'_>) -> Result<String, DecodeError> {
    let text = reader.text(ADDRESS_BYTES_MAX)?;
    match text.bytes().find(|byte| !byte.is_ascii_graphic()) {
        None => Ok(text.to_owned()),
        Some(byte) => Err(DecodeError::Illegal {
            what: "character in an address",
            value: byte.into(),
        }),
    }
}
