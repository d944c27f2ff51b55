//! Keyed hashes that stand in for secrets and long names in tables.
//!
//! Owns: [`Fingerprints`].
//! Never: reveals its key.
//! Invariants: different lists of parts are hashed as different bytes.
//! Source: docs/design/security.md#authentication.

use aws_lc_rs::hmac;

/// A keyed hash. A client cannot compute it, so comparing it in variable time reveals nothing.
pub type Fingerprint = [u8; 16];

/// Makes fingerprints under one key.
#[derive(Debug)]
pub struct Fingerprints(hmac::Key);

impl Fingerprints {
    /// With a random key.
    #[must_use]
    pub fn new(key: &[u8]) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, key))
    }

    /// The fingerprint of these parts.
    #[must_use]
    pub fn of(&self, parts: &[&[u8]]) -> Fingerprint {
        let mut context = hmac::Context::with_key(&self.0);
        for part in parts {
            context.update(&(part.len() as u64).to_be_bytes());
            context.update(part);
        }
        let mut fingerprint = Fingerprint::default();
        fingerprint.copy_from_slice(&context.sign().as_ref()[..size_of::<Fingerprint>()]);
        fingerprint
    }
}
