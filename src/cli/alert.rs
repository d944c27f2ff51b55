//! `rapidmq alert`: lists and silences alerts.
//!
//! Owns: the verbs.
//! Never: evaluates rules; the broker does.
//! Invariants: exit code 1 if an alert fires, for use in scripts.
//! Source: docs/http.md#alerts.

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::failure::{Failure, Kind};
use super::http::Asked;
use super::output::{self, Listing};

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List alerts; the exit code is 1 if any is firing.
    #[command(alias = "list")]
    Ls(Ls),
    /// List the rules.
    Rules(Ls),
    /// Suppress notifications for some series for a while.
    Silence(Silence),
}

#[derive(Debug, Args)]
pub(crate) struct Ls {
    #[command(flatten)]
    asked: Asked,
}

#[derive(Debug, Args)]
pub(crate) struct Silence {
    /// Name of a series; * matches anything.
    series: String,
    /// Duration of the silence; 0s ends it.
    #[arg(long = "for", default_value = "2h", value_name = "DURATION")]
    lasts: String,
    #[command(flatten)]
    asked: Asked,
}

fn rows(answer: &Value, columns: &[&str]) -> Vec<Vec<Value>> {
    let items = answer["items"].as_array().into_iter().flatten();
    items
        .map(|item| columns.iter().map(|column| item[*column].clone()).collect())
        .collect()
}

/// Runs the verb.
///
/// # Errors
/// An alert fires, or the broker cannot be reached.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::Ls(args) => {
            let answer = args.asked.open()?.get("v1/alerts")?;
            let columns = &[
                "rule", "state", "severity", "series", "value", "limit", "since", "fix",
            ];
            let rows = rows(&answer, columns);
            let firing = rows
                .iter()
                .filter(|row| row.get(1) == Some(&json!("firing")))
                .count();
            output::read_or_not(output::listing(
                &Listing { columns, rows },
                args.asked.output,
            ))?;
            match firing {
                0 => Ok(()),
                count => Err(Failure::new(Kind::Failed, format!("{count} alert(s) fire"))),
            }
        }
        Verb::Rules(args) => {
            let answer = args.asked.open()?.get("v1/alert-rules")?;
            let columns = &[
                "name", "series", "above", "below", "for", "severity", "off", "about",
            ];
            let rows = rows(&answer, columns);
            output::listing(&Listing { columns, rows }, args.asked.output)
        }
        Verb::Silence(args) => {
            let body = json!({ "series": args.series, "for": args.lasts });
            let answer = args.asked.open()?.post("v1/alerts/silences", &body)?;
            match answer["until"].as_str() {
                Some(until) => output::line(&format!("silent until {until}")),
                None => output::line("not silent any more"),
            }
        }
    }
}
