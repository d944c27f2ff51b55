//! `POST /v1/topics/{topic}/records`.
//!
//! Owns: bodies of one record and of many, the batch of each partition.
//! Never: says that a record is stored before the broker did.
//! Invariants: one result per record, in the order of the body.
//! Source: docs/design/gateway.md#records.

use std::collections::BTreeMap;

use api::access::{Operation, Resource};
use api::error::AppendError;
use api::keys::Expects;
use api::metadata::{TopicFilter, TopicKey, TopicView};
use api::partition::{Acks, Append, AppendIf, Appended, HeaderFound, Scrutiny};
use api::problem::{BAD_BODY, BAD_PARAMETER, TOO_LARGE, UNKNOWN_PARTITION};
use api::{PartitionCommand, PartitionReply, Problem, Reply, TopicCommand, TopicReply};
use futures_util::future::join_all;
use model::batch::{BatchBuilder, BatchInfo, NewRecord};
use model::ids::PartitionId;
use model::limits::http::ANSWER_TIME_MAX;
use model::limits::http::{BODY_BYTES_MAX, WRITTEN_MAX};
use model::partitioner::partition_for;
use model::text::without_bom;
use model::time::words::date_text;
use serde::de::{Error, IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::spawn_local;

use super::ids::Ids;
use super::{conditions, value};
use crate::answer::{self, Answer, NDJSON};
use crate::ask::Ask;
use crate::body::{Lines, Whole};
use crate::clock;
use crate::cores::Cores;
use crate::list::number;
use crate::{topics, untaken};

/// Parameters of a write.
pub(crate) const PARAMETERS: &[&str] = &["key", "partition", "acks", "if_key", "idempotency_key"];

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Many {
    #[serde(deserialize_with = "bounded")]
    records: Vec<One>,
}

/// Records of a body. Short ones take many times the memory of their text, so the bound holds while they are read.
fn bounded<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<One>, D::Error> {
    struct Bounded;
    impl<'de> Visitor<'de> for Bounded {
        type Value = Vec<One>;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            write!(f, "a list of at most {WRITTEN_MAX} records")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut all: A) -> Result<Vec<One>, A::Error> {
            let mut records = Vec::new();
            while let Some(record) = all.next_element()? {
                if records.len() == WRITTEN_MAX {
                    return Err(A::Error::invalid_length(records.len() + 1, &self));
                }
                records.push(record);
            }
            Ok(records)
        }
    }
    from.deserialize_seq(Bounded)
}

/// A record in a request. Most fields are optional.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct One {
    partition: Option<Whole>,
    #[serde(default, rename = "offset")]
    _offset: Option<u64>,
    #[serde(default, rename = "timestamp")]
    _timestamp: Option<IgnoredAny>,
    key: Option<Box<RawValue>>,
    value: Option<Box<RawValue>>,
    #[serde(default)]
    headers: Vec<Header>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Header {
    name: String,
    value: Option<Box<RawValue>>,
}

/// A record in bytes, and where it goes.
pub(crate) struct Ready {
    pub(crate) partition: PartitionId,
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) value: Option<Vec<u8>>,
    pub(crate) headers: Vec<(String, Option<Vec<u8>>)>,
}

/// The place of a record, and its time unless it is a duplicate.
type Stored = Result<(PartitionId, u64, Option<i64>), Problem>;

/// Writes the records of the body.
///
/// # Errors
/// None of them was stored.
pub(crate) async fn write(ask: Ask) -> Result<Answer, Problem> {
    let cores = ask.visitor.cores()?;
    let topic = topic(&ask, &cores).await?;
    let acks = acks(&ask)?;
    let records = records(&ask, &topic, &Ids::of(&ask, &topic)?)?;
    let expects = condition(&ask, &topic, &records)?;
    let results = store_all(&cores, (&topic, acks), &records, expects).await;
    let is_whole = results.iter().all(Result::is_ok);
    let first = results
        .first()
        .filter(|_| results.iter().all(Result::is_err));
    if let Some(Err(problem)) = first {
        return Err(problem.clone());
    }
    let shown: Vec<Value> = results.iter().map(show).collect();
    let answer = Answer::json(&json!({ "results": shown }));
    Ok(answer.with_status(if is_whole { 200 } else { 207 }))
}

