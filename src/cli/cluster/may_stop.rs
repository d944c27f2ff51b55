//! `rapidmq cluster may-stop`.
//!
//! Owns: how the answer is shown.
//! Never: stops a broker.
//! Invariants: without `--before-stop`, the exit code is 0 only if the stop interrupts nothing.
//! Source: docs/moving.md#before-a-stop.

use std::path::PathBuf;

use clap::Args;

use super::{before_stop, plan};
use crate::cli::http::Asked;
use crate::cli::output::{self, Format};
use crate::failure::{Failure, Kind};

#[derive(Debug, Args)]
pub(crate) struct MayStop {
    /// The id of the broker; by default the one that answers.
    broker: Option<u32>,
    /// For systemd and Kubernetes: wait at most this long until the local broker may stop, then exit with 0. It needs no login.
    #[arg(long, value_name = "DURATION", conflicts_with = "broker")]
    before_stop: Option<String>,
    /// The broker's configuration file, which names its HTTP port.
    #[arg(short, long, value_name = "FILE", requires = "before_stop")]
    config: Option<PathBuf>,
    #[command(flatten)]
    asked: Asked,
}

pub(super) fn run(args: &MayStop) -> Result<(), Failure> {
    if let Some(limit) = &args.before_stop {
        return before_stop::run(limit, args.asked.address(), args.config.as_deref());
    }
    let query = args
        .broker
        .map(|id| format!("?broker={id}"))
        .unwrap_or_default();
    let verdict = args
        .asked
        .open()?
        .get(&format!("v1/cluster/may-stop{query}"))?;
    let (broker, format) = (&verdict["broker"], args.asked.output);
    plan::show(
        &verdict,
        &["topic", "partition", "state", "in_sync", "needed"],
        format,
    )?;
    if verdict["may_stop"] == true {
        return match format {
            Format::Table => output::line(&format!("broker {broker} may stop")),
            Format::Name | Format::Json | Format::Yaml => Ok(()),
        };
    }
    let partitions = (verdict["partitions"] != 0).then(|| {
        format!(
            "{} partition(s) would have no leader or too few in-sync replicas",
            verdict["partitions"]
        )
    });
    let quorum = (verdict["keeps_quorum"] != true)
        .then(|| "the metadata quorum would have no majority".to_owned());
    Err(Failure::new(Kind::Failed, format!("broker {broker} should not stop now"))
        .why(Vec::from_iter(partitions.into_iter().chain(quorum)).join(", and "))
        .fix("wait until `rapidmq cluster status` shows no problems; a partition with too few replicas needs more, or a drain of this broker"))
}
