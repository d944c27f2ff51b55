//! The superblock, which identifies a data directory.
//!
//! Owns: identity and fixed parameters of a data directory, in two slots.
//! Never: changes after formatting, except by raising `sequence`.
//! Invariants: the slot with the higher sequence is current. A corrupt slot may be the newer one, so it makes the directory
//! unusable.
//! Source: docs/design/metadata.md#identities (`disk_id`), docs/design/storage.md#layout, docs/design/recovery.md#steps (step 1).

use model::ids::BrokerId;
use model::limits::BLOCK_BYTES;

use super::checksum::{check_kind, verify_checksum, with_checksum};
use super::{FORMAT_VERSION, FormatError, Uid};
use model::wire::Writer;

const MAGIC: &[u8; 8] = b"RMQSUPER";
const WHAT: &str = "superblock";

/// The identity of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Superblock {
    /// Rises with every rewrite.
    pub sequence: u64,
    /// Identity of this directory; a replaced disk has another.
    pub disk: Uid,
    /// The cluster it belongs to.
    pub cluster: Uid,
    /// The broker it belongs to.
    pub broker: BrokerId,
    /// The number of data cores that use the directory.
    pub shards: u16,
    /// Wall clock when it was formatted, ms.
    pub created_ms: i64,
}

impl Superblock {
    /// One slot: a whole block.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::with_capacity(BLOCK_BYTES);
        writer
            .raw(MAGIC)
            .u32(FORMAT_VERSION)
            .u32(0)
            .u64(self.sequence);
        writer.raw(&self.disk).raw(&self.cluster);
        writer
            .u32(self.broker.get())
            .u16(self.shards)
            .u16(0)
            .i64(self.created_ms);
        with_checksum(writer, BLOCK_BYTES)
    }

    /// Reads one slot.
    ///
    /// # Errors
    /// Any [`FormatError`] but `Misplaced`.
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        check_kind(bytes, MAGIC, WHAT)?;
        let mut fields = verify_checksum(bytes, BLOCK_BYTES, WHAT)?;
        fields.raw(16)?;
        let sequence = fields.u64()?;
        let (disk, cluster) = (fields.array()?, fields.array()?);
        let broker = BrokerId::new(fields.u32()?);
        let shards = fields.u16()?;
        fields.u16()?;
        let created_ms = fields.i64()?;
        if shards == 0 {
            return Err(FormatError::Inconsistent {
                what: WHAT,
                why: "no cores",
            });
        }
        Ok(Self {
            sequence,
            disk,
            cluster,
            broker,
            shards,
            created_ms,
        })
    }
}
