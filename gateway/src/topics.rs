//! Topics over HTTP: lists, details, changes and dry runs.
//!
//! Owns: the form of topics, partitions and configurations as data.
//! Never: validates a change; the broker does.
//! Invariants: with `dry_run=true` nothing changes, and the answer describes the planned change.
//! Source: docs/design/gateway.md#http.

pub(crate) mod purge;

use std::collections::BTreeMap;

use api::access::{Operation, Resource};
use api::metadata::{ConfigResource, CreatedTopic, NewTopic, TopicKey, TopicView};
use api::problem::{BAD_PARAMETER, UNKNOWN_TOPIC};
use api::{Problem, Reply, TopicCommand, TopicReply};
use model::time::words::date_text;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::access::Visitor;
use crate::answer::Answer;
use crate::ask::Ask;
use crate::body::Whole;
use crate::changes::Undo;
use crate::configs::{self, Settings};
use crate::cores::Cores;
use crate::list::{Column, List};
use crate::query::Query;
use crate::tables::{Rates, Tables};

/// The parameters of every mutating request.
pub(crate) const CHANGE: &[&str] = &["dry_run"];

/// One step of a planned change.
pub(crate) fn step(what: &str, before: &Value, after: &Value, effect: &str) -> Value {
    json!({ "what": what, "before": before, "after": after, "effect": effect })
}

/// Parameters of the list of topics.
pub(crate) const LIST: &[&str] = &["q", "sort", "limit", "page", "internal"];

/// Whether nothing is to be changed.
///
/// # Errors
/// The parameter is invalid.
pub(crate) fn is_dry_run(query: &Query) -> Result<bool, Problem> {
    flag(query, "dry_run")
}

pub(crate) fn flag(query: &Query, name: &str) -> Result<bool, Problem> {
    match query.get(name) {
        None | Some("false") => Ok(false),
        Some("true") => Ok(true),
        Some(other) => {
            let detail = format!("{name} is `{other}`; it can be true or false");
            Err(Problem::new(BAD_PARAMETER, detail))
        }
    }
}

pub(crate) fn plan(steps: &[Value]) -> Answer {
    Answer::json(&json!({ "plan": steps }))
}

/// A topic of that name.
///
/// # Errors
/// The visitor may not describe it, whether it exists or not (V3); or there is none.
pub(crate) fn find(visitor: &Visitor, name: &str) -> Result<TopicView, Problem> {
    visitor.require(Operation::Describe, Resource::Topic(name))?;
    let found = visitor.desk.topic(name);
    found.ok_or_else(|| Problem::new(UNKNOWN_TOPIC, format!("there is no topic `{name}`")))
}

struct Row {
    view: TopicView,
    records: u64,
    /// Partitions that no leader reported; the totals leave them out.
    unknown: usize,
    bytes: u64,
    newest: Option<i64>,
    rates: Option<Rates>,
    groups: Option<usize>,
    /// What a view shows; `null` for a topic with logs.
    shows: Value,
}

const COLUMNS: &[Column<Row>] = &[
    ("partitions", |a, b| {
        a.view.partitions.len().cmp(&b.view.partitions.len())
    }),
    ("records", |a, b| a.records.cmp(&b.records)),
    ("size_bytes", |a, b| a.bytes.cmp(&b.bytes)),
    ("newest", |a, b| a.newest.cmp(&b.newest)),
    ("bytes_in_per_second", |a, b| {
        let rate = |row: &Row| row.rates.unwrap_or_default().bytes_in;
        rate(a).total_cmp(&rate(b))
    }),
    ("groups", |a, b| a.groups.cmp(&b.groups)),
];

impl Row {
    fn of(
        visitor: &Visitor,
        view: TopicView,
        tables: &Tables,
        readers: Option<&BTreeMap<&str, usize>>,
    ) -> Self {
        let logs = view.source.as_ref().map_or(view.partitions.len(), |_| 0);
        let rows = || tables.of_topic(&view);
        let held = |row: &api::survey::PartitionRow| {
            row.high_watermark.get().saturating_sub(row.log_start.get())
        };
        Self {
            records: rows().map(held).sum(),
            unknown: logs.saturating_sub(rows().count()),
            bytes: rows().map(|row| row.bytes).sum(),
            newest: rows().filter_map(|row| row.newest).max(),
            rates: tables.rates(view.id),
            groups: readers.map(|all| all.get(view.name.as_str()).copied().unwrap_or(0)),
            shows: shows(visitor, &view),
            view,
        }
    }

