//! The rights of consumer groups and their offsets.
//!
//! Owns: the rules of groups and of coordinators.
//! Never: shows a topic through a group to a caller who may not describe that topic (KAFKA-18813).
//! Invariants: the transactional id is authorized before the group, and the group before its
//! topics, as in Kafka.
//! Source: docs/rights.md#what-each-api-needs.

use std::sync::Arc;

use api::access::Operation::{self, Delete, Describe, Read, Write};
use api::access::Resource::{Cluster, Group, Topic, TransactionalId};
use api::error::GroupError;
use api::group::consumer::Beat;
use api::group::share::QueueWork;
use api::group::streams::Topology;
use api::group::{Commit, CommittedQuery};
use api::metadata::TopicKey;
use api::{CoordinatorCommand, CoordinatorReply, GroupCommand, GroupReply, Reply};
use model::ids::PartitionId;

use super::super::judge::Sifted;
use super::{Judge, Refusal, Review, Ruling, needs};

pub(super) fn group(judge: &mut Judge<'_>, command: &mut GroupCommand) -> Ruling {
    match command {
        GroupCommand::Join(_)
        | GroupCommand::Sync(_)
        | GroupCommand::Heartbeat(_)
        | GroupCommand::Leave(_) => needs(judge, Read, Group(command.group())),
        GroupCommand::Beat(command) => beat(judge, command),
        GroupCommand::StreamsBeat(beat) => {
            judge.require(Read, Group(&beat.group))?;
            let mut topics = beat.topology.iter().flat_map(Topology::topics);
            topics.try_for_each(|topic| judge.require(Describe, Topic(topic)))?;
            Ok(Review::None)
        }
        GroupCommand::ShareBeat(beat) => {
            judge.require(Read, Group(&beat.group))?;
            let mut topics = beat.topics.iter().flatten();
            topics.try_for_each(|topic| judge.require(Describe, Topic(topic)))?;
            Ok(Review::None)
        }
        // The commands for the queues follow, and are audited.
        GroupCommand::AdmitToQueues { group, work } => match work {
            QueueWork::Describe => needs(judge, Describe, Group(group)),
            QueueWork::Start => needs(judge, Read, Group(group)),
            QueueWork::Delete => needs(judge, Delete, Group(group)),
        },
        GroupCommand::Commit(command) => commit(judge, command),
        GroupCommand::FetchCommitted(query) => fetch_committed(judge, query),
        GroupCommand::Describe { group } => {
            judge.require(Describe, Group(group))?;
            Ok(Review::filter(check_described))
        }
        GroupCommand::Delete { group } => {
            judge.require_change(Delete, Group(group), String::new())?;
            Ok(Review::None)
        }
        GroupCommand::DeleteOffsets { group, partitions } => {
            judge.require_change(
                Delete,
                Group(group),
                format!("offsets of {} partitions", partitions.len()),
            )?;
            let refused = Sifted::of(partitions, |(key, partition)| {
                refusal(judge, Read, key, *partition)
            });
            Ok(Review::filter(|_, reply| {
                if let Reply::Group(GroupReply::OffsetsDeleted(Ok(each))) = reply {
                    refused.restore(each);
                }
            }))
        }
    }
}

pub(super) fn coordinator(judge: &mut Judge<'_>, command: &CoordinatorCommand) -> Ruling {
    match command {
        CoordinatorCommand::Find { group } => needs(judge, Describe, Group(group)),
        CoordinatorCommand::FindTransaction { id } => needs(judge, Describe, TransactionalId(id)),
        CoordinatorCommand::ListGroups { .. } => Ok(Review::filter(|judge, reply| {
            if let Reply::Coordinator(CoordinatorReply::Groups(Ok(each))) = reply
                && !judge.permits(Describe, Cluster)
            {
                each.retain(|one| judge.permits(Describe, Group(&one.group)));
            }
        })),
        CoordinatorCommand::ListTransactions { .. } => Ok(Review::filter(|judge, reply| {
            if let Reply::Coordinator(CoordinatorReply::Transactions(Ok(each))) = reply {
                each.retain(|one| judge.permits(Describe, TransactionalId(&one.id)));
            }
        })),
    }
}

fn beat(judge: &mut Judge<'_>, beat: &mut Beat) -> Ruling {
    judge.require(Read, Group(&beat.group))?;
    for topic in beat.topics.iter().flatten() {
        judge.require(Describe, Topic(topic))?;
    }
    beat.principal = Some(Arc::clone(&judge.identity.principal));
    Ok(Review::None)
}

fn commit(judge: &mut Judge<'_>, commit: &mut Commit) -> Ruling {
    if let Some((membership, _)) = &commit.transaction {
        judge.require(Write, TransactionalId(&membership.id))?;
    }
    judge.require(Read, Group(&commit.key.group))?;
    let refused = Sifted::of(&mut commit.offsets, |one| {
        refusal(judge, Read, &one.topic, one.partition)
    });
    if refused.is_empty() {
        return Ok(Review::None);
    }
    // An empty commit would still make the group, and join the transaction.
    if commit.offsets.is_empty() {
        let mut each = Vec::new();
        refused.restore(&mut each);
        debug_assert!(
            each.iter().all(|(.., result)| result.is_err()),
            "the guard never confirms a commit"
        );
        return Err(Refusal::reply(GroupReply::OffsetsCommitted(each)));
    }
    Ok(Review::filter(|_, reply| {
        if let Reply::Group(GroupReply::OffsetsCommitted(each)) = reply {
            refused.restore(each);
        }
    }))
}

fn fetch_committed(judge: &mut Judge<'_>, query: &mut CommittedQuery) -> Ruling {
    judge.require(Describe, Group(&query.group))?;
    let named = query.partitions.as_mut();
    let refused = named.map(|named| {
        Sifted::of(named, |(key, partition)| {
            refusal(judge, Describe, key, *partition)
        })
    });
    Ok(Review::filter(|judge, reply| {
        if let Reply::Group(GroupReply::CommittedOffsets(Ok(each))) = reply {
            match refused {
                Some(refused) => refused.restore(each),
                None => {
                    each.retain(|(key, ..)| judge.name_of(key).is_some_and(|name| judge.sees(name)))
                }
            }
        }
    }))
}

/// A group whose partitions the broker assigns is described only to a caller who may describe all its topics.
fn check_described(judge: &mut Judge<'_>, reply: &mut Reply) {
    let Reply::Group(GroupReply::Described(Ok(view))) = reply else {
        // An error names no topic.
        return;
    };
    let members = view.readers.iter().flat_map(|readers| &readers.members);
    let topics = members.flat_map(|member| {
        let assigned = member.assignment.iter().chain(&member.target);
        assigned.map(|topic| &topic.name).chain(&member.topics)
    });
    let streams = view
        .streams
        .iter()
        .flat_map(|streams| streams.topology.topics());
    let checked = topics
        .map(String::as_str)
        .chain(streams)
        .try_for_each(|topic| judge.require(Describe, Topic(topic)));
    if let Err(denied) = checked {
        *reply = GroupReply::Described(Err(denied.into())).into();
    }
}

/// The answer for a partition, if the caller lacks a right on its topic.
fn refusal<T>(
    judge: &mut Judge<'_>,
    operation: Operation,
    key: &TopicKey,
    partition: PartitionId,
) -> Option<(TopicKey, PartitionId, Result<T, GroupError>)> {
    let error = match judge.name_of(key) {
        Some(name) => judge.require(operation, Topic(name)).err()?.into(),
        None => GroupError::UnknownTopicId,
    };
    Some((key.clone(), partition, Err(error)))
}
