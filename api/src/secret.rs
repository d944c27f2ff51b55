//! Passwords, tokens and the messages that carry them.
//!
//! Owns: [`Secret`].
//! Never: prints its bytes (V6).
//! Invariants: the bytes are zeroed when they are dropped.
//! Source: docs/design/security.md#secrets; ADR-0025.

use zeroize::Zeroizing;

/// Bytes that must not be shown. It has no `==`, which would leak timing.
#[derive(Clone, Default)]
pub struct Secret(Zeroizing<Vec<u8>>);

impl Secret {
    /// Takes a `String` or a `Vec` over, or copies a slice.
    pub fn new(bytes: impl Into<Vec<u8>>) -> Self {
        Self(Zeroizing::new(bytes.into()))
    }

    /// The bytes.
    #[must_use]
    pub fn expose(&self) -> &[u8] {
        &self.0
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret(..)")
    }
}
