//! Commands and replies of one partition.
//!
//! Owns: [`PartitionCommand`] and [`PartitionReply`]: appends, fetches, lookups, deletion of records.
//! Never: names more than one partition; front ends split and gather.
//! Invariants: every command but a cancellation has one reply of its own kind.
//! Source: docs/design/runtime.md#contracts, ARCHITECTURE.md#produce.

use bytes::{Bytes, BytesMut};
use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::sync::Arc;

use model::batch::{BatchInfo, Outcome, Stage};
use model::ids::{PartitionId, ProducerEpoch, ProducerId};
use model::offset::{LeaderEpoch, Offset};
use model::time::Instant;
use smallvec::SmallVec;

use crate::delay::{DelayCommand, DelayError, Waitlist};
use crate::error::{AppendError, DeleteRecordsError, PartitionError, ReadError};
use crate::keys::{Expects, KeyCommand};
use crate::metadata::TopicKey;
use crate::mirror::Place;
use crate::transaction::{Identity, Membership};
use crate::{Route, Ticket};

/// Partition commands.
#[derive(Debug)]
pub enum PartitionCommand {
    /// Append one batch.  Reply: [`PartitionReply::Appended`].
    Append(Append),
    /// Read.  Reply: [`PartitionReply::Fetched`].
    Fetch(Fetch),
    /// Answer the parked fetch with this ticket of the same caller now. Has no reply of its own.
    CancelFetch {
        /// Topic, for routing.
        topic: TopicKey,
        /// Partition, for routing.
        partition: PartitionId,
        /// The parked fetch.
        ticket: Ticket,
    },
    /// Look up an offset.  Reply: [`PartitionReply::Offset`].
    ListOffset(ListOffset),
    /// End of an epoch.  Reply: [`PartitionReply::EpochEnd`].
    EpochEnd(EpochEnd),
    /// List recent producers.  Reply: [`PartitionReply::Producers`].
    Producers {
        /// Topic.
        topic: TopicKey,
        /// Partition.
        partition: PartitionId,
    },
    /// Truncate at the front.  Reply: [`PartitionReply::RecordsDeleted`].
    DeleteRecords(DeleteRecords),
    /// End a transaction.  Reply: [`PartitionReply::TransactionEnded`].
    EndTransaction(EndTransaction),
    /// Append the batches of a mirror.  Reply: [`PartitionReply::Appended`].
    Place(Place),
    /// Follow the log start of a mirror's source, even in a compacted topic.  Reply: [`PartitionReply::RecordsDeleted`].
    Trim(DeleteRecords),
    /// Append one batch if a condition holds.  Reply: [`PartitionReply::Appended`].
    AppendIf(Box<AppendIf>),
    /// List or cancel delayed records.  Reply: [`PartitionReply::Waiting`] or [`PartitionReply::Cancelled`].
    Delay(DelayCommand),
    /// Read the newest records of keys.  Reply: [`PartitionReply::Fetched`].
    Key(Box<KeyCommand>),
}

/// Replies to partition commands.
#[derive(Debug)]
pub enum PartitionReply {
    /// To `Append`.
    Appended(Result<Appended, AppendError>),
    /// To `Fetch`.
    Fetched(Result<Fetched, ReadError>),
    /// To `ListOffset`.
    Offset(Result<ListedOffset, ReadError>),
    /// To `EpochEnd`: the largest known epoch not above the one asked for, and its end; `None` if unknown.
    EpochEnd(Result<Option<(LeaderEpoch, Offset)>, ReadError>),
    /// To `Producers`: in the order of their ids.
    Producers(Result<Vec<ActiveProducer>, PartitionError>),
    /// To `DeleteRecords`: the new log start.
    RecordsDeleted(Result<Offset, DeleteRecordsError>),
    /// To `EndTransaction`: its marker is as durable as the records, or there was nothing to end.
    TransactionEnded(Result<(), AppendError>),
    /// To a list of delayed records.
    Waiting(Result<Waitlist, DelayError>),
    /// To a cancellation: it is committed.
    Cancelled(Result<(), DelayError>),
}

