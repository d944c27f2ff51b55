//! `rapidmq search`: finds records by content.
//!
//! Owns: the verb; progress on standard error.
//! Never: leaves an abandoned search running.
//! Invariants: standard output carries only the matches.
//! Source: ADR-0016, docs/http.md#records.

use clap::Args;
use serde_json::Value;

use super::failure::Failure;
use super::http::{Asked, encoded};
use super::output::{self, Format};
use crate::logging;

#[derive(Debug, Args)]
pub(crate) struct Search {
    /// Topic.
    topic: String,
    /// A filter such as 'value.px > 5 || key == "a"', or words that must all hold: text, key:TEXT,
    /// header.NAME:TEXT, value.FIELD>5; after `--`, -WORD negates one.
    #[arg(required = true)]
    filter: Vec<String>,
    /// Where to begin: start, 42, -1000, @-2h, @2026-11-20T10:00, 09:30, group:NAME.
    #[arg(
        long,
        default_value = "@-15m",
        allow_hyphen_values = true,
        value_name = "PLACE"
    )]
    from: String,
    /// Where to end.
    #[arg(
        long,
        default_value = "end",
        allow_hyphen_values = true,
        value_name = "PLACE"
    )]
    to: String,
    /// Stop after this many matches.
    #[arg(short, long, default_value = "100")]
    number: u16,
    #[command(flatten)]
    asked: Asked,
}

/// Runs the verb.
///
/// # Errors
/// There is no such topic, or the broker cannot be reached.
pub(crate) fn run(args: &Search) -> Result<(), Failure> {
    let http = args.asked.open()?;
    let path = format!(
        "v1/topics/{}/search?json=text&filter={}&from={}&to={}&max={}",
        encoded(&args.topic),
        encoded(&args.filter.join(" ")),
        encoded(&args.from),
        encoded(&args.to),
        args.number
    );
    http.follow(&path, |event, answer| {
        for record in answer["records"].as_array().into_iter().flatten() {
            show(record, args.asked.output)?;
        }
        if event == "end" || logging::is_on_terminal() {
            print_progress(&answer, event);
        }
        Ok(true)
    })
}

fn show(record: &Value, format: Format) -> Result<(), Failure> {
    if format != Format::Table {
        return output::line(&record.to_string());
    }
    let text = |value: &Value| {
        let text = value["text"].as_str().or(value["data"].as_str());
        output::printable(text.unwrap_or("-"))
    };
    output::line(&format!(
        "{} {}/{} {} {}",
        record["timestamp"].as_str().unwrap_or("-"),
        record["partition"],
        record["offset"],
        text(&record["key"]),
        text(&record["value"])
    ))
}

fn print_progress(answer: &Value, event: &str) {
    let how = match answer["ended"].as_str() {
        Some("limit") => ", stopped there: there may be more",
        Some("time") => ", stopped for taking too long",
        _ => "",
    };
    if let Some(code) = answer["code"].as_str() {
        return output::remark(&format!("[{code}] {}", answer["detail"]));
    }
    let text = format!(
        "{} found in {} of {} records{how}",
        answer["found"], answer["scanned_records"], answer["of_records"]
    );
    match event {
        "end" => output::remark(&text),
        // Overwrite the same line until the search ends.
        _ => output::remark(&format!("\x1b[2K{text}\x1b[1A")),
    }
}
