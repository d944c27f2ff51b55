//! Filters, and the values that they skim.
//!
//! Owns: the call of both parsers and of the judge.
//! Never: keeps a filter.
//! Invariants: a filter and its negation never both match. What `serde_json` reads has the same fields for a filter.
//! Source: docs/design/testing.md#fuzzing.

use model::batch::{BatchBuilder, BatchInfo, NewRecord, Records};
use model::filter::{Candidate, Filter, Verdict};
use model::ids::PartitionId;
use model::priority::{Scheme, check_header, parse_weights};
use serde_json::Value;

/// Reads the first line as a filter, and the rest as key, value and header of a record.
///
/// # Panics
/// If an invariant is violated.
pub fn run(data: &[u8]) {
    let mut parts = data.splitn(2, |byte| *byte == b'\n');
    let text = String::from_utf8_lossy(parts.next().unwrap_or_default());
    let value = parts.next().unwrap_or_default();
    let mut builder = BatchBuilder::new(0);
    let record = NewRecord {
        headers: &[(b"a", Some(value)), (b"rmq-priority", Some(value))],
        ..NewRecord::keyed(0, value, value)
    };
    builder.push(&record).ok();
    let (batch, mut scratch) = (builder.build(), Vec::new());
    let Ok(info) = BatchInfo::parse(&batch) else {
        return;
    };
    let records = Records::open(&batch, &info, &mut scratch);
    for record in records.into_iter().flatten().flatten() {
        check(&text, &Candidate::new(&record, &info, PartitionId::new(0)));
    }
}

fn check(text: &str, candidate: &Candidate<'_>) {
    let judge = |text: &str| Filter::parse(text).map(|filter| filter.judge(candidate));
    match judge(text) {
        Ok(Verdict::Match) => assert_ne!(judge(&format!("!({text})")), Ok(Verdict::Match)),
        Ok(_) => {}
        Err(error) => assert!(error.place <= text.chars().count() + 1),
    }
    check_priorities(text, candidate);
    let searched = Filter::parse_search(text).map(|filter| filter.judge(candidate));
    std::hint::black_box(searched).ok();
    let value = candidate.record.value.unwrap_or_default();
    if let Ok(tree) = serde_json::from_slice::<Value>(value) {
        let question = match tree.get("a").and_then(|outer| outer.get("b")) {
            Some(_) => "has(value.a.b)",
            None => "!has(value.a.b)",
        };
        assert_ne!(judge(question), Ok(Verdict::NoMatch), "{question}");
    }
}

/// The same text as rules and as weights of priorities.
fn check_priorities(text: &str, candidate: &Candidate<'_>) {
    for rules in [text, &format!("7: {text}")] {
        assert!(Scheme::parse(3, rules).map_or(0, |scheme| scheme.level_of(candidate).0) < 3);
    }
    assert!(!parse_weights(text, 3).is_ok_and(|weights| weights.contains(&0)));
    std::hint::black_box(check_header(candidate.record.headers, ("t", 3))).ok();
}
