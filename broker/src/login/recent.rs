//! A table with expiring entries.
//!
//! Owns: [`Recent`].
//! Never: grows beyond two generations, whatever attackers send.
//! Invariants: an entry is found for its lifetime, unless a whole generation of newer entries was written meanwhile.
//! Source: docs/design/security.md#invariants (V4).

use std::collections::BTreeMap;
use std::time::Duration;

use model::time::Instant;

/// Entries of one generation. Dropping one takes a data core less than a millisecond.
pub(super) const GENERATION_MAX: usize = 8_192;

pub(super) struct Recent<K, V> {
    lifetime: Duration,
    young: BTreeMap<K, (Instant, V)>,
    old: BTreeMap<K, (Instant, V)>,
}

impl<K: Ord, V> Recent<K, V> {
    pub(super) const fn new(lifetime: Duration) -> Self {
        debug_assert!(!lifetime.is_zero(), "an entry can be found");
        Self {
            lifetime,
            young: BTreeMap::new(),
            old: BTreeMap::new(),
        }
    }

    pub(super) fn get(&self, now: Instant, key: &K) -> Option<&V> {
        debug_assert!(
            self.old.is_empty() || self.old.len() == GENERATION_MAX,
            "only a full generation is retired"
        );
        let (written, value) = self.young.get(key).or_else(|| self.old.get(key))?;
        (now.since(*written) < self.lifetime).then_some(value)
    }

    pub(super) fn put(&mut self, now: Instant, key: K, value: V) {
        debug_assert!(
            self.young.len() <= GENERATION_MAX,
            "a generation is bounded"
        );
        if self.young.len() >= GENERATION_MAX {
            self.old = std::mem::take(&mut self.young);
        }
        self.young.insert(key, (now, value));
    }
}

impl<K, V> std::fmt::Debug for Recent<K, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Recent({})", self.young.len() + self.old.len())
    }
}