/// The condition of the request.
fn condition(ask: &Ask, topic: &TopicView, records: &[Ready]) -> Result<Option<Expects>, Problem> {
    let key = ask.query.get("if_key").map(|key| key.to_owned().into());
    conditions::expects(ask, (topic, records), key)
}

/// One result per record, in their order.
async fn store_all(
    cores: &Cores,
    (topic, acks): (&TopicView, Acks),
    records: &[Ready],
    expects: Option<Expects>,
) -> Vec<Stored> {
    let mut batches = BTreeMap::<PartitionId, Vec<usize>>::new();
    for (index, record) in records.iter().enumerate() {
        batches.entry(record.partition).or_default().push(index);
    }
    let mut results: Vec<Option<Stored>> = records.iter().map(|_| None).collect();
    // All partitions wait for the device together.
    let stored = batches.iter().map(|(partition, indexes)| {
        let chosen = indexes.iter().filter_map(|index| records.get(*index));
        store_each(
            cores,
            (topic, *partition, acks),
            chosen.collect(),
            expects.clone(),
        )
    });
    let stored = join_all(stored).await;
    for (indexes, stored) in batches.into_values().zip(stored) {
        for (index, one) in indexes.into_iter().zip(stored) {
            if let Some(result) = results.get_mut(index) {
                *result = Some(one);
            }
        }
    }
    results.into_iter().flatten().collect()
}

/// Stores the records of one partition. An answer names one offset, so a batch in which only some are duplicates is halved.
async fn store_each(
    cores: &Cores,
    to @ (_, partition, _): (&TopicView, PartitionId, Acks),
    records: Vec<&Ready>,
    expects: Option<Expects>,
) -> Vec<Stored> {
    let (mut results, mut runs) = (Vec::new(), vec![records.as_slice()]);
    while let Some(run) = runs.pop() {
        let now = clock::wall_ms();
        let problem = match append(cores, to, (run.iter().copied(), now), expects.clone()).await {
            Ok(Ok(appended)) => {
                let is_new = appended.header != HeaderFound::Repeated;
                let time = is_new.then(|| appended.log_append_time.unwrap_or(now));
                let offsets = (appended.base_offset.get()..).take(run.len());
                results.extend(offsets.map(|offset| Ok((partition, offset, time))));
                continue;
            }
            // A condition speaks of the whole batch.
            Ok(Err(AppendError::PartlyRepeated)) if expects.is_none() && run.len() > 1 => {
                let (early, late) = run.split_at(run.len() / 2);
                runs.extend([late, early]);
                continue;
            }
            Ok(Err(error)) => error.into(),
            Err(problem) => problem,
        };
        // No record passes one that has failed.
        results.resize(records.len(), Err(problem));
        break;
    }
    results
}

/// Answers that wait for a client that first writes all and then reads.
const ANSWERS_MAX: usize = 1_024;
/// Lines that are stored together at most.
const LINES_MAX: usize = 1_000;

/// Writes a record per line, as long as the body lasts; each answer line has the results of some lines.
///
/// # Errors
/// The topic does not exist, or a parameter is wrong. What goes wrong later is told in the answer, which ends with it.
pub(crate) async fn write_lines(ask: Ask, mut lines: Lines) -> Result<Answer, Problem> {
    let cores = ask.visitor.cores()?;
    let topic = topic(&ask, &cores).await?;
    let acks = acks(&ask)?;
    // A stream is many batches, so it can have no condition.
    condition(&ask, &topic, &[])?;
    let ids = Ids::of(&ask, &topic)?;
    let (answers, sent) = mpsc::channel(ANSWERS_MAX);
    spawn_local(async move {
        loop {
            let told = match next_results(&ask, (&cores, &topic, acks), &ids, &mut lines).await {
                Ok(None) => return,
                Ok(Some(results)) => Ok(json!({ "results": results })),
                Err(problem) => Err(json!({ "problem": answer::problem_json(&problem, None) })),
            };
            let is_over = told.is_err();
            let (Ok(text) | Err(text)) = told;
            let Ok(text) = untaken::hold(&ask.desk, format!("{text}\n").into()) else {
                return;
            };
            if answers.send(text).await.is_err() || is_over {
                return;
            }
        }
    });
    Ok(Answer::stream(NDJSON, sent))
}

