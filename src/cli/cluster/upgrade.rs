//! `rapidmq cluster upgrade`.
//!
//! Owns: how the releases are shown, and which level is asked for.
//! Never: raises the level without `--yes`, or installs a program.
//! Invariants: with `--yes` the exit code is 0 only if the cluster has the wanted level.
//! Source: docs/upgrade.md#a-cluster.

use clap::Args;
use serde_json::{Value, json};

use super::status::{fields, items};
use crate::cli::http::Asked;
use crate::cli::output::{self, Format};
use crate::failure::Failure;

#[derive(Debug, Args)]
pub(crate) struct Upgrade {
    /// The wanted level; by default the highest one that a broker supports.
    #[arg(long, value_name = "LEVEL")]
    to: Option<u16>,
    /// Raise the level. Releases without that level can never return. Without this the state is only shown.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    asked: Asked,
}

pub(super) fn run(args: &Upgrade) -> Result<(), Failure> {
    let http = args.asked.open()?;
    let mut view = http.get("v1/cluster/level")?;
    let highest = items(&view["items"])
        .iter()
        .map(|one| one["highest_level"].as_u64());
    // A half-upgraded cluster must be refused, and not pass as being at its highest common level.
    let wanted = args
        .to
        .map(u64::from)
        .or(highest.max().flatten())
        .unwrap_or_default();
    if args.yes || args.to.is_some() {
        let path = format!("v1/cluster/level?dry_run={}", !args.yes);
        view = http.post(&path, &json!({ "level": wanted }))?;
    }
    let columns = &[
        "broker",
        "active",
        "release",
        "lowest_level",
        "highest_level",
    ];
    let brokers = fields(items(&view["items"]), columns);
    match args.asked.output {
        Format::Json | Format::Yaml => output::document(&view, args.asked.output),
        Format::Name => output::listing(&brokers, Format::Name),
        Format::Table => {
            output::listing(&brokers, Format::Table)?;
            output::line(&advice(&view, wanted))
        }
    }
}

fn advice(view: &Value, wanted: u64) -> String {
    let is_lacking = |one: &&Value| one["highest_level"].as_u64() < Some(wanted);
    let lacking = items(&view["items"]).iter().filter(is_lacking);
    let lacking = Vec::from_iter(lacking.map(|one| one["broker"].to_string())).join(", ");
    let present = format!("the cluster is at feature level {}", view["level"]);
    if view["level"] == wanted {
        present
    } else if lacking.is_empty() {
        format!(
            "{present}; --yes raises it to {wanted}, and older releases cannot return after that"
        )
    } else {
        format!("{present}; level {wanted} needs a newer release on broker(s) {lacking}")
    }
}
