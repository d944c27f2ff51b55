//! The bookmark of a core's scrub.
//!
//! Owns: [`Bookmark`] and its file.
//! Never: serves as evidence about a log (I9). Without the file, a pass starts at the first log.
//! Invariants: the file is one block with a checksum.
//! Source: docs/format.md#scrub-bookmark.

use model::ids::{PartitionId, TopicId, TopicPartition};
use model::limits::BLOCK_BYTES;
use model::offset::Offset;
use model::wire::Writer;

use super::checksum::{check_kind, verify_checksum, with_checksum};
use super::cut::offset;
use super::{FORMAT_VERSION, FormatError};

const MAGIC: &[u8; 8] = b"RMQSCRUB";
const WHAT: &str = "scrub bookmark";

/// The first offset that a pass has not read. A pass visits the logs in the order of their partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bookmark {
    /// The partition.
    pub tp: TopicPartition,
    /// The offset.
    pub offset: Offset,
}

impl Bookmark {
    /// The start of a pass.
    pub const FIRST: Self = Self {
        tp: TopicPartition {
            topic: TopicId::from_bytes([0; 16]),
            partition: PartitionId::new(0),
        },
        offset: Offset::ZERO,
    };

    /// The contents of the file.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::with_capacity(BLOCK_BYTES);
        writer.raw(MAGIC).u32(FORMAT_VERSION);
        writer
            .raw(self.tp.topic.as_bytes())
            .u32(self.tp.partition.get());
        writer.u64(self.offset.get());
        with_checksum(writer, BLOCK_BYTES)
    }

    /// Reads the file.
    ///
    /// # Errors
    /// Any [`FormatError`] but `Misplaced`.
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        check_kind(bytes, MAGIC, WHAT)?;
        let mut fields = verify_checksum(bytes, BLOCK_BYTES, WHAT)?;
        fields.raw(12)?;
        let topic = TopicId::from_bytes(fields.array()?);
        let partition = PartitionId::new(fields.u32()?);
        Ok(Self {
            tp: TopicPartition { topic, partition },
            offset: offset(&mut fields)?,
        })
    }
}
