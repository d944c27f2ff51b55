//! ACLs that follow the source, and the users who need a password.
//!
//! Owns: which entries are copied.
//! Never: copies a right to administer the cluster or a role; deletes an entry that the mirror did not create.
//! Invariants: an entry is in the mirror's file for as long as it may exist here.
//! Source: docs/migration.md#rights-and-users.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::rc::Rc;

use api::access::{Operation, ResourceKind};
use api::acl::{Acl, AclFilter, Pattern, Permission, USER, WILDCARD};
use api::audit::AUDIT_TOPIC;
use api::{AclCommand, AclReply, Problem, Reply};
use serde::Serialize;

use super::protocol::{AclEntry, Rights};
use super::{Mirror, Stored, local, save};
use crate::ask::Ask;
use crate::cores::Cores;
use crate::desk::Desk;

/// Entries in one command, so that it fits a metadata record and the audit log's queue.
const ENTRIES_MAX: usize = 100;

#[derive(Clone, Default, Serialize)]
pub(super) struct Copied {
    acls: usize,
    acls_not_copied: Vec<String>,
    users_without_password: BTreeSet<String>,
}

pub(super) async fn follow(
    desk: &Desk,
    mirror: &Rc<Mirror>,
    rights: Rights,
) -> Result<Copied, Problem> {
    let (mut wanted, mut skipped, mut users) = (
        BTreeSet::new(),
        Vec::new(),
        BTreeSet::from_iter(rights.users),
    );
    let topics = local::mirrored(desk, &mirror.name);
    let acls = rights.acls.iter().filter_map(acl_of);
    let foreign: Vec<_> = acls
        .filter(|acl| !acl.principal.starts_with(USER))
        .collect();
    for entry in rights.acls {
        match acl_of(&entry) {
            Some(acl)
                if acl.kind == ResourceKind::Topic
                    && !topics.iter().any(|topic| acl.covers(&topic.view.name)) => {}
            Some(acl) if foreign.iter().any(|other| limits(other, &acl)) => {
                skipped.push(format!("{acl} (a DENY that is not copied limits it)"));
            }
            Some(acl) if is_portable(&acl) => {
                users.extend(
                    acl.principal
                        .strip_prefix(USER)
                        .filter(|user| *user != WILDCARD)
                        .map(str::to_owned),
                );
                wanted.insert(entry);
            }
            Some(acl) => skipped.push(acl.to_string()),
            None => skipped.push(format!(
                "an entry of an unknown kind for {}",
                entry.principal
            )),
        }
    }
    if desk.access.policy.is_enforced {
        apply(desk, mirror, &wanted).await?;
    } else if !wanted.is_empty() {
        wanted.clear();
        skipped = vec![
            "all entries, because this broker has no logins; start it with --login".to_owned(),
        ];
    }
    let catalogue = desk.state.catalogue();
    users.retain(|user| {
        catalogue
            .as_ref()
            .is_none_or(|all| all.password_edition(user).is_none())
    });
    Ok(Copied {
        acls: wanted.len(),
        acls_not_copied: skipped,
        users_without_password: users,
    })
}

fn acl_of(entry: &AclEntry) -> Option<Acl> {
    Some(Acl {
        kind: ResourceKind::from_number(entry.kind)?,
        pattern: Pattern::from_number(entry.pattern)?,
        name: entry.name.clone(),
        principal: entry.principal.clone(),
        host: entry.host.clone(),
        operation: Operation::from_number(entry.operation)?,
        permission: Permission::from_number(entry.permission)?,
    })
}

/// Whether `grant` may allow more without `denial`. The members of a foreign principal are not known here.
fn limits(denial: &Acl, grant: &Acl) -> bool {
    (denial.permission, grant.permission) == (Permission::Deny, Permission::Allow)
        && denial.kind == grant.kind
        && (denial.covers(&grant.name) || grant.covers(&denial.name))
}

fn is_portable(acl: &Acl) -> bool {
    let is_for_clients = match acl.kind {
        ResourceKind::Topic => acl.name != AUDIT_TOPIC,
        ResourceKind::Group | ResourceKind::TransactionalId => true,
        ResourceKind::Cluster => acl.operation == Operation::IdempotentWrite,
        ResourceKind::DelegationToken | ResourceKind::User => false,
    };
    is_for_clients && acl.principal.starts_with(USER)
}

async fn apply(
    desk: &Desk,
    mirror: &Rc<Mirror>,
    wanted: &BTreeSet<AclEntry>,
) -> Result<(), Problem> {
    let cores = desk.cores_as_broker()?;
    let present = match cores
        .ask(AclCommand::Describe(AclFilter::default()))
        .await?
    {
        Reply::Acl(AclReply::Described(all)) => BTreeSet::from_iter(all?),
        _ => return Err(Ask::no_answer()),
    };
    let is_missing = |entry: &&AclEntry| acl_of(entry).is_some_and(|acl| !present.contains(&acl));
    let missing: BTreeSet<_> = wanted.iter().filter(is_missing).cloned().collect();
    let owned = &mirror.stored().acls | &missing;
    own(desk, mirror, owned.clone()).await?;
    // Denials come first and go last, so no step allows more than the source does.
    let mut new: Vec<_> = missing.iter().filter_map(acl_of).collect();
    new.sort_by_key(|acl| acl.permission == Permission::Allow);
    let mut revoked: Vec<_> = owned.difference(wanted).filter_map(acl_of).collect();
    revoked.sort_by_key(|acl| acl.permission == Permission::Deny);
    for acls in new.chunks(ENTRIES_MAX) {
        change(&cores, AclCommand::Create(acls.to_vec())).await?;
    }
    for acls in revoked.chunks(ENTRIES_MAX) {
        change(
            &cores,
            AclCommand::Delete(acls.iter().cloned().map(Into::into).collect()),
        )
        .await?;
    }
    own(desk, mirror, &owned & wanted).await
}

async fn own(desk: &Desk, mirror: &Rc<Mirror>, acls: BTreeSet<AclEntry>) -> Result<(), Problem> {
    let stored = mirror.stored();
    if stored.acls == acls {
        return Ok(());
    }
    save(desk, mirror, Some(Stored { acls, ..stored })).await
}

async fn change(cores: &Cores, command: AclCommand) -> Result<(), Problem> {
    match cores.ask(command).await? {
        Reply::Acl(AclReply::Created(each)) => Ok(each.into_iter().collect::<Result<(), _>>()?),
        Reply::Acl(AclReply::Deleted(each)) => {
            Ok(each.into_iter().try_for_each(|one| one.map(drop))?)
        }
        _ => Err(Ask::no_answer()),
    }
}
