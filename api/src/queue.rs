//! Commands and replies of queues: one group's view of one partition, record by record.
//!
//! Owns: [`QueueCommand`], [`QueueReply`] and [`QueueError`].
//! Never: names more than one partition, or knows the members of a group; any member id may take records.
//! Invariants: every command has one reply of its own kind, except `CancelWait` and `Disconnect`, which have none. The
//! commands of one caller for one partition take effect in the order in which they were sent.
//! Source: docs/design/queues.md#commands, ADR-0051; KIP-932, KIP-1206, KIP-1222.

use std::sync::Arc;

use model::ids::{PartitionId, TopicId};
use model::offset::Offset;
use model::time::Instant;

use crate::error::{Class, PartitionError};
use crate::metadata::TopicKey;
use crate::partition::Records;
use crate::{Route, Ticket};

/// Queue commands.
///
/// In a cluster a guest's command follows the leader of its partition. So does an operator's command from any caller: see
/// [`Self::is_administrative`]. A worker on a connection must ask the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueueCommand {
    /// Locks records for a member. It creates the queue, and does not wait for records.  Reply: [`QueueReply::Acquired`].
    Acquire(Acquire),
    /// Waits until an `Acquire` is worth trying, and takes nothing. It creates the queue.  Reply: [`QueueReply::Woken`].
    AwaitWork {
        /// The queue.
        queue: QueueKey,
        /// The reply comes at this instant at the latest.
        until: Instant,
    },
    /// Answers the `AwaitWork` with this ticket of the same caller now. It has no reply of its own.
    CancelWait {
        /// The queue.
        queue: QueueKey,
        /// The waiting command.
        ticket: Ticket,
    },
    /// Decides about locked records. It is answered when that is durable.  Reply: [`QueueReply::Settled`].
    Settle(Settle),
    /// Releases all that a member holds, because it has closed its session.  Reply: [`QueueReply::Left`].
    Leave {
        /// The queue.
        queue: QueueKey,
        /// The member's id.
        member: Arc<str>,
    },
    /// The caller's connection has ended: releases what it acquired, and ends its waits. It needs no right, and has no reply.
    Disconnect(QueueKey),
    /// Describes a queue, with its finished ranges.  Reply: [`QueueReply::Described`].
    Describe(QueueKey),
    /// Describes all queues of a partition that the caller may see, without finished ranges.  Reply: [`QueueReply::Listed`].
    List {
        /// Topic.
        topic: TopicKey,
        /// Partition.
        partition: PartitionId,
    },
    /// Names the topics that may have queues, as far as the caller may see them. Any broker knows them.  Reply: [`QueueReply::Topics`].
    Topics,
    /// Creates a queue at an offset, or begins it anew there, which voids all locks and keeps waiting dead letters. The offset is brought into the range of
    /// the partition. The front end checks that the group has no members.  Reply: [`QueueReply::Started`].
    SetStart {
        /// The queue.
        queue: QueueKey,
        /// The first offset to hand out.
        start: Offset,
    },
    /// Forgets a queue. The front end checks that the group has no members.  Reply: [`QueueReply::Deleted`].
    Delete(QueueKey),
    /// Makes finished records available again, with a delivery count of zero.  Reply: [`QueueReply::Requeued`].
    Requeue {
        /// The queue.
        queue: QueueKey,
        /// At most [`model::limits::queue::RANGES_MAX`] offsets.
        offsets: Vec<Offset>,
    },
    /// Accepts records that nobody holds. It creates the queue at the log start.  Reply: [`QueueReply::Finished`].
    Finish {
        /// The queue.
        queue: QueueKey,
        /// At most [`model::limits::queue::RANGES_MAX`] ranges: first and last offset. They are cut at the partition's end.
        ranges: Vec<(Offset, Offset)>,
    },
}

