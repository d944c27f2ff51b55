//! Commands and replies of one consumer group.
//!
//! Owns: [`GroupCommand`] and [`GroupReply`]: the requests of all protocols, commit, fetch and the describing commands.
//! Never: interprets subscription or assignment bytes.
//! Invariants: protocol metadata and assignments travel verbatim.
//! Source: docs/design/kafka.md#classic-groups, docs/design/kafka.md#newer-protocols.

pub mod consumer;
pub mod share;
pub mod streams;

use bytes::Bytes;
use model::ids::{Generation, PartitionId};
use model::offset::Offset;
use model::time::Timestamp;

use crate::error::GroupError;
use crate::metadata::TopicKey;
use crate::transaction::{Identity, Membership};
use consumer::{Beat, Beaten, ReadersView};
use share::{QueueWork, ShareBeat};
use streams::{StreamsBeat, StreamsBeaten, StreamsRefused, StreamsView};

/// Group commands.
#[derive(Debug)]
pub enum GroupCommand {
    /// Reply: [`GroupReply::Joined`], possibly minutes later.
    Join(Join),
    /// Reply: [`GroupReply::Synced`], possibly minutes later.
    Sync(Sync),
    /// Reply: [`GroupReply::Heartbeat`].
    Heartbeat(MemberKey),
    /// Reply: [`GroupReply::Left`].
    Leave(Leave),
    /// The one request of the consumer protocol.  Reply: [`GroupReply::Beaten`].
    Beat(Box<Beat>),
    /// The one request of the streams protocol.  Reply: [`GroupReply::StreamsBeaten`].
    StreamsBeat(Box<StreamsBeat>),
    /// The one request of a member of a share group.  Reply: [`GroupReply::Beaten`].
    ShareBeat(Box<ShareBeat>),
    /// Asks whether the queues of a group may be worked on.  Reply: [`GroupReply::AdmittedToQueues`].
    AdmitToQueues {
        /// Group id.
        group: String,
        /// The work.
        work: QueueWork,
    },
    /// Reply: [`GroupReply::OffsetsCommitted`].
    Commit(Commit),
    /// Reply: [`GroupReply::CommittedOffsets`].
    FetchCommitted(CommittedQuery),
    /// Reply: [`GroupReply::Described`].
    Describe {
        /// Group id.
        group: String,
    },
    /// Deletes a group, and the queues of a share group.  Reply: [`GroupReply::Deleted`].
    Delete {
        /// Group id.
        group: String,
    },
    /// Forget committed offsets.  Reply: [`GroupReply::OffsetsDeleted`].
    DeleteOffsets {
        /// Group id.
        group: String,
        /// The partitions.
        partitions: Vec<(TopicKey, PartitionId)>,
    },
}

/// One outcome per partition, in the order asked for.
pub type PerPartition = Vec<(TopicKey, PartitionId, Result<(), GroupError>)>;

/// Replies to group commands.
#[derive(Debug)]
pub enum GroupReply {
    /// To `Join`.
    Joined(Result<Joined, JoinRefused>),
    /// To `Sync`.
    Synced(Result<Synced, GroupError>),
    /// To `Heartbeat`.
    Heartbeat(Result<(), GroupError>),
    /// To `Leave`: group error, or one result per member.
    Left(Result<Vec<Result<(), GroupError>>, GroupError>),
    /// To `Beat` and `ShareBeat`.
    Beaten(Result<Beaten, GroupError>),
    /// To `StreamsBeat`.
    StreamsBeaten(Result<Box<StreamsBeaten>, StreamsRefused>),
    /// To `AdmitToQueues`.
    AdmittedToQueues(Result<(), GroupError>),
    /// To `Commit`: one result per element.
    OffsetsCommitted(PerPartition),
    /// To `FetchCommitted`.
    CommittedOffsets(Result<CommittedOffsets, GroupError>),
    /// To `Describe`.
    Described(Result<GroupView, GroupError>),
    /// To `Delete`.
    Deleted(Result<(), GroupError>),
    /// To `DeleteOffsets`: group error, or one result per element.
    OffsetsDeleted(Result<PerPartition, GroupError>),
}

