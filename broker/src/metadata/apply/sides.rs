//! Making side topics, and keeping them beside their topics.
//!
//! Owns: the creation of side partitions, and the step after every entry in which they follow.
//! Never: changes an in-sync set, or chooses a leader outside one: each log keeps its own proof.
//! Invariants: the target of a side partition is the replicas of its partition; the two have one leader whenever a
//! replica can lead both.
//! Source: docs/design/controller.md#side-logs, ADR-0050.

use std::collections::BTreeSet;

use model::ids::{BrokerId, PartitionId, TopicId, TopicPartition};

use super::super::codec::REPLICAS_MAX;
use super::super::sides::FIRST_ADDED;
use super::super::{Change, Image, PartitionState, TopicState};
use super::Step;
use super::replicas::Outcome;

impl Step {
    pub(super) fn make_side(&mut self, id: TopicId) -> Outcome {
        self.image.check_side(id)?;
        if self.image.side_topic(id).is_none() {
            let side = TopicState::side_for(id);
            self.changes.push(Change::TopicCreated(side.id));
            // From now on its queues have a say in its retention.
            self.changes.push(Change::TopicConfigChanged(id));
            self.fill_side(id, side);
        }
        debug_assert!(self.image.side_topic(id).is_some(), "the side topic exists");
        Ok(())
    }

    /// Gives a side topic the partitions that its topic has just got.
    pub(super) fn extend_side(&mut self, id: TopicId, first: PartitionId) {
        if let Some(side) = self.image.side_topic(id) {
            debug_assert_eq!(
                side.partitions.len(),
                first.get() as usize,
                "the two have grown together so far"
            );
            let mut side = TopicState::clone(side);
            side.configs
                .entry(FIRST_ADDED.to_owned())
                .or_insert_with(|| first.to_string());
            self.changes.push(Change::PartitionsAdded(side.id, first));
            self.fill_side(id, side);
        }
    }

    fn fill_side(&mut self, id: TopicId, mut side: TopicState) {
        debug_assert!(side.is_side(), "no client's topic follows another");
        debug_assert!(
            side.partitions.len() < self.image.topic(id).map_or(0, |one| one.partitions.len()),
            "a partition lacks its side partition"
        );
        let records = self.image.topic(id).into_iter().flat_map(|t| t.records());
        let counted = |(tp, state): (TopicPartition, &PartitionState)| {
            let replicas = state.replicas.iter().copied();
            let replicas = replicas.filter(|one| !state.adding.contains(one));
            (tp, replicas.collect::<Vec<BrokerId>>())
        };
        let (new, assignment): (Vec<_>, Vec<_>) =
            records.skip(side.partitions.len()).map(counted).unzip();
        self.extend_topic(&mut side, &assignment);
        self.image.put_topic(side);
        new.into_iter().for_each(|tp| _ = self.follow(tp, None));
    }

    /// Lets the side partitions follow what an entry has done since `before`.
    pub(super) fn follow_changes(&mut self, before: &Image) {
        if self.image.side_partitions == 0 {
            return;
        }
        let mut touched = BTreeSet::new();
        for change in &self.changes {
            if let Change::Partition(tp) = *change {
                touched.insert(self.image.beside(tp).unwrap_or(tp));
            }
        }
        for tp in touched {
            let leader = |tp| before.partition(tp)?.leader;
            let shared = leader(tp).filter(|one| before.side_of(tp).and_then(leader) == Some(*one));
            self.follow(tp, shared);
        }
    }

    /// `shared` led both logs before this entry.
    fn follow(&mut self, tp: TopicPartition, shared: Option<BrokerId>) -> Option<()> {
        let side = self.image.side_of(tp)?;
        debug_assert_eq!(self.image.beside(side), Some(tp), "the two are partners");
        let replicas = self.image.partition(tp)?.replicas.clone();
        let mut state = self.image.partition(side)?.clone();
        // The replicas that leave a moving partition stay in the target: one of them may lead it for hours.
        let new = replicas.iter().filter(|one| !state.replicas.contains(one));
        let has_room = state.replicas.len() + new.count() <= REPLICAS_MAX;
        if has_room && !state.target().eq(replicas.iter().copied()) {
            state.aim(&replicas, None);
        }
        self.update(side, state);
        debug_assert!(
            self.image.partition(side)?.min_isr <= self.image.partition(tp)?.min_isr,
            "a side log needs no more replicas than its partition"
        );
        let leader = self.common_leader([tp, side], shared)?;
        for one in [tp, side] {
            let mut state = self.image.partition(one)?.clone();
            if state.leader != Some(leader) {
                debug_assert!(state.isr.contains(&leader), "the election is clean");
                state.lead(Some(leader));
                self.update(one, state);
            }
            debug_assert_eq!(
                self.image.partition(one)?.leader,
                Some(leader),
                "the choice stands"
            );
        }
        Some(())
    }

    fn common_leader(
        &self,
        [tp, side]: [TopicPartition; 2],
        shared: Option<BrokerId>,
    ) -> Option<BrokerId> {
        let state = self.image.partition(tp)?;
        let mut leaders = [state.leader?, self.image.partition(side)?.leader?];
        // A leader that has given up the side log must not get it back at once.
        if Some(leaders[0]) == shared {
            leaders.reverse();
        }
        let mut candidates = leaders.iter().chain(&state.replicas).copied();
        candidates.find(|one| {
            self.image.is_equal_to_leader(*one, tp) && self.image.is_equal_to_leader(*one, side)
        })
    }
}
