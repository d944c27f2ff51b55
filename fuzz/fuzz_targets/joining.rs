//! Fuzz target: tokens, frames and files of a join.
//!
//! Owns: the entry point for libFuzzer.
//! Never: more than a call; the body is `rapidmq_fuzz::joining`, which a test replays too.
//! Invariants: see the body.
//! Source: docs/design/testing.md#fuzzing.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| rapidmq_fuzz::joining::run(data));
