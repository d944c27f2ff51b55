//! `UnregisterBroker` (64).
//!
//! Owns: the request as a decommission without moves.
//! Never: drops a replica, as Kafka does: a broker that keeps one is refused.
//! Invariants: success means that the controller removes the broker as soon as it has no replica and no vote.
//! Source: docs/design/kafka.md#administration; KIP-631, ADR-0044.

use api::moves::{Duty, DutyChange, Reassignment};
use api::{ClusterCommand, ClusterReply, Reply, SessionError};
use model::ids::BrokerId;

use super::values;
use crate::codec::build;
use crate::codec::message::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use crate::error_map;
use crate::frame::Request;
use crate::gather::{self, Call, Step};

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: UnregisterBrokerRequest = call.decode(request)?;
    let command = ClusterCommand::SetDuty(Box::new(DutyChange {
        // A negative id becomes one that no broker has.
        broker: BrokerId::new(body.broker_id.cast_unsigned()),
        duty: Duty::Leaving,
        reassignment: Reassignment::default(),
    }));
    Ok(gather::ask(call, command, |call, reply| {
        let Reply::Cluster(ClusterReply::DutySet(result)) = reply else {
            return Err(call.unexpected());
        };
        let (error_code, error_message) = values::outcome(&result, error_map::metadata);
        call.respond(&build!(UnregisterBrokerResponse {
            error_code,
            error_message
        }))
    }))
}
