//! The terms in which replication and the store talk about a log.
//!
//! Owns: roles, health, summaries, and the arguments and results of a replica's calls.
//! Never: holds state.
//! Invariants: a call that returns a [`Refusal`] has changed nothing.
//! Source: docs/design/storage.md#replicas.

use bytes::Bytes;
use model::offset::{LeaderEpoch, Offset};

use super::Records;

/// The maximum size of [`Origin::producers`]. A full producer table takes less than 3 MiB.
pub const ORIGIN_BYTES_MAX: usize = 4 << 20;

/// The part that a log plays in its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The partition has no other replica.
    Sole,
    /// Other replicas copy this log.
    Leader,
    /// This log copies another replica, or waits for a leader.
    Follower,
}

/// The known problems of a log. The default has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Health {
    /// Recovery cut off a write that looked torn, but may have been acknowledged and then corrupted.
    pub is_unverified: bool,
    /// Some offsets cannot be read. The log end and the epochs are intact.
    pub is_holed: bool,
    /// The log may end below an offset that it acknowledged.
    pub is_lossy: bool,
}

impl Health {
    /// Whether the log has no known problem.
    #[must_use]
    pub fn is_sound(self) -> bool {
        self == Self::default()
    }
}

/// The facts about a log that a registration or an election needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogSummary {
    /// The epoch of the last durable offset, or `None` if the log holds none.
    pub last_epoch: Option<LeaderEpoch>,
    /// The first readable offset.
    pub log_start: Offset,
    /// Offsets below it are as durable as the log's configuration demands.
    pub durable_end: Offset,
    /// Offsets below it are known to be committed.
    pub floor: Offset,
    /// The known problems.
    pub health: Health,
}

/// How the leader that demands a truncation was chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    /// The leader has every committed record.
    Clean,
    /// The leader may lack committed records.
    Unclean,
}

/// The start of a leader's log, at which a follower can begin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The leader's log start.
    pub start: Offset,
    /// The encoded state of the producers whose batches were deleted.
    pub producers: Bytes,
}

/// Offsets of one epoch that a leader cannot read. They begin at the follower's log end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The end of the range, exclusive.
    pub upto: Offset,
    /// The epoch of the range.
    pub epoch: LeaderEpoch,
}

/// The result of a read for a follower.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaRead {
    /// Whole batches from the one that contains the offset, including empty ones. There are none at the log end.
    Ready {
        /// The batches, in order. One buffer may hold several.
        records: Records,
        /// The sum of their lengths.
        bytes: usize,
        /// The offset after the last batch.
        upto: Offset,
    },
    /// A read of the device is in flight. A `Readable` event follows.
    Pending,
    /// The offset is in a hole.
    Gap(Gap),
    /// The offset is below the log start.
    BelowStart,
    /// The segment cannot be opened now, or the log was deleted. No event follows.
    Unavailable,
}

/// The state of a repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairStep {
    /// A helper thread is writing the new segment.
    Working,
    /// Another replica must send batches.
    Wants {
        /// The first batch must hold this offset.
        from: Offset,
        /// That replica must have compacted its log up to this offset.
        clean_upto: Offset,
    },
    /// The new segment has replaced the damaged one.
    Repaired,
    /// The repair has ended and changed nothing.
    Failed(RepairFailure),
}

/// The reason why a repair has ended early.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RepairFailure {
    /// A cut, a deletion, a compaction or a stop has touched the range.
    #[error("the log has changed meanwhile")]
    Overtaken,
    /// The new segment does not fit.
    #[error("the disk has no room for a new segment; free some space")]
    NoSpace,
    /// A read or a write has failed.
    #[error("the new segment cannot be written; check the disk")]
    Device,
    /// The chain hashes or the borders of batches do not match.
    #[error(
        "the other replica's records do not fit between the intact ones; save both data directories and report a bug"
    )]
    Contradicted,
}

/// The reason why a follower's log did not accept a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The log was deleted, or the store is stopping.
    #[error("the log is deleted or its store is stopping")]
    Gone,
    /// The log has another role.
    #[error("the log is not a follower")]
    NotFollower,
    /// An earlier cut is not complete.
    #[error("the log is being cut")]
    Cutting,
    /// The segments are too far behind.
    #[error("the write buffers are full")]
    Overfull,
    /// A checksum, a length or a field is wrong.
    #[error("the leader's bytes are malformed")]
    Malformed,
    /// The offsets do not continue the log.
    #[error("the offsets do not continue the log")]
    Misplaced,
    /// An epoch is older than the one before it, or newer than the leader's.
    #[error("the leader epochs are out of order")]
    WrongEpoch,
    /// Committed records would be lost.
    #[error("the cut is below the committed floor")]
    BelowFloor,
}
