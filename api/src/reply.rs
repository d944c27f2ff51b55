//! The broker's replies.
//!
//! Owns: [`Reply`], one family per family of commands.
//! Never: borrows; replies cross cores.
//! Invariants: a reply belongs to its command's family; lists have one element per requested
//! element, in request order.
//! Source: docs/design/runtime.md#contracts, docs/design/kafka.md#requests.

use crate::{
    AclReply, AuditReply, ClusterReply, ConfigReply, CoordinatorReply, GroupReply, LoginReply,
    PartitionReply, ProducerReply, QueueReply, QuotaReply, SurveyReply, TopicReply,
    TransactionReply,
};

/// Any reply.
#[derive(Debug)]
pub enum Reply {
    /// From one partition.
    Partition(PartitionReply),
    /// About topics.
    Topic(TopicReply),
    /// About the cluster.
    Cluster(ClusterReply),
    /// About configuration.
    Config(ConfigReply),
    /// From one group.
    Group(GroupReply),
    /// About coordinators.
    Coordinator(CoordinatorReply),
    /// For one transactional id.
    Transaction(TransactionReply),
    /// To a producer.
    Producer(ProducerReply),
    /// About all partitions or groups of a shard.
    Survey(SurveyReply),
    /// About quotas.
    Quota(QuotaReply),
    /// Authentication.
    Login(LoginReply),
    /// About ACLs.
    Acl(AclReply),
    /// About the audit log.
    Audit(AuditReply),
    /// From the queues of one partition.
    Queue(QueueReply),
}

crate::command::families!(Reply: Partition(PartitionReply), Topic(TopicReply), Cluster(ClusterReply), Config(ConfigReply), Group(GroupReply),
    Coordinator(CoordinatorReply), Transaction(TransactionReply), Producer(ProducerReply),
    Survey(SurveyReply), Quota(QuotaReply), Login(LoginReply), Acl(AclReply), Audit(AuditReply),
    Queue(QueueReply));
