//! `rapidmq acl`: access control lists.
//!
//! Owns: how entries are typed and shown.
//! Never: has rules of its own: `why` runs the broker's evaluator on the broker's entries.
//! Invariants: a `*` at the end of a name makes it a prefix.
//! Source: docs/rights.md#how-a-request-is-judged.

pub(super) mod wire;

use std::net::IpAddr;

use api::access::{Operation, Principal, Proof, Resource};
use api::acl::{Acl, AclFilter, PatternFilter, Permission, ROLE, USER, WILDCARD};
use broker::metadata::acls::{AclTable, Network};
use clap::{Args, Subcommand};
use serde_json::json;

use super::Remote;
use super::failure::{Failure, Kind};
use super::output::{self, Format, Listing};

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List entries.
    List(List),
    /// Allow operations.
    Allow(Entries),
    /// Deny operations, whatever other entries and roles allow. Admins are exempt.
    Deny(Entries),
    /// Remove entries that allow or deny.
    Delete(Entries),
    /// Show whether a user may do something, and which entry decides.
    Why(Why),
}

#[derive(Debug, Args)]
pub(crate) struct List {
    /// Only the entries of this user, or of Role:NAME.
    #[arg(long)]
    principal: Option<String>,
    /// Only the entries that apply to this resource, such as topic:orders.
    #[arg(long)]
    resource: Option<String>,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Args)]
pub(crate) struct Entries {
    /// A user, * for every user, or Role:NAME.
    principal: String,
    /// Operations, separated by commas: read, write, create, delete, alter, describe, describe-configs, alter-configs, all.
    operations: String,
    /// cluster, topic:NAME, group:NAME or transactional-id:NAME. A name that ends in * is a prefix.
    resource: String,
    /// Only for clients with this address, or in this network, such as 10.0.0.0/8.
    #[arg(long, default_value = WILDCARD)]
    host: String,
    /// Do not ask, although the context is marked production.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Args)]
pub(crate) struct Why {
    /// The user.
    user: String,
    /// The operation, such as read or write.
    operation: String,
    /// cluster, topic:NAME, group:NAME or transactional-id:NAME.
    resource: String,
    /// The address that the user connects from.
    #[arg(long, default_value = "127.0.0.1", value_name = "ADDRESS")]
    host: IpAddr,
    /// A role that the user's token from an identity provider brings, repeatable.
    #[arg(long = "role", value_name = "ROLE")]
    roles: Vec<String>,
    #[command(flatten)]
    remote: Remote,
}

/// Runs an ACL verb.
///
/// # Errors
/// An argument is wrong, the broker refused, or it cannot be reached.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::List(args) => list(args),
        Verb::Allow(args) => add(&args.remote, &args.acls(Permission::Allow)?),
        Verb::Deny(args) => {
            let acls = args.acls(Permission::Deny)?;
            args.remote
                .confirm("takes rights away", (&args.principal, args.yes))?;
            add(&args.remote, &acls)
        }
        Verb::Delete(args) => {
            let acls = [args.acls(Permission::Allow)?, args.acls(Permission::Deny)?].concat();
            args.remote
                .confirm("removes ACL entries", (&args.principal, args.yes))?;
            remove(&args.remote, acls)
        }
        Verb::Why(args) => why(args),
    }
}

/// Creates entries and says so.
pub(super) fn add(remote: &Remote, acls: &[Acl]) -> Result<(), Failure> {
    wire::create(&mut remote.open()?, acls)?;
    report(remote.output, "added", acls)
}

/// Removes those of the entries that exist, and says so. It is an error if none does.
pub(super) fn remove(remote: &Remote, acls: Vec<Acl>) -> Result<(), Failure> {
    let removed = wire::delete(&mut remote.open()?, acls)?;
    if removed.is_empty() {
        let fix = "name it as `rapidmq acl list` or `rapidmq role list` shows it";
        return Err(Failure::new(Kind::NotFound, "there is no such entry").fix(fix));
    }
    report(remote.output, "removed", &removed)
}

/// The name of a user, with or without `User:` as a prefix.
pub(super) fn user(text: &str) -> &str {
    text.strip_prefix(USER).unwrap_or(text)
}

