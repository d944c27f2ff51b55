//! Tests of instructions.
//!
//! Owns: durations, times and cron.
//! Never: reads a clock.
//! Invariants: none.
//! Source: docs/design/delays.md#headers.

use proptest::prelude::*;

use super::*;
use crate::batch::{BatchBuilder, NewRecord, Records};

fn parse(headers: &[(&str, &str)]) -> Result<Instructions, WrongHeader> {
    let headers: Vec<_> = headers
        .iter()
        .map(|(name, value)| (name.as_bytes(), Some(value.as_bytes())))
        .collect();
    let mut builder = BatchBuilder::new(0);
    let record = NewRecord {
        headers: &headers,
        ..NewRecord::default()
    };
    builder.push(&record).unwrap();
    let (batch, mut scratch) = (builder.build(), Vec::new());
    let info = BatchInfo::parse(&batch).unwrap();
    let mut records = Records::open(&batch, &info, &mut scratch).unwrap();
    Instructions::parse(records.next().unwrap().unwrap().headers)
}

fn at(text: &str) -> i64 {
    date_ms(text).unwrap()
}

#[test]
fn the_later_of_delay_and_time_counts_and_the_past_waits_for_nothing() {
    let wait = |headers| parse(headers).unwrap().wait(1_000);
    assert_eq!(wait(&[(DELAY, "30s")]), Some(Wait::Until(31_000)));
    assert_eq!(
        wait(&[(DELAY, "9"), (DELAY, "5")]),
        Some(Wait::Until(1_005))
    );
    let both = [(DELAY, "1s"), (DELIVER_AT, "5000")];
    assert_eq!(wait(&both), Some(Wait::Until(5_000)));
    assert_eq!(wait(&[(DELAY, "0")]), None);
    assert_eq!(wait(&[(DELIVER_AT, "1000"), ("rmq-other", "?")]), None);
}

#[test]
fn the_earlier_expiry_counts() {
    let both = parse(&[(TTL, "10s"), (EXPIRE_AT, "15000")]).unwrap();
    let expiries = [1_000, 9_000, -1].map(|timestamp| both.expiry(timestamp));
    assert_eq!(expiries, [Some(11_000), Some(15_000), Some(15_000)]);
    assert_eq!(parse(&[]).unwrap().expiry(1), None);
}

#[test]
fn times_follow_rfc_3339_with_their_zone() {
    let nine = at("2030-01-31T09:00");
    assert_eq!(time_ms("2030-01-31T09:00:00Z"), Some(nine));
    assert_eq!(time_ms("2030-01-31 11:00:00.25+02:00"), Some(nine + 250));
    assert_eq!(time_ms("2030-01-31t03:30:00.000001-05:30"), Some(nine + 1));
}

#[test]
fn a_wrong_value_is_named_with_its_fix() {
    let wrong = [
        (
            DELAY,
            &["", "-5", "+5", "1.5s", "5 s", "99999999999999999d"][..],
        ),
        (DELIVER_AT, &["2030-01-31T09:00:00", "2030-02-30T09:00:00Z"]),
        (EXPIRE_AT, &["soon", "2030-01-31T09:00:00.Z", "9é"]),
        (SCHEDULE, &["@every 1ms", "* * * *", "60 * * * *"]),
        (SCHEDULE, &["*/0 * * * *", "0 0 30 2 *", "5-1 * * * *"]),
    ];
    for (header, values) in wrong {
        for value in values {
            let error = parse(&[(header, value)]).unwrap_err();
            assert_eq!(error.header, header, "{value}");
            assert!(error.to_string().contains("; fix: "));
        }
    }
}

#[test]
fn cron_finds_its_next_minute() {
    let cases = [
        ("0 9 * * 1-5", "2027-01-01T09:00", "2027-01-04T09:00"),
        ("+02:00 0 9 * * *", "2027-01-01T06:59", "2027-01-01T07:00"),
        ("*/20 * * * *", "2027-01-01T23:41", "2027-01-02T00:00"),
        ("0 0 29 FEB *", "2096-03-01T00:00", "2104-02-29T00:00"),
        ("0 0 29 2 */7", "2088-02-29T00:00", "2128-02-29T00:00"),
        ("0 0 31 * *", "2027-01-31T00:00", "2027-03-31T00:00"),
        ("0 0 1 * *", "2027-12-31T23:59", "2028-01-01T00:00"),
        ("0 0 13 * fri", "2027-01-08T00:00", "2027-01-13T00:00"),
        ("30 4 * * 7", "2027-01-01T00:00", "2027-01-03T04:30"),
    ];
    for (line, after, next) in cases {
        let schedule = Schedule::parse(line).unwrap();
        assert_eq!(schedule.next(0, at(after)), at(next), "{line}");
    }
}

proptest! {
    #[test]
    fn counting_occurrences_agrees_with_stepping_through_them(
        line in prop::sample::select(vec!["@every 7h", "*/17 3,22 * * *", "-05:30 5 0 1,15 * mon"]),
        arrival in 0..2_000_000_000_i64,
        after in 0..2_000_000_000_i64,
        span in 0..2_000_000_000_i64,
    ) {
        let schedule = Schedule::parse(line).unwrap();
        let step = |at: &i64| Some(schedule.next(arrival, *at));
        let all = std::iter::successors(step(&after), step);
        let all: Vec<i64> = all.take_while(|at| *at <= after + span).collect();
        let expected = all.last().map(|last| Occurrences { count: all.len() as u64, last_ms: *last });
        prop_assert_eq!(schedule.between(arrival, after, after + span), expected);
    }
}
