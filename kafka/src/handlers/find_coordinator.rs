//! `FindCoordinator` (10): the coordinator of a group or transaction.
//!
//! Owns: the single key of old versions and the list of new ones; key types that do not exist here.
//! Never: returns an unreachable address.
//! Invariants: one entry per key.
//! Source: docs/design/kafka.md#classic-groups; KIP-699 (4), KIP-932 (6).

use api::metadata::BrokerEndpoint;
use api::{CoordinatorCommand, CoordinatorReply, Reply, SessionError};

use super::values;
use crate::codec::message::find_coordinator_response::Coordinator;
use crate::codec::message::{FindCoordinatorRequest, FindCoordinatorResponse};
use crate::codec::{StrBytes, build};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{Call, FanOut, Refusal, Response, Step};

/// First version with a list of keys.
const FIRST_WITH_KEYS: i16 = 4;

type Outcome = Result<BrokerEndpoint, Refusal>;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: FindCoordinatorRequest = call.decode(request)?;
    let has_list = call.version() >= FIRST_WITH_KEYS;
    let keys = if has_list {
        body.coordinator_keys
    } else {
        vec![body.key]
    };
    let mut fan = FanOut::new();
    for key in &keys {
        match question(body.key_type, values::text(key)) {
            Ok(question) => fan.ask(call, question),
            Err(refusal) => fan.known(Err(refusal)),
        }
    }
    fan.finish(call, unpack_reply, move |call, outcomes| {
        let entries = keys
            .into_iter()
            .zip(outcomes)
            .map(|(key, outcome)| entry(key, outcome.and_then(|found| reachable(call, found))));
        let entries = entries.collect();
        if call.version() >= FIRST_WITH_KEYS {
            return call.respond(&build!(FindCoordinatorResponse {
                coordinators: entries
            }));
        }
        respond_single(call, entries)
    })
}

fn reachable(call: &Call<'_>, found: BrokerEndpoint) -> Outcome {
    let (id, listener) = (found.id, &call.config.listener);
    call.config.reachable(found).ok_or_else(|| {
        Refusal::new(
            Code::CoordinatorNotAvailable,
            format!("broker {id} has no listener named {listener}"),
        )
    })
}

fn question(key_type: i8, key: String) -> Result<CoordinatorCommand, Refusal> {
    match key_type {
        0 => Ok(CoordinatorCommand::Find { group: key }),
        1 => Ok(CoordinatorCommand::FindTransaction { id: key }),
        other => Err(Refusal::new(
            Code::InvalidRequest,
            format!("no coordinators of type {other}"),
        )),
    }
}

fn unpack_reply(reply: Reply) -> Option<Outcome> {
    let Reply::Coordinator(CoordinatorReply::Found(result)) = reply else {
        return None;
    };
    Some(result.map_err(|error| Refusal::new(error_map::group(error), error.to_string())))
}

fn entry(key: StrBytes, outcome: Outcome) -> Coordinator {
    match outcome {
        Ok(endpoint) => build!(Coordinator {
            key,
            node_id: values::wire_broker(endpoint.id),
            host: StrBytes::from(endpoint.host),
            port: endpoint.port.into(),
        }),
        Err(refusal) => build!(Coordinator {
            key,
            node_id: -1,
            port: -1,
            error_code: refusal.code.to_wire(),
            error_message: Some(StrBytes::from(refusal.message)),
        }),
    }
}

fn respond_single(
    call: &mut Call<'_>,
    entries: Vec<Coordinator>,
) -> Result<Response, SessionError> {
    let Some(entry) = entries.into_iter().next() else {
        return Err(call.unexpected());
    };
    // Kafka names the absence of an error here, and only here.
    let message = match entry.error_message {
        Some(message) if !message.is_empty() => message,
        Some(_) | None => StrBytes::from("NONE"),
    };
    call.respond(&build!(FindCoordinatorResponse {
        error_code: entry.error_code,
        error_message: Some(message),
        node_id: entry.node_id,
        host: entry.host,
        port: entry.port,
    }))
}
