//! Traces.
//!
//! Owns: the relations between spans.
//! Never: part of the product.
//! Invariants: none.
//! Source: OTLP 1.5.

use super::message;
use crate::history::{Span, Trace};

#[test]
fn parts_of_a_request_are_its_children() {
    let span = |name, from_ns, length_ns| Span {
        name,
        core: 1,
        from_ns,
        length_ns,
    };
    let trace = Trace {
        id: "0123456789abcdef0123456789abcdef".to_owned(),
        began_ns: 1_000,
        whole: span("Produce", 0, 500),
        parts: vec![span("device write", 100, 300)],
    };
    let sent = message(&[trace], "c");
    let spans = &sent["resourceSpans"][0]["scopeSpans"][0]["spans"];
    assert_eq!(spans[1]["parentSpanId"], spans[0]["spanId"]);
    assert_eq!(spans[1]["startTimeUnixNano"], "1100");
    assert_eq!(
        (&spans[0]["endTimeUnixNano"], &spans[0]["parentSpanId"]),
        (&"1500".into(), &"".into())
    );
    for (name, length) in [("traceId", 32), ("spanId", 16)] {
        assert!(
            spans
                .as_array()
                .unwrap()
                .iter()
                .all(|span| span[name].as_str().unwrap().len() == length)
        );
    }
}