async fn next_results(
    ask: &Ask,
    (cores, topic, acks): (&Cores, &TopicView, Acks),
    ids: &Ids,
    lines: &mut Lines,
) -> Result<Option<Vec<Value>>, Problem> {
    let texts = ask
        .visitor
        .while_allowed(Operation::Write, &topic.name, lines.next(LINES_MAX))
        .await?;
    ask.visitor
        .require(Operation::Write, Resource::Topic(&topic.name))?;
    if texts.is_empty() {
        return Ok(None);
    }
    let parsed = texts.iter().map(|line| {
        let one: One = serde_json::from_slice(without_bom(line))
            .map_err(|error| Problem::new(BAD_BODY, error.to_string()))?;
        ready(ask, topic, ids, one)
    });
    let parsed = parsed.collect::<Result<Vec<_>, Problem>>()?;
    let results = store_all(cores, (topic, acks), &parsed, None).await;
    Ok(Some(results.iter().map(show).collect()))
}

fn show(stored: &Stored) -> Value {
    match stored {
        Ok((partition, offset, None)) => {
            json!({ "partition": partition.get(), "offset": offset, "duplicate": true })
        }
        Ok((partition, offset, Some(time))) => json!({
            "partition": partition.get(),
            "offset": offset,
            "timestamp": date_text(*time),
        }),
        Err(problem) => json!({ "problem": answer::problem_json(problem, None) }),
    }
}

/// The topic, created with defaults if it is missing and the broker creates topics that clients ask for.
async fn topic(ask: &Ask, cores: &Cores) -> Result<TopicView, Problem> {
    let name = ask.name(0);
    let missing = match topics::find(&ask.visitor, name) {
        Ok(topic) => return Ok(topic),
        Err(problem) => problem,
    };
    let command = TopicCommand::Describe {
        topics: TopicFilter::These(vec![TopicKey::Name(name.to_owned())]),
        auto_create: true,
    };
    match cores.ask(command).await? {
        Reply::Topic(TopicReply::Described(mut view)) if !view.topics.is_empty() => {
            view.topics.swap_remove(0).1.map_err(|_| missing)
        }
        _ => Err(missing),
    }
}

fn acks(ask: &Ask) -> Result<Acks, Problem> {
    match ask.query.get("acks") {
        None | Some("all") => Ok(Acks::All),
        Some("leader") => Ok(Acks::Leader),
        Some("none") => Ok(Acks::None),
        Some(other) => {
            let detail = format!("acks is `{other}`; it can be all, leader or none");
            Err(Problem::new(BAD_PARAMETER, detail))
        }
    }
}

/// Records of a JSON body; any other body is the value of one record.
fn records(ask: &Ask, topic: &TopicView, ids: &Ids) -> Result<Vec<Ready>, Problem> {
    if ask.has_json() {
        let many: Many = ask.body_as()?;
        if many.records.is_empty() {
            return Err(Problem::new(BAD_BODY, "`records` is empty"));
        }
        let records = many.records.into_iter();
        return records.map(|one| ready(ask, topic, ids, one)).collect();
    }
    let (key, partition) = defaults(ask)?;
    let headers = ask.headers.iter();
    let headers = headers.map(|(name, value)| (name.clone(), Some(value.as_bytes().to_vec())));
    let mut headers = headers.collect();
    let turn = ids.give(ask, &mut headers);
    Ok(vec![Ready {
        partition: choose(topic, partition, key.as_deref(), turn)?,
        key,
        value: Some(ask.body.to_vec()),
        headers,
    }])
}

