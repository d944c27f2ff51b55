//! Brokers that drain or leave.
//!
//! Owns: the questions about a broker's duty, and about the replicas that it still has.
//! Never: counts a broker's audit log, which cannot move.
//! Invariants: only a serving broker gets new replicas.
//! Source: docs/design/controller.md#duties.

use api::moves::Duty;
use model::ids::{BrokerId, TopicPartition};

use super::{Image, PartitionState};

impl Image {
    /// Whether a broker takes replicas.
    #[must_use]
    pub fn duty(&self, broker: BrokerId) -> Duty {
        let stored = self.duties.get(&broker).copied();
        debug_assert_ne!(stored, Some(Duty::Serving), "the usual duty is not stored");
        stored.unwrap_or_default()
    }

    /// The registered brokers that take new replicas, ascending.
    pub fn serving(&self) -> impl Iterator<Item = BrokerId> {
        self.broker_ids()
            .filter(|id| self.duty(*id) == Duty::Serving)
    }

    /// The brokers that wait for their removal.
    pub fn leaving(&self) -> impl Iterator<Item = BrokerId> {
        let duties = self.duties.iter();
        duties.filter_map(|(broker, duty)| (*duty == Duty::Leaving).then_some(*broker))
    }

    /// The partitions with a replica on a broker, side partitions included.
    pub fn replicas_on(
        &self,
        broker: BrokerId,
    ) -> impl Iterator<Item = (TopicPartition, &PartitionState)> {
        let topics = self
            .topics_and_sides()
            .filter(|topic| !topic.is_audit_log());
        let partitions = topics.flat_map(|topic| topic.records());
        partitions.filter(move |(_, state)| state.replicas.contains(&broker))
    }

    /// Whether a broker is registered, or at least admitted.
    pub(super) fn has_broker(&self, broker: BrokerId) -> bool {
        self.broker(broker).is_some() || self.membership.member(broker).is_some()
    }

    /// A partition as an operator names it.
    pub(super) fn name_of(&self, tp: TopicPartition) -> String {
        debug_assert!(self.partition(tp).is_some(), "the partition exists");
        let topic = self.topic(tp.topic).map_or("", |topic| &topic.name);
        format!("{topic}/{}", tp.partition)
    }
}
