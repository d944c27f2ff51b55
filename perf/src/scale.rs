//! How a broker does under every mix of pattern, record size and number of connections.
//!
//! Owns: the patterns, [`Step`], their summary ([`summary`]), both as table, CSV and page.
//! Never: projects from fewer than three loads, or without the error of the fit.
//! Invariants: every step is a closed loop, so its rate is what was answered.
//! Source: docs/design/gateway.md#console.

#[cfg(test)]
mod tests;

use comfy_table::{Table, presets};
use serde::{Deserialize, Serialize};

use crate::load::Load;
use crate::report::RunReport;
use crate::schedule::float;

/// Bytes of the records of one request, so that every broker takes it.
const REQUEST_BYTES: usize = 512 * 1024;
/// Loads from which a limit is projected.
const POINTS_MIN: usize = 3;

/// The clients' behaviour.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Pattern {
    /// Each connection sends a record when the one before is acknowledged.
    Steady,
    /// Each connection has 16 such requests in flight.
    Pipeline,
    /// Each request has up to 100 records, as from a lingering producer.
    Batches,
    /// As steady, and a consumer waits for the records; latency ends there.
    Delivery,
    /// As delivery, with four consumers that each get every record.
    FanOut,
}

impl Pattern {
    /// Every pattern.
    pub const ALL: [Self; 5] = [
        Self::Steady,
        Self::Pipeline,
        Self::Batches,
        Self::Delivery,
        Self::FanOut,
    ];

    /// The pattern's name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Steady => "steady",
            Self::Pipeline => "pipeline",
            Self::Batches => "batches",
            Self::Delivery => "delivery",
            Self::FanOut => "fan-out",
        }
    }

    /// The load for this number of connections and record size; the rest comes from `common`.
    #[must_use]
    pub fn load(self, record_bytes: usize, connections: usize, common: &Load) -> Load {
        let load = Load {
            record_bytes,
            connections,
            ..common.clone()
        };
        match self {
            Self::Steady => load,
            Self::Pipeline => Load { depth: 16, ..load },
            Self::Batches => {
                let fitting = REQUEST_BYTES.checked_div(record_bytes).unwrap_or(1);
                let batch_records = u32::try_from(fitting.clamp(1, 100)).unwrap_or(1);
                Load {
                    batch_records,
                    ..load
                }
            }
            Self::Delivery => Load {
                consumers: 1,
                ..load
            },
            Self::FanOut => Load {
                consumers: 1,
                fan_out: 4,
                ..load
            },
        }
    }
}

/// The result of one load.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Step {
    /// The pattern.
    pub pattern: Pattern,
    /// Bytes of a record's value.
    pub record_bytes: usize,
    /// Producing connections.
    pub connections: usize,
    /// Data cores of the broker, if it was started for the run.
    pub cores: Option<usize>,
    /// Acknowledged records per second.
    pub records_per_second: f64,
    /// Their bytes, in units of 10^6.
    pub megabytes_per_second: f64,
    /// The median latency: to the acknowledgement, or to the consumer if there is one.
    pub p50_seconds: Option<f64>,
    /// 99 of 100.
    pub p99_seconds: Option<f64>,
    /// 999 of 1,000.
    pub p999_seconds: Option<f64>,
    /// CPUs that the broker kept busy; absent if it runs elsewhere.
    pub busy_cpus: Option<f64>,
}

impl Step {
    /// The step for a run.
    #[must_use]
    pub fn of(pattern: Pattern, load: &Load, cores: Option<usize>, report: &RunReport) -> Self {
        let latency = report.end_to_end.as_ref().or(report.response.as_ref());
        let seconds = |us: f64| us / 1e6;
        let busy = report.usage.server_cpu_ns.map(|ns| float(ns) / 1e9);
        Self {
            pattern,
            record_bytes: load.record_bytes,
            connections: load.connections,
            cores,
            records_per_second: report.records_per_s,
            megabytes_per_second: report.mb_per_s,
            p50_seconds: latency.map(|latency| seconds(latency.p50_us)),
            p99_seconds: latency.map(|latency| seconds(latency.p99_us)),
            p999_seconds: latency.map(|latency| seconds(latency.p999_us)),
            busy_cpus: busy.map(|busy| busy / report.window_s),
        }
    }
}

