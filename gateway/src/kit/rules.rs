//! Alerts that every operator wants.
//!
//! Owns: the conditions, their durations and their remedies.
//! Never: alerts on a condition that resolves itself.
//! Invariants: a rule says in its own words what to do.
//! Source: docs/design/gateway.md#metrics; Prometheus alerting rules.

use std::fmt::Write;

pub(super) struct Rule {
    pub(super) name: &'static str,
    pub(super) query: &'static str,
    lasts: &'static str,
    severity: &'static str,
    summary: &'static str,
    fix: &'static str,
}

pub(super) const RULES: &[Rule] = &[
    Rule {
        name: "RapidmqNotServing",
        query: "rapidmq_phase != 1",
        lasts: "5m",
        severity: "critical",
        summary: "The broker has been starting or stopping for five minutes.",
        fix: "Open /health/startup: it shows the progress.",
    },
    Rule {
        name: "RapidmqDiskFullSoon",
        query: "predict_linear(rapidmq_disk_free_bytes[6h], 3 * 86400) < 0 and rapidmq_disk_level > 0",
        lasts: "30m",
        severity: "warning",
        summary: "At this rate the disk is full within three days.",
        fix: "Shorten the retention of the largest topics, or give the broker more room: /v1/topics?sort=-size_bytes",
    },
    Rule {
        name: "RapidmqAppendsRefused",
        query: "rapidmq_disk_level == 3",
        lasts: "0m",
        severity: "critical",
        summary: "The disk is full: writes are refused until space is freed.",
        fix: "Delete an unused topic, or shorten its retention: space comes back within seconds.",
    },
    Rule {
        name: "RapidmqCoreLate",
        query: "rapidmq_core_late_seconds > 2",
        lasts: "0m",
        severity: "critical",
        summary: "Core {{ $labels.core }} is stalled.",
        fix: "Look at the device and at CPU limits: a core waits for one of them.",
    },
    Rule {
        name: "RapidmqDeviceSlow",
        query: "histogram_quantile(0.99, sum by (le, instance) (rate(rapidmq_device_write_seconds_bucket[5m]))) > 0.1",
        lasts: "10m",
        severity: "warning",
        summary: "One write in a hundred takes longer than 100 ms, and so does every acknowledgement that waits for it.",
        fix: "Run rapidmq doctor on the data directory; a local SSD with power-loss protection writes in less than 1 ms.",
    },
    Rule {
        name: "RapidmqDiskLosesData",
        query: "increase(rapidmq_holes_found_total[1h]) > 0",
        lasts: "0m",
        severity: "warning",
        summary: "Some stored records cannot be read.",
        fix: "Check the disk. A cluster repairs the records by itself; the log names them.",
    },
    Rule {
        name: "RapidmqHoleStays",
        query: "rapidmq_unrepaired_replicas > 0",
        lasts: "15m",
        severity: "critical",
        summary: "A replica cannot repair its unreadable records.",
        fix: "Read the log: it names the offsets, the reason and the remedy.",
    },
    Rule {
        name: "RapidmqReplicasDiffer",
        query: "increase(rapidmq_replica_mismatches_total[1d]) > 0",
        lasts: "0m",
        severity: "critical",
        summary: "A follower and its leader hold different records at one offset.",
        fix: "Save both data directories and report a bug. The log names the partition.",
    },
    Rule {
        name: "RapidmqLagGrows",
        query: "deriv(rapidmq_group_lag_records[15m]) > 0 and rapidmq_group_lag_records > 10000",
        lasts: "15m",
        severity: "warning",
        summary: "Group {{ $labels.group }} falls further behind in {{ $labels.topic }}.",
        fix: "Check whether its consumers run, and add some if they do: /v1/groups/NAME",
    },
    Rule {
        name: "RapidmqQueueHeldUp",
        query: "rapidmq_group_queue_held_up_partitions > 0",
        lasts: "5m",
        severity: "warning",
        summary: "The queue of {{ $labels.group }} on {{ $labels.topic }} is held up.",
        fix: "Run rapidmq queue list: it names the bound that was reached, or why dead letters cannot be written.",
    },
    Rule {
        name: "RapidmqConnectionsRefused",
        query: "increase(rapidmq_connections_refused_total[5m]) > 0",
        lasts: "5m",
        severity: "warning",
        summary: "Clients are refused because too many are connected.",
        fix: "Allow more open files (ulimit -n), or let clients keep their connections.",
    },
];

pub(super) fn write() -> String {
    let mut text = "# Made by `cargo run -p gateway --example kit`; do not edit by hand.\n\
        groups:\n  - name: rapidmq\n    rules:\n"
        .to_owned();
    for rule in RULES {
        // A JSON string is valid YAML. Writing to a `String` cannot fail.
        let quoted = |text: &str| serde_json::Value::from(text).to_string();
        write!(
            text,
            "      - alert: {}\n        expr: {}\n        for: {}\n        labels:\n          severity: {}\n        \
             annotations:\n          summary: {}\n          fix: {}\n",
            rule.name,
            quoted(rule.query),
            rule.lasts,
            rule.severity,
            quoted(rule.summary),
            quoted(rule.fix),
        )
        .ok();
    }
    text
}
