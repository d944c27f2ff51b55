//! Replication of partitions between brokers.
//!
//! Owns: the protocol on the links between data cores.
//! Never: touches a socket.
//! Invariants: a peer's bytes are bounded and checked before they change a log (A12).
//! Source: ARCHITECTURE.md#invariants.

mod link;

pub use link::{FRAME_BYTES_MAX, LinkId, PeerCore, PeerInput, PeerOutput, Severity};
