//! `Metadata` (3): topics, partitions, leaders, brokers.
//!
//! Owns: what an empty or absent list means per version; which elements are not names of a topic.
//! Never: caches; the broker's image answers.
//! Invariants: one entry per distinct topic asked for, in the order of their first mention.
//! Source: docs/design/kafka.md#topics; KIP-516 (10, 12), KIP-430 (8).

use std::collections::BTreeSet;

use api::access::Resource;
use api::error::MetadataError;
use api::metadata::{MetadataView, PartitionView, TopicFilter, TopicKey, TopicView};
use api::{Reply, SessionError, TopicCommand, TopicReply};

use super::mutations::Charge;
use super::{rights, values};
use crate::codec::message::metadata_request::MetadataRequestTopic;
use crate::codec::message::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use crate::codec::message::{MetadataRequest, MetadataResponse};
use crate::codec::{StrBytes, build};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{self, Call, Response, Step};

/// First version that asks by id.
const FIRST_BY_ID: i16 = 12;
/// First version that knows `LISTENER_NOT_FOUND`.
const FIRST_WITH_LISTENER_ERROR: i16 = 6;

struct Wanted {
    version: i16,
    // One per element: the name of an element that is refused.
    refused: Vec<Option<StrBytes>>,
    has_topic_operations: bool,
    cluster_operations: i32,
}

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: MetadataRequest = call.decode(request)?;
    let version = call.version();
    let mut wanted = Wanted {
        version,
        refused: Vec::new(),
        has_topic_operations: body.include_topic_authorized_operations,
        cluster_operations: if body.include_cluster_authorized_operations {
            call.operations(Resource::Cluster)
        } else {
            rights::NOT_ASKED
        },
    };
    let topics = match body.topics {
        // Version 0 cannot send null; its empty list means all.
        Some(topics) if version == 0 && topics.is_empty() => TopicFilter::All,
        None => TopicFilter::All,
        Some(topics) => TopicFilter::These(sift(&topics, &mut wanted)),
    };
    let command = TopicCommand::Describe {
        topics,
        auto_create: body.allow_auto_topic_creation,
    };
    // Topics are created regardless of the quota; the client is throttled afterwards.
    let charge = Charge::begin(call, i16::MAX);
    let command = match body.allow_auto_topic_creation {
        true => charge.on(command),
        false => command,
    };
    Ok(gather::ask(call, command, move |call, reply| {
        let Reply::Topic(TopicReply::Described(view)) = reply else {
            return Err(call.unexpected());
        };
        charge.throttle_client(call, std::iter::empty());
        respond(call, &wanted, view)
    }))
}

// A topic named again is answered once, as in Kafka: repeating one of many partitions would cost the client three
// bytes and the broker megabytes.
fn sift(topics: &[MetadataRequestTopic], wanted: &mut Wanted) -> Vec<TopicKey> {
    let mut keys = Vec::with_capacity(topics.len());
    let mut seen = BTreeSet::new();
    for topic in topics {
        let key = topic_key(topic, wanted.version);
        if key.as_ref().is_some_and(|key| !seen.insert(key.clone())) {
            continue;
        }
        let refused = key
            .is_none()
            .then(|| topic.name.clone().unwrap_or_default());
        wanted.refused.push(refused);
        keys.extend(key);
    }
    keys
}

// `None` if the element names no topic in this version.
fn topic_key(topic: &MetadataRequestTopic, version: i16) -> Option<TopicKey> {
    match &topic.name {
        _ if version >= FIRST_BY_ID && !topic.topic_id.is_zero() => {
            Some(values::by_id(topic.topic_id))
        }
        Some(name) if topic.topic_id.is_zero() => Some(values::by_name(name)),
        Some(_) | None => None,
    }
}

