//! One partition's log as the broker sees it.
//!
//! Owns: configuration, read outcomes, producer admission verdicts.
//! Never: performs I/O.
//! Invariants: log start <= stored end <= log end, and durable end <= stored end. Only a cut lowers any of them.
//! Source: docs/design/storage.md#write-path, docs/design/storage.md#layout.

mod append;
mod checkpoint;
pub mod epochs;
pub mod index;
mod mending;
pub mod producers;
mod replica;
mod sealed;
pub(crate) mod segment;
pub(crate) mod state;
pub(crate) mod table;
mod terms;
pub mod transactions;
pub(crate) mod write_buffer;

use bytes::Bytes;
use model::batch::{BatchInfo, Marker};
use model::offset::{LeaderEpoch, Offset};
use smallvec::SmallVec;

pub use sealed::SealedSegment;
pub use terms::{
    Election, Gap, Health, LogSummary, ORIGIN_BYTES_MAX, Origin, Refusal, RepairFailure,
    RepairStep, ReplicaRead, Role,
};

/// When an append counts as stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Durability {
    /// When its journal or segment write is on the device.
    #[default]
    Disk,
    /// When it is in memory; written within `flush_interval_ms`.
    Memory,
}

/// Configuration of one log; everything here may change while it is open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// `rapidmq.durability`.
    pub durability: Durability,
    /// `rapidmq.flush.interval.ms`: age at which memory-durable data is written.
    pub flush_interval_ms: u32,
    /// `segment.bytes`: the active segment is sealed before it would grow beyond.
    pub segment_bytes: u64,
    /// `segment.ms`: the active segment is sealed at this age.
    pub segment_ms: u64,
    /// `retention.ms`; `None`: for ever.
    pub retention_ms: Option<u64>,
    /// `retention.bytes`; `None`: unbounded.
    pub retention_bytes: Option<u64>,
    /// Whether `cleanup.policy` has `delete`.
    pub is_delete_policy: bool,
    /// The compaction settings, if `cleanup.policy` includes `compact`.
    pub compaction: Option<Compaction>,
    /// Whether the broker decides about each deletion: retention only offers a log start, with `StoreEvent::StartOffered`.
    pub is_start_offered: bool,
}

/// The settings that decide when older records of a key are removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compaction {
    /// `min.compaction.lag.ms`: younger records are not touched.
    pub min_lag_ms: u64,
    /// `max.compaction.lag.ms`: a record this old is compacted regardless of the dirty ratio.
    pub max_lag_ms: u64,
    /// `min.cleanable.dirty.ratio`: the uncompacted share that starts a compaction, in millionths.
    pub dirty_ppm: u32,
    /// `delete.retention.ms`: how long a tombstone stays.
    pub tombstones_ms: u64,
}

impl Default for LogConfig {
    fn default() -> Self {
        Self {
            durability: Durability::Disk,
            flush_interval_ms: 10,
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * 3_600_000,
            retention_ms: Some(7 * 24 * 3_600_000),
            retention_bytes: None,
            is_delete_policy: true,
            compaction: None,
            is_start_offered: false,
        }
    }
}

/// The buffers that a read returns, in order. Most reads return one, which needs no allocation.
pub type Records = SmallVec<[Bytes; 1]>;

/// Result of a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadOutcome {
    /// Whole batches from the one that contains the offset; empty at the end.
    Ready {
        /// The batches, in order; one `Bytes` may hold several consecutive ones.
        records: Records,
        /// Sum of their lengths.
        bytes: usize,
    },
    /// A read of the device is in flight; ask again after `StoreEvent::Readable` for this log.
    Pending,
    /// Unreadable from this offset on.
    Damaged(Offset),
}

/// Result of a timestamp lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeLookup {
    /// First record that qualifies: offset, timestamp ms.
    Found(Offset, i64),
    /// None qualifies.
    NotFound,
    /// See [`ReadOutcome::Pending`].
    Pending,
    /// The search used its budget and yields to other work. The next call continues it.
    Yielded,
    /// See [`ReadOutcome::Damaged`].
    Damaged(Offset),
}

/// Verdict on a producer's batch before it is appended.  spec: docs/design/kafka.md#idempotence
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admit {
    /// Append it.
    Fresh,
    /// Already in the log at these offsets (inclusive); answer success.
    Duplicate {
        /// First offset of the original.
        first: Offset,
        /// Last offset of the original.
        last: Offset,
        /// Its log-append time, if the topic stamped one.
        log_append_time: Option<i64>,
    },
    /// Sequence does not follow.
    OutOfOrder {
        /// Expected.
        expected: u32,
        /// The sequence in the batch.
        got: u32,
    },
    /// Older producer epoch.
    Fenced,
}

/// The offsets and the epoch of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogBounds {
    /// First readable offset.
    pub log_start: Offset,
    /// Offsets below it are stored as the log's durability demands: on the device, or in memory.
    pub stored_upto: Offset,
    /// Offsets below it are on the device.
    pub flushed_upto: Offset,
    /// Next to be assigned.
    pub log_end: Offset,
    /// Epoch of the last append or epoch start.
    pub leader_epoch: LeaderEpoch,
    /// The first offset of the oldest transaction whose marker is not visible yet.
    pub first_undecided: Option<Offset>,
}

/// How much a log holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogExtent {
    /// The bytes in segments and in the write buffer.
    pub bytes: u64,
    /// Timestamp of the newest batch, ms; `None` if there is none, or none with a timestamp.
    pub newest: Option<i64>,
}

/// The transaction marker in a batch, if it is one.
pub(crate) fn marker_of(batch: &[u8], info: &BatchInfo) -> Option<Marker> {
    Marker::read(batch, info).ok().flatten()
}

/// Whether a batch only stands for removed offsets.
pub(crate) fn is_filler(info: &BatchInfo) -> bool {
    info.is_empty() && info.producer.is_none()
}
