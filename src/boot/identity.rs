//! Seeds and names that must differ between processes.
//!
//! Owns: randomness at start.
//! Never: is asked again after the start; the pure crates continue from their seeds.
//! Invariants: none.
//! Source: ARCHITECTURE.md#invariants (A11).

use std::io;

use crate::secrets;

/// Sixteen bytes from the system.
///
/// # Errors
/// The system has no random device.
pub(super) fn random16() -> io::Result<[u8; 16]> {
    secrets::random()
}

/// Eight bytes from the system, as a seed.
///
/// # Errors
/// The system has no random device.
pub(super) fn random_seed() -> io::Result<u64> {
    Ok(u64::from_le_bytes(secrets::random()?))
}
