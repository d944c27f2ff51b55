//! What the broker answers.
//!
//! Owns: [`Reply`], one family per family of commands.
//! Never: borrows; replies cross cores.
//! Invariants: a reply is of its command's family; lists are in the order asked for, one element per element asked for.
//! Source: docs/design/runtime.md#contracts, docs/design/kafka.md#requests.

use crate::{
    AclReply, AuditReply, ClusterReply, ConfigReply, CoordinatorReply, GroupReply, LoginReply,
    PartitionReply, ProducerReply, QuotaReply, SurveyReply, TopicReply, TransactionReply,
};

/// Everything that can be answered.
#[derive(Debug)]
pub enum Reply {
    /// By one partition.
    Partition(PartitionReply),
    /// About topics.
    Topic(TopicReply),
    /// About the cluster.
    Cluster(ClusterReply),
    /// About configuration.
    Config(ConfigReply),
    /// By one group.
    Group(GroupReply),
    /// About coordinators.
    Coordinator(CoordinatorReply),
    /// Of one transactional id.
    Transaction(TransactionReply),
    /// To a producer.
    Producer(ProducerReply),
    /// About all partitions or groups of a shard.
    Survey(SurveyReply),
    /// About quotas.
    Quota(QuotaReply),
    /// Who somebody is.
    Login(LoginReply),
    /// About ACLs.
    Acl(AclReply),
    /// About the audit log.
    Audit(AuditReply),
}

crate::command::families!(Reply: Partition(PartitionReply), Topic(TopicReply), Cluster(ClusterReply), Config(ConfigReply), Group(GroupReply),
    Coordinator(CoordinatorReply), Transaction(TransactionReply), Producer(ProducerReply),
    Survey(SurveyReply), Quota(QuotaReply), Login(LoginReply), Acl(AclReply), Audit(AuditReply));