impl GroupCommand {
    /// The group it names.
    #[must_use]
    pub fn group(&self) -> &str {
        match self {
            Self::Join(join) => &join.group,
            Self::Sync(sync) => &sync.key.group,
            Self::Heartbeat(key) => &key.group,
            Self::Leave(leave) => &leave.group,
            Self::Beat(beat) => &beat.group,
            Self::StreamsBeat(beat) => &beat.group,
            Self::ShareBeat(beat) => &beat.group,
            Self::Commit(commit) => &commit.key.group,
            Self::FetchCommitted(query) => &query.group,
            Self::Describe { group }
            | Self::AdmitToQueues { group, .. }
            | Self::Delete { group }
            | Self::DeleteOffsets { group, .. } => group,
        }
    }

    /// The reply that refuses it as a whole.
    #[must_use]
    pub fn refused(self, error: GroupError) -> GroupReply {
        match self {
            Self::Join(join) => GroupReply::Joined(Err(JoinRefused {
                error,
                member: join.member,
            })),
            Self::Sync(_) => GroupReply::Synced(Err(error)),
            Self::Heartbeat(_) => GroupReply::Heartbeat(Err(error)),
            Self::Leave(_) => GroupReply::Left(Err(error)),
            Self::Beat(_) | Self::ShareBeat(_) => GroupReply::Beaten(Err(error)),
            Self::AdmitToQueues { .. } => GroupReply::AdmittedToQueues(Err(error)),
            Self::StreamsBeat(_) => GroupReply::StreamsBeaten(Err(error.into())),
            Self::Commit(commit) => {
                let refused = commit.offsets.into_iter();
                let refused = refused.map(|one| (one.topic, one.partition, Err(error)));
                GroupReply::OffsetsCommitted(refused.collect())
            }
            Self::FetchCommitted(_) => GroupReply::CommittedOffsets(Err(error)),
            Self::Describe { .. } => GroupReply::Described(Err(error)),
            Self::Delete { .. } => GroupReply::Deleted(Err(error)),
            Self::DeleteOffsets { .. } => GroupReply::OffsetsDeleted(Err(error)),
        }
    }
}

/// JoinGroup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Join {
    /// Group.
    pub group: String,
    /// Empty on the first join.
    pub member: String,
    /// Static membership (KIP-345).
    pub instance: Option<String>,
    /// Client id, the prefix of generated member ids.
    pub client_id: String,
    /// Client address, shown by describe.
    pub client_host: String,
    /// Session timeout, ms.
    pub session_timeout_ms: u32,
    /// Rebalance timeout, ms; the session timeout for version 0.
    pub rebalance_timeout_ms: u32,
    /// For example `consumer`.
    pub protocol_type: String,
    /// (name, metadata), most wanted first.
    pub protocols: Vec<(String, Bytes)>,
    /// v4+: a dynamic member must come back with a generated id.
    pub requires_known_member: bool,
    /// v9+: a static leader that was replaced may be told to skip assignment.
    pub can_skip_assignment: bool,
}

/// Answer to a join.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Joined {
    /// New generation.
    pub generation: Generation,
    /// Group's protocol type.
    pub protocol_type: String,
    /// Chosen protocol.
    pub protocol: String,
    /// Leader's member id.
    pub leader: String,
    /// This member's id.
    pub member: String,
    /// v9: the leader keeps the present assignment.
    pub skip_assignment: bool,
    /// For the leader only: (member, instance, metadata).
    pub members: Vec<(String, Option<String>, Bytes)>,
}

/// A join that failed; carries the member id for `MemberIdRequired`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinRefused {
    /// Why.
    pub error: GroupError,
    /// The id to join with, or the id from the request.
    pub member: String,
}

/// Names one member of one generation; used by sync, heartbeat and commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberKey {
    /// Group.
    pub group: String,
    /// Generation; `None` for a simple consumer's commit (-1 on the wire).
    pub generation: Option<Generation>,
    /// Member id; empty for a simple consumer.
    pub member: String,
    /// Static instance id.
    pub instance: Option<String>,
}

/// SyncGroup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sync {
    /// The member.
    pub key: MemberKey,
    /// v5: expected protocol type.
    pub protocol_type: Option<String>,
    /// v5: expected protocol.
    pub protocol: Option<String>,
    /// From the leader: (member, assignment).
    pub assignments: Vec<(String, Bytes)>,
}

/// Answer to a sync.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Synced {
    /// Group's protocol type.
    pub protocol_type: String,
    /// Chosen protocol.
    pub protocol: String,
    /// This member's assignment; empty if the leader left it out.
    pub assignment: Bytes,
}

