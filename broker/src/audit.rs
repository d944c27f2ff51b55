//! The audit log: a chain of JSON records with signed heads.
//!
//! Owns: the events that wait on each core ([`Outbox`]), the records ([`Chain`]), their check ([`Verifier`]).
//! Never: decides what is an event; the guard does. Writes to a log; the shard does.
//! Invariants: each record holds the SHA-256 of the one before it; each head names the head before it.
//! Source: ADR-0023; docs/audit.md#a-record has the format.

mod chain;
mod outbox;
#[cfg(test)]
mod tests;
mod verify;

use std::sync::Arc;

use crypto::signature::SigningKey;

pub use chain::Chain;
pub use outbox::{Outbox, Position};
pub use verify::{Fault, Summary, Verifier};

/// The operations that stop while the audit log cannot be written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Required {
    /// Nothing stops, and changes do not wait for the audit log.
    None,
    /// Changes are refused. Records are still produced and fetched.
    #[default]
    Admin,
    /// Records are refused too.
    All,
}

/// Audit log settings.
#[derive(Clone, Debug, Default)]
pub struct AuditConfig {
    /// `audit.required`.
    pub required: Required,
    /// `audit.retention`, in milliseconds; `None` keeps the records for ever.
    pub retention_ms: Option<u64>,
    /// Signs the heads. It is `None` only where no audit log is written.
    pub key: Option<Arc<SigningKey>>,
}
