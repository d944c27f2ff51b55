//! `rapidmq consume`: records of a topic, from chosen offsets, without a group.
//!
//! Owns: the consume verb and the reading loop that `cat` shares.
//! Never: commits offsets.
//! Invariants: records of one partition come in offset order.
//! Source: docs/design/interface.md#conventions, docs/design/interface.md#first-start.

use api::partition::Isolation;
use clap::Args;
use kafka_wire::metadata_response::MetadataResponseTopic;
use model::filter::Filter;

use super::Remote;
use super::client::{Cluster, Creates};
use super::failure::{Failure, Kind};
use super::format::{RecordFormat, as_json};
use super::offsets::{Bound, Locator, Place, bound_of, place};
use super::output::{self, Format};
use super::records::{self, ReadRecord, Wanted};

#[derive(Debug, Args)]
pub(crate) struct Consume {
    /// Topic.
    topic: String,
    /// Where to begin: start, end, 42, -10, +5, @-2h, @2026-11-20T10:00, 09:30, group:NAME, committed.
    #[arg(
        short,
        long,
        alias = "from",
        default_value = "end",
        allow_hyphen_values = true
    )]
    offset: String,
    /// The same as -o start.
    #[arg(long, conflicts_with = "offset")]
    from_beginning: bool,
    /// The group whose commits `-o committed` means. It is not joined and does not move.
    #[arg(long, required_if_eq("offset", "committed"))]
    group: Option<String>,
    /// Only records that match a filter, such as 'header.region == "eu" && value.px > 100'.
    #[arg(long = "where", allow_hyphen_values = true, value_name = "FILTER")]
    filter: Option<String>,
    /// Stop after this many records.
    #[arg(short, long)]
    number: Option<u64>,
    /// Only these partitions, repeatable.
    #[arg(short, long = "partition")]
    partitions: Vec<i32>,
    /// Stop at the present end of each partition.
    #[arg(short, long)]
    exit: bool,
    /// Skip aborted transactions and stop before open ones, as isolation.level=read_committed does.
    #[arg(long)]
    committed: bool,
    /// How to print a record: %t %p %o %k %v %T %h.
    #[arg(short, long, default_value = r"%v\n")]
    format: String,
    #[command(flatten)]
    remote: Remote,
}

/// Runs the verb.
///
/// # Errors
/// The broker refused the request or cannot be reached.
pub(crate) fn run(args: &Consume) -> Result<(), Failure> {
    let offset = if args.from_beginning {
        "start"
    } else {
        &args.offset
    };
    if args.exit && offset == "end" {
        output::remark(
            "note: reading begins and stops at the end; add -o start for the stored records",
        );
    }
    let from = place(offset, args.group.as_deref())?;
    if args.group.is_some() && offset != "committed" {
        return Err(Failure::new(Kind::Usage, "consume joins no group")
            .fix("add -o committed to begin at the group's commits, or leave --group out"));
    }
    let filter = args.filter.as_deref().map(records::filter).transpose()?;
    let format = RecordFormat::parse(&args.format)?;
    let mut cluster = args.remote.open()?;
    let topic = cluster.topic(&args.topic, Creates::Nothing)?;
    let plan = Reading {
        from,
        upto: None,
        filter,
        partitions: args.partitions.clone(),
        number: args.number,
        exits: args.exit,
        isolation: match args.committed {
            true => Isolation::ReadCommitted,
            false => Isolation::ReadUncommitted,
        },
    };
    read(&mut cluster, &topic, &plan, &mut |event| match event {
        Event::Record(record) => match args.remote.output {
            // A stream of documents: a line each is YAML as well.
            Format::Json | Format::Yaml => output::line(&as_json(&args.topic, record).to_string()),
            Format::Table | Format::Name => output::bytes(&format.render(&args.topic, record)),
        },
        Event::End { .. } => Ok(()),
    })
}

/// The records to read.
#[derive(Clone, Debug)]
pub(crate) struct Reading {
    /// Where to begin.
    pub(crate) from: Place,
    /// Where to end (exclusive), if not at `exits`.
    pub(crate) upto: Option<Place>,
    /// Which records, if not all.
    pub(crate) filter: Option<Filter>,
    /// Which partitions; empty for all.
    pub(crate) partitions: Vec<i32>,
    /// Stop after this many records.
    pub(crate) number: Option<u64>,
    /// Stop at the present end.
    pub(crate) exits: bool,
    /// Whether records of open and aborted transactions are read.
    pub(crate) isolation: Isolation,
}

