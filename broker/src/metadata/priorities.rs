//! The priorities of a topic.
//!
//! Owns: reading its three configs, the rules between them, and the check of produced records.
//! Never: fails when it reads: two changes that were checked apart may not fit together.
//! Invariants: a topic with several levels acts on `rmq-priority`, whatever `rapidmq.headers.enable` says.
//! Source: docs/design/priorities.md#levels.

use api::error::{AppendError, MetadataError};
use model::batch::{BatchInfo, Records};
use model::priority::{LEVELS, RULES, Scheme, WEIGHTS, check_header, parse_weights};

use super::configs::check::trimmed;
use super::image::ConfigMap;
use super::{TopicState, headers};

impl TopicState {
    /// `rapidmq.priority.levels`.
    #[must_use]
    pub fn priority_levels(&self) -> u8 {
        levels(&self.configs)
    }

    /// Its levels and rules.
    #[must_use]
    pub fn priority_scheme(&self) -> Scheme {
        match self.priority_levels() {
            1 => Scheme::default(),
            levels => Scheme::parse(levels, text(&self.configs, RULES)).unwrap_or_default(),
        }
    }

    /// The weight of each level, from level 0 on. It is empty if the highest level goes first.
    #[must_use]
    pub fn priority_weights(&self) -> Vec<u32> {
        parse_weights(text(&self.configs, WEIGHTS), self.priority_levels()).unwrap_or_default()
    }

    /// Checks the priorities of a produced batch.
    ///
    /// # Errors
    /// [`AppendError::InvalidRecord`] with the record, the header and the fix.
    #[cold]
    pub fn check_priorities(&self, batch: &[u8], info: &BatchInfo) -> Result<(), AppendError> {
        debug_assert_eq!(info.len(), batch.len(), "the header describes this batch");
        let (levels, mut scratch) = (self.priority_levels(), Vec::new());
        if levels == 1 && !headers::is_on(&self.configs) {
            return Ok(());
        }
        for (index, record) in Records::open(batch, info, &mut scratch)?.enumerate() {
            check_header(record?.headers, (&self.name, levels))
                .map_err(|why| AppendError::InvalidRecord(format!("record {index}: {why}")))?;
        }
        Ok(())
    }
}

/// Checks that the rules and the weights fit the levels.
pub(super) fn check_configs(configs: &ConfigMap) -> Result<(), MetadataError> {
    let levels = levels(configs);
    debug_assert!(levels > 0, "each value was checked alone");
    Scheme::parse(levels, text(configs, RULES))
        .and_then(|scheme| scheme.check())
        .and_then(|()| parse_weights(text(configs, WEIGHTS), levels).map(drop))
        .map_err(MetadataError::InvalidConfig)
}

fn levels(configs: &ConfigMap) -> u8 {
    text(configs, LEVELS).parse().unwrap_or(1).max(1)
}

fn text<'a>(configs: &'a ConfigMap, key: &str) -> &'a str {
    configs.get(key).map_or("", |value| trimmed(value))
}
