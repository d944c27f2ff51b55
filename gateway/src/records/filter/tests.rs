//! Conditions as people type them.
//!
//! Owns: which records they match.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#records.

use model::batch::{BatchBuilder, BatchInfo, NewRecord, Records};

use super::*;

const VALUE: &[u8] = br#"{"px":101.5,"side":"sell","account":{"desk":"eq"},"legs":[{"qty":3}]}"#;

fn takes(filter: &str, value: &[u8]) -> bool {
    let mut builder = BatchBuilder::new(0);
    let headers: &[(&[u8], Option<&[u8]>)] = &[(b"region", Some(b"eu-west")), (b"none", None)];
    let record = NewRecord {
        timestamp_ms: 0,
        key: Some(b"u-42"),
        value: Some(value),
        headers,
    };
    builder.push(&record).unwrap();
    let batch = builder.build();
    let info = BatchInfo::parse(&batch).unwrap();
    let mut scratch = Vec::new();
    let mut records = Records::open_within(&batch, &info, &mut scratch, 1 << 20).unwrap();
    let record = records.next().unwrap().unwrap();
    Filter::parse(filter).unwrap().takes(&record)
}

#[test]
fn all_conditions_must_hold() {
    for (filter, expected) in [
        ("", true),
        ("sell", true),
        ("eu-w", true),
        ("u-42 sell", true),
        ("u-42 buy", false),
        ("-buy", true),
        ("key:42", true),
        ("key:sell", false),
        ("header.region:west", true),
        ("header.zone:west", false),
        ("value.px>100", true),
        ("value.px>=101.5 value.px<102", true),
        ("value.px!=101.5", false),
        ("value.side=sell", true),
        ("value.side:el", true),
        ("value.account.desk=eq", true),
        ("value.legs.0.qty=3", true),
        ("value.legs.1.qty=3", false),
        ("-value.side=sell", false),
        ("value.nothing=1", false),
        ("'\"side\":\"sell\"'", true),
    ] {
        assert_eq!(takes(filter, VALUE), expected, "{filter}");
    }
}

#[test]
fn a_value_that_is_no_json_has_text_but_no_fields() {
    assert!(takes("plain", b"plain text"));
    assert!(!takes("value.px>1", b"plain text"));
    assert!(takes("text", b"\xff text"));
}

#[test]
fn a_quote_may_be_open_and_a_long_filter_is_refused() {
    assert!(takes("\"no more", b"there is no more"));
    assert!(Filter::parse(&"x".repeat(FILTER_LETTERS_MAX + 1)).is_err());
}
