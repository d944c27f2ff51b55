//! Schemas in Avro, Protobuf and JSON Schema, and the payloads that they check.
//!
//! Owns: the call of every parser, comparison and program of the registry.
//! Never: keeps a schema.
//! Invariants: those of `registry::foreign`.
//! Source: docs/design/testing.md#fuzzing.

/// Reads the input as two schemas and a payload, and as a descriptor.
///
/// # Panics
/// If an invariant is violated.
pub fn run(data: &[u8]) {
    registry::foreign::schemas(data);
}
