//! `ApiVersions` (18): the supported APIs and versions.
//!
//! Owns: the answer from the version table; the answer to a client that is newer than the table.
//! Never: announces a feature whose behaviour is not complete: clients rely on it.
//! Invariants: the response header never has tagged fields.
//! Source: docs/design/kafka.md#versions, docs/design/kafka.md#connections; KIP-35, KIP-511, KIP-584, KIP-1242 (5).

use api::SessionError;

use super::values;
use crate::codec::message::ApiVersionsRequest;
use crate::codec::message::ApiVersionsResponse;
use crate::codec::message::api_versions_response::{
    ApiVersion, FinalizedFeatureKey, SupportedFeatureKey,
};
use crate::codec::{self, ResponseHeader, StrBytes, build};
use crate::config::KafkaConfig;
use crate::error_map::Code;
use crate::features;
use crate::frame::Request;
use crate::gather::{Call, Response, Step};
use crate::versions::{Api, ApiKey, TABLE};

/// The node id of a client that expects no particular broker.
const NO_NODE: i32 = -1;
/// First version in which clients name their software.
const FIRST_WITH_SOFTWARE: i16 = 3;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: ApiVersionsRequest = call.decode(request)?;
    let is_named = is_software_name(&body.client_software_name)
        && is_software_name(&body.client_software_version);
    let verdict = match call.version() >= FIRST_WITH_SOFTWARE && !is_named {
        true => Err(Code::InvalidRequest),
        false => check_goal(&body, call.config),
    };
    if let Err(code) = verdict {
        let error_code = code.to_wire();
        let refused = call.respond(&build!(ApiVersionsResponse { error_code }));
        return refused.map(Step::Done);
    }
    if call.version() >= FIRST_WITH_SOFTWARE {
        let telemetry = &mut call.kept.telemetry;
        telemetry.name_software(&body.client_software_name, &body.client_software_version);
    }
    let has_subscriptions = call.config.subscriptions.get() > 0;
    let announced = TABLE
        .iter()
        .filter(|api| has_subscriptions || !is_telemetry(api.key));
    let response = build!(ApiVersionsResponse {
        api_keys: announced.map(entry).collect(),
        supported_features: features::announced(call.config).map(supported).collect(),
        finalized_features_epoch: features::epoch(call.config),
        finalized_features: features::announced(call.config).map(finalized).collect(),
    });
    call.respond(&response).map(Step::Done)
}

pub(super) fn refuse(correlation: i32) -> Result<Response, SessionError> {
    let own = TABLE.iter().filter(|api| api.key == ApiKey::ApiVersions);
    let body = build!(ApiVersionsResponse {
        error_code: Code::UnsupportedVersion.to_wire(),
        api_keys: own.map(entry).collect(),
    });
    let header = ResponseHeader {
        correlation,
        is_tagged: false,
    };
    codec::encode(header, &body, 0)
        .map(Response::One)
        .map_err(|error| SessionError::Closed(error.to_string()))
}

/// Checks that the client reached the cluster and broker that it expects. Addresses can move
/// between clusters.  spec: KIP-1242
fn check_goal(body: &ApiVersionsRequest, own: &KafkaConfig) -> Result<(), Code> {
    match (body.cluster_id.as_deref(), body.node_id) {
        (None, NO_NODE) => Ok(()),
        (None, _) | (_, NO_NODE) => Err(Code::InvalidRequest),
        (Some(cluster), node) => {
            let is_here = cluster == own.cluster_id && node == values::wire_broker(own.broker);
            is_here.then_some(()).ok_or(Code::RebootstrapRequired)
        }
    }
}

/// Whether clients use this API to send their metrics.  spec: KIP-714
const fn is_telemetry(key: ApiKey) -> bool {
    matches!(
        key,
        ApiKey::GetTelemetrySubscriptions | ApiKey::PushTelemetry
    )
}

fn supported((name, [lowest, _, highest]): (&'static str, [i16; 3])) -> SupportedFeatureKey {
    build!(SupportedFeatureKey {
        name: StrBytes::from(name),
        min_version: lowest,
        max_version: highest,
    })
}

fn finalized((name, [_, level, _]): (&'static str, [i16; 3])) -> FinalizedFeatureKey {
    build!(FinalizedFeatureKey {
        name: StrBytes::from(name),
        max_version_level: level,
        min_version_level: level,
    })
}

fn entry(api: &Api) -> ApiVersion {
    build!(ApiVersion {
        api_key: api.key.to_wire(),
        min_version: api.advertised_min,
        max_version: api.max,
    })
}

// `[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?`  spec: KIP-511
fn is_software_name(name: &str) -> bool {
    let is_edge = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    let bytes = name.as_bytes();
    is_edge(bytes.first())
        && is_edge(bytes.last())
        && bytes
            .iter()
            .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.'))
}
