//! Tests of the rule for positions.
//!
//! Owns: its cases.
//! Never: asks a coordinator.
//! Invariants: none.
//! Source: docs/migration.md#what-is-copied.

use super::is_replaced;

#[test]
fn a_copied_position_follows_the_source_in_both_directions() {
    assert!(is_replaced(Some(5), (Some(5), 9)));
    assert!(is_replaced(Some(5), (Some(5), 2)));
    assert!(is_replaced(Some(5), (None, 9)));
    assert!(is_replaced(None, (Some(5), 5)));
    assert!(!is_replaced(Some(5), (Some(5), 5)));
}

#[test]
fn a_position_that_was_committed_here_stays() {
    assert!(!is_replaced(Some(9), (Some(5), 6)));
    assert!(!is_replaced(Some(9), (None, 5)));
    assert!(!is_replaced(Some(1), (Some(5), 5)));
}
