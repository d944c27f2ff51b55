//! The release that this process runs.
//!
//! Owns: the switch with which a debug build plays the next release.
//! Never: lets a release build claim a level that it does not have.
//! Invariants: without debug assertions the environment is not read.
//! Source: ADR-0046, ADR-0010.

use api::levels::Release;

/// The release of this process.
pub(crate) fn own() -> Release {
    match cfg!(debug_assertions) && std::env::var_os("TEST_NEXT_RELEASE").is_some() {
        true => Release::REHEARSAL,
        false => Release::THIS,
    }
}
