//! Joining a cluster.
//!
//! Owns: invitations, growth of the quorum, and lost or copied directories.
//! Never: checks a secret; the shell does.
//! Invariants: as in the parent.
//! Source: docs/design/metadata.md#joining.

use api::error::MetadataError;
use broker::metadata::membership::JoinRefusal;
use model::ids::BrokerId;

use super::world::Machine;
use super::{INVITATION_MS, World};

#[test]
fn the_voters_go_from_one_to_three_to_five_before_the_joiner_is_ready() {
    let mut world = World::of(1, 1);
    (0..40).for_each(|_| drop(world.change(0).unwrap()));
    for voters in [1, 3, 3, 5, 5] {
        let new = world.join(0, None);
        assert!(world.voters(new).into_iter().eq(1..=voters));
        assert!(
            world.machines[new]
                .log
                .iter()
                .any(|line| line.contains("snapshot received"))
        );
    }
    world.change(5).unwrap();
    world.pass(1_000);
    assert_eq!(timeless(&world, 5), timeless(&world, 0));
    assert_eq!(world.node(5).quorum().observers.len(), 1);
}

#[test]
fn a_join_may_be_repeated_only_by_the_same_disk_until_it_has_registered() {
    let mut world = World::of(1, 1);
    let (first, second) = (world.invite(0).unwrap(), world.invite(0).unwrap());
    let admitted = world.admit(0, first, (None, 1)).unwrap();
    assert_eq!(world.admit(0, first, (None, 9)), Err(JoinRefusal::Used));
    assert_eq!(world.admit(0, first, (Some(7), 1)), Err(JoinRefusal::Used));
    assert_eq!(
        world.admit(0, second, (Some(2), 9)),
        Err(JoinRefusal::Alive(admitted.broker))
    );
    assert_eq!(world.admit(0, first, (None, 1)).unwrap(), admitted);
    assert_eq!(world.admit(0, second, (None, 1)).unwrap(), admitted);
    world.add(&admitted);
    world.within(1_000, |world| world.machines[1].is_serving);
    world.kill(1);
    world.pass(100);
    assert_eq!(world.admit(0, first, (None, 1)), Err(JoinRefusal::Used));
}

#[test]
fn invitations_expire_and_are_bounded() {
    let mut world = World::of(1, 1);
    world.oracle = None;
    let first = world.invite(0).unwrap();
    for round in 0..5 {
        let refusal = (0..=64).find_map(|_| world.invite(0).err());
        assert!(matches!(refusal, Some(MetadataError::LimitReached(_))));
        world.now += INVITATION_MS.cast_unsigned();
        let expected = if round < 4 {
            JoinRefusal::Expired
        } else {
            JoinRefusal::Unknown
        };
        assert_eq!(world.admit(0, first, (None, 1)), Err(expected));
    }
}

#[test]
fn the_id_of_the_only_voter_is_refused_even_while_it_is_fenced() {
    let mut world = World::of(1, 2);
    let invitation = world.invite(1).unwrap();
    world.kill(0);
    world.machines[0].core_delay = 20_000;
    world.start(0);
    world.within(4_000, |world| !world.is_active(1, 1));
    for id in [1, 2] {
        assert_eq!(
            world.admit(1, invitation, (Some(id), 9)),
            Err(JoinRefusal::Alive(BrokerId::new(id)))
        );
    }
    world.admit(1, invitation, (None, 9)).unwrap();
}

#[test]
fn a_wiped_voter_returns_under_a_new_raft_id_and_its_old_disk_is_refused() {
    let mut world = World::of(1, 3);
    let old = world.node(0).raft().id();
    world.kill(0);
    world.within(500, |world| !world.is_active(1, 1));
    let new = world.join(1, Some(1));
    assert_eq!(world.voters(new), [2, 3, 1]);
    assert!(!world.node(new).raft().configuration().contains(old));
    world.start(0);
    world.expect_exit(0, "another data directory has joined");
    world.kill(1);
    world.pass(200);
    world.change(new).unwrap();
}

#[test]
fn a_replaced_voter_is_shown_as_an_observer_until_its_promotion() {
    let mut world = World::of(1, 3);
    world.kill(2);
    world.within(500, |world| !world.is_active(0, 3));
    let invitation = world.invite(0).unwrap();
    world.admit(0, invitation, (Some(3), 9)).unwrap();
    world.pass(100);
    let view = world.node(1).quorum();
    assert_eq!((view.voters.len(), view.observers.len()), (2, 1));
    assert_eq!(world.voters(1), [1, 2, 3]);
}

#[test]
fn a_directory_that_was_rolled_back_is_refused_at_every_start() {
    for victim in [0, 2] {
        let mut world = World::of(1, 3);
        let copy = world.machines[victim].disk.clone();
        world.change(victim).unwrap();
        world.pass(500);
        world.kill(victim);
        world.machines[victim].disk = copy;
        for _ in 0..2 {
            world.start(victim);
            world.expect_exit(victim, "older copy");
        }
        world.change(1).unwrap();
    }
}

#[test]
fn a_copy_of_a_running_broker_exits_and_disturbs_nobody() {
    let mut world = World::of(1, 3);
    world.pass(1_000);
    let before = timeless(&world, 0);
    let Machine {
        broker,
        ref disk,
        disk_id,
        ..
    } = world.machines[2];
    world.machines.push(Machine {
        broker,
        disk: disk.clone(),
        disk_id,
        ..Machine::default()
    });
    world.listen(3);
    world.start(3);
    world.expect_exit(3, "alive elsewhere");
    world.pass(1_000);
    assert_eq!(timeless(&world, 0), before);
}

#[test]
fn a_node_finds_a_leader_that_joined_while_it_was_away() {
    let mut world = World::of(1, 4);
    world.kill(3);
    world.kill(0);
    world.pass(500);
    let new = world.join(1, Some(1));
    world.give(world.leader().unwrap(), crate::Input::Stop);
    world.within(500, |world| world.leader() == Some(new));
    world.listen(3);
    world.start(3);
    world.within(2_000, |world| world.machines[3].is_serving);
}

#[test]
fn every_node_tells_how_far_each_replica_is_and_since_when() {
    let mut world = World::of(1, 4);
    world.pass(1_000);
    let before = world.node(0).quorum().committed;
    world.kill(1);
    world.change(0).unwrap();
    world.pass(5_000);
    for at in [0, 2, 3] {
        let view = world.node(at).quorum();
        assert!(view.committed > before && view.observers.len() == 1);
        for one in view.voters.iter().chain(&view.observers) {
            let (end, ages) = match one.broker.get() == world.machines[1].broker {
                true => (before, 4_900..6_000),
                false => (view.committed, 0..500),
            };
            assert_eq!(one.log_end, end, "{at}: {one:?}");
            let told = [one.heard_ms_ago, one.caught_up_ms_ago];
            assert!(
                told.iter().all(|age| ages.contains(&age.unwrap())),
                "{at}: {one:?}"
            );
        }
    }
}

/// A node's view of the quorum without its ages.
fn timeless(world: &World, at: usize) -> api::cluster::QuorumView {
    let mut view = world.node(at).quorum();
    for one in view.voters.iter_mut().chain(&mut view.observers) {
        (one.heard_ms_ago, one.caught_up_ms_ago) = (None, None);
    }
    view
}
