//! `AlterReplicaLogDirs` (34).
//!
//! Owns: the answer of a broker with one directory.
//! Never: moves a file.
//! Invariants: one answer per partition, in the order asked for.
//! Source: docs/design/kafka.md#administration; KIP-113.

use api::SessionError;
use api::access::Operation;
use api::metadata::{MetadataView, TopicFilter};
use model::ids::BrokerId;

use super::{described, values};
use crate::codec::build;
use crate::codec::message::alter_replica_log_dirs_request::AlterReplicaLogDirTopic;
use crate::codec::message::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use crate::codec::message::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse};
use crate::error_map::Code;
use crate::frame::Request;
use crate::gather::{Call, Step};

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: AlterReplicaLogDirsRequest = call.decode(request)?;
    let denial = call.denial(Operation::Alter).map(|denial| denial.code);
    let topics = body
        .dirs
        .iter()
        .flat_map(|dir| &dir.topics)
        .filter(|_| denial.is_none());
    let names = topics.map(|topic| values::by_name(&topic.name)).collect();
    Ok(described::ask(
        call,
        TopicFilter::These(names),
        move |call, view| {
            let own = &call.config.log_dir;
            let results = body.dirs.iter().flat_map(|dir| {
                let refusal = (dir.path.as_str() != own).then_some(Code::LogDirNotFound);
                let topics = dir.topics.iter();
                topics
                    .map(|topic| result((&view, call.config.broker), topic, denial.or(refusal)))
                    .collect::<Vec<_>>()
            });
            let results = results.collect();
            call.respond(&build!(AlterReplicaLogDirsResponse { results }))
        },
    ))
}

fn result(
    (view, own): (&MetadataView, BrokerId),
    topic: &AlterReplicaLogDirTopic,
    refusal: Option<Code>,
) -> AlterReplicaLogDirTopicResult {
    let partitions = topic.partitions.iter().map(|index| {
        // A replica of this broker is there already.
        let found = described::partition(view, &topic.name, *index);
        let missing = found.map_or(Some(Code::UnknownTopicOrPartition), |found| {
            (!found.replicas.contains(&own)).then_some(Code::ReplicaNotAvailable)
        });
        let code = refusal.or(missing).unwrap_or(Code::None);
        build!(AlterReplicaLogDirPartitionResult {
            partition_index: *index,
            error_code: code.to_wire(),
        })
    });
    build!(AlterReplicaLogDirTopicResult {
        topic_name: topic.name.clone(),
        partitions: partitions.collect(),
    })
}
