//! The index beside a sealed segment: derived, rebuilt on any doubt.
//!
//! Owns: an rkyv archive in an envelope of magic, version, length and CRC.
//! Never: serves as evidence about the log (I9).
//! Invariants: names the segment and the end it describes; a reader that expects others ignores it.
//! Source: docs/design/kafka.md#indexes, docs/design/storage.md#invariants (I9).

use rkyv::api::high::to_bytes_in;
use rkyv::util::AlignedVec;
use rkyv::{Archive, Deserialize, Serialize};

use super::{FORMAT_VERSION, FormatError, Uid};
use model::wire::{Reader, Writer};

const MAGIC: &[u8; 8] = b"RMQINDEX";
const WHAT: &str = "index file";

/// The maximum number of entries in a file.
pub const ENTRIES_MAX: usize = 65_536;

/// The maximum size of a file.
pub const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;
const _: () = assert!(
    ((ENTRIES_MAX + 8) * size_of::<Entry>()) as u64 <= FILE_BYTES_MAX,
    "the largest index can be loaded"
);

/// The capacity that an envelope keeps between files. It fits most indexes and snapshots.
const ENVELOPE_KEPT_BYTES: usize = 128 * 1024;

/// One entry.
#[derive(Archive, Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct Entry {
    /// First offset of the group.
    pub base: u64,
    /// File position of the group.
    pub position: u64,
    /// Largest timestamp from here to the next entry, ms; -1 if none.
    pub max_timestamp: i64,
}

/// The index of one segment.
#[derive(Archive, Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct IndexFile {
    /// Segment.
    pub segment: Uid,
    /// File position up to which it describes the segment.
    pub end: u64,
    /// First offset after that.
    pub upto: u64,
    /// Rising in offset and position.
    pub entries: Vec<Entry>,
}

impl IndexFile {
    /// The file's bytes.
    ///
    /// # Errors
    /// `Inconsistent` if it has more than [`ENTRIES_MAX`] entries.
    pub fn encode(&self) -> Result<Vec<u8>, FormatError> {
        let mut envelope = Envelope::default();
        self.encode_into(&mut envelope)?;
        Ok(envelope.parts().concat())
    }

    /// Like [`Self::encode`], but into a reusable envelope.
    ///
    /// # Errors
    /// See [`Self::encode`].
    pub fn encode_into(&self, envelope: &mut Envelope) -> Result<(), FormatError> {
        let too_large = FormatError::Inconsistent {
            what: WHAT,
            why: "too many entries",
        };
        if self.entries.len() > ENTRIES_MAX {
            return Err(too_large);
        }
        let len = size_of::<Self>() + size_of_val(self.entries.as_slice());
        let archive = |body| to_bytes_in::<_, rkyv::rancor::Error>(self, body);
        envelope.fill(MAGIC, len, archive).map_err(|_| too_large)
    }

    /// Reads a file's bytes.
    ///
    /// # Errors
    /// Any [`FormatError`] but `Misplaced`.
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        let body = unwrap(bytes, MAGIC, WHAT)?;
        let malformed = FormatError::Inconsistent {
            what: WHAT,
            why: "archive is malformed",
        };
        let index = rkyv::from_bytes::<Self, rkyv::rancor::Error>(&body).map_err(|_| malformed)?;
        if index.entries.len() > ENTRIES_MAX {
            return Err(malformed);
        }
        Ok(index)
    }
}

/// A reusable buffer for a derived file: magic number, version, CRC32C and length, followed by the archive.
#[derive(Debug, Default)]
pub struct Envelope {
    head: Writer,
    body: AlignedVec<16>,
}

impl Envelope {
    /// The header and the archive.
    #[must_use]
    pub fn parts(&self) -> [&[u8]; 2] {
        [self.head.as_slice(), self.body.as_slice()]
    }

    /// Frees the memory that an unusually large file needed.
    pub fn trim(&mut self) {
        if self.body.capacity() > ENVELOPE_KEPT_BYTES {
            self.body = AlignedVec::new();
        }
    }

    /// Archives a value of about `len` bytes.
    pub(super) fn fill<E>(
        &mut self,
        magic: &[u8; 8],
        len: usize,
        archive: impl FnOnce(AlignedVec<16>) -> Result<AlignedVec<16>, E>,
    ) -> Result<(), E> {
        let mut body = std::mem::take(&mut self.body);
        body.clear();
        body.reserve(len);
        self.body = archive(body)?;
        self.head.clear();
        self.head
            .raw(magic)
            .u32(FORMAT_VERSION)
            .u32(crc32c::crc32c(&self.body))
            .u64(u64::try_from(self.body.len()).unwrap_or(u64::MAX));
        Ok(())
    }
}

/// Verifies an envelope and copies its archive to aligned memory.
pub(super) fn unwrap(
    bytes: &[u8],
    magic: &[u8; 8],
    what: &'static str,
) -> Result<AlignedVec, FormatError> {
    super::checksum::check_kind(bytes, magic, what)?;
    let mut reader = Reader::new(bytes, what);
    reader.raw(12)?;
    let crc = reader.u32()?;
    let len = usize::try_from(reader.u64()?).unwrap_or(usize::MAX);
    let body = reader.raw(len)?;
    if crc32c::crc32c(body) != crc {
        return Err(FormatError::BadChecksum { what });
    }
    let mut aligned = AlignedVec::with_capacity(body.len());
    aligned.extend_from_slice(body);
    Ok(aligned)
}
