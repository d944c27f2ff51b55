//! `rapidmq cluster status`.
//!
//! Owns: the layout of the status on one screen.
//! Never: judges the cluster; the broker names the problems.
//! Invariants: the length of the output does not depend on the number of partitions.
//! Source: docs/cluster-status.md#status.

use clap::Args;
use model::time::words::date_ms;
use serde_json::{Value, json};

use super::plan;
use crate::cli::http::Asked;
use crate::cli::output::{self, Format, Listing, plain};
use crate::cli::top::shown;
use crate::clock;
use crate::failure::Failure;

/// Partitions below strength that the table shows.
const SHOWN_MAX: usize = 5;

#[derive(Debug, Args)]
pub(crate) struct Status {
    #[command(flatten)]
    asked: Asked,
}

pub(super) fn run(args: &Status) -> Result<(), Failure> {
    let status = plan::status(&args.asked.open()?)?;
    match args.asked.output {
        Format::Table => show(&status),
        Format::Name => output::listing(&nodes(&status), Format::Name),
        format @ (Format::Json | Format::Yaml) => output::document(&status, format),
    }
}

/// The elements of a list in an answer.
pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// A table with these fields of each item.
pub(super) fn fields(items: &[Value], columns: &'static [&'static str]) -> Listing {
    let cell = |value: &Value| match value {
        Value::Array(list) if list.is_empty() => Value::Null,
        other => other.clone(),
    };
    let rows = items
        .iter()
        .map(|item| columns.iter().map(|name| cell(&item[name])).collect());
    Listing {
        columns,
        rows: rows.collect(),
    }
}

fn show(status: &Value) -> Result<(), Failure> {
    output::line(&format!(
        "cluster {}, as broker {} sees it",
        plain(&status["cluster"]),
        status["broker"]
    ))?;
    output::listing(&nodes(status), Format::Table)?;
    let counts = &status["partitions"];
    output::line(&format!(
        "\n{} partitions: {} offline, {} below minimum, {} damaged, {} under-replicated",
        counts["total"],
        counts["offline"],
        counts["below_minimum"],
        counts["damaged"],
        counts["under_replicated"]
    ))?;
    let weak = items(&status["below_strength"]);
    if let Some(worst) = weak.chunks(SHOWN_MAX).next() {
        let columns = &[
            "topic",
            "partition",
            "state",
            "leader",
            "replicas",
            "in_sync",
        ];
        output::listing(&fields(worst, columns), Format::Table)?;
    }
    if weak.len() > SHOWN_MAX {
        output::line(" -o json lists more")?;
    }
    show_moves(status)?;
    let problems = items(&status["problems"]);
    output::line(if problems.is_empty() {
        "no problems"
    } else {
        ""
    })?;
    for problem in problems {
        output::line(&format!(
            "problem: {}\n    fix: {}",
            plain(&problem["what"]),
            plain(&problem["fix"])
        ))?;
    }
    if counts["not_preferred"] != 0 && !status["controller"].is_null() {
        output::line(&format!(
            "note: {} partition(s) are not with their preferred leader; `rapidmq cluster elect` returns them at once",
            counts["not_preferred"]
        ))?;
    }
    Ok(())
}

fn show_moves(status: &Value) -> Result<(), Failure> {
    if status["moves"]["partitions"] != 0 {
        output::line(&plan::progress(&status["moves"]))?;
    }
    let mut emptied = items(&status["nodes"])
        .iter()
        .filter(|node| node["duty"] != "serving");
    emptied.try_for_each(|node| {
        output::line(&format!(
            "broker {} is {}",
            node["id"],
            plain(&node["duty"])
        ))
    })
}

fn nodes(status: &Value) -> Listing {
    let row = |node: &Value| {
        let size = |name: &str| json!(node[name].as_f64().map(shown::bytes));
        let since = node["since"].as_str().and_then(date_ms);
        let age = since.map(|since| age_text(clock::wall_ms().saturating_sub(since)));
        vec![
            node["id"].clone(),
            json!(format!("{}:{}", plain(&node["host"]), node["port"])),
            node["state"].clone(),
            json!(age),
            node["role"].clone(),
            node["leaders"].clone(),
            json!(format!("{}/{}", node["in_sync"], node["replicas"])),
            node["lag"].clone(),
            size("disk_used_bytes"),
            size("disk_free_bytes"),
        ]
    };
    Listing {
        columns: &[
            "id", "address", "state", "since", "role", "leaders", "in_sync", "lag", "used", "free",
        ],
        rows: items(&status["nodes"]).iter().map(row).collect(),
    }
}

/// An age in the largest unit that it has two of.
fn age_text(ms: i64) -> String {
    let seconds = ms.max(0) / 1_000;
    let mut units = [(86_400, 'd'), (3_600, 'h'), (60, 'm')].into_iter();
    let (length, unit) = units
        .find(|(length, _)| seconds >= 2 * length)
        .unwrap_or((1, 's'));
    format!("{}{unit}", seconds / length)
}
