//! Side topics in the state machine.

use api::metadata::{TopicFilter, TopicKey};
use api::moves::Duty;
use api::replication::Weakness;
use model::ids::TopicPartition;
use model::prng::Prng;

use super::moving::{brokers, targets};
use super::{MIN_ISR, World, b, roles, tp};
use crate::controller::operator::locate;
use crate::metadata::tests::{id, new_topic};
use crate::metadata::view::replication_view;
use crate::metadata::{
    ElectionKind, MetadataCommand, MetadataResult, PartitionChange, PartitionRequest,
    PartitionState, ReplicaCommand, Standing, metadata_view, partner_id, plan_create, shard_of,
};

fn side() -> TopicPartition {
    TopicPartition {
        topic: partner_id(tp().topic),
        ..tp()
    }
}

impl World {
    fn with_side(replicas: &[u32]) -> Self {
        let mut world = Self::of_five(replicas);
        let (result, _) = world.apply(&MetadataCommand::MakeSideTopic(tp().topic));
        assert_eq!(result, MetadataResult::Each(vec![Ok(())]));
        world
    }

    fn side(&self) -> &PartitionState {
        self.image.partition(side()).unwrap()
    }

    /// The roles in the partition and in its side partition.
    fn both(&self) -> String {
        format!("{} | {}", self.roles(), roles(self.side()))
    }

    fn ask_side(&mut self, change: PartitionChange) -> bool {
        let Some(leader) = self.side().leader else {
            return false;
        };
        self.run(ReplicaCommand::Alter {
            broker: leader,
            epoch: self.epoch(leader.get()),
            requests: vec![PartitionRequest {
                tp: side(),
                partition_epoch: self.side().partition_epoch,
                change,
            }],
        })
    }

    fn sync_side(&mut self, members: &[u32]) -> bool {
        self.ask_side(self.isr(members))
    }
}

#[test]
fn a_side_topic_is_made_once_grows_and_goes_with_its_topic() {
    let mut world = World::with_side(&[2, 1, 3]);
    assert_eq!(world.side().replicas, brokers(&[2, 1, 3]));
    let (_, changes) = world.apply(&MetadataCommand::MakeSideTopic(tp().topic));
    assert_eq!(changes, []);
    let more = ("t".to_owned(), vec![brokers(&[4, 5, 1])], 1);
    world.apply(&MetadataCommand::CreatePartitions(vec![more]));
    world.check_snapshot();
    for (one, state) in world.image.topic(tp().topic).unwrap().records() {
        let side = world.image.side_of(one).unwrap();
        assert_eq!(world.image.beside(side), Some(one));
        assert_eq!(world.image.partition(side), Some(state));
        let core = |tp: TopicPartition| shard_of(tp.topic, tp.partition, 7);
        assert_eq!(core(side), core(one));
    }
    world.apply(&MetadataCommand::DeleteTopics(vec![tp().topic]));
    assert!(world.image.is_deleted(side().topic));
    assert_eq!(world.image.partition_count(), 0);
}

#[test]
fn no_client_finds_or_makes_a_side_topic() {
    let mut world = World::with_side(&[1, 2, 3]);
    let name = world.image.side_topic(tp().topic).unwrap().name.clone();
    for key in [TopicKey::Name(name.clone()), TopicKey::Id(side().topic)] {
        assert!(world.image.resolve(&key).is_none());
    }
    let all = metadata_view(&world.image, &world.config, &TopicFilter::All);
    assert_eq!(all.topics.len(), 1);
    assert!(plan_create(&world.image, &world.config, &new_topic(&name), id(7)).is_err());
    assert!(world.image.check_side(side().topic).is_err());
    assert!(world.aim(&[1, 2, 4]) && world.side().moving.is_some());
    let view = replication_view(&world.image);
    assert_eq!((view.partitions, view.moves.len()), (1, 1));
}

#[test]
fn a_failover_chooses_a_replica_that_can_lead_both_logs() {
    let mut world = World::with_side(&[1, 2, 3]);
    assert!(world.sync_side(&[1, 3]));
    world.fence(&[1]);
    assert_eq!(world.both(), "3 23 - | 3 3 1");
}

