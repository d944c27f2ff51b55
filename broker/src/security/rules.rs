//! The rights that each command needs.
//!
//! Owns: one rule per command, and the form of each refusal.
//! Never: has a default: a new command does not compile until it has a rule (V8).
//! Invariants: a right is checked by name, before anything is looked up (V3).
//! Source: docs/rights.md#what-each-api-needs, which follows Apache Kafka 4; KAFKA-18813.
#![warn(clippy::wildcard_enum_match_arm)]

mod cluster;
mod groups;
mod queues;
mod records;
mod topics;

use std::rc::Rc;

use api::access::{Denied, Operation, Proof, Resource};
use api::audit::AuditError;
use api::error::{GroupError, MetadataError, PartitionError, TransactionError};
use api::metadata::{ConfigChange, ConfigResource};
use api::replication::ElectionError;
use api::{
    AclReply, ClusterReply, Command, ConfigCommand, ConfigReply, GroupReply, LoginCommand,
    LoginReply, PartitionCommand, PartitionReply, QueueCommand, QuotaReply, Reply, TopicCommand,
    TopicReply,
};

use super::Verdict;
use super::judge::Judge;

/// The outcome of a rule.
pub(super) type Ruling = Result<Review, Refusal>;

type Filter = Box<dyn FnOnce(&mut Judge<'_>, &mut Reply)>;

/// The review that the reply of an admitted command needs.
pub(super) enum Review {
    /// Nothing.
    None,
    /// The right to read this topic may be gone when a long poll ends.
    Fetch(Rc<str>),
    /// Elements are hidden, or refused ones are put back.
    Filter(Filter),
}

/// Why a command does not pass.
#[derive(Debug)]
pub(super) enum Refusal {
    Denied(Denied),
    NotAudited(AuditError),
    /// A command of a partition names no topic that this core knows. The owner might know it, and
    /// would not authorize it.
    Partition(PartitionError),
    Reply(Box<Reply>),
}

/// Whether a command needs no login: the steps of a login, and the cancellation of a connection's
/// own fetch, wait or locks.
pub(super) const fn is_open(command: &Command) -> bool {
    matches!(
        command,
        Command::Login(LoginCommand::Step { .. })
            | Command::Partition(PartitionCommand::CancelFetch { .. })
            | Command::Queue(QueueCommand::CancelWait { .. } | QueueCommand::Disconnect(_))
    )
}

/// Authorizes a command and takes out the elements that are refused.
pub(super) fn rule(judge: &mut Judge<'_>, command: &mut Command) -> Ruling {
    debug_assert!(
        judge.changes.is_empty(),
        "a judge collects the changes of one command"
    );
    match command {
        Command::Partition(command) => records::partition(judge, command),
        Command::Producer(command) => records::producer(judge, command),
        Command::Transaction(command) => records::transaction(judge, command),
        Command::Topic(command) => topics::topic(judge, command),
        Command::Config(command) => topics::config(judge, command),
        Command::Group(command) => groups::group(judge, command),
        Command::Coordinator(command) => groups::coordinator(judge, command),
        Command::Cluster(command) => cluster::cluster(judge, command),
        Command::Survey(command) => cluster::survey(judge, command),
        Command::Quota(command) => cluster::quota(judge, command),
        Command::Login(command) => cluster::login(judge, command),
        Command::Acl(command) => cluster::acl(judge, command),
        Command::Queue(command) => queues::queue(judge, command),
        Command::Audit(_) => broker_only(judge),
    }
}

/// Whether a change can do nothing but delete records.
pub(super) fn frees_space(command: &Command) -> bool {
    let is_retention = |change: &ConfigChange| {
        matches!(change.resource, ConfigResource::Topic(_))
            && !change.is_replacement
            && change
                .changes
                .iter()
                .all(|(key, ..)| key.starts_with("retention."))
    };
    matches!(
        command,
        Command::Topic(TopicCommand::Delete { .. })
            | Command::Partition(PartitionCommand::DeleteRecords(_))
            | Command::Queue(QueueCommand::Delete(_))
    ) || matches!(command, Command::Topic(TopicCommand::Charged { command, .. }) if matches!(**command, TopicCommand::Delete { .. }))
        || matches!(command, Command::Config(ConfigCommand::Alter { changes, .. }) if changes.iter().all(is_retention))
}

/// For each change that a reply answers, why it was not made.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other replies answer no change"
)]
pub(super) fn failures(reply: &Reply) -> Vec<Option<String>> {
    fn why<T, E: ToString>(result: &Result<T, E>) -> Option<String> {
        result.as_ref().err().map(E::to_string)
    }
    match reply {
        Reply::Topic(TopicReply::Created(each)) => {
            each.iter().map(|(_, result)| why(result)).collect()
        }
        Reply::Topic(TopicReply::Deleted(each)) => {
            each.iter().map(|topic| why(&topic.result)).collect()
        }
        Reply::Topic(TopicReply::PartitionsCreated(each)) => {
            each.iter().map(|(_, result)| why(result)).collect()
        }
        Reply::Config(ConfigReply::Altered(each))
        | Reply::Quota(QuotaReply::Altered(each))
        | Reply::Login(LoginReply::Altered(each))
        | Reply::Acl(AclReply::Created(each)) => each.iter().map(why).collect(),
        Reply::Cluster(ClusterReply::ElectedUnclean(result)) => vec![why(result)],
        Reply::Cluster(ClusterReply::Elected(Ok(each))) => {
            let mut needed = each
                .iter()
                .filter(|one| !matches!(one.result, Err(ElectionError::NotNeeded(_))));
            vec![needed.find_map(|one| why(&one.result))]
        }
        Reply::Cluster(ClusterReply::Reassigned(Ok(each))) => vec![each.iter().find_map(why)],
        Reply::Cluster(ClusterReply::DutySet(result)) => vec![why(result)],
        Reply::Acl(AclReply::Deleted(each)) => each.iter().map(why).collect(),
        Reply::Partition(PartitionReply::RecordsDeleted(result)) => vec![why(result)],
        Reply::Partition(PartitionReply::Cancelled(result)) => vec![why(result)],
        Reply::Partition(PartitionReply::TransactionEnded(result)) => vec![why(result)],
        Reply::Login(LoginReply::Tokens(result)) => vec![why(result)],
        Reply::Cluster(ClusterReply::LevelRaised(result)) => vec![why(result)],
        Reply::Cluster(ClusterReply::Invited(result)) => vec![why(result)],
        Reply::Group(GroupReply::Deleted(result)) => vec![why(result)],
        Reply::Group(GroupReply::OffsetsDeleted(result)) => vec![why(result)],
        Reply::Queue(reply) => vec![reply.error().map(ToString::to_string)],
        _ => Vec::new(),
    }
}

