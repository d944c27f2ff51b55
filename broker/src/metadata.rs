//! The metadata state machine: topics, partitions, configs, brokers, producer-id blocks.
//!
//! Owns: commands, their deterministic application, the immutable image, the config catalogue, placement.
//! Never: reads a clock, draws random numbers, depends on map order of a hash.
//! Invariants: the same commands give the same image and the same encoded snapshot on every broker.
//! Source: docs/design/metadata.md#state-machine; docs/design/kafka.md#topics, docs/design/kafka.md#configs.

pub mod acls;
pub mod apply;
mod brokers;
mod catalogue;
pub mod codec;
pub mod configs;
mod decoys;
mod dedup;
mod duties;
mod goals;
mod headers;
pub mod image;
mod internal;
mod keys;
pub mod levels;
pub mod membership;
mod mirrors;
mod moves;
pub mod names;
mod owners;
pub mod placement;
pub mod plan;
mod priorities;
pub mod quotas;
pub mod recovery;
mod replicas;
pub mod restored;
mod routes;
pub mod settings;
pub(crate) mod sides;
mod strength;
pub mod telemetry;
pub mod tokens;
pub mod users;
pub mod view;
pub mod views;

#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeMap;

use api::acl::Acl;
use api::error::MetadataError;
use api::metadata::ConfigChange;
use model::ids::{BrokerId, PartitionId, ProducerId, TopicId, TopicPartition};
use model::offset::LeaderEpoch;
use rpds::VectorSync;

pub use api::metadata::SIDE_PREFIX;
pub use apply::StateMachine;
pub use brokers::{BrokerEpoch, BrokerState, FEATURES, Profile, Standing};
pub use configs::describe::describe_configs;
pub use image::Image;
pub use internal::{audit_topic, offsets_topic, transactions_topic};
pub use mirrors::plan_mirror;
pub use names::{TRANSACTIONS_TOPIC, is_internal};
pub use plan::{
    describe_created, plan_alter, plan_create, plan_create_all, plan_create_partitions, plan_delete,
};
pub use quotas::{QuotaSetting, QuotaTable, plan_quotas};
pub use replicas::{
    DAMAGE_MAX, Damage, Election, ElectionKind, Fitness, KeyRange, PartitionChange,
    PartitionRequest, PartitionState, REQUESTS_MAX, Registration, ReplicaCommand, RunningMove,
    Targets,
};
pub use routes::Routes;
pub use settings::{TimestampType, TopicSettings};
pub use sides::partner_id;
pub use strength::FACTOR_MARK;
pub use users::{User, UserChange};
pub use view::metadata_view;
pub use views::ViewState;

/// One topic in the image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicState {
    /// Name.
    pub name: String,
    /// Id.
    pub id: TopicId,
    /// Internal topics are not written by clients.
    pub is_internal: bool,
    /// By index. Images share the records, so a change of one copies no other.
    pub partitions: VectorSync<PartitionState>,
    /// Overrides set on the topic, by key.
    pub configs: BTreeMap<String, String>,
}

impl TopicState {
    /// Every partition with its record.
    pub fn records(&self) -> impl Iterator<Item = (TopicPartition, &PartitionState)> {
        let all = self.partitions.iter().enumerate();
        all.map(|(index, state)| (self.partition_at(index), state))
    }

    fn partition_at(&self, index: usize) -> TopicPartition {
        debug_assert!(
            index <= self.partitions.len(),
            "partitions are numbered without gaps"
        );
        TopicPartition {
            topic: self.id,
            partition: PartitionId::new(u32::try_from(index).unwrap_or(u32::MAX)),
        }
    }

    fn change_each(&mut self, mut change: impl FnMut(&mut PartitionState)) {
        for index in 0..self.partitions.len() {
            change(&mut self.partitions[index]);
        }
    }
}

/// A topic to create, all defaults resolved by the proposer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicSpec {
    /// Name.
    pub name: String,
    /// Id, drawn by the proposer.
    pub id: TopicId,
    /// Internal.
    pub is_internal: bool,
    /// Replicas of each partition; none for a view.
    pub assignment: Vec<Vec<BrokerId>>,
    /// Overrides.
    pub configs: Vec<(String, String)>,
}

