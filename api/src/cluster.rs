//! Cluster-wide commands and replies.
//!
//! Owns: [`ClusterCommand`] and [`ClusterReply`], and the view of the metadata quorum.
//! Never: describes a topic; `topic` does.
//! Invariants: the quorum view was current on the control core when it answered.
//! Source: docs/design/kafka.md#administration, docs/design/kafka.md#newer-protocols; KIP-595, KIP-714.

use std::net::SocketAddr;
use std::time::Duration;

use model::ids::{BrokerId, PartitionId};

use crate::error::MetadataError;
use crate::invitation::{InviteError, Invited};
use crate::levels::{LevelView, Raise};
use crate::metadata::BrokerEndpoint;
use crate::mirror::MirrorChange;
use crate::moves::{DutyChange, Moving, Reassignment};
use crate::replication::{Elected, ElectionError, Pulse, UncleanElection, UncleanPlan};

/// Cluster commands.
#[derive(Debug)]
pub enum ClusterCommand {
    /// Describes the metadata voters and their progress.  Reply: [`ClusterReply::Quorum`].
    Quorum,
    /// Makes a token with this lifetime that lets one broker join.  Reply: [`ClusterReply::Invited`].
    Invite(Duration),
    /// Which of its metrics a client is to send.  Reply: [`ClusterReply::Telemetry`].
    Telemetry(TelemetryClient),
    /// Change which topics another cluster fills.  Reply: [`ClusterReply::Mirrored`].
    Mirror(MirrorChange),
    /// Describes the feature level and the brokers' releases.  Reply: [`ClusterReply::Levels`].
    Levels,
    /// Raises the feature level.  Reply: [`ClusterReply::LevelRaised`].
    RaiseLevel(Raise),
    /// Describes the soft state of the cluster.  Reply: [`ClusterReply::Pulse`].
    Pulse,
    /// Lets the preferred replicas lead these partitions, or all that they do not lead.  Reply: [`ClusterReply::Elected`].
    Elect(Option<Vec<(String, PartitionId)>>),
    /// Plans or carries out an election that may lose records.  Reply: [`ClusterReply::ElectedUnclean`].
    ElectUnclean(Box<UncleanElection>),
    /// Starts and cancels moves; each succeeds or fails on its own.  Reply: [`ClusterReply::Reassigned`].
    Reassign(Box<Reassignment>),
    /// Lists the running moves.  Reply: [`ClusterReply::Moves`].
    Moves,
    /// Drains or decommissions a broker, or ends that.  Reply: [`ClusterReply::DutySet`].
    SetDuty(Box<DutyChange>),
}

/// Replies to cluster commands.
#[derive(Debug)]
pub enum ClusterReply {
    /// To `Quorum`, with the addresses of the registered brokers.
    Quorum(Result<(QuorumView, Vec<BrokerEndpoint>), MetadataError>),
    /// To `Invite`.
    Invited(Invited),
    /// To `Telemetry`.
    Telemetry(Result<TelemetryPlan, MetadataError>),
    /// To `Mirror`.
    Mirrored(Result<(), MetadataError>),
    /// To `Levels`.
    Levels(Result<LevelView, MetadataError>),
    /// To `RaiseLevel`. `InvalidRequest` says why the level is not possible.
    LevelRaised(Result<(), MetadataError>),
    /// To `Pulse`.
    Pulse(Result<Box<Pulse>, MetadataError>),
    /// To `Elect`, in the order of the request.
    Elected(Result<Vec<Elected>, MetadataError>),
    /// To `ElectUnclean`. The plan was carried out if the request had a hash.
    ElectedUnclean(Result<Box<UncleanPlan>, ElectionError>),
    /// To `Reassign`, in the order of the request.
    Reassigned(Result<Vec<Result<(), MetadataError>>, MetadataError>),
    /// To `Moves`, by topic and partition.
    Moves(Result<Vec<Moving>, MetadataError>),
    /// To `SetDuty`.
    DutySet(Result<(), MetadataError>),
}

/// The client attributes that telemetry subscriptions match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TelemetryClient {
    /// Its instance id; `None` if it has none yet.
    pub instance: Option<[u8; 16]>,
    /// Its client id.
    pub id: String,
    /// The name of its software; empty if it did not say.
    pub software_name: String,
    /// The version of its software; empty if it did not say.
    pub software_version: String,
    /// Its address.
    pub address: SocketAddr,
}

/// The metrics that a client should push.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TelemetryPlan {
    /// The client's instance id: its own, or a new one.
    pub instance: [u8; 16],
    /// Sorted prefixes of the requested metrics; `*` alone means all, and empty means none.
    pub metrics: Vec<String>,
    /// Time between two pushes, ms.
    pub interval_ms: u32,
}

/// The voters of the metadata log and their progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumView {
    /// The leader; `None` during an election.
    pub leader: Option<BrokerId>,
    /// Its term.
    pub term: u64,
    /// Index after the last entry that is committed.
    pub committed: u64,
    /// The voters, by id.
    pub voters: Vec<QuorumMember>,
    /// The observers, by id.
    pub observers: Vec<QuorumMember>,
}

/// A replica of the metadata log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumMember {
    /// The broker.
    pub broker: BrokerId,
    /// Index after the last entry that it is known to have.
    pub log_end: u64,
    /// Milliseconds since the leader last heard from it; `None` if this leader never has.
    pub heard_ms_ago: Option<u64>,
    /// Milliseconds since it was last known to have every committed entry.
    pub caught_up_ms_ago: Option<u64>,
}

impl ClusterCommand {
    /// The reply that refuses it.
    #[must_use]
    pub const fn refused(&self, error: MetadataError) -> ClusterReply {
        match self {
            Self::Quorum => ClusterReply::Quorum(Err(error)),
            Self::Invite(_) => ClusterReply::Invited(Err(InviteError::Metadata(error))),
            Self::Telemetry(_) => ClusterReply::Telemetry(Err(error)),
            Self::Mirror(_) => ClusterReply::Mirrored(Err(error)),
            Self::Levels => ClusterReply::Levels(Err(error)),
            Self::RaiseLevel(_) => ClusterReply::LevelRaised(Err(error)),
            Self::Pulse => ClusterReply::Pulse(Err(error)),
            Self::Elect(_) => ClusterReply::Elected(Err(error)),
            Self::Reassign(_) => ClusterReply::Reassigned(Err(error)),
            Self::Moves => ClusterReply::Moves(Err(error)),
            Self::SetDuty(_) => ClusterReply::DutySet(Err(error)),
            Self::ElectUnclean(_) => {
                ClusterReply::ElectedUnclean(Err(ElectionError::Metadata(error)))
            }
        }
    }
}
