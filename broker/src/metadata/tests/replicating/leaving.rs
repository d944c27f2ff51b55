//! Brokers that drain or leave.

use api::metadata::NewTopic;
use api::moves::Duty;
use model::ids::PartitionId;

use super::moving::{brokers, targets};
use super::{World, b, process, tp};
use crate::metadata::membership::MembershipCommand;
use crate::metadata::tests::{id, new_topic, spec};
use crate::metadata::{MetadataCommand, ReplicaCommand, TopicSpec, plan_create};

impl World {
    fn set_duty(&mut self, broker: u32, duty: Duty, target: &[u32]) -> bool {
        self.run(ReplicaCommand::SetDuty(
            b(broker),
            duty,
            targets(Some(target)),
        ))
    }

    fn remove(&mut self, broker: u32) -> bool {
        self.run(ReplicaCommand::Remove(b(broker)))
    }
}

#[test]
fn a_duty_is_refused_with_all_its_moves_if_a_replica_would_stay() {
    let mut world = World::of_five(&[1, 2, 3]);
    assert!(!world.set_duty(3, Duty::Draining, &[4, 2, 3]));
    assert!(!world.set_duty(9, Duty::Draining, &[4, 2, 3]));
    assert_eq!(
        (world.image.duty(b(3)), world.image.moves()),
        (Duty::Serving, vec![])
    );
}

#[test]
fn a_draining_broker_gets_no_replica_until_it_serves_again() {
    let mut world = World::of_five(&[1, 2]);
    assert!(world.set_duty(3, Duty::Draining, &[1, 2]));
    assert!(!world.aim(&[1, 3]));
    assert!(!world.run(ReplicaCommand::Grow(vec![(tp(), b(3))])));
    let plan = |topic| plan_create(&world.image, &world.config, &topic, id(2));
    let placed = plan(NewTopic {
        partitions: Some(20),
        ..new_topic("u")
    });
    assert!(!placed.unwrap().assignment.concat().contains(&b(3)));
    let named = plan(NewTopic {
        assignment: vec![(PartitionId::new(0), brokers(&[3]))],
        ..new_topic("u")
    });
    assert!(named.is_err());
    assert!(world.set_duty(3, Duty::Serving, &[1, 3]));
}

#[test]
fn a_broker_is_removed_only_if_it_is_leaving_and_has_no_replica_but_its_audit_log() {
    let mut world = World::of_five(&[1, 2, 3]);
    world.create(TopicSpec {
        assignment: vec![brokers(&[3])],
        ..spec(api::audit::AUDIT_TOPIC, 2, 1)
    });
    world.apply(&MetadataCommand::KeepAuditHead(b(3), "head".to_owned()));
    assert!(!world.remove(5));
    assert!(world.set_duty(3, Duty::Leaving, &[1, 2, 4]) && !world.remove(3));
    assert!(world.sync(&[1, 2, 3, 4]) && world.remove(3));
    assert!(world.image.broker(b(3)).is_none());
    assert_eq!(world.image.topic(id(2)).unwrap().partitions[0].leader, None);
}

#[test]
fn the_last_running_broker_does_not_leave() {
    let mut world = World::of_five(&[1]);
    world.fence(&[1, 2, 3, 4]);
    assert!(!world.set_duty(5, Duty::Leaving, &[1]));
}

#[test]
fn a_removed_broker_neither_registers_nor_gets_a_partition_that_was_planned_before() {
    let mut world = World::of_five(&[1]);
    let (broker, disk) = (b(1), [1; 16]);
    world.apply(&MembershipCommand::Found { broker, disk }.into());
    assert!(world.set_duty(5, Duty::Leaving, &[1]) && world.remove(5));
    assert!(!world.run(ReplicaCommand::Register(Box::new(process(5, 99)))));
    world.apply(&MetadataCommand::CreateTopics(vec![TopicSpec {
        assignment: vec![brokers(&[5])],
        ..spec("u", 2, 1)
    }]));
    assert!(world.image.topic(id(2)).is_none());
}
