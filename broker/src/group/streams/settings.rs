//! The configs of one streams group.
//!
//! Owns: their keys, and the values of a group that sets none.
//! Never: checks ranges; the metadata did when they were set.
//! Invariants: they are read with every heartbeat, so a change needs no restart.
//! Source: KIP-1071, KIP-1263.

use std::time::Duration;

use crate::coordinator::Topics;
use crate::group::GroupConfig;

/// Default of `streams.assignment.interval.ms`.
const ASSIGNMENT_INTERVAL: Duration = Duration::from_secs(1);

/// The configs at one moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Settings<'a> {
    /// How often a member sends a heartbeat, ms.
    pub interval_ms: u32,
    /// How long a member may be silent.
    pub session: Duration,
    /// How long a group that was empty waits for more members.
    pub initial_delay: Duration,
    /// The least time between two assignments.
    pub assignment_interval: Duration,
    /// Standbys of each stateful task.
    pub standbys: u32,
    /// The client tags that every member should have, separated by commas.
    pub tags: &'a str,
}

impl<'a> Settings<'a> {
    pub(super) fn of(group: &str, config: &GroupConfig, topics: &'a dyn Topics) -> Self {
        let text = |key| topics.group_config(group, key);
        let number = |key| text(key)?.trim().parse::<u32>().ok();
        let time = |key, usual| number(key).map_or(usual, |ms| Duration::from_millis(ms.into()));
        let interval_ms = number("streams.heartbeat.interval.ms");
        let usual_delay = config.initial_rebalance_delay;
        Self {
            interval_ms: interval_ms.unwrap_or(config.reader_interval_ms),
            session: time("streams.session.timeout.ms", config.reader_session),
            initial_delay: time("streams.initial.rebalance.delay.ms", usual_delay),
            assignment_interval: time("streams.assignment.interval.ms", ASSIGNMENT_INTERVAL),
            standbys: number("streams.num.standby.replicas").unwrap_or(0),
            tags: text("streams.rack.aware.assignment.tags").unwrap_or_default(),
        }
    }
}
