//! The feature level, over HTTP.
//!
//! Owns: `/v1/cluster/level`.
//! Never: chooses the level: the request names it, so a late request raises no further than its sender meant.
//! Invariants: both methods answer with the same document.
//! Source: docs/upgrade.md#a-cluster.

use api::error::MetadataError;
use api::levels::Raise;
use api::problem::{BAD_BODY, LEVEL_REFUSED};
use api::{ClusterCommand, ClusterReply, Problem, Reply};
use serde::Deserialize;
use serde_json::{Value, json};

use super::elections::object;
use crate::answer::Answer;
use crate::ask::Ask;
use crate::body::Whole;
use crate::topics::is_dry_run;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct NewLevel {
    level: Whole,
}

/// `GET /v1/cluster/level`.
///
/// # Errors
/// No core answers.
pub(crate) async fn show(ask: Ask) -> Result<Answer, Problem> {
    let reply = ask.visitor.cores()?.ask(ClusterCommand::Levels).await?;
    let Reply::Cluster(ClusterReply::Levels(view)) = reply else {
        return Err(Ask::no_answer());
    };
    let view = view?;
    let brokers = view.brokers.iter().map(|one| {
        json!({
            "broker": one.broker.get(),
            "active": one.is_active,
            "release": one.name,
            "lowest_level": one.levels.lowest,
            "highest_level": one.levels.highest,
        })
    });
    Ok(Answer::json(&json!({
        "level": view.level,
        "reachable_level": view.reachable(),
        "items": brokers.collect::<Value>(),
    })))
}

/// `POST /v1/cluster/level`.
///
/// # Errors
/// The level is lower than the present one, a broker lacks it, or the change was not committed.
pub(crate) async fn raise(ask: Ask) -> Result<Answer, Problem> {
    let NewLevel { level } = object(&ask)?;
    let command = ClusterCommand::RaiseLevel(Raise {
        level: u16::try_from(level.0)
            .map_err(|_| Problem::new(BAD_BODY, "a level is at most 65535"))?,
        is_dry_run: is_dry_run(&ask.query)?,
    });
    let Reply::Cluster(ClusterReply::LevelRaised(outcome)) =
        ask.visitor.cores()?.ask(command).await?
    else {
        return Err(Ask::no_answer());
    };
    outcome.map_err(|error| match error {
        MetadataError::InvalidRequest(why) => Problem::new(LEVEL_REFUSED, why),
        error => error.into(),
    })?;
    show(ask).await
}
