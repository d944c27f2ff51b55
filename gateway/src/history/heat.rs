//! Histograms of append latency, one per second.
//!
//! Owns: [`Heat`]: one row of counts per second.
//! Never: keeps more than a quarter of an hour.
//! Invariants: seconds without appends have no row.
//! Source: docs/design/gateway.md#meters, docs/design/gateway.md#console.

use std::collections::VecDeque;
use std::time::Duration;

use model::meter::Summary;

/// Seconds that are kept.
const ROWS_MAX: i64 = 900;
/// Buckets, two per power of two from 16 us on.
pub(super) const STEPS: usize = 40;

/// The histogram of one second.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) second: i64,
    pub(super) counts: Vec<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Heat(VecDeque<Row>);

/// The longest duration of a step.
pub(super) fn limit(step: usize) -> Duration {
    let step = u32::try_from(step).unwrap_or(0);
    let whole = Duration::from_micros(16) * 2_u32.saturating_pow(step / 2);
    match step % 2 {
        0 => whole,
        // The square root of two.
        _ => whole * 1_414 / 1_000,
    }
}

impl Heat {
    pub(super) fn put(&mut self, second: i64, times: &Summary) {
        let mut below = 0;
        let counts = (0..STEPS).map(|step| {
            let upto = match step + 1 {
                STEPS => times.count(),
                _ => times.count_upto(limit(step)),
            };
            let count = upto.saturating_sub(below);
            below = upto;
            count
        });
        let counts = counts.collect();
        self.0.push_back(Row { second, counts });
        while self
            .0
            .front()
            .is_some_and(|row| row.second <= second - ROWS_MAX)
        {
            self.0.pop_front();
        }
    }

    /// Rows from a second on.
    pub(super) fn since(&self, second: i64) -> impl Iterator<Item = &Row> {
        self.0.iter().filter(move |row| row.second >= second)
    }
}
