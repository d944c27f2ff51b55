//! Reusable memory for batches, answers and writes.
//!
//! Owns: the buffer types and the byte budget of a read.
//! Never: imports another module of this crate.
//! Invariants: bytes that were handed out do not change while a holder exists.
//! Source: ARCHITECTURE.md#invariants (A3).

pub(crate) mod arena;
pub(crate) mod pieces;

use bytes::Bytes;

pub use pieces::Pieces;

/// How much a read may return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadBudget {
    /// The maximum number of bytes.
    pub bytes_max: usize,
    /// Return the first batch whole even if it is larger.
    pub at_least_one: bool,
}

/// Batches that were copied together into one buffer of the cache.
#[derive(Clone, Debug)]
pub(crate) struct Gathered {
    /// The batches.
    pub(crate) bytes: Bytes,
    /// The capacity of that buffer.
    pub(crate) memory: usize,
}
