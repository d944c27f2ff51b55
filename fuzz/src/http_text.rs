//! Text from HTTP clients in URLs and bodies.
//!
//! Owns: the call of everything in the gateway that reads such text.
//! Never: opens a socket.
//! Invariants: those of `gateway::foreign`.
//! Source: docs/design/testing.md#fuzzing.

/// Reads the input as address, filter, cursor, message and record.
///
/// # Panics
/// If an invariant is violated.
pub fn run(data: &[u8]) {
    gateway::foreign::read(data);
}
