//! ACL entries over HTTP.
//!
//! Owns: their form as JSON; `/v1/acls/why`.
//! Never: deletes by a filter: a request names one whole entry.
//! Invariants: an entry of the list can be posted as it is, to create or to delete it.
//! Source: docs/design/security.md#authorization.

use api::access::{Operation, Principal, Proof, Resource, ResourceKind};
use api::acl::{Acl, AclCommand, AclFilter, AclReply, Pattern, Permission, USER, WILDCARD};
use api::problem::{BAD_BODY, BAD_PARAMETER, NO_SUCH_ENTRY};
use api::{Problem, Reply};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{page, require_logins};
use crate::answer::Answer;
use crate::ask::Ask;

/// Parameters of `why`.
pub(crate) const WHY: &[&str] = &["user", "operation", "resource", "address"];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    principal: String,
    operation: String,
    #[serde(rename = "type")]
    kind: String,
    name: Option<String>,
    pattern: Option<String>,
    permission: Option<String>,
    host: Option<String>,
}

impl Entry {
    fn read(ask: &Ask) -> Result<Acl, Problem> {
        require_logins(ask)?;
        let entry: Self = ask.body_as()?;
        entry
            .into_acl()
            .map_err(|detail| Problem::new(BAD_BODY, detail))
    }

    fn into_acl(self) -> Result<Acl, String> {
        let kind = choose(&self.kind, ResourceKind::parse, ResourceKind::ALL)?;
        let of_cluster =
            || (kind == ResourceKind::Cluster).then(|| Resource::Cluster.name().to_owned());
        Ok(Acl {
            kind,
            pattern: choose(
                self.pattern.as_deref().unwrap_or("literal"),
                Pattern::parse,
                Pattern::ALL,
            )?,
            name: self
                .name
                .or_else(of_cluster)
                .ok_or("`name` is missing; `*` stands for every name")?,
            principal: self.principal,
            host: self.host.unwrap_or_else(|| WILDCARD.to_owned()),
            operation: choose(&self.operation, Operation::parse, Operation::ALL)?,
            permission: choose(
                self.permission.as_deref().unwrap_or("ALLOW"),
                Permission::parse,
                Permission::ALL,
            )?,
        })
    }
}

fn choose<T: ToString>(text: &str, parse: fn(&str) -> Option<T>, all: &[T]) -> Result<T, String> {
    parse(text).ok_or_else(|| {
        let names: Vec<String> = all.iter().map(T::to_string).collect();
        format!("`{text}` is not one of {}", names.join(", "))
    })
}

fn show(acl: &Acl) -> Value {
    json!({
        "principal": acl.principal,
        "permission": acl.permission.name(),
        "operation": acl.operation.name(),
        "type": acl.kind.name(),
        "name": acl.name,
        "pattern": acl.pattern.name(),
        "host": acl.host,
    })
}

/// `GET /v1/acls`.
///
/// # Errors
/// The broker refuses it.
pub(crate) async fn list(ask: Ask) -> Result<Answer, Problem> {
    let entries = describe(&ask, None).await?;
    page(
        &ask,
        entries.into_iter().map(|acl| (acl.to_string(), acl)),
        |_, acl| show(acl),
    )
}

/// `POST /v1/acls`.
///
/// # Errors
/// The entry is not valid.
pub(crate) async fn create(ask: Ask) -> Result<Answer, Problem> {
    let acl = Entry::read(&ask)?;
    let shown = show(&acl);
    add(&ask, acl).await?;
    Ok(Answer::json(&shown).with_status(201))
}

/// `POST /v1/acls/delete`.
///
/// # Errors
/// There is no such entry.
pub(crate) async fn delete(ask: Ask) -> Result<Answer, Problem> {
    remove(&ask, Entry::read(&ask)?.into()).await
}

/// `GET /v1/acls/why`: whether a user has a right, and the deciding rule.
///
/// # Errors
/// A parameter is missing or wrong.
pub(crate) fn why(ask: &Ask) -> Result<Answer, Problem> {
    require_logins(ask)?;
    let bad = |detail: String| Problem::new(BAD_PARAMETER, detail);
    let given = |name: &str| {
        ask.query
            .get(name)
            .ok_or_else(|| bad(format!("`{name}` is missing")))
    };
    let (user, resource) = (given("user")?, given("resource")?);
    let operation = choose(given("operation")?, Operation::parse, Operation::ALL).map_err(bad)?;
    let forms = "cluster, topic:NAME, group:NAME or transactional-id:NAME";
    let resource =
        Resource::parse(resource).ok_or_else(|| bad(format!("`{resource}` is not {forms}")))?;
    let address = match ask.query.get("address") {
        None => ask.visitor.principal().address,
        Some(text) => text
            .parse()
            .map_err(|_| bad(format!("`{text}` is not an IP address")))?,
    };
    // The name may be that of a certificate or a token, which is not in the list of users.
    let principal = Principal::new(
        user.strip_prefix(USER).unwrap_or(user),
        address,
        Proof::Certificate,
    );
    let catalogue = ask.desk.state.catalogue().ok_or_else(Ask::no_answer)?;
    let policy = &ask.desk.access.policy;
    Ok(Answer::json(&json!({
        "allowed": catalogue.permits(policy, &principal, operation, resource),
        "rule": catalogue.why(policy, &principal, operation, resource),
    })))
}

/// The entries of one type of resource; without a type all but the members of roles.
pub(super) async fn describe(ask: &Ask, kind: Option<ResourceKind>) -> Result<Vec<Acl>, Problem> {
    let filter = AclFilter {
        kind,
        ..AclFilter::default()
    };
    match ask
        .visitor
        .cores()?
        .ask(AclCommand::Describe(filter))
        .await?
    {
        Reply::Acl(AclReply::Described(entries)) => Ok(entries?),
        _ => Err(Ask::no_answer()),
    }
}

pub(super) async fn add(ask: &Ask, acl: Acl) -> Result<(), Problem> {
    match ask
        .visitor
        .cores()?
        .ask(AclCommand::Create(vec![acl]))
        .await?
    {
        Reply::Acl(AclReply::Created(mut results)) => {
            Ok(results.pop().ok_or_else(Ask::no_answer)??)
        }
        _ => Err(Ask::no_answer()),
    }
}

/// A misspelt name is an error: it must not look as if a right had been taken away.
pub(super) async fn remove(ask: &Ask, filter: AclFilter) -> Result<Answer, Problem> {
    let command = AclCommand::Delete(vec![filter]);
    let Reply::Acl(AclReply::Deleted(mut results)) = ask.visitor.cores()?.ask(command).await?
    else {
        return Err(Ask::no_answer());
    };
    match results.pop().ok_or_else(Ask::no_answer)??.is_empty() {
        true => Err(Problem::new(
            NO_SUCH_ENTRY,
            "no entry matches, so nothing was removed",
        )),
        false => Ok(Answer::empty()),
    }
}
