//! Queues over HTTP: lists and details.
//!
//! Owns: the form of a queue as data. A queue is one group on all partitions of one topic.
//! Never: keeps a lock or a position; the leaders of the partitions do.
//! Invariants: a total leaves out the partitions that did not answer, and says how many they are.
//! Source: docs/design/gateway.md#queues.

pub(crate) mod changing;
mod holds;
mod receipt;
pub(crate) mod settling;
mod stalls;
pub(crate) mod survey;
pub(crate) mod taking;

use std::collections::BTreeMap;
use std::sync::Arc;

use api::access::{Operation, Resource};
use api::group::MemberView;
use api::metadata::{ConfigResource, TopicKey, TopicView};
use api::problem::UNKNOWN_QUEUE;
use api::queue::{QueueCommand, QueueKey, QueueReply, QueueView};
use api::{Problem, Reply};
use futures_util::future::join_all;
use model::ids::{PartitionId, TopicId, TopicPartition};
use model::limits::http::QUEUE_ASKS_MAX;
use serde_json::{Value, json};

use crate::answer::Answer;
use crate::ask::Ask;
use crate::cores::Cores;
use crate::desk::Desk;
use crate::groups::lag::{self, Behind, Place};
use crate::list::{Column, List};
use crate::{clock, configs, offsets, topics};

pub(crate) use receipt::check;

/// Parameters of the list of queues.
pub(crate) const LIST: &[&str] = &["q", "sort", "limit", "page", "topic"];

/// The group whose accepted records are the dead letters that were replayed or purged.
pub(crate) const MEMORY: &str = "rapidmq.dlq";

/// Beginnings of the group configs that concern queues.
const CONFIGS: [&str; 3] = ["share.", "errors.", "rapidmq."];

/// One group on one topic.
#[derive(Debug)]
pub(crate) struct Queue {
    /// `orders/billing`. The name of a topic has no slash.
    pub(crate) name: String,
    pub(crate) topic: String,
    pub(crate) group: String,
    id: TopicId,
    parts: Vec<(PartitionId, QueueView)>,
    /// Partitions whose leader did not answer.
    unknown: usize,
}

impl Queue {
    fn new(topic: &TopicView, group: &str) -> Self {
        Self {
            name: format!("{}/{group}", topic.name),
            topic: topic.name.clone(),
            group: group.to_owned(),
            id: topic.id,
            parts: Vec::new(),
            unknown: 0,
        }
    }

    /// The sum of one figure over the partitions.
    pub(crate) fn sum(&self, figure: impl Fn(&QueueView) -> u64) -> u64 {
        let figures = self.parts.iter().map(|(_, view)| figure(view));
        figures.fold(0, u64::saturating_add)
    }

    /// The ready records of each priority, from level 0 on; empty if there is only one level.
    fn ready_by_level(&self) -> Vec<u64> {
        let levels = self.parts.iter().map(|(_, view)| view.ready_by_level.len());
        let of = |level: usize| {
            self.sum(|view| match view.ready_by_level.as_slice() {
                [] if level == 0 => view.ready,
                each => each.get(level).copied().unwrap_or(0),
            })
        };
        (0..levels.max().unwrap_or(0)).map(of).collect()
    }

    /// Whether a visitor may know of it.
    pub(crate) fn is_visible(&self, ask: &Ask) -> bool {
        let sees = |resource| ask.visitor.may(Operation::Describe, resource);
        sees(Resource::Topic(&self.topic)) && sees(Resource::Group(&self.group))
    }

    /// The oldest unfinished record of each partition.
    fn places(&self) -> impl Iterator<Item = Place> {
        let waiting = self.parts.iter().filter(|(_, view)| view.lag > 0);
        waiting.map(|(partition, view)| {
            let (topic, partition) = (self.id, *partition);
            (TopicPartition { topic, partition }, view.start)
        })
    }

