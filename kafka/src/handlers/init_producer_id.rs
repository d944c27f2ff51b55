//! `InitProducerId` (22): identities of idempotent and transactional producers.
//!
//! Owns: which of the two kinds of producers asks.
//! Never: hands out ids.
//! Invariants: transient trouble is answered with `COORDINATOR_LOAD_IN_PROGRESS`, the one code on which clients
//! of every age try again.
//! Source: docs/design/kafka.md#idempotence, docs/design/kafka.md#transactions; KIP-98, KIP-360 (3).

use api::error::MetadataError;
use api::transaction::{Begin, Identity};
use api::{
    ProducerCommand, ProducerReply, Reply, SessionError, TransactionCommand, TransactionReply,
};

use super::values;
use crate::codec::build;
use crate::codec::message::{InitProducerIdRequest, InitProducerIdResponse};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{self, Call, Response, Step};

/// First version with an error code for a fenced producer.
const FIRST_WITH_FENCED: i16 = 4;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: InitProducerIdRequest = call.decode(request)?;
    let known = values::identity(body.producer_id, body.producer_epoch);
    let is_half = (body.producer_id == -1) != (body.producer_epoch == -1);
    if is_half {
        return respond(call, Err(Code::InvalidRequest)).map(Step::Done);
    }
    let Some(id) = &body.transactional_id else {
        // Nothing proves that the identity which a client names is its own: it gets a fresh one, as in Kafka.
        return Ok(gather::ask(call, ProducerCommand::InitId, |call, reply| {
            let Reply::Producer(ProducerReply::Id(result)) = reply else {
                return Err(call.unexpected());
            };
            let identity = result.map(|(id, epoch)| Identity { id, epoch });
            respond(call, identity.map_err(|error| code(&error)))
        }));
    };
    let command = TransactionCommand::Begin(Begin {
        id: values::text(id),
        timeout_ms: body.transaction_timeout_ms,
        known,
    });
    Ok(gather::ask(call, command, |call, reply| {
        let Reply::Transaction(TransactionReply::Identity(result)) = reply else {
            return Err(call.unexpected());
        };
        let is_new = call.version() >= FIRST_WITH_FENCED;
        let result = result.map_err(|error| match error_map::transaction(error) {
            code if is_new => code,
            code => code.without_fenced(),
        });
        respond(call, result)
    }))
}

fn code(error: &MetadataError) -> Code {
    let code = error_map::metadata(error);
    if matches!(code, Code::RequestTimedOut | Code::PolicyViolation) {
        return Code::CoordinatorLoadInProgress;
    }
    code
}

fn respond(call: &mut Call<'_>, result: Result<Identity, Code>) -> Result<Response, SessionError> {
    let response = match result {
        Ok(identity) => build!(InitProducerIdResponse {
            producer_id: values::wire_producer(identity.id),
            producer_epoch: values::wire_producer_epoch(identity.epoch),
        }),
        Err(code) => build!(InitProducerIdResponse {
            error_code: code.to_wire(),
            producer_id: -1,
            producer_epoch: -1,
        }),
    };
    call.respond(&response)
}
