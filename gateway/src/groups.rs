//! Consumer groups and their lag over HTTP.
//!
//! Owns: groups and their lag as data.
//! Never: shows 0 for an unknown value.
//! Invariants: the lag of a group is the sum over its partitions; its time is that of the partition furthest behind.
//! Source: docs/design/gateway.md#meters, docs/design/gateway.md#http.

pub(crate) mod lag;
pub(crate) mod moving;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use api::access::Resource;
use api::group::GroupState;
use api::metadata::TopicView;
use api::problem::{UNKNOWN_GROUP, UNKNOWN_TOPIC};
use api::{GroupCommand, GroupReply, Problem, Reply};
use model::ids::{PartitionId, TopicId, TopicPartition};
use model::offset::Offset;
use serde_json::{Map, Value, json};

use crate::answer::Answer;
use crate::ask::Ask;
use crate::changes::Undo;
use crate::clock;
use crate::desk::Desk;
use crate::float::real;
use crate::list::{Column, List};
use crate::offsets::{self, Committed, view};
use crate::tables::{Group, Tables};
use crate::topics::{is_dry_run, plan};
use lag::{Behind, Pace, Place, Trend};

/// Parameters of the list of groups.
pub(crate) const PARAMETERS: &[&str] = &["q", "sort", "limit", "page", "topic"];

struct Row<'a> {
    name: &'a str,
    group: &'a Group,
    lag: Lag,
}

/// The lag of a group.
#[derive(Clone, Debug, Default)]
struct Lag {
    records: u64,
    /// Partitions whose lag is unknown.
    unknown: usize,
    /// The positions with unread records, and their counts.
    places: Vec<(Place, u64)>,
    /// The topic with the most unread records, and how many topics the group reads.
    furthest: Option<(String, u64)>,
    topics: usize,
    committed: u64,
    end: u64,
}

const fn columns<'a>() -> [Column<Row<'a>>; 2] {
    [
        ("members", |a, b| a.group.members.cmp(&b.group.members)),
        ("lag_records", |a, b| a.lag.records.cmp(&b.lag.records)),
    ]
}

/// Offsets are committed by name, everything else goes by id.
struct Names<'a> {
    desk: &'a Desk,
    known: BTreeMap<String, Option<TopicView>>,
}

impl<'a> Names<'a> {
    const fn new(desk: &'a Desk) -> Self {
        let known = BTreeMap::new();
        Self { desk, known }
    }

    fn find_topic(&mut self, name: &str) -> Option<&TopicView> {
        if !self.known.contains_key(name) {
            let found = self.desk.topic(name);
            self.known.insert(name.to_owned(), found);
        }
        self.known.get(name)?.as_ref()
    }

    /// The id of a topic, and that of the topic which has its offsets.
    fn ids(&mut self, name: &str) -> Option<(TopicId, TopicId)> {
        self.find_topic(name)
            .map(|topic| (topic.id, topic.log_id()))
    }

    /// A commit as a position, with its lag.
    fn place(
        tables: &Tables,
        (topic, log): (TopicId, TopicId),
        (_, partition, offset): &(String, PartitionId, i64),
    ) -> Option<(Place, u64)> {
        let lag = tables.lag(log, *partition, *offset)?;
        let at = TopicPartition {
            topic,
            partition: *partition,
        };
        Some(((at, Offset::new(u64::try_from(*offset).ok()?)), lag))
    }

    fn lag(&mut self, tables: &Tables, group: &Group, topic: Option<&str>) -> Lag {
        let mut lag = Lag::default();
        let mut of_topic = (String::new(), 0);
        let mut id = None;
        let commits = group.commits.iter();
        for commit in commits.filter(|(own, ..)| topic.is_none_or(|topic| own == topic)) {
            // Commits are in the order of their topics.
            if of_topic.0 != commit.0 {
                lag.end_topic(std::mem::replace(&mut of_topic, (commit.0.clone(), 0)));
                lag.topics += 1;
                id = self.ids(&commit.0);
            }
            let place = id.and_then(|id| Self::place(tables, id, commit));
            let Some((place, records)) = place else {
                lag.unknown += 1;
                continue;
            };
            // Clients may commit any number.
            lag.records = lag.records.saturating_add(records);
            lag.committed = lag.committed.saturating_add(place.1.get());
            let end = place.1.get().saturating_add(records);
            lag.end = lag.end.saturating_add(end);
            of_topic.1 += records;
            if records > 0 {
                lag.places.push((place, records));
            }
        }
        lag.end_topic(of_topic);
        lag
    }
}

