//! Which metrics a client is asked for.
//!
//! Owns: matching a client with the subscriptions of the image, and the id of their combined plan.
//! Never: keeps anything of a client; its connection does.
//! Invariants: the same subscriptions and client give the same answer on every broker and after every start.
//! Source: KIP-714.

use api::cluster::{TelemetryClient, TelemetryPlan};
use model::ids::uuid_text;
use regex_lite::{Regex, RegexBuilder};

use super::Image;
use super::configs::check::elements;
use super::image::ConfigMap;

/// Time between two pushes without a subscription that says otherwise.
const INTERVAL_MS: u32 = 300_000;

/// Stands for every metric.
const ALL: &str = "*";

/// Bytes that a pattern may take when it is compiled.
const PATTERN_BYTES_MAX: usize = 64 * 1024;

/// The client property that a pattern matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Property {
    /// `client_instance_id`.
    InstanceId,
    /// `client_id`.
    Id,
    /// `client_software_name`.
    SoftwareName,
    /// `client_software_version`.
    SoftwareVersion,
    /// `client_source_address`.
    SourceAddress,
    /// `client_source_port`.
    SourcePort,
}

/// One condition of a subscription.
#[derive(Debug)]
pub struct Condition {
    property: Property,
    pattern: Regex,
}

/// The conditions in a value of `match`; `None` if one is invalid.
#[must_use]
pub fn conditions(value: &str) -> Option<Vec<Condition>> {
    elements(value).map(condition).collect()
}

fn condition(element: &str) -> Option<Condition> {
    let (property, pattern) = element.split_once('=')?;
    let property = match property.trim() {
        "client_instance_id" => Property::InstanceId,
        "client_id" => Property::Id,
        "client_software_name" => Property::SoftwareName,
        "client_software_version" => Property::SoftwareVersion,
        "client_source_address" => Property::SourceAddress,
        "client_source_port" => Property::SourcePort,
        _ => return None,
    };
    let pattern = pattern.trim();
    if pattern.is_empty() || pattern.contains('=') {
        return None;
    }
    // The pattern must fit the whole value.
    let pattern = RegexBuilder::new(&format!("^(?:{pattern})$"))
        .size_limit(PATTERN_BYTES_MAX)
        .build()
        .ok()?;
    Some(Condition { property, pattern })
}

/// The combined plan of all subscriptions that match this client; `fresh` is its instance id if it
/// has none.
#[must_use]
pub fn plan(image: &Image, client: &TelemetryClient, fresh: [u8; 16]) -> TelemetryPlan {
    let instance = client.instance.unwrap_or(fresh);
    let mut metrics: Vec<String> = Vec::new();
    let mut interval_ms = INTERVAL_MS;
    let subscriptions = image.client_metrics.values();
    for subscription in subscriptions.filter(|subscription| is_for(subscription, client, &instance))
    {
        let wanted = subscription.get("metrics").map_or("", String::as_str);
        metrics.extend(elements(wanted).map(str::to_owned));
        let interval = subscription.get("interval.ms");
        let interval = interval.and_then(|value| value.trim().parse().ok());
        interval_ms = interval_ms.min(interval.unwrap_or(INTERVAL_MS));
    }
    metrics.sort_unstable();
    metrics.dedup();
    if metrics.iter().any(|metric| metric == ALL) {
        metrics = vec![ALL.to_owned()];
    }
    TelemetryPlan {
        instance,
        metrics,
        interval_ms,
    }
}

fn is_for(subscription: &ConfigMap, client: &TelemetryClient, instance: &[u8; 16]) -> bool {
    let value = subscription.get("match").map_or("", String::as_str);
    let Some(conditions) = conditions(value) else {
        return false;
    };
    let value = |property| match property {
        Property::InstanceId => uuid_text(instance),
        Property::Id => client.id.clone(),
        Property::SoftwareName => client.software_name.clone(),
        Property::SoftwareVersion => client.software_version.clone(),
        Property::SourceAddress => client.address.ip().to_string(),
        Property::SourcePort => client.address.port().to_string(),
    };
    let mut conditions = conditions.iter();
    conditions.all(|condition| condition.pattern.is_match(&value(condition.property)))
}
