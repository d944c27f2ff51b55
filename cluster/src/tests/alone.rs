//! A broker without peers.
//!
//! Owns: idleness, answers to the cores, and a full or stalled disk.
//! Never: opens a link.
//! Invariants: as in the parent.
//! Source: docs/design/metadata.md#the-node.

use api::error::MetadataError;
use broker::metadata::MetadataCommand;
use broker::{Proposal, Wish};
use model::ids::ShardId;

use super::World;
use crate::limits::PROPOSALS_MAX;
use crate::{Input, Lane};

#[test]
fn a_lone_broker_sets_no_timer_and_stops_at_once() {
    let mut world = World::alone(1);
    world.change(0).unwrap();
    assert_eq!(world.node(0).poll_timeout(), None);
    world.give(0, Input::Stop);
    assert!(world.running().is_empty());
}

#[test]
fn a_core_is_answered_after_the_cores_have_applied_the_change() {
    let mut world = World::alone(1);
    world.machines[0].core_delay = 500;
    let wish = Wish::Change(MetadataCommand::CreateAcls(Vec::new()));
    world.give(
        0,
        Input::Proposal(Proposal {
            shard: ShardId::new(0),
            id: 0,
            wish,
        }),
    );
    world.pass(500);
    assert!(world.answers.is_empty());
    world.within(20, |world| world.answers.contains_key(&0));
}

#[test]
fn a_full_disk_refuses_changes_until_there_is_room() {
    let mut world = World::alone(1);
    world.machines[0].full = Some(Lane::Log);
    let command = world.unique_change();
    let first = world.request(0, command);
    assert_eq!(world.change(0), Err(MetadataError::NoRoom));
    world.pass(60_000);
    world.machines[0].full = None;
    world.within(1_100, |world| {
        world.answers.get(&first).is_some_and(Result::is_ok)
    });
    world.kill(0);
    world.machines[0].full = Some(Lane::Log);
    world.start(0);
    world.expect_exit(0, "StartFailed(NoRoom");
}

#[test]
fn the_log_goes_on_while_a_snapshot_waits_for_room() {
    let mut world = World::alone(1);
    world.machines[0].full = Some(Lane::Snapshot);
    (0..40).for_each(|_| drop(world.change(0).unwrap()));
    world.machines[0].full = None;
    world.within(1_100, |world| {
        !world.machines[0].disk.read().snapshots.is_empty()
    });
}

#[test]
fn a_stalled_disk_bounds_the_proposals_and_then_ends_the_process() {
    let mut world = World::alone(1);
    world.machines[0].stalled_until = 100_000;
    let command = world.unique_change();
    for _ in 0..PROPOSALS_MAX {
        world.request(0, command.clone());
    }
    assert!(matches!(
        world.change(0),
        Err(MetadataError::LimitReached(_))
    ));
    world.pass(29_000);
    world.expect_exit(0, "the device stalls");
}
