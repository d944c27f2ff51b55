//! `DescribeProducers` (61): the recent producers of a partition.
//!
//! Owns: the form of a producer's state on the wire.
//! Never: keeps producers: each partition does.
//! Invariants: one answer per partition, in the order asked for.
//! Source: docs/design/kafka.md#administration; KIP-664.

use api::error::PartitionError;
use api::metadata::check_topic_name;
use api::partition::ActiveProducer;
use api::{PartitionCommand, PartitionReply, Reply, SessionError};

use super::values;
use crate::codec::build;
use crate::codec::message::describe_producers_response::{
    PartitionResponse, ProducerState, TopicResponse,
};
use crate::codec::message::{DescribeProducersRequest, DescribeProducersResponse};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{Call, FanOut, Step};

type Outcome = Result<Vec<ActiveProducer>, Code>;

/// The encoding of an absent number.
const NONE: i32 = -1;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: DescribeProducersRequest = call.decode(request)?;
    let mut fan = FanOut::new();
    for topic in &body.topics {
        let is_legal = check_topic_name(&values::text(&topic.name)).is_ok();
        for index in &topic.partition_indexes {
            match values::partition(*index) {
                _ if !is_legal => fan.known(Err(Code::InvalidTopicException)),
                Some(partition) => fan.ask(
                    call,
                    PartitionCommand::Producers {
                        topic: values::by_name(&topic.name),
                        partition,
                    },
                ),
                None => fan.known(Err(Code::UnknownTopicOrPartition)),
            }
        }
    }
    fan.finish(call, unpack_reply, move |call, outcomes| {
        let mut outcomes = outcomes.into_iter();
        let topics = body.topics.into_iter().map(|topic| {
            let asked = topic.partition_indexes.iter().zip(outcomes.by_ref());
            build!(TopicResponse {
                partitions: asked
                    .map(|(index, outcome)| entry(*index, outcome))
                    .collect(),
                name: topic.name,
            })
        });
        let topics = topics.collect();
        call.respond(&build!(DescribeProducersResponse { topics }))
    })
}

fn unpack_reply(reply: Reply) -> Option<Outcome> {
    let Reply::Partition(PartitionReply::Producers(result)) = reply else {
        return None;
    };
    let code = |error: PartitionError| error_map::read(&error.into());
    Some(result.map_err(code))
}

fn entry(partition_index: i32, outcome: Outcome) -> PartitionResponse {
    let (code, producers) = match outcome {
        Ok(producers) => (Code::None, producers),
        Err(code) => (code, Vec::new()),
    };
    let producers = producers.into_iter().map(|producer| {
        let sequence = producer
            .last_sequence
            .and_then(|last| i32::try_from(last).ok());
        build!(ProducerState {
            producer_id: i64::try_from(producer.id.get()).unwrap_or(i64::MAX),
            producer_epoch: i32::from(producer.epoch.get()),
            last_sequence: sequence.unwrap_or(NONE),
            last_timestamp: producer.last_used_ms,
            coordinator_epoch: producer.coordinator_epoch.unwrap_or(NONE),
            current_txn_start_offset: values::wire_offset(producer.transaction),
        })
    });
    build!(PartitionResponse {
        partition_index,
        error_code: code.to_wire(),
        active_producers: producers.collect(),
    })
}
