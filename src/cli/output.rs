//! Where results go: tables for people, JSON for programs.
//!
//! Owns: the only writer of standard output and the choice of format.
//! Never: colours when not a terminal; comfy-table decides by the same rule. Ends the process: whoever writes may have
//! something to finish first.
//! Invariants: who reads results and goes away, as `head` does, ends the program quietly; work is done to its end, whether
//! anybody reads the reports on it or not.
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
    /// Only the names, one a line.
    Name,
}

/// Rows with a heading each.
pub(crate) struct Listing {
    /// Column names; also the JSON keys.
    pub(crate) columns: &'static [&'static str],
    /// One value per column.
    pub(crate) rows: Vec<Vec<Value>>,
}

/// Why a report on work was not printed, if one was not.
static UNREPORTED: OnceLock<Failure> = OnceLock::new();

/// Writes one line to standard output.
///
/// # Errors
/// Standard output is gone.
pub(crate) fn line(text: &str) -> Result<(), Failure> {
    bytes(format!("{text}\n").as_bytes())
}

/// Writes raw bytes to standard output, at once also if no line ends in them.
///
/// # Errors
/// Standard output is gone; [`Kind::Unread`] if that is what its reader wanted.
pub(crate) fn bytes(data: &[u8]) -> Result<(), Failure> {
    let mut output = io::stdout().lock();
    let written = output.write_all(data).and_then(|()| output.flush());
    written.map_err(|error| match error.kind() {
        io::ErrorKind::BrokenPipe => Failure::new(Kind::Unread, "nobody reads standard output"),
        _ => Failure::new(Kind::Failed, "standard output cannot be written").why(error.to_string()),
    })
}

/// Writes one line about something that was done, and lets the work go on if it cannot be written; [`finish`] tells of that.
pub(crate) fn report(text: &str) {
    if let Err(failure) = line(text) {
        // The first one tells enough.
        drop(UNREPORTED.set(failure));
    }
}

/// Takes it for success if nobody read to the end: what comes after, such as a verdict, counts all the same.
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
/// A report was not written although somebody may wait for it.
pub(crate) fn finish() -> Result<(), Failure> {
    match UNREPORTED.get() {
        Some(failure) => Err(failure.clone().fix("all was done that was asked for")),
        None => Ok(()),
    }
}

/// Writes one line to standard error: remarks that are not results. A broker's go through its log, which makes nobody wait.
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

fn plain(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => printable(text),
        Value::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(","),
        Value::Bool(_) | Value::Number(_) | Value::Object(_) => value.to_string(),
    }
}

/// Names come from clients, even from those that never logged in. They must not move the cursor or forge a row.
fn printable(text: &str) -> String {
    let shown = |c: char| match c.is_control() {
        true => c.escape_default().to_string(),
        false => c.to_string(),
    };
    text.chars().map(shown).collect()
}
