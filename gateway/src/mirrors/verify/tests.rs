//! Tests of comparing two logs.
//!
//! Owns: what is a difference, with and without compaction.
//! Never: starts a reader.
//! Invariants: none.
//! Source: docs/migration.md#verify.

use model::batch::{BatchBuilder, NewRecord};
use model::offset::Offset;

use super::*;

/// A log has one word per offset: `key=value`, `key` for a tombstone, or `-` for no record.
fn log(words: &str) -> VecDeque<Entry> {
    let mut builder = BatchBuilder::new(0);
    for (at, word) in (0..).zip(words.split(' ')).filter(|(_, word)| *word != "-") {
        let record = match word.split_once('=') {
            Some((key, value)) => NewRecord::keyed(0, key.as_bytes(), value.as_bytes()),
            None => NewRecord::tombstone(0, word.as_bytes()),
        };
        builder.push_at(at, &record).unwrap();
    }
    let fetched = Fetched {
        records: [builder.build().freeze()].into(),
        bytes: 0,
        high_watermark: Offset::MAX,
        last_stable: Offset::MAX,
        log_start: Offset::ZERO,
        diverging: None,
        aborted: Vec::new(),
    };
    compare::entries(&fetched, 0).unwrap().0
}

/// Compares the first three offsets.
fn check(policy: Policy, logs: [&str; 2], expected: &str) {
    let ([mut theirs, mut ours], mut comparison) = (logs.map(log), Comparison::new(policy, 3));
    while comparison
        .step([&mut theirs, &mut ours])
        .is_some_and(|offset| comparison.wants(offset + 1))
    {}
    assert_eq!(
        comparison.difference().unwrap_or_default(),
        expected,
        "{logs:?}"
    );
}

#[test]
fn a_changed_or_missing_record_is_a_difference() {
    check(Policy::Delete, ["a=1 b=2 c=3 d=4", "a=1 b=2 c=3"], "");
    check(
        Policy::Delete,
        ["a=1 b=2", "a=1 b=3"],
        "the records at offset 1 differ",
    );
    check(
        Policy::Delete,
        ["a=", "a"],
        "the records at offset 0 differ",
    );
    check(
        Policy::Delete,
        ["a=1 a=2", "- a=2"],
        "the record at offset 0 exists only at the source",
    );
}

#[test]
fn compaction_on_either_side_is_no_difference() {
    check(Policy::Compact, ["a=1 a=2 a=3", "- - a=3"], "");
    check(Policy::Compact, ["- - b=1", "a=1 a b=1"], "");
    check(Policy::Compact, ["- b=1 c=1 d=1 a=2", "a=1 b=1 c=1"], "");
}

#[test]
fn a_missed_tombstone_or_a_lost_key_is_a_difference_despite_compaction() {
    check(
        Policy::Compact,
        ["- - b=1", "a=1 - b=1"],
        "the record at offset 0 exists only here",
    );
    check(
        Policy::Compact,
        ["a=1 a=2 b=1", "a=1 - b=1"],
        "the record at offset 1 exists only at the source",
    );
}
