//! `TxnOffsetCommit` (28): offsets that take effect once a transaction is committed.
//!
//! Owns: the shape of the request; each version's error for a commit that the transaction rejects.
//! Never: keeps offsets.
//! Invariants: one result per partition, in order.
//! Source: docs/design/kafka.md#transactions; KIP-98, KIP-320 (2), KIP-447 (3), KIP-890 (4, 5), KIP-1319 (6).

use api::error::{GroupError, TransactionError};
use api::group::{Commit, MemberKey, Position};
use api::transaction::{Enrolment, Membership};
use api::{GroupCommand, SessionError};

use super::offset_commit::{offset, unpack_reply};
use super::values;
use crate::codec::build;
use crate::codec::message::txn_offset_commit_request::TxnOffsetCommitRequestTopic;
use crate::codec::message::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use crate::codec::message::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{self, Call, Refusal, Response, Step};

/// First version whose clients know that a transaction has to be aborted.
const FIRST_WITH_ABORTABLE: i16 = 4;
/// First version in which the group is added to the transaction with its first offset.
const FIRST_IMPLICIT: i16 = 5;
/// First version that names topics by id and an unknown group as such.
const FIRST_BY_ID: i16 = 6;

type Outcome = Result<Result<(), GroupError>, Refusal>;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let mut body: TxnOffsetCommitRequest = call.decode(request)?;
    let mut refused = Vec::new();
    let mut offsets = Vec::new();
    let identity = values::identity(body.producer_id, body.producer_epoch);
    for topic in &body.topics {
        for partition in &topic.partitions {
            let key = match call.version() >= FIRST_BY_ID {
                true => values::by_id(topic.topic_id),
                false => values::by_name(&topic.name),
            };
            let position = Position {
                offset: partition.committed_offset,
                leader_epoch: partition.committed_leader_epoch,
            };
            let at = (partition.partition_index, position);
            let offset =
                offset(key, at, partition.committed_metadata.as_ref()).and_then(|offset| {
                    match identity {
                        Some(_) => Ok(offset),
                        None => Err(Refusal::new(
                            error_map::transaction(TransactionError::OtherProducer),
                            "no producer id",
                        )),
                    }
                });
            refused.push(offset.as_ref().err().cloned());
            offsets.extend(offset);
        }
    }
    let key = MemberKey {
        group: values::text(&body.group_id),
        generation: values::generation(body.generation_id_or_member_epoch),
        member: values::text(&body.member_id),
        instance: values::optional_text(body.group_instance_id.as_ref()),
    };
    let membership = Membership {
        id: values::text(&body.transactional_id),
        enrolment: match call.version() >= FIRST_IMPLICIT {
            true => Enrolment::Implicit,
            false => Enrolment::Explicit,
        },
    };
    let command = (!offsets.is_empty()).then(|| {
        GroupCommand::Commit(Commit {
            key,
            offsets,
            transaction: identity.map(|producer| (membership, producer)),
        })
    });
    let topics = std::mem::take(&mut body.topics);
    gather::ask_rest(
        call,
        refused,
        command,
        unpack_reply,
        move |call, outcomes| respond(call, topics, outcomes),
    )
}

fn respond(
    call: &mut Call<'_>,
    topics: Vec<TxnOffsetCommitRequestTopic>,
    outcomes: Vec<Outcome>,
) -> Result<Response, SessionError> {
    let version = call.version();
    let mut outcomes = outcomes.into_iter();
    let topics = topics.into_iter().map(|topic| {
        let entries = topic.partitions.iter().zip(outcomes.by_ref());
        let entries = entries.map(|(partition, outcome)| {
            build!(TxnOffsetCommitResponsePartition {
                partition_index: partition.partition_index,
                error_code: code(outcome, version).to_wire(),
            })
        });
        let partitions = entries.collect();
        build!(TxnOffsetCommitResponseTopic {
            name: topic.name,
            topic_id: topic.topic_id,
            partitions,
        })
    });
    let topics = topics.collect();
    call.respond(&build!(TxnOffsetCommitResponse { topics }))
}

fn code(outcome: Outcome, version: i16) -> Code {
    match outcome {
        Ok(Ok(())) => Code::None,
        // Older producers know neither code.  spec: KIP-1319
        Ok(Err(GroupError::NotFound | GroupError::StaleEpoch)) if version < FIRST_BY_ID => {
            Code::IllegalGeneration
        }
        Ok(Err(error)) => match error_map::group(error) {
            Code::TransactionAbortable if version < FIRST_WITH_ABORTABLE => Code::InvalidTxnState,
            code => code,
        },
        Err(refusal) => refusal.code,
    }
}
