//! Audit events: principal, action, address and result.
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

/// One audited event.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AuditEvent {
    /// The principal, such as `User:anna`; empty if none was named.
    pub principal: String,
    /// The client's address.
    pub address: IpAddr,
    /// The action, such as `LOGIN` or `WRITE`.
    pub action: &'static str,
    /// The resource, such as `topic:orders`.
    pub resource: String,
    /// The result.
    pub result: AuditResult,
    /// The entry or the reason that decided.
    pub rule: String,
}

/// The result of an audited action.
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
    /// The values that a change sets; may be empty.
    pub detail: String,
    /// Time of the first occurrence.
    pub time: Timestamp,
    /// How often it happened within a second.
    pub count: u64,
}

/// Internal commands for the audit log. Clients may not send them.
#[derive(Debug)]
pub enum AuditCommand {
    /// Records events from a guest thread.  Reply: [`AuditReply::Recorded`].
    Record(Vec<AuditEvent>),
    /// Appends to the chain.  Reply: [`AuditReply::Appended`].
    Append {
        /// The core that writes the chain.
        notary: ShardId,
        /// At least one.
        entries: Vec<AuditEntry>,
    },
}

/// Replies to audit commands.
#[derive(Debug)]
pub enum AuditReply {
    /// To `Record`: the events are written within a second.
    Recorded,
    /// To `Append`: the entries are durable, or none was written.
    Appended(Result<(), AuditError>),
}

/// Why the audit log refuses events.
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
    /// Where the command runs.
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
