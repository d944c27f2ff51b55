//! `rapidmq quota`: list, set, delete.
//!
//! Owns: how a quota's owner and its limits are written on the command line.
//! Never: knows which limits are legal; the broker says so.
//! Invariants: a quota is set or removed for exactly the entity that is named.
//! Source: docs/design/interface.md#conventions; KIP-546.

use clap::{Args, Subcommand};
use kafka_wire::alter_client_quotas_request::{
    AlterClientQuotasRequest, EntityData, EntryData, OpData,
};
use kafka_wire::describe_client_quotas_request::{ComponentData, DescribeClientQuotasRequest};
use kafka_wire::describe_client_quotas_response::EntryData as DescribedEntry;
use kafka_wire_core::StrBytes;
use serde_json::{Map, Value, json};

use super::client::Cluster;
use super::failure::{Failure, Kind};
use super::output::{self, Format, Listing};
use super::{Remote, wire_error};
use crate::config;

/// How a part of an entity is matched.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List quotas.
    List(List),
    /// Limit a user, a client id or an address.
    Set(Set),
    /// Remove quotas.
    Delete(Delete),
}

/// The entity that a quota applies to. A user may be combined with a client id.
#[derive(Debug, Args)]
struct Entity {
    /// A user; `ANONYMOUS` covers all clients without a login.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Each user that has no quota by name.
    #[arg(long, conflicts_with = "user")]
    default_user: bool,
    /// A client id.
    #[arg(long, value_name = "NAME")]
    client_id: Option<String>,
    /// Each client id that has no quota by name.
    #[arg(long, conflicts_with = "client_id")]
    default_client_id: bool,
    /// An address that clients connect from.
    #[arg(long, value_name = "ADDRESS", conflicts_with_all = ["user", "default_user", "client_id", "default_client_id"])]
    ip: Option<String>,
    /// Each address that has no quota by name.
    #[arg(long, conflicts_with_all = ["user", "default_user", "client_id", "default_client_id", "ip"])]
    default_ip: bool,
}

#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    entity: Entity,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Args)]
pub(crate) struct Set {
    /// Limits, for example producer_byte_rate=10MiB; also consumer_byte_rate, request_percentage, controller_mutation_rate, and
    /// connection_creation_rate for addresses; max_connections, max_partitions and max_stored_bytes for users.
    #[arg(required = true, value_name = "QUOTA=LIMIT")]
    limits: Vec<String>,
    #[command(flatten)]
    entity: Entity,
    /// Only check.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// Quota names; defaults to all quotas of the entity.
    #[arg(value_name = "QUOTA")]
    quotas: Vec<String>,
    #[command(flatten)]
    entity: Entity,
    /// Only check.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask, although the context is marked production.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    remote: Remote,
}

/// Runs a quota verb.
///
/// # Errors
/// The broker refused the request or cannot be reached.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::List(args) => list(args),
        Verb::Set(args) => set(args),
        Verb::Delete(args) => delete(args),
    }
}

impl Entity {
    /// Type and name of each part; no name means the default.
    fn parts(&self) -> Vec<(&'static str, Option<&str>)> {
        let named = [
            ("user", self.user.as_deref(), self.default_user),
            (
                "client-id",
                self.client_id.as_deref(),
                self.default_client_id,
            ),
            ("ip", self.ip.as_deref(), self.default_ip),
        ];
        named
            .into_iter()
            .filter(|(_, name, is_default)| name.is_some() || *is_default)
            .map(|(kind, name, _)| (kind, name))
            .collect()
    }

    /// Its parts, of which there is one at least.
    fn required(&self) -> Result<Vec<(&'static str, Option<&str>)>, Failure> {
        let parts = self.parts();
        if parts.is_empty() {
            return Err(Failure::new(Kind::Usage, "the quota has no entity")
                .fix("give --user, --client-id or both, or --ip"));
        }
        Ok(parts)
    }
}

/// The entity, for display.
fn shown<'a>(parts: impl Iterator<Item = (&'a str, Option<&'a str>)>) -> String {
    let words = parts.map(|(kind, name)| format!("{kind} {}", name.unwrap_or("<default>")));
    words.collect::<Vec<_>>().join(", ")
}

fn shown_entry(entry: &DescribedEntry) -> String {
    shown(entry.entity.iter().map(|part| {
        let name = part.entity_name.as_ref().map(StrBytes::as_str);
        (part.entity_type.as_str(), name)
    }))
}

fn list(args: &List) -> Result<(), Failure> {
    let mut cluster = args.remote.open()?;
    let entries = described(&mut cluster, &args.entity.parts(), Strict::No)?;
    if matches!(args.remote.output, Format::Json | Format::Yaml) {
        let entries = entries.iter().map(document).collect();
        return output::document(&Value::Array(entries), args.remote.output);
    }
    let rows = entries.iter().flat_map(|entry| {
        let owner = shown_entry(entry);
        let values = entry.values.iter();
        values.map(move |quota| vec![json!(owner), json!(quota.key.as_str()), number(quota.value)])
    });
    let listing = Listing {
        columns: &["for", "quota", "limit"],
        rows: rows.collect(),
    };
    output::listing(&listing, args.remote.output)
}

