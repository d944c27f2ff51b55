//! Features that clients and tools are told of, with their levels.
//!
//! Owns: [`FEATURES`], the source of `ApiVersions` and `UpdateFeatures`.
//! Never: lists a feature whose behaviour is not complete: clients rely on it.
//! Invariants: each has one level, which is always on, so that nothing can be raised or lowered.
//! Source: KIP-584, KIP-890.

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
