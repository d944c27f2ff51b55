//! Maps each API error to a problem.
//!
//! Owns: one row per variant.
//! Never: drops the error's message: it becomes the detail.
//! Invariants: every variant is named, so that a new one needs a row.
//! Source: docs/design/gateway.md#http.

use super::{
    BUSY, CONTRADICTION, DAMAGED, DELETION_DISABLED, DENIED, DISK_FULL, GROUP_HAS_MEMBERS,
    GROUP_LOADING, GROUP_REFUSED, INVALID_CONFIG, INVALID_PARTITIONS, INVALID_REPLICATION,
    INVALID_TOPIC, KEEPS_RECORDS, Kind, LIMIT_REACHED, METADATA_TIMED_OUT, MIRRORED, NO_QUORUM,
    NOT_LEADER, OUT_OF_RANGE, OWN_TOPIC, Problem, REFUSED_RECORD, SECURITY_DISABLED, STORAGE,
    TOO_FEW_REPLICAS, TOO_LARGE, TOPIC_EXISTS, UNCONFIRMED, UNKNOWN_BROKER, UNKNOWN_GROUP,
    UNKNOWN_PARTITION, UNKNOWN_TOPIC,
};
use crate::delay::DelayError;
use crate::error::{
    AppendError, DeleteRecordsError, GroupError, MetadataError, PartitionError, ReadError,
};
use crate::keys::IndexError;
use crate::queue::QueueError;

impl From<&MetadataError> for &'static Kind {
    fn from(error: &MetadataError) -> Self {
        match error {
            MetadataError::InvalidTopic(_) => INVALID_TOPIC,
            MetadataError::TopicExists(_) => TOPIC_EXISTS,
            MetadataError::UnknownTopic | MetadataError::UnknownTopicId => UNKNOWN_TOPIC,
            MetadataError::InvalidPartitions(_) => INVALID_PARTITIONS,
            MetadataError::InvalidReplicationFactor(_) | MetadataError::InvalidAssignment(_) => {
                INVALID_REPLICATION
            }
            MetadataError::UnknownBroker(_) => UNKNOWN_BROKER,
            MetadataError::InvalidConfig(_) => INVALID_CONFIG,
            MetadataError::InvalidRequest(_) | MetadataError::NotMoving => CONTRADICTION,
            MetadataError::Policy(_) => OWN_TOPIC,
            MetadataError::View(_) => super::VIEW,
            MetadataError::UnknownCredential | MetadataError::UnacceptableCredential(_) => {
                CONTRADICTION
            }
            MetadataError::DeletionDisabled => DELETION_DISABLED,
            MetadataError::TimedOut => METADATA_TIMED_OUT,
            MetadataError::NoQuorum => NO_QUORUM,
            MetadataError::QuotaExceeded => BUSY,
            MetadataError::LimitReached(_) => LIMIT_REACHED,
            MetadataError::NoRoom => DISK_FULL,
            MetadataError::Denied(_) => DENIED,
            MetadataError::SecurityDisabled => SECURITY_DISABLED,
            MetadataError::NotAudited(_) => BUSY,
        }
    }
}

impl From<&PartitionError> for &'static Kind {
    fn from(error: &PartitionError) -> Self {
        match error {
            PartitionError::UnknownTopicOrPartition | PartitionError::UnknownTopicId => {
                UNKNOWN_PARTITION
            }
            PartitionError::NotLeader
            | PartitionError::LedBy(_)
            | PartitionError::FencedLeaderEpoch { .. }
            | PartitionError::UnknownLeaderEpoch { .. } => NOT_LEADER,
            PartitionError::Storage(_) => STORAGE,
            PartitionError::Busy => BUSY,
            PartitionError::View => super::VIEW,
            PartitionError::Denied(_) => DENIED,
        }
    }
}

impl From<&AppendError> for &'static Kind {
    fn from(error: &AppendError) -> Self {
        match error {
            AppendError::Partition(error) => error.into(),
            AppendError::TooLarge { .. } | AppendError::LargerThanSegment { .. } => TOO_LARGE,
            AppendError::Batch(_)
            | AppendError::InvalidRecord(_)
            | AppendError::KeylessRecords(_)
            | AppendError::PartlyRepeated
            | AppendError::WrongSchema { .. }
            | AppendError::InvalidTimestamp { .. }
            | AppendError::OutOfOrder { .. }
            | AppendError::ProducerFenced
            | AppendError::CoordinatorFenced
            | AppendError::Transaction(_) => REFUSED_RECORD,
            AppendError::InternalTopic => OWN_TOPIC,
            AppendError::NotEnoughReplicas => TOO_FEW_REPLICAS,
            AppendError::TimedOut | AppendError::NotEnoughReplicasAfterAppend => UNCONFIRMED,
            AppendError::DiskFull => DISK_FULL,
            AppendError::StoredBytes => LIMIT_REACHED,
            AppendError::Mirrored => MIRRORED,
            AppendError::Conflict { .. } => super::CONDITION_FAILED,
            AppendError::KeyConflict { .. } => super::KEY_CHANGED,
            AppendError::Index(error) => error.into(),
            AppendError::SchemaPending => super::SCHEMA_PENDING,
        }
    }
}

