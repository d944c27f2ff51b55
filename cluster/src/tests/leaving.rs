//! Brokers that are decommissioned.
//!
//! Owns: the way out of the quorum, and the end of a removed process.
//! Never: copies a partition; the brokers 1 to 3 keep their replicas.
//! Invariants: as in the parent.
//! Source: docs/design/controller.md#duties.

use api::moves::Duty;
use broker::metadata::{MetadataCommand, MetadataResult, ReplicaCommand, Targets};
use model::ids::BrokerId;

use super::World;

impl World {
    /// Decommissions a broker through machine 1, and hands its replicas to another.
    pub(super) fn decommission(&mut self, broker: u32, heir: u32) {
        let (broker, heir) = (BrokerId::new(broker), BrokerId::new(heir));
        let each = self.node(1).image().replicas_on(broker).map(|(tp, state)| {
            let target = state
                .target()
                .map(|one| if one == broker { heir } else { one });
            (tp, Some(target.collect()))
        });
        let targets = Targets {
            each: each.collect(),
            ..Targets::default()
        };
        let command = ReplicaCommand::SetDuty(broker, Duty::Leaving, targets);
        let result = self.call(1, MetadataCommand::Replica(command));
        assert_eq!(result, Ok(MetadataResult::Each(vec![Ok(())])));
    }

    /// Five voters, of which the last two have no replica.
    pub(super) fn of_five(seed: u64) -> Self {
        let mut world = Self::of(seed, 3);
        world.pass(2_000);
        world.join(0, None);
        world.join(0, None);
        world.within(1_000, |world| world.voters(0).len() == 5);
        world
    }
}

#[test]
fn a_removed_voter_exits_and_cannot_return_and_its_id_is_free_again() {
    let mut world = World::of_five(1);
    world.decommission(5, 4);
    world.expect_exit(4, "decommissioned");
    assert_eq!(world.voters(0), [1, 2, 3]);
    world.start(4);
    world.expect_exit(4, "decommissioned");
    world.join(1, None);
    world.within(1_000, |world| world.voters(0) == [1, 2, 3, 4, 5]);
}

#[test]
fn a_quorum_that_shrinks_keeps_the_voters_that_run() {
    let mut world = World::of_five(2);
    world.kill(2);
    world.kill(4);
    world.pass(500);
    world.decommission(5, 4);
    world.within(2_000, |world| {
        world.node(0).image().broker(BrokerId::new(5)).is_none()
    });
    assert_eq!(world.voters(0), [1, 2, 4]);
    world.start(4);
    world.expect_exit(4, "decommissioned");
}

#[test]
fn a_leaving_leader_hands_over_before_it_gives_up_its_vote() {
    for seed in 0..10 {
        let mut world = World::of(seed, 3);
        world.pass(2_000);
        world.join(0, None);
        world.decommission(1, 4);
        world.within(300, |world| {
            world
                .leader()
                .is_some_and(|at| !world.node(at).raft().configuration().is_voter(2))
        });
        assert_eq!(world.voters(world.leader().unwrap()), [2, 3, 4]);
        world.change(0).unwrap();
    }
}
