//! `AlterPartitionReassignments` (45).
//!
//! Owns: the translation of targets and their outcomes.
//! Never: sets a throttle; Kafka's tools do that with configs.
//! Invariants: one answer per partition, in the order asked for.
//! Source: docs/design/kafka.md#administration; KIP-455, KIP-860 (1).

use api::access::Operation;
use api::error::MetadataError;
use api::moves::{Move, Reassignment};
use api::{ClusterCommand, ClusterReply, Reply, SessionError};
use model::limits::TOPIC_NAME_BYTES_MAX;

use super::values;
use crate::codec::build;
use crate::codec::message::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use crate::codec::message::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use crate::codec::message::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
};
use crate::error_map;
use crate::frame::Request;
use crate::gather::{self, Call, Refusal, Step};

type Outcome = Result<(), MetadataError>;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    if let Some(denial) = call.denial(Operation::Alter) {
        return call.respond(&refused(denial)).map(Step::Done);
    }
    let body: AlterPartitionReassignmentsRequest = call.decode(request)?;
    let moves = body.topics.iter().flat_map(|topic| {
        let partitions = topic.partitions.iter();
        partitions.filter_map(|wanted| translate(topic, wanted).ok())
    });
    let command = ClusterCommand::Reassign(Box::new(Reassignment {
        moves: moves.collect(),
        throttle: None,
        keeps_factor: !body.allow_replication_factor_change,
    }));
    Ok(gather::ask(call, command, move |call, reply| {
        let response = match reply {
            Reply::Cluster(ClusterReply::Reassigned(Ok(each))) => answered(&body, each),
            Reply::Cluster(ClusterReply::Reassigned(Err(error))) => {
                refused(Refusal::new(error_map::metadata(&error), error.to_string()))
            }
            _ => return Err(call.unexpected()),
        };
        call.respond(&response)
    }))
}

fn translate(
    topic: &ReassignableTopic,
    wanted: &ReassignablePartition,
) -> Result<Move, MetadataError> {
    // A long name is unknown anyway, and would be copied for each partition.
    let partition = values::partition(wanted.partition_index)
        .filter(|_| topic.name.len() <= TOPIC_NAME_BYTES_MAX)
        .ok_or(MetadataError::UnknownTopic)?;
    let broker = |id: &i32| {
        values::broker(*id)
            .ok_or_else(|| MetadataError::InvalidAssignment(format!("there is no broker {id}")))
    };
    let target = wanted.replicas.as_ref();
    Ok(Move {
        topic: values::text(&topic.name),
        partition,
        target: target
            .map(|ids| ids.iter().map(broker).collect())
            .transpose()?,
    })
}

fn answered(
    body: &AlterPartitionReassignmentsRequest,
    each: Vec<Outcome>,
) -> AlterPartitionReassignmentsResponse {
    let mut each = each.into_iter();
    let responses = body.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|wanted| {
            let outcome = translate(topic, wanted)
                .and_then(|_| each.next().unwrap_or(Err(MetadataError::TimedOut)));
            let (error_code, error_message) = values::outcome(&outcome, error_map::metadata);
            build!(ReassignablePartitionResponse {
                partition_index: wanted.partition_index,
                error_code,
                error_message,
            })
        });
        build!(ReassignableTopicResponse {
            name: topic.name.clone(),
            partitions: partitions.collect(),
        })
    });
    build!(AlterPartitionReassignmentsResponse {
        allow_replication_factor_change: body.allow_replication_factor_change,
        responses: responses.collect(),
    })
}

fn refused(refusal: Refusal) -> AlterPartitionReassignmentsResponse {
    build!(AlterPartitionReassignmentsResponse {
        error_code: refusal.code.to_wire(),
        error_message: Some(refusal.message.into()),
    })
}