#[test]
fn a_preferred_election_waits_for_the_side_log_and_takes_it_along() {
    let mut world = World::with_side(&[1, 2, 3]);
    world.restart(1, |_| {});
    assert!(world.sync(&[1, 2, 3]) && !world.elect(1, ElectionKind::Preferred));
    assert!(world.sync_side(&[1, 2, 3]) && world.elect(1, ElectionKind::Preferred));
    assert_eq!(world.both(), "1 123 - | 1 123 -");
}

#[test]
fn a_leader_that_gives_up_the_side_log_gives_up_both() {
    for change in [PartitionChange::Resign, PartitionChange::Holed] {
        let mut world = World::with_side(&[1, 2, 3]);
        assert!(world.ask_side(change));
        assert_eq!(world.both(), "2 123 - | 2 123 -");
    }
}

#[test]
fn a_side_log_stays_with_the_old_leader_until_the_move_ends() {
    let mut world = World::with_side(&[1]);
    assert!(world.aim(&[2]) && world.sync_side(&[1, 2]));
    assert_eq!(world.both(), "1 1 - | 1 12 -");
    assert_eq!(world.side().min_isr, 1);
    assert!(world.sync(&[1, 2]));
    assert_eq!(world.both(), "2 2 - | 2 2 -");
    assert_eq!(world.side().replicas, brokers(&[2]));
}

#[test]
fn a_broker_is_removed_only_after_its_side_logs_have_left() {
    let mut world = World::with_side(&[1]);
    let leave = ReplicaCommand::SetDuty(b(1), Duty::Leaving, targets(Some(&[2])));
    assert!(world.run(leave) && world.sync(&[1, 2]));
    assert_eq!(replication_view(&world.image).nodes[0].replicas, 1);
    assert!(!world.run(ReplicaCommand::Remove(b(1))));
    assert!(world.sync_side(&[1, 2]) && world.run(ReplicaCommand::Remove(b(1))));
    assert_eq!(world.both(), "2 2 - | 2 2 -");
}

#[test]
fn an_operator_sees_a_side_partition_without_a_leader_and_can_name_it() {
    let mut world = World::with_side(&[1]);
    world.restart(1, |new| new.profile.disk = [2; 16]);
    assert!(world.elect(1, ElectionKind::Unclean));
    let weak = replication_view(&world.image).weak;
    assert_eq!((weak.len(), weak[0].weakness), (1, Weakness::Offline));
    assert_eq!(
        locate(&world.image, &weak[0].topic, tp().partition),
        Ok(side())
    );
}

#[test]
fn the_side_partition_follows_in_every_order_of_moves_and_failures() {
    for seed in 0..200 {
        let (mut prng, mut world) = (Prng::new(seed), World::with_side(&[1, 2]));
        world.configure(MIN_ISR, &(1 + seed % 3).to_string());
        for _ in 0..40 {
            let broker = 1 + prng.below(5) as u32;
            let some: Vec<u32> = (1..=5).filter(|_| prng.chance(1, 2)).collect();
            let with = |state: &PartitionState| {
                Vec::from_iter(state.isr.iter().map(|one| one.get()).chain([broker]))
            };
            match prng.below(10) {
                0 => world.aim(&some),
                1 => world.run(ReplicaCommand::Reassign(targets(None))),
                2 => world.stand(broker, Standing::Fenced),
                3 => world.stand(broker, Standing::Active),
                4 => world.run(ReplicaCommand::Grow(vec![(tp(), b(broker))])),
                5 => world.elect(broker, ElectionKind::Preferred),
                6 | 7 => world.sync_side(&with(world.side())),
                _ => world.state().leader.is_some() && world.sync(&with(world.state())),
            };
            let (state, side) = (world.state(), world.side());
            assert!(side.target().eq(state.replicas.clone()), "seed {seed}");
            assert!(side.isr.len() + side.elr.len() > 0, "seed {seed}");
            assert!(side.min_isr <= state.min_isr, "seed {seed}");
            let is_apart = !side.isr.iter().any(|one| state.isr.contains(one));
            assert!(is_apart || side.leader == state.leader, "seed {seed}");
        }
    }
}
