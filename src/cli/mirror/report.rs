//! The broker's answers about mirrors, in words.
//!
//! Owns: the tables and sentences of `rapidmq mirror`.
//! Never: judges a mirror; the broker does.
//! Invariants: text from the source is printed without control characters.
//! Source: docs/migration.md#progress.

use serde_json::{Value, json};

use crate::cli::failure::Failure;
use crate::cli::output::{self, Format, Listing, line, plain};

pub(super) fn created(name: &str, answer: &Value) -> Result<(), Failure> {
    line(&format!(
        "mirror {name} copies {} topic(s): {}",
        items(&answer["topics"]).count(),
        plain(&answer["topics"])
    ))?;
    line(&format!("follow it with: rapidmq mirror status {name}"))
}

pub(super) fn list(answer: &Value, format: Format) -> Result<(), Failure> {
    table(
        &answer["items"],
        &["name", "state", "from", "patterns", "percent", "lag"],
        format,
    )
}

pub(super) fn status(name: &str, status: &Value) -> Result<(), Failure> {
    let field = |key: &str| plain(&status[key]);
    line(&format!(
        "mirror {name} from {}: {}",
        field("from"),
        field("state")
    ))?;
    if !status["switch"].is_null() {
        switch(status)?;
    } else if !status["percent"].is_null() {
        let rate = status["bytes_per_second"].as_f64().unwrap_or_default() / 1e6;
        let behind = status["behind_seconds"]
            .as_u64()
            .map(|seconds| format!(", {seconds} s behind"))
            .unwrap_or_default();
        line(&format!(
            "{} % copied, lag {} offsets{behind}, {rate:.1} MB/s",
            field("percent"),
            field("lag")
        ))?;
        let row = |(name, topic): (&String, &Value)| {
            vec![
                json!(name),
                topic["partitions"].clone(),
                topic["copied"].clone(),
                topic["lag"].clone(),
            ]
        };
        let rows = entries(&status["topics"]).map(row).collect();
        output::listing(
            &Listing {
                columns: &["topic", "partitions", "copied", "lag"],
                rows,
            },
            Format::Table,
        )?;
        line(&format!(
            "{} group(s), {} ACL(s)",
            field("groups"),
            field("acls")
        ))?;
    }
    each("keeps its own positions here", &status["moved_groups"])?;
    each("config not copied", &status["configs_not_copied"])?;
    each("ACL not copied", &status["acls_not_copied"])?;
    each(
        "needs a password here (rapidmq user create)",
        &status["users_without_password"],
    )?;
    each("problem", &status["problems"])?;
    if entries(&status["problems"]).next().is_none() {
        each("before the switch", &status["obstacles"])?;
    }
    line(&field("next"))
}

pub(super) fn verified(_: &str, report: &Value) -> Result<(), Failure> {
    let rows = &report["partitions"];
    table(
        rows,
        &["partition", "from", "upto", "records", "compacted", "hash"],
        Format::Table,
    )?;
    if entries(&report["differences"]).next().is_some() {
        return each("difference", &report["differences"]);
    }
    let records: u64 = items(rows).filter_map(|row| row["records"].as_u64()).sum();
    line(&format!(
        "{records} record(s) in {} partition(s) are equal",
        items(rows).count()
    ))
}

pub(super) fn accepted(name: &str, answer: &Value) -> Result<(), Failure> {
    match items(&answer["accepted"]).next() {
        Some(_) => each("continues after its gap", &answer["accepted"]),
        None => line(&format!("mirror {name} has no gap")),
    }
}

pub(super) fn waiting(status: &Value) {
    for obstacle in items(&status["obstacles"]) {
        output::remark(&format!("waiting: {}", plain(obstacle)));
    }
}

pub(super) fn promoted(name: &str, answer: &Value) -> Result<(), Failure> {
    each("ignored", &answer["ignored"])?;
    switch(answer)?;
    line(&format!(
        "mirror {name} is promoted: start the producers against this broker"
    ))
}

pub(super) fn deleted(name: &str, answer: &Value) -> Result<(), Failure> {
    line(&format!("mirror {name} is deleted"))?;
    if items(&answer["read_only_topics"]).next().is_none() {
        return Ok(());
    }
    line(&format!(
        "these topics stay read-only: {}",
        plain(&answer["read_only_topics"])
    ))?;
    line(&format!(
        "create the mirror again to continue, delete them, or open them with: rapidmq mirror promote {name} --force"
    ))
}

fn switch(answer: &Value) -> Result<(), Failure> {
    let rows = entries(&answer["switch"])
        .map(|(name, ends)| vec![json!(name), ends.clone()])
        .collect();
    output::listing(
        &Listing {
            columns: &["topic", "switched at offsets"],
            rows,
        },
        Format::Table,
    )
}

fn table(list: &Value, columns: &'static [&'static str], format: Format) -> Result<(), Failure> {
    let rows = items(list)
        .map(|item| columns.iter().map(|column| item[*column].clone()).collect())
        .collect();
    output::listing(&Listing { columns, rows }, format)
}

/// One line for each element of a list or a map.
fn each(label: &str, all: &Value) -> Result<(), Failure> {
    let pairs =
        entries(all).map(|(subject, why)| format!("{}: {}", plain(&json!(subject)), plain(why)));
    items(all)
        .map(plain)
        .chain(pairs)
        .try_for_each(|text| line(&format!("{label}: {text}")))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn entries(map: &Value) -> impl Iterator<Item = (&String, &Value)> {
    map.as_object().into_iter().flatten()
}