impl Lag {
    fn end_topic(&mut self, (topic, records): (String, u64)) {
        let furthest = self.furthest.as_ref().map_or(0, |(_, most)| *most);
        if !topic.is_empty() && (self.furthest.is_none() || records > furthest) {
            self.furthest = Some((topic, records));
        }
    }

    /// The JSON form, with the measurements and the trend.
    fn json(
        &self,
        group: &Group,
        pace: Option<Pace>,
        behind: &BTreeMap<Place, Behind>,
    ) -> Map<String, Value> {
        let is_known = self.unknown < group.commits.len();
        let found = || {
            self.places
                .iter()
                .filter_map(|(place, _)| behind.get(place))
        };
        let bytes: Option<u64> = found().map(|one| one.bytes).sum();
        let since = found().filter_map(|one| one.since_ms).min();
        let seconds = since
            .map(seconds_since)
            .or((self.records == 0).then_some(0.0));
        // The pace was measured over all topics of the group.
        let pace = pace.filter(|_| !group.is_filtered);
        let trend = Trend::of(self.records, pace, group.members).filter(|_| is_known);
        let (eta, growth) = match trend {
            Some(Trend::CatchingUp(seconds)) => (Some(seconds), None),
            Some(Trend::FallingBehind(rate)) => (None, Some(rate)),
            _ => (None, None),
        };
        let value = json!({
            "lag_records": is_known.then_some(self.records),
            "lag_bytes": bytes.filter(|_| is_known && found().count() == self.places.len()),
            "lag_seconds": seconds.filter(|_| is_known),
            "trend": trend.map(Trend::name),
            "caught_up_in_seconds": eta,
            "grows_per_second": growth,
            "partitions_unknown": self.unknown,
        });
        match value {
            Value::Object(value) => value,
            _ => Map::new(),
        }
    }
}

fn seconds_since(time_ms: i64) -> f64 {
    let passed = clock::wall_ms().saturating_sub(time_ms);
    real(u64::try_from(passed).unwrap_or(0)) / 1_000.0
}

/// The lag of a group, for the history.
pub(crate) struct Distance {
    pub(crate) records: u64,
    /// `None` for an inactive group, so that it raises no alert.
    pub(crate) seconds: Option<f64>,
}

/// The groups with the largest lag. Also updates the pace of every group.
pub(crate) async fn behind(desk: &Desk, tables: &Tables, count: usize) -> Vec<(String, Distance)> {
    let Ok(groups) = tables.groups() else {
        return Vec::new();
    };
    let mut names = Names::new(desk);
    let lags = groups
        .iter()
        .map(|(name, group)| (name.as_str(), names.lag(tables, group, None)));
    let lags: Vec<_> = lags.collect();
    let steps = lags.iter();
    desk.trail
        .step(steps.map(|(name, lag)| (*name, lag.committed, lag.end)));
    let mut lags = lags;
    lags.sort_by_key(|(_, lag)| Reverse(lag.records));
    lags.truncate(count);
    let furthest = |lag: &Lag| {
        let places = lag.places.iter();
        places
            .max_by_key(|(_, records)| *records)
            .map(|(place, _)| *place)
    };
    let places: Vec<Place> = lags.iter().filter_map(|(_, lag)| furthest(lag)).collect();
    let found = lag::measure(desk, &places).await;
    let distances = lags.into_iter().map(|(name, lag)| {
        let members = groups.get(name).map_or(0, |group| group.members);
        let trend = Trend::of(lag.records, desk.trail.pace(name), members);
        let since = furthest(&lag).and_then(|place| found.get(&place)?.since_ms);
        let seconds = since
            .map(seconds_since)
            .or((lag.records == 0).then_some(0.0));
        let distance = Distance {
            records: lag.records,
            seconds: seconds.filter(|_| trend != Some(Trend::NobodyReads)),
        };
        (name.to_owned(), distance)
    });
    distances.collect()
}

