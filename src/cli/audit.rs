//! `rapidmq audit`: read the audit log, and check that it is unaltered.
//!
//! Owns: the filters of a query; where `verify` takes records and heads from.
//! Never: takes the public key from the broker that is being checked.
//! Invariants: an export holds each record byte for byte, one per line.
//! Source: docs/audit.md#prove-that-nothing-was-changed.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;

use api::audit::{AUDIT_TOPIC, HEAD_CONFIG};
use api::partition::Isolation;
use broker::audit::{Fault, Summary, Verifier};
use clap::{Args, Subcommand};
use crypto::signature::PublicKey;
use kafka_wire::metadata_response::MetadataResponseTopic;
use serde_json::{Value, json};

use super::client::{Cluster, Creates};
use super::consume::{self, Event, Reading};
use super::failure::{Failure, Kind};
use super::offsets::place;
use super::output::{self, Format, Listing};
use super::{Remote, acl, read, topic};

const COLUMNS: &[&str] = &[
    "seq",
    "time",
    "principal",
    "address",
    "action",
    "resource",
    "result",
    "count",
    "rule",
    "detail",
];

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Show the newest events that match.
    Query(Query),
    /// Print the records as they are, one per line.
    Export(Export),
    /// Check the hash chain and the signed heads, of the broker or of an export.
    Verify(Verify),
    /// Print the newest signed head. Keep it elsewhere to prove later that nothing was cut.
    Head(Remote),
}

#[derive(Debug, Args)]
pub(crate) struct Query {
    /// Only this user.
    #[arg(long)]
    user: Option<String>,
    /// Only this action, such as login, write or create-acl.
    #[arg(long)]
    action: Option<String>,
    /// Only this resource, such as topic:orders. A * at the end makes it a prefix.
    #[arg(long)]
    resource: Option<String>,
    /// Only this result.
    #[arg(long, value_parser = ["allowed", "denied", "failed"])]
    result: Option<String>,
    /// Only clients with this address.
    #[arg(long)]
    address: Option<std::net::IpAddr>,
    /// Show at most this many events.
    #[arg(short, long, default_value_t = 100)]
    number: usize,
    #[command(flatten)]
    range: Export,
}

#[derive(Debug, Args)]
pub(crate) struct Export {
    /// Where to begin: start, -1000, @-2h, @2026-11-20T10:00.
    #[arg(long, default_value = "start", allow_hyphen_values = true)]
    from: String,
    /// Where to end, in the same forms.
    #[arg(long, default_value = "end", allow_hyphen_values = true)]
    until: String,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Args)]
pub(crate) struct Verify {
    /// Your copy of the file audit-key.pub from the data directory.
    #[arg(long, value_name = "FILE")]
    public_key: PathBuf,
    /// Check this export instead of the broker.
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// A file with heads that you kept, one per line. The log must contain each of them.
    #[arg(long, value_name = "FILE")]
    heads: Option<PathBuf>,
    #[command(flatten)]
    remote: Remote,
}

type Sink<'a> = &'a mut dyn FnMut(&[u8]) -> Result<(), Failure>;

/// Runs an audit verb.
///
/// # Errors
/// The log was changed, the broker refused, or it cannot be reached.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::Query(args) => query(args),
        Verb::Export(args) => args.read(&mut |record| output::bytes(&[record, b"\n"].concat())),
        Verb::Verify(args) => report(&verify(args)?, args.remote.output),
        Verb::Head(remote) => output::line(&head(&mut remote.open()?)?),
    }
}

impl Export {
    fn read(&self, sink: Sink<'_>) -> Result<(), Failure> {
        read_topic(&mut self.remote.open()?, (&self.from, &self.until), sink)
    }
}

impl Query {
    fn matches(&self, record: &Value) -> bool {
        let field = |name: &str| record[name].as_str().unwrap_or_default();
        let is_resource = |wanted: &str| match wanted.strip_suffix('*') {
            Some(prefix) => field("resource").starts_with(prefix),
            None => field("resource") == wanted,
        };
        record["signature"].is_null()
            && self
                .user
                .as_deref()
                .is_none_or(|user| acl::user(user) == acl::user(field("principal")))
            && self.action.as_ref().is_none_or(|action| {
                action
                    .replace('-', "_")
                    .eq_ignore_ascii_case(field("action"))
            })
            && self.resource.as_deref().is_none_or(is_resource)
            && self
                .result
                .as_ref()
                .is_none_or(|result| result == field("result"))
            && self
                .address
                .is_none_or(|address| field("address").parse() == Ok(address))
    }
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Self {
        Self::new(Kind::Failed, "the audit log cannot be trusted")
            .why(fault.to_string())
            .fix("keep the data directory as evidence, and compare the log with an earlier export")
    }
}

fn query(args: &Query) -> Result<(), Failure> {
    let (mut rows, mut found) = (VecDeque::new(), 0_u64);
    args.range.read(&mut |record| {
        let record: Value = serde_json::from_slice(record).unwrap_or_default();
        if args.matches(&record) {
            found += 1;
            rows.push_back(COLUMNS.iter().map(|name| record[name].clone()).collect());
            rows.drain(..rows.len().saturating_sub(args.number));
        }
        Ok(())
    })?;
    if found > rows.len() as u64 {
        output::remark(&format!(
            "the newest {} of {found} events; -n shows more",
            rows.len()
        ));
    }
    output::listing(
        &Listing {
            columns: COLUMNS,
            rows: rows.into(),
        },
        args.range.remote.output,
    )
}

