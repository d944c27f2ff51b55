//! `AlterPartitionReassignments` (45).
//!
//! Owns: which replicas a partition may have.
//! Never: moves data.
//! Invariants: one answer per partition, in the order asked for.
//! Source: docs/design/kafka.md#administration; KIP-455, KIP-860 (1).

use std::collections::BTreeSet;

use api::SessionError;
use api::access::Operation;
use api::metadata::{MetadataView, TopicFilter};

use super::{described, values};
use crate::codec::message::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use crate::codec::message::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use crate::codec::message::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
};
use crate::codec::{StrBytes, build};
use crate::error_map::Code;
use crate::frame::Request;
use crate::gather::{Call, Refusal, Step};

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    if let Some(denial) = call.denial(Operation::Alter) {
        let response = build!(AlterPartitionReassignmentsResponse {
            error_code: denial.code.to_wire(),
            error_message: Some(denial.message.into()),
        });
        return call.respond(&response).map(Step::Done);
    }
    let body: AlterPartitionReassignmentsRequest = call.decode(request)?;
    let names = body.topics.iter().map(|topic| values::by_name(&topic.name));
    let topics = TopicFilter::These(names.collect());
    Ok(described::ask(call, topics, move |call, view| {
        let responses = body.topics.iter().map(|topic| topic_response(&view, topic));
        call.respond(&build!(AlterPartitionReassignmentsResponse {
            allow_replication_factor_change: body.allow_replication_factor_change,
            responses: responses.collect(),
        }))
    }))
}

fn topic_response(view: &MetadataView, topic: &ReassignableTopic) -> ReassignableTopicResponse {
    let partitions = topic.partitions.iter().map(|wanted| {
        let refusal = judge(view, &topic.name, wanted).err();
        let code = refusal.as_ref().map_or(Code::None, |refusal| refusal.code);
        build!(ReassignablePartitionResponse {
            partition_index: wanted.partition_index,
            error_code: code.to_wire(),
            error_message: refusal.map(|refusal| StrBytes::from(refusal.message)),
        })
    });
    build!(ReassignableTopicResponse {
        name: topic.name.clone(),
        partitions: partitions.collect(),
    })
}

fn judge(view: &MetadataView, topic: &str, wanted: &ReassignablePartition) -> Result<(), Refusal> {
    let present = described::partition(view, topic, wanted.partition_index);
    let present = present
        .ok_or_else(|| Refusal::new(Code::UnknownTopicOrPartition, "there is no such partition"))?;
    let bad = |message: String| Refusal::new(Code::InvalidReplicaAssignment, message);
    let Some(replicas) = &wanted.replicas else {
        let message = "no replica of this partition is on its way";
        return Err(Refusal::new(Code::NoReassignmentInProgress, message));
    };
    let distinct: BTreeSet<i32> = replicas.iter().copied().collect();
    if replicas.is_empty() || distinct.len() < replicas.len() {
        return Err(bad(
            "a partition has one replica at least, and each on another broker".to_owned(),
        ));
    }
    let is_known = |id: &i32| {
        view.brokers
            .iter()
            .chain(&view.fenced)
            .any(|broker| values::wire_broker(broker.id) == *id)
    };
    if let Some(stranger) = replicas.iter().find(|id| !is_known(id)) {
        return Err(bad(format!("there is no broker {stranger}")));
    }
    let own = present.replicas.iter().map(|id| values::wire_broker(*id));
    match own.eq(replicas.iter().copied()) {
        true => Ok(()),
        false => Err(bad("this broker moves no replicas yet".to_owned())),
    }
}
