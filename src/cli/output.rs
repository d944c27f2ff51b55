//! Where results go: tables for people, JSON for programs.
//!
//! Owns: the only writer of standard output and the choice of format.
//! Never: colours when not a terminal; comfy-table decides by the same rule. Ends the process: the
//! caller may have work to finish first.
//! Invariants: a reader of results that exits early, like `head`, ends the program quietly; work
//! completes even if its reports are not read.
//! Source: docs/design/interface.md#commands.

mod yaml;

use std::io::{self, Write};
use std::sync::OnceLock;

use clap::ValueEnum;
use serde_json::Value;

use super::failure::{Failure, Kind};
use crate::logging;
use yaml::yaml;

/// Output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// For people.
    #[default]
    Table,
    /// For programs: one JSON document.
    Json,
    /// The same as YAML.
    Yaml,
    /// Only the names, one per line.
    Name,
}

/// Rows with a heading each.
pub(crate) struct Listing {
    /// Column names; also the JSON keys.
    pub(crate) columns: &'static [&'static str],
    /// One value per column.
    pub(crate) rows: Vec<Vec<Value>>,
}

/// The error from printing a report, if any.
static UNREPORTED: OnceLock<Failure> = OnceLock::new();

/// Writes one line to standard output.
///
/// # Errors
/// Standard output is gone.
pub(crate) fn line(text: &str) -> Result<(), Failure> {
    bytes(format!("{text}\n").as_bytes())
}

/// Writes raw bytes to standard output and flushes them.
///
/// # Errors
/// Standard output is gone; [`Kind::Unread`] if its reader closed it.
pub(crate) fn bytes(data: &[u8]) -> Result<(), Failure> {
    let mut output = io::stdout().lock();
    let written = output.write_all(data).and_then(|()| output.flush());
    written.map_err(|error| match error.kind() {
        io::ErrorKind::BrokenPipe => {
            Failure::new(Kind::Unread, "standard output was closed by its reader")
        }
        _ => Failure::new(Kind::Failed, "standard output cannot be written").why(error.to_string()),
    })
}

/// Prints a progress line. A failure does not stop the work; [`finish`] reports it.
pub(crate) fn report(text: &str) {
    if let Err(failure) = line(text) {
        // Keep only the first error.
        drop(UNREPORTED.set(failure));
    }
}

/// Treats a closed reader as success, so that later results, such as a verdict, still count.
///
/// # Errors
/// Any other failure of `written`.
pub(crate) fn read_or_not(written: Result<(), Failure>) -> Result<(), Failure> {
    match written {
        Err(failure) if failure.kind() == Kind::Unread => Ok(()),
        written => written,
    }
}

/// To be called when the work is done.
///
/// # Errors
/// A report could not be written to a reader that may still be waiting.
pub(crate) fn finish() -> Result<(), Failure> {
    match UNREPORTED.get() {
        Some(failure) => Err(failure.clone().fix("the requested work was completed")),
        None => Ok(()),
    }
}

/// Writes one line to standard error: remarks that are not results. A broker uses its non-blocking
/// log instead.
pub(crate) fn remark(text: &str) {
    if !logging::say(text) {
        // Nothing sensible is left to do if standard error is gone.
        drop(writeln!(io::stderr().lock(), "{text}"));
    }
}

/// Writes a listing in the chosen format.
///
/// # Errors
/// Standard output is gone.
pub(crate) fn listing(listing: &Listing, format: Format) -> Result<(), Failure> {
    match format {
        Format::Table => table(listing),
        Format::Json | Format::Yaml => document(&rows(listing), format),
        Format::Name => listing
            .rows
            .iter()
            .filter_map(|row| row.first())
            .try_for_each(|name| line(&plain(name))),
    }
}

/// Writes one document, as JSON unless YAML is asked for.
///
/// # Errors
/// Standard output is gone.
pub(crate) fn document(value: &Value, format: Format) -> Result<(), Failure> {
    match format {
        Format::Yaml => bytes(yaml(value).as_bytes()),
        Format::Json | Format::Table | Format::Name => line(&format!("{value:#}")),
    }
}

fn rows(listing: &Listing) -> Value {
    let rows = listing.rows.iter().map(|row| object(listing, row));
    Value::Array(rows.collect())
}

fn object(listing: &Listing, row: &[Value]) -> Value {
    let pairs = listing.columns.iter().zip(row);
    Value::Object(
        pairs
            .map(|(name, value)| ((*name).to_owned(), value.clone()))
            .collect(),
    )
}

fn table(listing: &Listing) -> Result<(), Failure> {
    let mut table = comfy_table::Table::new();
    table.load_style(comfy_table::presets::NOTHING);
    table.set_header(listing.columns.iter().map(|name| name.to_uppercase()));
    for row in &listing.rows {
        table.add_row(row.iter().map(plain));
    }
    line(&table.trim_fmt())
}

/// A value as the cell of a table shows it.
pub(crate) fn plain(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => printable(text),
        Value::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(","),
        Value::Bool(_) | Value::Number(_) | Value::Object(_) => value.to_string(),
    }
}

/// Names come from clients, even from those that never logged in. They must not move the cursor or forge a row.
pub(crate) fn printable(text: &str) -> String {
    let shown = |c: char| match c.is_control() {
        true => c.escape_default().to_string(),
        false => c.to_string(),
    };
    text.chars().map(shown).collect()
}