/// `GET /v1/groups`.
///
/// # Errors
/// A parameter is wrong, or a coordinator is still loading its log.
pub(crate) async fn list(ask: Ask) -> Result<Answer, Problem> {
    let tables = ask.visitor.tables().await?;
    let topic = ask.query.get("topic");
    let mut names = Names::new(&ask.desk);
    let groups = tables.groups()?.iter();
    let wanted = groups.filter(|(_, group)| {
        topic.is_none_or(|topic| group.commits.iter().any(|(own, ..)| own == topic))
    });
    let rows = wanted.map(|(name, group)| Row {
        name,
        group,
        lag: names.lag(&tables, group, topic),
    });
    let list = List {
        rows: rows.collect(),
        name: |row: &Row<'_>| row.name,
        columns: &columns(),
    };
    let page = list.choose(&ask.query)?;
    let places = page.rows.iter().flat_map(|row| &row.lag.places);
    let mut places: Vec<_> = places.collect();
    places.sort_by_key(|(_, records)| Reverse(*records));
    let places: Vec<Place> = places.into_iter().map(|(place, _)| *place).collect();
    let behind = lag::measure(&ask.desk, &places).await;
    let shown = page.json(|row| {
        let mut shown = row
            .lag
            .json(row.group, ask.desk.trail.pace(row.name), &behind);
        shown.extend([
            ("name".to_owned(), json!(row.name)),
            ("state".to_owned(), json!(row.group.state.name())),
            ("protocol_type".to_owned(), json!(row.group.protocol_type)),
            ("members".to_owned(), json!(row.group.members)),
            ("topics".to_owned(), json!(row.lag.topics)),
            (
                "topic".to_owned(),
                json!(row.lag.furthest.as_ref().map(|(name, _)| name)),
            ),
        ]);
        Value::Object(shown)
    });
    Ok(Answer::json(&shown))
}

/// `GET /v1/groups/{group}`.
///
/// # Errors
/// There is no such group, or its coordinator is still loading.
pub(crate) async fn describe(ask: Ask) -> Result<Answer, Problem> {
    let mut tables = ask.visitor.tables().await?;
    let view = view(ask.name(0), &*ask.visitor.cores()?).await;
    let exists = matches!(&view, Ok(view) if view.state != GroupState::Dead);
    if exists && known(&tables, ask.name(0)).is_err() {
        // The group is younger than the survey.
        tables = ask.visitor.tables_now().await?;
    }
    let (group, view) = (known(&tables, ask.name(0))?, view?);
    let members = view.members.iter().map(|member| {
        json!({
            "member": member.member,
            "instance": member.instance,
            "client": member.client_id,
            "host": member.client_host,
        })
    });
    let members: Vec<Value> = members.collect();
    let mut names = Names::new(&ask.desk);
    let lag = names.lag(&tables, group, None);
    let places: Vec<Place> = lag.places.iter().map(|(place, _)| *place).collect();
    let behind = lag::measure(&ask.desk, &places).await;
    let partitions = group.commits.iter().map(|commit| {
        let id = names.ids(&commit.0);
        let place = id.and_then(|id| Names::place(&tables, id, commit));
        let (topic, at, offset) = commit;
        let row = id.and_then(|(_, log)| tables.partition(log, *at));
        let records = place.map(|(_, records)| records);
        let found = place.and_then(|(place, _)| behind.get(&place));
        let at_end = records == Some(0);
        let seconds = found.and_then(|one| one.since_ms).map(seconds_since);
        json!({
            "topic": topic,
            "partition": at.get(),
            "committed": offset,
            "start": row.map(|row| row.log_start.get()),
            "end": row.map(|row| row.high_watermark.get()),
            "lag_records": records,
            "lag_bytes": found.and_then(|one| one.bytes).or(at_end.then_some(0)),
            "lag_seconds": seconds.or(at_end.then_some(0.0)),
        })
    });
    let partitions: Vec<Value> = partitions.collect();
    let may = ask.visitor.allowed(Resource::Group(ask.name(0)));
    let mut shown = lag.json(group, ask.desk.trail.pace(ask.name(0)), &behind);
    shown.extend([
        ("name".to_owned(), json!(view.group)),
        ("state".to_owned(), json!(view.state.name())),
        ("protocol_type".to_owned(), json!(view.protocol_type)),
        ("protocol".to_owned(), json!(view.protocol)),
        ("members".to_owned(), json!(members)),
        ("partitions".to_owned(), json!(partitions)),
        ("may".to_owned(), json!(may)),
    ]);
    Ok(Answer::json(&Value::Object(shown)))
}

