//! The simulated shell: a whole broker, or a cluster of them, in one thread, from one seed.
//!
//! Owns: a virtual clock, a seeded scheduler, a disk that loses and tears unflushed writes, a
//! network that delivers when the seed says, clients, and the checks on what they saw.
//! Never: changes how the product behaves: it runs the unchanged `Shard`, `Store` and Kafka sessions (A7).
//! Invariants: the same seed gives the same run, compared by the hash of its trace.
//! Source: docs/design/testing.md#simulation; ARCHITECTURE.md#invariants (A7).
#![forbid(unsafe_code)]

pub mod client;
pub mod committer;
pub mod control;
pub mod disk;
pub mod member;
pub mod network;
pub mod oracle;
mod reminder;
pub mod scenario;
mod schedule;
mod served;
pub mod swarm;
pub mod table;
pub mod transactor;
pub mod world;

pub use scenario::{Honesty, Outcome, Scenario};
pub use world::World;
