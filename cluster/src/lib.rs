//! The decisions of the control core, as one pure machine.
//!
//! Owns: [`Node`]: the metadata quorum, the control links, proposals, deltas, the start and the stop.
//! Never: performs I/O, reads a clock or holds a key. `control` and the simulator are its shells.
//! Invariants: the same inputs and seed give the same outputs; a broker without peers sets no timer while idle.
//! Source: docs/design/metadata.md#the-node, ADR-0037.
#![forbid(unsafe_code)]

mod directory;
mod election;
pub mod frame;
pub mod joining;
mod lane;
mod limits;
mod links;
mod node;
mod ports;
pub mod recovery;
mod voters;

#[cfg(test)]
mod tests;

pub use broker::metadata::membership::broker_of;
pub use directory::{OpenError, check_release, decode_entry, found, found_from, join, load_image};
pub use limits::{CHUNK_BYTES, FRAME_BYTES_MAX};
pub use node::Node;
pub use ports::{Ending, Input, Lane, Level, LinkId, NodeConfig, Output, StartError, Written};
