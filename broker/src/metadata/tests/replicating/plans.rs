//! The planners of balance and drain.

use std::collections::BTreeSet;

use api::Catalogue;
use api::moves::{Duty, Move};
use api::plans::{Goal, PlanError};
use model::ids::{BrokerId, PartitionId};
use model::prng::Prng;

use super::moving::brokers;
use super::{World, b};
use crate::metadata::tests::spec;
use crate::metadata::{MetadataCommand, PartitionState, ReplicaCommand, Targets, TopicSpec};

impl World {
    /// One broker for each letter of `racks`, and topics whose partitions all have the same replicas.
    fn with(racks: &str, topics: &[(usize, &[u32])]) -> Self {
        let mut world = Self::default();
        for (broker, rack) in (1..).zip(racks.chars()) {
            world.restart(broker, |new| new.endpoint.rack = Some(rack.to_string()));
        }
        for (number, (partitions, replicas)) in (1..).zip(topics) {
            world.create(TopicSpec {
                assignment: vec![brokers(replicas); *partitions],
                ..spec(&format!("t{number}"), number, 1)
            });
        }
        world
    }

    /// Starts the moves of a plan. Returns the number of copies.
    fn pursue(&mut self, goal: &Goal) -> usize {
        let plan = self.image.plan(goal).unwrap();
        let each = plan.iter().map(|one| (one.tp, one.request.target.clone()));
        self.apply(&MetadataCommand::Replica(ReplicaCommand::Reassign(
            Targets {
                each: each.collect(),
                ..Targets::default()
            },
        )));
        plan.iter().map(|one| one.copies.len()).sum()
    }

    /// For each broker, the target replicas among the first `positions`, in the topics whose names begin with `prefix`.
    fn counts(&self, prefix: &str, positions: usize) -> Vec<usize> {
        let topics = || {
            self.image
                .topics()
                .filter(|topic| topic.name.starts_with(prefix))
        };
        let count = |id: BrokerId| {
            let has = |state: &&PartitionState| state.target().take(positions).any(|one| one == id);
            topics()
                .flat_map(|topic| &topic.partitions)
                .filter(has)
                .count()
        };
        self.image.broker_ids().map(count).collect()
    }

    fn has_distinct_racks(&self) -> bool {
        self.image.partitions().all(|(_, state)| {
            let racks: BTreeSet<_> = state.target().map(|one| self.image.rack(one)).collect();
            racks.len() == state.target().count()
        })
    }
}

#[test]
fn a_new_broker_gets_its_share_of_each_topic_with_the_fewest_copies() {
    let mut world = World::with("aaaa", &[(48, &[1, 2, 3]), (8, &[2, 3, 1])]);
    assert_eq!(world.pursue(&Goal::Balance), 42);
    assert_eq!(
        (world.counts("t1", 3), world.counts("t1", 1)),
        (vec![36; 4], vec![12; 4])
    );
    assert_eq!(
        (world.counts("t2", 3), world.counts("t2", 1)),
        (vec![6; 4], vec![2; 4])
    );
    assert_eq!(world.image.plan(&Goal::Balance), Ok(Vec::new()));
}

#[test]
fn topics_of_one_partition_are_spread_over_the_cluster() {
    let mut world = World::with("aaaa", &[(1, &[1, 2][..]); 12]);
    assert_eq!(world.pursue(&Goal::Balance), 12);
    assert_eq!(
        (world.counts("t", 2), world.counts("t", 1)),
        (vec![6; 4], vec![3; 4])
    );
}

#[test]
fn a_balance_separates_racks_even_at_the_cost_of_even_numbers() {
    let mut world = World::with("aaab", &[(6, &[1, 2])]);
    world.pursue(&Goal::Balance);
    assert!(world.has_distinct_racks());
    assert_eq!(world.counts("t", 2), [2, 2, 2, 6]);
}

#[test]
fn every_balance_leaves_each_topic_within_one_replica() {
    for seed in 0..50 {
        let mut prng = Prng::new(seed);
        let lists: [&[u32]; 4] = [&[1], &[2, 1], &[1, 2, 3], &[5, 3, 1]];
        let mut pick = |_| (1 + prng.below(20) as usize, lists[prng.below(4) as usize]);
        let mut world = World::with("aaaaa", &[1, 2, 3].map(&mut pick));
        world.pursue(&Goal::Balance);
        for prefix in ["t1", "t2", "t3"] {
            let counts = world.counts(prefix, 3);
            let spread = counts.iter().max().unwrap() - counts.iter().min().unwrap();
            assert!(spread <= 1, "seed {seed}: {counts:?}");
        }
    }
}