impl PartitionCommand {
    /// Where the command runs.
    #[must_use]
    pub fn route(&self) -> Route<'_> {
        let (topic, partition) = match self {
            Self::Append(append) => (&append.topic, append.partition),
            Self::Fetch(fetch) => (&fetch.topic, fetch.partition),
            Self::CancelFetch {
                topic, partition, ..
            }
            | Self::Producers { topic, partition } => (topic, *partition),
            Self::ListOffset(query) => (&query.topic, query.partition),
            Self::EpochEnd(query) => (&query.topic, query.partition),
            Self::DeleteRecords(deletion) | Self::Trim(deletion) => {
                (&deletion.topic, deletion.partition)
            }
            Self::EndTransaction(end) => (&end.topic, end.partition),
            Self::AppendIf(one) => (&one.append.topic, one.append.partition),
            Self::Place(place) => (&place.topic, place.partition),
            Self::Delay(command) => (&command.topic, command.partition),
            Self::Key(command) => (&command.topic, command.partition),
        };
        Route::Partition(topic, partition)
    }

    /// The reply that refuses it; `None` for a command without a reply.
    #[must_use]
    pub fn refused(self, error: PartitionError) -> Option<PartitionReply> {
        Some(match self {
            Self::Append(_) | Self::AppendIf(_) | Self::Place(_) => {
                PartitionReply::Appended(Err(error.into()))
            }
            Self::Fetch(_) | Self::Key(_) => PartitionReply::Fetched(Err(error.into())),
            Self::CancelFetch { .. } => return None,
            Self::ListOffset(_) => PartitionReply::Offset(Err(error.into())),
            Self::EpochEnd(_) => PartitionReply::EpochEnd(Err(error.into())),
            Self::Producers { .. } => PartitionReply::Producers(Err(error)),
            Self::DeleteRecords(_) | Self::Trim(_) => {
                PartitionReply::RecordsDeleted(Err(DeleteRecordsError::Read(error.into())))
            }
            Self::EndTransaction(_) => PartitionReply::TransactionEnded(Err(error.into())),
            Self::Delay(command) => command.wish.refused(error.into()),
        })
    }
}

/// When an append is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// Never; the reply only reports an error.
    None,
    /// By the leader's rule (the topic's `rapidmq.durability`).
    Leader,
    /// By every in-sync replica's rule; on one broker the same as `Leader`.
    All,
}

/// How thoroughly a compressed batch is validated.  spec: ADR-0014
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scrutiny {
    /// The header is trusted, because the producer's earlier headers were correct.
    Header,
    /// The records are decompressed up to this size, and a wrong header is corrected.
    Records(usize),
    /// As `Header`, for a writer that must know the offset of each record. Its batch is never thinned: see
    /// [`AppendError::PartlyRepeated`].
    Exact,
}

/// Which records a reader may see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// Below the high watermark.
    ReadUncommitted,
    /// Below the last stable offset.
    ReadCommitted,
    /// Below the high watermark, with parked records and the broker's notes. A backup reads so.
    Stored,
}

/// Appends one validated batch to one partition.
#[derive(Debug)]
pub struct Append {
    /// Topic.
    pub topic: TopicKey,
    /// Partition.
    pub partition: PartitionId,
    /// When to answer.
    pub acks: Acks,
    /// How long to wait for other replicas, ms. A sole replica waits for its disk without a limit.
    pub timeout_ms: u32,
    /// Exactly one record batch v2, owned, so that it can be stamped in place.
    pub batch: BytesMut,
    /// The parsed header, validated by the front end.
    pub info: BatchInfo,
    /// Limit on the decompressed size if the records must be inspected. It is this batch's share of
    /// a per-request budget.
    pub inspect_bytes_max: usize,
    /// Validation of compressed records if the topic does not require it.
    pub scrutiny: Scrutiny,
    /// The transaction that the producer writes in; partitions of one request share it.
    pub transaction: Option<Arc<Membership>>,
}

