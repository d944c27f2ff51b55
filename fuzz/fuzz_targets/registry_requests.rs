//! Fuzz target: requests and records of the schema registry.
//!
//! Owns: the entry point for libFuzzer.
//! Never: more than a call; the body is `rapidmq_fuzz::registry_requests`, which a test replays too.
//! Invariants: see the body.
//! Source: docs/design/testing.md#fuzzing.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| rapidmq_fuzz::registry_requests::run(data));
