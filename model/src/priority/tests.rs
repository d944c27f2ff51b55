//! Headers, rules and weights as text.
//!
//! Owns: what is taken, and what a refusal says.
//! Never: part of the product.
//! Invariants: no clocks, no sleeps, no ports.
//! Source: docs/design/priorities.md#levels.

use super::*;
use crate::batch::{BatchBuilder, BatchInfo, NewRecord, Records};
use crate::ids::PartitionId;

/// Calls `look` with a record whose headers `rmq-priority` have these values.
fn with<T>(value: &str, priorities: &[&str], look: impl FnOnce(&Candidate<'_>) -> T) -> T {
    let headers = priorities.iter();
    let headers: Vec<_> = headers
        .map(|one| (HEADER.as_bytes(), Some(one.as_bytes())))
        .collect();
    let mut builder = BatchBuilder::new(0);
    let record = NewRecord {
        headers: &headers,
        ..NewRecord::value(0, value.as_bytes())
    };
    builder.push(&record).unwrap();
    let (batch, mut scratch) = (builder.build(), Vec::new());
    let info = BatchInfo::parse(&batch).unwrap();
    let mut records = Records::open(&batch, &info, &mut scratch).unwrap();
    let record = records.next().unwrap().unwrap();
    look(&Candidate::new(&record, &info, PartitionId::new(0)))
}

#[test]
fn the_header_goes_before_the_rules_and_the_first_rule_before_the_others() {
    let rules = r#"0: value == "a;\"b"; 2: value.startsWith('a') ; 1: size > 1;"#;
    let scheme = Scheme::parse(3, rules).unwrap();
    for (value, headers, level) in [
        ("a;\"b", &[][..], 0),
        ("ab", &[], 2),
        ("bb", &[], 1),
        ("b", &[], 0),
        ("ab", &["0"], 0),
        ("b", &["2", " 1 "], 1),
        ("b", &["7"], 2),
        ("bb", &["high"], 1),
    ] {
        let found = with(value, headers, |one| scheme.level_of(one).0);
        assert_eq!(found, level, "{value} {headers:?}");
    }
}

#[test]
fn a_wrong_header_is_refused_with_its_fix() {
    let check = |value| {
        with("", &[value], |one| {
            check_header(one.record.headers, ("t", 3))
        })
    };
    assert_eq!(check("2"), Ok(()));
    assert!(check("3").unwrap_err().ends_with("priority.levels=4"));
    for wrong in ["", "-1", "+1", "1.0", "8", "256", "high", "\u{2}"] {
        assert!(
            check(wrong).unwrap_err().ends_with("from 0 to 2"),
            "{wrong}"
        );
    }
}

#[test]
fn wrong_rules_are_refused_with_their_number_and_a_fix() {
    let (many, long) = ("1: size > 1;".repeat(17), " ".repeat(4_097));
    for (rules, said) in [
        ("size > 1", "rule 1 of"),
        ("1: size > 1; 8: size > 2", "rule 2 of"),
        ("1: size = 1", "its filter, at character"),
        ("1:", "its filter"),
        ("3: size > 1", "priority.levels=4"),
        (&many, "16 rules"),
        (&long, "4096 bytes"),
    ] {
        let checked = Scheme::parse(3, rules).and_then(|scheme| scheme.check());
        let why = checked.unwrap_err();
        assert!(why.contains(said) && why.contains("fix: "), "{why}");
    }
}

#[test]
fn weights_begin_with_the_highest_level() {
    assert_eq!(parse_weights("8, 4,1", 3), Ok(vec![1, 4, 8]));
    assert_eq!(parse_weights(" ", 3), Ok(Vec::new()));
    for wrong in ["8,4", "8,4,0", "8,4,", "8,4,1001", "a,b,c"] {
        assert!(parse_weights(wrong, 3).is_err(), "{wrong}");
    }
}
