//! `ElectLeaders` (43).
//!
//! Owns: the codes of preferred elections; the refusal of unclean ones.
//! Never: elects uncleanly, which needs the operator to accept a plan of the loss.
//! Invariants: a request for all partitions is answered with those that needed an election.
//! Source: docs/design/kafka.md#administration; KIP-183, KIP-460.

use std::collections::BTreeMap;

use api::access::Operation;
use api::metadata::{MetadataView, PartitionView, TopicFilter, TopicKey};
use api::replication::{Elected, ElectionError};
use api::{ClusterCommand, ClusterReply, Reply, SessionError};

use super::{described, values};
use crate::codec::message::elect_leaders_request::TopicPartitions;
use crate::codec::message::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use crate::codec::message::{ElectLeadersRequest, ElectLeadersResponse};
use crate::codec::{StrBytes, build};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{self, Call, Refusal, Step};

/// The first of the replicas; the other kind takes any.
const PREFERRED: i8 = 0;
const UNCLEAN: i8 = 1;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: ElectLeadersRequest = call.decode(request)?;
    if let Some(denial) = call.denial(Operation::Alter) {
        return call
            .respond(&refused(body, &denial, call.version()))
            .map(Step::Done);
    }
    let none = match body.election_type {
        PREFERRED => return Ok(prefer(call, body)),
        UNCLEAN => Code::EligibleLeadersNotAvailable,
        _ => {
            let error_code = Code::InvalidRequest.to_wire();
            let response = call.respond(&build!(ElectLeadersResponse { error_code }));
            return response.map(Step::Done);
        }
    };
    let Some(wanted) = body.topic_partitions else {
        return Ok(described::ask(call, TopicFilter::All, move |call, view| {
            let results = without_leader(&view, none);
            call.respond(&results)
        }));
    };
    let names = wanted.iter().map(|topic| values::by_name(&topic.topic));
    let names: Vec<TopicKey> = names.collect();
    Ok(described::ask(
        call,
        TopicFilter::These(names),
        move |call, view| {
            let results = wanted.iter().map(|topic| named(&view, topic, none));
            let replica_election_results = results.collect();
            call.respond(&build!(ElectLeadersResponse {
                replica_election_results
            }))
        },
    ))
}

fn prefer(call: &mut Call<'_>, body: ElectLeadersRequest) -> Step {
    let wanted = body.topic_partitions.as_ref().map(|topics| {
        let each = topics.iter().flat_map(|topic| {
            // A long name is unknown anyway, and would be copied for each partition.
            let indexes = topic
                .partitions
                .iter()
                .filter(|_| topic.topic.len() <= model::limits::TOPIC_NAME_BYTES_MAX);
            indexes
                .filter_map(|index| Some((values::text(&topic.topic), values::partition(*index)?)))
        });
        each.collect()
    });
    gather::ask(call, ClusterCommand::Elect(wanted), move |call, reply| {
        let response = match reply {
            Reply::Cluster(ClusterReply::Elected(Ok(each))) => elected(body, each),
            Reply::Cluster(ClusterReply::Elected(Err(error))) => refused(
                body,
                &Refusal::new(error_map::metadata(&error), error.to_string()),
                call.version(),
            ),
            _ => return Err(call.unexpected()),
        };
        call.respond(&response)
    })
}

