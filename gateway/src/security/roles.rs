//! Roles over HTTP.
//!
//! Owns: the list of roles, which is derived from the ACLs.
//! Never: stores a role: one exists while an entry names it.
//! Invariants: the built-in roles are always listed.
//! Source: docs/design/security.md#authorization; ADR-0022.

use std::collections::{BTreeMap, BTreeSet};

use api::Problem;
use api::access::ResourceKind;
use api::acl::{Acl, AclFilter, BUILT_IN_ROLES, ROLE, USER};
use serde_json::json;

use super::{acls, page};
use crate::answer::Answer;
use crate::ask::Ask;

#[derive(Default)]
struct Role {
    members: BTreeSet<String>,
    entries: usize,
}

/// `GET /v1/roles`.
///
/// # Errors
/// The broker refuses it.
pub(crate) async fn list(ask: Ask) -> Result<Answer, Problem> {
    let mut roles = BTreeMap::from(BUILT_IN_ROLES.map(|name| (name.to_owned(), Role::default())));
    for acl in acls::describe(&ask, Some(ResourceKind::User)).await? {
        if let Some((role, user)) = acl.role().zip(acl.principal.strip_prefix(USER)) {
            roles
                .entry(role.to_owned())
                .or_default()
                .members
                .insert(user.to_owned());
        }
    }
    for acl in acls::describe(&ask, None).await? {
        if let Some(role) = acl.principal.strip_prefix(ROLE) {
            roles.entry(role.to_owned()).or_default().entries += 1;
        }
    }
    page(&ask, roles, |name, role| {
        json!({
            "name": name,
            "built_in": BUILT_IN_ROLES.contains(&name),
            "members": role.members,
            "entries": role.entries,
        })
    })
}

/// `PUT /v1/roles/{role}/members/{user}`.
///
/// # Errors
/// The broker refuses it.
pub(crate) async fn grant(ask: Ask) -> Result<Answer, Problem> {
    acls::add(&ask, Acl::membership(ask.name(1), ask.name(0))).await?;
    Ok(Answer::empty())
}

/// `DELETE /v1/roles/{role}/members/{user}`, for every host.
///
/// # Errors
/// The user does not have the role.
pub(crate) async fn revoke(ask: Ask) -> Result<Answer, Problem> {
    let membership = Acl::membership(ask.name(1), ask.name(0));
    acls::remove(
        &ask,
        AclFilter {
            host: None,
            ..membership.into()
        },
    )
    .await
}
