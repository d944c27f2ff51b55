//! `EndTxn` (26): a producer commits or aborts.
//!
//! Owns: which version of transactions a request belongs to.
//! Never: ends anything; the coordinator does.
//! Invariants: from version 5 on the answer carries the producer's id and epoch for its next
//! transaction.
//! Source: docs/design/kafka.md#transactions; KIP-98, KIP-360 (2), KIP-890 (5).

use api::error::TransactionError;
use api::transaction::{End, Enrolment, Identity, Wanted};
use api::{Reply, SessionError, TransactionCommand, TransactionReply};

use super::values;
use crate::codec::build;
use crate::codec::message::{EndTxnRequest, EndTxnResponse};
use crate::error_map;
use crate::frame::Request;
use crate::gather::{self, Call, Response, Step};

/// First version with an error code for a fenced producer.
const FIRST_WITH_FENCED: i16 = 2;
/// First version in which each transaction has an epoch of its own.
const FIRST_WITH_EPOCHS: i16 = 5;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: EndTxnRequest = call.decode(request)?;
    let Some(producer) = values::identity(body.producer_id, body.producer_epoch) else {
        return respond(call, Err(TransactionError::OtherProducer)).map(Step::Done);
    };
    let command = TransactionCommand::End(End {
        id: values::text(&body.transactional_id),
        producer,
        wanted: match body.committed {
            true => Wanted::Commit,
            false => Wanted::Abort,
        },
        enrolment: match call.version() >= FIRST_WITH_EPOCHS {
            true => Enrolment::Implicit,
            false => Enrolment::Explicit,
        },
    });
    Ok(gather::ask(call, command, |call, reply| match reply {
        Reply::Transaction(TransactionReply::Identity(result)) => respond(call, result),
        _ => Err(call.unexpected()),
    }))
}

fn respond(
    call: &mut Call<'_>,
    result: Result<Identity, TransactionError>,
) -> Result<Response, SessionError> {
    let response = match result {
        Ok(_) if call.version() < FIRST_WITH_EPOCHS => EndTxnResponse::default(),
        Ok(next) => build!(EndTxnResponse {
            producer_id: values::wire_producer(next.id),
            producer_epoch: values::wire_producer_epoch(next.epoch),
        }),
        Err(error) => {
            let code = error_map::transaction(error);
            let is_new = call.version() >= FIRST_WITH_FENCED;
            let code = if is_new { code } else { code.without_fenced() };
            build!(EndTxnResponse {
                error_code: code.to_wire()
            })
        }
    };
    call.respond(&response)
}
