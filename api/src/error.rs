//! Errors per operation, each with a class that tells a front end what to do.
//!
//! Owns: the error enums of every command.
//! Never: holds wire codes; each front end maps once.
//! Invariants: an expected situation has its own variant, never a catch-all.
//! Source: docs/design/style.md#rules (rule 15), docs/design/kafka.md#requests.

use model::batch::BatchError;
use model::ids::BrokerId;
use model::offset::{LeaderEpoch, Offset};

use crate::access::Denied;
use crate::audit::AuditError;
use crate::keys::{IndexError, Newest};
use crate::metadata::Leader;

/// What the caller should do about an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// The caller lacks a right.
    Denied,
    /// Retry later without changes.
    Retry,
    /// Refresh metadata and try again.
    Refresh,
    /// The request itself is wrong.
    Invalid,
    /// The thing does not exist.
    NotFound,
    /// The caller was replaced by a newer one.
    Fenced,
    /// The broker's storage failed.
    Storage,
}

/// Why a partition-level command could not reach its partition; shared by several operations.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PartitionError {
    /// The caller lacks a right.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// No topic of that name, or no such partition of it.
    #[error("unknown topic or partition")]
    UnknownTopicOrPartition,
    /// No topic with that id.
    #[error("unknown topic id")]
    UnknownTopicId,
    /// This broker does not lead the partition (yet).
    #[error("not the leader of the partition")]
    NotLeader,
    /// Another broker leads the partition.  spec: KIP-951
    #[error("broker {} leads the partition", .0.endpoint.id)]
    LedBy(Box<Leader>),
    /// The request's leader epoch is older.
    #[error("leader epoch {got} is older than {current}")]
    FencedLeaderEpoch {
        /// In the request.
        got: LeaderEpoch,
        /// Ours.
        current: LeaderEpoch,
    },
    /// The request's leader epoch is newer.
    #[error("leader epoch {got} is newer than {current}")]
    UnknownLeaderEpoch {
        /// In the request.
        got: LeaderEpoch,
        /// Ours.
        current: LeaderEpoch,
    },
    /// The log is damaged there or its disk is fenced.
    #[error("storage error: {0}")]
    Storage(String),
    /// A bound on waiting requests, or on data that waits to be written, was reached.
    #[error(
        "too many requests wait on this partition, or too much data of this core waits to be written"
    )]
    Busy,
    /// The command needs a log, and names a view.
    #[error(
        "the topic is a view, which has no log and can only be read as a stream; fix: use its source, which `rapidmq topic describe` names"
    )]
    View,
}

impl PartitionError {
    /// What the caller should do.
    #[must_use]
    pub fn class(&self) -> Class {
        match self {
            Self::UnknownTopicOrPartition | Self::UnknownTopicId => Class::NotFound,
            Self::NotLeader | Self::LedBy(_) | Self::UnknownLeaderEpoch { .. } => Class::Refresh,
            Self::FencedLeaderEpoch { .. } => Class::Fenced,
            Self::Storage(_) => Class::Storage,
            Self::Busy => Class::Retry,
            Self::View => Class::Invalid,
            Self::Denied(_) => Class::Denied,
        }
    }
}

/// Maximum number of faulty records named per batch. The first few show a client its mistake.
pub const FAULTY_RECORDS_MAX: usize = 1_000;

