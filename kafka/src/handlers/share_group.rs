//! `ShareGroupHeartbeat` (76) and `ShareGroupDescribe` (77): the members of share groups.
//!
//! Owns: the required fields, and how members look on the wire.
//! Never: keeps a member, or shows a group of another kind.
//! Invariants: a null field or assignment means unchanged; one result per distinct group, in the order of their first mention.
//! Source: docs/design/kafka.md#share-groups; KIP-932.

use api::access::Resource;
use api::error::GroupError;
use api::group::consumer::{Beaten, ReaderView, Wish};
use api::group::share::ShareBeat;
use api::{GroupCommand, GroupReply, Reply, SessionError};

use super::consumer_group_describe::{self, Outcome};
use super::consumer_group_heartbeat::{JOINS, LEAVES, wish};
use super::values;
use crate::codec::message::{
    ShareGroupDescribeRequest, ShareGroupDescribeResponse, ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse, share_group_describe_response as described,
    share_group_heartbeat_response as beaten,
};
use crate::codec::{StrBytes, build};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{self, Call, Response, Step};
use crate::versions::ApiKey;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    match request.header.api.key == ApiKey::ShareGroupHeartbeat {
        true => heartbeat(call, request),
        false => gather::in_turn(call, request, describe),
    }
}

fn heartbeat(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let client_id = request.client_id().into_owned();
    let body: ShareGroupHeartbeatRequest = call.decode(request)?;
    if let Err(why) = check(&body) {
        return refuse(call, Code::InvalidRequest, why).map(Step::Done);
    }
    let (wish, topics) = (wish(body.member_epoch), body.subscribed_topic_names);
    let beat = ShareBeat {
        group: values::text(&body.group_id),
        member: values::text(&body.member_id),
        wish,
        rack: values::optional_text(body.rack_id.as_ref()),
        client_id,
        // As Java prints an address, which tools show.
        client_host: format!("/{}", call.context.peer.ip()),
        topics: topics.map(|topics| topics.iter().map(values::text).collect()),
    };
    let command = GroupCommand::ShareBeat(Box::new(beat));
    Ok(gather::ask(call, command, move |call, reply| match reply {
        Reply::Group(GroupReply::Beaten(Ok(beaten))) => call.respond(&answer(beaten, wish)),
        Reply::Group(GroupReply::Beaten(Err(error))) => {
            refuse(call, error_map::group(error), &error.to_string())
        }
        _ => Err(call.unexpected()),
    }))
}

fn describe(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: ShareGroupDescribeRequest = call.decode(request)?;
    let has_operations = body.include_authorized_operations;
    let groups = values::distinct(body.group_ids);
    let fan = consumer_group_describe::ask(call, &groups);
    let unpack = consumer_group_describe::unpack_reply;
    fan.finish(call, unpack, move |call, outcomes| {
        let entries = groups.into_iter().zip(outcomes).map(|(group, outcome)| {
            let mut entry = entry(outcome);
            if has_operations && entry.error_code == Code::None.to_wire() {
                entry.authorized_operations = call.operations(Resource::Group(&group));
            }
            entry.group_id = group;
            entry
        });
        let groups = entries.collect();
        call.respond(&build!(ShareGroupDescribeResponse { groups }))
    })
}

fn check(body: &ShareGroupHeartbeatRequest) -> Result<(), &'static str> {
    let has_no_topics = body
        .subscribed_topic_names
        .as_ref()
        .is_none_or(Vec::is_empty);
    let rules = [
        (body.member_id.is_empty(), "the member id is empty"),
        (body.group_id.is_empty(), "the group id is empty"),
        (
            body.rack_id.as_ref().is_some_and(|rack| rack.is_empty()),
            "the rack id is empty",
        ),
        (body.member_epoch < LEAVES, "there is no such member epoch"),
        (
            body.member_epoch == JOINS && has_no_topics,
            "a member that joins must name topics",
        ),
    ];
    match rules.into_iter().find(|(is_broken, _)| *is_broken) {
        Some((_, why)) => Err(why),
        None => Ok(()),
    }
}

fn answer(beaten: Beaten, wish: Wish) -> ShareGroupHeartbeatResponse {
    let assignment = beaten.assignment.map(|places| {
        let places = Vec::from_iter(places);
        let topics = places.chunk_by(|one, other| one.topic == other.topic);
        let topics = topics.filter_map(|same| {
            let partitions = same.iter().map(|one| values::wire_partition(one.partition));
            Some(build!(beaten::TopicPartitions {
                topic_id: values::wire_id(same.first()?.topic),
                partitions: partitions.collect(),
            }))
        });
        build!(beaten::Assignment {
            topic_partitions: topics.collect()
        })
    });
    build!(ShareGroupHeartbeatResponse {
        member_id: Some(StrBytes::from(beaten.member)),
        member_epoch: match wish {
            Wish::Leave | Wish::Pause => LEAVES,
            Wish::Join | Wish::Stay(_) => values::wire_generation(beaten.epoch),
        },
        heartbeat_interval_ms: i32::try_from(beaten.interval_ms).unwrap_or(i32::MAX),
        assignment,
    })
}

fn refuse(call: &mut Call<'_>, code: Code, why: &str) -> Result<Response, SessionError> {
    call.respond(&build!(ShareGroupHeartbeatResponse {
        error_code: code.to_wire(),
        error_message: Some(StrBytes::from(why.to_owned())),
    }))
}

fn entry(outcome: Outcome) -> described::DescribedGroup {
    let view = outcome.and_then(|view| {
        let is_share = view.is_share();
        let readers = view.readers.filter(|_| is_share);
        Ok((view.state, *readers.ok_or(GroupError::NotFound)?))
    });
    match view {
        Ok((state, readers)) => build!(described::DescribedGroup {
            group_state: StrBytes::from(state.name()),
            group_epoch: values::wire_generation(readers.epoch),
            assignment_epoch: values::wire_generation(readers.target_epoch),
            assignor_name: StrBytes::from(readers.assignor),
            members: readers.members.into_iter().map(member).collect(),
        }),
        Err(error) => build!(described::DescribedGroup {
            error_code: error_map::group(error).to_wire(),
            error_message: Some(StrBytes::from(error.to_string())),
        }),
    }
}

fn member(view: ReaderView) -> described::Member {
    let topics = view.assignment.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(values::wire_partition);
        build!(described::TopicPartitions {
            topic_id: values::wire_id(topic.id),
            topic_name: StrBytes::from(topic.name),
            partitions: partitions.collect(),
        })
    });
    build!(described::Member {
        member_id: StrBytes::from(view.member),
        rack_id: view.rack.map(StrBytes::from),
        member_epoch: view.epoch.map_or(JOINS, values::wire_generation),
        client_id: StrBytes::from(view.client_id),
        client_host: StrBytes::from(view.client_host),
        subscribed_topic_names: view.topics.into_iter().map(StrBytes::from).collect(),
        assignment: build!(described::Assignment {
            topic_partitions: topics.collect()
        }),
    })
}