fn elected(body: ElectLeadersRequest, each: Vec<Elected>) -> ElectLeadersResponse {
    let mut codes = BTreeMap::<String, BTreeMap<i32, Code>>::new();
    for one in each {
        let code = match one.result {
            Ok(_) => Code::None,
            Err(ElectionError::UnknownPartition) => Code::UnknownTopicOrPartition,
            Err(ElectionError::NotNeeded(_)) => Code::ElectionNotNeeded,
            Err(ElectionError::Metadata(error)) => error_map::metadata(&error),
            Err(
                ElectionError::PreferredUnavailable(_)
                | ElectionError::NoReplica
                | ElectionError::OtherPlan,
            ) => Code::PreferredLeaderNotAvailable,
        };
        codes
            .entry(one.topic)
            .or_default()
            .entry(values::wire_partition(one.partition))
            .or_insert(code);
    }
    let wanted: Vec<(StrBytes, Vec<i32>)> = match body.topic_partitions {
        Some(topics) => topics
            .into_iter()
            .map(|one| (one.topic, one.partitions))
            .collect(),
        None => codes
            .iter()
            .map(|(name, codes)| (name.clone().into(), codes.keys().copied().collect()))
            .collect(),
    };
    let results = wanted.into_iter().map(|(topic, indexes)| {
        let known = codes.get(topic.as_str());
        let code = |index| known?.get(&index).copied();
        let results = indexes
            .into_iter()
            .map(|index| result(index, code(index).unwrap_or(Code::UnknownTopicOrPartition)));
        build!(ReplicaElectionResult {
            partition_result: results.collect(),
            topic
        })
    });
    build!(ElectLeadersResponse {
        replica_election_results: results.collect()
    })
}

fn refused(body: ElectLeadersRequest, denial: &Refusal, version: i16) -> ElectLeadersResponse {
    let results = body.topic_partitions.into_iter().flatten().map(|wanted| {
        let results = wanted
            .partitions
            .iter()
            .map(|index| result(*index, denial.code));
        build!(ReplicaElectionResult {
            partition_result: results.collect(),
            topic: wanted.topic
        })
    });
    // Version 0 has no error of the whole request.
    let code = if version > 0 { denial.code } else { Code::None };
    build!(ElectLeadersResponse {
        error_code: code.to_wire(),
        replica_election_results: results.collect()
    })
}

fn named(view: &MetadataView, wanted: &TopicPartitions, none: Code) -> ReplicaElectionResult {
    let results = wanted.partitions.iter().map(|index| {
        let found = described::partition(view, &wanted.topic, *index);
        result(
            *index,
            found.map_or(Code::UnknownTopicOrPartition, |found| elect(found, none)),
        )
    });
    build!(ReplicaElectionResult {
        topic: wanted.topic.clone(),
        partition_result: results.collect(),
    })
}

fn elect(partition: &PartitionView, none: Code) -> Code {
    match partition.leader {
        Some(_) => Code::ElectionNotNeeded,
        None => none,
    }
}

fn without_leader(view: &MetadataView, none: Code) -> ElectLeadersResponse {
    let topics = view
        .topics
        .iter()
        .filter_map(|(_, found)| found.as_ref().ok());
    let results = topics.filter_map(|topic| {
        let missing = topic.partitions.iter().filter(|one| one.leader.is_none());
        let missing = missing.map(|one| result(values::wire_partition(one.partition), none));
        let partition_result: Vec<_> = missing.collect();
        (!partition_result.is_empty()).then(|| {
            build!(ReplicaElectionResult {
                topic: StrBytes::from(topic.name.clone()),
                partition_result,
            })
        })
    });
    build!(ElectLeadersResponse {
        replica_election_results: results.collect()
    })
}

fn result(partition_id: i32, code: Code) -> PartitionResult {
    let message = match code {
        Code::ElectionNotNeeded => "the partition has the leader that it should have",
        Code::UnknownTopicOrPartition => "there is no such partition",
        Code::ClusterAuthorizationFailed => {
            "not authorized: this needs the right ALTER on the cluster"
        }
        Code::PreferredLeaderNotAvailable => "the preferred replica is not in sync or not healthy",
        Code::EligibleLeadersNotAvailable => {
            "an unclean election may lose records: use rapidmq cluster elect --unclean"
        }
        _ => "the election was not confirmed: try again",
    };
    build!(PartitionResult {
        partition_id,
        error_code: code.to_wire(),
        error_message: (code != Code::None).then(|| StrBytes::from(message)),
    })
}
