//! What a shard knows of all its partitions and groups, a piece at a time: for lists, metrics and alerts.
//!
//! Owns: [`SurveyCommand`] and [`SurveyReply`].
//! Never: changes anything, or makes a shard walk everything at once.
//! Invariants: rows are in order, so that whoever asks goes on after the last one; what is created or goes away meanwhile may be
//! missing.
//! Source: docs/design/gateway.md#meters.

use model::ids::{PartitionId, ShardId, TopicPartition};
use model::offset::Offset;

use crate::error::GroupError;
use crate::group::GroupState;

/// Everything that can be asked about all of something.
#[derive(Debug)]
pub enum SurveyCommand {
    /// Partitions that a shard leads.  Reply: [`SurveyReply::Partitions`].
    Partitions {
        /// The shard asked.
        shard: ShardId,
        /// Those after this one; `None` from the first.
        after: Option<TopicPartition>,
        /// Rows wanted at most; a shard gives [`model::limits::guest::SURVEY_ROWS_MAX`] at most.
        rows_max: usize,
    },
    /// How much lies behind places in partitions.  Reply: [`SurveyReply::Bytes`].
    Bytes {
        /// The shard asked.
        shard: ShardId,
        /// Partitions that it leads, each with an offset; [`model::limits::guest::SURVEY_ROWS_MAX`] of them are looked at.
        places: Vec<(TopicPartition, Offset)>,
    },
    /// What the device of the data has.  Reply: [`SurveyReply::Space`].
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
}

/// Everything that can be answered about all of something.
#[derive(Debug)]
pub enum SurveyReply {
    /// To `Partitions`; empty after the last one.
    Partitions(Vec<PartitionRow>),
    /// To `Bytes`: about how many bytes the records from each place on take, in the order of the places; `None` for a
    /// partition that is not here.
    Bytes(Vec<Option<u64>>),
    /// To `Space`: free bytes and all; `None` until the device has said it.
    Space(Option<(u64, u64)>),
    /// To `Groups`: the rows, and where to go on if there are more.
    Groups(Result<(Vec<GroupRow>, Option<GroupPlace>), GroupError>),
}

/// One partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionRow {
    /// Which.
    pub partition: TopicPartition,
    /// First readable offset.
    pub log_start: Offset,
    /// Next offset after the last readable record.
    pub high_watermark: Offset,
    /// Bytes that its records take, in files and in memory.
    pub bytes: u64,
    /// Largest timestamp of its records, ms; `None` without records, or if it is not known yet.
    pub newest: Option<i64>,
    /// What happened to it since the process started.
    pub traffic: Traffic,
}

/// What clients wrote to and read from a partition since the process started.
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
    /// (topic, partition, committed offset), in order. Clients may commit marks of their own, such as -1.
    pub commits: Vec<(String, PartitionId, i64)>,
}

impl SurveyCommand {
    /// Which shard is asked.
    #[must_use]
    pub const fn shard(&self) -> ShardId {
        match self {
            Self::Partitions { shard, .. }
            | Self::Bytes { shard, .. }
            | Self::Space { shard }
            | Self::Groups { shard, .. } => *shard,
        }
    }

    /// The reply that refuses it.
    #[must_use]
    pub const fn refused(&self, error: GroupError) -> SurveyReply {
        match self {
            Self::Partitions { .. } => SurveyReply::Partitions(Vec::new()),
            Self::Bytes { .. } => SurveyReply::Bytes(Vec::new()),
            Self::Space { .. } => SurveyReply::Space(None),
            Self::Groups { .. } => SurveyReply::Groups(Err(error)),
        }
    }
}
