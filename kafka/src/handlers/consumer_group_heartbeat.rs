//! `ConsumerGroupHeartbeat` (68): the only membership request of the consumer protocol.
//!
//! Owns: the required fields in each situation, and the sentinel epochs.
//! Never: keeps a member.
//! Invariants: a null field or assignment means unchanged.
//! Source: docs/design/kafka.md#newer-protocols; KIP-848 (0), KIP-1082 (1).

use std::collections::BTreeSet;

use api::group::consumer::{Beat, Beaten, Wish};
use api::{GroupCommand, GroupReply, Reply, SessionError};
use model::ids::{TopicId, TopicPartition};

use super::values;
use crate::codec::message::consumer_group_heartbeat_request::TopicPartitions as Owned;
use crate::codec::message::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use crate::codec::message::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use crate::codec::{StrBytes, build};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{self, Call, Response, Step};

/// First version whose clients choose the member id.
const FIRST_WITH_OWN_ID: i16 = 1;
/// Epoch of a member that joins.
pub(super) const JOINS: i32 = 0;
/// Epoch of a member that leaves.
pub(super) const LEAVES: i32 = -1;
/// Epoch of a static member that leaves temporarily.
pub(super) const PAUSES: i32 = -2;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let client_id = request.client_id().into_owned();
    let body: ConsumerGroupHeartbeatRequest = call.decode(request)?;
    if let Err(why) = check(&body, call.version()) {
        return refuse(call, Code::InvalidRequest, why).map(Step::Done);
    }
    let epoch = body.member_epoch;
    let beat = beat(call, body, client_id);
    let command = GroupCommand::Beat(Box::new(beat));
    Ok(gather::ask(call, command, move |call, reply| {
        let Reply::Group(GroupReply::Beaten(result)) = reply else {
            return Err(call.unexpected());
        };
        match result {
            Ok(beaten) => call.respond(&answer(beaten, epoch)),
            Err(error) => refuse(call, error_map::group(error), &error.to_string()),
        }
    }))
}

/// Checks that the required fields are present.
///
/// # Errors
/// A message that names the missing field.
fn check(body: &ConsumerGroupHeartbeatRequest, version: i16) -> Result<(), &'static str> {
    let is_empty = |text: &Option<StrBytes>| text.as_ref().is_some_and(|text| text.is_empty());
    let epoch = body.member_epoch;
    let needs_id = version >= FIRST_WITH_OWN_ID || epoch > JOINS || epoch == LEAVES;
    let is_joining = epoch == JOINS;
    let rules = [
        (
            needs_id && body.member_id.is_empty(),
            "the member id is empty",
        ),
        (body.group_id.is_empty(), "the group id is empty"),
        (is_empty(&body.instance_id), "the instance id is empty"),
        (is_empty(&body.rack_id), "the rack id is empty"),
        (epoch < PAUSES, "there is no such member epoch"),
        (
            epoch == PAUSES && body.instance_id.is_none(),
            "only a member with an instance id may leave for a while",
        ),
        (
            is_joining && body.rebalance_timeout_ms == -1,
            "a member that joins must name its rebalance timeout",
        ),
        (
            is_joining
                && body
                    .topic_partitions
                    .as_ref()
                    .is_none_or(|owned| !owned.is_empty()),
            "a member that joins must own no partition, and say so",
        ),
        (
            is_joining
                && body.subscribed_topic_names.is_none()
                && body.subscribed_topic_regex.is_none(),
            "a member that joins must name topics or a regular expression",
        ),
    ];
    match rules.into_iter().find(|(is_broken, _)| *is_broken) {
        Some((_, why)) => Err(why),
        None => Ok(()),
    }
}

/// The membership change that a member epoch encodes.
pub(super) fn wish(epoch: i32) -> Wish {
    match (epoch, values::generation(epoch)) {
        (JOINS, _) => Wish::Join,
        (PAUSES, _) => Wish::Pause,
        (_, Some(epoch)) => Wish::Stay(epoch),
        (_, None) => Wish::Leave,
    }
}

fn beat(call: &Call<'_>, body: ConsumerGroupHeartbeatRequest, client_id: String) -> Beat {
    let topics = body.subscribed_topic_names.as_ref();
    Beat {
        wish: wish(body.member_epoch),
        principal: None,
        group: values::text(&body.group_id),
        member: values::text(&body.member_id),
        instance: values::optional_text(body.instance_id.as_ref()),
        rack: values::optional_text(body.rack_id.as_ref()),
        client_id,
        // As Java prints an address, which tools show.
        client_host: format!("/{}", call.context.peer.ip()),
        rebalance_timeout_ms: u32::try_from(body.rebalance_timeout_ms).ok(),
        topics: topics.map(|topics| topics.iter().map(values::text).collect()),
        pattern: values::optional_text(body.subscribed_topic_regex.as_ref()),
        assignor: values::optional_text(body.server_assignor.as_ref()),
        owned: body.topic_partitions.map(owned),
    }
}

// A negative index is a partition that no topic has.
fn owned(topics: Vec<Owned>) -> BTreeSet<TopicPartition> {
    let places = topics.into_iter().flat_map(|one| {
        let topic = TopicId::from_bytes(one.topic_id.to_bytes());
        let partitions = one.partitions.into_iter().filter_map(values::partition);
        partitions.map(move |partition| TopicPartition { topic, partition })
    });
    places.collect()
}

fn answer(beaten: Beaten, epoch: i32) -> ConsumerGroupHeartbeatResponse {
    let assignment = beaten.assignment.map(|partitions| {
        let mut topics: Vec<TopicPartitions> = Vec::new();
        for place in partitions {
            let topic_id = values::wire_id(place.topic);
            let partition = values::wire_partition(place.partition);
            match topics.last_mut() {
                Some(last) if last.topic_id == topic_id => last.partitions.push(partition),
                _ => topics.push(build!(TopicPartitions {
                    topic_id,
                    partitions: vec![partition],
                })),
            }
        }
        build!(Assignment {
            topic_partitions: topics
        })
    });
    build!(ConsumerGroupHeartbeatResponse {
        member_id: Some(StrBytes::from(beaten.member)),
        // A leaving member gets its own epoch back.
        member_epoch: match epoch {
            LEAVES | PAUSES => epoch,
            _ => values::wire_generation(beaten.epoch),
        },
        heartbeat_interval_ms: match epoch {
            LEAVES | PAUSES => 0,
            _ => i32::try_from(beaten.interval_ms).unwrap_or(i32::MAX),
        },
        assignment,
    })
}

fn refuse(call: &mut Call<'_>, code: Code, why: &str) -> Result<Response, SessionError> {
    call.respond(&build!(ConsumerGroupHeartbeatResponse {
        error_code: code.to_wire(),
        error_message: Some(StrBytes::from(why.to_owned())),
    }))
}
