//! Removing records of a topic before retention does.
//!
//! Owns: the preview, and the period in which a purge can be cancelled.
//! Never: removes records written after the request: `end` is the end as it was then.
//! Invariants: a broker that stops meanwhile removes nothing.
//! Source: docs/design/gateway.md#http.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use api::audit::AuditResult;
use api::metadata::{TopicKey, TopicView};
use api::partition::DeleteRecords;
use api::problem::{BAD_BODY, BUSY};
use api::{PartitionCommand, PartitionReply, Problem, Reply};
use model::ids::PartitionId;
use model::offset::{Offset, Position};
use model::time::words::duration_ms;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::task::spawn_local;
use tokio::time::sleep;

use super::{find, is_dry_run, plan, step};
use crate::answer::Answer;
use crate::ask::Ask;
use crate::body::Whole;
use crate::changes::{UNDO_TIME, Undo};
use crate::cores::Cores;
use crate::places;

/// A longer wait would be a schedule, which outlives no restart.
const WAIT_MAX: Duration = Duration::from_secs(24 * 3_600);

/// The limit: one position for all partitions, or offsets by partition.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Before {
    Place(String),
    /// Partitions are strings, because JSON keys always are.
    Offsets(BTreeMap<String, Whole>),
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Purge {
    before: Before,
    after: Option<String>,
}

/// `POST /v1/topics/{topic}/purge`.
///
/// # Errors
/// There is no such topic, partition or position.
pub(crate) async fn purge(ask: Ask) -> Result<Answer, Problem> {
    let topic = find(&ask.visitor, ask.name(0))?;
    if topic.source.is_some() {
        // A plan or a delayed purge would not meet the broker's refusal.
        return Err(api::error::PartitionError::View.into());
    }
    let wanted: Purge = ask.body_as()?;
    let wait = wait(wanted.after.as_deref())?;
    let is_dry_run = is_dry_run(&ask.query)?;
    let cores = ask.visitor.cores()?;
    let targets = targets(&cores, &topic, &wanted.before).await?;
    let steps: Vec<Value> = targets
        .iter()
        .map(|(partition, (start, before))| {
            let count = before.get().saturating_sub(start.get());
            let effect = format!("removes {count} records for good");
            let what = format!("{}/{partition}", topic.name);
            step(&what, &json!(start.get()), &json!(before.get()), &effect)
        })
        .collect();
    if is_dry_run {
        return Ok(plan(&steps));
    }
    let changes = &ask.desk.changes;
    if wait.is_zero() {
        remove(&cores, &topic, &targets).await?;
        let change = changes.note(
            &ask.visitor,
            format!("purged topic {}", topic.name),
            Undo::Never,
        );
        return Ok(Answer::json(&json!({ "plan": steps, "change": change })));
    }
    if !changes.has_room() {
        return Err(Problem::new(
            BUSY,
            "the limit of delayed changes is reached",
        ));
    }
    ask.visitor.note(
        "SCHEDULE_PURGE",
        AuditResult::Allowed,
        format!("topic:{}", topic.name),
    );
    let number = changes.next();
    let what = format!("purge of topic {}", topic.name);
    let (desk, visitor) = (Rc::clone(&ask.desk), Rc::clone(&ask.visitor));
    let waiting = spawn_local(async move {
        sleep(wait).await;
        if visitor.is_withdrawn() {
            desk.changes.call_off(number);
            return tracing::warn!(
                topic = topic.name,
                "a purge was cancelled: the credential that scheduled it was withdrawn"
            );
        }
        // Nobody could tell a stop from here on apart from one before.
        desk.changes.finish(number);
        if let Err(problem) = remove(&cores, &topic, &targets).await {
            tracing::warn!(topic = topic.name, "a purge failed: {}", problem.detail);
        }
        desk.forget_tables();
    });
    let undo = Undo::Wait(waiting.abort_handle());
    let change = changes.note_until(&ask.visitor, what, undo, wait);
    let answer = Answer::json(&json!({ "plan": steps, "change": change }));
    Ok(answer.with_status(202))
}

fn wait(text: Option<&str>) -> Result<Duration, Problem> {
    let Some(text) = text else {
        return Ok(UNDO_TIME);
    };
    let wait = match text {
        "0" => Some(0),
        text => duration_ms(text).and_then(|ms| u64::try_from(ms).ok()),
    };
    let wait = wait
        .map(Duration::from_millis)
        .filter(|wait| *wait <= WAIT_MAX);
    wait.ok_or_else(|| {
        let detail = format!("after is `{text}`; write it as 0, 30s, 10m or up to 24h");
        Problem::new(BAD_BODY, detail)
    })
}

/// First offset now, and first that stays, of each partition.
type Targets = BTreeMap<PartitionId, (Offset, Offset)>;

async fn targets(cores: &Cores, topic: &TopicView, before: &Before) -> Result<Targets, Problem> {
    let key = TopicKey::Id(topic.id);
    let wanted: Vec<(PartitionId, Position)> = match before {
        Before::Place(place) => {
            let position = places::parse(place)?;
            let all = topic.partitions.iter();
            all.map(|one| (one.partition, position)).collect()
        }
        Before::Offsets(offsets) => {
            let all = offsets.iter().map(|(partition, offset)| {
                let number = partition.parse().map(PartitionId::new);
                let number = number.map_err(|_| {
                    Problem::new(BAD_BODY, format!("`{partition}` is not a partition number"))
                })?;
                let offset = i64::try_from(offset.0).unwrap_or(i64::MAX);
                Ok((number, Position::At(offset)))
            });
            all.collect::<Result<_, Problem>>()?
        }
    };
    let mut targets = Targets::new();
    for (partition, position) in wanted {
        let start = places::resolve(cores, (&key, partition), Position::Start).await?;
        let upto = places::resolve(cores, (&key, partition), position).await?;
        targets.insert(partition, (start, upto));
    }
    Ok(targets)
}

async fn remove(cores: &Cores, topic: &TopicView, targets: &Targets) -> Result<(), Problem> {
    for (partition, (_, before)) in targets {
        let command = PartitionCommand::DeleteRecords(DeleteRecords {
            topic: TopicKey::Id(topic.id),
            partition: *partition,
            before: Some(*before),
        });
        match cores.ask(command).await? {
            Reply::Partition(PartitionReply::RecordsDeleted(done)) => drop(done?),
            _ => return Err(Ask::no_answer()),
        }
    }
    Ok(())
}
