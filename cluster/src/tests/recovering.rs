//! The loss of the quorum.
//!
//! Owns: plans, and the meeting of generations.
//! Never: has records; tests/blackbox/test_cluster_recover.py has.
//! Invariants: as in the parent.
//! Source: docs/recovery.md#the-plan.

use api::levels::Release;
use model::ids::BrokerId;

use super::World;
use super::world::CLUSTER;
use crate::recovery::{History, Offer, Plan};

impl World {
    fn stopped(seed: u64, brokers: usize) -> Self {
        let mut world = Self::of(seed, brokers);
        world.pass(2_000);
        (0..brokers).for_each(|at| world.kill(at));
        world
    }

    fn offer(&self, at: usize) -> Offer {
        let machine = &self.machines[at];
        let broker = BrokerId::new(machine.broker);
        let offer = Offer {
            cluster: [0; 16],
            broker,
            disk: machine.disk_id,
            history: History::of(Release::THIS, &machine.disk.read(), (broker, CLUSTER)).ok(),
            logs: Vec::new(),
        };
        assert_eq!(Offer::decode(&offer.encode()).as_ref(), Ok(&offer));
        offer
    }

    fn plan(&self, survivors: &[usize]) -> Result<Plan, String> {
        let offers = survivors.iter().map(|at| self.offer(*at));
        Plan::of(Release::THIS, offers.collect()).map_err(|rejection| rejection.why)
    }

    fn carry_out(&mut self, plan: &Plan, at: usize) {
        let machine = &mut self.machines[at];
        machine.disk.files.clear();
        machine
            .disk
            .exec_all(&plan.files(BrokerId::new(machine.broker), CLUSTER));
    }

    fn serve(&mut self, machines: &[usize]) {
        machines.iter().for_each(|at| self.start(*at));
        self.within(5_000, |world| {
            machines.iter().all(|at| world.machines[*at].is_serving)
        });
    }
}

#[test]
fn the_newest_log_is_chosen_and_a_late_survivor_is_awaited_by_the_elections() {
    let mut world = World::of(1, 5);
    world.pass(2_000);
    world.kill(1);
    world.change(0).unwrap();
    world.pass(100);
    let logs = Vec::from_iter(world.node(0).image().partitions().map(|(tp, _)| tp));
    (0..5).for_each(|at| world.kill(at));
    assert_eq!(
        world.plan(&[1, 2]).unwrap().hash,
        world.plan(&[2, 1]).unwrap().hash
    );
    let offers = [1, 2].map(|at| Offer {
        logs: logs.clone(),
        ..world.offer(at)
    });
    let plan = Plan::of(Release::THIS, offers.into()).unwrap();
    assert_eq!(plan.source.get(), 3);
    [1, 2].into_iter().for_each(|at| world.carry_out(&plan, at));
    let leaders = |world: &World| {
        let partitions = world.node(2).image().partitions();
        partitions
            .filter(|(_, state)| state.leader.is_some())
            .count()
    };
    world.serve(&[2]);
    world.pass(30_000);
    assert_eq!(leaders(&world), 0);
    world.serve(&[1]);
    world.within(1_000, |world| leaders(world) == logs.len());
    world.join(1, None);
    world.within(2_000, |world| world.voters(2) == [2, 3, 1]);
}

#[test]
fn old_directories_that_form_a_majority_exit_and_harm_nobody() {
    let mut world = World::stopped(2, 3);
    let plan = world.plan(&[2]).unwrap();
    world.carry_out(&plan, 2);
    world.serve(&[2]);
    let new = world.join(2, None);
    assert_eq!(world.machines[new].broker, 1);
    for at in [0, 1] {
        world.machines[at].may_exit = true;
        world.start(at);
    }
    [0, 1]
        .into_iter()
        .for_each(|at| world.expect_exit(at, "was recovered"));
    world.change(new).unwrap();
    assert!(world.is_active(2, 1) && world.is_active(2, 3));
}

#[test]
fn survivors_of_two_plans_neither_mix_nor_expel_each_other() {
    let mut world = World::stopped(3, 3);
    world.oracle = None;
    for at in [1, 2] {
        let plan = world.plan(&[at]).unwrap();
        world.carry_out(&plan, at);
    }
    world.serve(&[1, 2]);
    world.pass(3_000);
    assert!(
        world.machines[2]
            .log
            .iter()
            .any(|line| line.contains("another plan"))
    );
    assert_eq!([1, 2].map(|at| world.voters(at)), [[2], [3]]);
}

#[test]
fn a_recovery_that_was_cut_off_is_finished_by_the_next_plan() {
    let mut world = World::stopped(4, 5);
    let first = world.plan(&[3, 4]).unwrap();
    world.carry_out(&first, 4);
    let second = world.plan(&[3, 4]).unwrap();
    assert_eq!((second.source.get(), second.generation()), (5, 2));
    let earlier = format!("plan={:08x} ", first.hash);
    assert!(second.repeats.as_ref().unwrap().starts_with(&earlier));
    [3, 4]
        .into_iter()
        .for_each(|at| world.carry_out(&second, at));
    world.serve(&[3, 4]);
}

#[test]
fn a_plan_is_refused_for_a_majority_a_stranger_and_a_broker_that_is_named_twice() {
    let mut world = World::stopped(5, 3);
    assert!(
        world
            .plan(&[0, 1])
            .unwrap_err()
            .contains("need no recovery")
    );
    assert!(world.plan(&[1, 1]).unwrap_err().contains("twice"));
    world.machines[1].disk.files.clear();
    assert!(
        world
            .plan(&[1])
            .unwrap_err()
            .contains("no survivor has a readable")
    );
    assert_eq!(world.plan(&[0, 1]).unwrap().removed, [BrokerId::new(3)]);
    world.machines[1].disk_id = [9; 16];
    assert!(
        world
            .plan(&[0, 1])
            .unwrap_err()
            .contains("does not know this directory")
    );
}
