//! Fuzz target: schemas and payloads.
//!
//! Owns: the entry point for libFuzzer.
//! Never: more than a call; the body is `rapidmq_fuzz::schema_text`, which a test replays too.
//! Invariants: see the body.
//! Source: docs/design/testing.md#fuzzing.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| rapidmq_fuzz::schema_text::run(data));
