//! `AddPartitionsToTxn` (24): partitions of a transaction, named before they are written to.
//!
//! Owns: each partition's error when one of them does not exist.
//! Never: keeps a transaction; its coordinator does.
//! Invariants: all partitions get in, or none.
//! Source: docs/design/kafka.md#transactions; KIP-98, KIP-360 (2).

use api::error::TransactionError;
use api::transaction::{Add, NamedPartition};
use api::{Reply, SessionError, TransactionCommand, TransactionReply};

use super::values;
use crate::codec::build;
use crate::codec::message::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use crate::codec::message::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
};
use crate::codec::message::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{self, Call, Response, Step};

/// First version with an error code for a fenced producer.
const FIRST_WITH_FENCED: i16 = 2;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: AddPartitionsToTxnRequest = call.decode(request)?;
    let topics = body.v3_and_below_topics;
    let identity = values::identity(
        body.v3_and_below_producer_id,
        body.v3_and_below_producer_epoch,
    );
    let Some(producer) = identity else {
        let code = error_map::transaction(TransactionError::OtherProducer);
        return respond(call, topics, |_| code).map(Step::Done);
    };
    let command = TransactionCommand::Add(Add {
        id: values::text(&body.v3_and_below_transactional_id),
        producer,
        partitions: topics.iter().flat_map(partitions).collect(),
    });
    Ok(gather::ask(call, command, move |call, reply| {
        let is_new = call.version() >= FIRST_WITH_FENCED;
        match reply {
            Reply::Transaction(TransactionReply::Done(result)) => {
                let code = result.map_or_else(error_map::transaction, |()| Code::None);
                let code = if is_new { code } else { code.without_fenced() };
                respond(call, topics, |_| code)
            }
            Reply::Transaction(TransactionReply::Missing(mut missing)) => {
                missing.sort_unstable();
                respond(call, topics, |partition| {
                    match missing.binary_search(partition).is_ok() {
                        true => Code::UnknownTopicOrPartition,
                        false => Code::OperationNotAttempted,
                    }
                })
            }
            Reply::Transaction(TransactionReply::Forbidden(forbidden)) => {
                respond(call, topics, |(topic, _)| match forbidden.contains(topic) {
                    true => Code::TopicAuthorizationFailed,
                    false => Code::OperationNotAttempted,
                })
            }
            _ => Err(call.unexpected()),
        }
    }))
}

// A negative index names no partition that could exist.
fn partitions(topic: &AddPartitionsToTxnTopic) -> impl Iterator<Item = NamedPartition> {
    let indexes = topic.partitions.iter();
    indexes.map(|index| values::named_partition(&topic.name, *index))
}

fn respond(
    call: &mut Call<'_>,
    topics: Vec<AddPartitionsToTxnTopic>,
    code: impl Fn(&NamedPartition) -> Code,
) -> Result<Response, SessionError> {
    let results = topics.into_iter().map(|topic| {
        let results = partitions(&topic).zip(&topic.partitions);
        let results = results.map(|(partition, index)| {
            build!(AddPartitionsToTxnPartitionResult {
                partition_index: *index,
                partition_error_code: code(&partition).to_wire(),
            })
        });
        let results_by_partition = results.collect();
        build!(AddPartitionsToTxnTopicResult {
            name: topic.name,
            results_by_partition,
        })
    });
    let results_by_topic_v3_and_below = results.collect();
    call.respond(&build!(AddPartitionsToTxnResponse {
        results_by_topic_v3_and_below
    }))
}
