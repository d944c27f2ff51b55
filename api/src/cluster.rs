//! Cluster-wide commands and replies.
//!
//! Owns: [`ClusterCommand`] and [`ClusterReply`], and the view of the metadata quorum.
//! Never: describes a topic; `topic` does.
//! Invariants: the quorum view was current on the control core when it answered.
//! Source: docs/design/kafka.md#administration, docs/design/kafka.md#newer-protocols; KIP-595, KIP-714.

use std::net::SocketAddr;

use model::ids::BrokerId;

use crate::error::MetadataError;
use crate::metadata::BrokerEndpoint;
use crate::mirror::MirrorChange;

/// Cluster commands.
#[derive(Debug)]
pub enum ClusterCommand {
    /// Describes the metadata voters and their progress.  Reply: [`ClusterReply::Quorum`].
    Quorum,
    /// Which of its metrics a client is to send.  Reply: [`ClusterReply::Telemetry`].
    Telemetry(TelemetryClient),
    /// Change which topics another cluster fills.  Reply: [`ClusterReply::Mirrored`].
    Mirror(MirrorChange),
}

/// Replies to cluster commands.
#[derive(Debug)]
pub enum ClusterReply {
    /// To `Quorum`, with the addresses of the registered brokers.
    Quorum(Result<(QuorumView, Vec<BrokerEndpoint>), MetadataError>),
    /// To `Telemetry`.
    Telemetry(Result<TelemetryPlan, MetadataError>),
    /// To `Mirror`.
    Mirrored(Result<(), MetadataError>),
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
}

impl ClusterCommand {
    /// The reply that refuses it.
    #[must_use]
    pub const fn refused(&self, error: MetadataError) -> ClusterReply {
        match self {
            Self::Quorum => ClusterReply::Quorum(Err(error)),
            Self::Telemetry(_) => ClusterReply::Telemetry(Err(error)),
            Self::Mirror(_) => ClusterReply::Mirrored(Err(error)),
        }
    }
}
