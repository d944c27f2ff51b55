//! Protocol settings and the identity of this broker.
//!
//! Owns: [`KafkaConfig`].
//! Never: holds dynamic settings (defaults of topics, groups).
//! Invariants: every value is at most its ceiling in `model::limits`.
//! Source: docs/design/kafka.md#configs.

use std::sync::Arc;

use api::error::PartitionError;
use api::levels::{Levels, Release};
use api::metadata::{BrokerEndpoint, Leader};
use model::ids::BrokerId;
use model::limits::{CONNECTION_REQUESTS_MAX, FETCH_BYTES_MAX, FRAME_BYTES_MAX};
use model::meter::Gauge;

/// Bounds of one connection.
#[derive(Clone, Debug)]
pub struct KafkaConfig {
    /// `socket.request.max.bytes`: bytes of one frame after its length prefix.
    pub frame_bytes_max: usize,
    /// `fetch.max.bytes`: bytes of records in one Fetch response; a single larger batch still passes.
    pub fetch_bytes_max: u32,
    /// Requests of one connection that may be unanswered.
    pub requests_max: usize,
    /// Where the records are, as `DescribeLogDirs` names it.
    pub log_dir: String,
    /// Id of the cluster, to detect misrouted clients.
    pub cluster_id: String,
    /// Number of this broker, to detect misrouted clients.
    pub broker: BrokerId,
    /// The number of client metrics subscriptions. Without one, telemetry is not advertised,
    /// because some clients print a line about it.
    pub subscriptions: Arc<Gauge>,
    /// The feature levels of this broker's release.
    pub levels: Levels,
    /// The feature level of the cluster; zero until the metadata is read.
    pub level: Arc<Gauge>,
    /// Host and port that clients of this listener are told for this broker; those in the metadata if `None`.
    pub advertised: Option<(String, u16)>,
    /// The name of this listener. Clients are told the other brokers' listeners of the same name.
    pub listener: String,
}

impl Default for KafkaConfig {
    fn default() -> Self {
        Self {
            frame_bytes_max: FRAME_BYTES_MAX,
            fetch_bytes_max: FETCH_BYTES_MAX,
            requests_max: CONNECTION_REQUESTS_MAX,
            log_dir: String::new(),
            cluster_id: String::new(),
            broker: BrokerId::new(1),
            subscriptions: Arc::default(),
            levels: Release::THIS.levels,
            level: Arc::default(),
            advertised: None,
            listener: String::new(),
        }
    }
}

impl KafkaConfig {
    /// A broker as the clients of this listener reach it; `None` if it has no such listener.
    pub(crate) fn reachable(&self, mut endpoint: BrokerEndpoint) -> Option<BrokerEndpoint> {
        if let Some(advertised) = &self.advertised
            && endpoint.id == self.broker
        {
            (endpoint.host, endpoint.port) = advertised.clone();
        } else if !endpoint.listeners.is_empty() {
            let same = endpoint
                .listeners
                .iter()
                .find(|one| one.name == self.listener)?;
            (endpoint.host, endpoint.port) = (same.host.clone(), same.port);
        }
        Some(endpoint)
    }

    /// The leader that an error names, as the clients of this listener reach it.  spec: KIP-951
    #[cold]
    pub(crate) fn leader_in(&self, error: &PartitionError) -> Option<Box<Leader>> {
        let PartitionError::LedBy(leader) = error else {
            return None;
        };
        let endpoint = self.reachable(leader.endpoint.clone())?;
        Some(Box::new(Leader {
            endpoint,
            epoch: leader.epoch,
        }))
    }

    /// Checks the conditions that the rest of the crate relies on.
    ///
    /// # Panics
    /// If a value is zero or above its ceiling: the operator's settings were validated before.
    pub(crate) fn assert_valid(&self) {
        assert!(self.frame_bytes_max > 0, "frame limit is zero");
        assert!(
            self.frame_bytes_max <= FRAME_BYTES_MAX,
            "frame limit over its ceiling"
        );
        assert!(self.fetch_bytes_max > 0, "fetch limit is zero");
        assert!(
            self.fetch_bytes_max <= FETCH_BYTES_MAX,
            "fetch limit over its ceiling"
        );
        assert!(self.requests_max > 0, "no request may be unanswered");
        assert!(
            self.requests_max <= CONNECTION_REQUESTS_MAX,
            "too many unanswered requests"
        );
    }
}
