//! Plans for moving replicas, which an operator sees before they are carried out.
//!
//! Owns: what can be asked for, the plan, and the reasons against one.
//! Never: changes anything; the commands of `moves` do.
//! Invariants: the same metadata gives the same plan.
//! Source: docs/moving.md#plans.

use model::ids::{BrokerId, PartitionId, TopicPartition};

use crate::error::MetadataError;
use crate::moves::{Duty, Move};

/// What a plan is to reach.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Goal {
    /// These targets and cancellations.
    These(Vec<Move>),
    /// Even numbers of replicas and of preferred leaders.
    Balance,
    /// No replica on a broker. For `Serving`, the cancellation of the moves away from it.
    Duty(BrokerId, Duty),
}

/// One partition of a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedMove {
    /// The move as it is to be requested.
    pub request: Move,
    /// The partition by id.
    pub tp: TopicPartition,
    /// The replicas that it has now, or is moving to.
    pub from: Vec<BrokerId>,
    /// The replicas afterwards.
    pub to: Vec<BrokerId>,
    /// The brokers that must copy it first.
    pub copies: Vec<BrokerId>,
}

/// Why there is no plan. A text names a partition as `topic/index`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// The goal names a broker that the cluster does not have.
    #[error("there is no broker {0}")]
    UnknownBroker(BrokerId),
    /// The goal names a partition that does not exist.
    #[error("there is no partition {0}")]
    UnknownPartition(String),
    /// No broker is left for a replica.
    #[error("{0} has {1} replica(s), and no further running broker can take one")]
    TooFewBrokers(String, usize),
    /// A partition cannot be copied.
    #[error("{0} has no leader, so its records cannot be copied")]
    Stranded(String),
    /// A balance would leave this broker out.
    #[error("broker {0} is down, so a balance would leave it out")]
    Down(BrokerId),
    /// The state machine would refuse the move of this partition, or the duty of this broker.
    #[error("{0}: {1}")]
    Refused(String, MetadataError),
}

/// A partition that needs a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dependent {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionId,
    /// The replicas that would remain in sync. Without any, the partition would have no leader.
    pub remaining: Vec<BrokerId>,
    /// The number that `acks=all` needs.
    pub needed: u16,
}
