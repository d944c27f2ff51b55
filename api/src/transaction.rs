//! Commands and replies of the transaction coordinator.
//!
//! Owns: [`TransactionCommand`] and [`TransactionReply`]: identities, partitions, the end, and the describing commands.
//! Never: carries records: those go to their partitions, which ask here whether they belong to a transaction.
//! Invariants: a transaction is found by its transactional id, never by a connection.
//! Source: docs/design/kafka.md#transactions; KIP-98, KIP-360, KIP-890.

use std::collections::BTreeSet;

use model::ids::{PartitionId, ProducerEpoch, ProducerId, TopicId};
use model::offset::LeaderEpoch;
use model::time::Timestamp;

use crate::error::TransactionError;

/// A producer id with its epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Identity {
    /// Its id.
    pub id: ProducerId,
    /// Its epoch; a higher one fences the lower.
    pub epoch: ProducerEpoch,
}

/// A partition by the name of its topic.
pub type NamedPartition = (String, PartitionId);

/// How partitions are added to a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Enrolment {
    /// The producer names them before it writes there.
    Explicit,
    /// The first record written to a partition adds it.  spec: KIP-890, the second version of
    /// transactions
    Implicit,
}

/// The transaction that a producer says it writes in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    /// Its transactional id.
    pub id: String,
    /// How its partitions are added.
    pub enrolment: Enrolment,
}

/// The requested outcome of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wanted {
    /// The records become visible.
    Commit,
    /// Its records are skipped by readers of committed data.
    Abort,
}

/// Transaction commands.
#[derive(Debug)]
pub enum TransactionCommand {
    /// Initializes or reinitializes a producer.  Reply: [`TransactionReply::Identity`].
    Begin(Begin),
    /// Adds partitions.  Reply: [`TransactionReply::Done`].
    Add(Add),
    /// Adds the partition that keeps a group's offsets.  Reply: [`TransactionReply::Done`].
    AddGroup {
        /// Transactional id.
        id: String,
        /// The producer.
        producer: Identity,
        /// Group id.
        group: String,
    },
    /// A partition asks whether it may take records.  Reply: [`TransactionReply::Done`].
    Join(Join),
    /// Ends the present transaction.  Reply: [`TransactionReply::Identity`], for the next one.
    End(End),
    /// Describes the transactional id.  Reply: [`TransactionReply::Described`].
    Describe {
        /// Transactional id.
        id: String,
    },
}

/// InitProducerId with a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Begin {
    /// Transactional id.
    pub id: String,
    /// How long a transaction may be open, ms.
    pub timeout_ms: i32,
    /// Its previous id and epoch, if it recovers from an error.  spec: KIP-360
    pub known: Option<Identity>,
}

/// AddPartitionsToTxn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Add {
    /// Transactional id.
    pub id: String,
    /// The producer.
    pub producer: Identity,
    /// The partitions to add.
    pub partitions: Vec<NamedPartition>,
}

/// Sent when a partition receives a producer's first record of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Join {
    /// The transaction that the producer names.
    pub membership: Membership,
    /// The producer.
    pub producer: Identity,
    /// The partition.
    pub partition: NamedPartition,
    /// In a cluster: the id of the topic, and the epoch in which the coordinator must lead. Brokers learn of both at
    /// different times.
    pub known: Option<(TopicId, LeaderEpoch)>,
}

/// EndTxn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct End {
    /// Transactional id.
    pub id: String,
    /// The producer.
    pub producer: Identity,
    /// Commit or abort.
    pub wanted: Wanted,
    /// With `Implicit` each transaction has an epoch of its own.
    pub enrolment: Enrolment,
}

/// Replies to transaction commands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionReply {
    /// To `Begin` and `End`.
    Identity(Result<Identity, TransactionError>),
    /// To `Add`, `AddGroup` and `Join`.
    Done(Result<(), TransactionError>),
    /// To `Add`: nothing was added, since these do not exist.
    Missing(Vec<NamedPartition>),
    /// To `Add`: nothing was added, since the caller may not write to these topics.
    Forbidden(BTreeSet<String>),
    /// To `Describe`.
    Described(Result<TransactionView, TransactionError>),
}

/// State of a transactional id as tools show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TransactionState {
    /// No transaction since its producer began.
    Empty,
    /// A transaction is open.
    Ongoing,
    /// The commit is decided; markers are being written.
    PrepareCommit,
    /// The abort is decided; markers are being written.
    PrepareAbort,
    /// The last one was committed.
    CompleteCommit,
    /// The last one was aborted.
    CompleteAbort,
}

impl TransactionState {
    /// Name as in Kafka's tools.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing => "Ongoing",
            Self::PrepareCommit => "PrepareCommit",
            Self::PrepareAbort => "PrepareAbort",
            Self::CompleteCommit => "CompleteCommit",
            Self::CompleteAbort => "CompleteAbort",
        }
    }
}

/// One line of ListTransactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionListing {
    /// Transactional id.
    pub id: String,
    /// Its producer.
    pub producer: Identity,
    /// State.
    pub state: TransactionState,
    /// When the present or last transaction began.
    pub started: Option<Timestamp>,
}

/// A transactional id as describe shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionView {
    /// As in a list.
    pub listing: TransactionListing,
    /// How long a transaction may be open, ms.
    pub timeout_ms: u32,
    /// Partitions of the present transaction, in order.
    pub partitions: Vec<NamedPartition>,
}

impl TransactionCommand {
    /// The transactional id it names.
    #[must_use]
    pub fn id(&self) -> &str {
        match self {
            Self::Begin(begin) => &begin.id,
            Self::Add(add) => &add.id,
            Self::Join(join) => &join.membership.id,
            Self::End(end) => &end.id,
            Self::AddGroup { id, .. } | Self::Describe { id } => id,
        }
    }

    /// The reply that refuses it.
    #[must_use]
    pub const fn refused(&self, error: TransactionError) -> TransactionReply {
        match self {
            Self::Begin(_) | Self::End(_) => TransactionReply::Identity(Err(error)),
            Self::Add(_) | Self::AddGroup { .. } | Self::Join(_) => {
                TransactionReply::Done(Err(error))
            }
            Self::Describe { .. } => TransactionReply::Described(Err(error)),
        }
    }
}

impl TransactionReply {
    /// The same reply with an error instead of its result.
    #[must_use]
    pub const fn failed(&self, error: TransactionError) -> Self {
        match self {
            Self::Identity(_) => Self::Identity(Err(error)),
            Self::Done(_) | Self::Missing(_) | Self::Forbidden(_) => Self::Done(Err(error)),
            Self::Described(_) => Self::Described(Err(error)),
        }
    }
}
