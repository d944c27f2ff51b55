//! Which user created a topic.
//!
//! Owns: the creator of each topic, and the partitions of each creator.
//! Never: gives a right: a creator only pays for the topic.
//! Invariants: the count of a user is the sum of the partitions of that user's topics.
//! Source: ADR-0022.

use api::error::MetadataError;
use api::quota::Quota;
use model::ids::TopicId;
use rpds::RedBlackTreeMapSync;

use super::Image;

/// The creators of topics.
#[derive(Clone, Debug, Default)]
pub(super) struct Owners {
    pub(super) topics: RedBlackTreeMapSync<TopicId, String>,
    partitions: RedBlackTreeMapSync<String, usize>,
}

impl Owners {
    /// Counts new partitions of a topic.
    pub(super) fn add(&mut self, owner: &str, topic: TopicId, partitions: usize) {
        debug_assert!(partitions > 0, "no count of zero is kept");
        debug_assert!(
            self.topics.get(&topic).is_none_or(|known| known == owner),
            "a topic keeps its creator"
        );
        self.topics.insert_mut(topic, owner.to_owned());
        self.partitions
            .insert_mut(owner.to_owned(), self.count(owner) + partitions);
    }

    /// Forgets a topic with all its partitions.
    pub(super) fn remove(&mut self, topic: TopicId, partitions: usize) {
        let Some(owner) = self.topics.get(&topic).cloned() else {
            // The topic was made without a login.
            return;
        };
        self.topics.remove_mut(&topic);
        assert!(
            self.count(&owner) >= partitions,
            "every partition was counted"
        );
        match self.count(&owner) - partitions {
            0 => _ = self.partitions.remove_mut(&owner),
            rest => self.partitions.insert_mut(owner, rest),
        }
        debug_assert!(
            self.partitions.size() <= self.topics.size(),
            "a count leaves with the last topic of its user"
        );
    }

    fn count(&self, owner: &str) -> usize {
        self.partitions.get(owner).copied().unwrap_or(0)
    }
}

impl Image {
    /// The user who created a topic; `None` if it was made without a login.
    #[must_use]
    pub fn creator(&self, topic: TopicId) -> Option<&str> {
        self.owners.topics.get(&topic).map(String::as_str)
    }

    /// Checks that a user may have `more` partitions.
    pub(super) fn check_partitions_of(
        &self,
        owner: &str,
        more: usize,
    ) -> Result<(), MetadataError> {
        let count = self.owners.count(owner);
        match self.quotas.total_max(owner, Quota::Partitions) {
            Some(limit) if (count + more) as u64 > limit => {
                Err(MetadataError::LimitReached(format!(
                    "the creator of the topic has {count} partitions and the quota max_partitions is {limit}: delete topics or raise the quota"
                )))
            }
            Some(_) | None => Ok(()),
        }
    }
}