    fn json(&self) -> Value {
        let rate = |of: fn(Rates) -> f64| self.rates.map(of);
        json!({
            "name": self.view.name,
            "id": self.view.id.to_string(),
            "internal": self.view.is_internal,
            "partitions": self.view.partitions.len(),
            "unknown_partitions": self.unknown,
            "records": self.records,
            "size_bytes": self.bytes,
            "newest": time(self.newest),
            "records_in_per_second": rate(|rates| rates.records_in),
            "bytes_in_per_second": rate(|rates| rates.bytes_in),
            "bytes_out_per_second": rate(|rates| rates.bytes_out),
            "groups": self.groups,
            "view": self.shows,
        })
    }
}

/// The source and the rule of a view. They are configs, so a visitor without the right to those learns only that it is one.
fn shows(visitor: &Visitor, topic: &TopicView) -> Value {
    let Some(source) = &topic.source else {
        return Value::Null;
    };
    let may_see = visitor.may(Operation::DescribeConfigs, Resource::Topic(&topic.name));
    let source = Some(source).filter(|_| may_see);
    json!({
        "of": source.map(|source| &source.name),
        "filter": source.and_then(|source| source.filter.as_ref()),
        "newest": source.map(|source| source.is_newest),
    })
}

/// A time as people and programs read it; `null` if there is none.
pub(crate) fn time(ms: Option<i64>) -> Option<String> {
    ms.filter(|ms| *ms >= 0).map(date_text)
}

/// How many groups committed offsets of each topic; `None` while groups are not known.
fn readers(tables: &Tables) -> Option<BTreeMap<&str, usize>> {
    let mut readers = BTreeMap::new();
    for group in tables.groups().ok()?.values() {
        for topic in group.topics() {
            *readers.entry(topic).or_insert(0) += 1;
        }
    }
    Some(readers)
}

/// `GET /v1/topics`.
///
/// # Errors
/// A parameter is wrong, or the cores do not answer.
pub(crate) async fn list(ask: Ask) -> Result<Answer, Problem> {
    let tables = ask.visitor.tables().await?;
    let readers = readers(&tables);
    let has_internal = flag(&ask.query, "internal")?;
    let topics = ask.visitor.topics().into_iter();
    let topics = topics.filter(|topic| has_internal || !topic.is_internal);
    let row = |view| Row::of(&ask.visitor, view, &tables, readers.as_ref());
    let list = List {
        rows: topics.map(row).collect(),
        name: |row: &Row| &row.view.name,
        columns: COLUMNS,
    };
    let page = list.choose(&ask.query)?;
    Ok(Answer::json(&page.json(Row::json)))
}

/// `GET /v1/topics/{topic}`.
///
/// # Errors
/// There is no such topic, or the cores do not answer.
pub(crate) async fn describe(ask: Ask) -> Result<Answer, Problem> {
    let view = find(&ask.visitor, ask.name(0))?;
    let tables = ask.visitor.tables().await?;
    let readers = readers(&tables);
    let mut shown = Row::of(&ask.visitor, view, &tables, readers.as_ref()).json();
    shown["may"] = json!(ask.visitor.allowed(Resource::Topic(ask.name(0))));
    Ok(Answer::json(&shown))
}

/// `GET /v1/topics/{topic}/partitions`.
///
/// # Errors
/// There is no such topic, or the cores do not answer.
pub(crate) async fn partitions(ask: Ask) -> Result<Answer, Problem> {
    let view = find(&ask.visitor, ask.name(0))?;
    let tables = ask.visitor.tables().await?;
    let shards = ask.visitor.cores()?.shards();
    let one = |partition: &api::metadata::PartitionView| {
        let at = partition.partition;
        let row = tables.partition(view.log_id(), at);
        let own = row.filter(|_| view.source.is_none());
        let core = ask.desk.core_of(
            model::ids::TopicPartition {
                topic: view.id,
                partition: at,
            },
            shards,
        );
        json!({
            "partition": at.get(),
            "leader": partition.leader.map(model::ids::BrokerId::get),
            "replicas": Vec::from_iter(partition.replicas.iter().map(|id| id.get())),
            "in_sync": Vec::from_iter(partition.isr.iter().map(|id| id.get())),
            "core": core.map(|(_, shard)| shard.get()),
            "start": row.map(|row| row.log_start.get()),
            "end": row.map(|row| row.high_watermark.get()),
            "size_bytes": row.map(|_| own.map_or(0, |row| row.bytes)),
            "newest": time(own.and_then(|row| row.newest)),
        })
    };
    let items: Vec<Value> = view.partitions.iter().map(one).collect();
    Ok(Answer::json(
        &json!({ "items": items, "total": items.len() }),
    ))
}

