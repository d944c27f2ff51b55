//! Queues: the state of every record of a partition, for each share group.
//!
//! Owns: [`Board`], the queues of one partition; their records in the side log; their dead letters; their priorities.
//! Never: knows the metadata image, the members of a group, or who leads; the shard passes in a [`Context`].
//! Invariants: Q1, one member at most holds a record. Q2, an acceptance is durable before it is answered. Q3, a record
//! leaves a queue accepted, dead-lettered, or by a rule that has a counter. Q6, memory does not grow with the backlog.
//! Source: docs/design/queues.md#states, ADR-0051; KIP-932, KIP-1191.

mod board;
mod chart;
mod commands;
mod hand_out;
mod lanes;
mod letters;
mod load;
pub mod records;
mod source;
mod state;
mod turns;
mod waiters;
mod window;

use std::sync::Arc;

use api::partition::Isolation;
use api::{Origin, QueueReply};
use bytes::BytesMut;
use model::ids::{MetaIndex, PartitionId, TopicId};
use model::meter::table::ShardMeters;
use model::offset::Offset;
use model::prng::Prng;
use model::time::Now;

pub use board::{Board, Write};
pub use chart::Chart;
pub use load::{Load, LoadStep};
pub use source::Source;

/// The configs of one group on one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// `share.record.lock.duration.ms`.
    pub lock_ms: u32,
    /// `share.partition.max.record.locks`.
    pub locks_max: u32,
    /// `share.delivery.count.limit`.
    pub deliveries_max: u16,
    /// `share.auto.offset.reset`.
    pub reset: Reset,
    /// `share.isolation.level`.
    pub isolation: Isolation,
    /// `share.renew.acknowledge.enable`.
    pub may_renew: bool,
    /// `rapidmq.retry.backoff.ms`.
    pub backoff_ms: u32,
    /// `rapidmq.retry.backoff.max.ms`.
    pub backoff_ms_max: u32,
    /// The topic's `rapidmq.ttl.ms`.
    pub ttl_ms: Option<i64>,
    /// The topic's `rapidmq.headers.enable`.
    pub obeys_headers: bool,
    /// The topic's `rapidmq.priority.weights`, from level 0 on.
    pub weights: Vec<u32>,
    /// How long a hand-out waits for the disk, ms.
    pub taker_ms: u64,
    /// Where dead letters go, if the group has a topic for them.
    pub dead_letters: Option<DeadLetters>,
}

/// Where a new queue begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reset {
    /// At the log start.
    Earliest,
    /// At the end.
    Latest,
    /// At the first record that is at most so many ms old.
    Ago(i64),
}

/// The dead-letter configs of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetters {
    /// `errors.deadletterqueue.topic.name`.
    pub topic: String,
    /// `errors.deadletterqueue.copy.record.enable`.
    pub copies_records: bool,
    /// `rapidmq.expired.deadletter`.
    pub takes_expired: bool,
    /// The partition that takes them.
    pub target: Result<Target, Obstacle>,
}

/// A partition that takes dead letters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Target {
    /// Topic.
    pub topic: TopicId,
    /// Partition.
    pub partition: PartitionId,
    /// The topic's `max.message.bytes`.
    pub batch_bytes_max: u32,
}

/// Why a topic takes no dead letters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// It does not exist, and the broker may create it.
    Uncreated,
    /// An operator must act: the reason and the fix.
    Refused(String),
}

/// All that a board needs of its shard during one call.
pub struct Context<'a> {
    /// Both clocks.
    pub now: Now,
    /// The partition's records.
    pub source: Source<'a>,
    /// Their priorities.
    pub chart: &'a mut Chart,
    /// The settings of a group. They are asked for again when `edition` changes.
    pub settings: &'a dyn Fn(&str) -> Settings,
    /// The index of the metadata image.
    pub edition: MetaIndex,
    /// Spreads back-offs.
    pub prng: &'a mut Prng,
    /// The core's metrics.
    pub meters: &'a ShardMeters,
    /// The state that all boards of the core share.
    pub core: &'a mut Core,
}

/// What the boards of one core share.
#[derive(Debug, Default)]
pub struct Core {
    /// Actions for the shard, oldest first.
    pub outputs: Vec<Output>,
    /// Batches of dead letters that are on their way.
    pub errands: usize,
    /// The number of the last such batch.
    last_errand: u64,
    /// Runs of all windows.
    runs: u64,
    /// Queues of all boards.
    pub(crate) queues: u64,
}

/// An action for the shard.
#[derive(Debug)]
pub enum Output {
    /// Answer a command.
    Reply(Origin, QueueReply),
    /// Append dead letters, and report the outcome with [`Board::handle_mailed`].
    Mail {
        /// The queue.
        group: Arc<str>,
        /// Correlation.
        errand: u64,
        /// Where they go.
        target: Target,
        /// One batch.
        batch: BytesMut,
    },
    /// Create this dead-letter topic.
    CreateTopic(String),
    /// Tell the operator that a queue is held up.
    Alarm(String),
}

/// What the queues of a partition still need of its log, by their durable state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Needs {
    /// The lowest offset that some queue has not finished; `None` if the partition has no queue.
    pub unfinished: Option<Offset>,
    /// The same by the state in memory, which may be ahead of the side log.
    pub unfinished_in_memory: Option<Offset>,
    /// The lowest offset whose dead letter waits.
    pub dead_letter: Option<Offset>,
}

impl std::fmt::Debug for Context<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Context")
    }
}

impl Core {
    fn reply(&mut self, origin: Origin, reply: QueueReply) {
        self.outputs.push(Output::Reply(origin, reply));
    }
}
