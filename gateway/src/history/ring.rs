//! The newest values of a series, at equal distances.
//!
//! Owns: [`Ring`].
//! Never: grows beyond its room.
//! Invariants: a step without a value holds NaN.
//! Source: docs/design/gateway.md#meters.

use std::collections::VecDeque;

use super::Fold;

/// One value per step of time.
#[derive(Clone, Debug)]
pub(super) struct Ring {
    step: i64,
    room: usize,
    fold: Fold,
    /// Number of the newest step since 1970.
    newest: i64,
    /// How many values the newest step has.
    count: f32,
    values: VecDeque<f32>,
}

impl Ring {
    pub(super) fn new(step: i64, room: usize, fold: Fold) -> Self {
        Self {
            step,
            room,
            fold,
            newest: i64::MIN,
            count: 0.0,
            values: VecDeque::new(),
        }
    }

    /// Second of the newest value.
    pub(super) fn newest(&self) -> i64 {
        self.newest.saturating_mul(self.step)
    }

    /// Notes a value of the `seconds` before `second`.
    pub(super) fn put(&mut self, second: i64, seconds: i64, value: f32) {
        let at = second.div_euclid(self.step);
        if self.values.is_empty() {
            self.newest = at - 1;
        }
        if at <= self.newest {
            return self.add(value);
        }
        let from = (second - seconds).div_euclid(self.step);
        let room = i64::try_from(self.room).unwrap_or(i64::MAX);
        let first = (self.newest + 1).max(at - room + 1);
        for step in first..=at {
            let holds = step == at || step > from;
            self.values.push_back(if holds { value } else { f32::NAN });
        }
        let surplus = self.values.len().saturating_sub(self.room);
        self.values.drain(..surplus);
        self.newest = at;
        self.count = 1.0;
    }

    fn add(&mut self, value: f32) {
        let Some(newest) = self.values.back_mut() else {
            return;
        };
        self.count += 1.0;
        *newest = match self.fold {
            Fold::Mean => *newest + (value - *newest) / self.count,
            Fold::Max => newest.max(value),
        };
    }

    /// The value of a step; NaN if there is none.
    pub(super) fn at(&self, step: i64) -> f32 {
        let behind = self.newest.checked_sub(step);
        let behind = behind.and_then(|steps| usize::try_from(steps).ok());
        let place = behind.and_then(|behind| self.values.len().checked_sub(behind + 1));
        let value = place.and_then(|place| self.values.get(place));
        value.copied().unwrap_or(f32::NAN)
    }
}
