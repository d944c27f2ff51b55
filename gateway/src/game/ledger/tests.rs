//! Ledgers whose clocks differ, fed by hand.

use api::Problem;

use super::{Kind, LEAD_MS, Ledger, Plan, RECOVERY_MS_MAX, RESERVED_MS, RUNS_MAX, Stage, Times};

/// The clock of the second broker is this far ahead.
const AHEAD: i64 = 1_000_000;

fn plan(number: i64) -> Plan {
    Plan {
        id: (number, 1),
        by: "User:anna".to_owned(),
        address: [127, 0, 0, 1].into(),
        kind: Kind::Kill,
        broker: 2,
        peer: None,
        seconds: 10,
        delay_ms: None,
    }
}

fn armed(until: i64) -> Ledger {
    let mut ledger = Ledger::default();
    ledger.arm((500, 1), String::new(), Some(until));
    ledger
}

fn code<T: std::fmt::Debug>(result: Result<T, Problem>) -> &'static str {
    result.unwrap_err().kind.code
}

#[test]
fn arming_is_off_at_first_and_expires_everywhere_however_often_it_is_shared() {
    let (first, mut second) = (armed(1_000), Ledger::default());
    assert_eq!(code(second.check(AHEAD)), "RMQ-7080");
    let old = first.news(0);
    second.merge(AHEAD, old.clone());
    second.merge(AHEAD + 900, old);
    second.check(AHEAD + 999).unwrap();
    assert_eq!(code(second.check(AHEAD + 1_000)), "RMQ-7080");
}

#[test]
fn disarming_wins_although_its_wall_clock_is_behind() {
    let (mut first, mut second) = (armed(1_000), Ledger::default());
    second.merge(AHEAD, first.news(0));
    second.arm((7, 2), String::new(), None);
    second.merge(AHEAD, first.news(0));
    first.merge(0, second.news(AHEAD));
    assert!(first.is_disarmed() && second.is_disarmed());
}

#[test]
fn reservation_keeps_others_out_and_lapses_without_its_asker() {
    let mut ledger = armed(AHEAD);
    ledger.reserve(0, plan(1)).unwrap();
    assert_eq!(ledger.release(plan(2).id), None);
    assert_eq!(code(ledger.reserve(RESERVED_MS - 1, plan(2))), "RMQ-7081");
    ledger.reserve(RESERVED_MS, plan(2)).unwrap();
    assert_eq!(code(ledger.begin(RESERVED_MS, plan(1).id)), "RMQ-7081");
    assert_eq!(
        code(ledger.begin(2 * RESERVED_MS - 1, plan(2).id)),
        "RMQ-7081"
    );
    assert_eq!(ledger.runs(), []);
}

#[test]
fn fault_blocks_the_next_until_its_recovery_or_the_end_of_the_wait() {
    let (mut target, mut witness) = (armed(AHEAD), armed(2 * AHEAD));
    target.reserve(0, plan(1)).unwrap();
    witness.reserve(AHEAD, plan(1)).unwrap();
    target.begin(0, plan(1).id).unwrap();
    assert_eq!(witness.merge(AHEAD, target.news(0)), Some(plan(1)));
    assert_eq!(witness.merge(AHEAD, target.news(0)), None);
    let end = AHEAD + i64::from(LEAD_MS) + 10_000;
    let stages = [end - 1, end, end + RECOVERY_MS_MAX].map(|now| witness.runs()[0].stage(now));
    assert_eq!(
        stages,
        [Stage::Running, Stage::Recovering, Stage::NotRecovered]
    );
    assert_eq!(code(witness.check(end)), "RMQ-7081");
    witness.check(end + RECOVERY_MS_MAX).unwrap();

    let seen = |detected, recovered| Times {
        detected,
        recovered,
        ..Times::default()
    };
    witness.note(plan(1).id, seen(Some(30), Some(11_000)));
    target.note(plan(1).id, seen(Some(20), None));
    target.merge(12_000, witness.news(AHEAD + 12_000));
    assert_eq!(target.runs()[0].times, seen(Some(20), Some(11_000)));
    target.check(12_000).unwrap();
}

#[test]
fn only_the_newest_faults_are_kept() {
    let mut ledger = armed(i64::MAX);
    for number in 0..100 {
        ledger.reserve(number * AHEAD, plan(number)).unwrap();
        ledger.begin(number * AHEAD, plan(number).id).unwrap();
    }
    assert_eq!(
        (ledger.runs().len(), &ledger.runs()[RUNS_MAX - 1].plan),
        (RUNS_MAX, &plan(99))
    );
}
