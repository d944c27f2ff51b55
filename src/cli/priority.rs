//! `rapidmq priority`: shows which level records get, and why.
//!
//! Owns: the verb.
//! Never: writes a record or changes a config.
//! Invariants: it judges with the broker's own code, by the topic's present configs unless flags replace them.
//! Source: docs/queues.md#priorities.

use api::partition::Isolation;
use clap::{Args, Subcommand};
use model::batch::{BatchBuilder, BatchInfo, NewRecord, Records};
use model::filter::Candidate;
use model::ids::PartitionId;
use model::offset::Offset;
use model::priority::{Cause, HEADER, LEVELS, RULES, Scheme, check_header};
use serde_json::{Value, json};

use super::client::{Cluster, Creates};
use super::consume::{self, Event, Reading};
use super::failure::{Failure, Kind};
use super::offsets::place;
use super::output::{self, Listing};
use super::records::{HeaderList, ReadRecord};
use super::topic::{TOPIC_RESOURCE, described_configs};
use super::{Remote, clock, produce};

/// Characters of a value that are shown.
const SHOWN_MAX: usize = 60;

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Show the level that records would get now, and the header or rule that decides it.
    Test(Test),
}

#[derive(Debug, Args)]
pub(crate) struct Test {
    /// Topic.
    topic: String,
    /// Values, one record each; stored records of the topic if none is given.
    #[arg(allow_negative_numbers = true)]
    values: Vec<String>,
    /// Key of every given record.
    #[arg(short, long, requires = "values")]
    key: Option<String>,
    /// Header of every given record, repeatable.
    #[arg(
        short = 'H',
        long = "header",
        value_name = "NAME=VALUE",
        requires = "values"
    )]
    headers: Vec<String>,
    /// Where the stored records begin: start, 42, -10, @-2h, @2026-11-20T10:00.
    #[arg(
        long,
        default_value = "-10",
        allow_hyphen_values = true,
        value_name = "PLACE",
        conflicts_with = "values"
    )]
    from: String,
    /// Stop after this many stored records.
    #[arg(short, long, default_value_t = 100, conflicts_with = "values")]
    number: u64,
    /// Try this many levels instead of the topic's.
    #[arg(long, value_name = "NUMBER")]
    levels: Option<u8>,
    /// Try these rules instead of the topic's, such as '2: header.type == "fraud"; 1: value.amount > 1000'.
    #[arg(long)]
    rules: Option<String>,
    #[command(flatten)]
    remote: Remote,
}

/// Runs the verb.
///
/// # Errors
/// A rule is wrong, or the broker refuses or cannot be reached.
pub(crate) fn run(Verb::Test(args): &Verb) -> Result<(), Failure> {
    let from = place(&args.from, None)?;
    let headers = args.headers.iter().map(|text| produce::header(text));
    let headers = headers.collect::<Result<HeaderList, _>>()?;
    let mut cluster = args.remote.open()?;
    let topic = cluster.topic(&args.topic, Creates::Nothing)?;
    let (scheme, mut rows) = (scheme(&mut cluster, args)?, Vec::new());
    for (offset, value) in (0..).zip(&args.values) {
        let record = ReadRecord {
            partition: 0,
            offset,
            timestamp: clock::wall_ms(),
            key: args.key.clone().map(String::into_bytes),
            value: Some(value.clone().into_bytes()),
            headers: headers.clone(),
        };
        rows.push(row(&scheme, (&args.topic, &record), json!(offset + 1))?);
    }
    if args.values.is_empty() {
        let plan = Reading {
            from,
            upto: None,
            filter: None,
            partitions: Vec::new(),
            number: Some(args.number),
            exits: true,
            isolation: Isolation::ReadUncommitted,
        };
        consume::read(&mut cluster, &topic, &plan, &mut |event| {
            if let Event::Record(record) = event {
                let name = json!(format!("{}@{}", record.partition, record.offset));
                rows.push(row(&scheme, (&args.topic, record), name)?);
            }
            Ok(())
        })?;
    }
    let columns = &["record", "priority", "because", "value"];
    output::listing(&Listing { columns, rows }, args.remote.output)?;
    if scheme.levels() == 1 {
        output::remark(&format!(
            "note: there is only one level; try --levels 3, or rapidmq topic alter {} --set {LEVELS}=3",
            args.topic
        ));
    }
    Ok(())
}

fn scheme(cluster: &mut Cluster, args: &Test) -> Result<Scheme, Failure> {
    let configs =
        cluster.persist(|cluster| described_configs(cluster, TOPIC_RESOURCE, &args.topic))?;
    let text = |key: &str| {
        let config = configs.iter().find(|config| config.name.as_str() == key);
        config
            .and_then(|config| config.value.as_deref())
            .unwrap_or_default()
            .trim()
    };
    let levels = args.levels.or(text(LEVELS).parse().ok()).unwrap_or(1);
    let scheme = Scheme::parse(levels, args.rules.as_deref().unwrap_or(text(RULES)));
    let checked = scheme.and_then(|scheme| scheme.check().map(|()| scheme));
    checked.map_err(|why| match why.rsplit_once("; fix: ") {
        Some((what, fix)) => Failure::new(Kind::Usage, what).fix(fix),
        None => Failure::new(Kind::Usage, why),
    })
}

fn row(
    scheme: &Scheme,
    (topic, record): (&str, &ReadRecord),
    name: Value,
) -> Result<Vec<Value>, Failure> {
    let failed = || Failure::new(Kind::Failed, format!("record {name} is too large"));
    let headers = record.headers.iter();
    let headers: Vec<_> = headers
        .map(|(name, value)| (name.as_bytes(), value.as_deref()))
        .collect();
    let mut builder = BatchBuilder::new(record.timestamp);
    let new = NewRecord {
        timestamp_ms: record.timestamp,
        key: record.key.as_deref(),
        value: record.value.as_deref(),
        headers: &headers,
    };
    builder.push(&new).map_err(|_| failed())?;
    let (batch, mut scratch) = (builder.build(), Vec::new());
    let info = BatchInfo::parse_header(&batch).map_err(|_| failed())?;
    let records = Records::open(&batch, &info, &mut scratch);
    let stored = records
        .into_iter()
        .flatten()
        .flatten()
        .next()
        .ok_or_else(failed)?;
    let candidate = Candidate {
        offset: Offset::from_wire(record.offset).unwrap_or_default(),
        ..Candidate::new(
            &stored,
            &info,
            PartitionId::new(record.partition.cast_unsigned()),
        )
    };
    let checked = check_header(stored.headers, (topic, scheme.levels()));
    let (level, because) = match (checked, scheme.level_of(&candidate)) {
        (Err(why), _) if scheme.levels() > 1 => (None, format!("refused: {why}")),
        (_, (level, Cause::Header)) => (Some(level), format!("header {HEADER}")),
        (_, (level, Cause::Rule(number, filter))) => {
            (Some(level), format!("rule {number}: {filter}"))
        }
        (_, (level, Cause::Default)) => (Some(level), "no header, no rule".to_owned()),
    };
    let value = String::from_utf8_lossy(record.value.as_deref().unwrap_or_default());
    let value: String = value.chars().take(SHOWN_MAX).collect();
    Ok(vec![name, json!(level), json!(because), json!(value)])
}
