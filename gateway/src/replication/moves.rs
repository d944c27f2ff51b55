//! Moves, balance, drain and decommission, over HTTP.
//!
//! Owns: their form as JSON, and the size of a plan.
//! Never: chooses a broker; the planners do.
//! Invariants: nothing is requested unless the whole plan has passed its trial; `dry_run` requests nothing.
//! Source: docs/moving.md#plans.

use std::collections::BTreeSet;
use std::ops::Range;

use api::error::MetadataError;
use api::moves::{Duty, DutyChange, Move, Reassignment};
use api::plans::{Goal, PlanError, PlannedMove};
use api::problem::{
    BAD_BODY, BROKER_NEEDED, NO_MOVE, TOO_FEW_BROKERS, UNKNOWN_BROKER, UNKNOWN_PARTITION,
};
use api::{ClusterCommand, ClusterReply, Problem, Reply};
use model::ids::BrokerId;
use serde::Deserialize;
use serde_json::{Value, json};

use super::elections::{chosen, index, object};
use super::{LISTED_MAX, catalogue, numbers};
use crate::answer::Answer;
use crate::ask::Ask;
use crate::body::Whole;
use crate::topics::is_dry_run;

/// Bytes per second. A larger number does not survive every JSON reader.
const THROTTLES: Range<u64> = 1..1 << 53;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Moves {
    moves: Option<Vec<Target>>,
    throttle: Option<Whole>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Target {
    topic: String,
    partition: Whole,
    replicas: Vec<Whole>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Balance {
    throttle: Option<Whole>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct NewDuty {
    broker: Whole,
    duty: String,
    throttle: Option<Whole>,
}

/// `POST /v1/cluster/moves`.
///
/// # Errors
/// One of the moves is impossible, or they were not committed.
pub(crate) async fn start(ask: Ask) -> Result<Answer, Problem> {
    let Moves { moves, throttle } = object(&ask)?;
    let named = |one: Target| Move {
        topic: one.topic,
        partition: index(one.partition),
        target: Some(one.replicas.into_iter().map(broker).collect()),
    };
    let moves = match moves {
        Some(moves) => moves.into_iter().map(named).collect(),
        None => running(&ask)?,
    };
    pursue(&ask, &Goal::These(moves), throttle).await
}

/// `POST /v1/cluster/moves/cancel`.
///
/// # Errors
/// A move cannot be cancelled any more, or the cancellation was not committed.
pub(crate) async fn cancel(ask: Ask) -> Result<Answer, Problem> {
    let wanted = chosen(&ask, object(&ask)?)?.map(BTreeSet::from_iter);
    let mut moves = running(&ask)?;
    if let Some(wanted) = wanted {
        moves.retain(|one| wanted.contains(&(one.topic.clone(), one.partition)));
    }
    moves.iter_mut().for_each(|one| one.target = None);
    pursue(&ask, &Goal::These(moves), None).await
}

/// `POST /v1/cluster/balance`.
///
/// # Errors
/// A broker is down, or the moves were not committed.
pub(crate) async fn balance(ask: Ask) -> Result<Answer, Problem> {
    let Balance { throttle } = object(&ask)?;
    pursue(&ask, &Goal::Balance, throttle).await
}

/// `POST /v1/cluster/duties`.
///
/// # Errors
/// The broker cannot be emptied, or the change was not committed.
pub(crate) async fn set_duty(ask: Ask) -> Result<Answer, Problem> {
    let wanted: NewDuty = object(&ask)?;
    let mut duties = [Duty::Serving, Duty::Draining, Duty::Leaving].into_iter();
    let duty = duties
        .find(|duty| duty.word() == wanted.duty)
        .ok_or_else(|| Problem::new(BAD_BODY, "duty is serving, draining or leaving"))?;
    pursue(
        &ask,
        &Goal::Duty(broker(wanted.broker), duty),
        wanted.throttle,
    )
    .await
}

fn running(ask: &Ask) -> Result<Vec<Move>, Problem> {
    let moves = catalogue(ask)?.replication().moves.into_iter();
    let moves = moves.map(|one| Move {
        topic: one.topic,
        partition: one.partition,
        target: Some(one.target),
    });
    Ok(moves.collect())
}

async fn pursue(ask: &Ask, goal: &Goal, throttle: Option<Whole>) -> Result<Answer, Problem> {
    let (is_dry_run, throttle) = (is_dry_run(&ask.query)?, throttle.map(|rate| rate.0));
    if throttle.is_some_and(|rate| !THROTTLES.contains(&rate)) {
        return Err(Problem::new(
            BAD_BODY,
            "a throttle is from 1 to 2^53 - 1 bytes per second",
        ));
    }
    let plan = catalogue(ask)?.plan(goal).map_err(problem)?;
    let bytes = size(ask, &plan).await;
    if !is_dry_run {
        let reassignment = Reassignment {
            moves: plan.iter().map(|one| one.request.clone()).collect(),
            throttle,
            keeps_factor: false,
        };
        request(ask, goal, reassignment).await?;
    }
    let items = plan.iter().take(LISTED_MAX).map(|one| {
        json!({
            "topic": one.request.topic,
            "partition": one.request.partition.get(),
            "from": numbers(&one.from),
            "to": numbers(&one.to),
        })
    });
    Ok(Answer::json(&json!({
        "applied": !is_dry_run,
        "partitions": plan.len(),
        "copies": plan.iter().map(|one| one.copies.len()).sum::<usize>(),
        "bytes": bytes,
        "throttle": throttle,
        "items": items.collect::<Value>(),
    })))
}

/// The bytes to copy; `None` if a leader does not say.
async fn size(ask: &Ask, plan: &[PlannedMove]) -> Option<u64> {
    let copied: Vec<_> = plan.iter().filter(|one| !one.copies.is_empty()).collect();
    if copied.is_empty() {
        return Some(0);
    }
    let tables = ask.desk.survey().await.ok()?;
    let each = copied.into_iter().map(|one| {
        let row = tables.partition(one.tp.topic, one.tp.partition)?;
        Some(row.bytes * one.copies.len() as u64)
    });
    each.sum()
}

async fn request(ask: &Ask, goal: &Goal, reassignment: Reassignment) -> Result<(), Problem> {
    let command = match *goal {
        Goal::Duty(broker, duty) => ClusterCommand::SetDuty(Box::new(DutyChange {
            broker,
            duty,
            reassignment,
        })),
        Goal::These(_) | Goal::Balance => ClusterCommand::Reassign(Box::new(reassignment)),
    };
    let each = match ask.visitor.cores()?.ask(command).await? {
        Reply::Cluster(ClusterReply::DutySet(outcome)) => vec![outcome],
        Reply::Cluster(ClusterReply::Reassigned(each)) => each?,
        _ => return Err(Ask::no_answer()),
    };
    let accepted = each.iter().flatten().count();
    // A move that has ended since the plan needs no cancellation.
    let mut errors = each.into_iter().filter_map(Result::err);
    match errors.find(|error| *error != MetadataError::NotMoving || matches!(goal, Goal::Duty(..)))
    {
        None => Ok(()),
        Some(
            error @ (MetadataError::InvalidAssignment(_)
            | MetadataError::InvalidRequest(_)
            | MetadataError::NotMoving
            | MetadataError::UnknownTopic),
        ) => Err(Problem::new(
            NO_MOVE,
            format!("{error}; {accepted} other move(s) were accepted"),
        )),
        Some(error) => Err(error.into()),
    }
}

fn broker(id: Whole) -> BrokerId {
    BrokerId::new(u32::try_from(id.0).unwrap_or(u32::MAX))
}

fn problem(error: PlanError) -> Problem {
    let kind = match error {
        PlanError::UnknownBroker(_) => UNKNOWN_BROKER,
        PlanError::UnknownPartition(_) => UNKNOWN_PARTITION,
        PlanError::TooFewBrokers(..) => TOO_FEW_BROKERS,
        PlanError::Stranded(_) | PlanError::Down(_) => BROKER_NEEDED,
        PlanError::Refused(..) => NO_MOVE,
    };
    Problem::new(kind, error.to_string())
}
