//! `rapidmq cluster elect`.
//!
//! Owns: how elections are asked for, and how a loss is shown.
//! Never: passes a hash on by itself: the operator must type it.
//! Invariants: the exit code is 0 only if every requested partition has the requested leader.
//! Source: docs/cluster-status.md#unclean-election.

use clap::Args;
use serde_json::{Value, json};

use super::status::{fields, items};
use crate::cli::http::Asked;
use crate::cli::output::{self, Format, plain};
use crate::failure::{Failure, Kind};

#[derive(Debug, Args)]
pub(crate) struct Elect {
    /// A topic or one partition; all partitions by default.
    #[arg(value_name = "TOPIC[/PARTITION]")]
    target: Option<String>,
    /// Show what is lost if a partition without a leader goes on with its longest reachable log.
    #[arg(long)]
    unclean: bool,
    /// Carry out the unclean election whose plan has this hash.
    #[arg(long, value_name = "HASH", requires = "unclean")]
    accept_loss: Option<String>,
    #[command(flatten)]
    asked: Asked,
}

pub(super) fn run(args: &Elect) -> Result<(), Failure> {
    let body = chosen(args.target.as_deref())?;
    if !args.unclean {
        return preferred(&args.asked, &body);
    }
    if body["partition"].is_null() {
        return Err(Failure::new(Kind::Usage, "an unclean election needs one partition")
            .why("each partition loses other records, and you must accept each loss")
            .fix("name it as TOPIC/PARTITION; `rapidmq cluster status` lists those without a leader"));
    }
    unclean(args, body)
}

/// The fields of a request for `TOPIC[/PARTITION]`.
pub(super) fn chosen(target: Option<&str>) -> Result<Value, Failure> {
    let Some((topic, index)) = target.and_then(|target| target.split_once('/')) else {
        return Ok(json!({ "topic": target }));
    };
    let partition: u32 = index.parse().map_err(|_| {
        Failure::new(Kind::Usage, format!("`{index}` is not a partition"))
            .why("partitions are numbered from 0")
            .fix(format!("for example {topic}/0"))
    })?;
    Ok(json!({ "topic": topic, "partition": partition }))
}

fn preferred(asked: &Asked, body: &Value) -> Result<(), Failure> {
    let answer = asked.open()?.post("v1/cluster/elections", body)?;
    let (moved, left): (Vec<_>, Vec<_>) = items(&answer["items"])
        .iter()
        .partition(|one| one["elected"] == true);
    let name = |one: &Value| format!("{}/{}", plain(&one["topic"]), one["partition"]);
    match asked.output {
        Format::Table => output::line(&format!(
            "moved {} partition(s) to their preferred leader",
            moved.len()
        ))?,
        Format::Name => moved.iter().try_for_each(|one| output::line(&name(one)))?,
        Format::Json | Format::Yaml => output::document(&answer, asked.output)?,
    }
    left.first().map_or(Ok(()), |first| {
        Err(Failure::new(
            Kind::Failed,
            format!("{} partition(s) did not move", left.len()),
        )
        .why(format!(
            "their preferred replica is not in sync or not healthy, such as broker {} for {}",
            first["preferred"],
            name(first)
        ))
        .fix("repeat the command when `rapidmq cluster status` shows no problems"))
    })
}

fn unclean(args: &Elect, mut body: Value) -> Result<(), Failure> {
    body["accept_loss"] = json!(args.accept_loss);
    let plan = args
        .asked
        .open()?
        .post("v1/cluster/elections/unclean", &body)?;
    if args.asked.output == Format::Table {
        show(&plan)?;
    } else {
        output::document(&plan, args.asked.output)?;
    }
    if plan["elected"] == true {
        return Ok(());
    }
    Err(Failure::new(Kind::Failed, "no leader was elected")
        .why("an unclean election can lose acknowledged records, so it needs the hash of its plan")
        .fix(format!(
            "start the replicas that do not answer, or repeat the command with --accept-loss {}",
            plain(&plan["hash"])
        )))
}

fn show(plan: &Value) -> Result<(), Failure> {
    let columns = &[
        "broker",
        "answers",
        "eligible",
        "last_epoch",
        "end",
        "committed",
        "damaged",
    ];
    output::listing(&fields(items(&plan["replicas"]), columns), Format::Table)?;
    let (leads, is) = if plan["elected"] == true {
        ("leads", "is")
    } else {
        ("would lead", "would be")
    };
    let (leader, from) = (&plan["leader"], &plan["lost_from"]);
    output::line(&format!(
        "broker {leader} {leads}; every record from offset {from} on {is} lost"
    ))?;
    if plan["committed"].as_u64() > from.as_u64() {
        output::line(&format!(
            "the records below offset {} are known to have been committed",
            plan["committed"]
        ))?;
    }
    Ok(())
}
