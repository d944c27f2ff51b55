//! `StreamsGroupDescribe` (89): streams groups with their topology, members and tasks.
//!
//! Owns: their form on the wire.
//! Never: shows a group of another protocol.
//! Invariants: one result per distinct group, in the order of their first mention.
//! Source: KIP-1071.

use std::collections::BTreeMap;

use api::SessionError;
use api::access::Resource;
use api::error::GroupError;
use api::group::streams::{
    InternalTopic, Role, TaskOffsets, Tasks, ThreadView, Topology, by_subtopology,
};

use super::consumer_group_describe::{AWAY, Outcome, ask, unpack_reply};
use super::rights::NOT_ASKED;
use super::values;
use crate::codec::message::streams_group_describe_response as wire;
use crate::codec::message::{StreamsGroupDescribeRequest, StreamsGroupDescribeResponse};
use crate::codec::{StrBytes, build};
use crate::error_map;
use crate::frame::Request;
use crate::gather::{Call, Step};

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: StreamsGroupDescribeRequest = call.decode(request)?;
    let has_operations = body.include_authorized_operations;
    let groups = values::distinct(body.group_ids);
    let fan = ask(call, &groups);
    fan.finish(call, unpack_reply, move |call, outcomes| {
        let entries = groups.into_iter().zip(outcomes);
        let entries = entries.map(|(group, outcome)| {
            let operations = has_operations.then(|| call.operations(Resource::Group(&group)));
            entry(group, outcome, operations.unwrap_or(NOT_ASKED))
        });
        let groups = entries.collect();
        call.respond(&build!(StreamsGroupDescribeResponse { groups }))
    })
}

fn entry(group_id: StrBytes, outcome: Outcome, operations: i32) -> wire::DescribedGroup {
    let view = outcome.and_then(|view| Ok((view.state, view.streams.ok_or(GroupError::NotFound)?)));
    match view {
        Ok((state, streams)) => build!(wire::DescribedGroup {
            group_id,
            group_state: StrBytes::from(state.name()),
            group_epoch: values::wire_generation(streams.epoch),
            assignment_epoch: values::wire_generation(streams.target_epoch),
            topology: Some(topology(streams.topology)),
            members: streams.members.into_iter().map(member).collect(),
            authorized_operations: operations,
        }),
        Err(error) => build!(wire::DescribedGroup {
            group_id,
            error_code: error_map::group(error).to_wire(),
            error_message: Some(StrBytes::from(error.to_string())),
        }),
    }
}

fn topology(topology: Topology) -> wire::Topology {
    let names = |names: Vec<String>| names.into_iter().map(StrBytes::from).collect();
    let parts = topology.subtopologies.into_iter().map(|(id, part)| {
        build!(wire::Subtopology {
            subtopology_id: StrBytes::from(&*id),
            source_topics: names(part.sources),
            repartition_sink_topics: names(part.repartition_sinks),
            state_changelog_topics: part.changelogs.into_iter().map(topic).collect(),
            repartition_source_topics: part.repartition_sources.into_iter().map(topic).collect(),
        })
    });
    build!(wire::Topology {
        epoch: topology.epoch,
        subtopologies: Some(parts.collect()),
    })
}

fn topic(topic: InternalTopic) -> wire::TopicInfo {
    build!(wire::TopicInfo {
        name: StrBytes::from(topic.name),
        partitions: topic.partitions.map_or(0, u32::cast_signed),
        replication_factor: topic.replication_factor.map_or(0, u16::cast_signed),
        topic_configs: pairs(topic.configs),
    })
}

fn pairs(pairs: BTreeMap<String, String>) -> Vec<wire::KeyValue> {
    let pairs = pairs.into_iter().map(|(key, value)| {
        build!(wire::KeyValue {
            key: StrBytes::from(key),
            value: StrBytes::from(value),
        })
    });
    pairs.collect()
}

fn member(view: ThreadView) -> wire::Member {
    let profile = view.profile;
    build!(wire::Member {
        member_id: StrBytes::from(view.member),
        member_epoch: view.epoch.map_or(AWAY, values::wire_generation),
        instance_id: profile.instance.map(StrBytes::from),
        rack_id: profile.rack.map(StrBytes::from),
        client_id: StrBytes::from(profile.client_id),
        client_host: StrBytes::from(profile.client_host),
        topology_epoch: view.topology_epoch,
        process_id: StrBytes::from(profile.process.as_deref().unwrap_or_default()),
        user_endpoint: profile.endpoint.map(|endpoint| build!(wire::Endpoint {
            host: StrBytes::from(endpoint.host),
            port: endpoint.port,
        })),
        client_tags: pairs(profile.tags.unwrap_or_default()),
        task_offsets: offsets(view.offsets),
        task_end_offsets: offsets(view.end_offsets),
        assignment: assignment(&view.tasks),
        target_assignment: assignment(&view.target),
    })
}

fn offsets(offsets: TaskOffsets) -> Vec<wire::TaskOffset> {
    let offsets = offsets.into_iter().map(|(task, offset)| {
        build!(wire::TaskOffset {
            subtopology_id: StrBytes::from(&*task.subtopology),
            partition: values::wire_partition(task.partition),
            offset,
        })
    });
    offsets.collect()
}

fn assignment(tasks: &Tasks) -> wire::Assignment {
    let [active_tasks, standby_tasks] = [Role::Active, Role::Standby].map(|role| {
        let parts = by_subtopology(tasks, role).into_iter();
        let parts = parts.map(|(id, partitions)| {
            build!(wire::TaskIds {
                subtopology_id: StrBytes::from(&**id),
                partitions: partitions.into_iter().map(values::wire_partition).collect(),
            })
        });
        parts.collect()
    });
    build!(wire::Assignment {
        active_tasks,
        standby_tasks,
    })
}
