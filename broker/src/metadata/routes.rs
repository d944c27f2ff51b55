//! The leaders of a newer image, borrowed from another broker.
//!
//! Owns: what a broker that is cut off from the controller tells clients.
//! Never: gives a replica a role, or reveals a topic that the broker's own image lacks.
//! Invariants: routes come from committed metadata, and count only while they are newer than the broker's image.
//! Source: docs/design/controller.md#sessions.

use std::collections::BTreeMap;

use api::metadata::{BrokerEndpoint, Leader, MetadataView};
use model::ids::{BrokerId, MetaIndex, TopicId, TopicPartition};
use model::offset::LeaderEpoch;

use super::Image;

/// Partitions in one set of routes. The message then stays below 4 MiB.
const PARTITIONS_MAX: usize = 100_000;

/// Where clients find the leaders.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Routes {
    /// The index of the image that they come from.
    pub index: MetaIndex,
    /// The active brokers.
    pub brokers: Vec<BrokerEndpoint>,
    /// The leader and its epoch, by topic and partition.
    pub leaders: BTreeMap<TopicId, Vec<(Option<BrokerId>, LeaderEpoch)>>,
}

impl Routes {
    /// The routes of an image.
    #[must_use]
    pub fn of(image: &Image) -> Self {
        let mut leaders: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (tp, state) in image.partitions().take(PARTITIONS_MAX) {
            let of_topic = leaders.entry(tp.topic).or_default();
            debug_assert_eq!(
                of_topic.len(),
                tp.partition.get() as usize,
                "the position names the partition"
            );
            of_topic.push((state.leader, state.leader_epoch));
        }
        Self {
            index: image.index(),
            brokers: image.brokers().cloned().collect(),
            leaders,
        }
    }

    /// The leader of a partition.
    #[must_use]
    pub fn leader(&self, tp: TopicPartition) -> Option<Leader> {
        let (leader, epoch) = *self
            .leaders
            .get(&tp.topic)?
            .get(tp.partition.get() as usize)?;
        let endpoint = self
            .brokers
            .iter()
            .find(|broker| Some(broker.id) == leader)?
            .clone();
        Some(Leader { endpoint, epoch })
    }

    /// Replaces the brokers and leaders in the view of an older image.
    pub fn correct(&self, view: &mut MetadataView) {
        view.brokers.clone_from(&self.brokers);
        // The broker that answers cannot reach the controller, so another one must take changes.
        let other = self
            .brokers
            .iter()
            .find(|broker| broker.id != view.controller);
        view.controller = other.map_or(view.controller, |broker| broker.id);
        for topic in view
            .topics
            .iter_mut()
            .filter_map(|(_, found)| found.as_mut().ok())
        {
            debug_assert!(
                topic.partitions.is_sorted_by_key(|one| one.partition),
                "both lists have the same order"
            );
            let leaders = self.leaders.get(&topic.log_id()).into_iter().flatten();
            for (partition, newer) in topic.partitions.iter_mut().zip(leaders) {
                (partition.leader, partition.leader_epoch) = *newer;
            }
        }
    }
}
