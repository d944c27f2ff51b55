//! The length of pauses.
//!
//! Owns: the arithmetic of a debt.
//! Never: part of the product.
//! Invariants: no clocks, no sleeps.
//! Source: docs/design/kafka.md#compaction.

use super::*;

#[test]
fn work_and_pauses_together_take_the_time_that_the_rate_allows() {
    let mut debt = 1_000_000 * NANOS;
    let mut passed = Duration::from_millis(30);
    let mut pauses = Vec::new();
    while let Some(pause) = pay(&mut debt, passed, NonZeroU64::new(4_000_000)) {
        pauses.push(pause.as_millis());
        passed = pause;
    }
    assert_eq!(pauses, [100, 100, 20]);
}

#[test]
fn a_limit_that_is_lifted_ends_the_pause() {
    let mut debt = 1_000_000 * NANOS;
    assert_eq!(
        pay(&mut debt, PAUSE_MAX, NonZeroU64::new(1)),
        Some(PAUSE_MAX)
    );
    assert_eq!(pay(&mut debt, PAUSE_MAX, None), None);
}
