//! Moving a group to other offsets.
//!
//! Owns: offset resets, their preview and their undo.
//! Never: moves a group that has members: they would overwrite it with their next commit.
//! Invariants: an offset outside a partition's range is refused or clamped, never committed.
//! Source: docs/design/gateway.md#http.

use std::collections::{BTreeMap, BTreeSet};

use api::access::{Operation, Resource};
use api::group::{Commit, GroupView, MemberKey, OffsetToCommit};
use api::metadata::TopicKey;
use api::problem::{BAD_BODY, CONTRADICTION, GROUP_HAS_MEMBERS, OUT_OF_RANGE, UNKNOWN_GROUP};
use api::{GroupCommand, GroupReply, Problem, Reply};
use model::ids::PartitionId;
use model::offset::{Offset, Position};
use serde::Deserialize;
use serde_json::{Value, json};

use super::view;
use crate::answer::{self, Answer};
use crate::ask::Ask;
use crate::body::Whole;
use crate::changes::Undo;
use crate::clock;
use crate::cores::Cores;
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

/// Requires an empty group: a member's next commit would overwrite the reset.
fn without_members(view: &GroupView) -> Result<(), Problem> {
    if view.members.is_empty() {
        return Ok(());
    }
    let hosts = view
        .members
        .iter()
        .map(|member| member.client_host.as_str());
    let hosts: Vec<_> = hosts.collect();
    let detail = format!("{} members at {}", hosts.len(), hosts.join(", "));
    Err(Problem::new(GROUP_HAS_MEMBERS, detail))
}

/// A group's offset in a partition; `None` without a commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Committed {
    pub(crate) topic: String,
    pub(crate) partition: PartitionId,
    pub(crate) offset: Option<i64>,
}

/// Restores a group's previous offsets.
///
/// # Errors
/// It has members by now, or the broker refuses it.
pub(crate) async fn restore(
    cores: &Cores,
    group: &str,
    before: Vec<Committed>,
) -> Result<(), Problem> {
    without_members(&view(group, cores).await?)?;
    let (known, new): (Vec<_>, Vec<_>) = before.into_iter().partition(|one| one.offset.is_some());
    if !known.is_empty() {
        commit(group, cores, known).await?;
    }
    if !new.is_empty() {
        forget(group, cores, &new).await?;
    }
    Ok(())
}

/// Takes places away from a group.
///
/// # Errors
/// The group reads there now.
pub(super) async fn forget(
    group: &str,
    cores: &Cores,
    places: &[Committed],
) -> Result<(), Problem> {
    let partitions = places
        .iter()
        .map(|one| (TopicKey::Name(one.topic.clone()), one.partition));
    let command = GroupCommand::DeleteOffsets {
        group: group.to_owned(),
        partitions: partitions.collect(),
    };
    match cores.ask(command).await? {
        Reply::Group(GroupReply::OffsetsDeleted(results)) => {
            for (.., result) in results? {
                result?;
            }
            Ok(())
        }
        _ => Err(Ask::no_answer()),
    }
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
            let position = places::parse(to)?;
            for (topic, partition) in chosen(ask, wanted, committed)? {
                let key = TopicKey::Name(topic.clone());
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
                "group `{}` has no place in any topic; name `topics`",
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
        let detail = format!("`{place}` is no partition; write it as `orders/0`");
        Problem::new(BAD_BODY, detail)
    })
}

/// Commits places for a group without members.
///
/// # Errors
/// It has members, or a position does not exist.
pub(crate) async fn commit(
    group: &str,
    cores: &Cores,
    places: Vec<Committed>,
) -> Result<(), Problem> {
    let now = clock::wall_ms();
    let offsets = places.into_iter().map(|place| OffsetToCommit {
        topic: TopicKey::Name(place.topic),
        partition: place.partition,
        position: api::group::Position::at(Offset::new(place.offset.map_or(0, i64::unsigned_abs))),
        metadata: format!("over HTTP, {now}"),
    });
    let command = GroupCommand::Commit(Commit {
        key: MemberKey {
            group: group.to_owned(),
            generation: None,
            member: String::new(),
            instance: None,
        },
        offsets: offsets.collect(),
        transaction: None,
    });
    match cores.ask(command).await? {
        Reply::Group(GroupReply::OffsetsCommitted(results)) => {
            for (.., result) in results {
                result?;
            }
            Ok(())
        }
        _ => Err(Ask::no_answer()),
    }
}