/// Why an append was refused. Nothing was written unless the variant says so.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// The partition could not be reached.
    #[error(transparent)]
    Partition(#[from] PartitionError),
    /// Batch larger than the topic's `max.message.bytes`.
    #[error("batch of {bytes} bytes is over max.message.bytes {limit}")]
    TooLarge {
        /// The batch.
        bytes: u32,
        /// The topic's limit.
        limit: u32,
    },
    /// Batch larger than the topic's `segment.bytes`.
    #[error("batch of {bytes} bytes does not fit a segment")]
    LargerThanSegment {
        /// The batch.
        bytes: u32,
    },
    /// The bytes are not an acceptable batch.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// A rule of the topic forbids the batch as a whole.
    #[error("{0}")]
    InvalidRecord(String),
    /// The topic is compacted and these records have no key; the first [`FAULTY_RECORDS_MAX`] are named.
    #[error("the topic is compacted: every record needs a key")]
    KeylessRecords(Vec<u32>),
    /// Timestamp outside `message.timestamp.before/after.max.ms`.
    #[error("timestamp {timestamp} is outside the range the topic accepts")]
    InvalidTimestamp {
        /// The timestamp farthest out of range, in ms.
        timestamp: i64,
        /// Records outside the range, the first [`FAULTY_RECORDS_MAX`]; empty if only the header
        /// was checked.
        records: Vec<u32>,
    },
    /// Producer sequence is neither next nor a known duplicate.  spec: docs/design/kafka.md#idempotence
    #[error("producer sequence {got} does not follow {expected}")]
    OutOfOrder {
        /// Expected next sequence.
        expected: u32,
        /// In the batch.
        got: u32,
    },
    /// A newer epoch of this producer id exists.
    #[error("producer epoch is fenced")]
    ProducerFenced,
    /// The producer's transaction rejects the batch.
    #[error(transparent)]
    Transaction(#[from] TransactionError),
    /// Clients may not write to internal topics.
    #[error("clients may not write to an internal topic")]
    InternalTopic,
    /// Fewer replicas are in sync than `min.insync.replicas`.
    #[error("fewer replicas are in sync than min.insync.replicas")]
    NotEnoughReplicas,
    /// The batch is in the leader's log, and may be committed when replicas return.
    #[error("the batch was written, but fewer replicas are in sync than min.insync.replicas")]
    NotEnoughReplicasAfterAppend,
    /// A newer transaction coordinator has written a marker for this producer.
    #[error("a newer transaction coordinator has taken over")]
    CoordinatorFenced,
    /// The broker stopped, or replicas did not answer in time. The batch may be in the log.
    #[error("the batch was not confirmed in time; it may have been written")]
    TimedOut,
    /// The user who created the topic has reached `max_stored_bytes`.
    #[error(
        "the creator of this topic has reached the quota max_stored_bytes: delete records or raise the quota"
    )]
    StoredBytes,
    /// Only the mirror writes to this topic.
    #[error(
        "the topic is a mirror of another cluster: write there, or promote the mirror (with --force if it was deleted)"
    )]
    Mirrored,
    /// The disk refuses new data until space is freed (docs/design/storage.md#disk-failures).
    #[error("the disk is nearly full: nothing is taken until space is freed")]
    DiskFull,
    /// The condition of the append does not hold.
    #[error("the log ends at offset {end}")]
    Conflict {
        /// The offset that the next record gets.
        end: Offset,
    },
    /// The key of the append's condition has another version.
    #[error("{newest}")]
    KeyConflict {
        /// What it has.
        newest: Newest,
    },
    /// The condition of the append could not be judged.
    #[error(transparent)]
    Index(IndexError),
    /// With [`crate::partition::Scrutiny::Exact`]: one offset cannot stand for these records. Nothing was stored.
    #[error("some of the records repeat earlier ids; fix: send them apart from the new ones")]
    PartlyRepeated,
    /// The topic checks schemas, and the core must hear from the registry first.
    #[error(
        "the broker is looking the schema up; if this lasts, check that it has an HTTP port and that _schemas has a leader"
    )]
    SchemaPending,
    /// Records lack a schema that the topic accepts, or do not match theirs.
    #[error("{why}")]
    WrongSchema {
        /// The fault of the first one, and the remedy.
        why: String,
        /// The first [`FAULTY_RECORDS_MAX`] of them.
        records: Vec<u32>,
    },
}

/// Why a fetch, offset or epoch lookup failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The partition could not be reached.
    #[error(transparent)]
    Partition(#[from] PartitionError),
    /// Below log start or above log end.
    #[error("offset {offset} is outside {log_start}..={log_end}")]
    OutOfRange {
        /// Asked for.
        offset: Offset,
        /// First readable.
        log_start: Offset,
        /// Next to be assigned.
        log_end: Offset,
    },
    /// A new leader does not know yet how much of its log is committed.  spec: KIP-207
    #[error("the new leader does not know the end of the partition yet")]
    OffsetNotAvailable,
    /// Data at this offset is damaged; see `rapidmq check`.
    #[error("data at offset {offset} is damaged")]
    Damaged {
        /// First unreadable offset.
        offset: Offset,
    },
    /// The consumer should fetch from this broker. Only a fetch with a rack gets this answer.  spec: KIP-392
    #[error("broker {0} serves this consumer")]
    Referred(BrokerId),
    /// The read needs the key index.
    #[error(transparent)]
    Index(IndexError),
}

