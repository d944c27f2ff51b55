//! The field's words as types.
//!
//! Owns: identifiers, offsets, epochs, units, time as a value, limits, seeded randomness, record batch v2, cells for metrics.
//! Never: reads a clock, performs I/O, keeps state of a broker.
//! Invariants: newtypes do not deref; every bound has a name in [`limits`].
//! Source: ARCHITECTURE.md#folders, KIP-98 (record batch v2), KIP-101 (leader epochs).
#![forbid(unsafe_code)]

pub mod batch;
pub mod fatal;
pub mod filter;
pub mod ids;
pub mod limits;
pub mod map;
pub mod meter;
pub mod offset;
pub mod partitioner;
pub mod priority;
pub mod prng;
pub mod replay;
pub mod table;
pub mod text;
pub mod time;
mod transitions;
pub mod wire;

pub use batch::instructions;
