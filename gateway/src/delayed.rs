//! `/v1/delayed`: the records and schedules that wait in a topic.
//!
//! Owns: gathering the lists of the partitions, and the request for a cancellation.
//! Never: shows a list that lacks a partition.
//! Invariants: the first records of the topic are among the first of each partition.
//! Source: docs/delays.md#list-and-cancel, docs/design/delays.md#lists-and-cancellations.

use std::collections::BTreeMap;
use std::rc::Rc;

use api::delay::{DelayCommand, DelayWish, Waiting, Waitlist};
use api::metadata::{TopicKey, TopicView};
use api::problem::{BAD_PARAMETER, UNKNOWN_PARTITION};
use api::{PartitionCommand, PartitionReply, Problem, Reply};
use bytes::Bytes;
use model::ids::{PartitionId, TopicId};
use model::limits::delay::LISTED_MAX;
use model::offset::Offset;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::answer::Answer;
use crate::ask::Ask;
use crate::cores::Cores;
use crate::list::number;
use crate::topics::{find, time};

/// Parameters of a list.
pub(crate) const LIST: &[&str] = &["partition", "max"];

/// Parameters of a cancellation.
pub(crate) const CANCEL: &[&str] = &["partition", "offset"];

/// The default length of a list.
const RECORDS: u32 = 100;

/// Partitions that one list asks at a time. Each answer may have half a megabyte.
const ASKED_MAX: usize = 16;

/// `GET /v1/delayed/{topic}`.
///
/// # Errors
/// There is no such topic or partition, or a partition has no leader.
pub(crate) async fn list(ask: Ask) -> Result<Answer, Problem> {
    let topic = find(&ask.visitor, ask.name(0))?;
    let max =
        number(&ask.query, "max")?.map_or(RECORDS, |max| u32::try_from(max).unwrap_or(u32::MAX));
    let max = max.clamp(1, LISTED_MAX);
    let partitions = match partition(&ask, &topic)? {
        Some(one) => vec![one],
        None => topic.partitions.iter().map(|one| one.partition).collect(),
    };
    let cores = ask.visitor.cores()?;
    let _turn = ask.desk.readers.acquire().await;
    let (mut first, mut records, mut schedules) = (BTreeMap::new(), 0, 0);
    for some in partitions.chunks(ASKED_MAX) {
        let mut asked = JoinSet::new();
        for partition in some {
            asked.spawn_local(waitlist(Rc::clone(&cores), (topic.id, *partition), max));
        }
        while let Some(answer) = asked.join_next().await {
            let (partition, list) = answer.map_err(|_| Ask::no_answer())??;
            (records, schedules) = (records + list.records, schedules + list.schedules);
            let place = |one: Waiting| ((one.due_ms, partition, one.offset), one);
            first.extend(list.first.into_iter().map(place));
            while first.len() > max as usize {
                first.pop_last();
            }
        }
    }
    let items = first
        .iter()
        .map(|((_, partition, _), one)| shown(*partition, one));
    let items: Vec<Value> = items.collect();
    Ok(Answer::json(
        &json!({ "items": items, "records": records, "schedules": schedules }),
    ))
}

/// `DELETE /v1/delayed/{topic}`.
///
/// # Errors
/// Nothing waits at the offset, or it is too late.
pub(crate) async fn cancel(ask: Ask) -> Result<Answer, Problem> {
    let topic = find(&ask.visitor, ask.name(0))?;
    let (Some(partition), Some(offset)) = (partition(&ask, &topic)?, number(&ask.query, "offset")?)
    else {
        let detail = "name the record with the partition and offset that its producer got";
        return Err(Problem::new(BAD_PARAMETER, detail));
    };
    let wish = DelayWish::Cancel(Offset::new(offset as u64));
    match ask
        .visitor
        .cores()?
        .ask(command((topic.id, partition), wish))
        .await?
    {
        Reply::Partition(PartitionReply::Cancelled(done)) => Ok(done.map(|()| Answer::empty())?),
        _ => Err(Ask::no_answer()),
    }
}

fn partition(ask: &Ask, topic: &TopicView) -> Result<Option<PartitionId>, Problem> {
    let Some(wanted) = number(&ask.query, "partition")? else {
        return Ok(None);
    };
    let found = topic.partitions.get(wanted).map(|one| Some(one.partition));
    found.ok_or_else(|| {
        let detail = format!("{} has no partition {wanted}", topic.name);
        Problem::new(UNKNOWN_PARTITION, detail)
    })
}

async fn waitlist(
    cores: Rc<Cores>,
    place: (TopicId, PartitionId),
    max: u32,
) -> Result<(PartitionId, Waitlist), Problem> {
    match cores.ask(command(place, DelayWish::List(max))).await? {
        Reply::Partition(PartitionReply::Waiting(list)) => Ok((place.1, list?)),
        _ => Err(Ask::no_answer()),
    }
}

fn command((topic, partition): (TopicId, PartitionId), wish: DelayWish) -> PartitionCommand {
    PartitionCommand::Delay(DelayCommand {
        topic: TopicKey::Id(topic),
        partition,
        wish,
    })
}

fn shown(partition: PartitionId, one: &Waiting) -> Value {
    let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
    json!({
        "partition": partition.get(),
        "offset": one.offset.get(),
        "due": time(Some(one.due_ms)),
        "arrived": time(Some(one.arrival_ms)),
        "schedule": one.schedule,
        "key": one.key.as_ref().map(text),
        "value": one.value.as_ref().map(text),
        "value_bytes": one.value_bytes,
    })
}
