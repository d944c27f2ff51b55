//! Messages between the data cores and the control core.
//!
//! Owns: the message types and the two ports the shells implement.
//! Never: blocks.
//! Invariants: deltas reach a core in index order, each once.
//! Source: docs/design/runtime.md#threads, docs/design/metadata.md#state-machine.

use std::sync::Arc;
use std::time::Duration;

use api::cluster::QuorumView;
use api::error::MetadataError;
use api::invitation::Invited;
use api::replication::Pulse;
use model::ids::{BrokerId, MetaIndex, ShardId, TopicPartition};
use model::offset::{LeaderEpoch, Offset};
use model::time::Instant;

use crate::handover::Handover;
use crate::metadata::{
    BrokerEpoch, Change, Damage, Image, MetadataCommand, MetadataResult, Routes,
};
use crate::peer::PeerCore;

/// A shard's request to the control core.
#[derive(Clone, Debug)]
pub enum Wish {
    /// Make an invitation with this lifetime.  Answer: [`CoreMessage::Invited`].
    Invite(Duration),
    /// Change the metadata.  Answer: [`CoreMessage::Proposed`].
    Change(MetadataCommand),
    /// Describe the metadata quorum.  Answer: [`CoreMessage::Quorum`].
    Quorum,
    /// Tell this broker's session with the controller something. The proposal's id is not used.
    Report(Report),
}

/// A request and its sender.
#[derive(Clone, Debug)]
pub struct Proposal {
    /// The sender.
    pub shard: ShardId,
    /// Correlates with the answer; unique per shard.
    pub id: u64,
    /// The request.
    pub wish: Wish,
}

/// From the control core to a data core.
#[derive(Clone, Debug)]
pub enum CoreMessage {
    /// Metadata changed.
    Delta {
        /// Raft index of the last entry in the image.
        index: MetaIndex,
        /// The whole new image.
        image: Arc<Image>,
        /// The changes since the previous delta, in order.
        changes: Arc<Vec<Change>>,
    },
    /// A proposal was committed and applied by every data core, or failed.
    Proposed {
        /// The proposal's id.
        id: u64,
        /// Outcome.
        result: Result<MetadataResult, MetadataError>,
    },
    /// An invitation was committed, or failed.
    Invited {
        /// The proposal's id.
        id: u64,
        /// Outcome.
        result: Invited,
    },
    /// The metadata quorum as it is.
    Quorum {
        /// The proposal's id.
        id: u64,
        /// The quorum.
        view: QuorumView,
    },
    /// From this broker's session with the controller. A broker outside a cluster gets none.
    Notice(Notice),
    /// Stop in order: write everything, clean marker, then report.
    Shutdown,
}

/// From a broker's session to one of its cores.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// Name the logs that recovery found damaged.  Answer: [`Report::Attested`].
    Attest,
    /// This process is registered, and the core has the image that says so.
    Registered(BrokerEpoch),
    /// The controller will not fence this broker for silence before this time.
    Lease(Instant),
    /// No controller answers, and another broker knows newer leaders.
    Routes(Arc<Routes>),
    /// The control link to this process of a broker was reset or refused.
    Down(BrokerId, BrokerEpoch),
    /// Give a sign of life.  Answer: [`Report::Health`].
    Probe,
    /// Describe logs for an election.  Answer: [`Report::Summaries`].
    Summarize {
        /// Correlates with the answer.
        ticket: u64,
        /// Partitions of this core.
        partitions: Vec<TopicPartition>,
    },
    /// The answer to [`Report::Question`].
    Answer {
        /// The question's id.
        id: u64,
        /// The answer.
        answer: Box<Answer>,
    },
}

/// From a core to its broker's session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Report {
    /// The damaged logs of the core's store, whether its image knows them or not.
    Attested(Vec<(TopicPartition, Damage)>),
    /// The core is alive.
    Health(CoreHealth),
    /// One summary for each partition that was asked for.
    Summaries {
        /// The request's ticket.
        ticket: u64,
        /// The summaries.
        logs: Vec<LogSummary>,
    },
    /// A question of an operator, with an id.  Answer: [`Notice::Answer`].
    Question(u64, Question),
}

/// What a core cannot read from its image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Question {
    /// The soft state of the cluster.
    Pulse,
    /// The logs of a partition's active replicas.
    Logs(TopicPartition),
}

/// The answer to a [`Question`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// To `Pulse`.
    Pulse(Pulse),
    /// To `Logs`, in the order of broker ids.
    Logs(Vec<ReplicaLog>),
}

/// A log summary and its origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaLog {
    /// The replica.
    pub broker: BrokerId,
    /// The process that answered.
    pub epoch: BrokerEpoch,
    /// Its log.
    pub log: LogSummary,
}

/// The condition of one core.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CoreHealth {
    /// A write has been in flight for more than two seconds.
    pub is_disk_stalled: bool,
    /// For each follower, the committed records that it lacks in the partitions that this core leads.
    pub lag: Vec<(BrokerId, u64)>,
    /// Bytes that the new replicas of those partitions have to copy for their moves.
    pub backlog_bytes: u64,
}

/// How far one replica's log reaches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogSummary {
    /// The partition.
    pub tp: TopicPartition,
    /// The leader epoch of the last durable batch.
    pub last_epoch: Option<LeaderEpoch>,
    /// The offset after the last durable record.
    pub end: Offset,
    /// The replica knows that every offset below this one was committed.
    pub floor: Offset,
    /// What is wrong with the log.
    pub damage: Option<Damage>,
}

impl LogSummary {
    /// The summary of a log that has no records or does not exist.
    #[must_use]
    pub const fn empty(tp: TopicPartition) -> Self {
        Self {
            tp,
            last_epoch: None,
            end: Offset::ZERO,
            floor: Offset::ZERO,
            damage: None,
        }
    }
}

/// How a data core reaches the control core. Never blocks.
pub trait ControlPort: Send {
    /// Hands a proposal over.
    ///
    /// # Errors
    /// The mailbox is full; the proposal comes back.
    fn propose(&self, proposal: Proposal) -> Result<(), Box<Proposal>>;
    /// Reports that this shard applied everything up to `index`.
    fn applied(&self, shard: ShardId, index: MetaIndex);
    /// Asks for a link from `shard` to another broker's core. The outcome comes through [`CorePort::try_hand_over`].
    fn dial(&self, shard: ShardId, peer: PeerCore) {
        let _ = (shard, peer);
    }
}

/// How the control core (or main) reaches a data core. May wait for room; never called by a data core.
pub trait CorePort: Send + Sync {
    /// Hands a link over without waiting. A full mailbox drops it, and the dialing core tries again later.
    fn try_hand_over(&self, handover: Handover) {
        drop(handover);
    }
    /// Hands a message over without waiting, or returns it if there is no room. The default suits ports without a bound.
    fn try_deliver(&self, message: CoreMessage) -> Option<CoreMessage> {
        self.deliver(message);
        None
    }
    /// Hands a message over and wakes the core.
    fn deliver(&self, message: CoreMessage);
}
