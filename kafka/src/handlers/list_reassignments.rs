//! `ListPartitionReassignments` (46).
//!
//! Owns: the answer while replicas cannot move.
//! Never: checks that the named partitions exist; neither does Kafka.
//! Invariants: the list is empty.
//! Source: docs/design/kafka.md#administration; KIP-455.

use api::SessionError;
use api::access::Operation;

use crate::codec::build;
use crate::codec::message::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};
use crate::frame::Request;
use crate::gather::{Call, Step};

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    if let Some(denial) = call.denial(Operation::Describe) {
        let response = build!(ListPartitionReassignmentsResponse {
            error_code: denial.code.to_wire(),
            error_message: Some(denial.message.into()),
        });
        return call.respond(&response).map(Step::Done);
    }
    let _: ListPartitionReassignmentsRequest = call.decode(request)?;
    let nothing = ListPartitionReassignmentsResponse::default();
    call.respond(&nothing).map(Step::Done)
}
