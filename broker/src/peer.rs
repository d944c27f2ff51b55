//! Replication of partitions between brokers.
//!
//! Owns: the protocol on the links between data cores, and the decisions of leaders and followers.
//! Never: touches a socket or changes a log; the shard carries the decisions out.
//! Invariants: every member of the ISR and the ELR holds all records below the high watermark.
//! Source: docs/design/replication.md#overview, ADR-0040.

pub(crate) mod channel;
pub(crate) mod follower;
pub(crate) mod leader;
pub(crate) mod lineage;
mod link;
pub mod message;
pub(crate) mod pace;
pub(crate) mod ration;
pub(crate) mod throttle;

#[cfg(test)]
mod tests;

use model::offset::{LeaderEpoch, Offset};
use storage::LogId;
use storage::log::LogBounds;

pub use channel::FlowLimits;
pub use link::{FRAME_BYTES_MAX, LinkId, PeerCore, PeerInput, PeerOutput, Severity};

/// The return address of another broker's request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Asker {
    pub(crate) link: LinkId,
    pub(crate) ticket: u64,
}

/// The part that a replica plays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It serves clients.
    Leader,
    /// It copies the leader's log, or tries to.
    Follower,
    /// It neither leads nor has a leader.
    Offline,
    /// It holds committed records that the leader lacks, and has stopped to keep them.
    Diverged,
}

/// The state of one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaView {
    /// Its log.
    pub log: LogId,
    /// Its role.
    pub role: Role,
    /// The leader epoch in its core's metadata.
    pub leader_epoch: LeaderEpoch,
    /// The high watermark, as far as it knows.
    pub high_watermark: Offset,
    /// The offsets of its log.
    pub bounds: LogBounds,
}
