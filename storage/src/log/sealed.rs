//! The description of a sealed segment, as recovery and compaction hand it to the store.
//!
//! Owns: [`SealedSegment`].
//! Never: performs I/O.
//! Invariants: the file is durable up to `valid_end` and is never written again (I2).
//! Source: docs/design/storage.md#invariants.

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
    /// The offset up to which the segment is compacted, or `None` if it is not a result of compaction.
    pub clean_upto: Option<Offset>,
    /// Leader epoch of its first batch if it was scanned, else of its base offset.
    pub epoch: LeaderEpoch,
    /// File position after its last group; nothing beyond counts (I12).
    pub valid_end: u64,
    /// The end of the preallocated zeros after `valid_end`, which the store trims. It equals `valid_end` if no zeros
    /// follow. For a segment sealed by an earlier start, recovery checks only the first block after the end.
    pub zeroed_upto: u64,
    /// Chain hash after its last batch.
    pub chain_after: u64,
    /// Largest timestamp, ms; -1 if none.
    pub max_timestamp: i64,
    /// Number of groups.
    pub groups: u64,
    /// Wall clock at creation, ms.
    pub created_ms: i64,
    /// The index, if the segment was scanned. Otherwise it is loaded on demand.
    pub index: Option<SparseIndex>,
}