impl Entries {
    fn acls(&self, permission: Permission) -> Result<Vec<Acl>, Failure> {
        if self.host != WILDCARD && Network::parse(&self.host).is_none() {
            return Err(Failure::new(
                Kind::Usage,
                format!("`{}` is not an IP address or network", self.host),
            )
            .why("the broker does not resolve host names, so the entry would never apply")
            .fix("for example --host 10.0.0.7 or --host 10.0.0.0/8"));
        }
        let resource = resource(&self.resource)?;
        let each = self.operations.split(',').map(|name| {
            let acl = Acl::allow(
                &principal(&self.principal),
                operation(name, resource)?,
                resource,
            );
            Ok(Acl {
                permission,
                host: self.host.clone(),
                ..acl.with_star_as_prefix()
            })
        });
        each.collect()
    }
}

fn list(args: &List) -> Result<(), Failure> {
    let resource = args.resource.as_deref().map(resource).transpose()?;
    let filter = AclFilter {
        kind: resource.map(Resource::kind),
        pattern: PatternFilter::Match,
        name: resource.map(|resource| resource.name().to_owned()),
        principal: args.principal.as_deref().map(principal),
        ..AclFilter::default()
    };
    let mut acls = wire::entries(&mut args.remote.open()?)?;
    acls.retain(|acl| filter.matches(acl));
    output::listing(&listing(&acls), args.remote.output)
}

fn why(args: &Why) -> Result<(), Failure> {
    let resource = resource(&args.resource)?;
    let operation = operation(&args.operation, resource)?;
    let mut cluster = args.remote.open()?;
    let mut table = AclTable::default();
    for acl in wire::entries(&mut cluster)? {
        let unusable = |error| {
            Failure::new(
                Kind::Failed,
                format!("`{acl}` cannot be evaluated: {error}"),
            )
        };
        table.insert(&acl).map_err(unusable)?;
    }
    let mut principal = Principal::new(user(&args.user), args.host, Proof::Bearer);
    principal.roles.clone_from(&args.roles);
    let subject = table.subject(&wire::policy(&mut cluster)?, &principal);
    let decision = table.decide(&subject, operation, resource);
    if matches!(args.remote.output, Format::Json | Format::Yaml) {
        let roles: Vec<&str> = subject.roles().collect();
        let answer = json!({ "allowed": decision.is_allowed(), "rule": decision.to_string(), "roles": roles });
        return output::document(&answer, args.remote.output);
    }
    let verb = if decision.is_allowed() {
        "may"
    } else {
        "may not"
    };
    output::line(&format!(
        "{principal} from {} {verb} {operation} {resource}: {decision}",
        args.host
    ))
}

fn report(format: Format, verb: &str, acls: &[Acl]) -> Result<(), Failure> {
    if format != Format::Table {
        return output::read_or_not(output::listing(&listing(acls), format));
    }
    acls.iter()
        .for_each(|acl| output::report(&format!("{verb}: {acl}")));
    Ok(())
}

fn listing(acls: &[Acl]) -> Listing {
    let row = |acl: &Acl| {
        let cells = [
            &acl.principal,
            acl.permission.name(),
            acl.operation.name(),
            &acl.resources(),
            &acl.host,
        ];
        cells.map(Into::into).to_vec()
    };
    Listing {
        columns: &["principal", "permission", "operation", "resource", "host"],
        rows: acls.iter().map(row).collect(),
    }
}

fn principal(text: &str) -> String {
    match text.starts_with(ROLE) {
        true => text.to_owned(),
        false => format!("{USER}{}", user(text)),
    }
}

fn resource(text: &str) -> Result<Resource<'_>, Failure> {
    Resource::parse(text).ok_or_else(|| {
        Failure::new(Kind::Usage, format!("`{text}` is not a resource"))
            .fix("write cluster, topic:NAME, group:NAME or transactional-id:NAME")
    })
}

fn operation(name: &str, resource: Resource<'_>) -> Result<Operation, Failure> {
    // DELETE on the cluster allows deleting every topic, although Kafka does not list it.
    let more = (resource == Resource::Cluster).then_some(Operation::Delete);
    let known: Vec<_> = resource
        .kind()
        .operations()
        .iter()
        .copied()
        .chain(more)
        .chain([Operation::All])
        .collect();
    Operation::parse(name)
        .filter(|one| known.contains(one))
        .ok_or_else(|| {
            let names: Vec<_> = known
                .iter()
                .map(|one| one.name().to_lowercase().replace('_', "-"))
                .collect();
            Failure::new(
                Kind::Usage,
                format!("`{name}` is not an operation on a {}", resource.kind()),
            )
            .fix(format!("use one of {}", names.join(", ")))
        })
}
