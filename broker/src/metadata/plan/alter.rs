//! Checking config changes.
//!
//! Owns: which keys may be altered how, and rules between keys.
//! Never: changes an image.
//! Invariants: an accepted change leaves only valid values.
//! Source: docs/design/kafka.md#configs, KIP-339.

use api::audit::AUDIT_TOPIC;
use api::error::MetadataError;
use api::metadata::{ConfigChange, ConfigOp, ConfigResource, ConfigType, TopicKey};
use model::ids::BrokerId;

use super::super::codec::NAME_BYTES_MAX;
use super::super::configs::canonical::canonical;
use super::super::configs::check::trimmed;
use super::super::configs::describe::check_own;
use super::super::configs::value::Lookup;
use super::super::configs::{
    KeyDef, Mutability, broker_key, change, group_keys, telemetry_keys, topic_key,
};
use super::super::image::{ConfigMap, NOTHING};
use super::super::strength::MIN_ISR_KEY;
use super::super::{Image, ViewState, headers, view, views};
use crate::config::BrokerConfig;

/// Checks every change of a request; each gives the change to propose or why not.
#[must_use]
pub fn plan_alter(
    image: &Image,
    config: &BrokerConfig,
    changes: &[ConfigChange],
) -> Vec<Result<ConfigChange, MetadataError>> {
    let mut resources: Vec<&ConfigResource> =
        changes.iter().map(|change| &change.resource).collect();
    resources.sort_unstable();
    let lookup = Lookup { image, config };
    changes
        .iter()
        .map(|change| {
            if super::is_repeated(&resources, &change.resource) {
                let what = "a resource is named twice".to_owned();
                return Err(MetadataError::InvalidRequest(what));
            }
            check_keys_differ(change)?;
            plan_one(lookup, change)
        })
        .collect()
}

fn check_keys_differ(change: &ConfigChange) -> Result<(), MetadataError> {
    let mut keys: Vec<&str> = change
        .changes
        .iter()
        .map(|(key, ..)| key.as_str())
        .collect();
    keys.sort_unstable();
    match keys.windows(2).find(|pair| pair[0] == pair[1]) {
        Some(pair) => Err(MetadataError::InvalidRequest(format!(
            "config {} is altered twice",
            pair[0]
        ))),
        None => Ok(()),
    }
}

fn plan_one(lookup: Lookup<'_>, wanted: &ConfigChange) -> Result<ConfigChange, MetadataError> {
    match &wanted.resource {
        ConfigResource::Topic(name) if name == AUDIT_TOPIC && lookup.config.access.is_enforced => {
            let what = "no client changes the audit log; the broker's key audit.retention says how long it is kept";
            Err(MetadataError::Policy(what.to_owned()))
        }
        ConfigResource::Topic(name) => plan_topic(lookup, name, wanted),
        ConfigResource::Group(name) => {
            let present = lookup.image.group_configs(name);
            for (key, _, value) in &wanted.changes {
                let topic = value.as_deref().map(str::trim).unwrap_or_default();
                if key == "errors.deadletterqueue.topic.name" && !topic.is_empty() {
                    crate::metadata::settings::check_dead_letter_name(
                        lookup.image,
                        lookup.config,
                        topic,
                    )?;
                }
            }
            plan_named(
                (name, present),
                (group_keys(), unknown_group_config),
                wanted,
            )
        }
        ConfigResource::ClientMetrics(name) => {
            let present = lookup.image.client_metrics(name).unwrap_or(&NOTHING);
            let keys = (telemetry_keys(), unknown_telemetry_config as UnknownKey);
            plan_named((name, present), keys, wanted).map_err(|error| match error {
                MetadataError::InvalidConfig(what) if has_number(wanted) => {
                    MetadataError::InvalidRequest(what)
                }
                other => other,
            })
        }
        // Kafka has another code for every illegal change of a broker.
        ConfigResource::Broker(broker) => {
            plan_broker(lookup, *broker, wanted).map_err(|error| match error {
                MetadataError::InvalidConfig(what) => MetadataError::InvalidRequest(what),
                other => other,
            })
        }
    }
}

