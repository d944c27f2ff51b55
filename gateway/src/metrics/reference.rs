//! The table of metrics as a page of the documentation.
//!
//! Owns: `docs/metrics.md`.
//! Never: says something that the table does not.
//! Invariants: a test compares the page with the table.
//! Source: docs/design/gateway.md#metrics.

use std::fmt::Write;

use model::meter::{Board, Kind, Metric, table};

const HEAD: &str = "# Metrics

Made from the table in `model/src/meter/table.rs` by `cargo run -p gateway --example metrics > docs/metrics.md`; do not edit by hand.

`/metrics` gives them in Prometheus' text format, or in OpenMetrics to scrapers that accept it ([http.md](http.md)). Durations are in
seconds, sizes in bytes. Names, labels and units stay from release to release. The label `core` is the number of a data core; sum
over it for the whole broker. Histograms have 19 buckets from 10 us to 10 s.

`rapidmq_build_info` is always 1; its label `version` is the broker's.
`rapidmq_io_driver_info` is always 1; its label `driver` is `io-uring` or `epoll` ([drivers](drivers.md)).
";

/// Board of the table, its heading.
const BOARDS: [(Board, &str); 4] = [
    (Board::Overview, "Overview"),
    (Board::Latency, "Latency"),
    (Board::Storage, "Storage"),
    (Board::Groups, "Groups"),
];

/// The whole page.
#[must_use]
pub fn reference() -> String {
    let mut page = HEAD.to_owned();
    for (board, title) in BOARDS {
        // Writing to a `String` cannot fail.
        write!(
            page,
            "\n## {title}\n\n| name | kind | labels | what it is |\n| --- | --- | --- | --- |\n"
        )
        .ok();
        let rows = table::all().filter(|metric| metric.board == board);
        rows.for_each(|metric| page.push_str(&row(metric)));
    }
    page
}

fn row(metric: &Metric) -> String {
    let kind = match metric.kind {
        Kind::Counter => "counter",
        Kind::Gauge => "gauge",
        Kind::Histogram => "histogram",
    };
    let labels = metric.labels.join(", ");
    format!(
        "| `{}` | {kind} | {labels} | {} |\n",
        metric.name, metric.about
    )
}
