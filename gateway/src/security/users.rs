//! Users over HTTP.
//!
//! Owns: their form as JSON.
//! Never: sends a password to a core, or repeats one in an error (V6).
//! Invariants: the verifiers of both SCRAM mechanisms change together.
//! Source: docs/design/security.md#authentication.

use std::sync::Arc;

use api::access::{Principal, Proof};
use api::login::{CredentialChange, UserView};
use api::problem::{BAD_BODY, NO_SUCH_ENTRY, STORAGE};
use api::{LoginCommand, LoginReply, Problem, Reply};
use model::limits::http::PASSWORD_BYTES_MAX;
use serde::Deserialize;
use serde_json::json;

use super::{page, require_logins, roles_of};
use crate::answer::Answer;
use crate::ask::Ask;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewPassword {
    password: Option<String>,
}

/// `GET /v1/users`.
///
/// # Errors
/// The broker refuses it.
pub(crate) async fn list(ask: Ask) -> Result<Answer, Problem> {
    let users = describe(&ask, None).await?;
    let rows = users.into_iter().map(|user| (user.name, user.credentials));
    page(&ask, rows, |name, credentials| {
        let mechanisms: Vec<_> = credentials
            .iter()
            .map(|(mechanism, _)| mechanism.name())
            .collect();
        let principal = Principal::new(name, ask.visitor.principal().address, Proof::Password);
        json!({ "name": name, "mechanisms": mechanisms, "roles": roles_of(&ask, &principal) })
    })
}

/// `PUT /v1/users/{user}`: creates a user, or replaces the password. Without one in the body the broker chooses it.
///
/// # Errors
/// The name or the password is not valid.
pub(crate) async fn put(ask: Ask) -> Result<Answer, Problem> {
    require_logins(&ask)?;
    let fits = |password: &String| (1..=PASSWORD_BYTES_MAX).contains(&password.len());
    // The parser's own message may quote the body.
    let wanted = ask.body_as::<NewPassword>().ok();
    let wanted = wanted
        .filter(|wanted| wanted.password.as_ref().is_none_or(fits))
        .ok_or_else(|| {
            Problem::new(
                BAD_BODY,
                format!("send {{}}, or a `password` of 1 to {PASSWORD_BYTES_MAX} bytes"),
            )
        })?;
    let is_generated = wanted.password.is_none();
    let (operator, user) = (Arc::clone(&ask.desk.operator), ask.name(0).to_owned());
    let hashed = ask
        .desk
        .access
        .compute(move || operator.credentials(&user, wanted.password))
        .await?;
    let (password, changes) = hashed.map_err(|error| Problem::new(STORAGE, error.to_string()))?;
    alter(&ask, changes).await?;
    let password = is_generated.then(|| String::from_utf8_lossy(password.expose()));
    Ok(Answer::json(
        &json!({ "name": ask.name(0), "password": password }),
    ))
}

/// `DELETE /v1/users/{user}`.
///
/// # Errors
/// There is no such user.
pub(crate) async fn delete(ask: Ask) -> Result<Answer, Problem> {
    let name = ask.name(0);
    let user = describe(&ask, Some(vec![name.to_owned()])).await?.pop();
    let user =
        user.ok_or_else(|| Problem::new(NO_SUCH_ENTRY, format!("there is no user `{name}`")))?;
    let changes = user
        .credentials
        .iter()
        .map(|(mechanism, _)| CredentialChange {
            user: name.to_owned(),
            mechanism: *mechanism,
            credential: None,
        });
    alter(&ask, changes.collect()).await?;
    Ok(Answer::empty())
}

async fn describe(ask: &Ask, names: Option<Vec<String>>) -> Result<Vec<UserView>, Problem> {
    require_logins(ask)?;
    match ask.visitor.cores()?.ask(LoginCommand::Users(names)).await? {
        Reply::Login(LoginReply::Users(users)) => Ok(users),
        _ => Err(Ask::no_answer()),
    }
}

async fn alter(ask: &Ask, changes: Vec<CredentialChange>) -> Result<(), Problem> {
    match ask
        .visitor
        .cores()?
        .ask(LoginCommand::Alter(changes))
        .await?
    {
        Reply::Login(LoginReply::Altered(results)) => {
            Ok(results.into_iter().collect::<Result<(), _>>()?)
        }
        _ => Err(Ask::no_answer()),
    }
}
