//! `ListGroups` (16): asks every shard.
//!
//! Owns: the filters by state and type; merging.
//! Never: keeps groups.
//! Invariants: groups are listed by id, whichever shard answered first.
//! Source: docs/design/kafka.md#classic-groups; KIP-518 (4), KIP-848 (5).

use std::collections::BTreeSet;

use api::error::GroupError;
use api::group::GroupListing;
use api::{CoordinatorCommand, CoordinatorReply, Reply, SessionError};
use model::ids::ShardId;

use crate::codec::message::list_groups_response::ListedGroup;
use crate::codec::message::{ListGroupsRequest, ListGroupsResponse};
use crate::codec::{StrBytes, build};
use crate::error_map;
use crate::frame::Request;
use crate::gather::{Call, FanOut, Step};

type Outcome = Result<Vec<GroupListing>, GroupError>;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: ListGroupsRequest = call.decode(request)?;
    let mut fan = FanOut::new();
    for shard in 0..call.context.shards {
        fan.ask(
            call,
            CoordinatorCommand::ListGroups {
                shard: ShardId::new(shard),
            },
        );
    }
    fan.finish(call, unpack_reply, move |call, outcomes| {
        let response = match outcomes.into_iter().collect::<Result<Vec<_>, _>>() {
            Ok(groups) => {
                let mut groups: Vec<_> = groups.into_iter().flatten().collect();
                let (states, kinds) = (filter(&body.states_filter), filter(&body.types_filter));
                groups.retain(|group| states(group.state.name()) && kinds(group.kind.name()));
                groups.sort_by(|left, right| left.group.cmp(&right.group));
                let groups = groups.into_iter().map(entry).collect();
                build!(ListGroupsResponse { groups })
            }
            Err(error) => {
                build!(ListGroupsResponse {
                    error_code: error_map::group(error).to_wire()
                })
            }
        };
        call.respond(&response)
    })
}

fn unpack_reply(reply: Reply) -> Option<Outcome> {
    let Reply::Coordinator(CoordinatorReply::Groups(result)) = reply else {
        return None;
    };
    Some(result)
}

// No filter means any; names are compared without regard to case, as Kafka does.
fn filter(names: &[StrBytes]) -> impl Fn(&str) -> bool {
    let wanted: BTreeSet<String> = names.iter().map(|name| name.to_ascii_lowercase()).collect();
    move |name| wanted.is_empty() || wanted.contains(&name.to_ascii_lowercase())
}

fn entry(group: GroupListing) -> ListedGroup {
    build!(ListedGroup {
        group_id: StrBytes::from(group.group),
        protocol_type: StrBytes::from(group.protocol_type),
        group_state: StrBytes::from(group.state.name()),
        group_type: StrBytes::from(group.kind.name()),
    })
}
