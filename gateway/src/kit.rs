//! Dashboards for Grafana and alerts for Prometheus.
//!
//! Owns: `deploy/grafana/*.json` and `deploy/prometheus/rules.yml`, made from the table of metrics.
//! Never: names a metric that the table does not have.
//! Invariants: a test compares the files with what is made here.
//! Source: docs/design/gateway.md#metrics.

mod dashboard;
mod rules;
#[cfg(test)]
mod tests;

use model::meter::Board;

/// A file for other programs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File {
    /// Path below `deploy/`.
    pub path: &'static str,
    /// The file's contents.
    pub text: String,
}

/// All generated files.
#[must_use]
pub fn files() -> Vec<File> {
    let boards = [
        (
            Board::Overview,
            "grafana/overview.json",
            "RapidMQ: overview",
        ),
        (Board::Latency, "grafana/latency.json", "RapidMQ: latency"),
        (Board::Storage, "grafana/storage.json", "RapidMQ: storage"),
        (
            Board::Groups,
            "grafana/groups.json",
            "RapidMQ: consumer groups",
        ),
    ];
    let boards = boards.map(|(board, path, title)| File {
        path,
        text: dashboard::write(board, title),
    });
    let rules = File {
        path: "prometheus/rules.yml",
        text: rules::write(),
    };
    boards.into_iter().chain([rules]).collect()
}
