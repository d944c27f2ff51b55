//! `UpdateFeatures` (57).
//!
//! Owns: validation of an update, in Kafka's order.
//! Never: lowers a level, or changes one of Kafka's features.
//! Invariants: one update that is refused refuses them all.
//! Source: docs/design/kafka.md#administration; KIP-584, KIP-778 (1), KIP-1022 (2).

use api::access::Operation;
use api::error::MetadataError;
use api::levels::{FEATURE_NAME, Raise};
use api::{ClusterCommand, ClusterReply, Reply, SessionError};

use crate::codec::message::update_features_request::FeatureUpdateKey;
use crate::codec::message::update_features_response::UpdatableFeatureResult;
use crate::codec::message::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use crate::codec::{StrBytes, build};
use crate::error_map::{self, Code};
use crate::features;
use crate::frame::Request;
use crate::gather::{self, Call, Response, Step};

/// Upgrade, safe downgrade, unsafe downgrade.
const UPGRADE_TYPES: std::ops::RangeInclusive<i8> = 1..=3;
/// From this version on there is no result per feature.
const FIRST_WITHOUT_RESULTS: i16 = 2;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    if let Some(denial) = call.denial(Operation::Alter) {
        let response = build!(UpdateFeaturesResponse {
            error_code: denial.code.to_wire(),
            error_message: Some(denial.message.into()),
        });
        return call.respond(&response).map(Step::Done);
    }
    let body: UpdateFeaturesRequest = call.decode(request)?;
    let updates = body.feature_updates;
    let mut own = updates
        .iter()
        .filter(|one| one.feature.as_str() == FEATURE_NAME);
    let (level, is_repeated) = (
        own.next().map(|one| one.max_version_level),
        own.next().is_some(),
    );
    let refusal = updates.iter().find_map(|update| {
        let reason = refused(update)?;
        let (level, feature) = (update.max_version_level, update.feature.as_str());
        Some(format!(
            "level {level} of feature {feature:?} is refused: {reason}"
        ))
    });
    let refusal = refusal.or_else(|| is_repeated.then(|| format!("{FEATURE_NAME} is named twice")));
    let Some(level) = level.filter(|_| refusal.is_none()) else {
        let outcome = refusal.map_or(Ok(()), |why| Err(MetadataError::InvalidRequest(why)));
        return respond(call, updates, outcome).map(Step::Done);
    };
    let command = ClusterCommand::RaiseLevel(Raise {
        level: level.cast_unsigned(),
        is_dry_run: body.validate_only,
    });
    Ok(gather::ask(call, command, move |call, reply| match reply {
        Reply::Cluster(ClusterReply::LevelRaised(outcome)) => respond(call, updates, outcome),
        _ => Err(call.unexpected()),
    }))
}

fn respond(
    call: &mut Call<'_>,
    updates: Vec<FeatureUpdateKey>,
    outcome: Result<(), MetadataError>,
) -> Result<Response, SessionError> {
    let (error_code, error_message) = match &outcome {
        Err(MetadataError::InvalidRequest(why)) => (
            Code::InvalidUpdateVersion.to_wire(),
            Some(StrBytes::from(format!("no feature was changed: {why}"))),
        ),
        other => super::values::outcome(other, error_map::metadata),
    };
    let results = match outcome.is_err() || call.version() >= FIRST_WITHOUT_RESULTS {
        true => Vec::new(),
        false => updates.into_iter().map(accepted).collect(),
    };
    call.respond(&build!(UpdateFeaturesResponse {
        error_code,
        error_message,
        results
    }))
}

fn refused(update: &FeatureUpdateKey) -> Option<String> {
    if !UPGRADE_TYPES.contains(&update.upgrade_type) {
        return Some(format!("upgrade type {} is unknown", update.upgrade_type));
    }
    if update.max_version_level < 0 {
        return Some("a level is not negative".to_owned());
    }
    match features::find(&update.feature) {
        None if update.feature.as_str() == FEATURE_NAME => None,
        None => Some("this broker does not have it".to_owned()),
        Some(feature) if feature.level != update.max_version_level => {
            Some(format!("this broker has level {} only", feature.level))
        }
        Some(_) => None,
    }
}

fn accepted(update: FeatureUpdateKey) -> UpdatableFeatureResult {
    build!(UpdatableFeatureResult {
        feature: update.feature,
        error_message: None,
    })
}
