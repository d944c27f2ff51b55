//! Time series with a resolution of one second.
//!
//! Owns: series of the broker, of topics and of groups; how long and how finely each is kept.
//! Never: queries a core; callers supply the values.
//! Invariants: all series have the same steps; a time without a value is a gap, not zero.
//! Source: docs/design/gateway.md#meters.

mod answers;
mod heat;
mod ring;
mod sampling;
mod slowest;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use model::limits::http::SERIES_MAX;

pub(crate) use answers::{LATENCY, READ, latency, read, slowest};
pub(crate) use sampling::keep;
pub(crate) use slowest::{Trace, TraceSpan as Span};

use heat::Heat;
use ring::Ring;
use slowest::Waterfalls;

/// How finely values are kept, and how many of them: (seconds, count). 17 KiB for each series in all.
const STEPS: [(i64, usize); 3] = [(1, 900), (15, 1_440), (300, 2_016)];

/// The aggregation of several values in one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fold {
    /// Their mean.
    Mean,
    /// The largest: a mean of quantiles says nothing.
    Max,
}

/// One value over time.
#[derive(Debug)]
struct Series(Vec<Ring>);

impl Series {
    fn new(fold: Fold) -> Self {
        let rings = STEPS
            .iter()
            .map(|(step, room)| Ring::new(*step, *room, fold));
        Self(rings.collect())
    }

    fn newest(&self) -> i64 {
        self.0.first().map_or(i64::MIN, Ring::newest)
    }
}

/// Every series, by name.
#[derive(Debug, Default)]
pub(crate) struct History {
    series: BTreeMap<String, Series>,
    heat: Heat,
    waterfalls: Waterfalls,
}

/// Values at equal distances.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Stretch {
    /// Seconds between two of them.
    pub(crate) step: i64,
    /// Seconds since 1970 of the first.
    pub(crate) from: i64,
    /// Values of each series, in the order asked for; `None` for an unknown name.
    pub(crate) values: Vec<Option<Vec<f32>>>,
}

impl History {
    /// Records a value at `second` (since 1970). A value that covers a span also fills the
    /// `seconds` before it.
    pub(crate) fn put(
        &mut self,
        name: &str,
        (second, seconds): (i64, i64),
        value: f64,
        fold: Fold,
    ) {
        if !self.series.contains_key(name) {
            if self.series.len() >= SERIES_MAX && !self.forget_oldest(second) {
                return;
            }
            self.series.insert(name.to_owned(), Series::new(fold));
        }
        #[expect(clippy::cast_possible_truncation, reason = "charts need no more")]
        let value = value as f32;
        let rings = self.series.get_mut(name).into_iter();
        for ring in rings.flat_map(|series| &mut series.0) {
            ring.put(second, seconds, value);
        }
    }

    /// Makes room for a new series if one has had no value for an hour.
    fn forget_oldest(&mut self, now: i64) -> bool {
        let oldest = self.series.iter().min_by_key(|(_, one)| one.newest());
        let oldest = oldest.filter(|(_, one)| one.newest() < now - 3_600);
        let oldest = oldest.map(|(name, _)| name.clone());
        oldest.is_some_and(|name| self.series.remove(&name).is_some())
    }

    /// Names of all series.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.series.keys().map(String::as_str)
    }

    /// The newest value of a series, if it is not older than that.
    pub(crate) fn newest(&self, name: &str, since: i64) -> Option<f64> {
        let ring = self.series.get(name)?.0.first()?;
        let second = ring.newest();
        let value = f64::from(ring.at(second));
        (second >= since && value.is_finite()).then_some(value)
    }

    /// Values from `from` to `to`, at the finest resolution that covers the range.
    pub(crate) fn stretch(&self, names: &[&str], (from, to): (i64, i64), now: i64) -> Stretch {
        let reaches = |(step, room): &(i64, usize)| {
            i64::try_from(*room).is_ok_and(|room| now - from <= step * room)
        };
        let ring = STEPS.iter().position(reaches).unwrap_or(STEPS.len() - 1);
        let (step, room) = STEPS.get(ring).copied().unwrap_or((1, 1));
        let oldest = now.div_euclid(step) - i64::try_from(room).unwrap_or(i64::MAX) + 1;
        let first = from.div_euclid(step).max(oldest);
        let last = to.min(now).div_euclid(step);
        let values = names.iter().map(|name| {
            let ring = self.series.get(*name)?.0.get(ring)?;
            Some((first..=last).map(|at| ring.at(at)).collect())
        });
        Stretch {
            step,
            from: first * step,
            values: values.collect(),
        }
    }
}
