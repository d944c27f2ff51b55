//! Fuzz target: the decrypted stream of a link between brokers.
//!
//! Owns: the entry point for libFuzzer.
//! Never: more than a call; the body is `rapidmq_fuzz::link_hello`, which a test replays too.
//! Invariants: see the body.
//! Source: docs/design/testing.md#fuzzing.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| rapidmq_fuzz::link_hello::run(data));
