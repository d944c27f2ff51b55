//! Errors of the alphabet as codes of the wire.
//!
//! Owns: the one mapping of every `api` error, and the substitutes for old versions.
//! Never: answers an expected situation with `UNKNOWN_SERVER_ERROR` (docs/design/kafka.md#errors).
//! Invariants: exhaustive: a new error does not compile until it has a code.
//! Source: docs/design/kafka.md#validation, docs/design/kafka.md#requests, docs/design/kafka.md#errors.

#[cfg(test)]
mod tests;

use api::access::{Denied, ResourceKind};
use api::error::{
    AppendError, DeleteRecordsError, GroupError, MetadataError, PartitionError, ReadError,
    TransactionError,
};
use api::queue::QueueError;
use model::batch::BatchError;

/// Error codes that are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(i16)]
pub(crate) enum Code {
    None = 0,
    OffsetOutOfRange = 1,
    CorruptMessage = 2,
    UnknownTopicOrPartition = 3,
    LeaderNotAvailable = 5,
    NotLeaderOrFollower = 6,
    RequestTimedOut = 7,
    ReplicaNotAvailable = 9,
    MessageTooLarge = 10,
    OffsetMetadataTooLarge = 12,
    CoordinatorLoadInProgress = 14,
    CoordinatorNotAvailable = 15,
    NotCoordinator = 16,
    InvalidTopicException = 17,
    RecordListTooLarge = 18,
    NotEnoughReplicas = 19,
    NotEnoughReplicasAfterAppend = 20,
    InvalidRequiredAcks = 21,
    IllegalGeneration = 22,
    InconsistentGroupProtocol = 23,
    InvalidGroupId = 24,
    UnknownMemberId = 25,
    InvalidSessionTimeout = 26,
    RebalanceInProgress = 27,
    InvalidCommitOffsetSize = 28,
    TopicAuthorizationFailed = 29,
    GroupAuthorizationFailed = 30,
    ClusterAuthorizationFailed = 31,
    InvalidTimestamp = 32,
    UnsupportedSaslMechanism = 33,
    IllegalSaslState = 34,
    UnsupportedVersion = 35,
    TopicAlreadyExists = 36,
    InvalidPartitions = 37,
    InvalidReplicationFactor = 38,
    InvalidReplicaAssignment = 39,
    InvalidConfig = 40,
    InvalidRequest = 42,
    PolicyViolation = 44,
    OutOfOrderSequenceNumber = 45,
    InvalidProducerEpoch = 47,
    InvalidTxnState = 48,
    InvalidProducerIdMapping = 49,
    InvalidTransactionTimeout = 50,
    ConcurrentTransactions = 51,
    TransactionCoordinatorFenced = 52,
    TransactionalIdAuthorizationFailed = 53,
    SecurityDisabled = 54,
    OperationNotAttempted = 55,
    KafkaStorageError = 56,
    LogDirNotFound = 57,
    SaslAuthenticationFailed = 58,
    DelegationTokenNotFound = 62,
    DelegationTokenRequestNotAllowed = 64,
    DelegationTokenAuthorizationFailed = 65,
    InvalidPrincipalType = 67,
    NonEmptyGroup = 68,
    GroupIdNotFound = 69,
    FetchSessionIdNotFound = 70,
    InvalidFetchSessionEpoch = 71,
    ListenerNotFound = 72,
    TopicDeletionDisabled = 73,
    FencedLeaderEpoch = 74,
    UnknownLeaderEpoch = 75,
    UnsupportedCompressionType = 76,
    OffsetNotAvailable = 78,
    MemberIdRequired = 79,
    PreferredLeaderNotAvailable = 80,
    GroupMaxSizeReached = 81,
    FencedInstanceId = 82,
    EligibleLeadersNotAvailable = 83,
    ElectionNotNeeded = 84,
    NoReassignmentInProgress = 85,
    GroupSubscribedToTopic = 86,
    InvalidRecord = 87,
    UnstableOffsetCommit = 88,
    ThrottlingQuotaExceeded = 89,
    ProducerFenced = 90,
    ResourceNotFound = 91,
    DuplicateResource = 92,
    UnacceptableCredential = 93,
    InvalidUpdateVersion = 95,
    UnknownTopicId = 100,
    BrokerIdNotRegistered = 102,
    TransactionalIdNotFound = 105,
    FetchSessionTopicIdError = 106,
    FencedMemberEpoch = 110,
    UnreleasedInstanceId = 111,
    UnsupportedAssignor = 112,
    StaleMemberEpoch = 113,
    MismatchedEndpointType = 114,
    UnsupportedEndpointType = 115,
    UnknownSubscriptionId = 117,
    TelemetryTooLarge = 118,
    TransactionAbortable = 120,
    InvalidRecordState = 121,
    ShareSessionNotFound = 122,
    InvalidShareSessionEpoch = 123,
    InvalidRegularExpression = 128,
    RebootstrapRequired = 129,
    StreamsInvalidTopology = 130,
    ShareSessionLimitReached = 133,
}

