//! Moving a group to other offsets.
//!
//! Owns: offset resets, their preview and their undo.
//! Never: moves a group that has members: they would overwrite it with their next commit.
//! Invariants: an offset outside a partition's range is refused or clamped, never committed.
//! Source: docs/design/gateway.md#http.

use std::collections::{BTreeMap, BTreeSet};

use api::Problem;
use api::access::{Operation, Resource};
use api::metadata::TopicKey;
use api::problem::{BAD_BODY, CONTRADICTION, OUT_OF_RANGE, UNKNOWN_GROUP};
use model::ids::PartitionId;
use model::offset::{Offset, Position};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::answer::{self, Answer};
use crate::ask::Ask;
use crate::body::Whole;
use crate::changes::Undo;
use crate::cores::Cores;
use crate::offsets::{Committed, commit, view, without_members};
use crate::places;
use crate::topics::{self, is_dry_run};

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Move {
    to: Option<String>,
    topics: Option<BTreeSet<String>>,
    #[serde(default)]
    offsets: BTreeMap<String, Whole>,
}

/// One partition that is to be moved.
struct Target {
    topic: String,
    partition: PartitionId,
    before: Option<i64>,
    after: Offset,
}

impl Target {
    fn json(&self) -> Value {
        let after = self.after.get();
        let before = self.before.and_then(|before| u64::try_from(before).ok());
        let effect = match before {
            Some(before) if before > after => format!("reads {} records again", before - after),
            Some(before) if before < after => format!("skips {} records", after - before),
            Some(_) => "stays where it is".to_owned(),
            None => "begins here".to_owned(),
        };
        json!({
            "what": format!("{}/{}", self.topic, self.partition),
            "before": self.before,
            "after": after,
            "effect": effect,
        })
    }
}

/// `POST /v1/groups/{group}/offsets`: resets a group's offsets, or previews the reset.
///
/// # Errors
/// The group has members, or a position does not exist.
pub(crate) async fn move_offsets(ask: Ask) -> Result<Answer, Problem> {
    let wanted: Move = ask.body_as()?;
    let cores = ask.visitor.cores()?;
    let tables = ask.visitor.tables_now().await?;
    let present = tables.groups()?.get(ask.name(0));
    let committed = present.map_or(&[][..], |group| &group.commits);
    let targets = targets(&ask, &cores, &wanted, committed).await?;
    // The guard would refuse these partitions alone, and leave the group moved in part.
    for target in &targets {
        ask.visitor
            .require(Operation::Read, Resource::Topic(&target.topic))?;
    }
    let steps: Vec<Value> = targets.iter().map(Target::json).collect();
    let is_dry_run = is_dry_run(&ask.query)?;
    let members = view(ask.name(0), &cores).await?;
    if is_dry_run {
        // A dry run shows the whole plan and any obstacle.
        let problem = without_members(&members).err();
        let problem = problem.map(|problem| answer::problem_json(&problem, None));
        return Ok(Answer::json(&json!({ "plan": steps, "problem": problem })));
    }
    without_members(&members)?;
    let before = targets.iter().map(|target| Committed {
        topic: target.topic.clone(),
        partition: target.partition,
        offset: target.before,
    });
    let before = before.collect();
    let after = targets.into_iter().map(|target| Committed {
        topic: target.topic,
        partition: target.partition,
        offset: i64::try_from(target.after.get()).ok(),
    });
    commit(ask.name(0), &cores, after.collect()).await?;
    let group = ask.name(0).to_owned();
    let what = format!("moved the offsets of group {group}");
    let change = ask
        .desk
        .changes
        .note(&ask.visitor, what, Undo::Offsets { group, before });
    Ok(Answer::json(&json!({ "plan": steps, "change": change })))
}

async fn targets(
    ask: &Ask,
    cores: &Cores,
    wanted: &Move,
    committed: &[(String, PartitionId, i64)],
) -> Result<Vec<Target>, Problem> {
    let before = |topic: &str, partition: PartitionId| {
        let found = committed.iter();
        let mut found = found.filter(|(own, at, _)| own == topic && *at == partition);
        found.next().map(|(.., offset)| *offset)
    };
    let mut targets = Vec::new();
    match (&wanted.to, wanted.offsets.is_empty()) {
        (Some(to), true) => {
            let place = places::parse_place(to, None)?;
            let mut known = BTreeMap::new();
            for (topic, partition) in chosen(ask, wanted, committed)? {
                if !known.contains_key(&topic) {
                    let positions = places::Positions::of(&ask.visitor, &topic, &place).await?;
                    known.insert(topic.clone(), positions);
                }
                let (key, position) = (TopicKey::Name(topic.clone()), known[&topic].get(partition));
                let after = places::resolve(cores, (&key, partition), position).await?;
                let before = before(&topic, partition);
                targets.push(Target {
                    topic,
                    partition,
                    before,
                    after,
                });
            }
        }
        (None, false) if wanted.topics.is_none() => {
            for (place, Whole(offset)) in &wanted.offsets {
                let (topic, partition) = partition_named(place)?;
                let key = TopicKey::Name(topic.clone());
                let wanted = Position::At(i64::try_from(*offset).unwrap_or(i64::MAX));
                let after = places::resolve(cores, (&key, partition), wanted).await?;
                if after.get() != *offset {
                    // Consumers would start wherever their own settings say.
                    let detail = format!("{place} has no offset {offset}; the nearest is {after}");
                    return Err(Problem::new(OUT_OF_RANGE, detail));
                }
                let before = before(&topic, partition);
                targets.push(Target {
                    topic,
                    partition,
                    before,
                    after,
                });
            }
        }
        _ => {
            let detail = "give either `to`, with `topics` if you like, or `offsets`";
            return Err(Problem::new(CONTRADICTION, detail));
        }
    }
    Ok(targets)
}

/// Partitions of the topics that were named, or those that the group committed.
fn chosen(
    ask: &Ask,
    wanted: &Move,
    committed: &[(String, PartitionId, i64)],
) -> Result<Vec<(String, PartitionId)>, Problem> {
    let Some(names) = &wanted.topics else {
        if committed.is_empty() {
            let detail = format!(
                "group `{}` has no offsets in any topic; name `topics`",
                ask.name(0)
            );
            return Err(Problem::new(UNKNOWN_GROUP, detail));
        }
        let own = committed.iter().map(|(topic, at, _)| (topic.clone(), *at));
        return Ok(own.collect());
    };
    let mut chosen = Vec::new();
    for name in names {
        let view = topics::find(&ask.visitor, name)?;
        let partitions = view.partitions.iter();
        chosen.extend(partitions.map(|one| (name.clone(), one.partition)));
    }
    Ok(chosen)
}

/// `orders/0`.
fn partition_named(place: &str) -> Result<(String, PartitionId), Problem> {
    let parsed = place.rsplit_once('/').and_then(|(topic, partition)| {
        let partition = partition.parse().ok()?;
        Some((topic.to_owned(), PartitionId::new(partition)))
    });
    parsed.ok_or_else(|| {
        let detail = format!("`{place}` is not a partition; write it as `orders/0`");
        Problem::new(BAD_BODY, detail)
    })
}
