//! The cluster simulator itself. `scripts/test` runs its seeds in an optimised build.

use sim::swarm::{Detail, Plan, Rare, simulate};

#[test]
fn a_cluster_outlives_its_leader_and_tracing_does_not_change_the_run() {
    let plan = "+500 Kill Leader 500".parse().unwrap();
    let silent = simulate(1, &plan, Detail::Silent);
    assert_eq!(silent.finding, None);
    assert!(silent.records > 0, "{silent:?}");
    assert!(silent.reached.contains(&Rare::Elected), "{silent:?}");
    let mut traced = simulate(1, &plan, Detail::Frames);
    assert!(
        traced
            .lines
            .drain(..)
            .any(|line| line.contains("FAULT Kill"))
    );
    assert_eq!(traced, silent);
}

#[test]
fn a_printed_plan_parses_to_the_same_plan() {
    for plan in (0..500).map(Plan::of) {
        assert_eq!(plan.to_string().parse(), Ok(plan));
    }
}

#[test]
fn a_malformed_step_is_refused_with_the_valid_forms() {
    for (text, hint) in [
        ("Kill", "Elected+5 Kill Actor 300"),
        ("+1 Kill Any soon", "is not a step"),
        ("+1 Burn Any 1", "PowerCut"),
    ] {
        let error = text.parse::<Plan>().unwrap_err();
        assert!(error.contains(hint), "{error}");
    }
}
