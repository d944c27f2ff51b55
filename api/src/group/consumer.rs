//! The consumer protocol: its heartbeat request and response.
//!
//! Owns: heartbeats, assignments and descriptions of such groups.
//! Never: carries bytes that only clients understand.
//! Invariants: a partition that is assigned to a member may be read by it at once.
//! Source: docs/design/kafka.md#newer-protocols; KIP-848, KIP-1082.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::ids::{Generation, PartitionId, TopicId, TopicPartition};

use crate::access::Principal;

/// ConsumerGroupHeartbeat. A field that is `None` has not changed since the last one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Beat {
    /// Group.
    pub group: String,
    /// Chosen by the client; empty if an old one lets the coordinator choose.
    pub member: String,
    /// The requested membership change.
    pub wish: Wish,
    /// Static membership (KIP-345).
    pub instance: Option<String>,
    /// The client's rack, for display only.
    pub rack: Option<String>,
    /// Client id, shown by describe.
    pub client_id: String,
    /// Client address, shown by describe.
    pub client_host: String,
    /// How long it may take to give up partitions, ms.
    pub rebalance_timeout_ms: Option<u32>,
    /// Topics by name.
    pub topics: Option<BTreeSet<String>>,
    /// Topics by regular expression; empty for none.
    pub pattern: Option<String>,
    /// The assignor: `uniform` or `range`.
    pub assignor: Option<String>,
    /// The partitions that the member owns now.
    pub owned: Option<BTreeSet<TopicPartition>>,
    /// The guard fills this in: a regular expression matches only topics that this principal may describe.
    pub principal: Option<Arc<Principal>>,
}

/// The membership change that a heartbeat requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wish {
    /// Join, or rejoin without any partition.
    Join,
    /// Stay in the given epoch.
    Stay(Generation),
    /// To be none any more.
    Leave,
    /// Leave temporarily, until the session expires; for static members.
    Pause,
}

/// Answer to a [`Beat`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Beaten {
    /// Its id.
    pub member: String,
    /// The member's epoch; meaningless if it leaves.
    pub epoch: Generation,
    /// When to come again, ms.
    pub interval_ms: u32,
    /// The full assignment, if the member needs an update.
    pub assignment: Option<BTreeSet<TopicPartition>>,
}

/// Partitions of one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssignedTopic {
    /// Id.
    pub id: TopicId,
    /// Name.
    pub name: String,
    /// Partitions, ascending.
    pub partitions: Vec<PartitionId>,
}

/// Protocol that a member speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// `JoinGroup` and related requests. A migrating group has members of both protocols.
    Classic,
    /// [`Beat`].
    Consumer,
}

/// One member as describe shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReaderView {
    /// Member id.
    pub member: String,
    /// Static instance id.
    pub instance: Option<String>,
    /// Rack.
    pub rack: Option<String>,
    /// Its epoch; `None` while a static member is away.
    pub epoch: Option<Generation>,
    /// Client id.
    pub client_id: String,
    /// Client address.
    pub client_host: String,
    /// Topics by name.
    pub topics: Vec<String>,
    /// Topics by regular expression.
    pub pattern: Option<String>,
    /// Its partitions, including those not yet revoked.
    pub assignment: Vec<AssignedTopic>,
    /// Its target assignment.
    pub target: Vec<AssignedTopic>,
    /// Protocol that it speaks.
    pub dialect: Dialect,
}

/// Description of a group of the consumer protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadersView {
    /// Rises with every change of members, subscriptions or topics.
    pub epoch: Generation,
    /// The epoch of the target assignment.
    pub target_epoch: Generation,
    /// The assignor.
    pub assignor: &'static str,
    /// Members.
    pub members: Vec<ReaderView>,
}
