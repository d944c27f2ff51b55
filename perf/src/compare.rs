//! The result of comparing two sides.
//!
//! Owns: [`Standing`]: medians, ratios.
//! Never: runs anything.
//! Invariants: the ratio is that of the medians, its range that of the single rounds.
//! Source: docs/performance.md#all-numbers, docs/performance-method.md#what-is-measured-and-how.

#[cfg(test)]
mod tests;

use crate::error::BenchError;
use crate::scenario::{Bound, Comparison};

/// Fewer rounds are only good for seeing that the tools work.
pub const ROUNDS_MIN: usize = 5;

/// The result of one comparison.
#[derive(Clone, Debug, PartialEq)]
pub struct Standing {
    /// Median of ours.
    pub ours: f64,
    /// Median of theirs; 1 if our figure stands alone.
    pub theirs: f64,
    /// Ratio of the medians.
    pub ratio: f64,
    /// Smallest and largest ratio of a single round.
    pub range: (f64, f64),
    /// Whether the target was reached.
    pub is_reached: bool,
    /// Warnings for the reader.
    pub warnings: Vec<String>,
}

/// Medians, ratio and range of rounds that belong together pairwise.
///
/// # Errors
/// There is no round, or a figure of theirs is zero.
pub fn judge(ours: &[f64], theirs: &[f64], reach: Bound) -> Result<Standing, BenchError> {
    let nothing = || BenchError::Wrong("there is nothing to compare".to_owned());
    if theirs.iter().any(|value| *value <= 0.0) || ours.len() != theirs.len() {
        return Err(nothing());
    }
    let (our_median, their_median) = (
        median(ours).ok_or_else(nothing)?,
        median(theirs).ok_or_else(nothing)?,
    );
    let ratios: Vec<f64> = ours
        .iter()
        .zip(theirs)
        .map(|(ours, theirs)| ours / theirs)
        .collect();
    let smallest = ratios.iter().copied().fold(f64::INFINITY, f64::min);
    let largest = ratios.iter().copied().fold(0.0, f64::max);
    let ratio = our_median / their_median;
    Ok(Standing {
        ours: our_median,
        theirs: their_median,
        ratio,
        range: (smallest, largest),
        is_reached: reach.holds(ratio),
        warnings: Vec::new(),
    })
}

/// The median; `None` without values.
pub(crate) fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let upper = *sorted.get(sorted.len() / 2)?;
    let lower = *sorted.get((sorted.len() - 1) / 2)?;
    Some((lower + upper) / 2.0)
}

impl Standing {
    /// The lines that stand in a table of results.
    #[must_use]
    pub fn text(&self, comparison: &Comparison) -> String {
        let verdict = if self.is_reached {
            "reached"
        } else {
            "NOT reached"
        };
        let them: Vec<&str> = comparison
            .them
            .iter()
            .map(|side| side.subject.as_str())
            .collect();
        if them.is_empty() {
            return format!(
                "{} {} = {:.3} ({:.3} to {:.3}), to reach {}: {verdict}",
                comparison.us.subject,
                comparison.us.figure,
                self.ours,
                self.range.0,
                self.range.1,
                comparison.reach
            );
        }
        format!(
            "{} {:.2} / {} {:.2} = {:.3} ({:.3} to {:.3}), to reach {}: {verdict}",
            comparison.us.subject,
            self.ours,
            them.join(" + "),
            self.theirs,
            self.ratio,
            self.range.0,
            self.range.1,
            comparison.reach
        )
    }
}
