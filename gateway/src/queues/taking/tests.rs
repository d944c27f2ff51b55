//! What a take makes of the errors of partitions.
//!
//! Owns: the cases.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#queues.

use super::*;

#[test]
fn only_an_error_of_the_request_fails_all_partitions() {
    let of = |kind| is_of_one_partition(&Problem::new(kind, ""));
    assert!(of(api::problem::STORAGE) && of(UNKNOWN_PARTITION) && of(NO_ANSWER));
    assert!(!of(BAD_PARAMETER));
}

#[test]
fn a_lost_answer_may_have_left_locks() {
    let of = |kind| may_have_locked(&Problem::new(kind, ""));
    assert!(of(NO_ANSWER));
    assert!(!of(BUSY) && !of(BAD_PARAMETER));
}
