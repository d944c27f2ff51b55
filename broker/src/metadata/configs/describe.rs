//! Configs as tools see them.
//!
//! Owns: the answer to `ConfigCommand::Describe` for one resource.
//! Never: changes anything.
//! Invariants: all keys of the resource unless keys were named, each with its source and synonyms.
//! Source: docs/design/kafka.md#configs.

use api::audit::{AUDIT_TOPIC, HEAD_CONFIG};
use api::error::MetadataError;
use api::metadata::{ConfigEntry, ConfigResource, ConfigSource, ConfigType, TopicKey};
use model::ids::BrokerId;

use super::super::image::{ConfigMap, NOTHING};
use super::super::{Image, view};
use super::canonical::canonical;
use super::value::{Candidate, Lookup};
use super::{
    Effect, KeyDef, Mutability, broker_key, broker_keys, group_keys, telemetry_keys, topic_keys,
};
use crate::config::BrokerConfig;

/// Describes one resource; `keys` of `None` means all.
///
/// # Errors
/// The topic is unknown or its name illegal; the broker is not this one.
pub fn describe_configs(
    image: &Image,
    config: &BrokerConfig,
    resource: &ConfigResource,
    keys: Option<&[String]>,
) -> Result<Vec<ConfigEntry>, MetadataError> {
    let lookup = Lookup { image, config };
    let is_wanted = |name: &str| keys.is_none_or(|keys| keys.iter().any(|key| key == name));
    match resource {
        ConfigResource::Topic(name) if let Some(view) = image.view_by_name(name) => {
            Ok(topic_entries(lookup, &view.configs, is_wanted))
        }
        ConfigResource::Topic(name) => {
            let key = || TopicKey::Name(name.clone());
            let topic = image
                .topic_by_name(name)
                .ok_or_else(|| view::missing(&key()))?;
            let mut entries = topic_entries(lookup, &topic.configs, is_wanted);
            if name == AUDIT_TOPIC && is_wanted(HEAD_CONFIG) {
                entries.extend(image.audit_head(config.broker).map(audit_head));
            }
            Ok(entries)
        }
        ConfigResource::Group(name) => {
            named(name)?;
            let set = image.group_configs(name);
            let entry = |def| entry(def, &lookup.candidates(def, set, ConfigSource::Group));
            let defs = group_keys().iter().filter(|def| is_wanted(def.name));
            Ok(defs.map(entry).collect())
        }
        ConfigResource::ClientMetrics(name) => {
            named(name)?;
            let set = image.client_metrics(name).unwrap_or(&NOTHING);
            let defs = telemetry_keys().iter().filter(|def| is_wanted(def.name));
            let own = ConfigSource::ClientMetrics;
            Ok(defs
                .map(|def| bare_entry(def, &lookup.candidates(def, set, own)))
                .collect())
        }
        ConfigResource::Broker(None) => Ok(cluster_entries(lookup)
            .filter(|entry| is_wanted(&entry.name))
            .collect()),
        ConfigResource::Broker(Some(broker)) => {
            check_own(config, *broker)?;
            let defs = broker_keys().into_iter().filter(|def| is_wanted(def.name));
            Ok(defs.map(|def| broker_entry(lookup, &def)).collect())
        }
    }
}

/// The configs of a topic or a view with these overrides. The two have no key in common.
#[must_use]
pub fn topic_entries(
    lookup: Lookup<'_>,
    overrides: &ConfigMap,
    is_wanted: impl Fn(&str) -> bool,
) -> Vec<ConfigEntry> {
    let is_view = overrides.contains_key(api::view::OF);
    topic_keys()
        .iter()
        .filter(|def| def.name.starts_with(api::view::PREFIX) == is_view)
        .filter(|def| def.effect != Effect::Dead || overrides.contains_key(def.name))
        .filter(|def| is_wanted(def.name))
        .map(|def| topic_entry(lookup, def, overrides))
        .collect()
}

/// Groups and subscriptions have no common configs.
fn named(name: &str) -> Result<(), MetadataError> {
    match name {
        "" => Err(MetadataError::InvalidRequest(
            "the resource has no name: there are no configs for all of them".to_owned(),
        )),
        _ => Ok(()),
    }
}

fn topic_entry(lookup: Lookup<'_>, def: &'static KeyDef, overrides: &ConfigMap) -> ConfigEntry {
    bare_entry(def, &lookup.topic_candidates(def, overrides))
}

// A default without a broker key has no synonym.
fn bare_entry(def: &KeyDef, candidates: &[Candidate]) -> ConfigEntry {
    let mut entry = entry(def, candidates);
    if def.synonyms.is_empty() {
        entry
            .synonyms
            .retain(|(.., source)| *source != ConfigSource::Default);
    }
    entry
}

fn broker_entry(lookup: Lookup<'_>, def: &KeyDef) -> ConfigEntry {
    entry(def, &lookup.broker_candidates(def))
}

/// Lists only the keys that are set: the cluster-wide resource has no defaults of its own.
fn cluster_entries(lookup: Lookup<'_>) -> impl Iterator<Item = ConfigEntry> {
    lookup
        .image
        .broker_configs(None)
        .into_iter()
        .flatten()
        .filter_map(|(name, value)| {
            let def = broker_key(name)?;
            let source = ConfigSource::DynamicDefaultBroker;
            Some(entry(
                &def,
                &[Candidate {
                    name: def.name,
                    value: value.clone(),
                    factor: 1,
                    source,
                }],
            ))
        })
}

fn entry(def: &KeyDef, candidates: &[Candidate]) -> ConfigEntry {
    let strongest = candidates.first();
    ConfigEntry {
        name: def.name.to_owned(),
        value: strongest.map(|candidate| canonical(def, &candidate.scaled())),
        source: strongest.map_or(ConfigSource::Default, |candidate| candidate.source),
        kind: def.kind,
        documentation: def.documentation,
        is_read_only: def.mutability == Mutability::ReadOnly,
        synonyms: candidates
            .iter()
            .map(|place| {
                (
                    place.name.to_owned(),
                    Some(canonical(def, &place.value)),
                    place.source,
                )
            })
            .collect(),
    }
}

/// Static and dynamic values of another broker are known there only.
pub(in super::super) fn check_own(
    config: &BrokerConfig,
    broker: BrokerId,
) -> Result<(), MetadataError> {
    if broker == config.broker {
        return Ok(());
    }
    let own = config.broker;
    Err(MetadataError::InvalidRequest(format!(
        "unexpected broker id {broker}: this is broker {own}"
    )))
}

fn audit_head(head: &str) -> ConfigEntry {
    ConfigEntry {
        name: HEAD_CONFIG.to_owned(),
        value: Some(head.to_owned()),
        source: ConfigSource::Default,
        kind: ConfigType::String,
        documentation: "The newest signed head of the audit log, as the metadata hold it.",
        is_read_only: true,
        synonyms: Vec::new(),
    }
}
