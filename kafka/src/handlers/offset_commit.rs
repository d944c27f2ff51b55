//! `OffsetCommit` (8).
//!
//! Owns: names or ids per version; elements that cannot be committed.
//! Never: keeps offsets.
//! Invariants: one result per partition, in order; offset, leader epoch and metadata pass unchanged.
//! Source: docs/design/kafka.md#classic-groups; KIP-211 (5), KIP-320 (6), KIP-345 (7), KIP-848 (9), KIP-516 (10).

use api::error::GroupError;
use api::group::{Commit, MemberKey, OffsetToCommit, Position};
use api::metadata::TopicKey;
use api::{GroupCommand, GroupReply, Reply, SessionError};

use super::values;
use crate::codec::message::offset_commit_request::OffsetCommitRequestTopic;
use crate::codec::message::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use crate::codec::message::{OffsetCommitRequest, OffsetCommitResponse};
use crate::codec::{StrBytes, build};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{self, Call, Refusal, Response, Step};

/// First version that names topics by id.
const FIRST_BY_ID: i16 = 10;
/// First version in which an unknown group is named as such.
const FIRST_WITH_NOT_FOUND: i16 = 9;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let mut body: OffsetCommitRequest = call.decode(request)?;
    body.topics.retain(|topic| !topic.partitions.is_empty());
    let mut refused = Vec::new();
    let mut offsets = Vec::new();
    for topic in &body.topics {
        for partition in &topic.partitions {
            let position = Position {
                offset: partition.committed_offset,
                leader_epoch: partition.committed_leader_epoch,
            };
            let offset = offset(
                topic_key(topic, call.version()),
                (partition.partition_index, position),
                partition.committed_metadata.as_ref(),
            );
            refused.push(offset.as_ref().err().cloned());
            offsets.extend(offset);
        }
    }
    let command = (!offsets.is_empty()).then(|| {
        GroupCommand::Commit(Commit {
            key: member(&body),
            offsets,
            transaction: None,
        })
    });
    gather::ask_rest(
        call,
        refused,
        command,
        unpack_reply,
        move |call, outcomes| respond(call, body, outcomes),
    )
}

fn member(body: &OffsetCommitRequest) -> MemberKey {
    MemberKey {
        group: values::text(&body.group_id),
        generation: values::generation(body.generation_id_or_member_epoch),
        member: values::text(&body.member_id),
        instance: values::optional_text(body.group_instance_id.as_ref()),
    }
}

fn topic_key(topic: &OffsetCommitRequestTopic, version: i16) -> TopicKey {
    if version >= FIRST_BY_ID {
        values::by_id(topic.topic_id)
    } else {
        values::by_name(&topic.name)
    }
}

/// One partition's commit, transactional or not.
pub(super) fn offset(
    topic: TopicKey,
    (index, position): (i32, Position),
    metadata: Option<&StrBytes>,
) -> Result<OffsetToCommit, Refusal> {
    let Some(partition) = values::partition(index) else {
        return Err(Refusal::new(
            Code::UnknownTopicOrPartition,
            "negative partition index",
        ));
    };
    Ok(OffsetToCommit {
        topic,
        partition,
        position,
        metadata: values::optional_text(metadata).unwrap_or_default(),
    })
}

pub(super) fn unpack_reply(reply: Reply) -> Option<Vec<Result<(), GroupError>>> {
    let Reply::Group(GroupReply::OffsetsCommitted(results)) = reply else {
        return None;
    };
    Some(results.into_iter().map(|(_, _, result)| result).collect())
}

type Outcome = Result<Result<(), GroupError>, Refusal>;

fn respond(
    call: &mut Call<'_>,
    body: OffsetCommitRequest,
    outcomes: Vec<Outcome>,
) -> Result<Response, SessionError> {
    let version = call.version();
    let mut outcomes = outcomes.into_iter();
    let topics = body.topics.into_iter().map(|topic| {
        let entries = topic.partitions.iter().zip(outcomes.by_ref());
        let entries = entries.map(|(partition, outcome)| {
            build!(OffsetCommitResponsePartition {
                partition_index: partition.partition_index,
                error_code: code(outcome, version).to_wire(),
            })
        });
        let partitions = entries.collect();
        build!(OffsetCommitResponseTopic {
            name: topic.name,
            topic_id: topic.topic_id,
            partitions,
        })
    });
    let topics = topics.collect();
    call.respond(&build!(OffsetCommitResponse { topics }))
}

fn code(outcome: Outcome, version: i16) -> Code {
    match outcome {
        Ok(Ok(())) => Code::None,
        Ok(Err(GroupError::NotFound)) if version < FIRST_WITH_NOT_FOUND => Code::IllegalGeneration,
        Ok(Err(error)) => error_map::group(error),
        Err(refusal) => refusal.code,
    }
}