impl Code {
    /// The number on the wire.
    pub(crate) const fn to_wire(self) -> i16 {
        self as i16
    }

    /// For Fetch below version 6 and Produce below 4: clients of that age do not know error 56.
    pub(crate) const fn without_storage_error(self) -> Self {
        if matches!(self, Self::KafkaStorageError) {
            return Self::NotLeaderOrFollower;
        }
        self
    }
}

impl Code {
    /// For requests about transactions from clients that do not know error 90.
    pub(crate) const fn without_fenced(self) -> Self {
        if matches!(self, Self::ProducerFenced) {
            return Self::InvalidProducerEpoch;
        }
        self
    }
}

/// An element that is refused here, without a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    /// Why, for the client.
    pub(crate) code: Code,
    /// Why, for the user.
    pub(crate) message: String,
}

impl Refusal {
    /// A refusal; `message` is one sentence for the user.
    pub(crate) fn new(code: Code, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
        }
    }
}

/// The code for a missing right.
pub(crate) const fn denied(denied: Denied) -> Code {
    match denied.kind {
        ResourceKind::Topic => Code::TopicAuthorizationFailed,
        ResourceKind::Group => Code::GroupAuthorizationFailed,
        ResourceKind::TransactionalId => Code::TransactionalIdAuthorizationFailed,
        ResourceKind::Cluster | ResourceKind::DelegationToken | ResourceKind::User => {
            Code::ClusterAuthorizationFailed
        }
    }
}

/// The code that a coordinator returns for a transaction error.
pub(crate) const fn transaction(error: TransactionError) -> Code {
    match error {
        TransactionError::Denied(right) => denied(right),
        TransactionError::Loading => Code::CoordinatorLoadInProgress,
        TransactionError::NotCoordinator => Code::NotCoordinator,
        TransactionError::NotAvailable => Code::CoordinatorNotAvailable,
        TransactionError::InvalidTimeout => Code::InvalidTransactionTimeout,
        TransactionError::InvalidId => Code::InvalidRequest,
        TransactionError::UnknownId => Code::TransactionalIdNotFound,
        TransactionError::OtherProducer => Code::InvalidProducerIdMapping,
        TransactionError::Fenced => Code::ProducerFenced,
        TransactionError::Ending => Code::ConcurrentTransactions,
        TransactionError::InvalidState => Code::InvalidTxnState,
        TransactionError::NotMember => Code::TransactionAbortable,
        TransactionError::TooMany => Code::PolicyViolation,
    }
}

/// The code for a batch or offset that a transaction rejects. The request did not go to its
/// coordinator.
const fn not_in_transaction(error: TransactionError, elsewhere: Code) -> Code {
    match error {
        TransactionError::Loading
        | TransactionError::NotCoordinator
        | TransactionError::NotAvailable => elsewhere,
        TransactionError::Fenced => Code::InvalidProducerEpoch,
        other => transaction(other),
    }
}

/// The code for a partition that could not be reached for reading.
fn partition_read(error: &PartitionError) -> Code {
    if matches!(error, PartitionError::Busy) {
        // Retriable in every reader; producers have another code for it.
        return Code::ReplicaNotAvailable;
    }
    partition(error)
}

fn partition(error: &PartitionError) -> Code {
    match error {
        PartitionError::Denied(right) => denied(*right),
        PartitionError::UnknownTopicOrPartition => Code::UnknownTopicOrPartition,
        PartitionError::UnknownTopicId => Code::UnknownTopicId,
        PartitionError::NotLeader | PartitionError::LedBy(_) => Code::NotLeaderOrFollower,
        PartitionError::FencedLeaderEpoch { .. } => Code::FencedLeaderEpoch,
        PartitionError::UnknownLeaderEpoch { .. } => Code::UnknownLeaderEpoch,
        PartitionError::Storage(_) => Code::KafkaStorageError,
        // Retriable in every producer, without a metadata refresh.
        PartitionError::Busy => Code::NotEnoughReplicas,
        PartitionError::View => Code::PolicyViolation,
    }
}

