//! Requests to the schema registry, and records of `_schemas`.
//!
//! Owns: the call of the registry's machine.
//! Never: opens a socket.
//! Invariants: those of `registry::foreign`.
//! Source: docs/design/testing.md#fuzzing.

/// Reads each line as a request or a record.
///
/// # Panics
/// If an invariant is violated.
pub fn run(data: &[u8]) {
    registry::foreign::conversation(data);
}
