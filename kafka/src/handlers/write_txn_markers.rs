//! `WriteTxnMarkers` (27): how an operator ends a hanging transaction.
//!
//! Owns: the form of request and answer.
//! Never: used between brokers: those have a protocol of their own.
//! Invariants: one result per partition, in order.
//! Source: docs/design/kafka.md#transactions; KIP-664 (abort of hanging transactions), KIP-1228 (2).

use api::error::AppendError;
use api::partition::EndTransaction;
use api::{PartitionCommand, PartitionReply, Reply, SessionError};
use model::batch::Outcome;

use super::values;
use crate::codec::build;
use crate::codec::message::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use crate::codec::message::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{Call, FanOut, Step};

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: WriteTxnMarkersRequest = call.decode(request)?;
    let mut fan = FanOut::new();
    for marker in &body.markers {
        let identity = values::identity(marker.producer_id, marker.producer_epoch);
        let outcome = match marker.transaction_result {
            true => Outcome::Committed,
            false => Outcome::Aborted,
        };
        for topic in &marker.topics {
            for index in &topic.partition_indexes {
                let (Some(producer), Some(partition)) = (identity, values::partition(*index))
                else {
                    fan.known(Code::InvalidRequest);
                    continue;
                };
                let end = EndTransaction {
                    topic: values::by_name(&topic.name),
                    partition,
                    producer,
                    outcome,
                    coordinator_epoch: marker.coordinator_epoch,
                };
                fan.ask(call, PartitionCommand::EndTransaction(end));
            }
        }
    }
    fan.finish(call, unpack_reply, move |call, outcomes| {
        let mut outcomes = outcomes.into_iter();
        let markers = body.markers.into_iter().map(|marker| {
            let topics = marker.topics.into_iter().map(|topic| {
                let results = topic.partition_indexes.iter().zip(outcomes.by_ref());
                let results = results.map(|(index, code)| {
                    build!(WritableTxnMarkerPartitionResult {
                        partition_index: *index,
                        error_code: code.to_wire(),
                    })
                });
                let partitions = results.collect();
                build!(WritableTxnMarkerTopicResult {
                    name: topic.name,
                    partitions,
                })
            });
            let topics = topics.collect();
            build!(WritableTxnMarkerResult {
                producer_id: marker.producer_id,
                topics,
            })
        });
        let markers = markers.collect();
        call.respond(&build!(WriteTxnMarkersResponse { markers }))
    })
}

fn unpack_reply(reply: Reply) -> Option<Code> {
    let Reply::Partition(PartitionReply::TransactionEnded(result)) = reply else {
        return None;
    };
    let code = |error: AppendError| error_map::append(&error);
    Some(result.map_or_else(code, |()| Code::None))
}
