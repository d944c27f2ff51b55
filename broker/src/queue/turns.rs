//! Which level gets the next hand-out.
//!
//! Owns: the starvation bound, and the shares by weight.
//! Never: counts a hand-out that found no record, or lets an idle level save up turns.
//! Invariants: of L levels, one that always has work gets one hand-out in 16 (L - 1) at least, unless weights say otherwise.
//! Source: docs/design/priorities.md#turns.

#[cfg(test)]
mod tests;

use model::limits::priority::{LEVELS_MAX, STREAK_MAX};

/// What a hand-out costs a level of weight 1. It is so large that rounding does not show.
const STRIDE: u64 = 1 << 40;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Turns {
    /// Hand-outs for which a lower level was passed over, since one had its turn.
    streak: u8,
    /// The lower level that had the last turn.
    last: u8,
    /// A bit for each level that was passed over since its last hand-out.
    passed: u8,
    /// With weights: how far each level is ahead of its share.
    ahead: [u64; LEVELS_MAX],
}

impl Turns {
    /// The next of the levels that have work, which are given in rising order; and the turns once it has had a hand-out.
    pub(super) fn next(mut self, busy: &[u8], weights: &[u32]) -> Option<(u8, Self)> {
        debug_assert!(busy.is_sorted_by(|a, b| a < b), "the levels rise");
        let level = match weights {
            [] => self.highest_first(busy),
            _ => self.by_weight(busy, weights),
        };
        Some((level?, self))
    }

    fn highest_first(&mut self, busy: &[u8]) -> Option<u8> {
        debug_assert!(self.streak <= STREAK_MAX, "a streak ends");
        let (highest, lower) = busy.split_last()?;
        self.passed = lower.iter().fold(self.passed, |all, one| all | (1 << one));
        let mut level = *highest;
        if lower.is_empty() || self.streak < STREAK_MAX {
            self.streak = if lower.is_empty() { 0 } else { self.streak + 1 };
        } else {
            // A level must not miss its turn because it happens to be the highest just then.
            let is_owed = self.passed & (1 << level) != 0;
            let owed = if is_owed { busy } else { lower };
            let next = owed.iter().rfind(|level| **level < self.last);
            level = *next.or(owed.last())?;
            (self.streak, self.last) = (0, level);
        }
        self.passed &= !(1 << level);
        Some(level)
    }

    fn by_weight(&mut self, busy: &[u8], weights: &[u32]) -> Option<u8> {
        debug_assert!(!weights.contains(&0), "no level starves");
        let ahead = |level: &u8| self.ahead[usize::from(*level)];
        let level = busy.iter().rev().copied().min_by_key(ahead)?;
        let least = ahead(&level);
        self.ahead = self.ahead.map(|ahead| ahead.saturating_sub(least));
        // Old records keep a level that the topic no longer has.
        let weight = weights.get(usize::from(level)).or(weights.last())?;
        self.ahead[usize::from(level)] = STRIDE / u64::from(*weight);
        Some(level)
    }
}
