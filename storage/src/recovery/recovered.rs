//! The result of recovery: everything that a store needs to start.
//!
//! Owns: plain data.
//! Never: refers to the directory it was read from except by path.
//! Invariants: every segment has a durable seal (I2), and segments do not overlap. The tail (the batches that exist only in
//! the journal) is contiguous. It starts at the end of the last segment or of a hole. `log_end` is the highest of these
//! ends and at least `log_start`.
//! Source: docs/design/recovery.md#steps.

use std::ops::Range;

use bytes::Bytes;
use model::batch::BatchInfo;
use model::ids::{ShardId, TopicPartition};
use model::offset::{LeaderEpoch, Offset};

use super::finding::Finding;
use crate::format::Uid;
use crate::format::cut::{CutPoint, ReplicaState};
use crate::ids::LogId;
use crate::log::epochs::EpochTable;
use crate::log::producers::ProducerTable;
use crate::log::{Health, LogSummary, SealedSegment};

/// One core after recovery.
#[derive(Debug)]
pub struct Recovered {
    /// The core.
    pub shard: ShardId,
    /// Ids below this one are used (I13).
    pub next_log: LogId,
    /// The manifest, ready for the next group.
    pub manifest: RecoveredManifest,
    /// Journal files of earlier starts. They may be retired once every tail is durable elsewhere.
    pub journals: Vec<RecoveredJournal>,
    /// Every log in id order.
    pub logs: Vec<RecoveredLog>,
    /// Whether the stop before was orderly: nothing was scanned.
    pub is_clean: bool,
    /// The findings and counters for the operator.
    pub report: RecoveryReport,
}

/// The manifest file that takes records. Everything in it is durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveredManifest {
    /// Path.
    pub path: String,
    /// Its generation; no file of a higher one exists.
    pub generation: u64,
    /// Lineage of its groups.
    pub uid: Uid,
    /// Sequence of the next group.
    pub next_seq: u64,
    /// The position of the next group, a multiple of 4096. Only zeros follow it.
    pub position: u64,
    /// Hash of the newest group, 0 if there is none.
    pub last_hash: u64,
    /// Zeroed length of the file.
    pub file_len: u64,
}

/// One journal file that the manifest names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveredJournal {
    /// The process start that wrote it.
    pub lineage: Uid,
    /// The file.
    pub file: Uid,
    /// Its number in the lineage.
    pub number: u64,
    /// Its path.
    pub path: String,
}

/// One log.
#[derive(Debug)]
pub struct RecoveredLog {
    /// Its id.
    pub id: LogId,
    /// The partition.
    pub tp: TopicPartition,
    /// First readable offset.
    pub log_start: Offset,
    /// Sealed segments in offset order, all with at least one group.
    pub segments: Vec<SealedSegment>,
    /// Sealed segments whose files are missing. The manifest names them until the log start passes them.
    pub missing: Vec<SealedSegment>,
    /// Batches that live only in journals of earlier starts, to be carried forward.
    pub tail: Vec<(Bytes, BatchInfo)>,
    /// Chain hash before the first batch of the tail; equals `chain` if the tail is empty.
    pub tail_chain_before: u64,
    /// Leader epochs.
    pub epochs: EpochTable,
    /// The newest epoch, zero for a log that never had one.
    pub epoch: LeaderEpoch,
    /// Idempotent producers as of `log_end`.
    pub producers: ProducerTable,
    /// Offset up to which the newest usable snapshot described the producers.
    pub snapshot_upto: Option<Offset>,
    /// Offsets that cannot be read; recorded in the manifest. Sorted, disjoint.
    pub holes: Vec<Range<Offset>>,
    /// Chain hash at `log_end`.
    pub chain: u64,
    /// Next offset to assign.
    pub log_end: Offset,
    /// Whether a torn write was cut off.
    pub is_tail_unverified: bool,
    /// The floor and the health, as the manifest now has them.
    pub replica: ReplicaState,
    /// The newest cut.
    pub cut: CutPoint,
}

/// A summary of recovery, for logs and metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    /// Damage, cuts and oddities, in the order of discovery; bounded.
    pub findings: Vec<Finding>,
    /// Findings that were not kept because there were too many.
    pub findings_dropped: u64,
    /// Files that nothing refers to; a start may remove them after a day.
    pub orphans: Vec<String>,
    /// Segments that were read whole.
    pub segments_scanned: u64,
    /// Their size in bytes.
    pub segment_bytes_scanned: u64,
    /// Journal groups replayed.
    pub journal_groups: u64,
    /// Batches in tails.
    pub tail_batches: u64,
    /// Bytes in tails.
    pub tail_bytes: u64,
}

impl RecoveredLog {
    /// The durable end, the floor and the health.
    #[must_use]
    pub fn summary(&self) -> LogSummary {
        LogSummary {
            last_epoch: self.epochs.last_in(self.log_start..self.log_end),
            log_start: self.log_start,
            durable_end: self.log_end,
            floor: self.replica.floor,
            health: Health {
                is_unverified: self.replica.is_unverified,
                is_holed: !self.holes.is_empty(),
                is_lossy: self.replica.is_lossy,
            },
        }
    }

    /// First offset that no segment and no hole before the tail covers.
    #[must_use]
    pub fn tail_start(&self) -> Offset {
        self.tail
            .first()
            .map_or(self.log_end, |(_, info)| info.base_offset)
    }
}
