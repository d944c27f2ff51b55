//! The rights of the built-in roles.
//!
//! Owns: one table.
//! Never: lets a role other than `admin` give rights, or implicitly grants access to the records of
//! an internal topic.
//! Invariants: these rights count as entries that allow, so a deny overrides them.
//! Source: ADR-0022.

use api::access::Operation::{
    self, All, Alter, AlterConfigs, Create, Describe, DescribeConfigs, IdempotentWrite, Read, Write,
};
use api::access::Resource::{self, Cluster, Group, Topic, TransactionalId};
use api::acl::{ADMIN, CHAOS};
use api::audit::AUDIT_TOPIC;
use api::schema::SCHEMAS_TOPIC;

use super::super::is_internal;

/// The operations that a built-in role allows on a resource, without those that they imply.
#[must_use]
pub fn built_in_operations(role: &str, resource: Resource<'_>) -> &'static [Operation] {
    match (role, resource) {
        (ADMIN, _) => &[All],
        // The gateway checks its further right to run game days.
        (CHAOS, _) => built_in_operations("operator", resource),
        ("operator", Topic(_)) => &[Create, Alter, AlterConfigs],
        // ALTER on the cluster changes ACLs: with it an operator could become an admin.
        ("operator", Cluster) => &[Create, Describe, AlterConfigs],
        ("operator", Group(_)) => &[Describe, AlterConfigs],
        ("operator" | "auditor", TransactionalId(_)) => &[Describe],
        ("auditor", Topic(AUDIT_TOPIC)) => &[Read, DescribeConfigs],
        ("auditor", _) => &[Describe, DescribeConfigs],
        (_, Topic(name)) if is_internal(name) => &[],
        // Its records would change every subject, past the rights and checks of the registry.
        ("producer", Topic(SCHEMAS_TOPIC)) => &[],
        ("producer", Topic(_) | TransactionalId(_)) => &[Write],
        ("producer", Cluster) => &[IdempotentWrite],
        ("consumer", Topic(_) | Group(_)) => &[Read],
        _ => &[],
    }
}
