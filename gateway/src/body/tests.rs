//! Compressed bodies.
//!
//! Owns: the bound on work between two turns of other requests.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#http.

use flate2::Compression;
use flate2::write::GzEncoder;

use super::*;

#[test]
fn a_body_that_decompresses_to_nothing_still_gives_others_a_turn() {
    let member = GzEncoder::new(Vec::new(), Compression::fast());
    let body = member.finish().unwrap().repeat(1_000);
    assert!(inflate(&body, |_| Ok(())).now_or_never().is_none());
}

#[test]
fn nothing_is_decompressed_without_memory_for_it() {
    let refused = inflate(b"not gzip", |_| Err(Problem::new(BUSY, "full")));
    assert_eq!(
        refused.now_or_never(),
        Some(Err(Problem::new(BUSY, "full")))
    );
}
