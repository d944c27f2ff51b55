//! `rapidmq kv`: reads, writes and watches a topic by its keys.
//!
//! Owns: the verbs, and their conditions as headers.
//! Never: tries a failed condition again.
//! Invariants: `get` prints a value byte for byte. Keys travel as base64, so no client or proxy rewrites one.
//! Source: docs/keys.md#compare-and-set.

use std::io::{IsTerminal as _, Read as _};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use clap::{Args, Subcommand};
use serde_json::Value;

use super::failure::{Failure, Kind};
use super::http::{Asked, encoded};
use super::output::{self, Format};

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Print the newest value of a key.
    Get(Key),
    /// Write the value of a key.
    Put(Put),
    /// Delete a key.
    #[command(alias = "rm")]
    Delete(Change),
    /// Print the newest record of every key, and then every change.
    Watch(Watch),
}

#[derive(Debug, Args)]
pub(crate) struct Key {
    /// The topic.
    topic: String,
    /// The key.
    key: String,
    /// Keys on the command line are base64.
    #[arg(long)]
    base64: bool,
    /// This partition, instead of the one that Kafka's Java client chooses for the key.
    #[arg(short, long)]
    partition: Option<u32>,
    #[command(flatten)]
    asked: Asked,
}

#[derive(Debug, Args)]
pub(crate) struct Change {
    #[command(flatten)]
    key: Key,
    /// Only if the key's newest record has this offset.
    #[arg(long, value_name = "OFFSET", group = "condition")]
    if_offset: Option<u64>,
    /// Only if the key has no value.
    #[arg(long, group = "condition")]
    if_absent: bool,
    /// The condition is about this other key of the same partition.
    #[arg(long, value_name = "KEY", requires = "condition")]
    if_key: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Put {
    #[command(flatten)]
    change: Change,
    /// The value. Without it, standard input is the value.
    value: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Watch {
    /// The topic.
    topic: String,
    /// Stop after the snapshot.
    #[arg(long)]
    snapshot: bool,
    #[command(flatten)]
    asked: Asked,
}

/// Runs the verb.
///
/// # Errors
/// The broker refuses, or cannot be reached.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::Get(args) => get(args),
        Verb::Put(args) => match &args.value {
            Some(value) => change(&args.change, Some(value.as_bytes())),
            None => {
                let mut value = Vec::new();
                std::io::stdin().read_to_end(&mut value)?;
                change(&args.change, Some(&value))
            }
        },
        Verb::Delete(args) => change(args, None),
        Verb::Watch(args) => watch(args),
    }
}

impl Key {
    fn path(&self) -> String {
        let partition = self.partition.map(|one| format!("&partition={one}"));
        let (topic, key) = (encoded(&self.topic), self.encode(&self.key));
        format!("v1/kv/{topic}/{key}?encoding=base64") + &partition.unwrap_or_default()
    }

    fn encode(&self, key: &str) -> String {
        match (self.base64, key) {
            // A path has no empty part.
            (_, "") => encoded("="),
            (true, key) => encoded(key),
            (false, key) => URL_SAFE_NO_PAD.encode(key),
        }
    }
}

fn get(args: &Key) -> Result<(), Failure> {
    let record = args.asked.open()?.get(&(args.path() + "&json=text"))?;
    if args.asked.output != Format::Table {
        return output::document(&record, args.asked.output);
    }
    output::bytes(&bytes(&record["value"]))?;
    if std::io::stdout().is_terminal() {
        output::line("")?;
        output::remark(&place(&args.topic, &record));
    }
    Ok(())
}

/// Writes a value, or a tombstone.
fn change(args: &Change, value: Option<&[u8]>) -> Result<(), Failure> {
    let key = &args.key;
    let other = args.if_key.as_ref().map(|other| key.encode(other));
    let path = key.path() + &other.map_or(String::new(), |other| format!("&if_key={other}"));
    let condition = match (args.if_offset, args.if_absent) {
        (Some(offset), _) => Some(("if-match", format!("\"{offset}\""))),
        (None, true) => Some(("if-none-match", "*".to_owned())),
        (None, false) => None,
    };
    let stored = key.asked.open()?.replace(&path, value, condition)?;
    let verb = value.map_or("deleted", |_| "stored");
    match key.asked.output {
        Format::Table => output::line(&format!("{verb} at {}", place(&key.topic, &stored))),
        format => output::document(&stored, format),
    }
}

fn watch(args: &Watch) -> Result<(), Failure> {
    let path = format!("v1/kv/{}?json=text", encoded(&args.topic));
    let (mut is_done, mut last) = (false, Value::Null);
    args.asked.open()?.follow(&path, |event, data| {
        for record in data["records"].as_array().into_iter().flatten() {
            show(args, record)?;
        }
        if let Some(gone) = data["records_gone"].as_u64() {
            output::remark(&format!(
                "retention took {gone} record(s) before they were read"
            ));
        }
        is_done = event == "ready" && args.snapshot;
        if event == "end" {
            last = data;
        }
        Ok(!is_done)
    })?;
    if is_done {
        return Ok(());
    }
    let why = ["detail", "why"]
        .iter()
        .find_map(|name| last[*name].as_str());
    Err(Failure::new(Kind::Unavailable, "the watch has ended")
        .why(why.unwrap_or("the connection was closed"))
        .fix("start it again; it begins with a new snapshot"))
}

fn show(args: &Watch, record: &Value) -> Result<(), Failure> {
    let text = |data: &Value| match String::from_utf8(bytes(data)) {
        Ok(text) if !text.contains(char::is_control) => text,
        Ok(text) => text.escape_debug().to_string(),
        Err(error) => error.as_bytes().escape_ascii().to_string(),
    };
    let (key, value) = (text(&record["key"]), &record["value"]);
    let place = place(&args.topic, record);
    match args.asked.output {
        Format::Table if value.is_null() => output::line(&format!("{place}\t{key}\t(deleted)")),
        Format::Table => output::line(&format!("{place}\t{key}\t{}", text(value))),
        Format::Name if value.is_null() => Ok(()),
        Format::Name => output::line(&key),
        // JSON on one line is YAML too.
        Format::Json => output::line(&record.to_string()),
        Format::Yaml => output::line(&format!("- {record}")),
    }
}

fn place(topic: &str, record: &Value) -> String {
    format!("{topic}/{}@{}", record["partition"], record["offset"])
}

/// The bytes of a key or a value in an answer.
fn bytes(data: &Value) -> Vec<u8> {
    let text = data["data"].as_str().or(data["text"].as_str());
    match (data["type"].as_str(), text.unwrap_or_default()) {
        (Some("binary"), text) => STANDARD.decode(text).unwrap_or_default(),
        (_, text) => text.into(),
    }
}
