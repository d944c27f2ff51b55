//! `ListPartitionReassignments` (46).
//!
//! Owns: the running moves in Kafka's terms.
//! Never: checks that the named partitions exist; neither does Kafka.
//! Invariants: a new replica counts as being added until the move ends, also if it is in sync.
//! Source: docs/design/kafka.md#administration; KIP-455.

use std::collections::BTreeSet;

use api::access::Operation;
use api::moves::Moving;
use api::{ClusterCommand, ClusterReply, Reply, SessionError};
use model::ids::BrokerId;

use super::values;
use crate::codec::message::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use crate::codec::message::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};
use crate::codec::{StrBytes, build};
use crate::error_map;
use crate::frame::Request;
use crate::gather::{self, Call, Refusal, Step};

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    if let Some(denial) = call.denial(Operation::Describe) {
        return call.respond(&refused(denial)).map(Step::Done);
    }
    let body: ListPartitionReassignmentsRequest = call.decode(request)?;
    Ok(gather::ask(
        call,
        ClusterCommand::Moves,
        move |call, reply| {
            let response = match reply {
                Reply::Cluster(ClusterReply::Moves(Ok(moves))) => listed(&body, moves),
                Reply::Cluster(ClusterReply::Moves(Err(error))) => {
                    refused(Refusal::new(error_map::metadata(&error), error.to_string()))
                }
                _ => return Err(call.unexpected()),
            };
            call.respond(&response)
        },
    ))
}

fn listed(
    body: &ListPartitionReassignmentsRequest,
    mut moves: Vec<Moving>,
) -> ListPartitionReassignmentsResponse {
    if let Some(topics) = &body.topics {
        let wanted = topics.iter().flat_map(|topic| {
            let indexes = topic.partition_indexes.iter();
            indexes.map(|index| (*index, topic.name.as_str()))
        });
        let wanted: BTreeSet<(i32, &str)> = wanted.collect();
        moves.retain(|one| wanted.contains(&(values::wire_partition(one.partition), &one.topic)));
    }
    let topics = moves.chunk_by(|one, next| one.topic == next.topic);
    let topics = topics.filter_map(|moves| {
        Some(build!(OngoingTopicReassignment {
            name: StrBytes::from(moves.first()?.topic.clone()),
            partitions: moves.iter().map(ongoing).collect(),
        }))
    });
    build!(ListPartitionReassignmentsResponse {
        topics: topics.collect()
    })
}

fn ongoing(one: &Moving) -> OngoingPartitionReassignment {
    let wire = |id: &BrokerId| values::wire_broker(*id);
    let replicas = one.target.iter().chain(&one.removing);
    let adding = one.target.iter().filter(|id| !one.original.contains(id));
    build!(OngoingPartitionReassignment {
        partition_index: values::wire_partition(one.partition),
        replicas: replicas.map(wire).collect(),
        adding_replicas: adding.map(wire).collect(),
        removing_replicas: one.removing.iter().map(wire).collect(),
    })
}

fn refused(refusal: Refusal) -> ListPartitionReassignmentsResponse {
    build!(ListPartitionReassignmentsResponse {
        error_code: refusal.code.to_wire(),
        error_message: Some(refusal.message.into()),
    })
}
