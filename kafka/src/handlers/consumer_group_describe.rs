//! `ConsumerGroupDescribe` (69): groups of the consumer protocol.
//!
//! Owns: how epochs, subscriptions and assignments look on the wire.
//! Never: shows a classic group: `DescribeGroups` does.
//! Invariants: one result per distinct group, in the order of their first mention.
//! Source: KIP-848 (0), KIP-1099 (1).

use api::access::Resource;
use api::error::GroupError;
use api::group::GroupView;
use api::group::consumer::{AssignedTopic, Dialect, ReaderView};
use api::{GroupCommand, GroupReply, Reply, SessionError};

use super::values;
use crate::codec::message::consumer_group_describe_response::{
    Assignment, DescribedGroup, Member, TopicPartitions,
};
use crate::codec::message::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse};
use crate::codec::{StrBytes, build};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{Call, FanOut, Step};

/// First version that tells members of the classic protocol apart.
const FIRST_WITH_TYPE: i16 = 1;
/// Epoch of a static member that is away.
pub(super) const AWAY: i32 = -2;

pub(super) type Outcome = Result<GroupView, GroupError>;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: ConsumerGroupDescribeRequest = call.decode(request)?;
    let has_operations = body.include_authorized_operations;
    let groups = values::distinct(body.group_ids);
    let fan = ask(call, &groups);
    fan.finish(call, unpack_reply, move |call, outcomes| {
        let version = call.version();
        let entries = groups.into_iter().zip(outcomes).map(|(group, outcome)| {
            let mut entry = entry(outcome, version);
            if has_operations && entry.error_code == Code::None.to_wire() {
                entry.authorized_operations = call.operations(Resource::Group(&group));
            }
            entry.group_id = group;
            entry
        });
        let groups = entries.collect();
        call.respond(&build!(ConsumerGroupDescribeResponse { groups }))
    })
}

/// Asks for each group. Only a classic group can have an empty name.
pub(super) fn ask(call: &mut Call<'_>, groups: &[StrBytes]) -> FanOut<Outcome> {
    let mut fan = FanOut::new();
    for group in groups.iter().map(values::text) {
        match group.is_empty() {
            true => fan.known(Err(GroupError::InvalidGroupId)),
            false => fan.ask(call, GroupCommand::Describe { group }),
        }
    }
    fan
}

pub(super) fn unpack_reply(reply: Reply) -> Option<Outcome> {
    let Reply::Group(GroupReply::Described(result)) = reply else {
        return None;
    };
    Some(result)
}

fn entry(outcome: Outcome, version: i16) -> DescribedGroup {
    let view = outcome.and_then(|view| {
        let is_share = view.is_share();
        let readers = view
            .readers
            .filter(|_| !is_share)
            .ok_or(GroupError::NotFound)?;
        Ok((view.state, *readers))
    });
    match view {
        Ok((state, readers)) => build!(DescribedGroup {
            group_state: StrBytes::from(state.name()),
            group_epoch: values::wire_generation(readers.epoch),
            assignment_epoch: values::wire_generation(readers.target_epoch),
            assignor_name: StrBytes::from(readers.assignor),
            members: readers
                .members
                .into_iter()
                .map(|one| member(one, version))
                .collect(),
        }),
        Err(error) => build!(DescribedGroup {
            error_code: error_map::group(error).to_wire(),
            error_message: Some(StrBytes::from(error.to_string())),
        }),
    }
}

fn member(view: ReaderView, version: i16) -> Member {
    let member_type = match view.dialect {
        _ if version < FIRST_WITH_TYPE => -1,
        Dialect::Classic => 0,
        Dialect::Consumer => 1,
    };
    build!(Member {
        member_id: StrBytes::from(view.member),
        instance_id: view.instance.map(StrBytes::from),
        rack_id: view.rack.map(StrBytes::from),
        member_epoch: view.epoch.map_or(AWAY, values::wire_generation),
        client_id: StrBytes::from(view.client_id),
        client_host: StrBytes::from(view.client_host),
        subscribed_topic_names: view.topics.into_iter().map(StrBytes::from).collect(),
        subscribed_topic_regex: Some(view.pattern.unwrap_or_default().into()),
        assignment: assignment(view.assignment),
        target_assignment: assignment(view.target),
        member_type,
    })
}

fn assignment(topics: Vec<AssignedTopic>) -> Assignment {
    let topics = topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(values::wire_partition);
        build!(TopicPartitions {
            topic_id: values::wire_id(topic.id),
            topic_name: StrBytes::from(topic.name),
            partitions: partitions.collect(),
        })
    });
    build!(Assignment {
        topic_partitions: topics.collect()
    })
}
