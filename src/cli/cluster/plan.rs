//! What the verbs that move replicas share.
//!
//! Owns: their common flags, the layout of a plan and of the progress, and the wait for the end.
//! Never: drives a move; it goes on when the command is interrupted.
//! Invariants: standard output holds one plan or one progress; the lines of a wait go to standard error.
//! Source: docs/moving.md#plans, docs/moving.md#progress.

use std::time::Duration;

use clap::Args;
use serde_json::Value;

use super::status::{fields, items};
use crate::cli::http::{Asked, Http};
use crate::cli::output::{self, Format, plain};
use crate::cli::top::shown;
use crate::failure::{Failure, Kind};
use crate::{clock, config};

/// The default throttle, bytes per second. It leaves most of a 10 Gbit/s link and of an SSD to the clients.
const THROTTLE_DEFAULT: u64 = 100 << 20;

/// Partitions that a table shows.
const SHOWN_MAX: usize = 20;

/// Time between two looks at the progress. The leaders measure it no more often.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(crate) struct Terms {
    /// Bytes per second that a broker sends for the moves, and as many that it receives, or `off` [default: 100MiB].
    #[arg(long, value_name = "SIZE")]
    throttle: Option<String>,
    /// Carry out the plan. Without this it is only shown.
    #[arg(long)]
    yes: bool,
    /// Report the progress until no partition moves and no broker leaves.
    #[arg(long)]
    pub(super) wait: bool,
    #[command(flatten)]
    pub(super) asked: Asked,
}

impl Terms {
    pub(super) const fn has_throttle(&self) -> bool {
        self.throttle.is_some()
    }

    pub(super) fn throttle(&self) -> Result<Option<u64>, Failure> {
        match self.throttle.as_deref() {
            None => Ok(Some(THROTTLE_DEFAULT)),
            Some("off") => Ok(None),
            Some(text) => {
                let rate = config::size(text.trim_end_matches("/s")).filter(|rate| *rate > 0);
                rate.map(Some).ok_or_else(|| {
                    Failure::new(Kind::Usage, format!("`{text}` is not a throttle"))
                        .why("a throttle is a size per second above zero")
                        .fix("for example --throttle 20MiB or --throttle off")
                })
            }
        }
    }

    /// Asks for a plan, and carries it out with `--yes`.
    pub(super) fn submit(&self, path: &str, body: &Value) -> Result<(), Failure> {
        let http = self.asked.open()?;
        let plan = http.post(&format!("v1/cluster/{path}?dry_run={}", !self.yes), body)?;
        self.show(
            &plan,
            &["topic", "partition", "from", "to"],
            &summary(&plan),
        )?;
        if !self.yes {
            output::remark(
                "nothing was changed; repeat the command with --yes to carry out the plan",
            );
        } else if self.wait {
            wait(&http)?;
        } else {
            output::remark(
                "the plan is being carried out; `rapidmq cluster status` shows the progress",
            );
        }
        Ok(())
    }

    pub(super) fn show_progress(&self) -> Result<(), Failure> {
        let http = self.asked.open()?;
        let moves = &status(&http)?["moves"];
        let columns = &["topic", "partition", "from", "to", "waits_for", "throttle"];
        self.show(moves, columns, &progress(moves))?;
        if self.wait { wait(&http) } else { Ok(()) }
    }

    fn show(
        &self,
        answer: &Value,
        columns: &'static [&'static str],
        line: &str,
    ) -> Result<(), Failure> {
        show(answer, columns, self.asked.output)?;
        match self.asked.output {
            Format::Table => output::line(line),
            Format::Name | Format::Json | Format::Yaml => Ok(()),
        }
    }
}

pub(super) fn status(http: &Http) -> Result<Value, Failure> {
    http.get("v1/cluster/status")
}

/// Prints an answer whose `items` are partitions.
pub(super) fn show(
    answer: &Value,
    columns: &'static [&'static str],
    format: Format,
) -> Result<(), Failure> {
    let all = items(&answer["items"]);
    match (format, all.chunks(SHOWN_MAX).next()) {
        (Format::Json | Format::Yaml, _) => output::document(answer, format),
        (Format::Name | Format::Table, None) => Ok(()),
        (Format::Name, Some(_)) => all.iter().try_for_each(|one| {
            output::line(&format!("{}/{}", plain(&one["topic"]), one["partition"]))
        }),
        (Format::Table, Some(first)) => {
            output::listing(&fields(first, columns), format)?;
            match all.len() > SHOWN_MAX {
                true => output::line(" -o json lists more"),
                false => Ok(()),
            }
        }
    }
}

/// The running moves in one line.
pub(super) fn progress(moves: &Value) -> String {
    let bytes = moves["bytes_left"]
        .as_f64()
        .map(|bytes| format!(", {} to copy", shown::bytes(bytes)));
    let time = moves["seconds_left"]
        .as_f64()
        .map(|left| format!(", about {} left", shown::seconds(left)));
    format!(
        "{} partition(s) are moving{}{}",
        moves["partitions"],
        bytes.unwrap_or_default(),
        time.unwrap_or_default()
    )
}

fn summary(plan: &Value) -> String {
    let line = format!(
        "{} partition(s) change, {} replica(s) are copied",
        plan["partitions"], plan["copies"]
    );
    if plan["copies"] == 0 {
        return line;
    }
    let size = plan["bytes"]
        .as_f64()
        .map_or_else(|| "an unknown size".to_owned(), shown::bytes);
    match plan["throttle"].as_f64() {
        Some(rate) => format!(
            "{line}: {size} at up to {}/s per broker",
            shown::bytes(rate)
        ),
        None => format!("{line}: {size} without a throttle"),
    }
}

fn wait(http: &Http) -> Result<(), Failure> {
    let mut said = String::new();
    loop {
        let Some(line) = unfinished(&status(http)?)? else {
            output::remark("done");
            return Ok(());
        };
        if line != said {
            output::remark(&line);
            said = line;
        }
        clock::pause(POLL_INTERVAL);
    }
}

/// What the wait is for, if anything.
fn unfinished(status: &Value) -> Result<Option<String>, Failure> {
    if status["moves"]["partitions"] != 0 {
        return Ok(Some(progress(&status["moves"])));
    }
    let nodes = items(&status["nodes"]);
    if let Some(node) = nodes
        .iter()
        .find(|node| node["duty"] != "serving" && node["staying"] != 0)
    {
        return Err(Failure::new(
            Kind::Failed,
            format!(
                "broker {} still has {} replica(s)",
                node["id"], node["staying"]
            ),
        )
        .why("their moves were cancelled, or their topic was created at the start of the drain")
        .fix("repeat its drain or decommission, or end that with --cancel"));
    }
    let leaving = nodes.iter().find(|node| node["duty"] == "leaving");
    Ok(leaving.map(|node| format!("broker {} leaves the metadata quorum", node["id"])))
}