/// The code for a produced batch that is not acceptable.
pub(crate) fn batch(error: &BatchError) -> Code {
    match error {
        // Kafka treats a truncated batch as missing, and recognizes formats 0 and 1.
        BatchError::Truncated { .. }
        | BatchError::BadMagic(0 | 1)
        | BatchError::BadCompression(_)
        | BatchError::Inconsistent(_)
        | BatchError::BadRecord { .. }
        | BatchError::BadPayload(_)
        | BatchError::Oversized => Code::InvalidRecord,
        BatchError::BadMagic(_) | BatchError::BadLength(_) | BatchError::BadCrc { .. } => {
            Code::CorruptMessage
        }
    }
}

/// The code for an error of an append.
pub(crate) fn append(error: &AppendError) -> Code {
    match error {
        AppendError::Partition(error) => partition(error),
        // Must be this code: clients split the batch and retry.
        AppendError::TooLarge { .. } => Code::MessageTooLarge,
        AppendError::LargerThanSegment { .. } => Code::RecordListTooLarge,
        AppendError::Batch(error) => batch(error),
        AppendError::InvalidRecord(_)
        | AppendError::KeylessRecords(_)
        | AppendError::PartlyRepeated
        | AppendError::WrongSchema { .. }
        | AppendError::KeyConflict { .. }
        | AppendError::Index(_)
        | AppendError::Conflict { .. } => Code::InvalidRecord,
        AppendError::InvalidTimestamp { .. } => Code::InvalidTimestamp,
        AppendError::OutOfOrder { .. } => Code::OutOfOrderSequenceNumber,
        AppendError::ProducerFenced => Code::InvalidProducerEpoch,
        // Retriable in every producer, without a new lookup of the leader.
        AppendError::Transaction(error) => not_in_transaction(*error, Code::NotEnoughReplicas),
        AppendError::InternalTopic => Code::InvalidTopicException,
        AppendError::StoredBytes | AppendError::Mirrored => Code::PolicyViolation,
        // Every producer retries after this code.
        AppendError::NotEnoughReplicas | AppendError::SchemaPending => Code::NotEnoughReplicas,
        AppendError::NotEnoughReplicasAfterAppend => Code::NotEnoughReplicasAfterAppend,
        AppendError::CoordinatorFenced => Code::TransactionCoordinatorFenced,
        AppendError::TimedOut => Code::RequestTimedOut,
        // Retriable: space may be freed, and another broker may lead by then.
        AppendError::DiskFull => Code::KafkaStorageError,
    }
}

/// The code for a fetch, an offset lookup or an epoch lookup.
pub(crate) fn read(error: &ReadError) -> Code {
    match error {
        ReadError::Partition(error) => partition_read(error),
        ReadError::OutOfRange { .. } => Code::OffsetOutOfRange,
        ReadError::OffsetNotAvailable | ReadError::Index(_) => Code::OffsetNotAvailable,
        ReadError::Damaged { .. } => Code::KafkaStorageError,
        // The response names the broker in a field of its own.
        ReadError::Referred(_) => Code::None,
    }
}

/// The code for an error of a queue.
pub(crate) fn queue(error: &QueueError) -> Code {
    match error {
        QueueError::Partition(error) => partition_read(error),
        QueueError::Loading => Code::ReplicaNotAvailable,
        QueueError::UnknownQueue | QueueError::NotHeld(_) => Code::InvalidRecordState,
        QueueError::Invalid(_) => Code::InvalidRequest,
        // Java's share consumer fails at every code of a fetch that it does not retry.
        QueueError::LimitReached(_) | QueueError::Unconfirmed(_) => Code::KafkaStorageError,
    }
}

/// The code for an error of a truncation at the front.
pub(crate) fn delete_records(error: &DeleteRecordsError) -> Code {
    match error {
        DeleteRecordsError::Read(error) => read(error),
        DeleteRecordsError::Policy | DeleteRecordsError::Waiting(_) => Code::PolicyViolation,
        DeleteRecordsError::InternalTopic => Code::InvalidTopicException,
    }
}

