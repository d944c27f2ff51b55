//! A dashboard: a panel for every metric of one board.
//!
//! Owns: the query and the unit that follow from a metric's type.
//! Never: needs a plug-in, or the name of a particular data source.
//! Invariants: counters are drawn as rates, histograms as three quantiles.
//! Source: Grafana's JSON model, schema version 39.

use model::meter::{Board, Kind, Metric, Unit, table};
use serde_json::{Value, json};

/// Columns of Grafana's grid that a panel takes: two panels a row.
const WIDTH: usize = 12;
/// Rows of the grid that a panel takes.
const HEIGHT: usize = 8;

pub(super) fn write(board: Board, title: &str) -> String {
    let metrics = table::all().filter(|metric| metric.board == board);
    let panels: Vec<Value> = metrics.enumerate().map(panel).collect();
    let source = json!({
        "name": "datasource",
        "type": "datasource",
        "query": "prometheus",
        "label": "Data source",
    });
    let dashboard = json!({
        "title": title,
        "uid": title.replace(": ", "-").replace(' ', "-").to_lowercase(),
        "tags": ["rapidmq"],
        "schemaVersion": 39,
        "editable": true,
        "refresh": "15s",
        "time": { "from": "now-1h", "to": "now" },
        "templating": { "list": [source] },
        "panels": panels,
    });
    format!("{dashboard:#}\n")
}

fn panel((number, metric): (usize, &'static Metric)) -> Value {
    let queries = queries(metric).into_iter().zip(["A", "B", "C"]);
    let targets = queries.map(|((query, legend), id)| {
        json!({ "refId": id, "expr": query, "legendFormat": legend, "datasource": source() })
    });
    let targets: Vec<Value> = targets.collect();
    json!({
        "id": number + 1,
        "type": "timeseries",
        "title": title(metric),
        "description": metric.about,
        "datasource": source(),
        "gridPos": {
            "x": number % 2 * WIDTH,
            "y": number / 2 * HEIGHT,
            "w": WIDTH,
            "h": HEIGHT,
        },
        "fieldConfig": { "defaults": { "unit": unit(metric), "min": 0 }, "overrides": [] },
        "targets": targets,
    })
}

fn source() -> Value {
    json!({ "type": "prometheus", "uid": "${datasource}" })
}

/// `rapidmq_device_write_seconds` as a heading: `Device write`.
fn title(metric: &Metric) -> String {
    let name = metric.name.trim_start_matches("rapidmq_");
    let name = name.trim_end_matches("_total");
    let name = name.trim_end_matches("_seconds").trim_end_matches("_bytes");
    let words = name.replace('_', " ");
    let mut letters = words.chars();
    let first = letters.next().map(|letter| letter.to_ascii_uppercase());
    first.into_iter().chain(letters).collect()
}

/// The Prometheus queries and their legends.
fn queries(metric: &Metric) -> Vec<(String, String)> {
    let Metric { name, labels, .. } = metric;
    let labels = labels.join(", ");
    let legend: Vec<String> = metric
        .labels
        .iter()
        .map(|label| format!("{{{{{label}}}}}"))
        .collect();
    let legend = match legend.is_empty() {
        true => "{{instance}}".to_owned(),
        false => legend.join(" "),
    };
    match metric.kind {
        Kind::Gauge if labels.is_empty() => vec![(name.to_string(), legend)],
        Kind::Gauge => vec![(format!("sum by ({labels}) ({name})"), legend)],
        Kind::Counter => {
            let rate = format!("rate({name}[$__rate_interval])");
            vec![(format!("sum by ({labels}) ({rate})"), legend)]
        }
        Kind::Histogram => [("0.5", "p50"), ("0.99", "p99"), ("0.999", "p99.9")]
            .map(|(share, word)| {
                let rate = format!("rate({name}_bucket[$__rate_interval])");
                let query = format!("histogram_quantile({share}, sum by (le, {labels}) ({rate}))");
                (query, format!("{word} {legend}"))
            })
            .to_vec(),
    }
}

const fn unit(metric: &Metric) -> &'static str {
    match (metric.kind, metric.unit) {
        (Kind::Counter, Unit::Bytes) => "Bps",
        // Seconds per second.
        (Kind::Counter, Unit::Seconds) => "percentunit",
        (Kind::Counter, Unit::Count) => "cps",
        (Kind::Gauge | Kind::Histogram, Unit::Bytes) => "bytes",
        (Kind::Gauge | Kind::Histogram, Unit::Seconds) => "s",
        (Kind::Gauge | Kind::Histogram, Unit::Count) => "short",
    }
}
