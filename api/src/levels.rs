//! Releases and the feature level of a cluster.
//!
//! Owns: the levels that this release supports, and the operator's view of an upgrade.
//! Never: decides whether a level may be raised; the metadata state machine does.
//! Invariants: a level never falls; the versions of the peer protocol are the feature levels.
//! Source: docs/design/levels.md#raising, ADR-0046, KIP-584.

use std::fmt;

use model::ids::BrokerId;

/// The level of metadata that has never been raised.
pub const BASE_LEVEL: u16 = 1;

/// The highest level of this release. docs/design/levels.md says when it must rise.
pub const NEWEST_LEVEL: u16 = 1;

/// The level of [`Release::REHEARSAL`]. No release build supports it.
pub const REHEARSAL_LEVEL: u16 = NEWEST_LEVEL + 1;

/// The name of the feature level in Kafka's protocol.
pub const FEATURE_NAME: &str = "rapidmq.version";

/// The feature levels that a release supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Levels {
    /// The lowest one.
    pub lowest: u16,
    /// The highest one.
    pub highest: u16,
}

/// A version of the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Release {
    /// Its version number.
    pub name: &'static str,
    /// Its feature levels.
    pub levels: Levels,
}

/// A request for a higher level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Raise {
    /// The wanted level. The present one is accepted and changes nothing.
    pub level: u16,
    /// Only checks the request.
    pub is_dry_run: bool,
}

/// The state of an upgrade.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LevelView {
    /// The level of the cluster.
    pub level: u16,
    /// The registered brokers, by id.
    pub brokers: Vec<BrokerRelease>,
}

/// The release with which a broker last registered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerRelease {
    /// The broker.
    pub broker: BrokerId,
    /// Whether it serves.
    pub is_active: bool,
    /// The name of the release; empty for one that did not report it.
    pub name: String,
    /// Its feature levels.
    pub levels: Levels,
}

impl Levels {
    /// Whether a release with these levels can run at `level`.
    #[must_use]
    pub const fn contains(self, level: u16) -> bool {
        self.lowest <= level && level <= self.highest
    }
}

impl fmt::Display for Levels {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.lowest == self.highest {
            true => write!(out, "only feature level {}", self.lowest),
            false => write!(out, "feature levels {} to {}", self.lowest, self.highest),
        }
    }
}

impl Release {
    /// This program.
    pub const THIS: Self = Self {
        name: env!("CARGO_PKG_VERSION"),
        levels: Levels {
            lowest: BASE_LEVEL,
            highest: NEWEST_LEVEL,
        },
    };

    /// The next release in tests of an upgrade. It has one more level, and writes a mandatory record at that level.
    pub const REHEARSAL: Self = Self {
        name: concat!(env!("CARGO_PKG_VERSION"), "+rehearsal"),
        levels: Levels {
            lowest: BASE_LEVEL,
            highest: REHEARSAL_LEVEL,
        },
    };

    /// Why this release cannot run at a higher `level`.
    #[must_use]
    pub fn too_old_for(self, level: u16) -> String {
        format!(
            "release {} is too old: it supports {}, and the cluster is at level {level}",
            self.name, self.levels
        )
    }
}

impl LevelView {
    /// The highest level that every registered broker supports.
    #[must_use]
    pub fn reachable(&self) -> u16 {
        let highest = self.brokers.iter().map(|broker| broker.levels.highest);
        highest.min().unwrap_or(self.level)
    }
}
