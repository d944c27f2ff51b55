//! Signatures and hashes that others can check with ordinary tools.
//!
//! Owns: Ed25519 and SHA-256, with keys, signatures and hashes in lower-case hexadecimal.
//! Never: shows a private key.
//! Invariants: the same key and message give the same signature.
//! Source: RFC 8032; FIPS 180-4.

use aws_lc_rs::digest;
use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, KeyPair as _, UnparsedPublicKey};

/// A private key.
pub struct SigningKey(Ed25519KeyPair);

impl SigningKey {
    /// The key of a seed; `None` unless the seed has 32 bytes.
    #[must_use]
    pub fn from_seed(seed: &[u8]) -> Option<Self> {
        let seed: &[u8; 32] = seed.try_into().ok()?;
        Ed25519KeyPair::from_seed_unchecked(seed).ok().map(Self)
    }

    /// The key that checks its signatures.
    #[must_use]
    pub fn public_key(&self) -> String {
        hex(self.0.public_key().as_ref())
    }

    /// Signs a message.
    #[must_use]
    pub fn sign(&self, message: &[u8]) -> String {
        hex(self.0.sign(message).as_ref())
    }
}

impl std::fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SigningKey(..)")
    }
}

/// A public key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicKey([u8; 32]);

impl PublicKey {
    /// Reads 64 hexadecimal digits.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        unhex(text)?.try_into().ok().map(Self)
    }

    /// Whether its private key made this signature of the message.
    #[must_use]
    pub fn accepts(&self, message: &[u8], signature: &str) -> bool {
        let key = UnparsedPublicKey::new(&ED25519, &self.0);
        unhex(signature).is_some_and(|signature| key.verify(message, &signature).is_ok())
    }
}

/// The SHA-256 of a message.
#[must_use]
pub fn sha256(message: &[u8]) -> String {
    hex(digest::digest(&digest::SHA256, message).as_ref())
}

const DIGITS: &[u8; 16] = b"0123456789abcdef";

fn hex(bytes: &[u8]) -> String {
    let halves = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    halves
        .map(|half| char::from(DIGITS[usize::from(half)]))
        .collect()
}

fn unhex(text: &str) -> Option<Vec<u8>> {
    let value = |digit: &u8| DIGITS.iter().position(|known| known == digit);
    let byte = |pair: &[u8]| u8::try_from(value(pair.first()?)? << 4 | value(pair.get(1)?)?).ok();
    text.as_bytes().chunks(2).map(byte).collect()
}
