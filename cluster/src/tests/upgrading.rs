//! Releases and the feature level.
//!
//! Owns: the ways in which an old release meets what it does not know.
//! Never: repairs a directory: the next release must start from it as it is.
//! Invariants: as in the parent.
//! Source: docs/design/levels.md#raising.

use api::levels::{NEWEST_LEVEL, REHEARSAL_LEVEL, Release};
use broker::metadata::codec::encode_command;
use broker::metadata::{MetadataCommand, MetadataResult};
use model::fatal::Reason;

use super::World;
use crate::{Input, check_release};

impl World {
    fn install(&mut self, at: usize, release: Release) {
        self.kill(at);
        self.machines[at].release = Some(release);
        self.start(at);
    }

    fn restart_as(&mut self, at: usize, release: Release) {
        self.install(at, release);
        self.within(5_000, |world| world.machines[at].is_serving);
    }

    fn upgraded(seed: u64) -> Self {
        let mut world = Self::of(seed, 3);
        (0..3).for_each(|at| world.restart_as(at, Release::REHEARSAL));
        world
    }

    fn raise(&mut self, at: usize) -> bool {
        self.call(at, MetadataCommand::RaiseLevel(REHEARSAL_LEVEL))
            == Ok(MetadataResult::Each(vec![Ok(())]))
    }

    fn is_refused_at_start(&self, at: usize) -> bool {
        let checked = check_release(Release::THIS, &self.machines[at].disk.read());
        checked.is_err_and(|fatal| fatal.reason == Reason::ReleaseTooOld)
    }
}

#[test]
fn a_refused_raise_stays_in_the_log_and_stops_no_release() {
    let mut world = World::upgraded(1);
    world.restart_as(2, Release::THIS);
    assert!(!world.raise(0));
    world.change(2).unwrap();
    assert!(!world.is_refused_at_start(2));
    world.restart_as(0, Release::THIS);
    assert_eq!(world.node(0).image().level(), NEWEST_LEVEL);
}

#[test]
fn a_dead_broker_prevents_a_raise_until_it_is_decommissioned() {
    let mut world = World::of_five(7);
    world.kill(4);
    (0..4).for_each(|at| world.restart_as(at, Release::REHEARSAL));
    assert!(!world.raise(0));
    world.decommission(5, 4);
    world.within(5_000, |world| {
        world.node(0).image().broker_ids().count() == 4
    });
    assert!(world.raise(0));
}

#[test]
fn a_record_is_not_proposed_before_its_level() {
    let mut world = World::upgraded(2);
    let error = world.call(1, MetadataCommand::Rehearse).unwrap_err();
    assert!(error.to_string().contains("needs feature level"), "{error}");
    assert!(world.raise(1));
    world.within(100, |world| !world.node(1).image().is_rehearsal_due());
    assert!(world.is_refused_at_start(1));
}

#[test]
fn an_old_release_that_missed_the_raise_is_refused_before_it_gets_an_entry() {
    let mut world = World::upgraded(3);
    world.kill(2);
    assert!(world.raise(0));
    world.pass(100);
    let before = world.machines[2].disk.files.clone();
    world.install(2, Release::THIS);
    world.expect_exit(2, "too old");
    assert!(world.machines[2].disk.files == before);
    world.restart_as(2, Release::REHEARSAL);
}

#[test]
fn a_node_stops_before_a_mandatory_record_that_it_does_not_know() {
    let mut world = World::upgraded(4);
    world.pass(500);
    let old = (world.leader().unwrap() + 1) % 3;
    world.restart_as(old, Release::THIS);
    world.pass(500);
    let leader = world.leader().unwrap();
    let record = encode_command(&MetadataCommand::Rehearse).unwrap();
    world.machines[leader]
        .node
        .as_mut()
        .unwrap()
        .append_unchecked(record);
    world.machines[old].may_exit = true;
    world.give(leader, Input::Timeout);
    world.expect_exit(old, "record kind 41 version 1 is not known");
    assert!(world.is_refused_at_start(old));
    world.restart_as(old, Release::REHEARSAL);
}

#[test]
fn a_snapshot_of_a_higher_level_is_refused_and_serves_the_next_release() {
    let mut world = World::upgraded(5);
    assert!(world.raise(0));
    (0..40).for_each(|_| drop(world.change(0).unwrap()));
    let files = world.machines[1].disk.read();
    let snapshot = raft_host::Snapshot::decode(&files.snapshots.last().unwrap().1).unwrap();
    let error = crate::directory::load_image_as(Release::THIS, &snapshot).unwrap_err();
    assert!(error.to_string().contains("too old"), "{error}");
    assert!(world.is_refused_at_start(1));
    world.restart_as(1, Release::REHEARSAL);
}

#[test]
fn only_a_new_cluster_starts_at_the_highest_level() {
    let mut world = World::alone(6);
    world.restart_as(0, Release::REHEARSAL);
    assert_eq!(world.node(0).image().level(), NEWEST_LEVEL);
    world.oracle = None;
    world.machines[0].disk.files.clear();
    let first = crate::found(model::ids::BrokerId::new(1), super::world::CLUSTER);
    world.machines[0].disk.exec_all(&first);
    world.restart_as(0, Release::REHEARSAL);
    assert_eq!(world.node(0).image().level(), REHEARSAL_LEVEL);
}
