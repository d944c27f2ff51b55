//! The shell of the control core.
//!
//! Owns: one thread that drives `cluster::Node`, with its files, its links and the cluster's key.
//! Never: runs on a data core; decides what metadata means, `broker::metadata` does.
//! Invariants: deltas reach every core in index order, each once, none lost between start and
//! attach; a proposal is answered after every core applied everything it depends on.
//! Source: docs/design/runtime.md#threads, docs/design/metadata.md#state-machine, docs/design/metadata.md#raft, ADR-0007.

mod admission;
mod callback;
mod check;
mod cut;
mod directory;
mod handle;
mod join;
mod keys;
pub mod links;
mod mailbox;
mod mdns;
mod outbox;
pub mod recovery;
mod runtime;
mod seed;
mod service;
mod settings;
mod worker;

pub use check::{MetadataFinding, MetadataSeverity, check, check_membership, check_release};
pub use handle::{ControlHandle, start};
pub use join::{Applicant, finish_join};
pub use keys::{JOIN_FILE, KEY_FILE, disk_id, read_keys, read_pending, write_keys};
pub use mailbox::Port;
pub use mdns::{run_as_mdns_responder, search};
pub use seed::seed;
pub use settings::{BindFn, ControlConfig, ControlError, FatalFn, FirstUserFn, ImageFn, PeerPort};

#[cfg(test)]
#[macro_use]
#[path = "../../shards/src/on_both_drivers.rs"]
mod on_both_drivers;
#[cfg(test)]
mod tests;
