//! Tests of the generated files.
//!
//! Owns: their agreement with the table.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#metrics.

use std::collections::BTreeSet;

use model::meter::table;

use super::rules::RULES;
use super::*;

#[test]
fn the_files_are_those_that_the_table_makes() {
    for file in files() {
        let path = format!("{}/../deploy/{}", env!("CARGO_MANIFEST_DIR"), file.path);
        let found = std::fs::read_to_string(&path).unwrap_or_default();
        assert!(
            found == file.text,
            "{path} is not what the table says; run: cargo run -p gateway --example kit"
        );
    }
}

#[test]
fn every_metric_is_drawn_and_rules_name_only_those_that_there_are() {
    let drawn: String = files().into_iter().map(|file| file.text).collect();
    let names: BTreeSet<&str> = table::all().map(|metric| metric.name).collect();
    for name in &names {
        assert!(drawn.contains(name), "{name} is on no dashboard");
    }
    for rule in RULES {
        let is_part = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
        let words = rule.query.split(|letter| !is_part(letter));
        for word in words.filter(|word| word.starts_with("rapidmq_")) {
            let name = word.trim_end_matches("_bucket");
            assert!(names.contains(name), "{}: there is no {word}", rule.name);
        }
    }
}