/// An append with a condition. It is a command of its own, so that other appends carry nothing for it.
#[derive(Debug)]
pub struct AppendIf {
    /// The append. Its batch has no producer id.
    pub append: Append,
    /// The condition.
    pub expects: Expects,
}

/// Writes the marker that ends a producer's transaction in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndTransaction {
    /// Topic.
    pub topic: TopicKey,
    /// Partition.
    pub partition: PartitionId,
    /// The producer. Its older epochs are fenced from then on.
    pub producer: Identity,
    /// How it ended.
    pub outcome: Outcome,
    /// Generation of the coordinator that decided.
    pub coordinator_epoch: i32,
}

/// Reads records of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetch {
    /// Topic.
    pub topic: TopicKey,
    /// Partition.
    pub partition: PartitionId,
    /// First offset wanted.
    pub offset: Offset,
    /// Fencing check, if given.
    pub leader_epoch: Option<LeaderEpoch>,
    /// Epoch of the last record the reader has, for the divergence check (v12).
    pub last_fetched_epoch: Option<LeaderEpoch>,
    /// Visibility.
    pub isolation: Isolation,
    /// Bytes wanted at most; the first batch is returned whole even if larger, if `at_least_one`.
    pub bytes_max: u32,
    /// Return one whole batch even if it is larger than `bytes_max`.
    pub at_least_one: bool,
    /// Park until there is at least one byte, an error, or this instant. `None`: answer at once.
    pub wait_until: Option<Instant>,
    /// The consumer's rack. With one, a follower may serve the fetch.  spec: KIP-392
    pub rack: Option<Rack>,
}

/// The hash of a rack's name, which a fetch carries without an allocation. A collision only costs traffic between racks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rack(NonZeroU32);

impl Rack {
    /// The rack of this name. Clients without a rack send an empty name.
    #[must_use]
    pub fn named(name: &[u8]) -> Option<Self> {
        // FNV-1a.
        let mix = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
        let hash = (!name.is_empty()).then(|| name.iter().fold(0x811c_9dc5, mix))?;
        Some(Self(NonZeroU32::new(hash).unwrap_or(NonZeroU32::MIN)))
    }
}

/// Which offset is looked up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetQuery {
    /// High watermark or last stable offset.
    Latest,
    /// Log start.
    Earliest,
    /// Record with the largest timestamp.
    MaxTimestamp,
    /// First record with at least this timestamp, ms.
    AtTimestamp(i64),
}

/// Looks up one offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListOffset {
    /// Topic.
    pub topic: TopicKey,
    /// Partition.
    pub partition: PartitionId,
    /// Fencing check, if given.
    pub leader_epoch: Option<LeaderEpoch>,
    /// Visibility.
    pub isolation: Isolation,
    /// The offset to look up.
    pub query: OffsetQuery,
}

/// Asks for the end of a leader epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EpochEnd {
    /// Topic.
    pub topic: TopicKey,
    /// Partition.
    pub partition: PartitionId,
    /// Fencing check, if given.
    pub current_epoch: Option<LeaderEpoch>,
    /// The epoch asked about.
    pub epoch: LeaderEpoch,
}

/// An idempotent producer of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActiveProducer {
    /// Its id.
    pub id: ProducerId,
    /// Its newest epoch.
    pub epoch: ProducerEpoch,
    /// Sequence number of its last record; `None` if it has written none in this epoch.
    pub last_sequence: Option<u32>,
    /// When it wrote last, ms since 1970.
    pub last_used_ms: i64,
    /// First record of its open transaction.
    pub transaction: Option<Offset>,
    /// Generation of the coordinator that ended its last transaction.
    pub coordinator_epoch: Option<i32>,
}

