//! `OffsetForLeaderEpoch` (23): where a leader epoch ended.
//!
//! Owns: -1 for an epoch that is not known, and for a negative one.
//! Never: knows epochs.
//! Invariants: one result per partition, in order.
//! Source: docs/design/kafka.md#leader-epochs; KIP-101, KIP-279, KIP-320 (2).

use api::partition::EpochEnd;
use api::{PartitionCommand, PartitionReply, Reply, SessionError};
use model::offset::{LeaderEpoch, Offset};

use super::values;
use crate::codec::message::offset_for_leader_epoch_request::OffsetForLeaderPartition;
use crate::codec::message::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderTopicResult,
};
use crate::codec::message::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};
use crate::codec::{StrBytes, build};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{Call, FanOut, Step};

type Outcome = Result<Option<(LeaderEpoch, Offset)>, Code>;

/// One partition of the pending response.
struct Place {
    index: i32,
    // Whether the requested epoch is non-negative.
    is_known: bool,
}

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: OffsetForLeaderEpochRequest = call.decode(request)?;
    let mut fan = FanOut::new();
    let mut shape: Vec<(StrBytes, Vec<Place>)> = Vec::with_capacity(body.topics.len());
    for topic in &body.topics {
        for partition in &topic.partitions {
            match plan(&topic.topic, partition) {
                Ok(lookup) => fan.ask(call, PartitionCommand::EpochEnd(lookup)),
                Err(code) => fan.known(Err(code)),
            }
        }
        let places = topic.partitions.iter().map(|partition| Place {
            index: partition.partition,
            is_known: partition.leader_epoch >= 0,
        });
        shape.push((topic.topic.clone(), places.collect()));
    }
    fan.finish(call, unpack_reply, move |call, outcomes| {
        let mut outcomes = outcomes.into_iter();
        let topics = shape.into_iter().map(|(name, places)| {
            let entries = places.into_iter().zip(outcomes.by_ref());
            build!(OffsetForLeaderTopicResult {
                topic: name,
                partitions: entries
                    .map(|(place, outcome)| entry(&place, outcome))
                    .collect(),
            })
        });
        let topics = topics.collect();
        call.respond(&build!(OffsetForLeaderEpochResponse { topics }))
    })
}

// Of a negative epoch nothing is known; the partition is asked all the same, for its errors.
fn plan(topic: &StrBytes, partition: &OffsetForLeaderPartition) -> Result<EpochEnd, Code> {
    let index = values::partition(partition.partition).ok_or(Code::UnknownTopicOrPartition)?;
    Ok(EpochEnd {
        topic: values::by_name(topic),
        partition: index,
        current_epoch: values::fencing_epoch(partition.current_leader_epoch)?,
        epoch: LeaderEpoch::from_wire(partition.leader_epoch).unwrap_or(LeaderEpoch::ZERO),
    })
}

fn unpack_reply(reply: Reply) -> Option<Outcome> {
    let Reply::Partition(PartitionReply::EpochEnd(result)) = reply else {
        return None;
    };
    Some(result.map_err(|error| error_map::read(&error)))
}

fn entry(place: &Place, outcome: Outcome) -> EpochEndOffset {
    let (code, found) = match outcome {
        Ok(found) => (Code::None, found.filter(|_| place.is_known)),
        Err(code) => (code, None),
    };
    build!(EpochEndOffset {
        error_code: code.to_wire(),
        partition: place.index,
        leader_epoch: values::wire_epoch(found.map(|(epoch, _)| epoch)),
        end_offset: values::wire_offset(found.map(|(_, end)| end)),
    })
}
