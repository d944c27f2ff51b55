//! `rapidmq cluster game-day`.
//!
//! Owns: its verbs, and how the times of a fault are shown.
//! Never: ends a fault, which goes on and ends by itself if this program is interrupted.
//! Invariants: with `--wait` the exit code is 0 only if the cluster has recovered.
//! Source: docs/game-day.md#play.

use std::time::Duration;

use clap::{Args, Subcommand};
use model::time::words::duration_ms;
use serde_json::{Value, json};

use super::status::items;
use crate::cli::http::{Asked, Http};
use crate::cli::output::{self, Format, Listing, plain};
use crate::cli::top::shown;
use crate::clock;
use crate::failure::{Failure, Kind};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// How long `--wait` bears a broker that does not answer: the longest fault, and the wait for its recovery.
const SILENCE_MAX: Duration = Duration::from_secs(240);

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Allow faults for a while.
    Arm {
        /// How long, from 1s to 4h.
        #[arg(long = "for", default_value = "30m", value_name = "DURATION")]
        time: String,
        #[command(flatten)]
        asked: Asked,
    },
    /// Forbid faults, and end the running one if its broker can be reached.
    Disarm(Asked),
    /// Show the arming, and the recent faults with their times.
    List(Asked),
    /// Make a broker stand still.
    Pause(Target),
    /// End the process of a broker without flushing. It starts again by itself.
    Kill(Target),
    /// Drop all traffic between a broker and the others.
    Cut {
        #[command(flatten)]
        target: Target,
        /// Cut only the links to this broker.
        #[arg(long, value_name = "BROKER")]
        from: Option<u32>,
    },
    /// Delay every read and write of a broker's records.
    SlowDisk {
        #[command(flatten)]
        target: Target,
        /// The delay, from 1ms to 10s.
        #[arg(long, default_value = "3s", value_name = "DURATION")]
        delay: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Target {
    /// The id of the broker.
    broker: u32,
    /// How long the fault lasts, from 1s to 2m.
    #[arg(long = "for", default_value = "10s", value_name = "DURATION")]
    time: String,
    /// Wait for the recovery, and show the times.
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    asked: Asked,
}

pub(super) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::Arm { time, asked } => {
            let body = json!({ "seconds": count(time, 1_000)? });
            show(&asked.open()?.post("v1/game-day/arm", &body)?, asked.output)
        }
        Verb::Disarm(asked) => show(
            &asked.open()?.post("v1/game-day/disarm", &json!({}))?,
            asked.output,
        ),
        Verb::List(asked) => show(&asked.open()?.get("v1/game-day")?, asked.output),
        Verb::Pause(target) => inflict(target, json!({ "fault": "pause" })),
        Verb::Kill(target) => inflict(target, json!({ "fault": "kill" })),
        Verb::Cut { target, from } => inflict(target, json!({ "fault": "cut", "peer": from })),
        Verb::SlowDisk { target, delay } => inflict(
            target,
            json!({ "fault": "slow_disk", "delay_ms": count(delay, 1)? }),
        ),
    }
}

/// A duration in units of so many milliseconds. The broker checks the bounds.
fn count(text: &str, unit_ms: i64) -> Result<i64, Failure> {
    let ms = duration_ms(text).filter(|ms| ms % unit_ms == 0);
    ms.map(|ms| ms / unit_ms).ok_or_else(|| {
        Failure::new(
            Kind::Usage,
            format!("`{text}` is not a duration for a game day"),
        )
        .why("a duration is a whole number with a unit, and --for takes whole seconds")
        .fix("for example --for 10s or --delay 500ms")
    })
}

fn inflict(target: &Target, mut body: Value) -> Result<(), Failure> {
    body["broker"] = target.broker.into();
    body["seconds"] = count(&target.time, 1_000)?.into();
    let http = target.asked.open()?;
    let mut run = http.post("v1/game-day/faults", &body)?["run"].take();
    if target.wait {
        output::remark(&format!(
            "{}; waiting for the recovery",
            plain(&run["what"])
        ));
        run = await_end(&http, &run["id"])?;
    }
    match target.asked.output {
        format @ (Format::Table | Format::Name) => {
            output::listing(&runs(std::slice::from_ref(&run)), format)?
        }
        format @ (Format::Json | Format::Yaml) => output::document(&run, format)?,
    }
    if run["state"] == "not_recovered" {
        return Err(Failure::new(Kind::Failed, "the cluster has not recovered")
            .why("two minutes after the end of the fault, a broker was still away or not in sync")
            .fix("`rapidmq cluster status` names the cause"));
    }
    Ok(())
}

/// The broker that is asked may be the one that is down.
fn await_end(http: &Http, id: &Value) -> Result<Value, Failure> {
    let mut heard = clock::now();
    loop {
        clock::pause(POLL_INTERVAL);
        let found = http.get("v1/game-day").and_then(|state| {
            let run = items(&state["runs"]).iter().find(|run| run["id"] == *id);
            run.cloned().ok_or_else(|| {
                Failure::new(Kind::Failed, "the broker does not know the fault any more")
                    .why("it has restarted, and reaches no broker that remembers it")
                    .fix("ask another broker: rapidmq cluster game-day list")
            })
        });
        match found {
            Ok(run) if run["elapsed_seconds"].is_null() => return Ok(run),
            Ok(_) => heard = clock::now(),
            Err(failure) if heard.elapsed() > SILENCE_MAX => return Err(failure),
            Err(_) => {}
        }
    }
}

fn show(state: &Value, format: Format) -> Result<(), Failure> {
    let all = runs(items(&state["runs"]));
    match format {
        Format::Json | Format::Yaml => return output::document(state, format),
        Format::Name => return output::listing(&all, format),
        Format::Table if state["armed"] == true => output::line(&format!(
            "armed by {} until {}",
            plain(&state["armed_by"]),
            plain(&state["armed_until"])
        ))?,
        Format::Table => output::line("not armed")?,
    }
    match all.rows.is_empty() {
        true => Ok(()),
        false => output::listing(&all, format),
    }
}

fn runs(all: &[Value]) -> Listing {
    let row = |run: &Value| {
        let times = ["detection_seconds", "failover_seconds", "recovery_seconds"];
        let times = times.map(|name| json!(run[name].as_f64().map(shown::seconds)));
        let texts = ["time", "what", "state"].map(|name| run[name].clone());
        texts.into_iter().chain(times).collect()
    };
    Listing {
        columns: &[
            "time",
            "fault",
            "state",
            "detection",
            "failover",
            "recovery",
        ],
        rows: all.iter().map(row).collect(),
    }
}
