//! Backups in a folder.
//!
//! Owns: the layout of the folder; creating, verifying and deleting backups; the logs of a restored data directory.
//! Never: runs inside the broker; reads a clock; interprets the metadata snapshot.
//! Invariants: a file is durable before another file names it, and is removed only after nothing names it.
//! Source: docs/backup.md#layout, ADR-0032.
#![forbid(unsafe_code)]

mod create;
mod error;
mod files;
mod folder;
pub mod format;
mod restore;
pub mod segment;
mod sweep;
#[cfg(test)]
mod tests;
mod verify;

pub use create::{Bounds, Created, Cut, CutTopic, Piece, Request, SEGMENT_BYTES, Source};
pub use error::Error;
pub use folder::{Folder, Reading, Writing};
pub use restore::Target;
