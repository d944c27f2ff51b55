//! The consumer protocol: one request with which a member lives, and what it is told.
//!
//! Owns: what a member says of itself, what it is to read, how tools see a group of such members.
//! Never: carries bytes that only clients understand.
//! Invariants: a partition that is assigned to a member may be read by it at once.
//! Source: docs/design/kafka.md#newer-protocols; KIP-848, KIP-1082.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::ids::{Generation, PartitionId, TopicId, TopicPartition};

use crate::access::Principal;

/// ConsumerGroupHeartbeat. What is `None` has not changed since the last one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Beat {
    /// Group.
    pub group: String,
    /// Chosen by the client; empty if an old one lets the coordinator choose.
    pub member: String,
    /// What the member wants.
    pub wish: Wish,
    /// Static membership (KIP-345).
    pub instance: Option<String>,
    /// Where the client stands; shown only.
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
    /// Who assigns: `uniform` or `range`.
    pub assignor: Option<String>,
    /// What the member reads now.
    pub owned: Option<BTreeSet<TopicPartition>>,
    /// The guard fills this in: a regular expression matches only topics that this principal may describe.
    pub principal: Option<Arc<Principal>>,
}

/// What a member wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wish {
    /// To become a member, or one again without any partition.
    Join,
    /// To stay, in the epoch that it knows.
    Stay(Generation),
    /// To be none any more.
    Leave,
    /// To come back before its session ends; for static members.
    Pause,
}

/// Answer to a [`Beat`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Beaten {
    /// Its id.
    pub member: String,
    /// The epoch that it has reached; without meaning for one who leaves.
    pub epoch: Generation,
    /// When to come again, ms.
    pub interval_ms: u32,
    /// All that it may read, if that is news.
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
    /// `JoinGroup` and its kin: a group that moves from one protocol to the other has members of both.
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
    /// What it reads, and what it has not given up yet.
    pub assignment: Vec<AssignedTopic>,
    /// What it is going to read.
    pub target: Vec<AssignedTopic>,
    /// Protocol that it speaks.
    pub dialect: Dialect,
}

/// What describe shows of a group of the consumer protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadersView {
    /// Rises with every change of members, subscriptions or topics.
    pub epoch: Generation,
    /// The epoch that the targets were made for.
    pub target_epoch: Generation,
    /// Who assigns.
    pub assignor: &'static str,
    /// Members.
    pub members: Vec<ReaderView>,
}
