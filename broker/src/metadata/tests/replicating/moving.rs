//! Moves of replicas in the state machine.

use model::ids::BrokerId;
use model::prng::Prng;

use super::{MIN_ISR, World, b, topic, tp};
use crate::metadata::tests::{id, spec};
use crate::metadata::{
    MetadataCommand, OFFSETS_TOPIC, PartitionChange, ReplicaCommand, Standing, Targets, TopicSpec,
};

pub(super) fn brokers(ids: &[u32]) -> Vec<BrokerId> {
    ids.iter().copied().map(b).collect()
}

pub(super) fn targets(target: Option<&[u32]>) -> Targets {
    Targets {
        each: vec![(tp(), target.map(brokers))],
        throttle: Some(1_000),
        keeps_factor: false,
    }
}

impl World {
    pub(super) fn of_five(replicas: &[u32]) -> Self {
        let mut world = Self::default();
        (1..=5).for_each(|broker| world.restart(broker, |_| {}));
        world.create(topic(replicas));
        world
    }

    pub(super) fn aim(&mut self, target: &[u32]) -> bool {
        self.run(ReplicaCommand::Reassign(targets(Some(target))))
    }

    fn cancel(&mut self) -> bool {
        self.run(ReplicaCommand::Reassign(targets(None)))
    }

    pub(super) fn sync(&mut self, members: &[u32]) -> bool {
        let leader = self.state().leader.unwrap().get();
        self.ask(leader, self.isr(members))
    }

    /// The replicas in their order, the roles, and the number of running moves.
    fn shape(&self) -> String {
        let replicas: String = self
            .state()
            .replicas
            .iter()
            .map(ToString::to_string)
            .collect();
        format!("{replicas}: {}, {}", self.roles(), self.image.moves().len())
    }
}

#[test]
fn a_move_ends_only_when_its_whole_target_is_in_sync() {
    let mut world = World::of_five(&[1, 2, 3]);
    world.fence(&[3]);
    assert!(world.aim(&[4, 5, 3]));
    assert_eq!(world.shape(), "45312: 1 12 -, 1");
    assert!(world.sync(&[1, 2, 4, 5]));
    assert_eq!(world.shape(), "45312: 1 1245 -, 1");
    world.stand(3, Standing::Active);
    assert!(world.sync(&[1, 2, 3, 4, 5]));
    assert_eq!(world.shape(), "453: 4 345 -, 0");
}

#[test]
fn a_leader_that_stays_gets_a_new_epoch_when_a_replica_leaves() {
    let mut world = World::of_five(&[1, 2, 3]);
    assert!(world.aim(&[4, 2, 1]));
    assert_eq!(world.state().leader_epoch.get(), 0);
    assert!(world.sync(&[1, 2, 3, 4]));
    assert_eq!(world.shape(), "421: 1 124 -, 0");
    assert_eq!(world.state().leader_epoch.get(), 1);
}

#[test]
fn a_new_order_needs_no_replica_in_sync() {
    let mut world = World::of_five(&[1, 2, 3]);
    world.fence(&[3]);
    assert!(world.aim(&[3, 2, 1]));
    assert_eq!(world.shape(), "321: 1 12 -, 0");
}

#[test]
fn a_cancellation_restores_the_first_order_after_several_targets() {
    let mut world = World::of_five(&[3, 1, 2]);
    assert!(!world.cancel());
    assert!(world.aim(&[4, 5, 1]) && world.sync(&[1, 2, 3, 4]));
    assert!(world.aim(&[1, 5]) && world.aim(&[5, 2]));
    assert_eq!(world.shape(), "52143: 3 1234 -, 1");
    assert!(world.cancel());
    assert_eq!(world.shape(), "312: 3 123 -, 0");
}

#[test]
fn another_target_drops_the_unfinished_copies() {
    let mut world = World::of_five(&[1, 2, 3]);
    assert!(world.aim(&[1, 2, 4]) && world.aim(&[1, 2, 5]));
    assert_eq!(world.shape(), "1253: 1 123 -, 1");
}

#[test]
fn a_cancellation_is_refused_while_the_new_replicas_are_needed() {
    let mut world = World::of_five(&[1, 2, 3]);
    assert!(world.aim(&[1, 4, 5]) && world.sync(&[1, 2, 3, 4]));
    for broker in [3, 2, 1, 4] {
        world.fence(&[broker]);
        let before = world.image.clone();
        assert_eq!(world.cancel(), broker == 3);
        world.image = before;
    }
}

