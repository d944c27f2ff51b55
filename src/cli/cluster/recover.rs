//! `rapidmq cluster recover`.
//!
//! Owns: how a plan is shown, and the order in which it is carried out.
//! Never: changes a directory without the hash of the plan, or one that has changed since its offer.
//! Invariants: every directory is locked and checked before the first is changed; a repetition changes nothing.
//! Source: docs/recovery.md#the-plan, ADR-0046.

mod sources;

use std::path::PathBuf;

use broker::metadata::recovery::Fate;
use clap::Args;
use cluster::recovery::{Offer, Plan};
use model::ids::uuid_text;
use serde_json::{Value, json};

use super::status::{fields, items};
use crate::boot::release;
use crate::cli::output::{self, Format, plain};
use crate::failure::{Failure, Kind};
use sources::Survivor;

/// Partitions that a line of the table names.
const SHOWN_MAX: usize = 10;

#[derive(Debug, Args)]
pub(crate) struct Recover {
    /// Every survivor: the data directory of a stopped broker, or an offer from --export.
    #[arg(required = true, value_name = "DIR|OFFER")]
    survivors: Vec<PathBuf>,
    /// Write the offer of one directory to this new file, for survivors on several machines.
    #[arg(long, value_name = "FILE", conflicts_with = "accept_loss")]
    export: Option<PathBuf>,
    /// Carry out the plan with this hash in the named directories. Without this it is only shown.
    #[arg(long, value_name = "HASH")]
    accept_loss: Option<String>,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    output: Format,
}

pub(super) fn run(args: &Recover) -> Result<(), Failure> {
    let (survivors, mut offers) = sources::read(&args.survivors)?;
    if let Some(file) = &args.export {
        return sources::export(&survivors, &offers, file);
    }
    // A file stands for its directory, so all machines make the same plan, also after one has carried it out.
    let is_exported = |one: &&Survivor| offers.iter().any(|offer| offer.disk == one.offer.disk);
    let local = Vec::from_iter(survivors.iter().filter(|one| !is_exported(one)));
    offers.extend(local.into_iter().map(|one| one.offer.clone()));
    let plan = Plan::of(release::own(), offers).map_err(|why| refusal(why.why, why.fix))?;
    let due = due(&survivors, &plan)?;
    let hash = format!("{:08x}", plan.hash);
    output::read_or_not(show(&describe(&plan, &hash), args.output))?;
    match &args.accept_loss {
        None => Err(refusal(
            "a recovery can lose acknowledged records and changes, so it needs the hash of its plan",
            format!(
                "make sure that the other brokers are gone for good, and repeat the command with --accept-loss {hash}"
            ),
        )),
        Some(accepted) if *accepted != hash => Err(refusal(
            "the hash is not that of this plan: it was mistyped, or the survivors differ",
            "name the same survivors on every machine, read the plan, and accept its hash",
        )),
        Some(_) if survivors.is_empty() => Err(refusal(
            "only offers were named",
            "add the data directory of the survivor on this machine",
        )),
        Some(_) => carry_out(&plan, &due, survivors.len()),
    }
}

/// The directories that still need the plan.
fn due<'a>(survivors: &'a [Survivor], plan: &Plan) -> Result<Vec<&'a Survivor>, Failure> {
    let mut due = Vec::new();
    for one in survivors {
        let Offer {
            broker, history, ..
        } = &one.offer;
        let is_planned = plan.offers.iter().any(|offer| offer.broker == *broker);
        if is_planned
            && history
                .as_ref()
                .is_some_and(|own| own.raft_id == plan.raft_id(*broker))
        {
            continue;
        }
        if !plan.offers.contains(&one.offer) {
            return Err(refusal(
                format!(
                    "{} has changed since its offer was exported",
                    one.path.display()
                ),
                "keep all survivors stopped, export every offer again, and accept the new plan on every machine",
            ));
        }
        due.push(one);
    }
    Ok(due)
}