fn document(entry: &DescribedEntry) -> Value {
    let entity = entry.entity.iter().map(|part| {
        let name = part.entity_name.as_ref().map(StrBytes::as_str);
        (part.entity_type.as_str().to_owned(), json!(name))
    });
    let quotas = entry.values.iter();
    let quotas = quotas.map(|quota| (quota.key.as_str().to_owned(), number(quota.value)));
    json!({
        "entity": entity.collect::<Map<_, _>>(),
        "quotas": quotas.collect::<Map<_, _>>(),
    })
}

/// Whole numbers without a point.
fn number(value: f64) -> Value {
    let text = value.to_string();
    text.parse::<u64>()
        .map_or_else(|_| json!(value), |whole| json!(whole))
}

/// Whether an entity may have other parts than those asked for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Strict {
    Yes,
    No,
}

fn described(
    cluster: &mut Cluster,
    parts: &[(&str, Option<&str>)],
    strict: Strict,
) -> Result<Vec<DescribedEntry>, Failure> {
    let mut request = DescribeClientQuotasRequest::default();
    request.strict = strict == Strict::Yes;
    request.components = parts
        .iter()
        .map(|(kind, name)| {
            let mut component = ComponentData::default();
            component.entity_type = StrBytes::from(*kind);
            component.match_type = if name.is_some() { EXACT } else { DEFAULT };
            component.match_ = name.map(StrBytes::from);
            component
        })
        .collect();
    let response = cluster.any().call(&request)?;
    let message = response.error_message.as_ref().map(StrBytes::as_str);
    wire_error::check_with(response.error_code, message, "reading quotas")?;
    Ok(response.entries.unwrap_or_default())
}

fn set(args: &Set) -> Result<(), Failure> {
    let parts = args.entity.required()?;
    let operations = args.limits.iter().map(|text| limit(text));
    let operations = operations.collect::<Result<Vec<_>, _>>()?;
    let mut cluster = args.remote.open()?;
    alter(&mut cluster, (&parts, args.dry_run), operations)?;
    let verb = match args.dry_run {
        true => "could be set",
        false => "set",
    };
    output::report(&format!("quotas of {} {verb}", shown(parts.into_iter())));
    Ok(())
}

/// A limit as people write it: 1000000, 12.5, 10MiB.
fn limit(text: &str) -> Result<OpData, Failure> {
    let wrong = |why: &str| {
        Failure::new(Kind::Usage, format!("`{text}` is not a quota: {why}"))
            .fix("for example producer_byte_rate=10MiB or request_percentage=50")
    };
    let (key, limit) = text.split_once('=').ok_or_else(|| wrong("there is no ="))?;
    let plain = limit.parse::<f64>().ok();
    let bytes = Some(limit).filter(|limit| limit.ends_with('B'));
    let sized = || bytes.and_then(config::number).map(|bytes| bytes as f64);
    let mut operation = OpData::default();
    operation.key = StrBytes::from(key);
    operation.value = plain
        .or_else(sized)
        .ok_or_else(|| wrong("its limit is not a number"))?;
    Ok(operation)
}

fn delete(args: &Delete) -> Result<(), Failure> {
    let parts = args.entity.required()?;
    let owner = shown(parts.iter().copied());
    if !args.dry_run {
        args.remote
            .confirm("lets clients use more of the brokers", (&owner, args.yes))?;
    }
    let mut cluster = args.remote.open()?;
    let mut entries = described(&mut cluster, &parts, Strict::Yes)?;
    let present = entries.pop().map(|entry| entry.values).unwrap_or_default();
    let is_wanted = |key: &str| args.quotas.is_empty() || args.quotas.iter().any(|one| one == key);
    let keys = present.iter().map(|quota| quota.key.as_str());
    let keys: Vec<&str> = keys.filter(|key| is_wanted(key)).collect();
    let missing = args.quotas.iter().find(|key| !keys.contains(&key.as_str()));
    if missing.is_some() || keys.is_empty() {
        let what = missing.map_or("quota", String::as_str);
        return Err(
            Failure::new(Kind::NotFound, format!("{owner} has no {what}"))
                .fix("rapidmq quota list"),
        );
    }
    let operations = keys.iter().map(|key| {
        let mut operation = OpData::default();
        operation.key = StrBytes::from(*key);
        operation.remove = true;
        operation
    });
    alter(&mut cluster, (&parts, args.dry_run), operations.collect())?;
    let verb = match args.dry_run {
        true => "could be removed",
        false => "removed",
    };
    output::report(&format!("{} of {owner} {verb}", keys.join(", ")));
    Ok(())
}

fn alter(
    cluster: &mut Cluster,
    (parts, dry_run): (&[(&str, Option<&str>)], bool),
    operations: Vec<OpData>,
) -> Result<(), Failure> {
    let mut entry = EntryData::default();
    entry.ops = operations;
    entry.entity = parts
        .iter()
        .map(|(kind, name)| {
            let mut part = EntityData::default();
            part.entity_type = StrBytes::from(*kind);
            part.entity_name = name.map(StrBytes::from);
            part
        })
        .collect();
    let mut request = AlterClientQuotasRequest::default();
    request.entries = vec![entry];
    request.validate_only = dry_run;
    let response = cluster.any().call(&request)?;
    response.entries.iter().try_for_each(|entry| {
        let message = entry.error_message.as_ref().map(StrBytes::as_str);
        wire_error::check_with(entry.error_code, message, "altering quotas")
    })
}