/// `GET /v1/topics/{topic}/configs`.
///
/// # Errors
/// There is no such topic, or the cores do not answer.
pub(crate) async fn configs(ask: Ask) -> Result<Answer, Problem> {
    let name = find(&ask.visitor, ask.name(0))?.name;
    let entries = configs::entries(&*ask.visitor.cores()?, ConfigResource::Topic(name)).await?;
    let items: Vec<Value> = entries.iter().map(configs::entry).collect();
    Ok(Answer::json(
        &json!({ "items": items, "total": items.len() }),
    ))
}

/// A value that does not fit the type exceeds the limit anyway.
fn small(count: Whole) -> u32 {
    u32::try_from(count.0).unwrap_or(u32::MAX)
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Creation {
    name: String,
    partitions: Option<Whole>,
    replication_factor: Option<Whole>,
    #[serde(default)]
    configs: Settings,
}

/// `POST /v1/topics`.
///
/// # Errors
/// The broker refuses it.
pub(crate) async fn create(ask: Ask) -> Result<Answer, Problem> {
    let wanted: Creation = ask.body_as()?;
    let is_dry_run = is_dry_run(&ask.query)?;
    let configs = wanted.configs.iter();
    let topic = NewTopic {
        name: wanted.name.clone(),
        partitions: wanted.partitions.map(small),
        replication_factor: wanted
            .replication_factor
            .map(|factor| u16::try_from(factor.0).unwrap_or(u16::MAX)),
        assignment: Vec::new(),
        configs: configs
            .map(|(name, value)| (name.clone(), configs::setting(value)))
            .collect(),
    };
    let command = TopicCommand::Create {
        topics: vec![topic],
        validate_only: is_dry_run,
    };
    let created = match ask.visitor.cores()?.ask(command).await? {
        Reply::Topic(TopicReply::Created(mut topics)) if !topics.is_empty() => {
            topics.swap_remove(0).1?
        }
        _ => return Err(Ask::no_answer()),
    };
    let after = as_created(&wanted.name, &created);
    if is_dry_run {
        let what = format!("topic {}", wanted.name);
        return Ok(plan(&[step(&what, &Value::Null, &after, "creates it")]));
    }
    let what = format!("created topic {}", wanted.name);
    ask.desk.changes.note(&ask.visitor, what, Undo::Never);
    Ok(Answer::json(&after).with_status(201))
}

fn as_created(name: &str, created: &CreatedTopic) -> Value {
    json!({
        "name": name,
        "partitions": created.partitions,
        "replication_factor": created.replication_factor,
    })
}

/// `DELETE /v1/topics/{topic}`.
///
/// # Errors
/// The broker refuses it.
pub(crate) async fn delete(ask: Ask) -> Result<Answer, Problem> {
    let view = find(&ask.visitor, ask.name(0))?;
    if is_dry_run(&ask.query)? {
        let tables = ask.visitor.tables().await?;
        let readers = readers(&tables);
        let what = format!("topic {}", view.name);
        let views = ask.desk.views().into_iter();
        let views = match views
            .filter(|one| one.id != view.id && one.log_id() == view.id)
            .count()
        {
            0 => String::new(),
            count => format!("; its {count} views are deleted with it"),
        };
        let row = Row::of(&ask.visitor, view, &tables, readers.as_ref());
        let groups = row.groups.map_or_else(
            || "; which groups read it is not known now".to_owned(),
            |groups| format!("; {groups} groups lose their offsets in it"),
        );
        let effect = format!(
            "deletes {}{} records in {} partitions for good{groups}{views}",
            if row.unknown > 0 && !ask.desk.peers().is_empty() {
                "at least "
            } else {
                ""
            },
            row.records,
            row.view.partitions.len()
        );
        let effect = match row.view.source {
            Some(_) => format!("deletes the view, and no record of its source{groups}"),
            None => effect,
        };
        return Ok(plan(&[step(&what, &row.json(), &Value::Null, &effect)]));
    }
    let topics = vec![TopicKey::Id(view.id)];
    match ask
        .visitor
        .cores()?
        .ask(TopicCommand::Delete { topics })
        .await?
    {
        Reply::Topic(TopicReply::Deleted(mut topics)) if !topics.is_empty() => {
            topics.swap_remove(0).result?;
            let what = format!("deleted topic {}", view.name);
            ask.desk.changes.note(&ask.visitor, what, Undo::Never);
            Ok(Answer::empty())
        }
        _ => Err(Ask::no_answer()),
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Alteration {
    partitions: Option<Whole>,
    #[serde(default)]
    configs: Settings,
}

/// `PATCH /v1/topics/{topic}`: more partitions, other configuration.
///
/// # Errors
/// The broker refuses it. Nothing is changed then, unless the problem says so.
pub(crate) async fn alter(ask: Ask) -> Result<Answer, Problem> {
    let view = find(&ask.visitor, ask.name(0))?;
    let wanted: Alteration = ask.body_as()?;
    let is_dry_run = is_dry_run(&ask.query)?;
    let cores = ask.visitor.cores()?;
    let resource = ConfigResource::Topic(view.name.clone());
    let partitions = wanted.partitions.map(small);
    // Both are checked before either is done.
    let mut steps = Vec::new();
    if let Some(count) = partitions {
        add_partitions(&cores, (&view.name, count, true)).await?;
        let before = json!(view.partitions.len());
        let effect = "adds partitions: records with keys may go to other partitions than before";
        steps.push(step("partitions", &before, &json!(count), effect));
    }
    let mut before = Settings::new();
    if !wanted.configs.is_empty() {
        let prepared = configs::prepare(&cores, &resource, &wanted.configs).await?;
        steps.extend(prepared.0);
        before = prepared.1;
        warn_of_drain(&ask, &view.name, &mut steps).await;
    }
    if is_dry_run || steps.is_empty() {
        return Ok(plan(&steps));
    }
    if let Some(count) = partitions {
        add_partitions(&cores, (&view.name, count, false)).await?;
    }
    if !wanted.configs.is_empty() {
        configs::set(&cores, (&resource, &wanted.configs, false)).await?;
    }
    let keys = before.keys().map(String::as_str);
    let keys = keys.chain(wanted.partitions.map(|_| "partitions"));
    let what = format!(
        "changed {} of topic {}",
        keys.collect::<Vec<_>>().join(", "),
        view.name
    );
    let undo = match wanted.partitions {
        // Partitions are never removed.
        Some(_) => Undo::Never,
        None => Undo::Configs { resource, before },
    };
    let change = ask.desk.changes.note(&ask.visitor, what, undo);
    Ok(Answer::json(&json!({ "plan": steps, "change": change })))
}

/// Tells in the step that sets `drain` which consumer groups may miss records. A change never fails for that.
async fn warn_of_drain(ask: &Ask, topic: &str, steps: &mut [Value]) -> Option<()> {
    let drains = |step: &&mut Value| {
        step["what"] == "rapidmq.queue.retention"
            && step["after"].as_str().map(str::trim) == Some("drain")
    };
    let step = steps.iter_mut().find(drains)?;
    let tables = ask.visitor.tables().await.ok();
    let groups = tables.as_ref().and_then(|tables| tables.groups().ok());
    let readers = groups.map(|all| {
        let reading = all
            .iter()
            .filter(|(_, group)| group.topics().any(|own| own == topic));
        reading.map(|(name, _)| name.as_str()).collect::<Vec<_>>()
    });
    let warning = api::queue::drain_warning(topic, readers.as_deref())?;
    *step.get_mut("effect")? = json!(warning);
    Some(())
}

async fn add_partitions(
    cores: &Cores,
    (topic, count, validate_only): (&str, u32, bool),
) -> Result<(), Problem> {
    let command = TopicCommand::CreatePartitions {
        topics: vec![(topic.to_owned(), count, Vec::new())],
        validate_only,
    };
    match cores.ask(command).await? {
        Reply::Topic(TopicReply::PartitionsCreated(mut topics)) if !topics.is_empty() => {
            Ok(topics.swap_remove(0).1?)
        }
        _ => Err(Ask::no_answer()),
    }
}
