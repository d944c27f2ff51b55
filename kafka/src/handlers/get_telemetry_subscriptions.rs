//! `GetTelemetrySubscriptions` (71).
//!
//! Owns: the subscription that a client receives.
//! Never: asks for metrics that no subscription wants: without one, clients stay quiet.
//! Invariants: a client that has no instance id gets one.
//! Source: docs/design/kafka.md#newer-protocols; KIP-714.

use api::cluster::{TelemetryClient, TelemetryPlan};
use api::{ClusterCommand, ClusterReply, Reply, SessionError};

use crate::codec::message::{GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse};
use crate::codec::{StrBytes, Uuid, build};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{self, Call, Response, Step};
use crate::telemetry::PUSH_BYTES_MAX;

/// Codecs in the order of preference: zstd, lz4, gzip, snappy.
const CODECS: [i8; 4] = [4, 3, 1, 2];

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let id = request.client_id().into_owned();
    let body: GetTelemetrySubscriptionsRequest = call.decode(request)?;
    let instance = body.client_instance_id.to_bytes();
    let instance = (instance != [0; 16]).then_some(instance);
    Ok(ask(call, (id, instance), |call, plan| match plan {
        Ok(plan) => respond(call, plan),
        Err(code) => refuse(call, code),
    }))
}

/// Fetches the client's telemetry plan and builds the response with `finish`.
pub(super) fn ask<F>(
    call: &mut Call<'_>,
    (id, instance): (String, Option<[u8; 16]>),
    finish: F,
) -> Step
where
    F: FnOnce(&mut Call<'_>, Result<TelemetryPlan, Code>) -> Result<Response, SessionError>
        + 'static,
{
    let software = call.kept.telemetry.software();
    let client = TelemetryClient {
        instance,
        id,
        software_name: software.name,
        software_version: software.version,
        address: call.context.peer,
    };
    gather::ask(
        call,
        ClusterCommand::Telemetry(client),
        |call, reply| match reply {
            Reply::Cluster(ClusterReply::Telemetry(plan)) => {
                finish(call, plan.map_err(|error| error_map::metadata(&error)))
            }
            _ => Err(call.unexpected()),
        },
    )
}

fn refuse(call: &mut Call<'_>, code: Code) -> Result<Response, SessionError> {
    call.respond(&build!(GetTelemetrySubscriptionsResponse {
        error_code: code.to_wire()
    }))
}

fn respond(call: &mut Call<'_>, plan: TelemetryPlan) -> Result<Response, SessionError> {
    let subscription_id = match call.kept.telemetry.ask(call.now.instant, &plan) {
        Ok(subscription) => subscription,
        Err(code) => return refuse(call, code),
    };
    let metrics = plan.metrics.into_iter().map(StrBytes::from);
    call.respond(&build!(GetTelemetrySubscriptionsResponse {
        client_instance_id: Uuid::from_bytes(plan.instance),
        subscription_id,
        accepted_compression_types: CODECS.to_vec(),
        push_interval_ms: i32::try_from(plan.interval_ms).unwrap_or(i32::MAX),
        telemetry_max_bytes: i32::try_from(PUSH_BYTES_MAX).unwrap_or(i32::MAX),
        delta_temporality: true,
        requested_metrics: metrics.collect(),
    }))
}
