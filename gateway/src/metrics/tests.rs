//! The text that scrapers read.
//!
//! Owns: merging over cores, both formats, the page of the documentation.
//! Never: part of the product.
//! Invariants: no clock is read.
//! Source: docs/design/gateway.md#metrics.

use std::time::Duration;

use model::meter::Unit;
use model::meter::table::{CoreMeters, ProcessMeters};

use super::text::shown;
use super::{Form, gather, reference, write};

fn page(cores: &[CoreMeters], form: Form) -> String {
    write(
        (&gather(cores, &ProcessMeters::default()), &[]),
        "0.1.0",
        Some("epoll"),
        form,
    )
}

fn two_cores() -> Vec<CoreMeters> {
    let cores = vec![CoreMeters::default(), CoreMeters::default()];
    for (core, micros) in cores.iter().zip([15, 30_000]) {
        let produce = core.door.requests.cell(0, "Produce").unwrap();
        produce.record(Duration::from_micros(micros));
        core.disk.writes.record(Duration::from_micros(micros));
        core.shard.appended.add(micros);
        core.pump.busy.add_time(Duration::from_micros(micros));
    }
    cores[1].store.free.set(5);
    cores
}

fn has(page: &str, line: &str) {
    assert!(
        page.lines().any(|own| own == line),
        "no `{line}` in\n{page}"
    );
}

#[test]
fn values_are_told_apart_by_core_where_the_table_says_so() {
    let page = page(&two_cores(), Form::Prometheus);
    has(&page, "rapidmq_appended_bytes_total{core=\"0\"} 15");
    has(&page, "rapidmq_appended_bytes_total{core=\"1\"} 30000");
    has(
        &page,
        "rapidmq_core_busy_seconds_total{core=\"0\"} 0.000015",
    );
    has(
        &page,
        "rapidmq_kafka_request_seconds_count{request=\"Produce\"} 2",
    );
    has(
        &page,
        "rapidmq_kafka_request_seconds_sum{request=\"Produce\"} 0.030015",
    );
    has(&page, "rapidmq_build_info{version=\"0.1.0\"} 1");
    has(&page, "rapidmq_io_driver_info{driver=\"epoll\"} 1");
}

#[test]
fn what_all_cores_share_is_said_once_and_only_if_it_is_known() {
    let page = page(&two_cores(), Form::Prometheus);
    has(&page, "rapidmq_disk_free_bytes 5");
    has(&page, "rapidmq_disk_level 0");
    assert!(!page.contains("rapidmq_disk_total_bytes"));
}

#[test]
fn buckets_rise_from_ten_microseconds_to_ten_seconds() {
    let page = page(&two_cores(), Form::Prometheus);
    let start = "rapidmq_kafka_request_seconds_bucket{request=\"Produce\",le=";
    let buckets: Vec<_> = page
        .lines()
        .filter_map(|line| line.strip_prefix(start))
        .collect();
    assert_eq!(buckets.len(), 20);
    assert_eq!(buckets[0], "\"1e-05\"} 0");
    assert_eq!(buckets[1], "\"2e-05\"} 1");
    assert_eq!(buckets[10], "\"0.02\"} 1");
    assert_eq!(buckets[11], "\"0.05\"} 2");
    assert_eq!(buckets[18..], ["\"10.0\"} 2", "\"+Inf\"} 2"]);
}

#[test]
fn openmetrics_names_counters_without_their_ending_and_has_an_end() {
    let page = page(&two_cores(), Form::OpenMetrics);
    has(&page, "# TYPE rapidmq_appended_bytes counter");
    has(&page, "# UNIT rapidmq_appended_bytes bytes");
    has(&page, "rapidmq_appended_bytes_total{core=\"0\"} 15");
    assert!(page.ends_with("\n# EOF\n"));
}

#[test]
fn the_form_follows_from_what_the_scraper_accepts() {
    assert_eq!(Form::of("*/*"), Form::Prometheus);
    let prometheus =
        "application/openmetrics-text;version=1.0.0;q=0.5,text/plain;version=0.0.4;q=0.3,*/*;q=0.1";
    assert_eq!(Form::of(prometheus), Form::OpenMetrics);
}

#[test]
fn seconds_are_written_exactly() {
    assert_eq!(shown(0, Unit::Seconds), "0");
    assert_eq!(shown(100_000_000_000, Unit::Seconds), "100");
    assert_eq!(shown(1_500_000_001, Unit::Seconds), "1.500000001");
}

#[test]
fn the_page_of_the_documentation_is_the_table() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/metrics.md");
    let page = std::fs::read_to_string(path).unwrap_or_default();
    assert_eq!(
        page,
        reference(),
        "run: cargo run -p gateway --example metrics > docs/metrics.md"
    );
}
