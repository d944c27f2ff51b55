//! Decoy challenges for unknown user names.
//!
//! Owns: the secret behind their salts, and a count of the shapes of real challenges.
//! Never: changes the secret: salts that changed while those of real users stayed would give the real ones away.
//! Invariants: a name gets the same decoy on every core and after every start.
//! Source: docs/design/security.md#authentication.

use crypto::scram::{Hash, Shape, Verifier};
use crypto::{Fingerprint, Fingerprints};
use rpds::RedBlackTreeMapSync;

use super::Image;

/// Shapes that are compared during a login. Each tool that hashes passwords adds one to three.
const SHAPES_MAX: usize = 64;

#[derive(Clone, Default)]
pub(super) struct Decoys {
    /// Derived from the first verifier that was ever stored, because applying a command draws no random numbers.
    pub(super) secret: Option<Fingerprint>,
    shapes: RedBlackTreeMapSync<(Shape, Hash), usize>,
}

impl Decoys {
    pub(super) fn forget(&mut self, hash: Hash, verifier: &Verifier) {
        let key = (verifier.shape(), hash);
        debug_assert!(
            self.shapes.contains_key(&key),
            "every stored verifier was counted"
        );
        match self.shapes.get(&key).copied() {
            Some(count @ 2..) => self.shapes.insert_mut(key, count - 1),
            _ => drop(self.shapes.remove_mut(&key)),
        }
    }
}

impl std::fmt::Debug for Decoys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Decoys").finish_non_exhaustive()
    }
}

impl Image {
    pub(super) fn learn_verifier(&mut self, hash: Hash, verifier: &Verifier) {
        let Decoys { secret, shapes } = &mut self.decoys;
        // Without the random incarnation an attacker could test guesses of that password against a
        // decoy, offline.
        let incarnation = self
            .brokers
            .values()
            .next()
            .map(|broker| broker.incarnation);
        secret.get_or_insert_with(|| {
            Fingerprints::new(&verifier.server_key).of(&[&incarnation.unwrap_or_default()])
        });
        let key = (verifier.shape(), hash);
        let count = shapes.get(&key).map_or(1, |count| count + 1);
        shapes.insert_mut(key, count);
    }

    /// A verifier that no password fits, and that looks like those of most users.
    #[must_use]
    pub fn decoy(&self, hash: Hash, name: &str) -> Verifier {
        debug_assert!(
            self.users.is_empty() || self.decoys.secret.is_some(),
            "decoys are unpredictable once there is a user to hide"
        );
        debug_assert_eq!(
            self.users.is_empty(),
            self.decoys.shapes.is_empty(),
            "shapes come and go with users"
        );
        let shapes = self.decoys.shapes.iter().take(SHAPES_MAX);
        let usual = shapes
            .filter(|((_, of), _)| *of == hash)
            .max_by_key(|(_, count)| **count);
        let shape = usual.map_or(Shape::OWN, |((shape, _), _)| *shape);
        Verifier::of_nobody(hash, &self.decoys.secret.unwrap_or_default(), name, shape)
    }
}
