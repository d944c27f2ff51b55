//! Side logs: the hidden topic that keeps the state of another topic's queues.
//!
//! Owns: the id, name and configs of a side topic, and the way from a partition to its partner.
//! Never: lets a client find a side topic: it is in no index of names, and `Image::resolve` passes it by.
//! Invariants: a partition and its side partition have the same core on every broker.
//! Source: docs/design/controller.md#side-logs, ADR-0050.

use std::sync::Arc;

use api::Origin;
use api::error::MetadataError;
use api::metadata::{SIDE_PREFIX, TopicKey, side_name};
use api::partition::Fetch;
use model::ids::{BrokerId, TopicId, TopicPartition};
use rpds::VectorSync;

use super::{Image, PartitionState, TopicState};

/// The topic config that gives queues a say in retention.
pub(crate) const QUEUE_RETENTION: &str = "rapidmq.queue.retention";

/// The mark on a side topic that names the first partition that was added after it was made.
pub(super) const FIRST_ADDED: &str = "rapidmq.side.first.added";

/// Compaction leaves the newest segment alone, so its size bounds what a load reads in vain.
const CONFIGS: [(&str, &str); 4] = [
    ("cleanup.policy", "compact"),
    ("compression.type", "producer"),
    ("rapidmq.durability", "disk"),
    ("segment.bytes", "4194304"),
];

/// The id of a topic's side topic, and the other way round. `shard_of` reads only the bytes that stay.
#[must_use]
pub fn partner_id(id: TopicId) -> TopicId {
    let mut bytes = *id.as_bytes();
    for (byte, mask) in bytes[8..].iter_mut().zip(b"side log") {
        *byte ^= mask;
    }
    debug_assert_eq!(bytes[..8], id.as_bytes()[..8], "both have the same core");
    TopicId::from_bytes(bytes)
}

fn partner(tp: TopicPartition) -> TopicPartition {
    TopicPartition {
        topic: partner_id(tp.topic),
        partition: tp.partition,
    }
}

impl TopicState {
    /// Whether this is the side topic of another.
    #[must_use]
    pub fn is_side(&self) -> bool {
        self.is_internal && self.name.starts_with(SIDE_PREFIX)
    }

    /// The side topic of a topic, still without partitions.
    pub(super) fn side_for(topic: TopicId) -> Self {
        debug_assert!(!topic.is_none(), "a topic has an id");
        let pair = |(key, value): (&str, &str)| (key.to_owned(), value.to_owned());
        Self {
            name: side_name(topic),
            id: partner_id(topic),
            is_internal: true,
            partitions: VectorSync::new_sync(),
            configs: CONFIGS.into_iter().map(pair).collect(),
        }
    }
}

impl Image {
    /// The side topic of a topic, if it was made.
    #[must_use]
    pub fn side_topic(&self, topic: TopicId) -> Option<&Arc<TopicState>> {
        self.topic(partner_id(topic)).filter(|side| side.is_side())
    }

    /// The side partition of a partition, if it was made.
    #[must_use]
    pub fn side_of(&self, tp: TopicPartition) -> Option<TopicPartition> {
        self.side_topic(tp.topic).map(|_| partner(tp))
    }

    /// Whether a partition was added to a topic that had a side topic already.
    #[must_use]
    pub fn is_added_under_queues(&self, tp: TopicPartition) -> bool {
        let first = self.first_added(tp.topic);
        first.is_some_and(|first| tp.partition.get() >= first)
    }

    /// The number of partitions that a topic had when its side topic was made.
    #[must_use]
    pub fn first_added(&self, topic: TopicId) -> Option<u32> {
        self.side_topic(topic)?
            .configs
            .get(FIRST_ADDED)?
            .parse()
            .ok()
    }

    /// The partition beside which a side partition stands; `None` for every other partition.
    #[must_use]
    pub fn beside(&self, side: TopicPartition) -> Option<TopicPartition> {
        let topic = self.topic(side.topic);
        topic.filter(|one| one.is_side()).map(|_| partner(side))
    }

    /// The side topic with this name. Only backups and an operator's elections name one.
    #[must_use]
    pub fn side_by_name(&self, name: &str) -> Option<&Arc<TopicState>> {
        let number = u128::from_str_radix(name.strip_prefix(SIDE_PREFIX)?, 16).ok()?;
        self.side_topic(TopicId::from_bytes(number.to_be_bytes()))
            .filter(|side| side.name == name)
    }

    /// The side partition that a fetch of a backup names. The gateway has judged the rights of its caller.
    #[must_use]
    pub fn side_for_backup(&self, origin: Origin, fetch: &Fetch) -> Option<TopicPartition> {
        let TopicKey::Id(topic) = fetch.topic else {
            return None;
        };
        let partition = fetch.partition;
        Some(TopicPartition { topic, partition })
            .filter(|side| origin.caller.is_guest() && self.beside(*side).is_some())
    }

    /// Checks that a topic has a side topic, or can get one.
    ///
    /// # Errors
    /// The topic is gone or internal, or the cluster has no room for as many partitions again.
    pub fn check_side(&self, id: TopicId) -> Result<(), MetadataError> {
        let topic = self.topic(id).ok_or(MetadataError::UnknownTopicId)?;
        if topic.is_internal {
            let what = format!("topic {} is internal", topic.name);
            return Err(MetadataError::Policy(what));
        }
        if self.side_topic(id).is_some() {
            return Ok(());
        }
        let side = partner_id(id);
        if self.is_id_used(side) {
            let what = format!("the id of the side log of {} is already used", topic.name);
            return Err(MetadataError::InvalidRequest(what));
        }
        self.check_room(0, topic.partitions.len())
    }

    /// Whether a replica could lead a partition as well as its present leader does.
    pub(super) fn is_equal_to_leader(&self, id: BrokerId, tp: TopicPartition) -> bool {
        self.partition(tp).is_some_and(|state| {
            let rank = |one: BrokerId| (self.fitness(one, tp), state.holed.contains(&one));
            state.isr.contains(&id) && state.leader.is_some_and(|leader| rank(id) <= rank(leader))
        })
    }

    /// Whether the partner of a partition could go along to a new leader, or has nothing to lose.
    pub(super) fn may_partner_follow(&self, id: BrokerId, tp: TopicPartition) -> bool {
        let is_led = |state: &PartitionState| state.leader.is_some();
        self.side_of(tp)
            .or_else(|| self.beside(tp))
            .filter(|other| self.partition(*other).is_some_and(is_led))
            .is_none_or(|other| self.is_equal_to_leader(id, other))
    }
}
