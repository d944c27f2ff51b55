//! Current metadata for threads other than the data cores.
//!
//! Owns: [`Catalogue`].
//! Never: asks a data core: a list of ten thousand topics must cost them nothing.
//! Invariants: an object never changes; each change of metadata makes a new one.
//! Source: docs/design/gateway.md#structure.

use bytes::Bytes;
use model::ids::{BrokerId, ShardId, TopicPartition};

use crate::access::{Operation, Policy, Principal, Resource};
use crate::metadata::{BrokerEndpoint, TopicKey, TopicView};
use crate::mirror::MirroredTopic;
use crate::plans::{Dependent, Goal, PlanError, PlannedMove};
use crate::replication::ReplicationView;
use crate::schema::CheckedTopic;

/// The cluster's topics and brokers at one moment. `broker::metadata::Image` implements it.
pub trait Catalogue: Send + Sync {
    /// Up to `count` topics after `name`, in name order, without views. The empty name starts at the beginning.
    fn topics_after(&self, name: &str, count: usize) -> Vec<TopicView>;

    /// Every view, in name order.
    fn views(&self) -> Vec<TopicView>;

    /// One topic or view.
    fn topic(&self, key: &TopicKey) -> Option<TopicView>;

    /// The side topic of this name, which keeps the state of a topic's queues. Only backups may use it.
    fn side_topic(&self, name: &str) -> Option<TopicView>;

    /// The topics that this mirror fills.
    fn mirrored(&self, mirror: &str) -> Vec<MirroredTopic>;

    /// Whether a topic drops records with a repeated id.
    fn drops_duplicates(&self, topic: &TopicKey) -> bool;

    /// The topics that take dead letters, in name order.
    fn dead_letter_topics(&self) -> Vec<TopicView>;

    /// The topics whose records must have schemas. It visits every topic.
    fn checked_topics(&self) -> Vec<CheckedTopic>;

    /// The broker and the core that lead a partition; `shards` counts the cores of a broker outside a cluster. A hint: any
    /// core passes a command on.
    fn owner(&self, partition: TopicPartition, shards: u16) -> Option<(BrokerId, ShardId)>;

    /// Every registered broker.
    fn brokers(&self) -> Vec<BrokerEndpoint>;

    /// The state of brokers and replicas. It visits every partition.
    fn replication(&self) -> ReplicationView;

    /// The moves that reach a goal.
    ///
    /// # Errors
    /// The goal cannot be reached from this metadata.
    fn plan(&self, goal: &Goal) -> Result<Vec<PlannedMove>, PlanError>;

    /// The partitions that would have no leader or too few in-sync replicas without a broker.
    fn dependents(&self, broker: BrokerId) -> Vec<Dependent>;

    /// The members of a cluster, each with its number of cores; none for a broker that is fenced. Empty on a broker that never
    /// invited another.
    fn members(&self) -> Vec<(BrokerId, u16)>;

    /// Number of topics and views.
    fn topic_count(&self) -> usize;

    /// Number of partitions of all topics.
    fn partition_count(&self) -> u64;

    /// All metadata as a snapshot. It includes the verifiers of passwords and tokens.
    fn snapshot(&self) -> Bytes;

    /// Whether the login of a principal still holds: its user or token was not removed.
    fn knows(&self, principal: &Principal) -> bool;

    /// A number that changes with the password of a user; `None` if there is no such user.
    fn password_edition(&self, user: &str) -> Option<u64>;

    /// Whether a principal has a right.
    fn permits(
        &self,
        policy: &Policy,
        principal: &Principal,
        operation: Operation,
        resource: Resource<'_>,
    ) -> bool;

    /// The entry, role or reason that decides [`Self::permits`].
    fn why(
        &self,
        policy: &Policy,
        principal: &Principal,
        operation: Operation,
        resource: Resource<'_>,
    ) -> String;

    /// The roles of a principal: those of its login and those in the metadata.
    fn roles(&self, policy: &Policy, principal: &Principal) -> Vec<String>;
}
