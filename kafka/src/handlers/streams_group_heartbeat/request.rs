//! The request of `StreamsGroupHeartbeat` as a command.
//!
//! Owns: which fields a request must have in each situation.
//! Never: validates the graph of a topology; the coordinator does.
//! Invariants: no wire sentinel gets into the command; the command is at most a few times as large as the request.
//! Source: KIP-1071.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::group::streams::{
    Copartition, Endpoint, InternalTopic, Profile, Role, StreamsBeat, Subtopology, Task,
    TaskOffsets, Tasks, Topology,
};
use model::limits::{STREAMS_INPUTS_MAX, SUBTOPOLOGY_ID_BYTES_MAX};

use crate::codec::StrBytes;
use crate::codec::message::StreamsGroupHeartbeatRequest as Body;
use crate::codec::message::streams_group_heartbeat_request as wire;
use crate::error_map::Code;
use crate::gather::{Call, Refusal};
use crate::handlers::consumer_group_heartbeat::{JOINS, PAUSES, wish};
use crate::handlers::values;

/// The command for a request.
///
/// # Errors
/// The request breaks a rule of the protocol.
pub(super) fn beat(
    call: &Call<'_>,
    body: &Body,
    client_id: String,
) -> Result<StreamsBeat, Refusal> {
    if let Some(why) = broken_rule(body) {
        return Err(Refusal::new(Code::InvalidRequest, why));
    }
    let profile = Profile {
        instance: values::optional_text(body.instance_id.as_ref()),
        rack: values::optional_text(body.rack_id.as_ref()),
        client_id,
        client_host: format!("/{}", call.context.peer.ip()),
        rebalance_timeout_ms: u32::try_from(body.rebalance_timeout_ms).ok(),
        process: body.process_id.as_ref().map(|id| id.as_str().into()),
        endpoint: body.user_endpoint.as_ref().map(|endpoint| Endpoint {
            host: values::text(&endpoint.host),
            port: endpoint.port,
        }),
        tags: body.client_tags.as_deref().map(pairs),
    };
    let owned = body.active_tasks.is_some().then(|| owned(body));
    Ok(StreamsBeat {
        group: values::text(&body.group_id),
        member: values::text(&body.member_id),
        wish: wish(body.member_epoch),
        profile,
        topology: body.topology.as_ref().map(topology).transpose()?,
        owned: owned.transpose()?,
        offsets: body.task_offsets.as_deref().map(offsets),
        end_offsets: body.task_end_offsets.as_deref().map(offsets),
        routes_epoch: body.endpoint_information_epoch,
        wants_shutdown: body.shutdown_application,
    })
}

fn broken_rule(body: &Body) -> Option<&'static str> {
    let is_blank = |text: &StrBytes| text.as_str().trim().is_empty();
    let epoch = body.member_epoch;
    let lists = [&body.active_tasks, &body.standby_tasks, &body.warmup_tasks];
    let lists = lists.map(|list| list.as_ref().map(Vec::len));
    let rules = [
        (is_blank(&body.member_id), "the member id is empty"),
        (is_blank(&body.group_id), "the group id is empty"),
        (
            body.instance_id.iter().any(is_blank),
            "the instance id is empty",
        ),
        (body.rack_id.iter().any(is_blank), "the rack id is empty"),
        (epoch < PAUSES, "the member epoch is below -2"),
        (
            epoch == PAUSES && body.instance_id.is_none(),
            "member epoch -2 needs an instance id",
        ),
        (
            epoch == JOINS && body.rebalance_timeout_ms < 0,
            "a member that joins must send its rebalance timeout",
        ),
        (
            epoch == JOINS && lists != [Some(0); 3],
            "a member that joins must send three empty lists of tasks",
        ),
        (
            (epoch == JOINS) != body.topology.is_some(),
            "a member must send its topology when it joins, and only then",
        ),
        (
            lists.contains(&None) && lists != [None; 3],
            "active, standby and warm-up tasks must be sent together",
        ),
    ];
    let broken = rules.into_iter().find(|(is_broken, _)| *is_broken);
    broken.map(|(_, why)| why)
}

fn pairs(pairs: &[wire::KeyValue]) -> BTreeMap<String, String> {
    let texts = |pair: &wire::KeyValue| (values::text(&pair.key), values::text(&pair.value));
    pairs.iter().map(texts).collect()
}

