//! Tests of quota accounting, on one core and on several.
//!
//! Owns: a handful of cores that pass each other's reports on.
//! Never: reads a clock.
//! Invariants: every amount is chosen so that the result is exact.
//! Source: ADR-0020.

use api::quota::{QuotaEntity, Rate, Whom};

use super::*;
use crate::metadata::QuotaSetting;

const MIB: f64 = 1_048_576.0;

fn at(milliseconds: u64) -> Instant {
    Instant::from_nanos(1_000_000_000_000 + milliseconds * 1_000_000)
}

fn table(quota: Quota, rate: f64) -> QuotaTable {
    let mut table = QuotaTable::default();
    let entity = match quota {
        Quota::Connections => QuotaEntity::Address(Whom::Others),
        _ => QuotaEntity::ClientId(Whom::Others),
    };
    let values = vec![(quota, Rate::new(rate))];
    table.set(&QuotaSetting { entity, values }).unwrap();
    table
}

fn account(quota: Quota, rate: f64, client_id: &str) -> Account {
    Account {
        quota,
        holder: Holder::ClientId(client_id.to_owned()),
        rate: Rate::new(rate).unwrap(),
    }
}

fn alone(quota: Quota, rate: f64) -> Ledger {
    Ledger::new(ShardId::new(0), 1, table(quota, rate))
}

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

#[test]
fn a_quiet_client_may_use_ten_seconds_of_its_quota_at_once() {
    let ledger = alone(Quota::Produced, MIB);
    let etl = account(Quota::Produced, MIB, "etl");
    assert_eq!(ledger.charge(at(0), &etl, 10.0 * MIB), Duration::ZERO);
    assert_eq!(ledger.charge(at(0), &etl, MIB), ms(1_000));
    assert_eq!(ledger.debt(at(250), &etl), ms(750));
    assert_eq!(ledger.debt(at(1_000), &etl), Duration::ZERO);
    assert_eq!(ledger.charge(at(1_500), &etl, MIB), ms(500));
    let web = account(Quota::Produced, MIB, "web");
    assert_eq!(ledger.charge(at(0), &web, MIB), Duration::ZERO, "another");
}

#[test]
fn time_is_charged_in_percent_of_a_core_and_makes_nobody_wait_for_more_than_a_second() {
    let ledger = alone(Quota::Work, 50.0);
    let etl = account(Quota::Work, 50.0, "etl");
    assert_eq!(ledger.charge(at(0), &etl, 5.0), Duration::ZERO);
    assert_eq!(ledger.charge(at(0), &etl, 0.25), ms(500));
    assert_eq!(ledger.charge(at(0), &etl, 10.0), ms(1_000));
}

#[test]
fn a_limit_that_changes_keeps_the_debt_and_what_was_saved_up() {
    let ledger = alone(Quota::Produced, 100.0);
    let slow = account(Quota::Produced, 100.0, "etl");
    let fast = account(Quota::Produced, 1_000.0, "etl");
    ledger.charge(at(0), &slow, 1_500.0);
    assert_eq!(ledger.debt(at(0), &slow), ms(5_000));
    assert_eq!(ledger.debt(at(0), &fast), ms(500));
    assert_eq!(ledger.charge(at(600_000), &slow, 0.0), Duration::ZERO);
    assert_eq!(ledger.charge(at(600_000), &fast, 10_000.0), Duration::ZERO);
    assert_eq!(ledger.charge(at(600_000), &fast, 1.0), ms(1));
}

#[test]
fn connections_over_the_quota_are_turned_away_and_not_charged() {
    let ledger = alone(Quota::Connections, 2.0);
    let address = "10.0.0.7".parse().unwrap();
    for _ in 0..20 {
        assert_eq!(ledger.admit(at(0), address), Duration::ZERO);
    }
    for _ in 0..5 {
        assert_eq!(ledger.admit(at(0), address), ms(500));
    }
    assert_eq!(ledger.admit(at(500), address), Duration::ZERO);
    let mapped = "::ffff:10.0.0.7".parse().unwrap();
    assert_eq!(ledger.admit(at(500), mapped), ms(500), "the same address");
    assert_eq!(ledger.admit(at(0), "10.0.0.8".parse().unwrap()), ms(0));
}

#[test]
fn a_ledger_without_quotas_says_so_and_has_nothing_to_do() {
    let ledger = Ledger::new(ShardId::new(0), 4, QuotaTable::default());
    assert_eq!(ledger.edition(), 0);
    assert_eq!(ledger.poll_timeout(), None);
    ledger.replace(table(Quota::Produced, 1.0));
    let first = ledger.edition();
    assert!(first > 0 && !ledger.charges_work());
    ledger.replace(table(Quota::Work, 1.0));
    assert!(ledger.edition() > first && ledger.charges_work());
    ledger.replace(QuotaTable::default());
    assert_eq!(ledger.edition(), 0);
    assert!(!ledger.charges_work());
}

