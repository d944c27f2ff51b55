//! The interface between all front ends and the core (A5).
//!
//! Owns: commands, replies, per-operation errors, the contract of a protocol session.
//! Never: knows a wire format, a file or a ring.
//! Invariants: every command gets exactly one reply with its ticket, success or error.
//! Source: ARCHITECTURE.md#invariants (A5), docs/design/runtime.md#contracts.
#![forbid(unsafe_code)]

#[macro_use]
mod numbered;

pub mod access;
pub mod acl;
pub mod audit;
pub mod catalogue;
pub mod cluster;
pub mod command;
pub mod config;
pub mod coordinator;
pub mod delay;
pub mod error;
pub mod fault;
pub mod group;
pub mod invitation;
pub mod keys;
pub mod levels;
pub mod login;
pub mod metadata;
pub mod mirror;
pub mod moves;
pub mod operator;
pub mod partition;
pub mod plans;
pub mod problem;
pub mod producer;
pub mod queue;
pub mod quota;
pub mod replication;
pub mod reply;
pub mod schema;
mod secret;
pub mod session;
pub mod submit;
pub mod survey;
pub mod token;
pub mod topic;
pub mod transaction;
pub mod view;

pub use acl::{AclCommand, AclReply};
pub use audit::{AuditCommand, AuditReply};
pub use catalogue::Catalogue;
pub use cluster::{ClusterCommand, ClusterReply};
pub use command::{Command, Route};
pub use config::{ConfigCommand, ConfigReply};
pub use coordinator::{CoordinatorCommand, CoordinatorReply};
pub use error::Class;
pub use group::{GroupCommand, GroupReply};
pub use login::{LoginCommand, LoginReply};
pub use operator::{Event, Level, Operator};
pub use partition::{PartitionCommand, PartitionReply};
pub use problem::Problem;
pub use producer::{ProducerCommand, ProducerReply};
pub use queue::{QueueCommand, QueueReply};
pub use quota::{QuotaCommand, QuotaReply};
pub use reply::Reply;
pub use secret::Secret;
pub use session::{
    ChunkSink, CommandSink, ConnectionContext, Session, SessionError, SessionFactory,
    TransmitStatus,
};
pub use submit::Submit;
pub use survey::{SurveyCommand, SurveyReply};
pub use topic::{TopicCommand, TopicReply};
pub use transaction::{TransactionCommand, TransactionReply};

/// Correlates a command with its reply; unique per connection while unanswered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// The sender of a command: a connection on its owning core. Authorization is based on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Caller {
    /// The shard that owns the connection.
    pub shard: model::ids::ShardId,
    /// The connection there.
    pub connection: model::ids::ConnectionId,
}

/// The sender of a command and the destination of its reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Origin {
    /// The sender.
    pub caller: Caller,
    /// The command's ticket on that connection.
    pub ticket: Ticket,
}
