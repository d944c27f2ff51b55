//! The switch that gives a topic a key index.
//!
//! Owns: reading `rapidmq.keys.index`.
//! Never: gives an internal topic an index.
//! Invariants: the switch has no default at the broker, so every broker reads it alike.
//! Source: docs/design/keys.md#the-index.

use super::TopicState;
use super::configs::check::{boolean, trimmed};

impl TopicState {
    /// Whether `rapidmq.keys.index` is on.
    #[must_use]
    pub fn has_key_index(&self) -> bool {
        let value = self.configs.get("rapidmq.keys.index");
        !self.is_internal && value.and_then(|value| boolean(trimmed(value))) == Some(true)
    }
}