fn respond(
    call: &mut Call<'_>,
    wanted: &Wanted,
    view: MetadataView,
) -> Result<Response, SessionError> {
    let config = call.config;
    // librdkafka forgets the new leader of a partition if the old one vanishes in the same response, and asks again a second
    // later. So a broker leaves the list after its partitions have left it.
    let live = view.brokers.len() + view.leaving.len();
    let brokers = view
        .brokers
        .into_iter()
        .chain(view.leaving)
        .filter_map(|broker| config.reachable(broker))
        .map(|broker| {
            build!(MetadataResponseBroker {
                node_id: values::wire_broker(broker.id),
                host: StrBytes::from(broker.host),
                port: broker.port.into(),
                rack: broker.rack.map(StrBytes::from),
            })
        });
    let mut found = view.topics.into_iter();
    let mut topics = Vec::new();
    for refused in &wanted.refused {
        match refused {
            Some(name) => topics.push(invalid_entry(name)),
            None => topics.extend(found.next().map(|(key, result)| entry(key, result))),
        }
    }
    topics.extend(found.map(|(key, result)| entry(key, result)));
    let is_permitted = |topic: &&mut MetadataResponseTopic| {
        topic.error_code != Code::TopicAuthorizationFailed.to_wire()
    };
    for topic in topics
        .iter_mut()
        .filter(|_| wanted.has_topic_operations)
        .filter(is_permitted)
    {
        let name = topic.name.as_deref().unwrap_or_default();
        topic.topic_authorized_operations = call.operations(Resource::Topic(name));
    }
    let mut response = build!(MetadataResponse {
        brokers: brokers.collect(),
        cluster_id: Some(StrBytes::from(view.cluster_id)),
        controller_id: values::wire_broker(view.controller),
        topics,
        cluster_authorized_operations: wanted.cluster_operations,
    });
    if response.brokers.len() < live {
        hide_unreachable(&mut response, wanted.version);
    }
    call.respond(&response)
}

/// Takes out the leaders that lack the client's listener.
fn hide_unreachable(response: &mut MetadataResponse, version: i16) {
    let code = match version >= FIRST_WITH_LISTENER_ERROR {
        true => Code::ListenerNotFound,
        false => Code::LeaderNotAvailable,
    };
    for partition in response
        .topics
        .iter_mut()
        .flat_map(|topic| &mut topic.partitions)
    {
        let leader = partition.leader_id;
        if leader >= 0
            && response
                .brokers
                .iter()
                .all(|broker| broker.node_id != leader)
        {
            (partition.leader_id, partition.error_code) = (-1, code.to_wire());
        }
    }
}

fn invalid_entry(name: &StrBytes) -> MetadataResponseTopic {
    build!(MetadataResponseTopic {
        error_code: Code::InvalidRequest.to_wire(),
        name: Some(name.clone()),
    })
}

fn entry(key: TopicKey, result: Result<TopicView, MetadataError>) -> MetadataResponseTopic {
    let topic = match result {
        Ok(topic) => topic,
        Err(error) => return error_entry(key, &error),
    };
    build!(MetadataResponseTopic {
        name: Some(StrBytes::from(topic.name)),
        topic_id: values::wire_id(topic.id),
        is_internal: topic.is_internal,
        partitions: topic.partitions.iter().map(partition_entry).collect(),
    })
}

fn error_entry(key: TopicKey, error: &MetadataError) -> MetadataResponseTopic {
    let mut entry = build!(MetadataResponseTopic {
        error_code: error_map::metadata(error).to_wire(),
    });
    match key {
        TopicKey::Name(name) => entry.name = Some(StrBytes::from(name)),
        TopicKey::Id(id) => {
            entry.name = None;
            entry.topic_id = values::wire_id(id);
        }
    }
    entry
}

fn partition_entry(partition: &PartitionView) -> MetadataResponsePartition {
    let wire = |brokers: &[_]| brokers.iter().map(|id| values::wire_broker(*id)).collect();
    let code = if partition.leader.is_some() {
        Code::None
    } else {
        Code::LeaderNotAvailable
    };
    build!(MetadataResponsePartition {
        error_code: code.to_wire(),
        partition_index: values::wire_partition(partition.partition),
        leader_id: partition.leader.map_or(-1, values::wire_broker),
        leader_epoch: partition.leader_epoch.to_wire(),
        replica_nodes: wire(&partition.replicas),
        isr_nodes: wire(&partition.isr),
        offline_replicas: wire(&partition.offline),
    })
}
