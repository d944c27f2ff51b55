//! Tests of the choice of ACLs.
//!
//! Owns: the entries that would allow more here than at the source.
//! Never: asks a core.
//! Invariants: none.
//! Source: docs/migration.md#rights-and-users.

use super::*;

fn grant(prefix: &str) -> Acl {
    Acl {
        kind: ResourceKind::Topic,
        pattern: Pattern::Prefixed,
        name: prefix.to_owned(),
        principal: "User:anna".to_owned(),
        host: WILDCARD.to_owned(),
        operation: Operation::All,
        permission: Permission::Allow,
    }
}

#[test]
fn the_source_grants_no_right_on_the_audit_log() {
    assert!(is_portable(&grant("orders")));
    assert!(!is_portable(&grant(AUDIT_TOPIC)));
}

#[test]
fn a_denial_limits_the_grants_that_overlap_it() {
    let denial = Acl {
        principal: "Group:interns".to_owned(),
        permission: Permission::Deny,
        ..grant("orders")
    };
    assert!(limits(&denial, &grant("ord")));
    assert!(limits(&denial, &grant("orders.pay")));
    assert!(!limits(&denial, &grant("other")));
    assert!(!limits(&denial, &denial));
}
