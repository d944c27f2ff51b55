//! `rapidmq role`: sets of rights that users are given.
//!
//! Owns: which entries a grant stands for.
//! Never: grants a role that has no rights: its name is probably misspelt.
//! Invariants: `revoke` with the arguments of a `grant` takes that grant back.
//! Source: docs/rights.md#roles.

use std::collections::BTreeMap;

use api::access::Resource;
use api::acl::{Acl, BUILT_IN_ROLES, ROLE, USER};
use broker::metadata::acls::built_in_operations;
use clap::{Args, Subcommand};
use serde_json::json;

use super::failure::{Failure, Kind};
use super::output::{self, Listing};
use super::{Remote, acl, user};

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List roles and their members.
    List(Remote),
    /// Give a role to a user, everywhere or for some topics and groups.
    Grant {
        /// The user.
        #[arg(long, value_name = "USER")]
        to: String,
        #[command(flatten)]
        grant: Grant,
    },
    /// Take a role away.
    Revoke {
        /// The user.
        #[arg(long, value_name = "USER")]
        from: String,
        /// Do not ask, although the context is marked production.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        grant: Grant,
    },
}

#[derive(Debug, Args)]
#[group(skip)]
pub(crate) struct Grant {
    /// admin, operator, producer, consumer, auditor, chaos, or a role that ACL entries name.
    role: String,
    /// Only these topics, separated by commas. A name that ends in * is a prefix.
    #[arg(long, value_delimiter = ',', value_name = "NAMES")]
    topics: Vec<String>,
    /// Only these consumer groups.
    #[arg(long, value_delimiter = ',', value_name = "NAMES")]
    groups: Vec<String>,
    /// Only these transactional ids.
    #[arg(long, value_delimiter = ',', value_name = "NAMES")]
    transactional_ids: Vec<String>,
    #[command(flatten)]
    remote: Remote,
}

/// One role, as the entries define it.
#[derive(Debug, Default)]
struct Role {
    entries: usize,
    members: Vec<String>,
}

/// Runs a role verb.
///
/// # Errors
/// There is no such role, the broker refused, or it cannot be reached.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::List(remote) => list(remote),
        Verb::Grant { to, grant } => {
            grant.check_role()?;
            acl::add(&grant.remote, &grant.acls(acl::user(to))?)?;
            if user::is_unknown(&mut grant.remote.open()?, acl::user(to)) {
                output::remark(&format!(
                    "note: no user {to} has a password; check the name, unless it logs in another way"
                ));
            }
            if grant.role == "consumer" && grant.groups.is_empty() && !grant.topics.is_empty() {
                output::remark(
                    "to read in a consumer group the user also needs that group: --groups NAMES",
                );
            }
            Ok(())
        }
        Verb::Revoke { from, yes, grant } => {
            grant.remote.confirm("takes rights away", (from, *yes))?;
            acl::remove(&grant.remote, grant.acls(acl::user(from))?)
        }
    }
}

impl Grant {
    fn check_role(&self) -> Result<(), Failure> {
        let (role, known) = (&self.role, roles(&self.remote)?);
        if known.contains_key(role) {
            return Ok(());
        }
        Err(Failure::new(Kind::NotFound, format!("there is no role {role}"))
            .why(format!("the roles are {}", Vec::from_iter(known.into_keys()).join(", ")))
            .fix(format!("a role begins with its first entry: rapidmq acl allow {ROLE}{role} read topic:NAME")))
    }

    /// A membership, or the rights of a built-in role on the named resources as entries of the user.
    fn acls(&self, user: &str) -> Result<Vec<Acl>, Failure> {
        let topics = self.topics.iter().map(|name| Resource::Topic(name));
        let groups = self.groups.iter().map(|name| Resource::Group(name));
        let ids = self
            .transactional_ids
            .iter()
            .map(|name| Resource::TransactionalId(name));
        let mut acls = Vec::new();
        for resource in topics.chain(groups).chain(ids) {
            let operations = built_in_operations(&self.role, resource);
            if operations.is_empty() {
                let what = format!("the role {} has no built-in right on {resource}", self.role);
                return Err(Failure::new(Kind::Usage, what)
                    .fix(format!("rapidmq acl allow {user} OPERATION '{resource}'")));
            }
            let each = operations
                .iter()
                .map(|operation| Acl::allow(&format!("{USER}{user}"), *operation, resource));
            acls.extend(each.map(Acl::with_star_as_prefix));
        }
        if acls.is_empty() {
            acls.push(Acl::membership(user, &self.role));
        }
        Ok(acls)
    }
}

fn list(remote: &Remote) -> Result<(), Failure> {
    let rows = roles(remote)?.into_iter().map(|(name, role)| {
        let kind = if BUILT_IN_ROLES.contains(&name.as_str()) {
            "built-in"
        } else {
            "custom"
        };
        vec![
            json!(name),
            json!(kind),
            json!(role.entries),
            json!(role.members.join("; ")),
        ]
    });
    output::listing(
        &Listing {
            columns: &["role", "kind", "entries", "members"],
            rows: rows.collect(),
        },
        remote.output,
    )
}

fn roles(remote: &Remote) -> Result<BTreeMap<String, Role>, Failure> {
    let mut roles = BTreeMap::from(BUILT_IN_ROLES.map(|name| (name.to_owned(), Role::default())));
    for entry in acl::wire::entries(&mut remote.open()?)? {
        if let Some(name) = entry.role() {
            roles
                .entry(name.to_owned())
                .or_default()
                .members
                .push(acl::user(&entry.principal).to_owned());
        } else if let Some(name) = entry.principal.strip_prefix(ROLE) {
            roles.entry(name.to_owned()).or_default().entries += 1;
        }
    }
    Ok(roles)
}
