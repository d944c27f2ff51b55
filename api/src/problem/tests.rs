//! The table of problems holds together.
//!
//! Owns: uniqueness and form of codes.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#http.

use super::{KINDS, find};

#[test]
fn codes_rise_and_are_found() {
    for pair in KINDS.windows(2) {
        assert!(pair[0].code < pair[1].code, "{} comes late", pair[1].code);
    }
    for kind in KINDS {
        assert_eq!(find(kind.code), Some(*kind));
    }
    assert_eq!(find("RMQ-0000"), None);
}

#[test]
fn every_problem_is_a_failure_with_words_for_it() {
    for kind in KINDS {
        assert!((400..600).contains(&kind.status), "{}", kind.code);
        for text in [kind.title, kind.why, kind.fix] {
            assert!(!text.is_empty() && !text.ends_with('.'), "{}", kind.code);
        }
    }
}
