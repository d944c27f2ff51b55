//! Seeds that every commit runs: crashes at random moments, power lost, nothing acknowledged lost.

use std::time::Duration;

use api::quota::Rate;
use sim::{Honesty, Scenario};

/// Seeds of one test run.
const SEEDS: u64 = 16;

#[test]
fn nothing_acknowledged_is_lost_over_crashes_of_the_whole_broker() {
    let (mut acknowledged, mut commits, mut transactions) = (0, 0, 0);
    for seed in 0..SEEDS {
        let outcome = Scenario::new(0x5eed_0000 + seed).run();
        let outcome = outcome.unwrap_or_else(|failure| panic!("{failure}"));
        acknowledged += outcome.acknowledged;
        commits += outcome.commits;
        transactions += outcome.transactions;
    }
    assert!(
        transactions > 10 * SEEDS,
        "the runs do real work: {transactions} transactions"
    );
    assert!(
        commits > 10 * SEEDS,
        "the runs do real work: {commits} commits"
    );
    assert!(
        acknowledged > 10 * SEEDS,
        "the runs do real work: {acknowledged} records"
    );
}

#[test]
fn one_core_and_three_cores_hold_as_well() {
    for cores in [1, 3] {
        let scenario = Scenario {
            cores,
            ..Scenario::new(77 + u64::from(cores))
        };
        scenario.run().unwrap_or_else(|failure| panic!("{failure}"));
    }
}

#[test]
fn a_long_quiet_run_rolls_journals_and_reads_back_everything() {
    let scenario = Scenario {
        crashes: 1,
        between: Duration::from_secs(2),
        ..Scenario::new(99)
    };
    let outcome = scenario.run().unwrap_or_else(|failure| panic!("{failure}"));
    assert!(outcome.acknowledged > 1_000, "{outcome:?}");
}

#[test]
fn groups_transactions_and_last_values_outlive_crashes_during_compaction() {
    for seed in 0..3 {
        let scenario = Scenario {
            crashes: 3,
            producers: 1,
            members: 3,
            between: Duration::from_millis(1_500),
            ..Scenario::new(0xc0_ffee + seed)
        };
        let outcome = scenario.run().unwrap_or_else(|failure| panic!("{failure}"));
        assert!(outcome.compactions > 0, "{outcome:?}");
        assert!(outcome.removed > 0, "{outcome:?}");
        assert!(outcome.reassignments > 20, "{outcome:?}");
    }
}

#[test]
fn crashes_in_rebalances_drop_no_member_and_give_no_partition_two_readers() {
    for seed in 0..2 {
        let scenario = Scenario {
            members: 4,
            producers: 0,
            groups: 0,
            transactors: 0,
            crashes: 15,
            ..Scenario::new(0x7ea_0000 + seed)
        };
        let outcome = scenario.run().unwrap_or_else(|failure| panic!("{failure}"));
        assert!(outcome.reassignments > 10, "{outcome:?}");
    }
}

#[test]
fn clients_that_wait_for_their_quota_write_less_and_lose_nothing() {
    let limited = |rate| Scenario {
        cores: 3,
        groups: 1,
        transactors: 0,
        crashes: 1,
        between: Duration::from_millis(150),
        rate,
        // Its records would use the quota and not be counted below.
        has_table: false,
        ..Scenario::new(0x90_07a5)
    };
    let run = |scenario: Scenario| scenario.run().unwrap_or_else(|failure| panic!("{failure}"));
    let free = run(limited(None));
    let held = run(limited(Rate::new(3_000.0)));
    assert!(held.acknowledged > 100, "{held:?}");
    assert!(
        held.acknowledged * 2 < free.acknowledged,
        "{held:?} {free:?}"
    );
}

/// Proves that the runs above can fail. This disk loses writes that it reported durable, and nearly
/// every run must notice.
#[test]
fn a_disk_that_forgets_what_it_reported_durable_is_found_out() {
    let runs = (0..SEEDS).map(|seed| Scenario {
        disk: Honesty::Lying,
        ..Scenario::new(0x11e5_0000 + seed)
    });
    let found: Vec<String> = runs.filter_map(|run| run.run().err()).collect();
    assert!(
        found.len() as u64 * 4 >= SEEDS * 3,
        "only {} of {SEEDS} lies were noticed: {found:#?}",
        found.len()
    );
}

#[test]
fn the_same_seed_gives_the_same_run() {
    for seed in 0..4 {
        let first = Scenario::new(seed).run();
        assert_eq!(first, Scenario::new(seed).run(), "seed {seed}");
    }
}