fn known<'t>(tables: &'t Tables, name: &str) -> Result<&'t Group, Problem> {
    let group = tables.groups()?.get(name).map(AsRef::as_ref);
    group.ok_or_else(|| Problem::new(UNKNOWN_GROUP, format!("there is no group `{name}`")))
}

/// `DELETE /v1/groups/{group}`.
///
/// # Errors
/// The coordinator refuses it.
pub(crate) async fn delete(ask: Ask) -> Result<Answer, Problem> {
    let group = ask.name(0).to_owned();
    let tables = ask.visitor.tables_now().await?;
    if is_dry_run(&ask.query)? {
        let commits = &known(&tables, &group)?.commits;
        let step = json!({
            "what": format!("group {group}"),
            "before": { "committed_partitions": commits.len() },
            "after": null,
            "effect": "deletes its offsets in every topic; a consumer of this group starts afresh",
        });
        return Ok(plan(&[step]));
    }
    let command = GroupCommand::Delete {
        group: group.clone(),
    };
    match ask.visitor.cores()?.ask(command).await? {
        Reply::Group(GroupReply::Deleted(result)) => {
            result?;
            let commits = tables.groups().ok().and_then(|all| all.get(&group));
            let before = commits.map_or_else(Vec::new, |known| committed(&known.commits, None));
            let what = format!("deleted group {group}");
            ask.desk
                .changes
                .note(&ask.visitor, what, Undo::Offsets { group, before });
            Ok(Answer::empty())
        }
        _ => Err(Ask::no_answer()),
    }
}

fn committed(commits: &[(String, PartitionId, i64)], topic: Option<&str>) -> Vec<Committed> {
    let commits = commits.iter();
    let of_topic = commits.filter(|(own, ..)| topic.is_none_or(|topic| own == topic));
    let places = of_topic.map(|(topic, partition, offset)| Committed {
        topic: topic.clone(),
        partition: *partition,
        offset: Some(*offset),
    });
    places.collect()
}

/// `DELETE /v1/groups/{group}/topics/{topic}`: deletes the offsets of a topic that the group no
/// longer reads, so that its lag raises no alert.
///
/// # Errors
/// It reads the topic now, or never did.
pub(crate) async fn forget_topic(ask: Ask) -> Result<Answer, Problem> {
    let (group, topic) = (ask.name(0).to_owned(), ask.name(1).to_owned());
    let tables = ask.visitor.tables_now().await?;
    let before = committed(&known(&tables, &group)?.commits, Some(&topic));
    if before.is_empty() {
        let detail = format!("group `{group}` has no offsets in `{topic}`");
        return Err(Problem::new(UNKNOWN_TOPIC, detail));
    }
    let step = json!({
        "what": format!("group {group} in topic {topic}"),
        "before": { "committed_partitions": before.len() },
        "after": null,
        "effect": "deletes its offsets; a consumer of this group that reads the topic again starts afresh",
    });
    if is_dry_run(&ask.query)? {
        return Ok(plan(&[step]));
    }
    offsets::forget(&group, &*ask.visitor.cores()?, &before).await?;
    let what = format!("group {group} forgot topic {topic}");
    let change = ask
        .desk
        .changes
        .note(&ask.visitor, what, Undo::Offsets { group, before });
    Ok(Answer::json(&json!({ "plan": [step], "change": change })))
}
