//! What can be asked about the cluster as a whole, and what is answered.
//!
//! Owns: [`ClusterCommand`] and [`ClusterReply`], and who votes on metadata.
//! Never: names a topic; `topic` does.
//! Invariants: what is said of the quorum was true on the control core when it answered.
//! Source: docs/design/kafka.md#administration, docs/design/kafka.md#newer-protocols; KIP-595, KIP-714.

use std::net::SocketAddr;

use model::ids::BrokerId;

use crate::error::MetadataError;
use crate::metadata::BrokerEndpoint;

/// Everything that can be asked about the cluster.
#[derive(Debug)]
pub enum ClusterCommand {
    /// Who votes on metadata, and how far each is.  Reply: [`ClusterReply::Quorum`].
    Quorum,
    /// Which of its metrics a client is to send.  Reply: [`ClusterReply::Telemetry`].
    Telemetry(TelemetryClient),
}

/// Everything that can be answered about the cluster.
#[derive(Debug)]
pub enum ClusterReply {
    /// To `Quorum`, with where the registered brokers are reached.
    Quorum(Result<(QuorumView, Vec<BrokerEndpoint>), MetadataError>),
    /// To `Telemetry`.
    Telemetry(Result<TelemetryPlan, MetadataError>),
}

/// A client as subscriptions to its metrics see it.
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
    /// Where it is.
    pub address: SocketAddr,
}

/// What a client is to send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TelemetryPlan {
    /// The client's instance id: its own, or a new one.
    pub instance: [u8; 16],
    /// Beginnings of the names of wanted metrics, in order; `*` alone for all, none if nobody wants any.
    pub metrics: Vec<String>,
    /// Time between two pushes, ms.
    pub interval_ms: u32,
}

/// The voters of the metadata log and where they are in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumView {
    /// Who leads; `None` during an election.
    pub leader: Option<BrokerId>,
    /// Its term.
    pub term: u64,
    /// Index after the last entry that is committed.
    pub committed: u64,
    /// Those who vote, by id.
    pub voters: Vec<QuorumMember>,
    /// Those who only follow, by id.
    pub observers: Vec<QuorumMember>,
}

/// One who has the metadata log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumMember {
    /// Who.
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
        }
    }
}
