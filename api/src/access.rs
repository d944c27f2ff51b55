//! Principals and their permissions.
//!
//! Owns: [`Principal`], operations and resources as Kafka's ACLs name them.
//! Never: decides; the guard of the broker does (V2).
//! Invariants: a principal never changes; a login that is renewed makes a new one.
//! Source: docs/design/security.md#authorization; KIP-11.

use std::net::IpAddr;
use std::sync::Arc;

use model::ids::ConnectionId;
use model::time::Now;

/// The user of a connection on a listener without logins.
pub const ANONYMOUS: &str = "ANONYMOUS";

/// An identity known to the broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal {
    /// The name; ACLs call it `User:NAME`.
    pub user: Arc<str>,
    /// Roles that the login brought, such as the claims of a token. Roles in the metadata count besides.
    pub roles: Vec<String>,
    /// The address of the client, never that of the listener.
    pub address: IpAddr,
    /// The authentication method.
    pub proof: Proof,
    /// The id of the access token used to log in.
    pub token: Option<String>,
    /// Identifies the verifier that its password was checked against.
    pub verifier: Option<u64>,
    /// When the credential expires, in milliseconds since 1970.
    pub expires_ms: Option<i64>,
}

/// How a principal authenticated.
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
            verifier: None,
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

numbered! {
    /// An operation on a resource. The numbers are Kafka's.
    pub enum Operation {
        /// Every operation; only in entries.
        All = 2 "ALL",
        /// Fetch records; be a member of a group.
        Read = 3 "READ",
        /// Append records; use a transactional id.
        Write = 4 "WRITE",
        /// Create topics.
        Create = 5 "CREATE",
        /// Delete topics, records and groups.
        Delete = 6 "DELETE",
        /// Add partitions; on the cluster: change users and ACLs.
        Alter = 7 "ALTER",
        /// See that it exists, and its state.
        Describe = 8 "DESCRIBE",
        /// Act as a broker. It gives nothing on a listener for clients (V9).
        ClusterAction = 9 "CLUSTER_ACTION",
        /// Read configs and quotas.
        DescribeConfigs = 10 "DESCRIBE_CONFIGS",
        /// Change configs and quotas.
        AlterConfigs = 11 "ALTER_CONFIGS",
        /// Get a producer id.
        IdempotentWrite = 12 "IDEMPOTENT_WRITE",
        /// Make delegation tokens for a user.
        CreateTokens = 13 "CREATE_TOKENS",
        /// See the delegation tokens of a user.
        DescribeTokens = 14 "DESCRIBE_TOKENS",
        /// Take part in a commit of two phases.
        TwoPhaseCommit = 15 "TWO_PHASE_COMMIT",
    }
}

numbered! {
    /// The type of a resource. The numbers are Kafka's.
    pub enum ResourceKind {
        /// A topic.
        Topic = 2 "topic",
        /// A consumer group.
        Group = 3 "group",
        /// The cluster.
        Cluster = 4 "cluster",
        /// A transactional id.
        TransactionalId = 5 "transactional-id",
        /// A delegation token. Such entries are kept for tools and have no effect.
        DelegationToken = 6 "delegation-token",
        /// A user, or a role that is given to a user.
        User = 7 "user",
    }
}

impl ResourceKind {
    /// The operations that have a meaning for this type.  spec: KIP-430
    #[must_use]
    pub const fn operations(self) -> &'static [Operation] {
        use Operation::{
            Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe,
            DescribeConfigs, DescribeTokens, IdempotentWrite, Read, TwoPhaseCommit, Write,
        };
        match self {
            Self::Topic => &[
                Read,
                Write,
                Create,
                Delete,
                Alter,
                Describe,
                DescribeConfigs,
                AlterConfigs,
            ],
            Self::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Self::Cluster => &[
                Create,
                Alter,
                Describe,
                ClusterAction,
                DescribeConfigs,
                AlterConfigs,
                IdempotentWrite,
            ],
            Self::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            Self::DelegationToken => &[Describe],
            Self::User => &[CreateTokens, DescribeTokens],
        }
    }
}

/// The target of an operation.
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

impl<'a> Resource<'a> {
    /// Reads `cluster`, `topic:NAME`, `group:NAME` or `transactional-id:NAME`.
    #[must_use]
    pub fn parse(text: &'a str) -> Option<Self> {
        let (kind, name) = text.split_once(':').unwrap_or((text, ""));
        match (ResourceKind::parse(kind)?, name) {
            (ResourceKind::Cluster, "") => Some(Self::Cluster),
            (ResourceKind::Cluster | ResourceKind::DelegationToken | ResourceKind::User, _)
            | (_, "") => None,
            (ResourceKind::Topic, _) => Some(Self::Topic(name)),
            (ResourceKind::Group, _) => Some(Self::Group(name)),
            (ResourceKind::TransactionalId, _) => Some(Self::TransactionalId(name)),
        }
    }

    /// Its type.
    #[must_use]
    pub const fn kind(self) -> ResourceKind {
        match self {
            Self::Cluster => ResourceKind::Cluster,
            Self::Topic(_) => ResourceKind::Topic,
            Self::Group(_) => ResourceKind::Group,
            Self::TransactionalId(_) => ResourceKind::TransactionalId,
        }
    }

    /// Its name in ACLs.
    #[must_use]
    pub const fn name(self) -> &'a str {
        match self {
            Self::Cluster => "kafka-cluster",
            Self::Topic(name) | Self::Group(name) | Self::TransactionalId(name) => name,
        }
    }
}

impl std::fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.kind() {
            kind @ ResourceKind::Cluster => kind.fmt(f),
            kind => write!(f, "{kind}:{}", self.name()),
        }
    }
}

/// A missing right. It does not tell whether the resource exists (V3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not authorized: this needs the right {operation} on the {kind}")]
pub struct Denied {
    /// The operation that was refused.
    pub operation: Operation,
    /// The type of its resource.
    pub kind: ResourceKind,
}

/// The guard of a core, as its sessions see it. Every command is authorized anyway: this is for
/// requests that need no command, and for answers that list the rights of the client.
pub trait Authorizer: std::fmt::Debug {
    /// A connection has logged in, or has renewed its login. It is closed if its user has too many connections.
    fn enter(&self, now: Now, connection: ConnectionId, principal: Arc<Principal>);

    /// Whether the connection has the right. Nothing is audited.
    fn permits(
        &self,
        connection: ConnectionId,
        operation: Operation,
        resource: Resource<'_>,
    ) -> bool;

    /// Demands a right.
    ///
    /// # Errors
    /// The connection lacks it; the denial is audited.
    fn require(
        &self,
        now: Now,
        connection: ConnectionId,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<(), Denied>;
}

/// Authorization settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    /// Whether authorization is on: some listener has logins.
    pub is_enforced: bool,
    /// `super-users`: names of users who may do everything.
    pub super_users: Vec<String>,
    /// `acl.allow-if-none`: any principal may use a resource that no entry names.
    pub allows_if_none: bool,
}

impl Policy {
    /// Reads a list of users as Kafka's `super.users` has it: `User:anna;User:CN=bob,O=acme`. `User:` may be left out.
    #[must_use]
    pub fn users_of(list: &str) -> Vec<String> {
        let names = list
            .split(';')
            .map(str::trim)
            .filter(|name| !name.is_empty());
        names
            .map(|name| {
                name.strip_prefix(crate::acl::USER)
                    .unwrap_or(name)
                    .to_owned()
            })
            .collect()
    }
}
