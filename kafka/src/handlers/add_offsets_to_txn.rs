//! `AddOffsetsToTxn` (25): a transaction will commit offsets of a group.
//!
//! Owns: the form of the answer.
//! Never: keeps a transaction; its coordinator does.
//! Invariants: none.
//! Source: docs/design/kafka.md#transactions; KIP-98, KIP-360 (2).

use api::error::TransactionError;
use api::{Reply, SessionError, TransactionCommand, TransactionReply};

use super::values;
use crate::codec::build;
use crate::codec::message::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{self, Call, Response, Step};

/// First version with an error code for a fenced producer.
const FIRST_WITH_FENCED: i16 = 2;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: AddOffsetsToTxnRequest = call.decode(request)?;
    let Some(producer) = values::identity(body.producer_id, body.producer_epoch) else {
        return respond(call, Err(TransactionError::OtherProducer)).map(Step::Done);
    };
    let command = TransactionCommand::AddGroup {
        id: values::text(&body.transactional_id),
        producer,
        group: values::text(&body.group_id),
    };
    Ok(gather::ask(call, command, |call, reply| match reply {
        Reply::Transaction(TransactionReply::Done(result)) => respond(call, result),
        _ => Err(call.unexpected()),
    }))
}

fn respond(
    call: &mut Call<'_>,
    result: Result<(), TransactionError>,
) -> Result<Response, SessionError> {
    let code = result.map_or_else(error_map::transaction, |()| Code::None);
    let is_new = call.version() >= FIRST_WITH_FENCED;
    let code = if is_new { code } else { code.without_fenced() };
    call.respond(&build!(AddOffsetsToTxnResponse {
        error_code: code.to_wire()
    }))
}