/// Replies to queue commands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueueReply {
    /// To `Acquire`.
    Acquired(Result<Acquired, QueueError>),
    /// To `AwaitWork`: whether there may be work. It is `false` after the deadline or a cancellation.
    Woken(Result<bool, QueueError>),
    /// To `Settle`: the indexes of the ranges that the member does not hold. There are none with [`Strictness::AllOrNothing`].
    Settled(Result<Vec<u32>, QueueError>),
    /// To `Leave`.
    Left(Result<(), QueueError>),
    /// To `Describe`; `None` if the group has no queue there.
    Described(Result<Option<Box<QueueView>>, QueueError>),
    /// To `List`, in the order of groups.
    Listed(Result<Vec<QueueView>, QueueError>),
    /// To `Topics`, in the order of names.
    Topics(Result<Vec<QueueTopic>, QueueError>),
    /// To `SetStart`: the new start.
    Started(Result<Offset, QueueError>),
    /// To `Delete`: whether the queue existed.
    Deleted(Result<bool, QueueError>),
    /// To `Requeue`: one outcome for each offset.
    Requeued(Result<Vec<Requeued>, QueueError>),
    /// To `Finish`: how many offsets it finished.
    Finished(Result<u64, QueueError>),
}

/// The name of a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueKey {
    /// The share group.
    pub group: Arc<str>,
    /// Topic.
    pub topic: TopicKey,
    /// Partition.
    pub partition: PartitionId,
}

/// Asks for records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acquire {
    /// The queue.
    pub queue: QueueKey,
    /// The member's id.
    pub member: Arc<str>,
    /// The client's name, for the header `rmq-dlq-client`.
    pub client: Arc<str>,
    /// Records wanted.
    pub records_max: u32,
    /// Bytes wanted. The first batch comes even if it is larger.
    pub bytes_max: u32,
    /// Whether `records_max` is exact.
    pub mode: AcquireMode,
    /// The lock time, ms, up to 12 hours; `None` for the group's `share.record.lock.duration.ms`.
    pub lock_ms: Option<u32>,
}

/// How `records_max` is read.  spec: KIP-1206
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcquireMode {
    /// The hand-out goes on to the end of a batch.
    BatchOptimized,
    /// The hand-out never has more records.
    RecordLimit,
}

/// The records that a member now holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Acquired {
    /// Whole batches in rising order. They may hold records outside `ranges`, which the member must ignore.
    pub records: Records,
    /// Sum of their lengths.
    pub bytes: usize,
    /// The locked offsets in rising order. Each is a record in `records`. Empty if there was no work.
    pub ranges: Vec<AcquiredRange>,
    /// How long the locks last, ms.
    pub lock_ms: u32,
}

/// Neighbouring records with the same delivery count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AcquiredRange {
    /// First offset.
    pub first: Offset,
    /// Last offset.
    pub last: Offset,
    /// How often they were handed out, this time included.
    pub deliveries: u16,
}

/// Decides about records that a member holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settle {
    /// The queue.
    pub queue: QueueKey,
    /// The member's id.
    pub member: Arc<str>,
    /// Rising ranges that do not overlap; at most [`model::limits::queue::RANGES_MAX`].
    pub ranges: Vec<Settlement>,
    /// What happens if the member does not hold one of them.
    pub strictness: Strictness,
}

/// The verdict on some neighbouring records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settlement {
    /// First offset.
    pub first: Offset,
    /// Last offset.
    pub last: Offset,
    /// The delivery that is meant, as on a receipt; `None` for the present one.
    pub deliveries: Option<u16>,
    /// The verdict.
    pub verdict: Verdict,
}

/// What a member says about a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It is done.
    Accept,
    /// It is to be tried again. At the delivery limit it is given up instead.
    Release {
        /// The pause before the next try, ms; `None` for the group's back-off.
        after_ms: Option<u32>,
    },
    /// It is given up, and goes to the dead-letter topic if the group has one.
    Reject {
        /// The message of the dead letter. It is cut at [`model::limits::queue::WHY_BYTES_MAX`].
        why: Option<Arc<str>>,
    },
    /// The lock begins again, with the time that it was taken for.  spec: KIP-1222
    Renew,
    /// The client found no record at this offset.
    Gap,
    /// The front end never sent the record to the worker. It is ready again at once, and this delivery does not count.
    Unsent,
}

/// How a `Settle` treats a range that its member does not hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strictness {
    /// Nothing changes, and the error is [`QueueError::NotHeld`]. Kafka does this.
    AllOrNothing,
    /// The other ranges are settled.
    EachRange,
}

/// What `Requeue` did with an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Requeued {
    /// The record is available again.
    PutBack,
    /// The record is still available or locked, so nothing changed.
    Unfinished,
    /// Retention has removed the record, or compaction may have.
    Gone,
}

