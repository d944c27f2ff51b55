//! Moving replicas between brokers.
//!
//! Owns: the requests that start and cancel moves, and the view of a running one.
//! Never: judges them; the metadata state machine does.
//! Invariants: a list of replicas names the preferred leader first.
//! Source: docs/design/controller.md#moves, KIP-455.

use model::ids::{BrokerId, PartitionId};

/// The wanted replicas of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionId,
    /// The replicas; `None` cancels the running move.
    pub target: Option<Vec<BrokerId>>,
}

/// Moves that start or end together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reassignment {
    /// The moves.
    pub moves: Vec<Move>,
    /// Bytes per second that a broker sends for them, and as many that it receives.
    pub throttle: Option<u64>,
    /// Refuses a move that changes the number of replicas.  spec: KIP-860
    pub keeps_factor: bool,
}

/// Whether a broker takes replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Duty {
    /// It does.
    #[default]
    Serving,
    /// It gets no new replica.
    Draining,
    /// It also gives up its vote, and is removed from the cluster when its last replica has moved.
    Leaving,
}

/// A new duty with the moves that belong to it. All of it happens, or nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DutyChange {
    /// The broker.
    pub broker: BrokerId,
    /// Its duty. Any but `Serving` is refused unless all its replicas are moving away afterwards.
    pub duty: Duty,
    /// The moves.
    pub reassignment: Reassignment,
}

impl Duty {
    /// Its name for operators.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Serving => "serving",
            Self::Draining => "draining",
            Self::Leaving => "leaving",
        }
    }
}

/// A partition that moves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Moving {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionId,
    /// The replicas before the move.
    pub original: Vec<BrokerId>,
    /// The replicas after the move.
    pub target: Vec<BrokerId>,
    /// The replicas that leave at its end.
    pub removing: Vec<BrokerId>,
    /// The replicas of `target` that are not in sync.
    pub awaited: Vec<BrokerId>,
    /// Its throttle, bytes per second.
    pub throttle: Option<u64>,
}