/// A warm-up task counts as a standby: it has the same state open.
fn owned(body: &Body) -> Result<Tasks, Refusal> {
    let active = body.active_tasks.iter().map(|list| (list, Role::Active));
    let copies = body.standby_tasks.iter().chain(&body.warmup_tasks);
    let lists = active.chain(copies.map(|list| (list, Role::Standby)));
    let refused = || Refusal::new(Code::InvalidRequest, "no topology has these tasks");
    let (mut tasks, mut count) = (Tasks::new(), 0);
    for (ids, role) in lists.flat_map(|(list, role)| list.iter().map(move |ids| (ids, role))) {
        let id: Arc<str> = ids.subtopology_id.as_str().into();
        count += ids.partitions.len() as u64;
        if count > STREAMS_INPUTS_MAX || id.len() > SUBTOPOLOGY_ID_BYTES_MAX {
            return Err(refused());
        }
        for partition in &ids.partitions {
            let task = Task {
                subtopology: Arc::clone(&id),
                partition: values::partition(*partition).ok_or_else(refused)?,
            };
            tasks.insert((task, role));
        }
    }
    Ok(tasks)
}

/// Offsets are hints: those of tasks that cannot exist are left out.
fn offsets(offsets: &[wire::TaskOffset]) -> TaskOffsets {
    let possible = offsets.iter().filter_map(|one| {
        let task = Task {
            subtopology: one.subtopology_id.as_str().into(),
            partition: values::partition(one.partition)?,
        };
        (task.subtopology.len() <= SUBTOPOLOGY_ID_BYTES_MAX).then_some((task, one.offset))
    });
    possible.collect()
}

fn topology(topology: &wire::Topology) -> Result<Topology, Refusal> {
    let mut subtopologies = BTreeMap::new();
    for part in &topology.subtopologies {
        let id = part.subtopology_id.as_str();
        if subtopologies
            .insert(id.into(), subtopology(part)?)
            .is_some()
        {
            let why = format!("two subtopologies have the id {id:.300}");
            return Err(Refusal::new(Code::StreamsInvalidTopology, why));
        }
    }
    Ok(Topology {
        epoch: topology.epoch,
        subtopologies,
    })
}

fn subtopology(part: &wire::Subtopology) -> Result<Subtopology, Refusal> {
    if !part.source_topic_regex.is_empty() {
        let why = "a streams group cannot read topics by regular expression: name them, or use group.protocol=classic";
        return Err(Refusal::new(Code::InvalidRequest, why));
    }
    let names = |names: &[StrBytes]| names.iter().map(values::text).collect();
    let topics = |topics: &[wire::TopicInfo]| -> Result<Vec<_>, Refusal> {
        topics.iter().map(internal_topic).collect()
    };
    // A negative index becomes one behind the last topic, which the coordinator refuses.
    let index = |at: &i16| u16::try_from(*at).unwrap_or(u16::MAX);
    let copartitions = part.copartition_groups.iter().map(|group| Copartition {
        sources: group.source_topics.iter().map(index).collect(),
        repartition_sources: group.repartition_source_topics.iter().map(index).collect(),
    });
    Ok(Subtopology {
        sources: names(&part.source_topics),
        changelogs: topics(&part.state_changelog_topics)?,
        repartition_sinks: names(&part.repartition_sink_topics),
        repartition_sources: topics(&part.repartition_source_topics)?,
        copartitions: copartitions.collect(),
    })
}

fn internal_topic(topic: &wire::TopicInfo) -> Result<InternalTopic, Refusal> {
    let name = values::text(&topic.name);
    let Ok(partitions) = u32::try_from(topic.partitions) else {
        let why = format!("topic {name:.300} has a negative number of partitions");
        return Err(Refusal::new(Code::StreamsInvalidTopology, why));
    };
    // Kafka Streams sends -1 for the broker's default, and the schema says 0.
    let replication_factor = u16::try_from(topic.replication_factor).ok();
    Ok(InternalTopic {
        name,
        partitions: (partitions > 0).then_some(partitions),
        replication_factor: replication_factor.filter(|factor| *factor > 0),
        configs: pairs(&topic.topic_configs),
    })
}