/// A topic that may have queues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueTopic {
    /// Its name.
    pub name: String,
    /// Its id.
    pub id: TopicId,
    /// How many partitions it has.
    pub partitions: u32,
}

/// The state of one queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueueView {
    /// The share group.
    pub group: String,
    /// The oldest offset that is not finished. With priorities it may lie somewhat before that.
    pub start: Offset,
    /// The end of what the queue may hand out: the high watermark, or the last stable offset.
    pub end: Offset,
    /// The partition's leader epoch.
    pub leader_epoch: model::offset::LeaderEpoch,
    /// Offsets below `end` that are not finished. Gaps count until the queue reaches them.
    pub lag: u64,
    /// Those of them that can be handed out now.
    pub ready: u64,
    /// The ready ones of each priority, from level 0 on; empty if there is only one level. Records that the queue has not
    /// sorted yet are missing.
    pub ready_by_level: Vec<u64>,
    /// Those that members hold.
    pub locked: u64,
    /// Those that wait for the end of a back-off.
    pub backing_off: u64,
    /// Those whose dead letter is not durable yet.
    pub dead_letters_waiting: u64,
    /// Those that cannot be read until they are repaired.
    pub damaged: u64,
    /// Members that hold records.
    pub holders: u32,
    /// Requests that wait for work.
    pub waiters: u32,
    /// What has happened to records since the queue was created.
    pub counters: QueueCounters,
    /// Why the queue is held up, and the fix.
    pub hindrance: Option<String>,
    /// The finished ranges above `start`: first and last offset. Only `Describe` fills it.
    pub finished: Vec<(Offset, Offset)>,
}

/// Counts of records. They are durable with the state of the queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueCounters {
    /// Accepted.
    pub accepted: u64,
    /// Given back for another try: by a member, at the end of a lock, or with a connection.
    pub released: u64,
    /// Rejected by a member.
    pub rejected: u64,
    /// Given up at the delivery limit.
    pub exhausted: u64,
    /// Passed by because their time was over.
    pub expired: u64,
    /// Of the last three, those whose dead letter is durable.
    pub dead_lettered: u64,
    /// Removed by retention or deletion before they were finished.
    pub retention_lost: u64,
    /// Passed by because an operator moved the start.
    pub skipped: u64,
    /// Put back by an operator.
    pub requeued: u64,
}

/// Why a queue command failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueueError {
    /// The partition could not be reached, or the caller lacks a right on the group or the topic.
    #[error(transparent)]
    Partition(#[from] PartitionError),
    /// The command has waited some seconds for the state of the partition's queues. Nothing has changed.
    #[error("the queues of the partition are being loaded")]
    Loading,
    /// The group has no queue on this partition.
    #[error("the group has no queue on this partition")]
    UnknownQueue,
    /// Kafka's `INVALID_RECORD_STATE`. Nothing has changed.
    #[error("the member does not hold offset {0}: its lock has ended, or it was settled before")]
    NotHeld(Offset),
    /// The command contradicts itself or a config. Nothing has changed.
    #[error("{0}")]
    Invalid(String),
    /// A bound of `model::limits::queue` was reached. Nothing has changed.
    #[error("{0}")]
    LimitReached(String),
    /// The change is not known to be durable. It may still take effect.
    #[error("the change was not confirmed: {0}")]
    Unconfirmed(String),
}

impl QueueError {
    /// What the caller should do.
    #[must_use]
    pub fn class(&self) -> Class {
        match self {
            Self::Partition(error) => error.class(),
            Self::Loading | Self::Unconfirmed(_) => Class::Retry,
            Self::UnknownQueue => Class::NotFound,
            Self::NotHeld(_) => Class::Fenced,
            Self::Invalid(_) | Self::LimitReached(_) => Class::Invalid,
        }
    }
}

impl QueueCommand {
    /// The queue that it names.
    #[must_use]
    pub const fn queue(&self) -> Option<&QueueKey> {
        match self {
            Self::Acquire(Acquire { queue, .. })
            | Self::Settle(Settle { queue, .. })
            | Self::AwaitWork { queue, .. }
            | Self::CancelWait { queue, .. }
            | Self::Leave { queue, .. }
            | Self::Disconnect(queue)
            | Self::Describe(queue)
            | Self::SetStart { queue, .. }
            | Self::Delete(queue)
            | Self::Requeue { queue, .. }
            | Self::Finish { queue, .. } => Some(queue),
            Self::List { .. } | Self::Topics => None,
        }
    }