    fn json(&self, behind: &BTreeMap<Place, Behind>) -> Value {
        let times = self.places().filter_map(|at| behind.get(&at)?.since_ms);
        let age = |ms: i64| clock::wall_ms().saturating_sub(ms).max(0) / 1_000;
        let mut problems: Vec<&String> = Vec::new();
        problems.extend(
            self.parts
                .iter()
                .filter_map(|(_, view)| view.hindrance.as_ref()),
        );
        problems.sort();
        problems.dedup();
        json!({
            "name": self.name,
            "topic": self.topic,
            "group": self.group,
            "unfinished": self.sum(|view| view.lag),
            "ready": self.sum(|view| view.ready),
            "ready_by_priority": self.ready_by_level(),
            "locked": self.sum(|view| view.locked),
            "backing_off": self.sum(|view| view.backing_off),
            "dead_letters_waiting": self.sum(|view| view.dead_letters_waiting),
            "damaged": self.sum(|view| view.damaged),
            "oldest_seconds": times.min().map(age),
            "partitions_unknown": self.unknown,
            "problems": problems,
            "counters": {
                "accepted": self.sum(|view| view.counters.accepted),
                "released": self.sum(|view| view.counters.released),
                "rejected": self.sum(|view| view.counters.rejected),
                "exhausted": self.sum(|view| view.counters.exhausted),
                "expired": self.sum(|view| view.counters.expired),
                "dead_lettered": self.sum(|view| view.counters.dead_lettered),
                "retention_lost": self.sum(|view| view.counters.retention_lost),
                "skipped": self.sum(|view| view.counters.skipped),
                "requeued": self.sum(|view| view.counters.requeued),
            },
        })
    }
}

/// The name of a group's queue on one partition.
pub(crate) fn key(topic: &TopicView, partition: PartitionId, group: &str) -> QueueKey {
    key_in(topic.id, partition, group)
}

fn key_in(topic: TopicId, partition: PartitionId, group: &str) -> QueueKey {
    QueueKey {
        group: Arc::from(group),
        topic: TopicKey::Id(topic),
        partition,
    }
}

/// Sends a command to the leader of its partition.
///
/// # Errors
/// The leader refuses it, or does not answer.
pub(crate) async fn send(cores: &Cores, command: QueueCommand) -> Result<QueueReply, Problem> {
    match cores.ask(command).await? {
        Reply::Queue(reply) => match reply.error() {
            Some(error) => Err(error.clone().into()),
            None => Ok(reply),
        },
        _ => Err(Ask::no_answer()),
    }
}

/// Sends many commands, some at a time, and gives the replies in their order.
async fn send_all(cores: &Cores, commands: Vec<QueueCommand>) -> Vec<Result<QueueReply, Problem>> {
    let mut replies = Vec::with_capacity(commands.len());
    for some in commands.chunks(QUEUE_ASKS_MAX) {
        replies.extend(join_all(some.iter().map(|one| send(cores, one.clone()))).await);
    }
    replies
}

/// The partitions that have a leader. A command for another would wait for one.
fn led(topic: &TopicView) -> Vec<PartitionId> {
    let led = topic.partitions.iter().filter(|one| one.leader.is_some());
    led.map(|one| one.partition).collect()
}

/// The present state of the queue in the path; it has no partitions if it does not exist.
async fn look(ask: &Ask, topic: &TopicView) -> Result<Queue, Problem> {
    let (mut queue, partitions) = (Queue::new(topic, ask.name(1)), led(topic));
    let describe = |at: &PartitionId| QueueCommand::Describe(key(topic, *at, ask.name(1)));
    let replies = send_all(
        &*ask.visitor.cores()?,
        partitions.iter().map(describe).collect(),
    )
    .await;
    queue.unknown = topic.partitions.len() - partitions.len();
    let mut failure = None;
    for (partition, reply) in partitions.into_iter().zip(replies) {
        match reply {
            Ok(QueueReply::Described(Ok(view))) => {
                queue.parts.extend(view.map(|view| (partition, *view)));
            }
            other => {
                queue.unknown += 1;
                failure = failure.or(other.err());
            }
        }
    }
    match queue.parts.is_empty() && queue.unknown > 0 {
        true => Err(failure.unwrap_or_else(|| api::error::PartitionError::NotLeader.into())),
        false => Ok(queue),
    }
}

