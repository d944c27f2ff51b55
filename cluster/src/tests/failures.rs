//! Failures of single nodes.
//!
//! Owns: the time of a failover, slow and full disks, and the loss of the quorum.
//! Never: measures real time.
//! Invariants: as in the parent.
//! Source: docs/design/metadata.md#elections.

use api::error::MetadataError;
use broker::metadata::codec::encode_image;
use broker::metadata::{MetadataCommand, StateMachine};
use model::ids::{BrokerId, MetaIndex};
use raft_host::Snapshot;
use raft_host::files::snapshot_name;

use super::World;
use crate::{Input, Lane, load_image};

fn has_new_leader(world: &World) -> bool {
    world.leader().is_some_and(|leader| leader != 0)
}

#[test]
fn a_killed_leader_is_replaced_and_fenced_in_tens_of_milliseconds() {
    for seed in 0..30 {
        let mut world = World::of(seed, if seed % 3 == 0 { 5 } else { 3 });
        world.pass(100);
        // The voters notice at different times, and their logs may differ.
        let lateness = world.prng.below(20);
        world.cut((0, 1 + seed as usize % 2), lateness);
        let command = world.unique_change();
        world.request(0, command);
        world.pass(seed % 5);
        world.kill(0);
        world.within(lateness + 99, |world| !world.is_active(1, 1));
    }
}

#[test]
fn a_leader_that_is_cut_off_in_one_direction_is_replaced() {
    for directions in [[(0, 1), (0, 2)], [(1, 0), (2, 0)]] {
        let mut world = World::of(1, 3);
        directions
            .into_iter()
            .for_each(|direction| world.cut(direction, 8_000));
        world.within(4_100, has_new_leader);
        world.change(1).unwrap();
        let term = world.node(1).raft().term();
        world.pass(9_000);
        world.change(0).unwrap();
        assert_eq!(world.node(0).raft().term(), term);
    }
}

#[test]
fn a_leader_that_stops_hands_over_first() {
    let mut world = World::of(1, 3);
    world.give(0, Input::Stop);
    world.pass(100);
    assert!(!world.is_active(1, 1));
    assert!(
        [1, 2]
            .into_iter()
            .any(|at| world.node(at).raft().term() == 2)
    );
    // It still serves, so that its clients hear of the new leaders.
    assert!(world.machines[0].node.is_some());
    world.within(650, |world| world.machines[0].node.is_none());
    assert!(has_new_leader(&world));
}

#[test]
fn slow_disks_cause_no_election() {
    let mut world = World::of(1, 3);
    for slow in [&[0][..], &[1, 2], &[0, 1, 2]] {
        slow.iter()
            .for_each(|at| world.machines[*at].stalled_until = world.now + 1_900);
        world.change(1).unwrap();
        assert_eq!((world.leader(), world.node(1).raft().term()), (Some(0), 1));
    }
}

#[test]
fn a_leader_whose_disk_hangs_hands_over() {
    let mut world = World::of(1, 3);
    world.pass(1_000);
    world.machines[0].stalled_until = world.now + 20_000;
    let began = world.now;
    world.change(1).unwrap();
    assert!(has_new_leader(&world) && world.now < began + 2_100);
    world.within(1_000, |world| {
        !world
            .node(1)
            .image()
            .broker(BrokerId::new(1))
            .unwrap()
            .unfit
            .is_empty()
    });
}

#[test]
fn a_leader_whose_disk_is_full_hands_over() {
    let mut world = World::of(1, 3);
    world.machines[0].full = Some(Lane::Log);
    world.change(1).unwrap();
    assert_eq!(world.change(0), Err(MetadataError::NoRoom));
    world.machines[0].full = None;
    world.pass(1_100);
    world.change(0).unwrap();
}

#[test]
fn without_a_quorum_a_change_is_refused_and_with_one_it_waits_for_the_election() {
    let mut world = World::of(1, 3);
    world.kill(0);
    world.kill(1);
    world.pass(10);
    assert_eq!(world.change(2), Err(MetadataError::NoQuorum));
    world.start(0);
    world.change(2).unwrap();
    assert_eq!(world.oracle.as_ref().unwrap().changes.len(), 1);
}

#[test]
fn a_node_whose_image_differs_exits_at_the_next_hash() {
    let mut world = World::of(1, 3);
    world.oracle = None;
    (0..20).for_each(|_| drop(world.change(0).unwrap()));
    world.kill(2);
    let machine = &mut world.machines[2];
    let mut snapshots = machine
        .disk
        .read()
        .snapshots
        .into_iter()
        .map(|(_, file)| Snapshot::decode(&file).unwrap());
    let (older, mut newer) = (snapshots.next().unwrap(), snapshots.next_back().unwrap());
    let image = load_image(&older.data, older.index).unwrap();
    let (wrong, ..) = StateMachine::apply(
        &image,
        MetaIndex::new(newer.index),
        &MetadataCommand::CreateAcls(Vec::new()),
    );
    newer.data = encode_image(&wrong);
    machine
        .disk
        .files
        .insert(snapshot_name(newer.index), newer.encode().to_vec());
    machine.may_exit = true;
    world.start(2);
    (0..20).for_each(|_| drop(world.change(0).unwrap()));
    world.expect_exit(2, "differs from the leader's");
}