#[test]
fn a_drain_spreads_replicas_and_leaders_and_its_cancellation_returns_them() {
    let mut world = World::with("aaaaa", &[(12, &[1, 2, 3])]);
    assert_eq!(world.pursue(&Goal::Duty(b(1), Duty::Draining)), 12);
    assert_eq!(
        (world.counts("t", 3), world.counts("t", 1)),
        (vec![0, 12, 12, 6, 6], vec![0, 3, 3, 3, 3])
    );
    assert_eq!(world.pursue(&Goal::Duty(b(1), Duty::Serving)), 0);
    assert_eq!(
        (world.counts("t", 1), world.image.moves()),
        (vec![12, 0, 0, 0, 0], vec![])
    );
}

#[test]
fn a_cancelled_drain_spares_the_moves_that_empty_another_broker() {
    let mut world = World::with("aaaaa", &[(1, &[1, 2, 3])]);
    world.pursue(&Goal::Duty(b(3), Duty::Leaving));
    assert!(world.run(ReplicaCommand::SetDuty(
        b(3),
        Duty::Leaving,
        Targets::default()
    )));
    world.pursue(&Goal::Duty(b(2), Duty::Draining));
    assert_eq!(
        world.image.plan(&Goal::Duty(b(2), Duty::Serving)),
        Ok(Vec::new())
    );
}

#[test]
fn a_decommission_is_refused_while_a_running_move_has_no_source() {
    let mut world = World::of_five(&[1]);
    assert!(world.aim(&[2]));
    world.fence(&[1]);
    let plan = world.image.plan(&Goal::Duty(b(1), Duty::Leaving));
    assert_eq!(plan, Err(PlanError::Stranded("t/0".to_owned())));
}

#[test]
fn a_drain_keeps_racks_apart() {
    let mut world = World::with("abcaa", &[(4, &[1, 2, 3]), (9, &[4])]);
    world.pursue(&Goal::Duty(b(1), Duty::Leaving));
    assert!(world.has_distinct_racks());
}

#[test]
fn an_impossible_goal_names_its_obstacle() {
    let mut world = World::with("aaaa", &[(1, &[1, 2, 3]), (1, &[4])]);
    world.fence(&[4]);
    let to = |topic: &str, target: &[u32]| {
        Goal::These(vec![Move {
            topic: topic.to_owned(),
            partition: PartitionId::new(0),
            target: Some(brokers(target)),
        }])
    };
    for (goal, error) in [
        (
            Goal::Duty(b(9), Duty::Leaving),
            PlanError::UnknownBroker(b(9)),
        ),
        (
            Goal::Duty(b(1), Duty::Leaving),
            PlanError::TooFewBrokers("t1/0".to_owned(), 3),
        ),
        (
            Goal::Duty(b(4), Duty::Leaving),
            PlanError::Stranded("t2/0".to_owned()),
        ),
        (Goal::Balance, PlanError::Down(b(4))),
        (to("t1", &[1, 9]), PlanError::UnknownBroker(b(9))),
        (to("u", &[1]), PlanError::UnknownPartition("u/0".to_owned())),
    ] {
        assert_eq!(world.image.plan(&goal), Err(error));
    }
    assert!(matches!(
        world.image.plan(&to("t1", &[1, 1])),
        Err(PlanError::Refused(..))
    ));
}

#[test]
fn a_stop_strands_the_partitions_at_their_minimum() {
    let mut world = World::with("aaa", &[(1, &[1, 2, 3]), (1, &[1]), (1, &[2, 3])]);
    let stranded = |world: &World| {
        Vec::from_iter(
            world
                .image
                .dependents(b(1))
                .into_iter()
                .map(|one| one.topic),
        )
    };
    assert_eq!(stranded(&world), ["t2"]);
    world.fence(&[3]);
    assert_eq!(stranded(&world), ["t1", "t2"]);
}
