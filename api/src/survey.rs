//! Paged listings of a shard's partitions and groups, for lists, metrics and alerts.
//!
//! Owns: [`SurveyCommand`] and [`SurveyReply`].
//! Never: changes data, or makes a shard walk everything at once.
//! Invariants: rows are sorted, so the caller resumes after the last one; rows created or deleted
//! meanwhile may be missing.
//! Source: docs/design/gateway.md#meters.

use std::sync::Arc;

use bytes::Bytes;
use model::ids::{BrokerId, PartitionId, ShardId, TopicPartition};
use model::offset::Offset;
use model::time::Instant;

use crate::error::GroupError;
use crate::group::GroupState;
use crate::schema::Table;

/// Listing commands.
#[derive(Debug)]
pub enum SurveyCommand {
    /// Partitions that a shard leads.  Reply: [`SurveyReply::Partitions`].
    Partitions {
        /// The shard asked.
        shard: ShardId,
        /// Resume after this partition; `None` starts at the first.
        after: Option<TopicPartition>,
        /// Rows wanted at most; a shard gives [`model::limits::guest::SURVEY_ROWS_MAX`] at most.
        rows_max: usize,
    },
    /// Partitions that a shard has a replica of, led or not.  Reply: [`SurveyReply::Partitions`].
    Replicas {
        /// The shard asked.
        shard: ShardId,
        /// Resume after this partition; `None` starts at the first.
        after: Option<TopicPartition>,
    },
    /// `Partitions`, `Bytes`, `Groups` or `Call` of a shard of another broker.  Reply: that of the survey, or its refusal.
    Remote {
        /// The broker asked.
        broker: BrokerId,
        /// The survey.
        survey: Box<Self>,
    },
    /// Bytes stored after given offsets.  Reply: [`SurveyReply::Bytes`].
    Bytes {
        /// The shard asked.
        shard: ShardId,
        /// Partitions that it leads, each with an offset; at most
        /// [`model::limits::guest::SURVEY_ROWS_MAX`] are used.
        places: Vec<(TopicPartition, Offset)>,
    },
    /// Free and total disk space.  Reply: [`SurveyReply::Space`].
    Space {
        /// The shard asked.
        shard: ShardId,
    },
    /// Groups that a shard coordinates.  Reply: [`SurveyReply::Groups`].
    Groups {
        /// The shard asked.
        shard: ShardId,
        /// Where the last reply ended; `None` from the first.
        after: Option<GroupPlace>,
        /// Rows and commits wanted at most; a shard gives [`model::limits::guest::SURVEY_COMMITS_MAX`] at most.
        commits_max: usize,
    },
    /// The replicas of a shard that are not in sync.  Reply: [`SurveyReply::Behind`].
    Behind {
        /// The shard asked.
        shard: ShardId,
        /// Resume after this partition; `None` starts at the first.
        after: Option<TopicPartition>,
    },
    /// A request for the gateway, which the first shard passes on unread.  Reply: [`SurveyReply::Called`].
    Call(Bytes),
    /// The gateway waits for calls. This ends its earlier wait.  Reply: [`SurveyReply::Heard`].
    Listen,
    /// The gateway answers the call with this number.  Reply: [`SurveyReply::Responded`].
    Respond(u64, Bytes),
    /// The gateway hands a shard the schemas of the checked topics.  Reply: [`SurveyReply::Responded`].
    AdoptSchemas {
        /// The shard.
        shard: ShardId,
        /// The table, in place of any earlier one.
        table: Arc<Table>,
        /// It has every change of the registry from before this instant.
        read_at: Instant,
    },
    /// Holds back work that would make a backup inconsistent, in place of any earlier hold.  Reply: [`SurveyReply::Held`].
    Hold {
        /// The shard asked.
        shard: ShardId,
        /// No transaction gets its first marker before this instant.
        markers_until: Option<Instant>,
        /// No log is compacted before this instant.
        compaction_until: Option<Instant>,
    },
}

