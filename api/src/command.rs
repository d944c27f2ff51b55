//! The broker's commands.
//!
//! Owns: [`Command`], its families, and their routing ([`Route`]).
//! Never: borrows from a connection's buffer: commands cross cores.
//! Invariants: each command names at most one partition or one group; front ends split and gather.
//! Source: docs/design/runtime.md#contracts, ARCHITECTURE.md#produce.

use model::ids::{PartitionId, ShardId};

use crate::error::{GroupError, MetadataError, PartitionError, TransactionError};
use crate::metadata::TopicKey;
use crate::{
    AclCommand, AuditCommand, ClusterCommand, ConfigCommand, CoordinatorCommand, GroupCommand,
    LoginCommand, PartitionCommand, ProducerCommand, QueueCommand, QuotaCommand, Reply,
    SurveyCommand, TopicCommand, TransactionCommand,
};

/// Any command. Each family has its own replies and errors.
#[derive(Debug)]
pub enum Command {
    /// For one partition.
    Partition(PartitionCommand),
    /// About topics.
    Topic(TopicCommand),
    /// About the cluster.
    Cluster(ClusterCommand),
    /// About configuration.
    Config(ConfigCommand),
    /// For one group.
    Group(GroupCommand),
    /// About coordinators.
    Coordinator(CoordinatorCommand),
    /// For one transactional id.
    Transaction(TransactionCommand),
    /// By a producer, about no topic.
    Producer(ProducerCommand),
    /// About all partitions or groups of a shard.
    Survey(SurveyCommand),
    /// About quotas.
    Quota(QuotaCommand),
    /// Authentication.
    Login(LoginCommand),
    /// About ACLs.
    Acl(AclCommand),
    /// About the audit log.
    Audit(AuditCommand),
    /// For the queues of one partition.
    Queue(QueueCommand),
}

/// Where a command must be carried out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route<'a> {
    /// The shard that received the command.
    Here,
    /// The owner of this partition.
    Partition(&'a TopicKey, PartitionId),
    /// The owner of the group's partition of `__consumer_offsets`.
    Group(&'a str),
    /// The owner of the transactional id's partition of `__transaction_state`.
    Transaction(&'a str),
    /// This shard.
    Shard(ShardId),
    /// The shard that this number maps to.
    Key(u64),
}

impl Command {
    /// The reply that refuses it as a whole, with the error of its family. `None` for a
    /// cancellation, which has no reply, and for a description of topics, which is always answered.
    #[must_use]
    pub fn refused(
        self,
        partition: PartitionError,
        metadata: MetadataError,
        group: GroupError,
        transaction: TransactionError,
    ) -> Option<Reply> {
        Some(match self {
            Self::Partition(command) => command.refused(partition)?.into(),
            Self::Topic(command) => command.refused(&metadata)?.into(),
            Self::Cluster(command) => command.refused(metadata).into(),
            Self::Config(command) => command.refused(&metadata).into(),
            Self::Group(command) => command.refused(group).into(),
            Self::Coordinator(command) => command.refused(group).into(),
            Self::Transaction(command) => command.refused(transaction).into(),
            Self::Producer(command) => command.refused(metadata).into(),
            Self::Survey(command) => command.refused(group).into(),
            Self::Quota(command) => command.refused(&metadata).into(),
            Self::Login(command) => command.refused(&metadata).into(),
            Self::Acl(command) => command.refused(&metadata).into(),
            Self::Audit(command) => command.refused().into(),
            Self::Queue(command) => command.refused(partition.into())?.into(),
        })
    }

    /// Where this command must be carried out.
    #[must_use]
    pub fn route(&self) -> Route<'_> {
        match self {
            Self::Acl(_) => Route::Here,
            Self::Audit(command) => command.route(),
            Self::Partition(command) => command.route(),
            Self::Queue(command) => command.route(),
            Self::Group(command) => Route::Group(command.group()),
            Self::Coordinator(command) => command.route(),
            Self::Transaction(command) => Route::Transaction(command.id()),
            Self::Survey(command) => Route::Shard(command.shard()),
            Self::Quota(command) => command.route(),
            Self::Topic(_) | Self::Cluster(_) | Self::Config(_) => Route::Here,
            Self::Login(command) => command.route(),
            Self::Producer(_) => Route::Here,
        }
    }
}

macro_rules! families {
    ($whole:ident: $($variant:ident($family:ident)),+) => {
        $(impl From<crate::$family> for crate::$whole {
            #[inline]
            fn from(one: crate::$family) -> Self {
                Self::$variant(one)
            }
        })+
    };
}
pub(crate) use families;

families!(Command: Partition(PartitionCommand), Topic(TopicCommand), Cluster(ClusterCommand), Config(ConfigCommand), Group(GroupCommand),
    Coordinator(CoordinatorCommand), Transaction(TransactionCommand), Producer(ProducerCommand),
    Survey(SurveyCommand), Quota(QuotaCommand), Login(LoginCommand), Acl(AclCommand), Audit(AuditCommand),
    Queue(QueueCommand));
