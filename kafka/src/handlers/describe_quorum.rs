//! `DescribeQuorum` (55).
//!
//! Owns: the voters of the metadata log as replicas of the one partition of `__cluster_metadata`.
//! Never: answers for another partition.
//! Invariants: a request that asks for anything else is told so for each partition it names, as in Kafka.
//! Source: docs/design/kafka.md#administration; KIP-595, KIP-836 (1), KIP-853 (2).

use api::cluster::{QuorumMember, QuorumView};
use api::metadata::BrokerEndpoint;
use api::{ClusterCommand, ClusterReply, Reply, SessionError};

use super::values;
use crate::codec::message::describe_quorum_request::TopicData as Asked;
use crate::codec::message::describe_quorum_response::{
    Listener, Node, PartitionData, ReplicaState, TopicData,
};
use crate::codec::message::{DescribeQuorumRequest, DescribeQuorumResponse};
use crate::codec::{StrBytes, build};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{self, Call, Response, Step};

/// Kafka's topic name for the metadata log.
const TOPIC: &str = "__cluster_metadata";
/// Name of the one listener.
const LISTENER: &str = "PLAINTEXT";
/// First version that says where the voters are.
const FIRST_WITH_NODES: i16 = 2;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: DescribeQuorumRequest = call.decode(request)?;
    if !is_metadata(&body.topics) {
        let topics = body.topics.into_iter().map(unknown).collect();
        let response = call.respond(&build!(DescribeQuorumResponse { topics }));
        return response.map(Step::Done);
    }
    Ok(gather::ask(
        call,
        ClusterCommand::Quorum,
        |call, reply| match reply {
            Reply::Cluster(ClusterReply::Quorum(Ok((view, brokers)))) => {
                respond(call, &view, &brokers)
            }
            Reply::Cluster(ClusterReply::Quorum(Err(error))) => {
                refuse(call, error_map::metadata(&error), error.to_string())
            }
            _ => Err(call.unexpected()),
        },
    ))
}

fn is_metadata(topics: &[Asked]) -> bool {
    let [topic] = topics else { return false };
    let [partition] = topic.partitions.as_slice() else {
        return false;
    };
    topic.topic_name.as_str() == TOPIC && partition.partition_index == 0
}

fn unknown(topic: Asked) -> TopicData {
    let partitions = topic.partitions.iter().map(|partition| {
        build!(PartitionData {
            partition_index: partition.partition_index,
            error_code: Code::UnknownTopicOrPartition.to_wire(),
            error_message: Some(StrBytes::from("only the metadata log has a quorum")),
        })
    });
    build!(TopicData {
        partitions: partitions.collect(),
        topic_name: topic.topic_name,
    })
}

fn refuse(call: &mut Call<'_>, code: Code, message: String) -> Result<Response, SessionError> {
    call.respond(&build!(DescribeQuorumResponse {
        error_code: code.to_wire(),
        error_message: Some(StrBytes::from(message)),
    }))
}

fn respond(
    call: &mut Call<'_>,
    view: &QuorumView,
    brokers: &[BrokerEndpoint],
) -> Result<Response, SessionError> {
    let Some(leader) = view.leader else {
        let message = "the voters elect a leader: ask again".to_owned();
        return refuse(call, Code::LeaderNotAvailable, message);
    };
    let now = call.now.wall.as_millis();
    let time = |ms_ago: Option<u64>| ms_ago.map_or(-1, |ms| now.saturating_sub_unsigned(ms).max(0));
    let replicas = |members: &[QuorumMember]| {
        let members = members.iter().map(|member| {
            build!(ReplicaState {
                replica_id: values::wire_broker(member.broker),
                log_end_offset: wire_index(member.log_end),
                last_fetch_timestamp: time(member.heard_ms_ago),
                last_caught_up_timestamp: time(member.caught_up_ms_ago),
            })
        });
        members.collect()
    };
    let partition = build!(PartitionData {
        leader_id: values::wire_broker(leader),
        leader_epoch: i32::try_from(view.term).unwrap_or(i32::MAX),
        high_watermark: wire_index(view.committed),
        current_voters: replicas(&view.voters),
        observers: replicas(&view.observers),
    });
    let is_voter = |broker: &&BrokerEndpoint| view.voters.iter().any(|one| one.broker == broker.id);
    let nodes = match call.version() >= FIRST_WITH_NODES {
        true => brokers
            .iter()
            .filter(is_voter)
            .filter_map(|one| Some(node(&call.config.reachable(one.clone())?)))
            .collect(),
        false => Vec::new(),
    };
    let topic = build!(TopicData {
        topic_name: StrBytes::from(TOPIC),
        partitions: vec![partition],
    });
    call.respond(&build!(DescribeQuorumResponse {
        topics: vec![topic],
        nodes,
    }))
}

fn node(broker: &BrokerEndpoint) -> Node {
    build!(Node {
        node_id: values::wire_broker(broker.id),
        listeners: vec![build!(Listener {
            name: StrBytes::from(LISTENER),
            host: StrBytes::from(broker.host.clone()),
            port: broker.port,
        })],
    })
}

fn wire_index(index: u64) -> i64 {
    i64::try_from(index).unwrap_or(i64::MAX)
}
