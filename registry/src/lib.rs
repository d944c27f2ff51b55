//! The schema registry as a pure machine, and the three schema languages.
//!
//! Owns: the state that `_schemas` describes, the verdict on each request, compatibility, and the programs that check payloads.
//! Never: reads a clock, a file or a socket; the gateway feeds it records and writes what it decides.
//! Invariants: no schema and no payload causes a panic, unbounded recursion or unbounded work (A12).
//! Source: docs/design/schemas.md#the-machine, ADR-0054.
#![forbid(unsafe_code)]

mod avro;
mod fault;
pub mod foreign;
mod json;
mod language;
pub mod limits;
mod machine;
mod protobuf;
mod request;
mod schema;
mod subject;

pub use fault::Fault;
pub use machine::{Body, Entry, Registry, Rights, Verdict};
pub use request::{Call, Request, is_served, methods};
