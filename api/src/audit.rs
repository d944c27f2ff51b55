//! Who did what, from where, with which result.
//!
//! Owns: [`AuditEvent`], [`AuditCommand`] and [`AuditReply`].
//! Never: carries a secret (V6).
//! Invariants: texts come from clients and are data, whatever they contain.
//! Source: docs/design/security.md#audit.

use std::net::IpAddr;

use model::ids::ShardId;
use model::time::Timestamp;

use crate::Route;

/// The internal topic that holds the audit log.
pub const AUDIT_TOPIC: &str = "__audit";
/// The read-only config of that topic which shows the newest signed head of the metadata.
pub const HEAD_CONFIG: &str = "rapidmq.audit.head";

/// One thing that happened.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AuditEvent {
    /// Who, such as `User:anna`; empty if nobody was named.
    pub principal: String,
    /// From where.
    pub address: IpAddr,
    /// What was done, such as `LOGIN` or `WRITE`.
    pub action: &'static str,
    /// To what, such as `topic:orders`.
    pub resource: String,
    /// How it ended.
    pub result: AuditResult,
    /// The entry or the reason that decided.
    pub rule: String,
}

/// How something ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AuditResult {
    /// It was allowed. A change was made, unless `Failed` follows.
    Allowed,
    /// The rights or the proof did not suffice.
    Denied,
    /// It was allowed and went wrong.
    Failed,
}

impl AuditResult {
    /// Its name in the audit log.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Allowed => "allowed",
            Self::Denied => "denied",
            Self::Failed => "failed",
        }
    }
}

/// An event on its way into the audit log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditEntry {
    /// The event.
    pub event: AuditEvent,
    /// What a change sets; may be empty.
    pub detail: String,
    /// When it happened first.
    pub time: Timestamp,
    /// How often it happened within a second.
    pub count: u64,
}

/// What parts of the broker ask of the audit log. No client may ask it.
#[derive(Debug)]
pub enum AuditCommand {
    /// Takes events of a thread beside the cores.  Reply: [`AuditReply::Recorded`].
    Record(Vec<AuditEvent>),
    /// Appends to the chain.  Reply: [`AuditReply::Appended`].
    Append {
        /// The core that writes the chain.
        notary: ShardId,
        /// At least one.
        entries: Vec<AuditEntry>,
    },
}

/// What the audit log answers.
#[derive(Debug)]
pub enum AuditReply {
    /// To `Record`: the events are written within a second.
    Recorded,
    /// To `Append`: the entries are durable, or none was written.
    Appended(Result<(), AuditError>),
}

/// Why the audit log takes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuditError {
    /// The end of the chain is being read.
    #[error("the audit log is being read; try again")]
    Loading,
    /// The disk is nearly full.
    #[error("the audit log cannot be written because the disk is full; delete topics or records")]
    DiskFull,
    /// Its partition is not served, or too many events wait.
    #[error("the audit log cannot be written now; try again, with fewer changes at once")]
    Unavailable,
}

impl AuditCommand {
    /// Where it is carried out.
    #[must_use]
    pub const fn route(&self) -> Route<'_> {
        match self {
            Self::Record(_) => Route::Here,
            Self::Append { notary, .. } => Route::Shard(*notary),
        }
    }

    /// The reply that refuses it.
    #[must_use]
    pub const fn refused(&self) -> AuditReply {
        match self {
            Self::Record(_) => AuditReply::Recorded,
            Self::Append { .. } => AuditReply::Appended(Err(AuditError::Unavailable)),
        }
    }
}
