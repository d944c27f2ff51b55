//! Whether a broker may stop, over HTTP.
//!
//! Owns: `/v1/cluster/may-stop`, and the part of the quorum in its answer.
//! Never: reserves the stop: two brokers that ask at once may both be told yes.
//! Invariants: without a controller the answer is no, because the view may be old.
//! Source: docs/moving.md#before-a-stop.

use api::access::{Operation, Resource};
use api::problem::UNKNOWN_BROKER;
use api::replication::Pulse;
use api::{Catalogue, Problem};
use model::ids::BrokerId;
use serde_json::{Value, json};

use super::{LISTED_MAX, catalogue, numbers, pulse};
use crate::answer::Answer;
use crate::ask::Ask;
use crate::broker::serving;

/// `GET /v1/cluster/may-stop`.
///
/// # Errors
/// There is no such broker, or no core answers.
pub(crate) async fn may_stop(ask: Ask) -> Result<Answer, Problem> {
    let own = serving(&ask.desk)?.broker.to_string();
    let wanted = ask.query.get("broker").unwrap_or(&own);
    let (pulse, catalogue) = (pulse(&ask).await?, catalogue(&ask)?);
    let mut brokers = catalogue.brokers().into_iter().map(|one| one.id);
    let broker = brokers
        .find(|id| id.to_string() == wanted)
        .ok_or_else(|| Problem::new(UNKNOWN_BROKER, format!("there is no broker {wanted}")))?;
    let keeps_quorum = keeps_quorum(&*catalogue, &pulse, broker);
    let stranded = catalogue.dependents(broker);
    let visible = stranded.iter().filter(|one| {
        ask.visitor
            .may(Operation::Describe, Resource::Topic(&one.topic))
    });
    let items = visible.take(LISTED_MAX).map(|one| {
        json!({
            "topic": one.topic,
            "partition": one.partition.get(),
            "state": if one.remaining.is_empty() { "offline" } else { "below_minimum" },
            "in_sync": numbers(&one.remaining),
            "needed": one.needed,
        })
    });
    Ok(Answer::json(&json!({
        "broker": broker.get(),
        "may_stop": keeps_quorum && stranded.is_empty(),
        "keeps_quorum": keeps_quorum,
        "partitions": stranded.len(),
        "items": items.collect::<Value>(),
    })))
}

/// Whether a majority of the voters remains without a broker.
pub(crate) fn keeps_quorum(catalogue: &dyn Catalogue, pulse: &Pulse, broker: BrokerId) -> bool {
    let members = catalogue.members();
    let remains = |voter: &&BrokerId| {
        **voter != broker
            && !pulse.unreachable.contains(voter)
            && members.iter().any(|(id, cores)| id == *voter && *cores > 0)
    };
    pulse.controller.is_some()
        && 2 * pulse.voters.iter().filter(remains).count() > pulse.voters.len()
}
