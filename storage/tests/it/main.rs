//! The store and its recovery through the public interface, over whole data directories in memory.
//!
//! Owns: black-box tests of this crate.
//! Never: reaches into a module; knows bytes of the format.
//! Invariants: deterministic; every case is named by numbers that a test can be given again.
//! Source: docs/design/recovery.md#verdicts, docs/design/recovery.md#steps, docs/design/recovery.md#damage,
//! docs/design/storage.md#disk-failures, docs/design/testing.md#simulation.
#![expect(
    clippy::unwrap_used,
    clippy::panic,
    reason = "a test that cannot go on must stop"
)]

mod damage;
mod interrupted;
mod kit;
mod many;
mod replica;
