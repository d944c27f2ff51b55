//! `rapidmq delay`: lists and cancels delayed records and schedules.
//!
//! Owns: the verbs, and the form `TOPIC/PARTITION@OFFSET`.
//! Never: delays a record; `rapidmq produce` does that with a header.
//! Invariants: a record of the list is named as `cancel` takes it.
//! Source: docs/delays.md#list-and-cancel.

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::failure::Failure;
use super::http::{Asked, encoded};
use super::output::{self, Format, Listing};

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List the records and schedules that wait in a topic, soonest first.
    #[command(alias = "ls")]
    List(List),
    /// Make sure that a delayed record or a schedule is not published.
    Cancel(Cancel),
}

#[derive(Debug, Args)]
pub(crate) struct List {
    /// The topic.
    topic: String,
    /// Only this partition.
    #[arg(short, long)]
    partition: Option<u32>,
    /// How many to show.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    max: u32,
    #[command(flatten)]
    asked: Asked,
}

#[derive(Debug, Args)]
pub(crate) struct Cancel {
    /// The record, such as orders/3@110.
    #[arg(value_name = "TOPIC/PARTITION@OFFSET", value_parser = place)]
    record: (String, u32, u64),
    #[command(flatten)]
    asked: Asked,
}

/// Runs the verb.
///
/// # Errors
/// The broker refuses, or cannot be reached.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::List(args) => list(args),
        Verb::Cancel(args) => cancel(args),
    }
}

fn list(args: &List) -> Result<(), Failure> {
    let only = args.partition.map(|one| format!("&partition={one}"));
    let path = format!("v1/delayed/{}?max={}", encoded(&args.topic), args.max);
    let answer = args
        .asked
        .open()?
        .get(&(path + &only.unwrap_or_default()))?;
    let columns = &["record", "due", "schedule", "key", "value"];
    let row = |item: &Value| {
        let record = format!("{}/{}@{}", args.topic, item["partition"], item["offset"]);
        let rest = columns.iter().skip(1).map(|column| item[*column].clone());
        std::iter::once(json!(record)).chain(rest).collect()
    };
    let rows = answer["items"]
        .as_array()
        .into_iter()
        .flatten()
        .map(row)
        .collect();
    output::listing(&Listing { columns, rows }, args.asked.output)?;
    if args.asked.output == Format::Table {
        let (records, schedules) = (&answer["records"], &answer["schedules"]);
        output::remark(&format!(
            "in all, {records} record(s) and {schedules} schedule(s) wait"
        ));
    }
    Ok(())
}

fn cancel(args: &Cancel) -> Result<(), Failure> {
    let (topic, partition, offset) = &args.record;
    let path = format!(
        "v1/delayed/{}?partition={partition}&offset={offset}",
        encoded(topic)
    );
    args.asked.open()?.delete(&path)?;
    let record = format!("{topic}/{partition}@{offset}");
    match args.asked.output {
        Format::Table => output::line(&format!("cancelled {record}")),
        format => output::document(&json!({ "cancelled": record }), format),
    }
}

fn place(text: &str) -> Result<(String, u32, u64), &'static str> {
    let parts = text.split_once('/').and_then(|(topic, rest)| {
        let (partition, offset) = rest.split_once('@')?;
        Some((
            topic.to_owned(),
            partition.parse().ok()?,
            offset.parse().ok()?,
        ))
    });
    parts.ok_or("write it as `rapidmq delay list` shows it, such as orders/3@110")
}
