//! Commands about the records that wait in one partition.
//!
//! Owns: [`DelayCommand`], its replies and its errors.
//! Never: delays a record; a producer does that with a header.
//! Invariants: both commands may be repeated. A cancellation is answered when it is as durable as a record.
//! Source: docs/design/delays.md#lists-and-cancellations, ADR-0053.

use bytes::Bytes;
use model::ids::PartitionId;
use model::offset::Offset;

use crate::PartitionReply;
use crate::error::PartitionError;
use crate::metadata::TopicKey;

/// Bytes of a key and of a value that a list shows.
pub const SHOWN_BYTES_MAX: usize = 256;

/// A command for the delayed records of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DelayCommand {
    /// Topic.
    pub topic: TopicKey,
    /// Partition.
    pub partition: PartitionId,
    /// What is wanted.
    pub wish: DelayWish,
}

/// What a [`DelayCommand`] asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DelayWish {
    /// So many records and schedules, soonest first.  Reply: [`PartitionReply::Waiting`].
    List(u32),
    /// The record or schedule at this offset is not published any more.  Reply: [`PartitionReply::Cancelled`].
    Cancel(Offset),
}

impl DelayWish {
    /// The reply that refuses it.
    #[must_use]
    pub fn refused(self, error: DelayError) -> PartitionReply {
        match self {
            Self::List(_) => PartitionReply::Waiting(Err(error)),
            Self::Cancel(_) => PartitionReply::Cancelled(Err(error)),
        }
    }
}

/// What waits in one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Waitlist {
    /// The first ones, soonest first.
    pub first: Vec<Waiting>,
    /// Records that wait.
    pub records: u64,
    /// Schedules.
    pub schedules: u64,
}

/// A delayed record or a schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Waiting {
    /// The offset that its producer got.
    pub offset: Offset,
    /// When it is published next, ms since 1970.
    pub due_ms: i64,
    /// When it arrived, ms since 1970.
    pub arrival_ms: i64,
    /// The first [`SHOWN_BYTES_MAX`] bytes of its key.
    pub key: Option<Bytes>,
    /// The first [`SHOWN_BYTES_MAX`] bytes of its value.
    pub value: Option<Bytes>,
    /// Bytes of its whole value.
    pub value_bytes: usize,
    /// The text of its schedule.
    pub schedule: Option<String>,
}

/// Why a [`DelayCommand`] failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DelayError {
    /// The partition could not be reached. A cancellation may have taken effect.
    #[error(transparent)]
    Partition(#[from] PartitionError),
    /// The offset holds no delayed record, and no schedule that is in force.
    #[error("no delayed record and no schedule waits at offset {0}")]
    NotWaiting(Offset),
    /// The record is past its due time.
    #[error("it is too late: the record at offset {0} was due, and waits no longer")]
    TooLate(Offset),
    /// The partition remembers as many cancellations as it can.
    #[error("the partition has {0} cancelled records that are not due yet, which is the limit")]
    TooManyCancelled(usize),
    /// The log cannot be read or written now.
    #[error("the delayed records stand still: {0}")]
    Stalled(String),
}
