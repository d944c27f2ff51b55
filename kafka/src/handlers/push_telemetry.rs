//! `PushTelemetry` (72).
//!
//! Owns: counting telemetry pushes.
//! Never: stores or parses the metrics; the broker's own metrics count the pushes.
//! Invariants: a refused push is counted as refused, with Kafka's code.
//! Source: docs/design/kafka.md#newer-protocols; KIP-714.

use api::SessionError;

use super::get_telemetry_subscriptions::ask;
use crate::codec::build;
use crate::codec::message::{PushTelemetryRequest, PushTelemetryResponse};
use crate::error_map::Code;
use crate::frame::Request;
use crate::gather::{Call, Response, Step};
use crate::telemetry::Push;

/// Ids that Kafka keeps for itself: below this there are two.
const FIRST_FREE_ID: u128 = 2;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let id = request.client_id().into_owned();
    let body: PushTelemetryRequest = call.decode(request)?;
    let instance = body.client_instance_id.to_bytes();
    if u128::from_be_bytes(instance) < FIRST_FREE_ID {
        return respond(call, Err(Code::InvalidRequest)).map(Step::Done);
    }
    let push = Push {
        subscription: body.subscription_id,
        is_last: body.terminating,
        codec: body.compression_type,
        bytes: body.metrics.len(),
    };
    Ok(ask(call, (id, Some(instance)), move |call, plan| {
        let now = call.now.instant;
        let outcome = plan.and_then(|plan| call.kept.telemetry.push(now, &plan, push));
        respond(call, outcome.map(|()| push.bytes))
    }))
}

fn respond(call: &mut Call<'_>, outcome: Result<usize, Code>) -> Result<Response, SessionError> {
    let meters = &call.context.meters;
    let code = match outcome {
        Ok(bytes) => {
            meters.telemetry_pushes.add(1);
            let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
            meters.telemetry_bytes.add(bytes);
            Code::None
        }
        Err(code) => {
            meters.telemetry_refused.add(1);
            code
        }
    };
    call.respond(&build!(PushTelemetryResponse {
        error_code: code.to_wire()
    }))
}
