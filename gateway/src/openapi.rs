//! `/openapi.json`: the description of the HTTP API.
//!
//! Owns: the document.
//! Never: differs from the paths that are served: a test compares them.
//! Invariants: a change that breaks clients needs another path than `/v1`.
//! Source: OpenAPI 3.1; docs/design/gateway.md#http.

use crate::answer::{Answer, JSON};

const DOCUMENT: &str = include_str!("openapi.json");

/// `/openapi.json`.
pub(crate) fn document() -> Answer {
    Answer::new(JSON, DOCUMENT)
}

#[cfg(test)]
pub(crate) fn parsed() -> serde_json::Value {
    serde_json::from_str(DOCUMENT).unwrap()
}
