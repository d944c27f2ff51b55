//! The core: partitions, groups and metadata of one shard, pure.
//!
//! Owns: [`Shard`] and its components.
//! Never: awaits, reads a clock, touches a file or a socket (A1).
//! Invariants: `partition`, `group` and `metadata` do not import each other; `group` builds on
//! `coordinator`; `shard` composes them.
//! Source: docs/design/runtime.md#contracts, ARCHITECTURE.md#produce.
#![forbid(unsafe_code)]

pub mod admission;
pub mod audit;
pub mod config;
pub mod controller;
pub mod coordinator;
pub mod deadlines;
pub mod dedup;
pub mod delay;
pub mod errand;
pub mod group;
pub mod handover;
pub mod keys;
pub mod login;
pub mod metadata;
pub mod partition;
pub mod peer;
pub mod ports;
pub mod queue;
pub mod quota;
pub mod router;
mod schema;
pub mod security;
pub mod shard;
pub mod txn;
mod view;

pub use config::BrokerConfig;
pub use ports::{ControlPort, CoreMessage, CorePort, Proposal, Wish};
pub use router::Router;
pub use security::Guard;
pub use shard::{Input, Output, Shard, ShardConfig};
