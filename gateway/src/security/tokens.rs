//! Access tokens over HTTP.
//!
//! Owns: their form as JSON.
//! Never: decides whose tokens a user may manage; the broker does.
//! Invariants: only the answer to `create` holds the token.
//! Source: docs/design/security.md#authentication; ADR-0025.

use std::time::Duration;

use api::problem::{BAD_BODY, DENIED, NO_SUCH_ENTRY};
use api::token::{ID_CHARS, NewToken, TokenError, TokenReply, TokenRequest, TokenView};
use api::{LoginCommand, LoginReply, Problem, Reply};
use model::time::words::{date_text, duration_ms};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{page, require_logins};
use crate::answer::Answer;
use crate::ask::Ask;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Wanted {
    user: Option<String>,
    #[serde(default)]
    roles: Vec<String>,
    ttl: Option<String>,
}

/// `GET /v1/tokens`: the user's own; all for an administrator.
///
/// # Errors
/// The broker refuses it.
pub(crate) async fn list(ask: Ask) -> Result<Answer, Problem> {
    let TokenReply::Listed(tokens) = send(&ask, TokenRequest::List).await? else {
        return Err(Ask::no_answer());
    };
    let rows = tokens
        .into_iter()
        .map(|token| (format!("{} {}", token.id, token.user), token));
    page(&ask, rows, |_, token| show(token))
}

/// `POST /v1/tokens`.
///
/// # Errors
/// The body is not valid, or the broker refuses it.
pub(crate) async fn create(ask: Ask) -> Result<Answer, Problem> {
    require_logins(&ask)?;
    let Wanted { user, roles, ttl } = ask.body_as()?;
    let lifetime = ttl.as_deref().map(lifetime).transpose()?;
    let request = TokenRequest::Create(NewToken {
        user,
        roles,
        lifetime,
    });
    let TokenReply::Work(job) = send(&ask, request).await? else {
        return Err(Ask::no_answer());
    };
    let hashed = ask.desk.access.compute(|| job.run()).await?;
    let TokenReply::Created(token, secret) = send(&ask, TokenRequest::Store(hashed)).await? else {
        return Err(Ask::no_answer());
    };
    let mut shown = show(&token);
    shown["token"] = json!(String::from_utf8_lossy(secret.expose()));
    Ok(Answer::json(&shown).with_status(201))
}

/// `DELETE /v1/tokens/{id}`.
///
/// # Errors
/// The user has no such token.
pub(crate) async fn revoke(ask: Ask) -> Result<Answer, Problem> {
    // Of a whole token only the id may go on, into the audit log.
    let id = ask.name(0).chars().take(ID_CHARS).collect();
    send(&ask, TokenRequest::Revoke(id)).await?;
    Ok(Answer::empty())
}

fn lifetime(text: &str) -> Result<Duration, Problem> {
    let ms = duration_ms(text)
        .and_then(|ms| u64::try_from(ms).ok())
        .filter(|ms| *ms > 0);
    ms.map(Duration::from_millis)
        .ok_or_else(|| Problem::new(BAD_BODY, format!("ttl is `{text}`; write it as 12h or 30d")))
}

fn show(token: &TokenView) -> Value {
    json!({
        "id": token.id,
        "user": token.user,
        "creator": token.creator,
        "roles": token.roles,
        "created": date_text(token.created_ms),
        "expires": date_text(token.expires_ms),
    })
}

async fn send(ask: &Ask, request: TokenRequest) -> Result<TokenReply, Problem> {
    require_logins(ask)?;
    let Reply::Login(LoginReply::Tokens(reply)) = ask
        .visitor
        .cores()?
        .ask(LoginCommand::from(request))
        .await?
    else {
        return Err(Ask::no_answer());
    };
    reply.map_err(|error| match error {
        TokenError::WrongLogin | TokenError::Denied => Problem::new(DENIED, error.to_string()),
        TokenError::UnknownUser | TokenError::UnknownToken => {
            Problem::new(NO_SUCH_ENTRY, error.to_string())
        }
        TokenError::Metadata(error) => error.into(),
    })
}