/// Key and partition of records that name none.
fn defaults(ask: &Ask) -> Result<(Option<Vec<u8>>, Option<u32>), Problem> {
    let partition = number(&ask.query, "partition")?;
    let partition = partition.map(|number| u32::try_from(number).unwrap_or(u32::MAX));
    Ok((
        ask.query.get("key").map(|key| key.as_bytes().to_vec()),
        partition,
    ))
}

/// A record in bytes.
fn ready(ask: &Ask, topic: &TopicView, ids: &Ids, one: One) -> Result<Ready, Problem> {
    let bytes = |data: Option<&RawValue>| data.map_or(Ok(None), value::bytes);
    let (key, partition) = defaults(ask)?;
    let headers = one
        .headers
        .into_iter()
        .map(|header| Ok::<_, Problem>((header.name, bytes(header.value.as_deref())?)));
    let key = match bytes(one.key.as_deref())? {
        Some(key) => Some(key),
        None => key,
    };
    let mut headers = headers.collect::<Result<_, _>>()?;
    let turn = ids.give(ask, &mut headers);
    let wanted = one.partition;
    let wanted = wanted.map(|wanted| u32::try_from(wanted.0).unwrap_or(u32::MAX));
    Ok(Ready {
        partition: choose(topic, wanted.or(partition), key.as_deref(), turn)?,
        key,
        value: bytes(one.value.as_deref())?,
        headers,
    })
}

/// The partition that is wanted, or else that of the key, or else the one whose turn it is.
pub(crate) fn choose(
    topic: &TopicView,
    wanted: Option<u32>,
    key: Option<&[u8]>,
    turn: usize,
) -> Result<PartitionId, Problem> {
    let count = topic.partitions.len();
    let partition = wanted.unwrap_or_else(|| partition_for(key, count, turn));
    if usize::try_from(partition).is_ok_and(|partition| partition < count) {
        return Ok(PartitionId::new(partition));
    }
    let detail = format!(
        "{} has {count} partitions, there is no {partition}",
        topic.name
    );
    Err(Problem::new(UNKNOWN_PARTITION, detail))
}

/// Stores the records of one partition as one batch: offset of the first, and their time.
pub(crate) async fn store(
    cores: &Cores,
    to: (&TopicView, PartitionId, Acks),
    records: impl Iterator<Item = &Ready>,
    expects: Option<Expects>,
) -> Result<(u64, i64), Problem> {
    let now = clock::wall_ms();
    let appended = append(cores, to, (records, now), expects).await??;
    Ok((
        appended.base_offset.get(),
        appended.log_append_time.unwrap_or(now),
    ))
}

/// Sends records with this time as one batch.
async fn append(
    cores: &Cores,
    (topic, partition, acks): (&TopicView, PartitionId, Acks),
    (records, now): (impl Iterator<Item = &Ready>, i64),
    expects: Option<Expects>,
) -> Result<Result<Appended, AppendError>, Problem> {
    let mut builder = BatchBuilder::new(now);
    for record in records {
        let headers: Vec<_> = record
            .headers
            .iter()
            .map(|(name, value)| (name.as_bytes(), value.as_deref()))
            .collect();
        let record = NewRecord {
            timestamp_ms: now,
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            headers: &headers,
        };
        let pushed = builder.push(&record);
        pushed.map_err(|error| Problem::new(TOO_LARGE, error.to_string()))?;
    }
    let batch = builder.build();
    let info = BatchInfo::parse(&batch);
    let info = info.map_err(|error| Problem::new(TOO_LARGE, error.to_string()))?;
    let append = Append {
        topic: TopicKey::Id(topic.id),
        partition,
        acks,
        batch,
        info,
        timeout_ms: u32::try_from(ANSWER_TIME_MAX.as_millis()).unwrap_or(u32::MAX),
        inspect_bytes_max: BODY_BYTES_MAX,
        scrutiny: Scrutiny::Exact,
        transaction: None,
    };
    let command = match expects {
        Some(expects) => PartitionCommand::AppendIf(Box::new(AppendIf { append, expects })),
        None => PartitionCommand::Append(append),
    };
    match cores.ask(command).await? {
        Reply::Partition(PartitionReply::Appended(appended)) => Ok(appended),
        _ => Err(Ask::no_answer()),
    }
}
