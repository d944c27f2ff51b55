//! How many copies a topic should have, and how many must be in sync.
//!
//! Owns: the target replication factor, the effective `min.insync.replicas`, and which topics live in memory.
//! Never: reads local configuration: every broker must reach the same result.
//! Invariants: a topic never grows beyond the factor that its creator chose.
//! Source: docs/design/controller.md#growth, ADR-0036.

use api::audit::AUDIT_TOPIC;
use storage::Durability;

use super::configs::check::trimmed;
use super::{BrokerState, Image, TopicSettings, TopicState, partner_id};
use crate::config::BrokerConfig;

/// The topic config that keeps a chosen replication factor. It is not in the catalogue, so clients never see it.
pub const FACTOR_MARK: &str = "rapidmq.replicas";

/// Replicas of a topic without a chosen factor, as far as there are brokers.
pub(super) const FACTOR_DEFAULT: u16 = 3;

pub(super) const MIN_ISR_KEY: &str = "min.insync.replicas";

/// With one copy, the loss of a single disk would lose acknowledged records.
const MIN_ISR_DEFAULT: u16 = 2;

impl TopicState {
    /// The number of replicas up to which the topic's partitions grow as brokers join.
    #[must_use]
    pub fn factor_wanted(&self) -> usize {
        // A mirrored log carries the epochs of its source, which cannot tell replicas where they diverge.
        if self.is_audit_log() || self.mirror().is_some() {
            return 1;
        }
        let chosen = self.configs.get(FACTOR_MARK).filter(|_| !self.is_internal);
        usize::from(
            chosen
                .and_then(|text| text.parse().ok())
                .unwrap_or(FACTOR_DEFAULT),
        )
    }

    /// Each broker keeps its own partition of the audit log.
    pub(super) fn is_audit_log(&self) -> bool {
        self.is_internal && self.name == AUDIT_TOPIC
    }
}

impl Image {
    /// `min.insync.replicas` of a topic, before the number of replicas caps it.
    pub(super) fn min_isr_of(&self, topic: &TopicState) -> u16 {
        let beside = || self.topic(partner_id(topic.id)).filter(|_| topic.is_side());
        let topic = beside().map_or(topic, AsRef::as_ref);
        let of_cluster = || self.broker_configs(None)?.get(MIN_ISR_KEY);
        let text = topic.configs.get(MIN_ISR_KEY).or_else(of_cluster);
        let number = text.and_then(|text| trimmed(text).parse::<u32>().ok());
        number.map_or(MIN_ISR_DEFAULT, |number| {
            u16::try_from(number).unwrap_or(u16::MAX)
        })
    }

    /// Whether a broker acknowledges a topic's records before they are on its disk.
    #[must_use]
    pub fn is_in_memory(&self, topic: &TopicState, broker: &BrokerState) -> bool {
        if topic.is_internal || topic.mirror().is_some() {
            return false;
        }
        let default = broker
            .profile
            .iter()
            .filter(|profile| profile.is_memory_default);
        let config = BrokerConfig {
            broker: broker.id(),
            static_values: default
                .map(|_| ("rapidmq.durability".to_owned(), "memory".to_owned()))
                .collect(),
            ..BrokerConfig::default()
        };
        TopicSettings::from(topic, self, &config).log.durability == Durability::Memory
    }
}