/// The summary of all steps of one pattern and size.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Row {
    /// The pattern.
    pub pattern: Pattern,
    /// Bytes of a record's value.
    pub record_bytes: usize,
    /// Data cores of the broker, if it was started for the run.
    pub cores: Option<usize>,
    /// The number of connections with the highest throughput.
    pub connections: usize,
    /// Records per second then.
    pub records_per_second: f64,
    /// Their bytes, in units of 10^6.
    pub megabytes_per_second: f64,
    /// Latency then, 99 of 100.
    pub p99_seconds: Option<f64>,
    /// The projected throughput limit for more connections.
    pub limit_records_per_second: Option<f64>,
    /// The largest deviation of a measured load from that curve, in percent.
    pub limit_error_percent: Option<f64>,
    /// The price of the machine divided by the megabytes per second.
    pub price_per_megabyte_per_second: Option<f64>,
}

/// One row for each pattern, size and number of cores, in the order of the steps; `price` is that of the machine.
#[must_use]
pub fn summary(steps: &[Step], price: Option<f64>) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for step in steps {
        let is_same = |other: &Step| (other.pattern, other.record_bytes, other.cores) == key(step);
        if rows
            .iter()
            .any(|row| (row.pattern, row.record_bytes, row.cores) == key(step))
        {
            continue;
        }
        let own: Vec<&Step> = steps.iter().filter(|other| is_same(other)).collect();
        let most = |a: &&&Step, b: &&&Step| a.records_per_second.total_cmp(&b.records_per_second);
        let best = own.iter().max_by(most).copied().unwrap_or(step);
        let limit = limit(&own);
        let price = price.filter(|_| best.megabytes_per_second > 0.0);
        rows.push(Row {
            pattern: best.pattern,
            record_bytes: best.record_bytes,
            cores: best.cores,
            connections: best.connections,
            records_per_second: best.records_per_second,
            megabytes_per_second: best.megabytes_per_second,
            p99_seconds: best.p99_seconds,
            limit_records_per_second: limit.map(|(limit, _)| limit),
            limit_error_percent: limit.map(|(_, error)| error * 100.0),
            price_per_megabyte_per_second: price.map(|price| price / best.megabytes_per_second),
        });
    }
    rows
}

const fn key(step: &Step) -> (Pattern, usize, Option<usize>) {
    (step.pattern, step.record_bytes, step.cores)
}

/// In a closed loop, n connections are answered n / (a + b n) times a second: a is the time of an
/// unqueued answer, b the time that each further one adds. The limit is 1 / b. `None` if the loads
/// are too few, or no limit is in sight.
fn limit(steps: &[&Step]) -> Option<(f64, f64)> {
    let points: Vec<(f64, f64)> = steps
        .iter()
        .filter(|step| step.records_per_second > 0.0)
        .map(|step| {
            let connections = float(u64::try_from(step.connections).unwrap_or(0));
            (connections, connections / step.records_per_second)
        })
        .collect();
    if points.len() < POINTS_MIN {
        return None;
    }
    let count = float(u64::try_from(points.len()).ok()?);
    let mean = |of: fn(&(f64, f64)) -> f64| points.iter().map(of).sum::<f64>() / count;
    let (middle, height) = (mean(|point| point.0), mean(|point| point.1));
    let spread: f64 = points.iter().map(|(x, _)| (x - middle).powi(2)).sum();
    let slope = points
        .iter()
        .map(|(x, y)| (x - middle) * (y - height))
        .sum::<f64>()
        / spread;
    // Throughput still grows linearly, so no limit can be projected.
    if !slope.is_finite() || slope <= 0.0 {
        return None;
    }
    let miss = |(x, y): &(f64, f64)| (height + slope * (x - middle) - y).abs() / y;
    Some((1.0 / slope, points.iter().map(miss).fold(0.0, f64::max)))
}

/// A cell of a table.
fn cell(value: Option<f64>, scale: f64, digits: usize) -> String {
    value.map_or_else(String::new, |value| format!("{:.digits$}", value * scale))
}

