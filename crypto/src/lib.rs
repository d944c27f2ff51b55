//! Arithmetic of logins.
//!
//! Owns: SCRAM on both sides, checks of passwords and signed tokens, random bytes from a seed.
//! Never: performs I/O, draws a random number of its own, shows a secret.
//! Invariants: secrets are compared in constant time and have no text form.
//! Source: docs/design/security.md#structure, docs/design/security.md#authentication, docs/design/security.md#secrets.
#![forbid(unsafe_code)]

mod fingerprint;
pub mod jwt;
pub mod scram;
pub mod signature;
mod stream;

pub use fingerprint::{Fingerprint, Fingerprints};
pub use stream::Stream;