/// The code for an error of a metadata change or lookup.
pub(crate) fn metadata(error: &MetadataError) -> Code {
    match error {
        MetadataError::Denied(right) => denied(*right),
        MetadataError::SecurityDisabled => Code::SecurityDisabled,
        MetadataError::InvalidTopic(_) => Code::InvalidTopicException,
        MetadataError::TopicExists(_) => Code::TopicAlreadyExists,
        MetadataError::UnknownTopic => Code::UnknownTopicOrPartition,
        MetadataError::UnknownTopicId => Code::UnknownTopicId,
        MetadataError::InvalidPartitions(_) => Code::InvalidPartitions,
        MetadataError::InvalidReplicationFactor(_) => Code::InvalidReplicationFactor,
        MetadataError::InvalidAssignment(_) => Code::InvalidReplicaAssignment,
        MetadataError::UnknownBroker(_) => Code::BrokerIdNotRegistered,
        MetadataError::NotMoving => Code::NoReassignmentInProgress,
        MetadataError::View(_) => Code::PolicyViolation,
        MetadataError::InvalidConfig(_) => Code::InvalidConfig,
        MetadataError::InvalidRequest(_) => Code::InvalidRequest,
        MetadataError::Policy(_) | MetadataError::LimitReached(_) => Code::PolicyViolation,
        MetadataError::UnknownCredential => Code::ResourceNotFound,
        MetadataError::UnacceptableCredential(_) => Code::UnacceptableCredential,
        MetadataError::DeletionDisabled => Code::TopicDeletionDisabled,
        MetadataError::TimedOut | MetadataError::NoQuorum => Code::RequestTimedOut,
        MetadataError::QuotaExceeded => Code::ThrottlingQuotaExceeded,
        MetadataError::NoRoom | MetadataError::NotAudited(_) => Code::KafkaStorageError,
    }
}

/// The code for an error of a consumer-group command.
pub(crate) fn group(error: GroupError) -> Code {
    match error {
        GroupError::Denied(right) => denied(right),
        GroupError::Loading => Code::CoordinatorLoadInProgress,
        GroupError::NotCoordinator => Code::NotCoordinator,
        // A commit that could not be made durable is tried again after a new lookup.
        GroupError::NotAvailable | GroupError::Storage => Code::CoordinatorNotAvailable,
        GroupError::InvalidGroupId => Code::InvalidGroupId,
        GroupError::NotFound | GroupError::ForeignMembers | GroupError::OtherProtocol => {
            Code::GroupIdNotFound
        }
        GroupError::InvalidTopology => Code::StreamsInvalidTopology,
        GroupError::InvalidHeartbeat => Code::InvalidRequest,
        GroupError::UnknownMember => Code::UnknownMemberId,
        GroupError::MemberIdRequired => Code::MemberIdRequired,
        GroupError::IllegalGeneration => Code::IllegalGeneration,
        GroupError::RebalanceInProgress => Code::RebalanceInProgress,
        GroupError::InconsistentProtocol => Code::InconsistentGroupProtocol,
        GroupError::InvalidSessionTimeout => Code::InvalidSessionTimeout,
        GroupError::Full => Code::GroupMaxSizeReached,
        GroupError::FencedInstance => Code::FencedInstanceId,
        GroupError::FencedEpoch => Code::FencedMemberEpoch,
        GroupError::StaleEpoch => Code::StaleMemberEpoch,
        GroupError::UnreleasedInstance => Code::UnreleasedInstanceId,
        GroupError::UnsupportedAssignor => Code::UnsupportedAssignor,
        GroupError::InvalidPattern => Code::InvalidRegularExpression,
        GroupError::NonEmpty => Code::NonEmptyGroup,
        GroupError::MetadataTooLarge => Code::OffsetMetadataTooLarge,
        GroupError::TooMuchCommitted => Code::InvalidCommitOffsetSize,
        GroupError::UnknownTopicOrPartition => Code::UnknownTopicOrPartition,
        GroupError::UnknownTopicId => Code::UnknownTopicId,
        GroupError::Subscribed => Code::GroupSubscribedToTopic,
        GroupError::Unstable => Code::UnstableOffsetCommit,
        GroupError::Transaction(TransactionError::Ending) => Code::CoordinatorLoadInProgress,
        GroupError::Transaction(error) => {
            not_in_transaction(error, Code::CoordinatorLoadInProgress)
        }
    }
}
