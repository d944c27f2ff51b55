//! Partitions that are added to a topic which a share group already reads.
//!
//! With `share.auto.offset.reset=latest`, the queue of such a partition would begin at the first fetch, and skip what producers
//! have written by then. So the partition is assigned only after the shard has begun its queue at the log start.
//!
//! Owns: the partitions of each topic that may be assigned.
//! Never: holds back a partition of a topic that is new to the group.
//! Invariants: a count only grows; it outlives the members, and ends with its topic.
//! Source: ADR-0052; KAFKA-20742.

use std::ops::Range;

use api::metadata::TopicKey;
use model::ids::TopicId;

use super::Share;
use super::records::Entry;
use crate::coordinator::Topics;
use crate::group::Groups;
use crate::group::effects::Effects;

/// Bytes of the topics that one group remembers: 20,000 topics, or a million partitions. Beyond that a partition is assigned at once.
const KNOWN_BYTES_MAX: usize = 4 << 20;
/// Bytes of a remembered topic besides its name and its partitions.
const KNOWN_BYTES: usize = 128;

/// A topic that the group has subscribed to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Known {
    pub name: String,
    /// How many of its partitions may be assigned.
    pub partitions: u32,
}

/// A topic, and its partitions whose queues must be begun.
pub type Growth = (TopicId, Range<u32>);

impl Known {
    /// In memory or in its record, whichever is more.
    pub(super) const fn weight(&self) -> usize {
        KNOWN_BYTES + self.name.len() + 4 * self.partitions as usize
    }
}

impl Groups {
    /// The next partitions that a share group waits for.
    #[must_use]
    pub fn share_growth(&self, name: &str) -> Option<Growth> {
        self.groups.get(name)?.share.as_ref()?.growth.clone()
    }

    /// Lets the next heartbeat go on with another topic, so that one partition without a leader does not hold up all.
    pub fn share_growth_failed(&mut self, name: &str) {
        let group = self.groups.get_mut(name);
        if let Some(share) = group.and_then(|group| group.share.as_mut()) {
            share.failed = share.growth.take().map(|(id, _)| id);
            share.seen = None;
        }
    }

    /// Assigns the partitions of [`Self::share_growth`], whose queues exist now.
    pub fn share_grown(&mut self, name: &str, topics: &dyn Topics) {
        let Some(group) = self.groups.get_mut(name) else {
            return;
        };
        if let Some(share) = &mut group.share
            && let Some((id, added)) = share.growth.take()
            && let Some(known) = share.known.get_mut(&id)
        {
            assert_eq!(
                known.partitions, added.start,
                "the growth is that of this count"
            );
            known.partitions = added.end;
            debug_assert!(added.start < added.end, "a count only grows");
            share.changed.insert(Entry::Topics);
            share.begin_epoch(&self.effects, topics);
            group.write_readers(&mut self.effects);
            group.recount_memory(&mut self.effects);
        }
    }
}

impl Share {
    /// The name and the id of a topic, and how many of its partitions may be assigned.
    pub(super) fn assignable(
        &self,
        name: &str,
        topics: &dyn Topics,
    ) -> Option<(String, TopicId, u32)> {
        let (name, id, count) = topics.resolve(&TopicKey::Name(name.to_owned()))?;
        let known = self.known.get(&id).map_or(count, |known| known.partitions);
        Some((name, id, known.min(count)))
    }

    /// Forgets deleted topics, remembers new ones, and looks for growth.
    pub(super) fn learn_topics(&mut self, effects: &Effects, topics: &dyn Topics) {
        let before = self.known.len();
        self.known
            .retain(|id, _| topics.resolve(&TopicKey::Id(*id)).is_some());
        let mut is_changed = self.known.len() < before;
        self.known_bytes = self.known.values().map(Known::weight).sum();
        let room = effects.config.held_bytes_max.saturating_sub(effects.held);
        let bytes_max = KNOWN_BYTES_MAX.min(self.known_bytes.saturating_add(room));
        let mut grown = Vec::new();
        let names = self.subscribers.keys();
        for (name, id, partitions) in
            names.filter_map(|name| topics.resolve(&TopicKey::Name(name.clone())))
        {
            let new = Known { name, partitions };
            match self.known.get(&id) {
                Some(known) if known.partitions < partitions => {
                    grown.push((id, known.partitions..partitions));
                }
                None if self.known_bytes + new.weight() <= bytes_max => {
                    self.known_bytes += new.weight();
                    self.known.insert(id, new);
                    is_changed = true;
                }
                Some(_) | None => {}
            }
        }
        let turn = |(id, _): &Growth| (Some(*id) <= self.failed, *id);
        self.growth = grown.into_iter().min_by_key(turn);
        debug_assert!(
            self.growth
                .as_ref()
                .is_none_or(|(id, _)| self.known.contains_key(id)),
            "only a known topic grows"
        );
        if is_changed {
            self.changed.insert(Entry::Topics);
        }
    }
}
