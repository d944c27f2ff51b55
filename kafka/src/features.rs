//! Features that clients and tools are told of, with their levels.
//!
//! Owns: [`FEATURES`], the source of `ApiVersions` and `UpdateFeatures`.
//! Never: lists a feature whose behaviour is not complete: clients rely on it.
//! Invariants: each of Kafka's features has one level, which is always on. Only the cluster's own level can be raised.
//! Source: KIP-584, KIP-890.

use api::levels::{BASE_LEVEL, FEATURE_NAME};

use crate::config::KafkaConfig;

/// One feature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Feature {
    /// Its name in Kafka.
    pub(crate) name: &'static str,
    /// The supported and enabled level.
    pub(crate) level: i16,
}

/// Every feature, by name.
pub(crate) const FEATURES: &[Feature] = &[
    // There are groups of the consumer protocol.  spec: KIP-848
    Feature {
        name: "group.version",
        level: 1,
    },
    // There are share groups, with dead-letter topics.  spec: KIP-932, KIP-1191
    Feature {
        name: "share.version",
        level: 2,
    },
    // There are streams groups.  spec: KIP-1071
    Feature {
        name: "streams.version",
        level: 1,
    },
    // Partitions are added with their first record, and each transaction has an epoch.  spec:
    // KIP-890
    Feature {
        name: "transaction.version",
        level: 2,
    },
];

/// The feature of this name.
pub(crate) fn find(name: &str) -> Option<&'static Feature> {
    FEATURES.iter().find(|feature| feature.name == name)
}

/// Every feature with its lowest, present and highest level.
pub(crate) fn announced(config: &KafkaConfig) -> impl Iterator<Item = (&'static str, [i16; 3])> {
    let own = [config.levels.lowest, level(config), config.levels.highest];
    let fixed = FEATURES.iter().map(|one| (one.name, [one.level; 3]));
    fixed.chain([(FEATURE_NAME, own.map(u16::cast_signed))])
}

/// Clients keep the levels with the highest epoch, so it counts the raises.
pub(crate) fn epoch(config: &KafkaConfig) -> i64 {
    i64::from(level(config) - BASE_LEVEL)
}

fn level(config: &KafkaConfig) -> u16 {
    u16::try_from(config.level.get()).map_or(u16::MAX, |level| level.max(BASE_LEVEL))
}