/// Why records were not deleted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeleteRecordsError {
    /// As for reads.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The topic's cleanup policy has no `delete`.
    #[error("topic does not have the delete cleanup policy")]
    Policy,
    /// Only the broker removes records of its own topics.
    #[error("records of an internal topic cannot be deleted")]
    InternalTopic,
    /// A delayed record or a schedule needs the log from this offset on.
    #[error("delayed records or schedules need the log from offset {0} on")]
    Waiting(Offset),
}

/// Why a metadata change was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MetadataError {
    /// The caller lacks a right.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// The name breaks the rules of docs/design/kafka.md#topics or collides with another.
    #[error("invalid topic name: {0}")]
    InvalidTopic(String),
    /// The topic already exists.
    #[error("topic {0} already exists")]
    TopicExists(String),
    /// The topic does not exist.
    #[error("topic does not exist")]
    UnknownTopic,
    /// No topic with that id.
    #[error("unknown topic id")]
    UnknownTopicId,
    /// Count is zero, too large or not above the present one.
    #[error("invalid partition count: {0}")]
    InvalidPartitions(String),
    /// Zero, or more than there are brokers.
    #[error("invalid replication factor: {0}")]
    InvalidReplicationFactor(String),
    /// Manual assignment is malformed or names unknown brokers.
    #[error("invalid replica assignment: {0}")]
    InvalidAssignment(String),
    /// The cluster has no broker with this id.
    #[error("there is no broker {0}")]
    UnknownBroker(BrokerId),
    /// There is no move to cancel.
    #[error("the partition is not moving")]
    NotMoving,
    /// Unknown key or bad value.
    #[error("{0}")]
    InvalidConfig(String),
    /// Contradiction inside the request.
    #[error("{0}")]
    InvalidRequest(String),
    /// There is no such user, or not with this mechanism.
    #[error("there is no such credential")]
    UnknownCredential,
    /// A password that would be easy to guess, or a name that cannot log in.
    #[error("{0}")]
    UnacceptableCredential(String),
    /// Internal topics cannot be deleted or truncated by clients.
    #[error("{0}")]
    Policy(String),
    /// The change needs partitions, and names this view.
    #[error(
        "{0} is a view, whose partitions and leaders are those of its source; fix: change the source, which `rapidmq topic describe {0}` names"
    )]
    View(String),
    /// `delete.topic.enable` is false.
    #[error("deleting topics is disabled")]
    DeletionDisabled,
    /// The metadata quorum did not commit in time; the outcome is unknown.
    #[error("metadata change was not committed in time")]
    TimedOut,
    /// The metadata quorum has no leader; nothing was changed.
    #[error("the metadata quorum has no leader: a majority of its voters must be running")]
    NoQuorum,
    /// A bound of `model::limits` was reached.
    #[error("{0}")]
    LimitReached(String),
    /// The client has created or deleted more than its quota allows, and has to wait.
    #[error("the quota controller_mutation_rate is used up for now")]
    QuotaExceeded,
    /// No listener has logins, so there are no ACLs.
    #[error("this broker has no ACLs because no listener has logins")]
    SecurityDisabled,
    /// The change was not made, because the audit log must have it first.
    #[error(transparent)]
    NotAudited(AuditError),
    /// The metadata log is out of disk space; nothing was changed.
    #[error("the disk is full: metadata cannot be changed until space is freed")]
    NoRoom,
}

