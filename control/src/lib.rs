//! The shell of the control core.
//!
//! Owns: one thread that runs Raft over its files, applies what commits, and tells
//! the data cores.
//! Never: runs on a data core; decides what metadata means, `broker::metadata` does.
//! Invariants: deltas reach every core in index order, each once, none lost between start and
//! attach; a proposal is answered after every core applied everything it depends on.
//! Source: docs/design/runtime.md#threads, docs/design/metadata.md#state-machine, docs/design/metadata.md#raft, ADR-0007.

mod boot;
mod check;
mod directory;
mod handle;
pub mod links;
mod mailbox;
mod runtime;
mod seed;
mod service;
mod settings;
mod voter;
mod waiting;

pub use check::{MetadataFinding, MetadataSeverity, check};
pub use handle::{ControlHandle, start};
pub use mailbox::Port;
pub use seed::seed;
pub use settings::{ControlConfig, ControlError, FatalFn, FirstUserFn, ImageFn};

#[cfg(test)]
#[macro_use]
#[path = "../../shards/src/on_both_drivers.rs"]
mod on_both_drivers;
#[cfg(test)]
mod tests;
