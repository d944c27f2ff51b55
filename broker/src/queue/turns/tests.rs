//! The order of the levels.
//!
//! Owns: the starvation bound and the shares, under changing loads.
//! Never: part of the product.
//! Invariants: no clocks, no sleeps, no ports.
//! Source: docs/design/priorities.md#turns.

use model::prng::Prng;

use super::*;

fn take(turns: &mut Turns, busy: &[u8], weights: &[u32]) -> u8 {
    let (level, next) = turns.next(busy, weights).unwrap();
    *turns = next;
    level
}

#[test]
fn no_level_waits_beyond_the_bound_however_the_others_come_and_go() {
    let mut prng = Prng::new(1);
    for (levels, watched) in (2..=8_u8).flat_map(|all| (0..all).map(move |one| (all, one))) {
        let (mut turns, mut waited) = (Turns::default(), 0);
        for _ in 0..5_000 {
            let busy = (0..levels).filter(|level| *level == watched || prng.chance(9, 10));
            let is_served = take(&mut turns, &busy.collect::<Vec<_>>(), &[]) == watched;
            waited = if is_served { 0 } else { waited + 1 };
            assert!(waited < 16 * (levels - 1), "{watched} of {levels}");
        }
    }
}

#[test]
fn a_level_that_was_idle_gets_its_share_and_no_more() {
    let (mut turns, weights) = (Turns::default(), [1, 3]);
    assert!((0..1_000).all(|_| take(&mut turns, &[1], &weights) == 1));
    let next: Vec<u8> = (0..40)
        .map(|_| take(&mut turns, &[0, 1], &weights))
        .collect();
    assert_eq!(next.iter().filter(|level| **level == 0).count(), 10);
}
