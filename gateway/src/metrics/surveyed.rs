//! Metrics of topics and groups.
//!
//! Owns: which of them have a row of their own.
//! Never: tells clients, members or partitions apart: a scraper keeps every row for weeks.
//! Invariants: topics and groups without their own row are summed as `(other)`; a broker reports only what it leads, so that
//! sums over a cluster count nothing twice.
//! Source: docs/design/gateway.md#metrics.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use api::metadata::TopicView;
use model::meter::{Metric, table};

use crate::tables::Tables;

/// Topics, and groups, with rows of their own.
const ROWS_MAX: usize = 2_000;

/// A metric and its values by label.
#[derive(Debug)]
pub(crate) struct Listed {
    pub(crate) metric: &'static Metric,
    pub(crate) values: BTreeMap<Vec<String>, u64>,
}

impl Listed {
    const fn new(metric: &'static Metric) -> Self {
        let values = BTreeMap::new();
        Self { metric, values }
    }

    fn add(&mut self, labels: Vec<String>, value: u64) {
        *self.values.entry(labels).or_insert(0) += value;
    }
}

/// The metrics from the newest survey. Groups are omitted while they are unknown.
pub(crate) fn survey(tables: &Tables, topics: &[TopicView]) -> Vec<Listed> {
    let mut listed = of_topics(tables, topics);
    listed.extend(of_groups(tables, topics));
    listed
}

fn of_topics(tables: &Tables, topics: &[TopicView]) -> Vec<Listed> {
    let mut by_traffic: Vec<_> = topics
        .iter()
        .filter(|topic| topic.source.is_none())
        .map(|topic| (tables.traffic(topic.id), topic))
        .collect();
    by_traffic.sort_by_key(|(traffic, _)| Reverse(traffic.appended_bytes + traffic.fetched_bytes));
    let mut size = Listed::new(table::TOPIC_BYTES);
    let mut records = Listed::new(table::TOPIC_RECORDS);
    let mut appended = Listed::new(table::TOPIC_APPENDED_RECORDS);
    let mut written = Listed::new(table::TOPIC_APPENDED_BYTES);
    let mut fetched = Listed::new(table::TOPIC_FETCHED_BYTES);
    for (place, (traffic, topic)) in by_traffic.into_iter().enumerate() {
        let label = || vec![own_or_other(place, &topic.name)];
        for row in tables.led_here(topic) {
            size.add(label(), row.bytes);
            records.add(label(), row.high_watermark.get() - row.log_start.get());
        }
        appended.add(label(), traffic.appended_records);
        written.add(label(), traffic.appended_bytes);
        fetched.add(label(), traffic.fetched_bytes);
    }
    vec![size, records, appended, written, fetched]
}

fn of_groups(tables: &Tables, topics: &[TopicView]) -> Option<Listed> {
    let ids: BTreeMap<&str, _> = topics
        .iter()
        .map(|topic| (topic.name.as_str(), topic.log_id()))
        .collect();
    let mut lags = Vec::new();
    for (name, group) in tables
        .groups()
        .ok()?
        .iter()
        .filter(|(_, group)| !group.is_remote)
    {
        // Commits are in the order of their topics.
        let topics = group.commits.chunk_by(|one, next| one.0 == next.0);
        let of_group = topics.filter_map(|commits| {
            let (topic, id) = ids.get_key_value(commits.first()?.0.as_str())?;
            let lags = commits.iter();
            let lags = lags.filter_map(|(_, partition, at)| tables.lag(*id, *partition, *at));
            lags.reduce(u64::saturating_add).map(|lag| (*topic, lag))
        });
        let of_group: Vec<(&str, u64)> = of_group.collect();
        let furthest = of_group.iter().map(|(_, lag)| *lag).max().unwrap_or(0);
        lags.push((furthest, name, of_group));
    }
    lags.sort_by_key(|(furthest, ..)| Reverse(*furthest));
    let mut listed = Listed::new(table::GROUP_LAG);
    for (place, (_, name, of_group)) in lags.into_iter().enumerate() {
        for (topic, lag) in of_group {
            let topic = own_or_other(place, topic);
            listed.add(vec![own_or_other(place, name), topic], lag);
        }
    }
    Some(listed)
}

fn own_or_other(place: usize, name: &str) -> String {
    match place < ROWS_MAX {
        true => name.to_owned(),
        false => "(other)".to_owned(),
    }
}