/// As [`look`], for a queue that must exist.
async fn find(ask: &Ask, topic: &TopicView) -> Result<Queue, Problem> {
    let queue = look(ask, topic).await?;
    if queue.parts.is_empty() {
        let detail = format!("group `{}` has no queue on `{}`", queue.group, queue.topic);
        return Err(Problem::new(UNKNOWN_QUEUE, detail));
    }
    Ok(queue)
}

/// The Kafka clients of the share group. Workers that use HTTP are no members.
async fn members(ask: &Ask) -> Result<Vec<MemberView>, Problem> {
    // Without that topic no client has ever joined a group.
    if ask.desk.topic(crate::tables::OFFSETS_TOPIC).is_none() {
        return Ok(Vec::new());
    }
    let view = offsets::view(ask.name(1), &*ask.visitor.cores()?).await?;
    Ok(if view.protocol_type == "share" {
        view.members
    } else {
        Vec::new()
    })
}

async fn ages<'q>(desk: &Desk, queues: impl Iterator<Item = &'q Queue>) -> BTreeMap<Place, Behind> {
    let places: Vec<Place> = queues.flat_map(Queue::places).collect();
    lag::measure(desk, &places).await
}

const fn columns<'a>() -> [Column<&'a Queue>; 2] {
    [
        ("ready", |a, b| {
            a.sum(|view| view.ready).cmp(&b.sum(|view| view.ready))
        }),
        ("locked", |a, b| {
            a.sum(|view| view.locked).cmp(&b.sum(|view| view.locked))
        }),
    ]
}

/// `GET /v1/queues`.
///
/// # Errors
/// A parameter is wrong, or the cores do not answer.
pub(crate) async fn list(ask: Ask) -> Result<Answer, Problem> {
    let survey = ask.desk.queues.fresh(&ask.desk).await?;
    let topic = ask.query.get("topic");
    let rows = survey.queues.iter().filter(|queue| {
        queue.group != MEMORY
            && topic.is_none_or(|topic| queue.topic == topic)
            && queue.is_visible(&ask)
    });
    let list = List {
        rows: rows.collect(),
        name: |queue: &&Queue| &queue.name,
        columns: &columns(),
    };
    let page = list.choose(&ask.query)?;
    let behind = ages(&ask.desk, page.rows.iter().copied()).await;
    Ok(Answer::json(&page.json(|queue| queue.json(&behind))))
}

/// `GET /v1/queues/{topic}/{group}`.
///
/// # Errors
/// There is no such queue, or no leader answers.
pub(crate) async fn describe(ask: Ask) -> Result<Answer, Problem> {
    let topic = topics::find(&ask.visitor, ask.name(0))?;
    let queue = find(&ask, &topic).await?;
    let mut shown = queue.json(&ages(&ask.desk, [&queue].into_iter()).await);
    shown["partitions"] = queue.parts.iter().map(partition).collect();
    // A missing coordinator must not hide the queue.
    shown["members"] = members(&ask).await.map_or(Value::Null, |members| {
        let show = |one: &MemberView| {
            json!({ "member": one.member, "instance": one.instance, "client": one.client_id, "host": one.client_host })
        };
        members.iter().map(show).collect()
    });
    let group = Resource::Group(&queue.group);
    shown["may"] = json!(ask.visitor.allowed(group));
    shown["configs"] = Value::Null;
    if ask.visitor.may(Operation::DescribeConfigs, group) {
        let resource = ConfigResource::Group(queue.group.clone());
        let mut entries = configs::entries(&*ask.visitor.cores()?, resource).await?;
        entries.retain(|entry| CONFIGS.iter().any(|own| entry.name.starts_with(own)));
        shown["configs"] = entries.iter().map(configs::entry).collect();
    }
    Ok(Answer::json(&shown))
}

fn partition((partition, view): &(PartitionId, QueueView)) -> Value {
    json!({
        "partition": partition.get(),
        "start": view.start.get(),
        "end": view.end.get(),
        "ready": view.ready,
        "ready_by_priority": view.ready_by_level,
        "locked": view.locked,
        "backing_off": view.backing_off,
        "dead_letters_waiting": view.dead_letters_waiting,
    })
}
