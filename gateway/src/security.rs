//! Sessions, users, roles, ACLs, tokens and the audit log over HTTP.
//!
//! Owns: `/v1/me` and `/v1/session`; the frame of the lists.
//! Never: keeps users or rights of its own: it sends the commands that Kafka's APIs send.
//! Invariants: a secret is in one answer only, the one to the request that made it.
//! Source: docs/design/security.md#authentication, docs/design/security.md#authorization, docs/design/security.md#audit,
//! docs/design/security.md#tests.

pub(crate) mod acls;
pub(crate) mod audit;
pub(crate) mod roles;
pub(crate) mod tokens;
pub(crate) mod users;

use api::Problem;
use api::access::{Operation, Principal, Resource};
use api::audit::AUDIT_TOPIC;
use api::error::MetadataError;
use model::time::words::date_text;
use serde_json::{Value, json};

use crate::answer::Answer;
use crate::ask::Ask;
use crate::clock;
use crate::list::List;

/// Parameters of the lists.
pub(crate) const LIST: &[&str] = &["q", "limit", "page"];

/// `GET /v1/me`.
pub(crate) fn me(ask: &Ask) -> Answer {
    let (visitor, principal) = (&ask.visitor, ask.visitor.principal());
    let left_ms = visitor
        .time_left()
        .and_then(|left| i64::try_from(left.as_millis()).ok());
    Answer::json(&json!({
        "user": visitor.is_judged().then_some(&*principal.user),
        "proof": visitor.proof(),
        "roles": roles_of(ask, principal),
        "address": principal.address.to_string(),
        "session": visitor.has_session(),
        "expires": left_ms.map(|left| date_text(clock::wall_ms().saturating_add(left))),
        "may": visitor.allowed(Resource::Cluster),
        "reads_audit": visitor.is_judged() && visitor.may(Operation::Read, Resource::Topic(AUDIT_TOPIC)),
    }))
}

/// `POST /v1/session`: exchanges the credential in `Authorization` for a cookie.
///
/// # Errors
/// The request has no such credential, or all sessions are in use.
pub(crate) fn log_in(ask: &Ask) -> Result<Answer, Problem> {
    require_logins(ask)?;
    Ok(Answer::empty().with_cookie(ask.visitor.open_session(ask.scheme)?))
}

/// `DELETE /v1/session`.
///
/// # Errors
/// The broker has no logins.
pub(crate) fn log_out(ask: &Ask) -> Result<Answer, Problem> {
    require_logins(ask)?;
    Ok(Answer::empty().with_cookie(ask.visitor.close_session(ask.scheme)?))
}

fn require_logins(ask: &Ask) -> Result<(), Problem> {
    match ask.visitor.is_judged() {
        true => Ok(()),
        false => Err(MetadataError::SecurityDisabled.into()),
    }
}

fn roles_of(ask: &Ask, principal: &Principal) -> Vec<String> {
    let catalogue = ask.desk.state.catalogue();
    catalogue.map_or_else(Vec::new, |all| {
        all.roles(&ask.desk.access.policy, principal)
    })
}

/// One page of rows. Each comes with the text that `q` searches.
fn page<T>(
    ask: &Ask,
    rows: impl IntoIterator<Item = (String, T)>,
    show: impl Fn(&str, &T) -> Value,
) -> Result<Answer, Problem> {
    let list = List {
        rows: rows.into_iter().collect(),
        name: |row: &(String, T)| &row.0,
        columns: &[],
    };
    Ok(Answer::json(
        &list.choose(&ask.query)?.json(|(text, row)| show(text, row)),
    ))
}
