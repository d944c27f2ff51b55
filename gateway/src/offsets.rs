//! Changes to the committed offsets of a group without members.
//!
//! Owns: the commands that commit, delete and restore offsets.
//! Never: parses a request; records a change for undo.
//! Invariants: the coordinator refuses these commits while the group has members.
//! Source: docs/design/kafka.md#classic-groups.

use api::group::{Commit, GroupView, MemberKey, OffsetToCommit};
use api::metadata::TopicKey;
use api::problem::GROUP_HAS_MEMBERS;
use api::{GroupCommand, GroupReply, Problem, Reply};
use model::ids::PartitionId;
use model::offset::Offset;

use crate::ask::Ask;
use crate::clock;
use crate::cores::Cores;

/// A group's offset in a partition; `None` without a commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Committed {
    pub(crate) topic: String,
    pub(crate) partition: PartitionId,
    pub(crate) offset: Option<i64>,
}

/// Commits offsets for a group without members.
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

/// Deletes committed offsets of a group.
///
/// # Errors
/// A member subscribes to one of the topics.
pub(crate) async fn forget(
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

/// Requires an empty group: a member's next commit would overwrite the reset.
pub(crate) fn without_members(view: &GroupView) -> Result<(), Problem> {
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

pub(crate) async fn view(group: &str, cores: &Cores) -> Result<GroupView, Problem> {
    let group = group.to_owned();
    match cores.ask(GroupCommand::Describe { group }).await? {
        Reply::Group(GroupReply::Described(view)) => Ok(view?),
        _ => Err(Ask::no_answer()),
    }
}
