//! Who somebody is, and what he may do.
//!
//! Owns: [`Principal`], operations and resources as Kafka's ACLs name them.
//! Never: decides; the guard of the broker does (V2).
//! Invariants: a principal never changes; a login that is renewed makes a new one.
//! Source: security.md section 6; KIP-11.

use std::net::IpAddr;
use std::sync::Arc;

/// The user of a connection on a listener without logins.
pub const ANONYMOUS: &str = "ANONYMOUS";

/// Somebody whom the broker knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal {
    /// The name; ACLs call it `User:NAME`.
    pub user: Arc<str>,
    /// Roles that the login brought, such as the claims of a token. Roles in the metadata count besides.
    pub roles: Vec<String>,
    /// The address of the client, never that of the listener.
    pub address: IpAddr,
    /// How the name was proven.
    pub proof: Proof,
    /// The id of the access token that was the proof.
    pub token: Option<String>,
    /// When the proof expires, in milliseconds since 1970.
    pub expires_ms: Option<i64>,
}

/// How a principal proved its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proof {
    /// The listener asks for no proof.
    None,
    /// The password of a user in the metadata.
    Password,
    /// A client certificate.
    Certificate,
    /// A token of an identity provider.
    Bearer,
    /// An access token in the metadata.
    AccessToken,
    /// A part of the broker itself. It may do everything, and no login gives it.
    Broker,
}

impl Principal {
    /// A principal without roles of its own.
    #[must_use]
    pub fn new(user: &str, address: IpAddr, proof: Proof) -> Self {
        Self {
            user: user.into(),
            roles: Vec::new(),
            address: address.to_canonical(),
            proof,
            token: None,
            expires_ms: None,
        }
    }
}

impl std::fmt::Display for Principal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let is_broker = self.proof == Proof::Broker;
        let kind = if is_broker { "Broker" } else { "User" };
        write!(f, "{kind}:{}", self.user)
    }
}

/// What is done to a resource. The numbers are Kafka's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    /// Every operation; only in entries.
    All = 2,
    /// Fetch records; be a member of a group.
    Read = 3,
    /// Append records; use a transactional id.
    Write = 4,
    /// Create topics.
    Create = 5,
    /// Delete topics, records and groups.
    Delete = 6,
    /// Add partitions; on the cluster: change users and ACLs.
    Alter = 7,
    /// See that it exists, and its state.
    Describe = 8,
    /// Act as a broker. It gives nothing on a listener for clients (V9).
    ClusterAction = 9,
    /// Read configs and quotas.
    DescribeConfigs = 10,
    /// Change configs and quotas.
    AlterConfigs = 11,
    /// Get a producer id.
    IdempotentWrite = 12,
    /// Make delegation tokens for a user.
    CreateTokens = 13,
    /// See the delegation tokens of a user.
    DescribeTokens = 14,
    /// Take part in a commit of two phases.
    TwoPhaseCommit = 15,
}

/// What something is done to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource<'a> {
    /// The cluster as a whole.
    Cluster,
    /// The topic of this name.
    Topic(&'a str),
    /// The consumer group of this name.
    Group(&'a str),
    /// This transactional id.
    TransactionalId(&'a str),
}

/// What the operator configures about rights.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    /// Whether rights are judged at all: some listener has logins.
    pub is_enforced: bool,
    /// `super-users`: names of users who may do everything.
    pub super_users: Vec<String>,
    /// `acl.allow-if-none`: everybody may use a resource that no entry names.
    pub allows_if_none: bool,
}
