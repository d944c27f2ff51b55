//! The room for closed dead letters.
//!
//! Owns: the cases.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#queues.

use super::*;

#[test]
fn scattered_letters_are_refused_while_the_older_ones_can_still_be_closed() {
    let odd = (0..CLOSED_RANGES_MAX as u64).map(|at| Offset::new(2 * at + 1));
    let closed = (Offset::ZERO, odd.map(|one| (one, one)).collect());
    let check = |offset| has_room(&closed, &[Offset::new(offset)]);
    let end = 2 * CLOSED_RANGES_MAX as u64;
    assert!(check(0) && check(2) && check(end));
    assert!(!check(end + 1));
}
