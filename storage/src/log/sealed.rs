//! The description of a sealed segment, as recovery and compaction hand it to the store.
//!
//! Owns: [`SealedSegment`].
//! Never: performs I/O.
//! Invariants: the file is durable up to `valid_end` and is never written again (I2).
//! Source: reliability.md 2.3.

use model::offset::{LeaderEpoch, Offset};

use super::index::SparseIndex;
use crate::format::Uid;

/// One sealed segment.
#[derive(Clone, Debug)]
pub struct SealedSegment {
    /// The file.
    pub uid: Uid,
    /// Its path.
    pub path: String,
    /// First offset that may be in it.
    pub base: Offset,
    /// First offset after it.
    pub upto: Offset,
    /// Below it the segment is compacted; `None` if it was written record by record.
    pub clean_upto: Option<Offset>,
    /// Leader epoch of its first batch if it was scanned, else of its base offset.
    pub epoch: LeaderEpoch,
    /// File position after its last group; nothing beyond counts (I12).
    pub valid_end: u64,
    /// End of the prepared zeros behind `valid_end`, to be given back by whoever goes on; `valid_end` if there are none,
    /// or if something else follows directly. Of a segment that was sealed before this start only the first block
    /// behind the seal was looked at: nothing behind a seal counts.
    pub zeroed_upto: u64,
    /// Chain hash after its last batch.
    pub chain_after: u64,
    /// Largest timestamp, ms; -1 if none.
    pub max_timestamp: i64,
    /// Number of groups.
    pub groups: u64,
    /// Wall clock at creation, ms.
    pub created_ms: i64,
    /// Its index if the segment was scanned; otherwise the file beside it has one, perhaps.
    pub index: Option<SparseIndex>,
}
