//! The registrations of brokers.
//!
//! Owns: what the image knows about a broker, and whether the broker may lead or join an in-sync set.
//! Never: holds heartbeats; they are the controller's soft state.
//! Invariants: a broker epoch belongs to one process; a stopped process never becomes active again.
//! Source: docs/design/controller.md#registration, KIP-631, KIP-903.

use api::levels::{Levels, Release};
use api::metadata::BrokerEndpoint;
pub use api::replication::Standing;
use model::ids::{BrokerId, MetaIndex, ShardId};

/// Index of the entry that registered a broker's process.
pub type BrokerEpoch = MetaIndex;

/// The feature levels of this build.
pub const FEATURES: Levels = Release::THIS.levels;

/// One registered broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerState {
    /// How clients reach it.
    pub endpoint: BrokerEndpoint,
    /// The process that registered.
    pub incarnation: [u8; 16],
    /// The broker epoch.
    pub registered_at: BrokerEpoch,
    /// Whether it serves.
    pub standing: Standing,
    /// Index of the entry that gave it this standing.
    pub standing_since: MetaIndex,
    /// Its cores that are silent or whose disk stalls.
    pub unfit: Vec<ShardId>,
    /// `None` for a broker that has never been part of a cluster.
    pub profile: Option<Profile>,
}

/// What other brokers need to know about a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Profile {
    /// Advertised host of the peer listener.
    pub peer_host: String,
    /// Advertised port of the peer listener.
    pub peer_port: u16,
    /// Number of data cores; at least one.
    pub cores: u16,
    /// Id of the data directory.
    pub disk: [u8; 16],
    /// The feature levels that it supports.
    pub features: Levels,
    /// The name of its release; empty if that did not report one.
    pub release: String,
    /// Whether its static configuration makes `memory` the default durability.
    pub is_memory_default: bool,
}

impl BrokerState {
    /// A broker outside a cluster, which is active from its registration on.
    pub(super) const fn alone(
        endpoint: BrokerEndpoint,
        incarnation: [u8; 16],
        registered_at: BrokerEpoch,
    ) -> Self {
        Self {
            endpoint,
            incarnation,
            registered_at,
            standing: Standing::Active,
            standing_since: registered_at,
            unfit: Vec::new(),
            profile: None,
        }
    }

    /// The broker's id.
    #[must_use]
    pub const fn id(&self) -> BrokerId {
        self.endpoint.id
    }

    /// Whether it is neither fenced nor stopped.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.standing == Standing::Active
    }
}
