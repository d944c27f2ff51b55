//! Counts as floating-point numbers.
//!
//! Owns: the conversion for rates, ratios and charts.
//! Never: converts a number that must stay exact.
//! Invariants: counts below 2^53 are exact.
//! Source: IEEE 754.

#[expect(
    clippy::cast_precision_loss,
    reason = "people read the result to three digits"
)]
pub(crate) const fn real(count: u64) -> f64 {
    count as f64
}