/// Replies to listing commands.
#[derive(Debug)]
pub enum SurveyReply {
    /// To `Partitions`; empty after the last one.
    Partitions(Vec<PartitionRow>),
    /// To `Bytes`: the approximate bytes from each offset on, in request order; `None` for a
    /// partition of another shard.
    Bytes(Vec<Option<u64>>),
    /// To `Space`: free and total bytes; `None` until first measured.
    Space(Option<(u64, u64)>),
    /// To `Groups`: the rows, and the cursor if there are more.
    Groups(Result<(Vec<GroupRow>, Option<GroupPlace>), GroupError>),
    /// To `Behind`: the replicas, and the cursor if there may be more.
    Behind(Vec<(TopicPartition, Hindrance)>, Option<TopicPartition>),
    /// To `Call`; `None` if no gateway answered.
    Called(Option<Bytes>),
    /// To `Listen`: the calls and their numbers.
    Heard(Vec<(u64, Bytes)>),
    /// To `Respond` and `AdoptSchemas`.
    Responded,
    /// To `Hold`.
    Held {
        /// Every transaction that this shard coordinates has all its markers or none.
        is_settled: bool,
    },
}

/// Why a replica is not in sync, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hindrance {
    /// It holds committed records that its leader lacks, and has stopped following.
    Diverged,
    /// Its disk has no room.
    DiskFull,
    /// It has no working link to its leader.
    LeaderUnreachable,
    /// Its disk takes records more slowly than they arrive.
    DiskSlow,
    /// A replication throttle applies to it.
    Throttled,
    /// Nothing holds it back.
    CatchingUp,
}

/// One partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionRow {
    /// The partition.
    pub partition: TopicPartition,
    /// First readable offset.
    pub log_start: Offset,
    /// Next offset after the last readable record.
    pub high_watermark: Offset,
    /// Compaction has changed no batch from this offset on.
    pub compacted_upto: Offset,
    /// Bytes that its records take, in files and in memory.
    pub bytes: u64,
    /// Largest timestamp of its records, ms; `None` without records, or if it is not known yet.
    pub newest: Option<i64>,
    /// Its traffic since the process started.
    pub traffic: Traffic,
}

/// Produce and fetch totals of a partition since the process started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Records appended.
    pub appended_records: u64,
    /// Bytes appended.
    pub appended_bytes: u64,
    /// Bytes fetched.
    pub fetched_bytes: u64,
}

/// A place among the commits of all groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupPlace {
    /// The group.
    pub group: String,
    /// The last commit seen; `None` if the group has none.
    pub commit: Option<(String, PartitionId)>,
}

/// One group, or a part of it: a group with many commits comes in several rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupRow {
    /// Group id.
    pub group: String,
    /// State.
    pub state: GroupState,
    /// Protocol type; empty for a group that only commits.
    pub protocol_type: String,
    /// How many members it has.
    pub members: usize,
    /// (topic, partition, committed offset), in order. Clients may commit sentinels of their own,
    /// such as -1.
    pub commits: Vec<(String, PartitionId, i64)>,
}

impl SurveyCommand {
    /// Which shard is asked.
    #[must_use]
    pub const fn shard(&self) -> ShardId {
        match self {
            Self::Remote { .. } | Self::Call(_) | Self::Listen | Self::Respond(..) => {
                ShardId::new(0)
            }
            Self::Replicas { shard, .. }
            | Self::Partitions { shard, .. }
            | Self::Bytes { shard, .. }
            | Self::Space { shard }
            | Self::Behind { shard, .. }
            | Self::Hold { shard, .. }
            | Self::AdoptSchemas { shard, .. }
            | Self::Groups { shard, .. } => *shard,
        }
    }

    /// The reply that refuses it.
    #[must_use]
    pub const fn refused(&self, error: GroupError) -> SurveyReply {
        match self {
            Self::Remote { survey, .. } => survey.refused(error),
            Self::Replicas { .. } | Self::Partitions { .. } => SurveyReply::Partitions(Vec::new()),
            Self::Bytes { .. } => SurveyReply::Bytes(Vec::new()),
            Self::Space { .. } => SurveyReply::Space(None),
            Self::Behind { .. } => SurveyReply::Behind(Vec::new(), None),
            Self::Call(_) => SurveyReply::Called(None),
            Self::Listen => SurveyReply::Heard(Vec::new()),
            Self::Respond(..) | Self::AdoptSchemas { .. } => SurveyReply::Responded,
            Self::Hold { .. } => SurveyReply::Held { is_settled: false },
            Self::Groups { .. } => SurveyReply::Groups(Err(error)),
        }
    }
}
