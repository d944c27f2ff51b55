//! Histograms of durations.
//!
//! Owns: [`Durations`], written by one thread; [`Summary`], the sum of several.
//! Never: keeps single values.
//! Invariants: 64 buckets per power of two: a quantile is at most 1.6 % above the true value.
//! Source: docs/design/gateway.md#meters.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::time::Instant;

use super::{Cell, Counter, Kind, Metric, Slow, Value, Visit, nanos};

/// Width of the smallest bucket, as a power of two: 16 ns.
const UNIT_BITS: u32 = 4;
/// Steps per power of two, as a power of two.
const STEP_BITS: u32 = 6;
/// Powers of two above the first buckets: up to 68 s.
const POWERS: usize = 26;
/// Cells of one histogram: 13.8 KB.
const CELLS: usize = (POWERS + 1) * (1 << STEP_BITS);

/// A histogram from 16 ns to 68 s. Longer durations count as 68 s.
#[derive(Debug)]
pub struct Durations {
    cells: Box<[AtomicU64]>,
    sum: Counter,
    slow: Slow,
}

impl Default for Durations {
    fn default() -> Self {
        Self {
            cells: (0..CELLS).map(|_| AtomicU64::new(0)).collect(),
            sum: Counter::default(),
            slow: Slow::default(),
        }
    }
}

fn index(time: u64) -> usize {
    let units = time >> UNIT_BITS;
    let power = units.max(1).ilog2().saturating_sub(STEP_BITS);
    // Above the first buckets the leading bit is constant within a power of two, so it adds one
    // power to the index.
    let at = (u64::from(power) << STEP_BITS) + (units >> power);
    usize::try_from(at).map_or(CELLS - 1, |at| at.min(CELLS - 1))
}

/// The first duration beyond a step, ns.
fn end(index: usize) -> u64 {
    let index = u64::try_from(index).unwrap_or(u64::MAX);
    let power = (index >> STEP_BITS).saturating_sub(1);
    let units = index - (power << STEP_BITS) + 1;
    units << power << UNIT_BITS
}

impl Durations {
    /// Records one duration.
    pub fn record(&self, time: Duration) {
        self.count(nanos(time));
    }

    /// Records the time from `start` to `end`.
    #[inline]
    pub fn record_span(&self, start: Instant, end: Instant) {
        self.count(end.as_nanos().saturating_sub(start.as_nanos()));
        self.slow.offer(start.as_nanos(), end.as_nanos());
    }

    /// The most recent slow spans.
    #[must_use]
    pub const fn slow(&self) -> &Slow {
        &self.slow
    }

    #[inline]
    fn count(&self, time: u64) {
        if let Some(cell) = self.cells.get(index(time)) {
            cell.store(cell.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
        }
        self.sum.add(time);
    }
}

impl Cell for Durations {
    const KIND: Kind = Kind::Histogram;

    fn visit(&self, metric: &'static Metric, visit: &mut Visit<'_>) {
        visit(metric, None, Value::Durations(self));
    }
}

/// A merged snapshot of several [`Durations`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    counts: Vec<u64>,
    total: u64,
    sum: u64,
}

impl Summary {
    /// Adds the current counts of `durations`.
    pub fn add(&mut self, durations: &Durations) {
        self.counts.resize(CELLS, 0);
        for (count, cell) in self.counts.iter_mut().zip(&durations.cells) {
            let more = cell.load(Ordering::Relaxed);
            *count += more;
            self.total += more;
        }
        self.sum = self.sum.wrapping_add(durations.sum.get());
    }

    /// Number of samples.
    #[must_use]
    pub const fn count(&self) -> u64 {
        self.total
    }

    /// Sum of the samples.
    #[must_use]
    pub const fn sum(&self) -> Duration {
        Duration::from_nanos(self.sum)
    }

    /// Number of samples up to `limit`, at bucket precision.
    #[must_use]
    pub fn count_upto(&self, limit: Duration) -> u64 {
        let steps = index(nanos(limit));
        self.counts.iter().take(steps).sum()
    }

    /// The quantile `share` (0.5, 0.99); `None` without samples.
    #[must_use]
    pub fn quantile(&self, share: f64) -> Option<Duration> {
        #[expect(
            clippy::cast_precision_loss,
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "a rank among counts far below 2^53, and the share is between 0 and 1"
        )]
        let rank = ((self.total as f64 * share.clamp(0.0, 1.0)).ceil() as u64).max(1);
        let mut seen = 0;
        let step = self.counts.iter().position(|count| {
            seen += count;
            seen >= rank
        });
        step.map(|step| Duration::from_nanos(end(step)))
    }

    /// The samples added since `before`, an earlier summary of the same cells.
    #[must_use]
    pub fn since(&self, before: &Self) -> Self {
        let mut earlier = before.counts.iter().copied();
        let counts: Vec<u64> = self
            .counts
            .iter()
            .map(|count| count.saturating_sub(earlier.next().unwrap_or(0)))
            .collect();
        Self {
            total: counts.iter().sum(),
            counts,
            sum: self.sum.wrapping_sub(before.sum),
        }
    }
}