fn verify(args: &Verify) -> Result<Summary, Failure> {
    let key = PublicKey::parse(String::from_utf8_lossy(&read(&args.public_key)?).trim())
        .ok_or_else(|| {
            Failure::new(
                Kind::Usage,
                format!("{} holds no public key", args.public_key.display()),
            )
            .fix("name the file audit-key.pub; it has 64 hexadecimal digits")
        })?;
    let mut verifier = Verifier::new(key);
    if let Some(heads) = &args.heads {
        read_lines(heads, &mut |head| Ok(verifier.await_head(head)?))?;
    }
    if let Some(file) = &args.file {
        read_lines(file, &mut |record| Ok(verifier.push(record)?))?;
    } else {
        // The head comes first: one that is signed later would lie behind the records that were read.
        let mut cluster = args.remote.open()?;
        verifier.await_head(head(&mut cluster)?.as_bytes())?;
        read_topic(&mut cluster, ("start", "end"), &mut |record| {
            Ok(verifier.push(record)?)
        })?;
    }
    Ok(verifier.finish()?)
}

fn report(summary: &Summary, format: Format) -> Result<(), Failure> {
    let Summary {
        first,
        since,
        signed_last,
        unsigned,
        unproven,
    } = summary;
    let unproven = Vec::from_iter(unproven.iter().map(|range| [range.start, range.end - 1]));
    if matches!(format, Format::Json | Format::Yaml) {
        return output::document(
            &json!({ "first": first, "since": since, "signed_last": signed_last, "unsigned": unsigned, "unproven": unproven }),
            format,
        );
    }
    output::line(&format!(
        "records {first} to {signed_last} are intact and signed; the first head is of {since}"
    ))?;
    for [first, last] in unproven {
        output::line(&format!(
            "records {first} to {last} are NOT proven: a start found them unsigned; check that the broker crashed then"
        ))?;
    }
    if *first > 0 {
        output::line("older records are not here: check that this agrees with audit.retention")?;
    }
    match unsigned {
        0 => Ok(()),
        _ => output::line(&format!(
            "newer records that are not signed yet: {unsigned}"
        )),
    }
}

fn head(cluster: &mut Cluster) -> Result<String, Failure> {
    let configs =
        topic::described_configs(cluster, topic::TOPIC_RESOURCE, AUDIT_TOPIC).map_err(explained)?;
    let head = configs
        .iter()
        .find(|config| config.name.as_str() == HEAD_CONFIG);
    let head = head
        .and_then(|config| config.value.as_deref())
        .map(str::to_owned);
    head.ok_or_else(|| {
        Failure::new(Kind::Unavailable, "the audit log has no signed head yet")
            .fix("try again in a few seconds")
    })
}

fn read_topic(
    cluster: &mut Cluster,
    (from, until): (&str, &str),
    sink: Sink<'_>,
) -> Result<(), Failure> {
    let mut plan = Reading {
        from: place(from, None)?,
        upto: Some(place(until, None)?),
        filter: None,
        partitions: vec![0],
        number: None,
        exits: true,
        isolation: Isolation::ReadUncommitted,
    };
    let topic = cluster
        .topic(AUDIT_TOPIC, Creates::Nothing)
        .map_err(explained)?;
    if topic.partitions.len() > 1 {
        plan.partitions = vec![own_partition(cluster, &topic)?];
    }
    consume::read(cluster, &topic, &plan, &mut |event| match event {
        Event::Record(record) => sink(record.value.as_deref().unwrap_or_default()),
        Event::End { .. } => Ok(()),
    })
}

/// Each broker of a cluster has a chain and a key of its own. The verbs read the chain of the broker that they connect to.
fn own_partition(cluster: &mut Cluster, topic: &MetadataResponseTopic) -> Result<i32, Failure> {
    let head: Value = serde_json::from_str(&head(cluster)?).unwrap_or_default();
    let broker = &head["broker"];
    output::remark(&format!(
        "this is the audit log of broker {broker}; connect to each other broker for its own"
    ));
    let own = topic
        .partitions
        .iter()
        .find(|one| one.replica_nodes.iter().any(|id| *broker == *id));
    own.map(|one| one.partition_index).ok_or_else(|| {
        Failure::new(
            Kind::Unavailable,
            format!("broker {broker} has no audit log yet"),
        )
        .fix("try again in a few seconds")
    })
}

fn read_lines(path: &PathBuf, sink: Sink<'_>) -> Result<(), Failure> {
    let unreadable = |error: std::io::Error| {
        Failure::new(Kind::Usage, format!("{} cannot be read", path.display()))
            .why(error.to_string())
    };
    for line in BufReader::new(File::open(path).map_err(unreadable)?).split(b'\n') {
        // A file may have passed through Windows.
        match line.map_err(unreadable)?.trim_ascii_end() {
            [] => {}
            line => sink(line)?,
        }
    }
    Ok(())
}

fn explained(failure: Failure) -> Failure {
    match failure.kind() {
        Kind::NotFound => Failure::new(Kind::NotFound, "this broker has no audit log")
            .fix("start it with --login"),
        Kind::Denied => failure.fix("an admin runs: rapidmq role grant auditor --to USER"),
        _ => failure,
    }
}
