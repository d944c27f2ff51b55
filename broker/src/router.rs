//! Which core carries out a command.
//!
//! Owns: the mapping from [`Command::route`] to a shard, by the newest image its core was given.
//! Never: answers a command; one without an owner goes to the local shard, which answers the error.
//! Invariants: the same image gives the same owner on every core.
//! Source: ARCHITECTURE.md#produce, docs/design/kafka.md#classic-groups (groups).

use std::sync::Arc;

use api::metadata::TopicKey;
use api::{Command, Route};
use model::ids::{PartitionId, ShardId};
use model::prng::Prng;

use crate::metadata::{Image, OFFSETS_TOPIC, TRANSACTIONS_TOPIC, group_partition, shard_of};

#[cfg(test)]
mod tests;

/// Resolves commands to shards.
#[derive(Debug)]
pub struct Router {
    me: ShardId,
    shards: u16,
    image: Arc<Image>,
}

impl Router {
    /// A router of shard `me` among `shards`.
    ///
    /// # Panics
    /// If there is no such shard.
    #[must_use]
    pub fn new(me: ShardId, shards: u16, image: Arc<Image>) -> Self {
        assert!(me.get() < shards, "shard {me} of {shards}");
        Self { me, shards, image }
    }

    /// This core.
    #[must_use]
    pub fn me(&self) -> ShardId {
        self.me
    }

    /// Takes a newer image.
    pub fn replace_image(&mut self, image: Arc<Image>) {
        self.image = image;
    }

    /// The shard that carries the command out.
    #[must_use]
    pub fn owner(&self, command: &Command) -> ShardId {
        match command.route() {
            Route::Here => self.me,
            Route::Shard(shard) if shard.get() < self.shards => shard,
            Route::Shard(_) => self.me,
            Route::Key(key) => {
                // Keys may differ in their high bits only.
                let index = Prng::new(key).next_u64() % u64::from(self.shards);
                u16::try_from(index).map_or(self.me, ShardId::new)
            }
            Route::Partition(topic, partition) => self.owner_of_partition(topic, partition),
            Route::Group(group) => self.owner_of_key(OFFSETS_TOPIC, group),
            Route::Transaction(id) => self.owner_of_key(TRANSACTIONS_TOPIC, id),
        }
    }

    fn owner_of_partition(&self, key: &TopicKey, partition: PartitionId) -> ShardId {
        // A backup reads side topics by id.
        let topic = match key {
            TopicKey::Name(name) => self.image.topic_by_name(name),
            TopicKey::Id(id) => self.image.topic(*id),
        };
        match topic.or_else(|| self.image.source_of(key)) {
            Some(topic) if topic.partitions.len() > partition.get() as usize => {
                shard_of(topic.id, partition, self.shards)
            }
            Some(_) | None => self.me,
        }
    }

    /// The owner of the partition of a coordinator's topic that keeps this key.
    fn owner_of_key(&self, topic: &str, key: &str) -> ShardId {
        let Some(topic) = self.image.topic_by_name(topic) else {
            return self.me;
        };
        let count = u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX);
        shard_of(topic.id, group_partition(key, count), self.shards)
    }
}