/// Heading and cells of every step.
fn grid(steps: &[Step]) -> (Vec<&'static str>, Vec<Vec<String>>) {
    let columns = vec![
        "pattern",
        "record bytes",
        "connections",
        "cores",
        "records/s",
        "MB/s",
        "p50 us",
        "p99 us",
        "p99.9 us",
        "busy CPUs",
    ];
    let cells = steps.iter().map(|step| {
        vec![
            step.pattern.name().to_owned(),
            step.record_bytes.to_string(),
            step.connections.to_string(),
            step.cores
                .map_or_else(String::new, |cores| cores.to_string()),
            cell(Some(step.records_per_second), 1.0, 0),
            cell(Some(step.megabytes_per_second), 1.0, 2),
            cell(step.p50_seconds, 1e6, 0),
            cell(step.p99_seconds, 1e6, 0),
            cell(step.p999_seconds, 1e6, 0),
            cell(step.busy_cpus, 1.0, 2),
        ]
    });
    (columns, cells.collect())
}

/// Heading and cells of a summary.
fn summary_grid(rows: &[Row]) -> (Vec<&'static str>, Vec<Vec<String>>) {
    let columns = vec![
        "pattern",
        "record bytes",
        "cores",
        "best at connections",
        "records/s",
        "MB/s",
        "p99 us",
        "limit records/s",
        "error %",
        "price per MB/s",
    ];
    let cells = rows.iter().map(|row| {
        vec![
            row.pattern.name().to_owned(),
            row.record_bytes.to_string(),
            row.cores
                .map_or_else(String::new, |cores| cores.to_string()),
            row.connections.to_string(),
            cell(Some(row.records_per_second), 1.0, 0),
            cell(Some(row.megabytes_per_second), 1.0, 2),
            cell(row.p99_seconds, 1e6, 0),
            cell(row.limit_records_per_second, 1.0, 0),
            cell(row.limit_error_percent, 1.0, 0),
            cell(row.price_per_megabyte_per_second, 1.0, 2),
        ]
    });
    (columns, cells.collect())
}

fn text((columns, cells): (Vec<&str>, Vec<Vec<String>>)) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    table.set_header(columns);
    table.add_rows(cells);
    table.trim_fmt()
}

/// One step as a progress line.
#[must_use]
pub fn line(step: &Step) -> String {
    format!(
        "{}, {} B, {} connections: {:.0} records/s, p99 {} us",
        step.pattern.name(),
        step.record_bytes,
        step.connections,
        step.records_per_second,
        cell(step.p99_seconds, 1e6, 0),
    )
}

/// All steps, then the summary, as tables for people.
#[must_use]
pub fn table(steps: &[Step], price: Option<f64>) -> String {
    let all = text(grid(steps));
    let said = text(summary_grid(&summary(steps, price)));
    format!("{all}\n\n{said}")
}

/// All steps as comma-separated values with a heading.
#[must_use]
pub fn csv(steps: &[Step]) -> String {
    let (columns, cells) = grid(steps);
    let mut out = columns.join(",") + "\n";
    for row in cells {
        out.push_str(&row.join(","));
        out.push('\n');
    }
    out
}

/// Both tables as a self-contained page. Every text in it is a number or one of ours, so nothing is
/// escaped.
#[must_use]
pub fn page(steps: &[Step], price: Option<f64>) -> String {
    let mut out = "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\n\
        <meta name=\"viewport\" content=\"width=device-width\"><title>RapidMQ: scale</title>\n<style>\n\
        body{font:15px/1.45 system-ui,sans-serif;max-width:1100px;margin:2em auto;padding:0 1em}\n\
        table{border-collapse:collapse}th,td{padding:.2em .9em .2em 0;text-align:right;\
        font-variant-numeric:tabular-nums}th{border-bottom:1px solid #999}\
        th:first-child,td:first-child{text-align:left}\n</style></head><body>\n<h1>RapidMQ: scale</h1>\n"
        .to_owned();
    let parts = [
        ("What it can do", summary_grid(&summary(steps, price))),
        ("Every load", grid(steps)),
    ];
    for (title, (columns, cells)) in parts {
        out += &["<h2>", title, "</h2>\n<table><thead>"].concat();
        out += &[
            "<tr><th>",
            &columns.join("</th><th>"),
            "</th></tr></thead><tbody>\n",
        ]
        .concat();
        for row in cells {
            out += &["<tr><td>", &row.join("</td><td>"), "</td></tr>\n"].concat();
        }
        out += "</tbody></table>\n";
    }
    out + "</body></html>\n"
}