/// Moves the log start up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteRecords {
    /// Topic.
    pub topic: TopicKey,
    /// Partition.
    pub partition: PartitionId,
    /// New first offset; `None` for the high watermark.
    pub before: Option<Offset>,
}

/// A batch that reached the requested durability.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// Offset of its first record (of the original, for a duplicate).
    pub base_offset: Offset,
    /// Broker time stamped into it, ms; `None` with create-time topics.
    pub log_append_time: Option<i64>,
    /// First readable offset.
    pub log_start: Offset,
    /// The result of validating its header.
    pub header: HeaderFound,
}

/// The result of checking a header against its compressed records.  spec: ADR-0014
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HeaderFound {
    /// Not checked, or not compressed.
    Believed,
    /// It was right.
    Right,
    /// It was wrong, and was corrected.
    Corrected,
    /// The batch was not stored, because the log has all its ids. The offset is that of the first copy.
    Repeated,
}

/// The buffers that hold the records, in order. The usual single buffer needs no allocation.
pub type Records = SmallVec<[Bytes; 1]>;

/// Result of reading one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetched {
    /// Whole batches, in order; possibly empty.
    pub records: Records,
    /// Sum of their lengths.
    pub bytes: usize,
    /// High watermark.
    pub high_watermark: Offset,
    /// Last stable offset.
    pub last_stable: Offset,
    /// First readable offset.
    pub log_start: Offset,
    /// The reader's log diverged: (epoch, its end offset here). No records then.
    pub diverging: Option<(LeaderEpoch, Offset)>,
    /// Aborted transactions that overlap these records, sorted by first offset. The consumer skips
    /// them. Empty unless it reads committed records.
    pub aborted: Vec<(ProducerId, Offset)>,
}

impl Fetched {
    /// Merges the aborted transactions of an earlier response.
    pub fn add_aborted(&mut self, before: Option<Result<Self, ReadError>>) {
        if let Some(Ok(before)) = before
            && !before.aborted.is_empty()
        {
            self.aborted.extend(before.aborted);
            self.aborted
                .sort_unstable_by_key(|(id, first)| (*first, *id));
            self.aborted.dedup();
        }
    }
}

/// Decides, batch by batch, which records a read-committed consumer skips.
#[derive(Clone, Debug)]
pub struct Uncommitted {
    /// Transactions that begin further on, the next one last.
    ahead: Vec<(ProducerId, Offset)>,
    /// Producers currently inside an aborted transaction.
    open: BTreeSet<ProducerId>,
}

impl Uncommitted {
    /// A filter for these records.
    #[must_use]
    pub fn of(fetched: &Fetched) -> Self {
        Self::new(fetched.aborted.clone())
    }

    /// For these aborted transactions, each with its first offset, in any order.
    #[must_use]
    pub fn new(mut aborted: Vec<(ProducerId, Offset)>) -> Self {
        aborted.sort_unstable_by_key(|(_, first)| std::cmp::Reverse(*first));
        Self {
            ahead: aborted,
            open: BTreeSet::new(),
        }
    }

    /// Whether the next batch holds nothing for a reader: a marker, a carrier, or records that were aborted.
    pub fn has(&mut self, batch: &BatchInfo) -> bool {
        while let Some((producer, _)) = self.ahead.pop_if(|(_, at)| *at <= batch.last_offset()) {
            self.open.insert(producer);
        }
        let writer = batch.producer.map(|producer| producer.id);
        let Some(writer) = writer.filter(|_| batch.is_transactional) else {
            return batch.is_control || batch.stage == Stage::Note;
        };
        if batch.is_control {
            self.open.remove(&writer);
            return true;
        }
        self.open.contains(&writer)
    }
}

/// Result of an offset lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListedOffset {
    /// `None` if no record qualifies.
    pub offset: Option<Offset>,
    /// Timestamp of the record found, ms.
    pub timestamp: Option<i64>,
    /// Epoch of the record or of the log end.
    pub leader_epoch: Option<LeaderEpoch>,
}
