//! `rapidmq cluster reassign`, `balance`, `drain` and `decommission`.
//!
//! Owns: their arguments, and the requests that these become.
//! Never: chooses a broker; the cluster makes the plan.
//! Invariants: without `--yes` nothing changes.
//! Source: docs/moving.md#plans.

use std::path::{Path, PathBuf};

use api::moves::Duty;
use clap::Args;
use serde_json::{Value, json};

use super::elect::chosen;
use super::plan::{self, Terms};
use super::status::items;
use crate::failure::{Failure, Kind};

#[derive(Debug, Args)]
pub(crate) struct Reassign {
    /// A partition and its replicas, preferred leader first, such as orders/3=2,4,1. Without any, the running moves are shown, or
    /// get the given --throttle.
    #[arg(value_name = "TOPIC/PARTITION=BROKERS", conflicts_with_all = ["file", "cancel"])]
    targets: Vec<String>,
    /// Read the targets from a JSON file of kafka-reassign-partitions.
    #[arg(long, value_name = "FILE", conflicts_with = "cancel")]
    file: Option<PathBuf>,
    /// Cancel the running moves: all, those of a topic, or one.
    #[arg(long, value_name = "TOPIC[/PARTITION]", num_args = 0..=1, default_missing_value = "")]
    cancel: Option<String>,
    #[command(flatten)]
    terms: Terms,
}

#[derive(Debug, Args)]
pub(crate) struct Empty {
    /// The id of the broker.
    broker: u32,
    /// Let the broker take replicas again, and cancel the moves away from it.
    #[arg(long)]
    cancel: bool,
    #[command(flatten)]
    terms: Terms,
}

pub(super) fn reassign(args: &Reassign) -> Result<(), Failure> {
    let terms = &args.terms;
    if let Some(target) = &args.cancel {
        let body = chosen(Some(target.as_str()).filter(|target| !target.is_empty()))?;
        return terms.submit("moves/cancel", &body);
    }
    let moves = match &args.file {
        Some(path) => Some(read(path)?),
        None if args.targets.is_empty() && !terms.has_throttle() => return terms.show_progress(),
        None if args.targets.is_empty() => None,
        None => Some(
            args.targets
                .iter()
                .map(|text| parse(text))
                .collect::<Result<_, _>>()?,
        ),
    };
    terms.submit(
        "moves",
        &json!({ "moves": moves, "throttle": terms.throttle()? }),
    )
}

pub(super) fn balance(terms: &Terms) -> Result<(), Failure> {
    terms.submit("balance", &json!({ "throttle": terms.throttle()? }))
}

pub(super) fn empty(args: &Empty, duty: Duty) -> Result<(), Failure> {
    let (terms, duty) = (&args.terms, if args.cancel { Duty::Serving } else { duty });
    let body = json!({ "broker": args.broker, "duty": duty.word(), "throttle": terms.throttle()? });
    if duty == Duty::Leaving
        && terms.wait
        && plan::status(&terms.asked.open()?)?["broker"] == args.broker
    {
        return Err(Failure::new(
            Kind::Usage,
            format!("broker {} cannot report its own removal", args.broker),
        )
        .why("it exits when it is removed")
        .fix("ask another broker with --http, or leave --wait out"));
    }
    terms.submit("duties", &body)
}

fn parse(text: &str) -> Result<Value, Failure> {
    let refused = || {
        Failure::new(Kind::Usage, format!("`{text}` is not a target"))
            .why("a target names one partition, and the ids of its brokers")
            .fix("for example orders/3=2,4,1")
    };
    let (partition, brokers) = text
        .split_once('=')
        .filter(|(name, _)| name.contains('/'))
        .ok_or_else(refused)?;
    let replicas: Result<Vec<u32>, _> = brokers.split(',').map(str::parse).collect();
    let mut target = chosen(Some(partition))?;
    target["replicas"] = json!(replicas.map_err(|_| refused())?);
    Ok(target)
}

fn read(path: &Path) -> Result<Vec<Value>, Failure> {
    let refused = |kind, why: String| {
        Failure::new(kind, format!("{} has no targets", path.display()))
            .why(why)
            .fix(r#"name a file like {"partitions": [{"topic": "orders", "partition": 3, "replicas": [2, 4, 1]}]}"#)
    };
    let bytes = std::fs::read(path).map_err(|error| refused(Kind::NotFound, error.to_string()))?;
    let file: Value =
        serde_json::from_slice(&bytes).map_err(|error| refused(Kind::Usage, error.to_string()))?;
    let targets = items(&file["partitions"]).iter().map(|one| {
        json!({ "topic": one["topic"], "partition": one["partition"], "replicas": one["replicas"] })
    });
    let targets = Some(targets.collect::<Vec<_>>()).filter(|all| !all.is_empty());
    targets.ok_or_else(|| {
        refused(
            Kind::Usage,
            "its list `partitions` is missing or empty".to_owned(),
        )
    })
}
