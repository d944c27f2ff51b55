//! Share groups: the heartbeat of a member, and an operator's work on the group's queues.
//!
//! Owns: [`ShareBeat`] and [`QueueWork`].
//! Never: names a record; [`crate::queue`] does.
//! Invariants: several members may have the same partition.
//! Source: KIP-932, ADR-0052.

use std::collections::BTreeSet;

use super::GroupView;
use super::consumer::Wish;

/// The protocol type that tools show.
pub const PROTOCOL_TYPE: &str = "share";

/// ShareGroupHeartbeat. A field that is `None` has not changed since the last one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareBeat {
    /// Group.
    pub group: String,
    /// Chosen by the client.
    pub member: String,
    /// The requested membership change. There are no static members, so a pause is a leave.
    pub wish: Wish,
    /// The client's rack, for display only.
    pub rack: Option<String>,
    /// Client id, shown by describe.
    pub client_id: String,
    /// Client address, shown by describe.
    pub client_host: String,
    /// Topics by name.
    pub topics: Option<BTreeSet<String>>,
}

/// What an operator is about to do with the queues of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueWork {
    /// Describes them. The group need not exist, because queues of the HTTP API have none.
    Describe,
    /// Moves their start. The group must have no members, and is created if it is missing.
    Start,
    /// Deletes some. The group must exist and have no members.
    Delete,
}

impl GroupView {
    /// Whether it is a share group. Its members are in [`Self::readers`].
    #[must_use]
    pub fn is_share(&self) -> bool {
        self.readers.is_some() && self.protocol_type == PROTOCOL_TYPE
    }
}