#[test]
fn the_only_intact_replica_does_not_leave() {
    let mut world = World::of_five(&[1, 2]);
    assert!(world.ask(2, PartitionChange::Holed) && world.aim(&[2]));
    assert_eq!(world.shape(), "21: 1 12 -, 1");
    assert!(world.ask(2, PartitionChange::Repaired));
    assert_eq!(world.shape(), "2: 2 2 -, 0");
}

#[test]
fn the_only_intact_replica_does_not_leave_while_it_is_away() {
    let mut world = World::of_five(&[1, 2]);
    assert!(world.ask(2, PartitionChange::Holed) && world.aim(&[2]));
    world.fence(&[1]);
    assert_eq!(world.shape(), "21: 2 2 1, 1");
}

#[test]
fn a_replica_with_other_holes_stays_but_a_sole_one_with_the_same_holes_leaves() {
    for (replicas, moves) in [(&[1, 2][..], 1), (&[1], 0)] {
        let mut world = World::of_five(replicas);
        assert!(world.aim(&[3]));
        for broker in replicas.iter().chain(&[3]) {
            assert!(world.ask(*broker, PartitionChange::Holed));
        }
        assert!(world.sync(&[replicas, &[3]].concat()));
        assert_eq!(world.image.moves().len(), moves);
    }
}

#[test]
fn a_cancellation_does_not_drop_the_only_intact_replica() {
    let mut world = World::of_five(&[1]);
    assert!(world.aim(&[2, 3]) && world.sync(&[1, 2]));
    assert!(world.ask(1, PartitionChange::Holed) && !world.cancel());
    assert!(world.ask(1, PartitionChange::Repaired) && world.cancel());
}

#[test]
fn an_unfinished_copy_stays_while_the_partition_has_no_leader() {
    let mut world = World::of_five(&[1]);
    assert!(world.aim(&[2]));
    world.fence(&[1]);
    assert!(!world.cancel() && world.aim(&[3]));
    assert_eq!(world.state().replicas, brokers(&[3, 2, 1]));
}

#[test]
fn a_cancelled_move_to_fewer_replicas_leaves_the_factor_alone() {
    let mut world = World::of_five(&[1, 2]);
    assert!(world.aim(&[4]) && world.cancel());
    assert!(world.run(ReplicaCommand::Grow(vec![(tp(), b(3))])));
}

#[test]
fn a_topic_does_not_grow_back_after_a_move_to_fewer_replicas() {
    let mut world = World::of_five(&[1, 2, 3]);
    assert!(world.aim(&[2, 3]));
    assert!(!world.run(ReplicaCommand::Grow(vec![(tp(), b(4))])));
}

#[test]
fn a_bad_target_changes_nothing() {
    let mut world = World::of_five(&[1, 2, 3]);
    for target in [&[][..], &[1, 1, 2], &[1, 2, 9]] {
        assert!(!world.aim(target));
    }
    assert!(!world.run(ReplicaCommand::Reassign(Targets {
        keeps_factor: true,
        ..targets(Some(&[1, 2]))
    })));
    for (number, name) in [(2, OFFSETS_TOPIC), (3, api::audit::AUDIT_TOPIC)] {
        world.create(TopicSpec {
            assignment: vec![brokers(&[1, 2, 3])],
            ..spec(name, number, 1)
        });
        let mut fewer = targets(Some(&[4]));
        fewer.each[0].0.topic = id(number);
        assert!(!world.run(ReplicaCommand::Reassign(fewer)));
    }
    assert_eq!(world.shape(), "123: 1 123 -, 0");
}

#[test]
fn a_move_ends_with_its_topic() {
    let mut world = World::of_five(&[1]);
    assert!(world.aim(&[2]));
    world.apply(&MetadataCommand::DeleteTopics(vec![tp().topic]));
    assert_eq!(world.image.moves(), []);
}

#[test]
fn a_complete_replica_remains_in_every_order_of_moves_and_failures() {
    for seed in 0..200 {
        let (mut prng, mut world) = (Prng::new(seed), World::of_five(&[1, 2, 3]));
        world.configure(MIN_ISR, &(1 + seed % 3).to_string());
        for _ in 0..40 {
            let broker = 1 + prng.below(5) as u32;
            let some: Vec<u32> = (1..=5).filter(|_| prng.chance(1, 2)).collect();
            match prng.below(6) {
                0 => world.aim(&some),
                1 => world.cancel(),
                2 => world.stand(broker, Standing::Fenced),
                3 => world.stand(broker, Standing::Active),
                _ => {
                    let isr = world.state().isr.iter().map(|one| one.get());
                    world.state().leader.is_some()
                        && world.sync(&Vec::from_iter(isr.chain([broker])))
                }
            };
            let state = world.state();
            assert!(state.isr.len() + state.elr.len() > 0, "seed {seed}");
        }
    }
}
