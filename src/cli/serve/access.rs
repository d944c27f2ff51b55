//! The settings of rights and of the audit log.
//!
//! Owns: the form of `super-users`.
//! Never: reads a key file; `boot` does.
//! Invariants: rights are enforced wherever clients log in.
//! Source: docs/rights.md#what-each-api-needs, docs/audit.md#a-record.

use api::access::Policy;
use broker::audit::{AuditConfig, Required};

use crate::boot::listeners::{Listener, Login};
use crate::config::Settings;

pub(super) fn policy(settings: &Settings, listeners: &[Listener]) -> Policy {
    Policy {
        is_enforced: listeners.iter().any(|one| one.login != Login::None),
        super_users: Policy::users_of(settings.text("super-users")),
        allows_if_none: settings.is_on("acl.allow-if-none"),
    }
}

pub(super) fn audit(settings: &Settings) -> AuditConfig {
    AuditConfig {
        required: match settings.text("audit.required") {
            "none" => Required::None,
            "all" => Required::All,
            _ => Required::Admin,
        },
        retention_ms: Some(settings.number("audit.retention")).filter(|ms| *ms > 0),
        key: None,
    }
}
