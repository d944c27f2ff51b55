//! The switch that makes a topic act on record headers.
//!
//! Owns: the mark of a topic whose switch was ever on, and the conflict with compaction.
//! Never: removes the mark: parked records stay in the log, and must stay hidden.
//! Invariants: a topic with the switch or the mark is not compacted.
//! Source: docs/design/delays.md#the-switch.

use api::error::MetadataError;

use super::TopicState;
use super::configs::check::{boolean, elements, trimmed};
use super::configs::topic_key;
use super::configs::value::Lookup;
use super::image::ConfigMap;

const SWITCH: &str = "rapidmq.headers.enable";

/// A key among the configs of a topic that no client sees or sets.
const MARK: &str = "rapidmq.headers.used";

impl TopicState {
    /// Whether `rapidmq.headers.enable` is on, or ever was.
    #[must_use]
    pub fn has_acted_on_headers(&self) -> bool {
        is_on(&self.configs) || self.configs.contains_key(MARK)
    }
}

pub(super) fn is_on(configs: &ConfigMap) -> bool {
    configs
        .get(SWITCH)
        .and_then(|value| boolean(trimmed(value)))
        == Some(true)
}

/// Puts the mark into the next configs of a topic, if it needs one.
pub(super) fn keep_mark(topic: &TopicState, next: &mut ConfigMap) {
    if topic.has_acted_on_headers() && !is_on(next) {
        next.insert(MARK.to_owned(), "true".to_owned());
    }
}

/// Compaction could remove a waiting record, or the mark that says that it was published.
pub(super) fn check_policy(lookup: Lookup<'_>, configs: &ConfigMap) -> Result<(), MetadataError> {
    let policies = topic_key("cleanup.policy").map(|def| lookup.topic_value(def, configs));
    let is_compacted = policies.is_some_and(|all| elements(&all).any(|one| one == "compact"));
    if is_compacted && (is_on(configs) || configs.contains_key(MARK)) {
        return Err(MetadataError::InvalidConfig(format!(
            "a topic that has or had {SWITCH}=true cannot be compacted, because delayed records wait in its log; \
             fix: set cleanup.policy=delete, or use another topic"
        )));
    }
    Ok(())
}
