//! The partitions of each member of a share group.
//!
//! Owns: the assignment, a function of the members and the topics.
//! Never: stores an assignment, or lets a member wait for another.
//! Invariants: every partition of a subscribed topic has a member; a member has all partitions of a topic, or 64 at least.
//! Source: ADR-0052.

use std::collections::{BTreeMap, BTreeSet};

use api::group::consumer::AssignedTopic;
use model::ids::{PartitionId, TopicPartition};

use super::Share;
use crate::coordinator::Topics;

/// Partitions of one topic that a member gets at least. A backlog in one partition then finds many members, and an idle
/// member waits at a bounded number of partitions.
const WIDTH: u32 = 64;

/// A member's place among the subscribers of a topic, in the order of their ids.
#[derive(Clone, Copy, Debug)]
struct Rank {
    before: u32,
    of: u32,
}

impl Share {
    /// The partitions of one member.
    pub(super) fn assignment(&self, id: &str, topics: &dyn Topics) -> BTreeSet<TopicPartition> {
        debug_assert!(self.members.contains_key(id), "only a member is assigned");
        let earlier = || self.members.iter().take_while(|(other, _)| *other != id);
        let before = |name: &str| {
            let same = earlier().filter(|(_, other)| other.profile.topics.contains(name));
            u32::try_from(same.count()).unwrap_or(u32::MAX)
        };
        let names = self.members.get(id).map(|worker| &worker.profile.topics);
        let assigned = names.into_iter().flatten();
        let assigned = assigned.filter_map(|name| self.part_of(name, topics, || before(name)));
        let places = assigned.flat_map(|AssignedTopic { id, partitions, .. }| {
            partitions.into_iter().map(move |partition| TopicPartition {
                topic: id,
                partition,
            })
        });
        places.collect()
    }

    /// The partitions of all members, in the order of their ids.
    pub(super) fn assignments(&self, topics: &dyn Topics) -> Vec<Vec<AssignedTopic>> {
        let mut passed = BTreeMap::<&str, u32>::new();
        let mut all = Vec::with_capacity(self.members.len());
        for worker in self.members.values() {
            let assigned = worker.profile.topics.iter().filter_map(|name| {
                let passed = passed.entry(name).or_default();
                *passed += 1;
                self.part_of(name, topics, || *passed - 1)
            });
            all.push(assigned.collect());
        }
        all
    }

    /// A hash of everything about the topics that an assignment depends on.
    pub(super) fn fingerprint_of(&self, topics: &dyn Topics) -> u64 {
        let names = self.subscribers.keys();
        let found = names.filter_map(|name| self.assignable(name, topics));
        // FNV-1a.
        found.fold(0xcbf2_9ce4_8422_2325, |hash, (_, id, partitions)| {
            let bytes = id.as_bytes().iter().copied();
            bytes
                .chain(partitions.to_le_bytes())
                .fold(hash, |hash: u64, byte| {
                    (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
                })
        })
    }

    /// `before` counts the subscribers with lower ids. Only a wide topic needs that walk.
    fn part_of(
        &self,
        name: &str,
        topics: &dyn Topics,
        before: impl FnOnce() -> u32,
    ) -> Option<AssignedTopic> {
        let of = *self.subscribers.get(name)?;
        let (name, id, count) = self.assignable(name, topics)?;
        let before = if count > WIDTH { before() } else { 0 };
        let partitions = window(count, Rank { before, of });
        Some(AssignedTopic {
            id,
            name,
            partitions,
        })
    }
}

/// The members' windows begin at equal distances, and wrap around at the last partition.
fn window(partitions: u32, rank: Rank) -> Vec<PartitionId> {
    assert!(rank.before < rank.of, "the member is a subscriber");
    let width = partitions.div_ceil(rank.of).max(WIDTH).min(partitions);
    let first = u64::from(rank.before) * u64::from(partitions) / u64::from(rank.of);
    let first = u32::try_from(first).unwrap_or(0);
    let wrapped = width.saturating_sub(partitions - first);
    debug_assert!(wrapped <= first, "a window has no partition twice");
    debug_assert!(
        u64::from(width) * u64::from(rank.of) >= u64::from(partitions),
        "the windows cover the topic"
    );
    let all = (0..wrapped).chain(first..first + width - wrapped);
    all.map(PartitionId::new).collect()
}
