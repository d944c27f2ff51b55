//! Committed positions that follow the source.
//!
//! Owns: the rule for when a position here is replaced.
//! Never: commits beyond the copied records; moves back a position that a consumer committed here.
//! Invariants: the coordinator refuses the commit while a group has members here.
//! Source: docs/migration.md#what-is-copied.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use api::group::{Commit, CommittedQuery, MemberKey, OffsetToCommit, Position};
use api::metadata::TopicKey;
use api::problem::GROUP_HAS_MEMBERS;
use api::{GroupCommand, GroupReply, Problem, Reply};
use model::ids::PartitionId;

use super::local::offset_of;
use super::partition::Partitions;
use super::protocol::Group;
use crate::ask::Ask;
use crate::cores::Cores;

/// The offsets of one group.
pub(super) type Offsets = BTreeMap<(TopicKey, PartitionId), i64>;

/// Copies the positions of a group. `seen` holds those of the last call. Returns whether all are equal to the source's now.
pub(super) async fn follow(
    cores: &Cores,
    group: &Group,
    partitions: &Partitions,
    seen: &mut Offsets,
    moved: &BTreeSet<String>,
) -> Result<bool, Problem> {
    let present = committed(cores, &group.name).await?;
    let (mut offsets, mut next, mut is_equal) = (Vec::new(), Offsets::new(), true);
    for (key, offset, metadata) in &group.positions {
        let Some(partition) = partitions.get(key) else {
            continue;
        };
        let position = Position::at(offset_of(partition.here.end.min(*offset)));
        let key = (TopicKey::Name(key.0.clone()), PartitionId::new(key.1));
        let here = present.get(&key).copied();
        // After a restart, the stale position of a moved group must not look like a new commit at the source.
        let assumed = moved.contains(&group.name).then_some(position.offset);
        if is_replaced(here, (seen.get(&key).copied().or(assumed), position.offset)) {
            offsets.push(OffsetToCommit {
                topic: key.0.clone(),
                partition: key.1,
                position,
                metadata: metadata.clone(),
            });
        } else {
            is_equal &= here == Some(position.offset);
        }
        next.insert(key, position.offset);
    }
    match commit(cores, &group.name, offsets).await {
        Err(problem) if problem.kind == GROUP_HAS_MEMBERS => return Ok(false),
        result => result?,
    }
    *seen = next;
    Ok(is_equal)
}

/// Whether the position here gives way, now that the source's went from `before` to `now`.
fn is_replaced(here: Option<i64>, (before, now): (Option<i64>, i64)) -> bool {
    let Some(here) = here else { return true };
    before != Some(now) && (here < now || before == Some(here))
}

async fn committed(cores: &Cores, group: &str) -> Result<Offsets, Problem> {
    let query = CommittedQuery {
        group: group.to_owned(),
        partitions: None,
        requires_stable: false,
        member: None,
    };
    let Reply::Group(GroupReply::CommittedOffsets(all)) =
        cores.ask(GroupCommand::FetchCommitted(query)).await?
    else {
        return Err(Ask::no_answer());
    };
    let mut offsets = Offsets::new();
    for (topic, partition, one) in all? {
        offsets.extend(
            one?.position
                .map(|position| ((topic, partition), position.offset)),
        );
    }
    Ok(offsets)
}

async fn commit(cores: &Cores, group: &str, offsets: Vec<OffsetToCommit>) -> Result<(), Problem> {
    if offsets.is_empty() {
        return Ok(());
    }
    let key = MemberKey {
        group: group.to_owned(),
        generation: None,
        member: String::new(),
        instance: None,
    };
    match cores
        .ask(GroupCommand::Commit(Commit {
            key,
            offsets,
            transaction: None,
        }))
        .await?
    {
        Reply::Group(GroupReply::OffsetsCommitted(each)) => {
            Ok(each.into_iter().try_for_each(|(.., result)| result)?)
        }
        _ => Err(Ask::no_answer()),
    }
}
