//! Alert rules: a threshold and a minimum duration.
//!
//! Owns: [`Rule`] and the built-in rules.
//! Never: fires for a moment: a rule has a time that its condition must last.
//! Invariants: a rule has one limit, above or below.
//! Source: docs/design/gateway.md#metrics, docs/design/gateway.md#health-and-alerts.

use std::collections::BTreeMap;

use api::Problem;
use api::problem::BAD_BODY;
use model::time::words::duration_ms;
use serde::{Deserialize, Serialize};

/// Longer than history is kept finely.
const SECONDS_MAX: i64 = 6 * 3_600;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Severity {
    #[default]
    Warning,
    Critical,
}

impl Severity {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}

/// An alert rule.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Rule {
    /// Name of a series of the history; `*` stands for anything.
    pub(super) series: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) above: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) below: Option<f64>,
    /// How long it must last: `5m`.
    #[serde(rename = "for", default = "five_minutes")]
    pub(super) lasts: String,
    #[serde(default)]
    pub(super) severity: Severity,
    /// The sinks to notify; empty means all.
    #[serde(default)]
    pub(super) to: Vec<String>,
    /// A description or advice for operators.
    #[serde(default)]
    pub(super) about: String,
    /// Whether the rule is disabled.
    #[serde(default)]
    pub(super) off: bool,
}

fn five_minutes() -> String {
    "5m".to_owned()
}

impl Rule {
    /// Seconds that the condition must last.
    pub(super) fn seconds(&self) -> i64 {
        duration_ms(&self.lasts).unwrap_or(0) / 1_000
    }

    /// Whether a value violates the rule.
    pub(super) fn is_broken_by(&self, value: f64) -> bool {
        self.above.is_some_and(|limit| value > limit)
            || self.below.is_some_and(|limit| value < limit)
    }

    /// Whether the rule notifies this sink.
    pub(super) fn concerns(&self, sink: &str) -> bool {
        self.to.is_empty() || self.to.iter().any(|to| to == sink)
    }

    /// `above 60`.
    pub(super) fn limit(&self) -> String {
        match (self.above, self.below) {
            (Some(limit), _) => format!("above {limit}"),
            (None, Some(limit)) => format!("below {limit}"),
            (None, None) => String::new(),
        }
    }

    /// # Errors
    /// It could never fire, or always would.
    pub(super) fn check(&self) -> Result<(), Problem> {
        let bad = |detail: &str| Err(Problem::new(BAD_BODY, detail));
        if self.series.is_empty() {
            return bad("`series` is empty; GET /v1/history lists names");
        }
        if self.above.is_some() == self.below.is_some() {
            return bad("give either `above` or `below`");
        }
        match duration_ms(&self.lasts) {
            Some(ms) if (0..=SECONDS_MAX * 1_000).contains(&ms) => Ok(()),
            _ => bad("`for` is how long the condition must last, from 0s to 6h: for example 5m"),
        }
    }
}

/// Name, series, limit, whether the limit is an upper one, duration, severity and advice.
const RULES: [(&str, &str, f64, bool, &str, Severity, &str); 11] = [
    (
        "disk-low",
        "disk_free_share",
        0.1,
        false,
        "5m",
        Severity::Warning,
        "shorten retention, delete topics, or give the device more room",
    ),
    (
        "disk-full-soon",
        "disk_free_share",
        0.03,
        false,
        "1m",
        Severity::Critical,
        "remove the file `ballast` from the data directory for room at once",
    ),
    (
        "core-late",
        "core_late_seconds",
        1.0,
        true,
        "10s",
        Severity::Critical,
        "a device that stalls holds a core up: `rapidmq doctor DIR` measures it",
    ),
    (
        "device-slow",
        "device_write_p99_seconds",
        0.1,
        true,
        "5m",
        Severity::Warning,
        "every durable append waits for the device: look at what else uses it",
    ),
    (
        "appends-slow",
        "append_p99_seconds",
        1.0,
        true,
        "5m",
        Severity::Warning,
        "the Latency page shows when it began; Cores and storage shows the busy component",
    ),
    (
        "cores-unbalanced",
        "core_imbalance_share",
        0.4,
        true,
        "15m",
        Severity::Warning,
        "one core has much more to do than the others: give busy topics more partitions",
    ),
    (
        "group-behind",
        "groups/*/lag_seconds",
        900.0,
        true,
        "15m",
        Severity::Warning,
        "consumers do not keep up or do not run; a group that is not needed can be deleted",
    ),
    (
        "log-lost",
        "log_lines_lost_per_second",
        0.0,
        true,
        "1m",
        Severity::Warning,
        "the reader of the log is too slow",
    ),
    (
        "dead-letters-wait",
        "queues/*/stuck_dead_letters",
        0.0,
        true,
        "1m",
        Severity::Critical,
        "the dead-letter topic does not take them: `rapidmq queue list` says why, and how to fix it",
    ),
    (
        "queue-blocked",
        "queues/*/blocked_partitions",
        0.0,
        true,
        "5m",
        Severity::Warning,
        "the queue has reached a bound, or a partition does not answer: `rapidmq queue list` says which",
    ),
    (
        "queue-lost-records",
        "queues/*/lost_records",
        0.0,
        true,
        "0s",
        Severity::Critical,
        "retention removed records before a worker got them: add workers, or set rapidmq.queue.retention=hold on the topic",
    ),
];

/// The built-in rules. A rule of the same name overrides one.
pub(super) fn built_in() -> BTreeMap<String, Rule> {
    let rules = RULES.into_iter();
    let rules = rules.map(|(name, series, limit, is_above, lasts, severity, about)| {
        let rule = Rule {
            series: series.to_owned(),
            above: is_above.then_some(limit),
            below: (!is_above).then_some(limit),
            lasts: lasts.to_owned(),
            severity,
            to: Vec::new(),
            about: about.to_owned(),
            off: false,
        };
        (name.to_owned(), rule)
    });
    rules.collect()
}