/// LeaveGroup, one or several members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leave {
    /// Group.
    pub group: String,
    /// (member id, instance id).
    pub members: Vec<(String, Option<String>)>,
}

/// A position in a partition, as the client committed it.
///
/// Stored and returned unchanged: clients commit their own sentinels, such as -1 for "no position".
/// The broker never reads at these offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// Next offset to read, or a sentinel.
    pub offset: i64,
    /// Epoch of the last read record, -1 if unknown.
    pub leader_epoch: i32,
}

impl Position {
    /// This offset, without an epoch.
    #[must_use]
    pub const fn at(offset: Offset) -> Self {
        Self {
            offset: offset.to_wire(),
            leader_epoch: -1,
        }
    }
}

/// One partition's commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetToCommit {
    /// Topic by name or (v10) id.
    pub topic: TopicKey,
    /// Partition.
    pub partition: PartitionId,
    /// The position to resume from.
    pub position: Position,
    /// Free text; round-trips.
    pub metadata: String,
}

/// OffsetCommit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The member.
    pub key: MemberKey,
    /// The offsets to commit.
    pub offsets: Vec<OffsetToCommit>,
    /// The transaction whose commit makes the offsets visible.
    pub transaction: Option<(Membership, Identity)>,
}

/// OffsetFetch of one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedQuery {
    /// Group.
    pub group: String,
    /// The partitions; `None` for everything committed.
    pub partitions: Option<Vec<(TopicKey, PartitionId)>>,
    /// Refuse an offset that an undecided transaction may replace.  spec: KIP-447
    pub requires_stable: bool,
    /// The requesting member and its epoch. A stale member must not resume from an offset.  spec:
    /// KIP-848
    pub member: Option<(String, Option<Generation>)>,
}

/// One committed offset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Committed {
    /// The position to resume from; `None` if nothing is committed.
    pub position: Option<Position>,
    /// Free text.
    pub metadata: String,
}

/// Answer to an offset fetch: one element per partition asked for (or committed).
pub type CommittedOffsets = Vec<(TopicKey, PartitionId, Result<Committed, GroupError>)>;

/// State of a group as tools show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupState {
    /// No members.
    Empty,
    /// Members are joining.
    PreparingRebalance,
    /// Waiting for the leader's assignment.
    CompletingRebalance,
    /// Topics of a streams group are missing or have the wrong number of partitions.
    NotReady,
    /// Members wait for a new assignment of the broker.
    Assigning,
    /// Members move to the new assignment.
    Reconciling,
    /// Working.
    Stable,
    /// Gone or never there.
    Dead,
}

impl GroupState {
    /// Name as in Kafka's tools.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::NotReady => "NotReady",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
            Self::Dead => "Dead",
        }
    }
}

/// One member as describe shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberView {
    /// Member id.
    pub member: String,
    /// Static instance id.
    pub instance: Option<String>,
    /// Client id.
    pub client_id: String,
    /// Client address.
    pub client_host: String,
    /// Metadata of the chosen protocol.
    pub metadata: Bytes,
    /// Assignment.
    pub assignment: Bytes,
}

/// One group as describe shows it; state `Dead` with no members if unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupView {
    /// Group id.
    pub group: String,
    /// State.
    pub state: GroupState,
    /// Protocol type.
    pub protocol_type: String,
    /// Chosen protocol.
    pub protocol: String,
    /// Members.
    pub members: Vec<MemberView>,
    /// More about a group of the consumer protocol, or a share group.
    pub readers: Option<Box<ReadersView>>,
    /// More about a streams group.
    pub streams: Option<Box<StreamsView>>,
}

/// The rebalance protocol of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupKind {
    /// The group's leader assigns.
    Classic,
    /// The broker assigns.  spec: KIP-848
    Consumer,
    /// The broker assigns the tasks of Kafka Streams.  spec: KIP-1071
    Streams,
    /// The members share partitions, and take single records.  spec: KIP-932
    Share,
}

impl GroupKind {
    /// Name as in Kafka's tools.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
            Self::Streams => "streams",
            Self::Share => "share",
        }
    }
}

/// One line of ListGroups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupListing {
    /// Group id.
    pub group: String,
    /// Protocol type.
    pub protocol_type: String,
    /// State.
    pub state: GroupState,
    /// Protocol of its members.
    pub kind: GroupKind,
}

/// When an offset was committed, for expiry.
pub type CommittedAt = Timestamp;
