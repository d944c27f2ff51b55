//! How far a mirror is, and when to switch.
//!
//! Owns: the states of a mirror, the conditions of a promotion, its metrics and log lines.
//! Never: shows a credential.
//! Invariants: the state `ready` and a promotion use the same conditions.
//! Source: docs/migration.md#progress.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};

use super::{Mirror, rights};
use crate::desk::Desk;

/// The source must have had no new record for this long before a promotion.
pub(super) const QUIET_TIME: Duration = Duration::from_secs(3);

/// A mirror that had no lag this recently keeps up with its source.
const FOLLOWING_SECONDS: u64 = 5;

/// Problems that one round writes to the log.
const LOGGED_MAX: usize = 10;

/// The result of the task's last round.
#[derive(Clone, Default, Serialize)]
pub(super) struct Progress {
    pub(super) topics: BTreeMap<String, TopicProgress>,
    pub(super) bytes_per_second: u64,
    /// Time since the lag was last zero; `None` if it has not been since the task started.
    pub(super) behind_seconds: Option<u64>,
    pub(super) is_source_quiet: bool,
    /// Counted only while the source is quiet.
    pub(super) open_transactions: usize,
    pub(super) groups: usize,
    /// Groups with members at the source, or whose last positions have not arrived.
    pub(super) active_groups: Vec<String>,
    /// Groups that keep positions of their own here.
    pub(super) moved_groups: Vec<String>,
    pub(super) configs_not_copied: BTreeSet<String>,
    #[serde(flatten)]
    pub(super) rights: rights::Copied,
    /// Partitions that wait for the operator to accept a gap.
    pub(super) gaps: BTreeSet<String>,
    /// By topic, partition, or part of the mirror.
    pub(super) problems: BTreeMap<String, String>,
    pub(super) reader_pid: Option<u32>,
}

/// Sums over the partitions of a topic, in offsets.
#[derive(Clone, Default, Serialize)]
pub(super) struct TopicProgress {
    pub(super) partitions: usize,
    pub(super) copied: u64,
    pub(super) lag: u64,
}

impl Progress {
    pub(super) fn lag(&self) -> u64 {
        self.topics
            .values()
            .map(|topic| topic.lag)
            .fold(0, u64::saturating_add)
    }

    /// The reasons against a promotion.
    pub(super) fn obstacles(&self) -> Vec<String> {
        let (lag, open, groups) = (
            self.lag(),
            self.open_transactions,
            self.active_groups.join(", "),
        );
        let conditions = [
            (lag > 0, format!("{lag} offsets are not copied yet")),
            (
                !self.is_source_quiet,
                format!("the source has not been without new records for {QUIET_TIME:?}"),
            ),
            (open > 0, format!("{open} transaction(s) are open")),
            (
                !groups.is_empty(),
                format!("these groups are still at the source: {groups}"),
            ),
        ];
        let problems = self
            .problems
            .iter()
            .map(|(subject, why)| format!("{subject}: {why}"));
        problems
            .chain(
                conditions
                    .into_iter()
                    .filter_map(|(holds, text)| holds.then_some(text)),
            )
            .collect()
    }

    /// The state, and the operator's next step.
    fn state(&self) -> (&'static str, &'static str) {
        if !self.problems.is_empty() {
            ("stalled", "Solve the problems. The mirror keeps trying.")
        } else if self.obstacles().is_empty() {
            (
                "ready",
                "Switch now: run `rapidmq mirror promote NAME`, then start the clients against this broker.",
            )
        } else if self
            .behind_seconds
            .is_some_and(|seconds| seconds < FOLLOWING_SECONDS)
        {
            (
                "following",
                "You can switch: move the consumers here, stop the producers, then run `rapidmq mirror promote NAME`.",
            )
        } else {
            ("copying", "Wait until the mirror has caught up.")
        }
    }
}

/// A mirror as the HTTP API shows it.
pub(super) fn shown(mirror: &Mirror) -> Value {
    let (stored, progress) = (mirror.stored.borrow(), mirror.progress.borrow());
    let ((state, next), obstacles) = match stored.switch {
        Some(_) => (
            (
                "promoted",
                "When the source is retired, run `rapidmq mirror delete NAME`.",
            ),
            Vec::new(),
        ),
        None => (progress.state(), progress.obstacles()),
    };
    let copied: u128 = progress
        .topics
        .values()
        .map(|topic| u128::from(topic.copied))
        .sum();
    let percent = (copied * 100).checked_div(copied + u128::from(progress.lag()));
    let percent = percent.or(progress.behind_seconds.map(|_| 100));
    let mut shown = json!(*progress);
    for (key, value) in [
        ("name", json!(mirror.name)),
        ("from", json!(stored.definition.from)),
        ("patterns", json!(stored.definition.topics)),
        ("state", json!(state)),
        ("next", json!(next.replace("NAME", &mirror.name))),
        ("obstacles", json!(obstacles)),
        ("lag", json!(progress.lag())),
        ("percent", json!(percent)),
        ("switch", json!(stored.switch)),
        ("verification", json!(*mirror.verification.borrow())),
    ] {
        shown[key] = value;
    }
    shown
}

/// Makes a round visible. A problem is logged when it first appears.
pub(super) fn publish(desk: &Desk, mirror: &Mirror, progress: &Progress) {
    let before = mirror.progress.replace(progress.clone()).problems;
    let new = progress
        .problems
        .iter()
        .filter(|(subject, _)| !before.contains_key(*subject));
    for (subject, why) in new.take(LOGGED_MAX) {
        tracing::warn!(mirror = mirror.name, subject, why, "a mirror has a problem");
    }
    if !before.is_empty() && progress.problems.is_empty() {
        tracing::info!(mirror = mirror.name, "the mirror has recovered");
    }
    meter(desk);
}

pub(super) fn meter(desk: &Desk) {
    let all = desk.mirrors.list().unwrap_or_default();
    let each = || all.iter().map(|mirror| mirror.progress.borrow());
    desk.process.mirror_lag.set(
        each()
            .map(|progress| progress.lag())
            .fold(0, u64::saturating_add),
    );
    desk.process
        .mirror_problems
        .set_size(each().map(|progress| progress.problems.len()).sum());
}