    /// Where the command runs.
    #[must_use]
    pub const fn route(&self) -> Route<'_> {
        match (self, self.queue()) {
            (Self::List { topic, partition }, _) => Route::Partition(topic, *partition),
            (_, Some(queue)) => Route::Partition(&queue.topic, queue.partition),
            (_, None) => Route::Here,
        }
    }

    /// Whether it is an operator's command, which any broker passes on to the leader.
    #[must_use]
    pub const fn is_administrative(&self) -> bool {
        matches!(
            self,
            Self::Describe(_)
                | Self::List { .. }
                | Self::SetStart { .. }
                | Self::Delete(_)
                | Self::Requeue { .. }
                | Self::Finish { .. }
        )
    }

    /// Whether it gets a reply.
    #[must_use]
    pub const fn has_reply(&self) -> bool {
        !matches!(self, Self::CancelWait { .. } | Self::Disconnect(_))
    }

    /// The reply that refuses it; `None` for a command without a reply.
    #[must_use]
    pub fn refused(&self, error: QueueError) -> Option<QueueReply> {
        Some(match self {
            Self::Acquire(_) => QueueReply::Acquired(Err(error)),
            Self::AwaitWork { .. } => QueueReply::Woken(Err(error)),
            Self::CancelWait { .. } | Self::Disconnect(_) => return None,
            Self::Settle(_) => QueueReply::Settled(Err(error)),
            Self::Leave { .. } => QueueReply::Left(Err(error)),
            Self::Describe(_) => QueueReply::Described(Err(error)),
            Self::List { .. } => QueueReply::Listed(Err(error)),
            Self::Topics => QueueReply::Topics(Err(error)),
            Self::SetStart { .. } => QueueReply::Started(Err(error)),
            Self::Delete(_) => QueueReply::Deleted(Err(error)),
            Self::Requeue { .. } => QueueReply::Requeued(Err(error)),
            Self::Finish { .. } => QueueReply::Finished(Err(error)),
        })
    }
}

impl QueueReply {
    /// A reply of the same kind with an error.
    #[must_use]
    pub fn failed(&self, error: QueueError) -> Self {
        match self {
            Self::Acquired(_) => Self::Acquired(Err(error)),
            Self::Woken(_) => Self::Woken(Err(error)),
            Self::Settled(_) => Self::Settled(Err(error)),
            Self::Left(_) => Self::Left(Err(error)),
            Self::Described(_) => Self::Described(Err(error)),
            Self::Listed(_) => Self::Listed(Err(error)),
            Self::Topics(_) => Self::Topics(Err(error)),
            Self::Started(_) => Self::Started(Err(error)),
            Self::Deleted(_) => Self::Deleted(Err(error)),
            Self::Requeued(_) => Self::Requeued(Err(error)),
            Self::Finished(_) => Self::Finished(Err(error)),
        }
    }

    /// Its error, if it has one.
    #[must_use]
    pub fn error(&self) -> Option<&QueueError> {
        match self {
            Self::Acquired(result) => result.as_ref().err(),
            Self::Woken(result) | Self::Deleted(result) => result.as_ref().err(),
            Self::Settled(result) => result.as_ref().err(),
            Self::Left(result) => result.as_ref().err(),
            Self::Described(result) => result.as_ref().err(),
            Self::Listed(result) => result.as_ref().err(),
            Self::Topics(result) => result.as_ref().err(),
            Self::Started(result) => result.as_ref().err(),
            Self::Requeued(result) => result.as_ref().err(),
            Self::Finished(result) => result.as_ref().err(),
        }
    }
}

/// What to tell somebody who sets `drain` on a topic that these consumer groups read. `None` for them means that they are unknown.
#[must_use]
pub fn drain_warning(topic: &str, groups: Option<&[&str]>) -> Option<String> {
    let readers = match groups {
        Some([]) => return None,
        Some(groups) => match groups.split_at_checked(5) {
            Some((some, rest @ [_, ..])) => {
                format!("{} and {} more read it", some.join(", "), rest.len())
            }
            Some(_) | None => format!("it is read by {}", groups.join(", ")),
        },
        None => "which ones read it is not known now".to_owned(),
    };
    Some(format!(
        "drain removes records of {topic} that consumer groups have not read, and {readers}; fix: use hold if they need every record"
    ))
}
