//! Invitations to join the cluster, over HTTP.
//!
//! Owns: their form as JSON.
//! Never: keeps or logs a token.
//! Invariants: the lifetime is within its bounds before the broker sees it.
//! Source: ADR-0038.

use std::time::Duration;

use api::invitation::{InviteError, TTL_MS, TTL_MS_DEFAULT};
use api::problem::{BAD_BODY, NO_PEER_LISTENER};
use api::{ClusterCommand, ClusterReply, Problem, Reply};
use serde_json::{Map, Value, json};

use crate::answer::Answer;
use crate::ask::Ask;

/// `POST /v1/cluster/invitations`.
///
/// # Errors
/// The body is not valid, or the broker refuses it.
pub(crate) async fn create(ask: Ask) -> Result<Answer, Problem> {
    let command = ClusterCommand::Invite(lifetime(ask.body_as()?)?);
    let Reply::Cluster(ClusterReply::Invited(reply)) = ask.visitor.cores()?.ask(command).await?
    else {
        return Err(Ask::no_answer());
    };
    let invitation = reply.map_err(|error| match error {
        InviteError::NoListener(why) => Problem::new(NO_PEER_LISTENER, why),
        InviteError::Metadata(error) => error.into(),
    })?;
    let shown = json!({
        "token": String::from_utf8_lossy(invitation.token.expose()),
        "expires_ms": invitation.expires.as_millis(),
        "addresses": invitation.addresses,
    });
    Ok(Answer::json(&shown).with_status(201))
}

fn lifetime(mut body: Map<String, Value>) -> Result<Duration, Problem> {
    // JSON Schema counts 1000.0 as an integer.
    let whole = |ms: Value| ms.as_f64()?.to_string().parse::<u64>().ok();
    match body.remove("ttl_ms").map_or(Some(TTL_MS_DEFAULT), whole) {
        Some(ms) if TTL_MS.contains(&ms) && body.is_empty() => Ok(Duration::from_millis(ms)),
        _ => {
            let (least, most) = TTL_MS.into_inner();
            Err(Problem::new(
                BAD_BODY,
                format!("the only field is ttl_ms, a number from {least} to {most}"),
            ))
        }
    }
}
