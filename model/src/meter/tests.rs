//! Tests of cells and summaries.
//!
//! Owns: steps of durations, names of metrics.
//! Never: part of the product.
//! Invariants: no clocks, no threads.
//! Source: docs/design/gateway.md#meters, docs/design/gateway.md#metrics.

use std::collections::BTreeSet;
use std::time::Duration;

use super::*;

fn summary_of(times: impl IntoIterator<Item = Duration>) -> Summary {
    let durations = Durations::default();
    times.into_iter().for_each(|time| durations.record(time));
    let mut summary = Summary::default();
    summary.add(&durations);
    summary
}

#[test]
fn a_quantile_is_at_most_two_percent_above_the_value_it_stands_for() {
    for shift in 4..36 {
        for part in [0_u64, 1, 7, 13] {
            let nanos = (1_u64 << shift) + (part << shift >> 4);
            let time = Duration::from_nanos(nanos);
            let found = summary_of([time]).quantile(0.5).unwrap();
            let above = found.checked_sub(time).unwrap();
            // Below a microsecond the buckets are 16 ns wide.
            let allowed = (time / 50).max(Duration::from_nanos(16));
            assert!(above <= allowed, "{time:?} is shown as {found:?}");
        }
    }
}

#[test]
fn longer_than_the_last_step_counts_as_the_last_step() {
    let summary = summary_of([Duration::from_hours(1), Duration::MAX]);
    assert_eq!(summary.count(), 2);
    assert!(summary.quantile(1.0).unwrap() > Duration::from_mins(1));
}

#[test]
fn quantiles_rank_among_all_values_and_an_empty_summary_has_none() {
    let summary = summary_of((1..=1_000).map(Duration::from_micros));
    let near = |share: f64, micros: u64| {
        let found = summary.quantile(share).unwrap();
        let wanted = Duration::from_micros(micros);
        assert!(
            found >= wanted && found <= wanted + wanted / 50,
            "{share}: {found:?}"
        );
    };
    near(0.5, 500);
    near(0.99, 990);
    near(1.0, 1_000);
    assert_eq!(summary.sum(), Duration::from_micros(500_500));
    assert_eq!(Summary::default().quantile(0.5), None);
}

#[test]
fn counts_up_to_a_limit_rise_to_all() {
    let summary = summary_of((1..=100).map(Duration::from_millis));
    assert_eq!(summary.count_upto(Duration::from_micros(500)), 0);
    let half = summary.count_upto(Duration::from_millis(50));
    assert!((49..=50).contains(&half), "{half}");
    assert_eq!(summary.count_upto(Duration::from_secs(1)), 100);
}

#[test]
fn what_came_since_an_earlier_summary_is_their_difference() {
    let durations = Durations::default();
    durations.record(Duration::from_millis(1));
    let mut before = Summary::default();
    before.add(&durations);
    durations.record(Duration::from_millis(8));
    let mut after = Summary::default();
    after.add(&durations);
    let since = after.since(&before);
    assert_eq!(since, summary_of([Duration::from_millis(8)]));
    assert_eq!(after.since(&Summary::default()), after);
}

#[test]
fn names_get_cells_of_their_own_when_their_first_value_comes() {
    let requests = ByName::<Counter>::default();
    requests.cell(1, "Fetch").unwrap().add(2);
    requests.cell(0, "Produce").unwrap().add(1);
    requests.cell(1, "Fetch").unwrap().add(3);
    assert!(requests.cell(NAMES_MAX, "Other").is_none());
    let mut seen = Vec::new();
    let [metric, ..] = table::PumpMeters::METRICS else {
        panic!("a layer has metrics")
    };
    requests.visit(metric, &mut |_, name, value| match value {
        Value::Number(number) => seen.push((name, number)),
        Value::Durations(_) => panic!("a counter"),
    });
    assert_eq!(seen, [(Some("Produce"), 1), (Some("Fetch"), 5)]);
}

#[test]
fn every_metric_is_named_once_and_as_scrapers_expect() {
    let mut names = BTreeSet::new();
    for metric in table::all() {
        let name = metric.name;
        assert!(names.insert(name), "{name} stands twice");
        assert!(
            name.starts_with("rapidmq_") || name.starts_with("process_"),
            "{name}"
        );
        let counts = name.ends_with("_total");
        let is_size = matches!(name, "rapidmq_disk_total_bytes");
        assert!(
            counts == (metric.kind == Kind::Counter) || is_size,
            "{name}"
        );
        match metric.unit {
            Unit::Seconds => assert!(name.contains("_seconds"), "{name}"),
            Unit::Bytes => assert!(name.contains("_bytes"), "{name}"),
            Unit::Count => {}
        }
        assert!(
            metric.about.ends_with('.'),
            "{name}: `{}` is no sentence",
            metric.about
        );
    }
}

#[test]
fn a_core_shows_each_of_its_metrics() {
    let core = table::CoreMeters::default();
    core.door
        .requests
        .cell(0, "Produce")
        .unwrap()
        .record(Duration::from_millis(1));
    core.door
        .count_wait((0, "producer_byte_rate"), Duration::from_millis(1));
    let shard = &core.shard;
    for logins in [&shard.logins, &shard.logins_failed, &shard.logins_throttled] {
        logins.cell(0, "PLAIN").unwrap().add(1);
    }
    core.shard.appended.add(7);
    let mut seen = BTreeSet::new();
    core.visit(&mut |metric, _, value| {
        if let (Value::Number(number), "rapidmq_appended_bytes_total") = (value, metric.name) {
            assert_eq!(number, 7);
        }
        seen.insert(metric.name);
    });
    let elsewhere = table::ProcessMeters::METRICS.iter().chain(table::surveys());
    let elsewhere: BTreeSet<&str> = elsewhere.map(|metric| metric.name).collect();
    let all: BTreeSet<&str> = table::all().map(|metric| metric.name).collect();
    let missing: BTreeSet<&str> = all.difference(&seen).copied().collect();
    assert_eq!(missing, elsewhere);
}
