//! `SyncGroup` (14).
//!
//! Owns: the required fields of each version.
//! Never: interprets assignment bytes.
//! Invariants: data that the group keeps is copied out of the receive buffer.
//! Source: docs/design/kafka.md#classic-groups; KIP-345 (3), KIP-559 (5).

use api::error::GroupError;
use api::group::{MemberKey, Sync, Synced};
use api::{GroupCommand, GroupReply, Reply, SessionError};
use bytes::Bytes;

use super::values;
use crate::codec::message::{SyncGroupRequest, SyncGroupResponse};
use crate::codec::{StrBytes, build};
use crate::error_map;
use crate::frame::Request;
use crate::gather::{self, Call, Response, Step};

/// First version in which members must name the chosen protocol.
const FIRST_WITH_PROTOCOL: i16 = 5;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: SyncGroupRequest = call.decode(request)?;
    let has_protocol = body.protocol_type.is_some() && body.protocol_name.is_some();
    if call.version() >= FIRST_WITH_PROTOCOL && !has_protocol {
        return respond(call, Err(GroupError::InconsistentProtocol)).map(Step::Done);
    }
    if body.group_id.is_empty() {
        return respond(call, Err(GroupError::InvalidGroupId)).map(Step::Done);
    }
    let assignments = body.assignments.iter().map(|assigned| {
        (
            values::text(&assigned.member_id),
            Bytes::copy_from_slice(&assigned.assignment),
        )
    });
    let command = GroupCommand::Sync(Sync {
        key: MemberKey {
            group: values::text(&body.group_id),
            generation: values::generation(body.generation_id),
            member: values::text(&body.member_id),
            instance: values::optional_text(body.group_instance_id.as_ref()),
        },
        protocol_type: values::optional_text(body.protocol_type.as_ref()),
        protocol: values::optional_text(body.protocol_name.as_ref()),
        assignments: assignments.collect(),
    });
    Ok(gather::ask(call, command, |call, reply| {
        let Reply::Group(GroupReply::Synced(result)) = reply else {
            return Err(call.unexpected());
        };
        respond(call, result)
    }))
}

fn respond(
    call: &mut Call<'_>,
    result: Result<Synced, GroupError>,
) -> Result<Response, SessionError> {
    let response = match result {
        Ok(synced) => build!(SyncGroupResponse {
            protocol_type: Some(StrBytes::from(synced.protocol_type)),
            protocol_name: Some(StrBytes::from(synced.protocol)),
            assignment: synced.assignment,
        }),
        Err(error) => {
            build!(SyncGroupResponse {
                error_code: error_map::group(error).to_wire()
            })
        }
    };
    call.respond(&response)
}
