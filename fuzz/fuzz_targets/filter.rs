//! Fuzz target: filters and the values that they skim.
//!
//! Owns: the entry point for libFuzzer.
//! Never: more than a call; the body is `rapidmq_fuzz::filter`, which a test replays too.
//! Invariants: see the body.
//! Source: docs/design/testing.md#fuzzing.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| rapidmq_fuzz::filter::run(data));
