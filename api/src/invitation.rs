//! Invitations to join the cluster.
//!
//! Owns: the reply to `ClusterCommand::Invite`, and the bounds of an invitation's lifetime.
//! Never: looks into a token.
//! Invariants: `Debug` does not show the token.
//! Source: ADR-0038.

use std::ops::RangeInclusive;

use model::time::Timestamp;

use crate::Secret;
use crate::error::MetadataError;

/// Lifetimes that an invitation may have, ms. A forgotten token is harmless after a week.
pub const TTL_MS: RangeInclusive<u64> = 1_000..=7 * 86_400_000;

/// The lifetime unless one is chosen, ms.
pub const TTL_MS_DEFAULT: u64 = 3_600_000;

/// The outcome of a request for an invitation.
pub type Invited = Result<Box<Invitation>, InviteError>;

/// A committed invitation.
#[derive(Clone, Debug)]
pub struct Invitation {
    /// The text for `--join`.
    pub token: Secret,
    /// When it expires.
    pub expires: Timestamp,
    /// The peer addresses in the token, that of this broker first.
    pub addresses: Vec<String>,
}

/// Why there is no invitation.
#[derive(Clone, Debug, thiserror::Error)]
pub enum InviteError {
    /// The peer listener or the cluster's key could not be made.
    #[error("{0}")]
    NoListener(String),
    /// The invitation was not committed.
    #[error(transparent)]
    Metadata(#[from] MetadataError),
}