impl Review {
    fn filter(filter: impl FnOnce(&mut Judge<'_>, &mut Reply) + 'static) -> Self {
        Self::Filter(Box::new(filter))
    }

    pub(super) fn apply(self, judge: &mut Judge<'_>, reply: &mut Reply) {
        match self {
            Self::None => {}
            Self::Filter(filter) => filter(judge, reply),
            Self::Fetch(topic) => {
                if let Err(denied) = judge.require(Operation::Read, Resource::Topic(&topic)) {
                    *reply =
                        PartitionReply::Fetched(Err(PartitionError::Denied(denied).into())).into();
                }
            }
        }
    }
}

impl std::fmt::Debug for Review {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Review")
    }
}

impl Refusal {
    pub(super) fn reply(reply: impl Into<Reply>) -> Self {
        Self::Reply(Box::new(reply.into()))
    }

    /// The answer to a command that is refused as a whole.
    pub(super) fn answer(self, command: Command) -> Verdict {
        debug_assert!(
            !is_open(&command),
            "a command that needs no login is never refused"
        );
        let reply = match self {
            Self::Reply(reply) => Some(*reply),
            Self::Denied(denied) => {
                command.refused(denied.into(), denied.into(), denied.into(), denied.into())
            }
            Self::NotAudited(error) => command.refused(
                PartitionError::Storage(error.to_string()),
                MetadataError::NotAudited(error),
                GroupError::Storage,
                TransactionError::NotAvailable,
            ),
            Self::Partition(error) => command.refused(
                error,
                MetadataError::UnknownTopicId,
                GroupError::UnknownTopicId,
                TransactionError::NotAvailable,
            ),
        };
        assert!(
            reply.is_some(),
            "a command without a refusal is never refused as a whole"
        );
        reply.map_or(Verdict::Kept, Verdict::Answer)
    }
}

impl From<Denied> for Refusal {
    fn from(denied: Denied) -> Self {
        Self::Denied(denied)
    }
}

/// The rule of a command that needs one right.
fn needs(judge: &mut Judge<'_>, operation: Operation, resource: Resource<'_>) -> Ruling {
    judge.require(operation, resource)?;
    Ok(Review::None)
}

/// The rule of a command that not even an admin may send (V9).
fn broker_only(judge: &mut Judge<'_>) -> Ruling {
    if judge.identity.principal.proof == Proof::Broker {
        return Ok(Review::None);
    }
    let rule = "only the broker itself does this".to_owned();
    Err(judge
        .deny(Operation::ClusterAction, Resource::Cluster, rule)
        .into())
}
