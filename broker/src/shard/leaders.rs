//! The leaders of partitions, as clients are told.
//!
//! Owns: the hint in a refusal.
//! Never: decides who leads; the image says so.
//! Invariants: a hint never names this broker, because the client would retry without a pause.
//! Source: KIP-951.

use api::error::PartitionError;
use api::metadata::Leader;
use model::ids::TopicPartition;

use super::Shard;
use crate::metadata::Routes;

impl Shard {
    /// The leader of a partition as far as this core knows.
    pub(super) fn leader_of(&self, tp: TopicPartition) -> Option<Leader> {
        if let Some(leader) = self.newer_routes().and_then(|routes| routes.leader(tp)) {
            return Some(leader);
        }
        let topic = self.image.topic(tp.topic)?;
        let state = topic.partitions.get(tp.partition.get() as usize)?;
        let endpoint = self
            .image
            .brokers()
            .find(|broker| Some(broker.id) == state.leader)?;
        Some(Leader {
            endpoint: endpoint.clone(),
            epoch: state.leader_epoch,
        })
    }

    /// The routes from another broker, until this core's image has caught up with them.
    pub(super) fn newer_routes(&self) -> Option<&Routes> {
        self.routes
            .as_deref()
            .filter(|routes| routes.index > self.image.index())
    }

    /// The error for a partition that this core does not lead.
    #[cold]
    pub(super) fn not_leader(&self, tp: TopicPartition) -> PartitionError {
        match self.leader_of(tp) {
            Some(leader) if leader.endpoint.id != self.config.broker.broker => {
                PartitionError::LedBy(Box::new(leader))
            }
            Some(_) | None => PartitionError::NotLeader,
        }
    }
}
