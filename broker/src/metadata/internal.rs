//! The topics that coordinators write.
//!
//! Owns: their partitions and configs when they are made.
//! Never: creates them. The offsets topic is created at the first start, the transactions topic at
//! the first coordinator lookup.
//! Invariants: durability is explicit, so that a broker-wide default of memory does not reach these
//! topics.
//! Source: docs/design/kafka.md#internal-topics; docs/design/interface.md#conventions.

use api::audit::AUDIT_TOPIC;
use api::metadata::NewTopic;

use super::settings::broker_number;
use super::{Image, OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use crate::config::BrokerConfig;

const CONFIGS: [(&str, &str); 4] = [
    ("cleanup.policy", "compact"),
    ("compression.type", "producer"),
    ("rapidmq.durability", "disk"),
    ("segment.bytes", "104857600"),
];

/// Committed offsets and groups.
#[must_use]
pub fn offsets_topic(config: &BrokerConfig) -> NewTopic {
    topic(OFFSETS_TOPIC, config.offsets_partitions)
}

/// Transactional ids.
#[must_use]
pub fn transactions_topic(image: &Image, config: &BrokerConfig) -> NewTopic {
    let partitions = broker_number(image, config, "transaction.state.log.num.partitions");
    topic(
        TRANSACTIONS_TOPIC,
        u32::try_from(partitions).unwrap_or(u32::MAX),
    )
}

/// The audit log. The broker's own configuration decides its retention, so that no client can shorten it.
#[must_use]
pub fn audit_topic() -> NewTopic {
    let mut topic = topic(AUDIT_TOPIC, 1);
    topic.replication_factor = Some(1);
    topic.configs.retain(|(key, _)| key != "cleanup.policy");
    topic
}

fn topic(name: &str, partitions: u32) -> NewTopic {
    debug_assert!(
        super::is_internal(name),
        "clients cannot write a topic of this name"
    );
    let pair = |(key, value): (&str, &str)| (key.to_owned(), Some(value.to_owned()));
    NewTopic {
        name: name.to_owned(),
        partitions: Some(partitions),
        replication_factor: None,
        assignment: Vec::new(),
        configs: CONFIGS.into_iter().map(pair).collect(),
    }
}
