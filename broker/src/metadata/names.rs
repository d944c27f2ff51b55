//! Rules for topic names.
//!
//! Owns: internal names, the collision form.
//! Never: looks at existing topics.
//! Invariants: a legal name is a legal directory and metric name.
//! Source: docs/design/kafka.md#topics.

use api::audit::AUDIT_TOPIC;
pub use api::metadata::check_topic_name as check;

use super::OFFSETS_TOPIC;

/// Name of the topic that will hold transaction state; reserved.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";

/// Name of the log of Kafka's controllers; reserved.
pub const METADATA_TOPIC: &str = "__cluster_metadata";

/// Whether a topic of this name is written by brokers only.
#[must_use]
pub fn is_internal(name: &str) -> bool {
    name == OFFSETS_TOPIC || name == TRANSACTIONS_TOPIC || name == AUDIT_TOPIC
}

/// The form in which names collide: metrics of many tools turn `.` into `_`.
#[must_use]
pub fn fold(name: &str) -> String {
    name.replace('.', "_")
}
