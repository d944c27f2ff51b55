//! Who did what, from where, with which result.
//!
//! Owns: [`AuditEvent`].
//! Never: carries a secret (V6).
//! Invariants: texts come from clients and are data, whatever they contain.
//! Source: security.md section 9.

use std::net::IpAddr;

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
    /// It was allowed, and a change was made.
    Allowed,
    /// The rights or the proof did not suffice.
    Denied,
    /// It was allowed and went wrong.
    Failed,
}
