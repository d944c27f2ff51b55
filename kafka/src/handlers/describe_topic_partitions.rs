//! `DescribeTopicPartitions` (75): topics in pages, so that an answer has a bound however many partitions there are.
//!
//! Owns: where a page begins and ends.
//! Never: creates a topic.
//! Invariants: topics are in the order of their names; a page has a partition at least, if there is one.
//! Source: docs/design/kafka.md#administration; KIP-966.

use std::collections::BTreeSet;

use api::SessionError;
use api::access::Resource;
use api::error::MetadataError;
use api::metadata::{MetadataView, PartitionView, TopicFilter, TopicKey, TopicView};

use super::{described, values};
use crate::codec::message::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use crate::codec::message::{DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse};
use crate::codec::{StrBytes, build};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{Call, Response, Step};

/// `max.request.partition.size.limit` of Kafka.
const PARTITIONS_MAX: usize = 2_000;

struct Page {
    /// Topic and partition to begin with.
    from: (String, usize),
    limit: usize,
    /// Topics that are unknown are left out of a list of all.
    is_all: bool,
}

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: DescribeTopicPartitionsRequest = call.decode(request)?;
    let cursor = body.cursor.as_ref();
    let from = cursor.map_or("", |cursor| cursor.topic_name.as_str());
    let names: BTreeSet<&str> = body
        .topics
        .iter()
        .map(|topic| topic.name.as_str())
        .collect();
    let is_all = names.is_empty();
    let index = cursor.map_or(Some(0), |cursor| {
        usize::try_from(cursor.partition_index).ok()
    });
    let is_named = cursor.is_none() || is_all || names.contains(from);
    let Some(index) = index.filter(|_| is_named) else {
        return refuse(call, &body).map(Step::Done);
    };
    let limit = usize::try_from(body.response_partition_limit).unwrap_or(0);
    let page = Page {
        from: (from.to_owned(), index),
        limit: limit.clamp(1, PARTITIONS_MAX),
        is_all,
    };
    let rest = names.into_iter().filter(|name| *name >= from);
    let topics = match is_all {
        true => TopicFilter::All,
        false => TopicFilter::These(rest.map(|name| TopicKey::Name(name.to_owned())).collect()),
    };
    Ok(described::ask(call, topics, move |call, view| {
        respond(call, &page, view)
    }))
}

/// The response for an invalid cursor.
fn refuse(
    call: &mut Call<'_>,
    body: &DescribeTopicPartitionsRequest,
) -> Result<Response, SessionError> {
    let topics = body.topics.iter().map(|topic| {
        build!(DescribeTopicPartitionsResponseTopic {
            error_code: Code::InvalidRequest.to_wire(),
            name: Some(topic.name.clone()),
        })
    });
    let topics = topics.collect();
    call.respond(&build!(DescribeTopicPartitionsResponse { topics }))
}

fn respond(call: &mut Call<'_>, page: &Page, view: MetadataView) -> Result<Response, SessionError> {
    let name_of = |(key, found): &(TopicKey, Result<TopicView, MetadataError>)| match (key, found) {
        (_, Ok(topic)) => topic.name.clone(),
        (TopicKey::Name(name), Err(_)) => name.clone(),
        (TopicKey::Id(_), Err(_)) => String::new(),
    };
    let named = view
        .topics
        .into_iter()
        .map(|entry| (name_of(&entry), entry.1));
    let mut named: Vec<_> = named.filter(|(name, _)| *name >= page.from.0).collect();
    named.sort_by(|one, other| one.0.cmp(&other.0));
    let mut left = page.limit;
    let mut topics = Vec::new();
    let mut next_cursor = None;
    for (name, found) in named {
        let begin = match name == page.from.0 {
            true => page.from.1,
            false => 0,
        };
        if left == 0 {
            next_cursor = Some(cursor(&name, 0));
            break;
        }
        let topic_authorized_operations = call.operations(Resource::Topic(&name));
        let topic = match found {
            Ok(topic) => topic,
            Err(_) if page.is_all => continue,
            Err(error) => {
                topics.push(build!(DescribeTopicPartitionsResponseTopic {
                    error_code: error_map::metadata(&error).to_wire(),
                    name: Some(StrBytes::from(name)),
                    topic_authorized_operations,
                }));
                continue;
            }
        };
        let shown = topic.partitions.iter().skip(begin).take(left);
        let partitions: Vec<_> = shown.map(partition).collect();
        left -= partitions.len();
        let end = begin + partitions.len();
        topics.push(build!(DescribeTopicPartitionsResponseTopic {
            name: Some(StrBytes::from(topic.name)),
            topic_id: values::wire_id(topic.id),
            is_internal: topic.is_internal,
            partitions,
            topic_authorized_operations,
        }));
        if end < topic.partitions.len() {
            next_cursor = Some(cursor(&name, end));
            break;
        }
    }
    call.respond(&build!(DescribeTopicPartitionsResponse {
        topics,
        next_cursor,
    }))
}

fn cursor(topic: &str, partition: usize) -> Cursor {
    build!(Cursor {
        topic_name: StrBytes::from(topic.to_owned()),
        partition_index: i32::try_from(partition).unwrap_or(i32::MAX),
    })
}

fn partition(partition: &PartitionView) -> DescribeTopicPartitionsResponsePartition {
    let wire = |brokers: &[_]| brokers.iter().map(|id| values::wire_broker(*id)).collect();
    let code = match partition.leader {
        Some(_) => Code::None,
        None => Code::LeaderNotAvailable,
    };
    build!(DescribeTopicPartitionsResponsePartition {
        error_code: code.to_wire(),
        partition_index: values::wire_partition(partition.partition),
        leader_id: partition.leader.map_or(-1, values::wire_broker),
        leader_epoch: partition.leader_epoch.to_wire(),
        replica_nodes: wire(&partition.replicas),
        isr_nodes: wire(&partition.isr),
        offline_replicas: wire(&partition.offline),
        eligible_leader_replicas: Some(wire(&partition.elr)),
        last_known_elr: Some(Vec::new()),
    })
}