#[test]
fn accounts_at_rest_make_room_for_others() {
    let ledger = alone(Quota::Produced, 100.0);
    let charge = |now, client: usize, amount| {
        let account = account(Quota::Produced, 100.0, &client.to_string());
        ledger.charge(now, &account, amount)
    };
    for client in 0..ACCOUNTS_MAX {
        charge(at(0), client, 100.0);
    }
    let count = || ledger.books.borrow().accounts.len();
    // No account is idle, so a new client is charged but not tracked.
    assert_eq!(charge(at(0), ACCOUNTS_MAX, 1_100.0), ms(1_000));
    assert_eq!(charge(at(0), ACCOUNTS_MAX, 1_100.0), ms(1_000));
    assert_eq!(count(), ACCOUNTS_MAX);
    charge(at(2_000), ACCOUNTS_MAX, 1.0);
    assert_eq!(count(), 1);
}

/// Cores whose reports reach each other after a while.
struct Cores {
    ledgers: Vec<Ledger>,
    now: u64,
}

impl Cores {
    fn new(count: u16, quota: Quota, rate: f64) -> Self {
        let ledger = |shard| Ledger::new(ShardId::new(shard), count, table(quota, rate));
        Self {
            ledgers: (0..count).map(ledger).collect(),
            now: 0,
        }
    }

    /// Carries every report that is due to its keeper, and the answers back.
    fn exchange(&self) {
        for ledger in &self.ledgers {
            while let Some(command) = ledger.poll_report(at(self.now)) {
                let QuotaCommand::Report { keeper, charges } = command else {
                    panic!("{command:?}")
                };
                let left = self.ledgers[usize::from(keeper.get())].keep(at(self.now), &charges);
                ledger.learn(at(self.now), keeper, &left);
            }
        }
    }
}

#[test]
fn a_charge_on_one_core_is_known_to_the_keeper_and_then_to_the_others() {
    let cores = Cores::new(3, Quota::Produced, 100.0);
    let etl = account(Quota::Produced, 100.0, "etl");
    let keeper = keeper_of(&etl, 3);
    let (one, other) = ((keeper + 1) % 3, (keeper + 2) % 3);
    assert_eq!(cores.ledgers[one].charge(at(0), &etl, 1_500.0), ms(5_000));
    assert_eq!(cores.ledgers[keeper].debt(at(0), &etl), Duration::ZERO);
    cores.exchange();
    assert_eq!(cores.ledgers[keeper].debt(at(0), &etl), ms(5_000));
    assert_eq!(cores.ledgers[one].debt(at(0), &etl), ms(5_000));
    // It has not reported yet; its first charge fetches the real balance.
    assert_eq!(
        cores.ledgers[other].charge(at(0), &etl, 100.0),
        Duration::ZERO
    );
    cores.exchange();
    assert_eq!(cores.ledgers[other].debt(at(0), &etl), ms(6_000));
}

#[test]
fn charges_made_while_a_report_is_on_its_way_are_neither_lost_nor_counted_twice() {
    let cores = Cores::new(2, Quota::Produced, 100.0);
    let etl = account(Quota::Produced, 100.0, "etl");
    let keeper = keeper_of(&etl, 2);
    let (keeper, other) = (&cores.ledgers[keeper], &cores.ledgers[1 - keeper]);
    other.charge(at(0), &etl, 1_000.0);
    let report = other.poll_report(at(0)).unwrap();
    other.charge(at(0), &etl, 100.0);
    assert!(other.poll_report(at(50)).is_none(), "one at a time");
    let QuotaCommand::Report {
        keeper: shard,
        charges,
    } = report
    else {
        panic!("{report:?}")
    };
    let left = keeper.keep(at(0), &charges);
    other.learn(at(0), shard, &left);
    assert_eq!(other.debt(at(0), &etl), ms(1_000));
    assert_eq!(other.poll_timeout(), Some(at(10)));
    assert!(other.poll_report(at(9)).is_none());
    assert!(other.poll_report(at(10)).is_some());
    assert_eq!(other.poll_timeout(), None);
}

/// Connections on all cores that send as soon as they have waited as long as they were told.
fn bytes_sent(cores: &mut Cores, connections: usize, seconds: u64) -> f64 {
    // Small enough that the debts at the start and the end are negligible.
    const REQUEST: f64 = 16_384.0;
    let etl = account(Quota::Produced, MIB, "etl");
    let mut free_at = vec![0; connections];
    let mut sent = 0.0;
    let end = cores.now + seconds * 1_000;
    while cores.now < end {
        for (connection, free_at) in free_at.iter_mut().enumerate() {
            if *free_at <= cores.now {
                let core = connection % cores.ledgers.len();
                let wait = cores.ledgers[core].charge(at(cores.now), &etl, REQUEST);
                let wait = u64::try_from(wait.as_millis()).unwrap();
                *free_at = cores.now + wait.max(1);
                sent += REQUEST;
            }
        }
        cores.exchange();
        cores.now += 1;
    }
    sent
}

#[test]
fn all_cores_together_hold_the_rate_however_many_there_are() {
    for (count, connections) in [(1, 1), (2, 2), (4, 16), (8, 64), (16, 16)] {
        let mut cores = Cores::new(count, Quota::Produced, MIB);
        // This uses up the initial credit.
        bytes_sent(&mut cores, connections, 30);
        let rate = bytes_sent(&mut cores, connections, 60) / 60.0 / MIB;
        assert!((0.95..=1.05).contains(&rate), "{count} cores: {rate}");
    }
}
