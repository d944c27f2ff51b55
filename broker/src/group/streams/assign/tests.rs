//! Balance and stickiness of the task assignor.
//!
//! Owns: examples, and properties over random groups.
//! Never: part of the product.
//! Invariants: no clocks, no sleeps, no ports.
//! Source: KIP-1071.

use model::prng::Prng;

use super::*;
use crate::group::tests::streams::{shown, task, tasks};

fn demand([stateful, stateless, standbys]: [u32; 3]) -> Demand {
    Demand {
        stateful: (0..stateful).map(|at| task("0", at)).collect(),
        stateless: (0..stateless).map(|at| task("1", at)).collect(),
        standbys: standbys as usize,
    }
}

/// Members are (process, last target).
fn run(demand: &Demand, members: &[(&str, Tasks)]) -> Vec<Tasks> {
    let offsets = &TaskOffsets::new();
    let candidates = members.iter().map(|(process, target)| Candidate {
        process,
        target,
        offsets,
    });
    assign(demand, &candidates.collect::<Vec<_>>())
}

fn check<const N: usize>(sizes: [u32; 3], members: [(&str, &str); N], expected: [&str; N]) {
    let members = members.map(|(process, target)| (process, tasks(target)));
    let targets = run(&demand(sizes), &members);
    assert_eq!(targets.iter().map(shown).collect::<Vec<_>>(), expected);
}

#[test]
fn a_new_member_gets_its_share_of_stateful_and_stateless_tasks() {
    check(
        [2, 2, 0],
        [("p", "0_0 0_1 1_0 1_1"), ("q", "")],
        ["0_0 1_0", "0_1 1_1"],
    );
}

#[test]
fn a_task_whose_member_is_gone_goes_to_its_standby() {
    check(
        [3, 0, 1],
        [("p", "0_0 0_1s"), ("q", "0_1 0_2s")],
        ["0_0 0_1s 0_2s", "0_0s 0_1 0_2"],
    );
}

#[test]
fn fewer_tasks_than_threads_are_spread_over_the_processes() {
    check(
        [2, 0, 0],
        [("p", "0_0"), ("p", "0_1"), ("q", ""), ("q", "")],
        ["0_0", "", "0_1", ""],
    );
}

/// KAFKA-20719: after a restart of all instances only their disks know where the state is.
#[test]
fn after_a_cold_start_a_task_goes_to_the_newest_state() {
    let target = &Tasks::new();
    let disks = [[5, 90], [80, 7]]
        .map(|[first, second]| TaskOffsets::from([(task("0", 0), first), (task("0", 1), second)]));
    let candidates = [("p", &disks[0]), ("q", &disks[1])].map(|(process, offsets)| Candidate {
        process,
        target,
        offsets,
    });
    assert_eq!(
        assign(&demand([2, 0, 0]), &candidates),
        ["0_1", "0_0"].map(tasks)
    );
}

#[test]
fn every_assignment_is_whole_balanced_and_stays_when_nothing_changes() {
    for seed in 0..200 {
        let mut prng = Prng::new(seed);
        let demand = demand([20, 12, 3].map(|bound| u32::try_from(prng.below(bound)).unwrap()));
        let mut pick = |bound: usize| usize::try_from(prng.below(bound as u64)).unwrap();
        let mut members = Vec::new();
        for _ in 0..14 {
            if members.len() > 1 && pick(4) == 0 {
                members.remove(pick(members.len()));
            } else {
                members.push((["p", "q", "r", "s"][pick(4)], Tasks::new()));
            }
            let targets = run(&demand, &members);
            for (member, target) in members.iter_mut().zip(&targets) {
                member.1.clone_from(target);
            }
            judge(&demand, &members, seed);
            assert_eq!(run(&demand, &members), targets, "seed {seed}");
        }
    }
}

fn judge(demand: &Demand, members: &[(&str, Tasks)], seed: u64) {
    let processes: BTreeSet<_> = members.iter().map(|(process, _)| process).collect();
    let mut actives = vec![0; members.len()];
    let standbys = demand.standbys.min(processes.len() - 1);
    for (tasks, standbys) in [(&demand.stateful, standbys), (&demand.stateless, 0)] {
        for task in tasks {
            let [active, standby] = [Role::Active, Role::Standby].map(|role| {
                let has = |at: &usize| members[*at].1.contains(&(task.clone(), role));
                (0..members.len()).filter(has).collect::<Vec<_>>()
            });
            let homes = active.iter().chain(&standby).map(|at| members[*at].0);
            let found = (
                active.len(),
                standby.len(),
                homes.collect::<BTreeSet<_>>().len(),
            );
            assert_eq!(found, (1, standbys, 1 + standbys), "seed {seed}");
            actives[active[0]] += 1;
        }
        let spread = actives.iter().max().unwrap() - actives.iter().min().unwrap();
        assert!(spread <= 1, "seed {seed}: {actives:?}");
    }
}