fn plan_topic(
    lookup: Lookup<'_>,
    name: &str,
    wanted: &ConfigChange,
) -> Result<ConfigChange, MetadataError> {
    if name.is_empty() {
        let what = "topics have no common configs: name one, or set the broker's";
        return Err(MetadataError::InvalidRequest(what.to_owned()));
    }
    if let Some(view) = lookup.image.view_by_name(name) {
        return plan_view(lookup, view, wanted);
    }
    let key = || TopicKey::Name(name.to_owned());
    let topic = lookup
        .image
        .topic_by_name(name)
        .ok_or_else(|| view::missing(&key()))?;
    let mut planned = wanted.clone();
    for (key, op, value) in &mut planned.changes {
        if *op == ConfigOp::Delete {
            continue;
        }
        let def = topic_key(key).ok_or_else(|| unknown_topic_config(key))?;
        check_op(def, *op, value.as_deref())?;
        let is_list_op = matches!(op, ConfigOp::Append | ConfigOp::Subtract);
        let is_static = || {
            def.synonyms
                .iter()
                .any(|synonym| lookup.fixed(synonym.name).is_some())
        };
        if is_list_op && !topic.configs.contains_key(def.name) && is_static() {
            let inherited = lookup.topic_value(def, &ConfigMap::new());
            resolve_static_list(def.name, &inherited, (op, value))?;
        }
    }
    let base = |key: &str| change::list_base(lookup.image, key);
    let mut after = change::changed(&topic.configs, &planned, base)?;
    headers::keep_mark(topic, &mut after);
    crate::metadata::dedup::keep_mark(topic, &mut after);
    for (key, value) in &after {
        if let Some(def) = topic_key(key) {
            def.check_value(value)?;
        }
    }
    views::check_no_view_configs(&after)?;
    views::check_views_of(lookup.image, topic, &after)?;
    check_together(lookup, &after)?;
    super::registry::check_configs(lookup, topic, &after)?;
    Ok(planned)
}

fn plan_view(
    lookup: Lookup<'_>,
    view: &ViewState,
    wanted: &ConfigChange,
) -> Result<ConfigChange, MetadataError> {
    for (key, op, value) in &wanted.changes {
        if *op != ConfigOp::Delete {
            let def = topic_key(key).ok_or_else(|| unknown_topic_config(key))?;
            check_op(def, *op, value.as_deref())?;
        }
    }
    let mut planned = wanted.clone();
    if !lookup.config.access.is_enforced {
        views::name_source(view, &mut planned);
    }
    let after = views::changed(view, &planned)?;
    let source = lookup.image.topic(view.source);
    views::check_view_configs(source.ok_or(MetadataError::UnknownTopic)?, &after)?;
    Ok(planned)
}

/// The error for a key that a kind of resource does not have.
type UnknownKey = fn(&str) -> MetadataError;

fn unknown_group_config(key: &str) -> MetadataError {
    MetadataError::InvalidConfig(format!("unknown group config name: {key}"))
}

fn unknown_telemetry_config(key: &str) -> MetadataError {
    MetadataError::InvalidRequest(format!("unknown client metrics config name: {key}"))
}

/// Kafka has another code for an interval out of bounds than for one that is no number.
fn has_number(wanted: &ConfigChange) -> bool {
    let mut changes = wanted.changes.iter();
    changes.any(|(key, _, value)| {
        let value = value.as_deref().unwrap_or_default();
        key == "interval.ms" && trimmed(value).parse::<i32>().is_ok()
    })
}

/// A change of a group or of a subscription, which inherit nothing that is written elsewhere.
fn plan_named(
    (name, present): (&str, &ConfigMap),
    (defs, unknown): (&[KeyDef], UnknownKey),
    wanted: &ConfigChange,
) -> Result<ConfigChange, MetadataError> {
    debug_assert!(
        defs.iter().all(|def| def.mutability == Mutability::Dynamic),
        "groups and subscriptions have no read-only keys"
    );
    if name.is_empty() || name.len() > NAME_BYTES_MAX {
        let what = format!("the name of what is configured must have 1 to {NAME_BYTES_MAX} bytes");
        return Err(MetadataError::InvalidRequest(what));
    }
    let find = |key: &str| defs.iter().find(|def| def.name == key);
    for (key, op, value) in &wanted.changes {
        if *op != ConfigOp::Delete {
            let def = find(key).ok_or_else(|| unknown(key))?;
            check_op(def, *op, value.as_deref())?;
        }
    }
    let after = change::changed(present, wanted, |_| String::new())?;
    for (key, value) in &after {
        if let Some(def) = find(key) {
            def.check_value(value)?;
        }
    }
    Ok(wanted.clone())
}

/// Where this broker's file gives an unset list its value, the change becomes a `Set` of the whole list:
/// another broker that applies it may have another file.
fn resolve_static_list(
    key: &str,
    inherited: &str,
    (op, value): (&mut ConfigOp, &mut Option<String>),
) -> Result<(), MetadataError> {
    debug_assert!(
        matches!(*op, ConfigOp::Append | ConfigOp::Subtract),
        "only a change of a list depends on the inherited value"
    );
    debug_assert!(value.is_some(), "the operation was checked");
    let one = ConfigChange {
        resource: ConfigResource::Broker(None),
        is_replacement: false,
        changes: vec![(key.to_owned(), *op, value.take())],
    };
    let mut after = change::changed(&ConfigMap::new(), &one, |_| inherited.to_owned())?;
    *op = ConfigOp::Set;
    *value = after.remove(key);
    debug_assert!(value.is_some(), "an emptied list is set, not deleted");
    Ok(())
}

