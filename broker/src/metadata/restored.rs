//! The metadata of a node that is restored from a backup.
//!
//! Owns: the differences between the saved image and the restored one.
//! Never: changes users, ACLs, quotas or topic ids.
//! Invariants: producer ids and leader epochs lie beyond those that the old node used after the backup.
//! Source: docs/backup.md#after-a-restore.

use std::collections::BTreeSet;

use api::audit::AUDIT_TOPIC;
use model::ids::{BrokerId, TopicId};
use model::offset::LeaderEpoch;

use super::{BrokerState, Image, PartitionState, TopicState, mirrors};

/// Producer ids that are skipped at least: more than a node hands out between a backup and its loss.
const PRODUCER_IDS_SKIPPED_MIN: u64 = 1 << 32;

/// Leader epochs go on at a multiple of this. The old node used one epoch for each crash after the backup.
const EPOCH_STEP: u32 = 1 << 16;

/// The choices of one restore.
#[derive(Clone, Debug)]
pub struct Restoring {
    /// The restored node. It starts alone, also if it was part of a cluster.
    pub broker: BrokerId,
    /// The topics that are restored.
    pub topics: BTreeSet<TopicId>,
    /// Whether they get unlimited retention.
    pub lifts_retention: bool,
    /// A random number, so that two restores of one backup hand out different producer ids.
    pub random: u32,
}

impl Image {
    /// The image with which a restored node starts.
    #[must_use]
    pub fn restored(&self, restoring: &Restoring) -> Self {
        let mut image = self.clone();
        image.membership = super::membership::Membership::default();
        image.recovery = None;
        image.moving = rpds::RedBlackTreeSetSync::default();
        image.duties = rpds::RedBlackTreeMapSync::default();
        for view in self
            .views()
            .filter(|view| !restoring.topics.contains(&view.source))
        {
            image.remove_view(view, self.index);
        }
        for topic in self.topics_and_sides() {
            match restoring.topics.contains(&topic.id) {
                true => image.put_topic(restored_topic(topic, restoring)),
                false => image.remove_topic(topic, self.index),
            }
        }
        for saved in self.registrations() {
            if saved.id() == restoring.broker {
                let mut own = BrokerState::alone(
                    saved.endpoint.clone(),
                    saved.incarnation,
                    saved.registered_at,
                );
                own.endpoint.listeners.clear();
                image.brokers.insert_mut(saved.id(), own);
            } else {
                image.brokers.remove_mut(&saved.id());
                image.audit_heads.remove_mut(&saved.id());
            }
        }
        // A topic that is left out was not deleted: a mirror may bring it back under its id.
        image.tombstones = self.tombstones.clone();
        image.tombstone_order = self.tombstone_order.clone();
        if image.topic_by_name(AUDIT_TOPIC).is_none() {
            image.audit_heads = rpds::RedBlackTreeMapSync::default();
        }
        let skipped = PRODUCER_IDS_SKIPPED_MIN + (u64::from(restoring.random) << 4);
        image.producer_id_next = (self.producer_id_next + skipped).min(i64::MAX.cast_unsigned());
        debug_assert!(
            image.producer_id_next >= self.producer_id_next,
            "a restore repeats no producer id"
        );
        debug_assert!(
            image.topic_count() <= restoring.topics.len(),
            "only the chosen topics are restored"
        );
        image
    }
}

fn restored_topic(saved: &TopicState, restoring: &Restoring) -> TopicState {
    let mut topic = saved.clone();
    // A backup has no mirrors, so nothing else would open the topic for writers.
    topic.configs.remove(mirrors::MARK);
    topic.change_each(|partition| {
        let next = (partition.leader_epoch.get() + 1).next_multiple_of(EPOCH_STEP);
        debug_assert!(
            next > partition.leader_epoch.get(),
            "a restore starts a later term"
        );
        *partition = PartitionState {
            leader_epoch: LeaderEpoch::new(next.min(i32::MAX.cast_unsigned())),
            ..PartitionState::new(vec![restoring.broker])
        };
    });
    if restoring.lifts_retention && !topic.is_internal {
        if let Some(mode) = topic
            .configs
            .get_mut(super::sides::QUEUE_RETENTION)
            .filter(|mode| mode.trim() == "drain")
        {
            "hold".clone_into(mode);
        }
        for key in ["retention.ms", "retention.bytes"] {
            topic.configs.insert(key.to_owned(), "-1".to_owned());
        }
    }
    topic
}