impl From<&ReadError> for &'static Kind {
    fn from(error: &ReadError) -> Self {
        match error {
            ReadError::Partition(error) => error.into(),
            ReadError::OutOfRange { .. } => OUT_OF_RANGE,
            ReadError::OffsetNotAvailable | ReadError::Referred(_) => NOT_LEADER,
            ReadError::Damaged { .. } => DAMAGED,
            ReadError::Index(error) => error.into(),
        }
    }
}

impl From<&IndexError> for &'static Kind {
    fn from(error: &IndexError) -> Self {
        match error {
            IndexError::Off => super::NO_KEY_INDEX,
            IndexError::Behind => super::KEYS_LOADING,
        }
    }
}

impl From<&DeleteRecordsError> for &'static Kind {
    fn from(error: &DeleteRecordsError) -> Self {
        match error {
            DeleteRecordsError::Read(error) => error.into(),
            DeleteRecordsError::Policy => KEEPS_RECORDS,
            DeleteRecordsError::InternalTopic => OWN_TOPIC,
            DeleteRecordsError::Waiting(_) => super::STILL_WAITING,
        }
    }
}

impl From<&DelayError> for &'static Kind {
    fn from(error: &DelayError) -> Self {
        match error {
            DelayError::Partition(error) => error.into(),
            DelayError::NotWaiting(_) => super::NOT_WAITING,
            DelayError::TooLate(_) => super::TOO_LATE,
            DelayError::TooManyCancelled(_) => LIMIT_REACHED,
            DelayError::Stalled(_) => super::DELAYS_STALLED,
        }
    }
}

impl From<&GroupError> for &'static Kind {
    fn from(error: &GroupError) -> Self {
        match error {
            GroupError::Loading => GROUP_LOADING,
            GroupError::Denied(_) => DENIED,
            GroupError::NotCoordinator | GroupError::NotAvailable => NOT_LEADER,
            GroupError::NotFound => UNKNOWN_GROUP,
            GroupError::NonEmpty
            | GroupError::Subscribed
            | GroupError::RebalanceInProgress
            | GroupError::UnknownMember
            | GroupError::MemberIdRequired
            | GroupError::IllegalGeneration
            | GroupError::FencedInstance
            | GroupError::FencedEpoch
            | GroupError::StaleEpoch
            | GroupError::UnreleasedInstance
            | GroupError::ForeignMembers => GROUP_HAS_MEMBERS,
            GroupError::InvalidGroupId
            | GroupError::InconsistentProtocol
            | GroupError::InvalidSessionTimeout
            | GroupError::UnsupportedAssignor
            | GroupError::InvalidPattern
            | GroupError::OtherProtocol
            | GroupError::InvalidTopology
            | GroupError::InvalidHeartbeat
            | GroupError::Full
            | GroupError::MetadataTooLarge
            | GroupError::TooMuchCommitted
            | GroupError::Unstable
            | GroupError::Transaction(_) => GROUP_REFUSED,
            GroupError::UnknownTopicOrPartition | GroupError::UnknownTopicId => UNKNOWN_PARTITION,
            GroupError::Storage => STORAGE,
        }
    }
}

impl From<&QueueError> for &'static Kind {
    fn from(error: &QueueError) -> Self {
        match error {
            QueueError::Partition(error) => error.into(),
            QueueError::Loading => super::QUEUE_LOADING,
            QueueError::UnknownQueue => super::UNKNOWN_QUEUE,
            QueueError::NotHeld(_) => super::NOT_HELD,
            QueueError::Invalid(_) => super::QUEUE_REFUSED,
            QueueError::LimitReached(_) => LIMIT_REACHED,
            QueueError::Unconfirmed(_) => super::QUEUE_UNCONFIRMED,
        }
    }
}

macro_rules! problems_of {
    ($($error:ident),+) => {
        $(impl From<$error> for Problem {
            fn from(error: $error) -> Self {
                Self::new((&error).into(), error.to_string())
            }
        })+
    };
}

problems_of!(
    MetadataError,
    PartitionError,
    AppendError,
    ReadError,
    DeleteRecordsError,
    DelayError,
    GroupError,
    QueueError
);