/// Why a consumer-group command failed.  spec: docs/design/kafka.md#classic-groups
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// The caller lacks a right.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// The coordinator still reads its log.
    #[error("coordinator is loading")]
    Loading,
    /// Another shard or broker coordinates this group.
    #[error("not the coordinator")]
    NotCoordinator,
    /// The coordinator's partition is not available.
    #[error("coordinator not available")]
    NotAvailable,
    /// Empty or malformed group id.
    #[error("invalid group id")]
    InvalidGroupId,
    /// Group unknown.
    #[error("group not found")]
    NotFound,
    /// Member unknown to the group.
    #[error("unknown member")]
    UnknownMember,
    /// Join again with the member id in the reply.
    #[error("member id required")]
    MemberIdRequired,
    /// Generation is not the group's.
    #[error("illegal generation")]
    IllegalGeneration,
    /// The group rebalances.
    #[error("rebalance in progress")]
    RebalanceInProgress,
    /// No protocol in common.
    #[error("inconsistent group protocol")]
    InconsistentProtocol,
    /// Session timeout outside bounds.
    #[error("invalid session timeout")]
    InvalidSessionTimeout,
    /// Group is full.
    #[error("group is full")]
    Full,
    /// The static member's instance id is used by another member id.
    #[error("fenced instance id")]
    FencedInstance,
    /// The member's epoch is wrong: it must give up its partitions and join again.  spec: KIP-848
    #[error(
        "the member epoch is not the one that the coordinator knows: give up all partitions and join again"
    )]
    FencedEpoch,
    /// The member's epoch is older than the assignment, or newer than any.  spec: KIP-848
    #[error("the member epoch is not the present one: send a heartbeat first")]
    StaleEpoch,
    /// Another member uses the instance id and has not left.  spec: KIP-848
    #[error("another member uses the instance id and has not left")]
    UnreleasedInstance,
    /// The group has members of the classic protocol whose assignments only they understand.
    #[error(
        "the group has classic members with an assignor of their own: stop them all first, or give them a built-in one"
    )]
    ForeignMembers,
    /// A streams or share group has no members of another protocol, nor the other way round.  spec: KIP-932, KIP-1071
    #[error(
        "the group uses another protocol: use another group id, or stop its members and, unless it is a classic group, delete it"
    )]
    OtherProtocol,
    /// The topology of a streams application breaks a rule.  spec: KIP-1071
    #[error("the topology is invalid")]
    InvalidTopology,
    /// A heartbeat does not fit its streams group.  spec: KIP-1071
    #[error("the heartbeat does not fit the group")]
    InvalidHeartbeat,
    /// No assignor has this name.
    #[error("unsupported assignor: there are uniform and range")]
    UnsupportedAssignor,
    /// The regular expression cannot be read.
    #[error("the regular expression is invalid or too large")]
    InvalidPattern,
    /// Group has members.
    #[error("group is not empty")]
    NonEmpty,
    /// Commit metadata is too long.
    #[error("offset metadata too large")]
    MetadataTooLarge,
    /// There is no room for more committed offsets.
    #[error("committed offsets take too much room")]
    TooMuchCommitted,
    /// Topic or partition unknown.
    #[error("unknown topic or partition")]
    UnknownTopicOrPartition,
    /// No topic with that id.
    #[error("unknown topic id")]
    UnknownTopicId,
    /// A live member subscribes to the topic.
    #[error("group is subscribed to the topic")]
    Subscribed,
    /// The commit could not be made durable.
    #[error("storage error")]
    Storage,
    /// A transaction that is not decided has committed another offset.
    #[error("a transaction that is not decided commits an offset there")]
    Unstable,
    /// The commit is part of a transaction that rejects it.
    #[error(transparent)]
    Transaction(#[from] TransactionError),
}

/// Why a transaction command failed.  spec: docs/design/kafka.md#transactions
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransactionError {
    /// The caller lacks a right.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// The coordinator still reads its log.
    #[error("the transaction coordinator is loading")]
    Loading,
    /// Another shard or broker coordinates it.
    #[error("not the coordinator of the transactional id")]
    NotCoordinator,
    /// The coordinator's partition is not available, or does not take records now.
    #[error("the transaction coordinator is not available")]
    NotAvailable,
    /// Zero, negative or above `transaction.max.timeout.ms`.
    #[error("the transaction timeout is zero, negative or above transaction.max.timeout.ms")]
    InvalidTimeout,
    /// The transactional id is empty, or too long to store.
    #[error("the transactional id is empty or too long")]
    InvalidId,
    /// The transactional id is unknown.
    #[error("unknown transactional id")]
    UnknownId,
    /// The transactional id belongs to another producer id.
    #[error("the producer id is not the one of the transactional id")]
    OtherProducer,
    /// A newer producer has the transactional id.
    #[error("a newer producer with the same transactional id has taken over")]
    Fenced,
    /// The markers of the last transaction are still being written.
    #[error("the previous transaction is still being completed")]
    Ending,
    /// The transaction's state does not allow the command.
    #[error("the transaction is not in a state that allows this")]
    InvalidState,
    /// The partition is in no open transaction of this producer.
    #[error("the partition is in no open transaction of this producer")]
    NotMember,
    /// The limit of tracked transactions is reached.
    #[error("there are as many transactions as this broker remembers")]
    TooMany,
}
