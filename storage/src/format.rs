//! Bytes on disk: one module per kind of file, written down in `docs/format.md`.
//!
//! Owns: encoding and decoding of superblock, journal, manifest, segment and derived files; paths.
//! Never: performs I/O; trusts a length before it bounded it (I11).
//! Invariants: every structure is little-endian and has a magic number, a version and a checksum. A decoder never accepts
//! another kind of structure.
//! Source: docs/design/storage.md#layout, ADR-0004.

pub mod chain;
pub mod checksum;
pub mod compacted;
pub mod cut;
pub mod ends;
pub mod frame;
pub mod index_file;
pub mod journal;
pub mod layout;
pub mod manifest;
pub mod scrub;
pub mod segment;
pub mod snapshot;
pub mod superblock;
#[cfg(test)]
mod tests;

use model::limits::BLOCK_BYTES;
use model::wire::DecodeError;

/// Version of every file written by this build.
pub const FORMAT_VERSION: u32 = 1;

/// A flag in a journal or segment header: no group uses the last block. A file that ends with a group is therefore
/// truncated.
pub const FLAG_END_KEPT: u32 = 1;

/// A unique identifier of a file or a lineage of files.
pub type Uid = [u8; 16];

/// The reason why bytes cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    /// Fewer bytes than needed.
    #[error("{what} is cut short")]
    Truncated {
        /// The structure being decoded.
        what: &'static str,
    },
    /// Another kind of bytes, or none (zeros).
    #[error("{what} has no magic number")]
    BadMagic {
        /// The structure being decoded.
        what: &'static str,
    },
    /// Written by a newer build.
    #[error("{what} has format version {found}, this build reads up to {FORMAT_VERSION}")]
    NewerVersion {
        /// The structure being decoded.
        what: &'static str,
        /// The version in the bytes.
        found: u32,
    },
    /// The checksum does not match.
    #[error("{what} fails its checksum")]
    BadChecksum {
        /// The structure being decoded.
        what: &'static str,
    },
    /// A checked field has a value that no writer writes.
    #[error("{what} is inconsistent: {why}")]
    Inconsistent {
        /// The structure being decoded.
        what: &'static str,
        /// Which rule is broken.
        why: &'static str,
    },
    /// Valid bytes of another file, position or sequence: misdirected or stale.
    #[error("{what} belongs to another place: {why}")]
    Misplaced {
        /// The structure being decoded.
        what: &'static str,
        /// The field that differs.
        why: &'static str,
    },
}

impl From<DecodeError> for FormatError {
    fn from(error: DecodeError) -> Self {
        let what = "a field";
        let why = match error {
            DecodeError::Truncated(what) => return Self::Truncated { what },
            DecodeError::Checksum(what) => return Self::BadChecksum { what },
            DecodeError::TooLong { .. } => "it is too long",
            DecodeError::NotText => "it is no text",
            DecodeError::Illegal { .. } => "it has a value that no writer writes",
            DecodeError::UnknownMandatory { .. } => "it is of a newer release",
            DecodeError::TrailingBytes(_) => "something follows it",
        };
        Self::Inconsistent { what, why }
    }
}

/// `len` rounded up to whole blocks.
#[must_use]
pub const fn round_up(len: usize) -> usize {
    len.div_ceil(BLOCK_BYTES) * BLOCK_BYTES
}
