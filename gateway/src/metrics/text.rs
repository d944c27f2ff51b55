//! Metrics as scrapers read them.
//!
//! Owns: Prometheus' text format and OpenMetrics.
//! Never: rounds: durations are whole nanoseconds, written as seconds.
//! Invariants: buckets of a histogram rise, and the last one is its count.
//! Source: Prometheus exposition format 0.0.4; OpenMetrics 1.0.0.

use std::fmt::Write;
use std::time::Duration;

use model::meter::{Kind, Metric, Summary, Unit};

use super::{Family, Label, Listed, Sum};

/// The exposition format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Prometheus,
    OpenMetrics,
}

impl Form {
    /// The format for this `Accept` header.
    pub(crate) fn of(accept: &str) -> Self {
        match accept.contains("application/openmetrics-text") {
            true => Self::OpenMetrics,
            false => Self::Prometheus,
        }
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Prometheus => "text/plain; version=0.0.4; charset=utf-8",
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
        }
    }
}

/// Upper ends of the buckets, as the reference implementation writes them: 10 us to 10 s.
const LIMITS: [(Duration, &str); 19] = [
    (Duration::from_micros(10), "1e-05"),
    (Duration::from_micros(20), "2e-05"),
    (Duration::from_micros(50), "5e-05"),
    (Duration::from_micros(100), "0.0001"),
    (Duration::from_micros(200), "0.0002"),
    (Duration::from_micros(500), "0.0005"),
    (Duration::from_millis(1), "0.001"),
    (Duration::from_millis(2), "0.002"),
    (Duration::from_millis(5), "0.005"),
    (Duration::from_millis(10), "0.01"),
    (Duration::from_millis(20), "0.02"),
    (Duration::from_millis(50), "0.05"),
    (Duration::from_millis(100), "0.1"),
    (Duration::from_millis(200), "0.2"),
    (Duration::from_millis(500), "0.5"),
    (Duration::from_secs(1), "1.0"),
    (Duration::from_secs(2), "2.0"),
    (Duration::from_secs(5), "5.0"),
    (Duration::from_secs(10), "10.0"),
];

/// The whole page.
pub(crate) fn write(
    (families, listed): (&[Family], &[Listed]),
    version: &str,
    driver: Option<&str>,
    form: Form,
) -> String {
    let mut page = String::with_capacity(64 << 10);
    let mut line = |text: std::fmt::Arguments<'_>| {
        // Writing to a `String` cannot fail.
        writeln!(page, "{text}").ok();
    };
    line(format_args!(
        "# HELP rapidmq_build_info The broker that runs.\n# TYPE rapidmq_build_info gauge"
    ));
    line(format_args!(
        "rapidmq_build_info{{version=\"{version}\"}} 1"
    ));
    if let Some(driver) = driver {
        line(format_args!(
            "# HELP rapidmq_io_driver_info The I/O driver in use.\n# TYPE rapidmq_io_driver_info gauge\n\
             rapidmq_io_driver_info{{driver=\"{driver}\"}} 1"
        ));
    }
    for family in families {
        head(family.metric, form, &mut line);
        for (label, value) in &family.values {
            let labels = labels(family.metric, *label);
            match value {
                Sum::Number(number) => line(format_args!(
                    "{}{} {}",
                    family.metric.name,
                    braced(&labels),
                    shown(*number, family.metric.unit)
                )),
                Sum::Durations(summary) => {
                    buckets(family.metric.name, &labels, summary, &mut line);
                }
            }
        }
    }
    for Listed { metric, values } in listed.iter().filter(|one| !one.values.is_empty()) {
        head(metric, form, &mut line);
        for (names, value) in values {
            let pairs = metric.labels.iter().zip(names);
            let pairs = pairs.map(|(label, name)| format!("{label}=\"{}\"", escaped(name)));
            let labels = pairs.collect::<Vec<_>>().join(",");
            let value = shown(*value, metric.unit);
            line(format_args!("{}{{{labels}}} {value}", metric.name));
        }
    }
    if form == Form::OpenMetrics {
        line(format_args!("# EOF"));
    }
    page
}

type Line<'l> = dyn FnMut(std::fmt::Arguments<'_>) + 'l;

fn head(metric: &Metric, form: Form, line: &mut Line<'_>) {
    // OpenMetrics names a counter without its `_total` suffix.
    let name = match form {
        Form::OpenMetrics if metric.kind == Kind::Counter => metric.name.trim_end_matches("_total"),
        Form::OpenMetrics | Form::Prometheus => metric.name,
    };
    let kind = match metric.kind {
        Kind::Counter => "counter",
        Kind::Gauge => "gauge",
        Kind::Histogram => "histogram",
    };
    line(format_args!("# HELP {name} {}", metric.about));
    line(format_args!("# TYPE {name} {kind}"));
    let unit = match metric.unit {
        Unit::Count => return,
        Unit::Bytes => "bytes",
        Unit::Seconds => "seconds",
    };
    if form == Form::OpenMetrics && name.ends_with(unit) {
        line(format_args!("# UNIT {name} {unit}"));
    }
}

/// `core="0"`, without braces.
fn labels(metric: &Metric, label: Label) -> String {
    let pairs = metric.labels.iter().map(|name| match *name {
        "core" => format!("core=\"{}\"", label.core.unwrap_or_default()),
        name => format!("{name}=\"{}\"", label.name.unwrap_or_default()),
    });
    pairs.collect::<Vec<_>>().join(",")
}

/// Clients choose names of groups; a line break in one would end the line.
fn escaped(name: &str) -> String {
    let name = name.replace('\\', "\\\\");
    name.replace('"', "\\\"").replace('\n', "\\n")
}

fn braced(labels: &str) -> String {
    match labels {
        "" => String::new(),
        labels => format!("{{{labels}}}"),
    }
}

fn buckets(name: &str, labels: &str, summary: &Summary, line: &mut Line<'_>) {
    let comma = if labels.is_empty() { "" } else { "," };
    let mut bucket = |limit: &str, count: u64| {
        line(format_args!(
            "{name}_bucket{{{labels}{comma}le=\"{limit}\"}} {count}"
        ));
    };
    for (limit, text) in LIMITS {
        bucket(text, summary.count_upto(limit));
    }
    bucket("+Inf", summary.count());
    let labels = braced(labels);
    let sum = u64::try_from(summary.sum().as_nanos()).unwrap_or(u64::MAX);
    line(format_args!(
        "{name}_sum{labels} {}",
        shown(sum, Unit::Seconds)
    ));
    line(format_args!("{name}_count{labels} {}", summary.count()));
}

/// A cell's number in the unit that people see.
pub(super) fn shown(number: u64, unit: Unit) -> String {
    match unit {
        Unit::Count | Unit::Bytes => number.to_string(),
        Unit::Seconds => {
            let (seconds, nanos) = (number / 1_000_000_000, number % 1_000_000_000);
            let text = format!("{seconds}.{nanos:09}");
            text.trim_end_matches('0').trim_end_matches('.').to_owned()
        }
    }
}