fn carry_out(plan: &Plan, due: &[&Survivor], local: usize) -> Result<(), Failure> {
    for one in due {
        let owner = (one.offer.broker, &*uuid_text(&one.offer.cluster));
        control::recovery::carry_out(&one.path, plan, owner).map_err(|error| {
            Failure::new(Kind::Failed, "the recovery is not complete")
                .why(error.to_string())
                .fix("start no broker; remove the cause, and repeat the command, which may show a new hash")
        })?;
        output::remark(&format!("{} is recovered", one.path.display()));
    }
    output::remark(match local < plan.offers.len() {
        true => "accept the same plan for every other survivor, and then start them all",
        false => "start every survivor; new brokers then join with `rapidmq cluster invite`",
    });
    Ok(())
}

fn describe(plan: &Plan, hash: &str) -> Value {
    let survivors = plan.offers.iter().map(|offer| {
        let history = offer.history.as_ref();
        json!({
            "broker": offer.broker.get(),
            "last_term": history.map(|one| one.term),
            "last_index": history.map(|one| one.index),
            "logs": offer.logs.len(),
            "metadata": match history {
                None => "unreadable",
                Some(_) if offer.broker == plan.source => "chosen",
                Some(_) => "replaced",
            },
        })
    });
    let with = |wanted| -> Vec<&String> {
        let fates = plan.fates.iter().filter(|(_, fate)| *fate == wanted);
        fates.map(|(name, _)| name).collect()
    };
    let strays = plan
        .strays
        .iter()
        .map(|(broker, tp)| format!("{tp} on broker {broker}"));
    json!({
        "hash": hash,
        "generation": plan.generation(),
        "items": survivors.collect::<Value>(),
        "removed": plan.removed.iter().map(|broker| broker.get()).collect::<Value>(),
        "in_sync": with(Fate::InSync).len(),
        "behind": with(Fate::Behind),
        "unsettled": with(Fate::Unsettled),
        "repeats": plan.repeats,
        "lost": with(Fate::Lost),
        "unknown": strays.collect::<Value>(),
    })
}

fn show(plan: &Value, format: Format) -> Result<(), Failure> {
    let columns = &["broker", "last_term", "last_index", "logs", "metadata"];
    let survivors = fields(items(&plan["items"]), columns);
    match format {
        Format::Json | Format::Yaml => return output::document(plan, format),
        Format::Name => return output::listing(&survivors, format),
        Format::Table => output::listing(&survivors, format)?,
    }
    output::line(&format!(
        "{} partition(s) had an in-sync survivor at that index; later changes of topics, users and rights are lost",
        plan["in_sync"]
    ))?;
    if let Some(earlier) = plan["repeats"].as_str() {
        output::line(&format!(
            "this plan repeats an interrupted one, whose losses still hold: {earlier}"
        ))?;
    }
    for (key, what) in [
        (
            "removed",
            "broker(s) are removed, and their directories can never return",
        ),
        (
            "behind",
            "partition(s) had no in-sync survivor, and may lack acknowledged records",
        ),
        (
            "unsettled",
            "partition(s) had no leader since an earlier recovery, and may lack acknowledged records",
        ),
        (
            "lost",
            "partition(s) have no surviving log, and wait for an unclean election",
        ),
        (
            "unknown",
            "log(s) are unknown to the metadata, and stay on disk unserved",
        ),
    ] {
        let all = items(&plan[key]);
        let names = Vec::from_iter(all.iter().take(SHOWN_MAX).map(plain)).join(", ");
        let more = if all.len() > SHOWN_MAX { ", ..." } else { "" };
        if !all.is_empty() {
            output::line(&format!("{} {what}: {names}{more}", all.len()))?;
        }
    }
    Ok(())
}

fn refusal(why: impl Into<String>, fix: impl Into<String>) -> Failure {
    Failure::new(Kind::Failed, "nothing was recovered")
        .why(why)
        .fix(fix)
}
