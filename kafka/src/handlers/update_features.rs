//! `UpdateFeatures` (57).
//!
//! Owns: validation of an update, in Kafka's order.
//! Never: changes a level: each feature has one.
//! Invariants: one update that is refused refuses them all.
//! Source: docs/design/kafka.md#administration; KIP-584, KIP-778 (1), KIP-1022 (2).

use api::SessionError;
use api::access::Operation;

use crate::codec::message::update_features_request::FeatureUpdateKey;
use crate::codec::message::update_features_response::UpdatableFeatureResult;
use crate::codec::message::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use crate::codec::{StrBytes, build};
use crate::error_map::Code;
use crate::features;
use crate::frame::Request;
use crate::gather::{Call, Step};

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
    let refusal = body.feature_updates.iter().find_map(|update| {
        let reason = refused(update)?;
        let (level, feature) = (update.max_version_level, update.feature.as_str());
        Some(format!(
            "no feature was changed: level {level} of feature {feature:?} is refused: {reason}"
        ))
    });
    let response = match refusal {
        Some(message) => build!(UpdateFeaturesResponse {
            error_code: Code::InvalidUpdateVersion.to_wire(),
            error_message: Some(StrBytes::from(message)),
        }),
        None => build!(UpdateFeaturesResponse {
            error_message: None,
            results: match call.version() >= FIRST_WITHOUT_RESULTS {
                true => Vec::new(),
                false => body.feature_updates.into_iter().map(unchanged).collect(),
            },
        }),
    };
    call.respond(&response).map(Step::Done)
}

fn refused(update: &FeatureUpdateKey) -> Option<String> {
    if !UPGRADE_TYPES.contains(&update.upgrade_type) {
        return Some(format!("upgrade type {} is unknown", update.upgrade_type));
    }
    if update.max_version_level < 0 {
        return Some("a level is not negative".to_owned());
    }
    match features::find(&update.feature) {
        None => Some("this broker does not have it".to_owned()),
        Some(feature) if feature.level != update.max_version_level => {
            Some(format!("this broker has level {} only", feature.level))
        }
        Some(_) => None,
    }
}

fn unchanged(update: FeatureUpdateKey) -> UpdatableFeatureResult {
    build!(UpdatableFeatureResult {
        feature: update.feature,
        error_message: None,
    })
}