/// An event of a reading loop.
#[derive(Debug)]
pub(crate) enum Event<'a> {
    /// A record.
    Record(&'a ReadRecord),
    /// The end of a partition was reached for the first time.
    End {
        /// The partition.
        partition: i32,
        /// At this offset.
        offset: i64,
    },
}

struct Cursor {
    partition: i32,
    offset: i64,
    stop_at: Option<i64>,
    /// The high watermark when reading began, if it stops somewhere.
    known_end: Option<i64>,
    isolation: Isolation,
    filter: Option<Filter>,
    is_done: bool,
    has_reported_end: bool,
}

/// Reads according to `plan` and hands every event to `sink`.
///
/// # Errors
/// The broker refused the request, or `sink` failed.
pub(crate) fn read(
    cluster: &mut Cluster,
    topic: &MetadataResponseTopic,
    plan: &Reading,
    sink: &mut dyn FnMut(Event<'_>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut cursors = open_cursors(cluster, topic, plan)?;
    let mut left = plan.number.unwrap_or(u64::MAX);
    while left > 0 && cursors.iter().any(|cursor| !cursor.is_done) {
        let open = cursors.iter().filter(|cursor| !cursor.is_done).count();
        // With several partitions each is asked briefly in turn; one alone may wait long.
        let wait_ms = if open == 1 { 1_000 } else { 50 };
        for cursor in cursors.iter_mut().filter(|cursor| !cursor.is_done) {
            left = advance(cluster, topic, (cursor, wait_ms, left), sink)?;
            if left == 0 {
                break;
            }
        }
    }
    Ok(())
}

fn open_cursors(
    cluster: &mut Cluster,
    topic: &MetadataResponseTopic,
    plan: &Reading,
) -> Result<Vec<Cursor>, Failure> {
    let mut partitions = plan.partitions.clone();
    if partitions.is_empty() {
        partitions.extend(
            topic
                .partitions
                .iter()
                .map(|partition| partition.partition_index),
        );
        partitions.sort_unstable();
    }
    let name = topic.name.as_ref().map_or("", |name| name.as_str());
    let mut cursors = Vec::new();
    let from = Locator::new(cluster, topic, &plan.from, plan.isolation)?;
    let upto = plan
        .upto
        .as_ref()
        .map(|upto| Locator::new(cluster, topic, upto, plan.isolation));
    let upto = upto.transpose()?;
    for partition in partitions {
        let offset = from.locate(cluster, partition)?;
        let upto = upto
            .as_ref()
            .map(|upto| upto.locate(cluster, partition))
            .transpose()?;
        let known_end = (plan.exits || upto.is_some())
            .then(|| bound_of(cluster, topic, partition, Bound::End))
            .transpose()?;
        let stop_at = upto.or(known_end);
        let is_done = stop_at.is_some_and(|stop| offset >= stop);
        cursors.push(Cursor {
            partition,
            offset,
            stop_at,
            known_end,
            isolation: plan.isolation,
            filter: plan.filter.clone(),
            is_done,
            has_reported_end: false,
        });
    }
    if cursors.is_empty() {
        return Err(Failure::new(
            Kind::NotFound,
            format!("topic `{name}` has no partitions"),
        ));
    }
    Ok(cursors)
}

fn advance(
    cluster: &mut Cluster,
    topic: &MetadataResponseTopic,
    (cursor, wait_ms, mut left): (&mut Cursor, i32, u64),
    sink: &mut dyn FnMut(Event<'_>) -> Result<(), Failure>,
) -> Result<u64, Failure> {
    let wanted = Wanted {
        partition: cursor.partition,
        offset: cursor.offset,
        wait_ms,
        bytes_max: 4 * 1024 * 1024,
        isolation: cursor.isolation,
    };
    let answer = records::fetch_where(cluster, topic, wanted, cursor.filter.as_ref())?;
    for record in &answer.records {
        let is_past = cursor.stop_at.is_some_and(|stop| record.offset >= stop);
        if is_past || left == 0 {
            break;
        }
        sink(Event::Record(record))?;
        left -= 1;
    }
    cursor.offset = answer.next_offset;
    // A new leader may report an older high watermark until its followers have answered.
    let end = cursor
        .known_end
        .filter(|known| answer.high_watermark < *known)
        .unwrap_or(answer.end);
    // An open transaction may hold the readable end back for minutes.
    cursor.is_done = cursor
        .stop_at
        .is_some_and(|stop| cursor.offset >= stop.min(end));
    if cursor.offset >= end && !cursor.has_reported_end {
        cursor.has_reported_end = true;
        sink(Event::End {
            partition: cursor.partition,
            offset: cursor.offset,
        })?;
    }
    Ok(left)
}
