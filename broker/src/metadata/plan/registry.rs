//! The protection of the topic `_schemas`.
//!
//! Owns: which requests would make the schema registry forget, and how an operator allows them.
//! Never: protects a topic that loses records already; it must be possible to mend or replace it.
//! Invariants: a protected topic is compacted and on disk until an operator gives it up by name.
//! Source: docs/design/schemas.md#lost-records.

use api::error::MetadataError;
use api::schema::SCHEMAS_TOPIC;

use super::super::TopicState;
use super::super::configs::check::trimmed;
use super::super::configs::topic_key;
use super::super::configs::value::Lookup;
use super::super::image::ConfigMap;

/// Refuses the deletion of a protected topic.
pub(super) fn check_deletion(lookup: Lookup<'_>, topic: &TopicState) -> Result<(), MetadataError> {
    match is_protected(lookup, topic) {
        true => Err(refusal("be deleted")),
        false => Ok(()),
    }
}

/// Refuses configs under which a protected topic could lose records.
pub(super) fn check_configs(
    lookup: Lookup<'_>,
    topic: &TopicState,
    after: &ConfigMap,
) -> Result<(), MetadataError> {
    match is_protected(lookup, topic) && !keeps_all(lookup, after) {
        true => Err(refusal(
            "get cleanup.policy=delete or rapidmq.durability=memory",
        )),
        false => Ok(()),
    }
}

fn is_protected(lookup: Lookup<'_>, topic: &TopicState) -> bool {
    // The config has no effect on a compacted topic, and no tool sets it by accident.
    let is_given_up = || {
        let retention = topic.configs.get("retention.ms");
        retention.is_some_and(|ms| trimmed(ms) == "0")
    };
    topic.name == SCHEMAS_TOPIC && keeps_all(lookup, &topic.configs) && !is_given_up()
}

fn keeps_all(lookup: Lookup<'_>, configs: &ConfigMap) -> bool {
    let has = |key: &str, word: &str| {
        let def = topic_key(key);
        debug_assert!(def.is_some(), "the key exists");
        def.is_some_and(|def| lookup.topic_value(def, configs).contains(word))
    };
    !has("cleanup.policy", "delete") && !has("rapidmq.durability", "memory")
}

fn refusal(what: &str) -> MetadataError {
    MetadataError::Policy(format!(
        "topic {SCHEMAS_TOPIC} may not {what}: the schema registry would forget schemas and give their ids out again; \
         fix: to give up all schemas, first set retention.ms=0 on the topic"
    ))
}