fn plan_broker(
    lookup: Lookup<'_>,
    broker: Option<BrokerId>,
    wanted: &ConfigChange,
) -> Result<ConfigChange, MetadataError> {
    if let Some(broker) = broker {
        check_own(lookup.config, broker)?;
    }
    let empty = ConfigMap::new();
    let present = lookup.image.broker_configs(broker).unwrap_or(&empty);
    let mut planned = wanted.clone();
    if wanted.is_replacement {
        // Tools that replace the whole set send back what DescribeConfigs gave them, read-only keys included.
        planned
            .changes
            .retain(|(key, ..)| !is_unchanged_read_only(lookup, key, wanted));
    }
    for (key, op, value) in &mut planned.changes {
        if *op == ConfigOp::Delete {
            continue;
        }
        let def = broker_key(key)
            .ok_or_else(|| MetadataError::InvalidConfig(format!("unknown broker config {key}")))?;
        check_op(&def, *op, value.as_deref())?;
        if broker.is_some() && key == MIN_ISR_KEY {
            let what = format!(
                "{key} cannot differ between brokers: set it for a topic or for all brokers"
            );
            return Err(MetadataError::InvalidConfig(what));
        }
        if def.mutability == Mutability::ReadOnly {
            let what = format!("broker config {key} cannot be changed while the broker runs");
            return Err(MetadataError::InvalidConfig(what));
        }
        let is_list_op = matches!(op, ConfigOp::Append | ConfigOp::Subtract);
        let fixed = lookup
            .fixed(key)
            .filter(|_| is_list_op && !present.contains_key(key));
        if let Some(fixed) = fixed {
            resolve_static_list(key, fixed, (op, value))?;
        }
    }
    let base = |key: &str| change::list_base(lookup.image, key);
    let after = change::changed(present, &planned, base)?;
    for (key, value) in &after {
        if let Some(def) = broker_key(key) {
            def.check_value(value)?;
        }
    }
    Ok(planned)
}

fn is_unchanged_read_only(lookup: Lookup<'_>, key: &str, wanted: &ConfigChange) -> bool {
    debug_assert!(
        wanted.is_replacement,
        "only a replacement may repeat read-only keys"
    );
    let Some(def) = broker_key(key) else {
        return false;
    };
    let present = lookup
        .broker_candidates(&def)
        .into_iter()
        .next()
        .map(|found| canonical(&def, &found.value));
    let given = wanted
        .changes
        .iter()
        .find(|(name, ..)| name == key)
        .and_then(|(.., value)| value.as_ref())
        .map(|value| canonical(&def, value));
    def.mutability == Mutability::ReadOnly && given == present
}

fn check_op(def: &KeyDef, op: ConfigOp, value: Option<&str>) -> Result<(), MetadataError> {
    debug_assert_ne!(
        op,
        ConfigOp::Delete,
        "a deletion needs no value, so callers skip it"
    );
    let Some(value) = value else {
        let what = format!("no value for {}", def.name);
        return Err(MetadataError::InvalidRequest(what));
    };
    match op {
        ConfigOp::Delete => Ok(()),
        ConfigOp::Set => def.check_value(value),
        ConfigOp::Append | ConfigOp::Subtract if def.kind == ConfigType::List => Ok(()),
        ConfigOp::Append | ConfigOp::Subtract => {
            let what = format!("{} is not a list: it can be set or deleted only", def.name);
            Err(MetadataError::InvalidConfig(what))
        }
    }
}

/// Rules between keys of one topic.
pub(super) fn check_together(lookup: Lookup<'_>, after: &ConfigMap) -> Result<(), MetadataError> {
    let number = |name| {
        let def = topic_key(name)?;
        trimmed(&lookup.topic_value(def, after)).parse::<i64>().ok()
    };
    let (least, most) = (
        number("min.compaction.lag.ms"),
        number("max.compaction.lag.ms"),
    );
    if least > most {
        let what = "min.compaction.lag.ms is larger than max.compaction.lag.ms".to_owned();
        return Err(MetadataError::InvalidConfig(what));
    }
    crate::metadata::priorities::check_configs(after)?;
    headers::check_policy(lookup, after)
}

/// The error for a key that no topic has.
pub(super) fn unknown_topic_config(key: &str) -> MetadataError {
    MetadataError::InvalidConfig(format!("unknown topic config name: {key}"))
}
