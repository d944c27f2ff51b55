//! The state of a cluster, and the elections that an operator asks for.
//!
//! Owns: the views behind `rapidmq cluster status` and `rapidmq cluster elect`.
//! Never: judges them.
//! Invariants: every view is that of one broker, and needs no metadata quorum.
//! Source: docs/cluster-status.md#status.

use std::time::Duration;

use model::ids::{BrokerId, PartitionId};
use model::offset::{LeaderEpoch, Offset};

use crate::error::MetadataError;
use crate::metadata::{BrokerEndpoint, PartitionView};
use crate::moves::{Duty, Moving};

/// Whether a broker serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Standing {
    /// It has a session with the controller.
    Active,
    /// It has no session, leads nothing and is in no in-sync set.
    Fenced,
    /// It is fenced at its own request, until it registers again.
    Stopped,
}

/// The soft state of the cluster, as one broker knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pulse {
    /// The controller, if it answers.
    pub controller: Option<BrokerId>,
    /// The voters of the metadata quorum.
    pub voters: Vec<BrokerId>,
    /// Brokers whose link was reset or refused.
    pub unreachable: Vec<BrokerId>,
    /// Committed records that brokers lack. Without a controller, only partitions led here count.
    pub lag: Vec<(BrokerId, u64)>,
    /// Bytes that moves still have to copy.
    pub backlog_bytes: u64,
    /// The time for that at the recent pace; `None` while the backlog does not fall.
    pub time_left: Option<Duration>,
}

impl Pulse {
    /// The pulse of a cluster of one.
    #[must_use]
    pub fn alone(broker: BrokerId) -> Self {
        Self {
            controller: Some(broker),
            voters: vec![broker],
            ..Self::default()
        }
    }
}

/// Brokers and replicas according to the metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicationView {
    /// The registered brokers, by id.
    pub nodes: Vec<NodeView>,
    /// Number of partitions.
    pub partitions: u64,
    /// Partitions that their preferred replica could lead, but does not.
    pub not_preferred: u64,
    /// Partitions that will get further replicas.
    pub growing: u64,
    /// The partitions below strength, worst first.
    pub weak: Vec<WeakPartition>,
    /// The running moves.
    pub moves: Vec<Moving>,
}

/// One registered broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeView {
    /// How clients reach it.
    pub endpoint: BrokerEndpoint,
    /// Whether it serves.
    pub standing: Standing,
    /// Whether it takes replicas.
    pub duty: Duty,
    /// Its replicas that are not moving away, apart from its audit log.
    pub staying: u64,
    /// Cores that are silent or whose disk stalls.
    pub unfit_cores: usize,
    /// Partitions that it leads.
    pub leaders: u64,
    /// Partitions that it keeps.
    pub replicas: u64,
    /// Partitions in which it is in sync.
    pub in_sync: u64,
}

/// How a partition is below strength, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Weakness {
    /// It has no leader.
    Offline,
    /// It has too few in-sync replicas to commit records.
    BelowMinimum,
    /// A replica has an unreadable range.
    Damaged,
    /// A replica is not in sync.
    UnderReplicated,
}

/// A partition below strength.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WeakPartition {
    /// Its worst weakness.
    pub weakness: Weakness,
    /// Its topic.
    pub topic: String,
    /// Its replicas.
    pub view: PartitionView,
    /// The replicas with an unreadable range.
    pub holed: Vec<BrokerId>,
}

/// The outcome of a preferred election for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Elected {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionId,
    /// The new leader.
    pub result: Result<BrokerId, ElectionError>,
}

/// A request to elect a replica that may lack committed records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UncleanElection {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionId,
    /// The hash of the plan that the operator accepts. Without it nothing changes.
    pub accepted: Option<String>,
}

/// What an unclean election does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UncleanPlan {
    /// The replica with the longest log.
    pub leader: BrokerId,
    /// The end of that log. Every record from this offset on is lost.
    pub lost_from: Offset,
    /// A replica that answered knows that the records below this offset were committed.
    pub committed: Offset,
    /// Each replica, with its log if it answered.
    pub replicas: Vec<(BrokerId, Option<LogView>)>,
    /// The replicas that should hold every committed record.
    pub eligible: Vec<BrokerId>,
    /// Changes with each of the other fields.
    pub hash: String,
}

/// One replica's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogView {
    /// The leader epoch of its last batch.
    pub last_epoch: Option<LeaderEpoch>,
    /// The offset after its last record.
    pub end: Offset,
    /// The replica knows that the records below this offset were committed.
    pub committed: Offset,
    /// Whether it has a hole or has lost its end.
    pub is_damaged: bool,
}

/// Why no leader was elected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ElectionError {
    /// The topic or the partition does not exist.
    #[error("there is no such partition")]
    UnknownPartition,
    /// The preferred replica leads already, or an unclean election found a leader.
    #[error("broker {0} leads it already")]
    NotNeeded(BrokerId),
    /// The preferred replica cannot lead now.
    #[error("its preferred replica, broker {0}, is not in sync or not healthy")]
    PreferredUnavailable(BrokerId),
    /// No replica described its log.
    #[error("none of its replicas answers")]
    NoReplica,
    /// The accepted plan is not the present one.
    #[error("the hash is not that of the present plan")]
    OtherPlan,
    /// The election was not committed.
    #[error(transparent)]
    Metadata(#[from] MetadataError),
}
