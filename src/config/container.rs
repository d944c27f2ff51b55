//! The defaults inside the container image.
//!
//! Owns: those defaults.
//! Never: allows an unprotected listener.
//! Invariants: a value from a file, a variable or a flag wins, in whatever order they are read.
//! Source: docs/container.md#configuration.

#[cfg(test)]
mod tests;

use super::{KEYS, Origin, Settings};

/// The image turns this key on.
pub(super) const KEY: &str = "container";

/// A published port does not reach the container's loopback address.
const DEFAULTS: [(&str, &str); 3] = [
    ("data-dir", "/var/lib/rapidmq/rapidmq-data"),
    ("kafka-listen", "0.0.0.0:9092"),
    ("http-listen", "0.0.0.0:9494"),
];

impl Settings {
    /// Whether the defaults of the image apply.
    pub(crate) fn is_in_container(&self) -> bool {
        self.is_on(KEY)
    }

    /// Makes the keys that were not set follow a change of [`KEY`].
    pub(super) fn follow_container(&mut self) {
        let is_inside = self.is_in_container();
        for key in KEYS {
            if let Some((_, inside)) = DEFAULTS.iter().find(|(name, _)| *name == key.name)
                && let Some((value, Origin::Default)) = self.values.get_mut(key.name)
            {
                *value = if is_inside { inside } else { key.default }.to_owned();
            }
        }
    }
}
