//! The feature level of the cluster.
//!
//! Owns: the rule for a raise, and the view of the brokers' releases.
//! Never: lowers a level, or raises one without a command.
//! Invariants: every registered broker of a cluster supports the level.
//! Source: docs/design/levels.md#raising, ADR-0046, KIP-584.

use api::error::MetadataError;
use api::levels::{BASE_LEVEL, BrokerRelease, LevelView, REHEARSAL_LEVEL, Release};

use super::{Change, Image, MetadataResult};

/// Brokers that a refusal names. It counts the others.
const NAMED_MAX: usize = 5;

/// The level, and the state that only a rehearsal has.
#[derive(Clone, Copy, Debug)]
pub(super) struct Features {
    pub(super) level: u16,
    pub(super) is_rehearsed: bool,
}

impl Default for Features {
    fn default() -> Self {
        Self {
            level: BASE_LEVEL,
            is_rehearsed: false,
        }
    }
}

impl Image {
    /// The feature level. A record or a message of a higher level must not be written.
    #[must_use]
    pub const fn level(&self) -> u16 {
        self.features.level
    }

    /// Whether the level of a rehearsal is reached, and its record is still missing.
    #[must_use]
    pub const fn is_rehearsal_due(&self) -> bool {
        self.level() == REHEARSAL_LEVEL && !self.features.is_rehearsed
    }

    /// The level and the releases. A broker outside a cluster registers no release, so `own` stands in.
    #[must_use]
    pub fn level_view(&self, own: Release) -> LevelView {
        debug_assert!(own.levels.contains(self.level()), "this process runs");
        let brokers = self.registrations().map(|broker| {
            let profile = broker.profile.as_ref();
            BrokerRelease {
                broker: broker.id(),
                is_active: broker.is_active(),
                name: profile.map_or(own.name, |one| &one.release).to_owned(),
                levels: profile.map_or(own.levels, |one| one.features),
            }
        });
        LevelView {
            level: self.level(),
            brokers: brokers.collect(),
        }
    }

    /// Checks that the cluster can go to `level`.
    ///
    /// # Errors
    /// The level is lower than the present one, or a registered broker lacks it.
    pub fn check_level(&self, level: u16) -> Result<(), MetadataError> {
        let present = self.level();
        debug_assert!(present >= BASE_LEVEL, "levels start at the base");
        if level < present {
            return Err(MetadataError::InvalidRequest(format!(
                "the cluster is at feature level {present}, and a level cannot be lowered"
            )));
        }
        // A broker that is down counts, because it must be able to return.
        let mut lacking = self.registrations().filter_map(|broker| {
            let levels = broker.profile.as_ref()?.features;
            (!levels.contains(level)).then(|| format!("broker {} supports {levels}", broker.id()))
        });
        let mut named: Vec<String> = lacking.by_ref().take(NAMED_MAX).collect();
        let more = lacking.count();
        named.extend((more > 0).then(|| format!("{more} more lack it too")));
        match named.is_empty() {
            true => Ok(()),
            false => Err(MetadataError::InvalidRequest(format!(
                "a release is too old for feature level {level}: {}",
                named.join(", ")
            ))),
        }
    }

    pub(super) fn raise_level(&mut self, level: u16, changes: &mut Vec<Change>) -> MetadataResult {
        let outcome = self.check_level(level);
        if outcome.is_ok() && level != self.level() {
            assert!(level > self.level(), "the check refuses a lower level");
            self.features.level = level;
            changes.push(Change::LevelRaised);
        }
        MetadataResult::Each(vec![outcome])
    }

    pub(super) fn rehearse(&mut self) -> MetadataResult {
        self.features.is_rehearsed |= self.is_rehearsal_due();
        debug_assert!(
            !self.features.is_rehearsed || self.level() >= REHEARSAL_LEVEL,
            "a snapshot has no record above its level"
        );
        MetadataResult::Each(vec![Ok(())])
    }
}
