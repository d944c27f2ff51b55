//! The body of verdicts.
//!
//! Owns: the cases.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#queues.

use super::*;

#[test]
fn a_long_reason_is_cut_before_it_is_sent() {
    let body = json!({ "reject": ["1.0.0.1"], "reason": "€".repeat(50_000) });
    let verdicts: Verdicts = serde_json::from_value(body).unwrap();
    let all: Vec<_> = verdicts.by_receipt().unwrap().into_values().collect();
    let why = Some("€".repeat(WHY_BYTES_MAX / 3).into());
    assert_eq!(all, [Verdict::Reject { why }]);
}