/// A change to metadata, as stored in the Raft log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetadataCommand {
    /// A broker outside a cluster started. An unclean start bumps the leader epoch of every partition it leads
    /// (docs/design/kafka.md#leader-epochs).
    RegisterBroker {
        /// The broker.
        broker: BrokerId,
        /// This process.
        incarnation: [u8; 16],
        /// Advertised host.
        host: String,
        /// Advertised port.
        port: u16,
        /// Rack.
        rack: Option<String>,
        /// Whether the last stop left the clean marker.
        is_clean: bool,
    },
    /// Change brokers or partition records of a cluster.
    Replica(ReplicaCommand),
    /// Change the members or the invitations.
    Membership(Box<membership::MembershipCommand>),
    /// Raise the feature level, if every registered broker supports it.
    RaiseLevel(u16),
    /// Leave the mark of `api::levels::Release::REHEARSAL`.
    Rehearse,
    /// Create topics; each succeeds or fails on its own.
    CreateTopics(Vec<TopicSpec>),
    /// Create topics that count towards the limits of this user.
    CreateOwnedTopics(String, Vec<TopicSpec>),
    /// Add ACL entries.
    CreateAcls(Vec<Acl>),
    /// Remove ACL entries.
    DeleteAcls(Vec<Acl>),
    /// Keep the newest signed head of a broker's audit log, verbatim.
    KeepAuditHead(BrokerId, String),
    /// Delete topics by id.
    DeleteTopics(Vec<TopicId>),
    /// Add partitions: (topic name, replicas of each new partition, expected old count).
    CreatePartitions(Vec<(String, Vec<Vec<BrokerId>>, u32)>),
    /// Change configs.
    AlterConfigs(Vec<ConfigChange>),
    /// Reserve the next block of producer ids.
    AllocateProducerIds(BrokerId),
    /// Set and remove quotas of clients.
    AlterQuotas(Vec<QuotaSetting>),
    /// Store an access token.
    CreateToken(Box<tokens::Token>),
    /// Remove the access token with this id.
    RevokeToken(String),
    /// Change users' credentials.
    AlterUsers(Vec<UserChange>),
    /// Create a mirrored topic. The random number chooses this cluster's range of producer ids, if it has none yet.
    AdoptTopic(Box<TopicSpec>, u32),
    /// Raise the leader epochs of a mirrored topic to at least this one.
    RaiseEpoch(TopicId, LeaderEpoch),
    /// Open mirrored topics for writers.
    ReleaseTopics(Vec<TopicId>),
    /// Make the side topic of this topic, unless it exists.
    MakeSideTopic(TopicId),
}

/// The result of a command; lists are in the command's order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetadataResult {
    /// To `RegisterBroker`.
    Registered,
    /// To the admission of a joiner.
    Admitted(Result<Box<membership::Admitted>, membership::JoinRefusal>),
    /// To every command with elements.
    Each(Vec<Result<(), MetadataError>>),
    /// To `AllocateProducerIds`: first id of the block of `limits::PRODUCER_ID_BLOCK`.
    ProducerIds(ProducerId),
}

/// A change of the image that a data core must act on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Topic and its partitions are new.
    TopicCreated(TopicId),
    /// Topic is gone; its data may be deleted.
    TopicDeleted(TopicId),
    /// Partitions from this index on are new.
    PartitionsAdded(TopicId, PartitionId),
    /// Config overrides of the topic changed.
    TopicConfigChanged(TopicId),
    /// Leader epochs of the topic changed.
    EpochsChanged(TopicId),
    /// The record of one partition changed.
    Partition(TopicPartition),
    /// The epoch, address or standing of a cluster's broker changed.
    Registration(BrokerId),
    /// A snapshot replaced the image, so anything may differ.
    Everything,
    /// A lone broker registered, or broker configs changed. Broker configs are defaults of topic configs, so
    /// the settings of every topic must be derived again.
    BrokersChanged,
    /// Configs of a group or of a subscription changed; their users read them on demand.
    NamedConfigChanged,
    /// A broker was admitted to the cluster, got another duty, or was removed.
    MembersChanged,
    /// The feature level rose.
    LevelRaised,
    /// ACL entries came or went.
    AclsChanged,
    /// An audit log has a newer head.
    AuditHeadChanged,
    /// Quotas of clients changed.
    QuotasChanged,
    /// A user has other credentials.
    UsersChanged,
}

/// Which shard of a broker owns a partition. Depends on nothing but its arguments.
#[must_use]
pub fn shard_of(topic: TopicId, partition: PartitionId, shards: u16) -> model::ids::ShardId {
    let mut bytes = [0; 8];
    bytes.copy_from_slice(&topic.as_bytes()[..8]);
    let start = u64::from_le_bytes(bytes) % u64::from(shards);
    let index = (start + u64::from(partition.get())) % u64::from(shards);
    model::ids::ShardId::new(u16::try_from(index).unwrap_or(0))
}

/// Name of the topic that holds committed offsets and group metadata.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The partition of [`OFFSETS_TOPIC`] that coordinates a group: Java's `abs(hashCode) % count`.
#[must_use]
pub fn group_partition(group: &str, partitions: u32) -> PartitionId {
    let hash = group.encode_utf16().fold(0_i32, |hash, unit| {
        hash.wrapping_mul(31).wrapping_add(i32::from(unit))
    });
    PartitionId::new((hash & i32::MAX).cast_unsigned() % partitions.max(1))
}
