//! Client quotas and their accounting.
//!
//! Owns: quota entities and kinds; [`QuotaCommand`] and [`QuotaReply`]; [`Till`], the charging
//! interface.
//! Never: knows a limit; `broker::metadata` does.
//! Invariants: a client is charged first and throttled afterwards; unpaid debt is never dropped.
//! Source: docs/design/kafka.md#quotas, docs/design/security.md#limits; KIP-13, KIP-124, KIP-546, KIP-599, KIP-612.

use std::fmt::Debug;
use std::net::IpAddr;
use std::time::Duration;

use model::ids::ShardId;
use model::time::Instant;

use crate::Route;
use crate::error::MetadataError;

/// The kind of a quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Quota {
    /// Bytes of requests to produce, a second.
    Produced,
    /// Bytes of answers to a fetch, a second.
    Consumed,
    /// Time that a core works for requests, in percent of one core.
    Work,
    /// Partitions created or deleted, a second.
    Mutations,
    /// New connections, a second.
    Connections,
    /// Open connections of a user.
    OpenConnections,
    /// Partitions of the topics that a user created.
    Partitions,
    /// Bytes stored in the topics that a user created.
    StoredBytes,
}

impl Quota {
    /// Every quota: the rates in the order of their names, then the totals.
    pub const ALL: [Self; 8] = [
        Self::Connections,
        Self::Consumed,
        Self::Mutations,
        Self::Produced,
        Self::Work,
        Self::OpenConnections,
        Self::Partitions,
        Self::StoredBytes,
    ];

    /// Whether it limits a total of a user instead of a rate.
    #[must_use]
    pub const fn is_total(self) -> bool {
        matches!(
            self,
            Self::OpenConnections | Self::Partitions | Self::StoredBytes
        )
    }

    /// Its name in the Kafka protocol.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Produced => "producer_byte_rate",
            Self::Consumed => "consumer_byte_rate",
            Self::Work => "request_percentage",
            Self::Mutations => "controller_mutation_rate",
            Self::Connections => "connection_creation_rate",
            Self::OpenConnections => "max_connections",
            Self::Partitions => "max_partitions",
            Self::StoredBytes => "max_stored_bytes",
        }
    }

    /// Its index in [`Self::ALL`].
    #[must_use]
    pub const fn number(self) -> usize {
        match self {
            Self::Connections => 0,
            Self::Consumed => 1,
            Self::Mutations => 2,
            Self::Produced => 3,
            Self::Work => 4,
            Self::OpenConnections => 5,
            Self::Partitions => 6,
            Self::StoredBytes => 7,
        }
    }

    /// How long an idle client accumulates credit: ten of Kafka's one-second windows. Mutations
    /// also count the current window.
    #[must_use]
    pub const fn window(self) -> Duration {
        match self {
            Self::Produced | Self::Consumed | Self::Work | Self::Connections => {
                Duration::from_secs(10)
            }
            Self::Mutations => Duration::from_secs(11),
            Self::OpenConnections | Self::Partitions | Self::StoredBytes => Duration::ZERO,
        }
    }

    /// The quota of that name.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|quota| quota.name() == name)
    }
}

/// A limit: a finite number above zero. Stored as bits, so that it can implement `Eq`.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Rate(u64);

impl Rate {
    /// Returns `None` unless the value is finite and above zero.
    #[must_use]
    pub fn new(value: f64) -> Option<Self> {
        (value.is_finite() && value > 0.0).then_some(Self(value.to_bits()))
    }

    /// The value.
    #[must_use]
    pub const fn get(self) -> f64 {
        f64::from_bits(self.0)
    }
}

impl Debug for Rate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Rate({})", self.get())
    }
}

/// The name that a quota applies to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Whom {
    /// The default for every name without its own quota.
    Others,
    /// One name.
    Named(String),
}

/// The entity that a quota applies to. Only these combinations exist.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuotaEntity {
    /// All connections of a user together.
    User(Whom),
    /// Connections of a user with a client id.
    Client {
        /// The user.
        user: Whom,
        /// The client id.
        client_id: Whom,
    },
    /// All connections with a client id, for any user.
    ClientId(Whom),
    /// New connections from an address.
    Address(Whom),
}

/// A part of [`QuotaEntity`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EntityType {
    /// A user.
    User,
    /// A client id.
    ClientId,
    /// An address.
    Address,
}

impl EntityType {
    /// Its name in the Kafka protocol.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::ClientId => "client-id",
            Self::Address => "ip",
        }
    }

    /// The type of that name.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        let mut all = [Self::User, Self::ClientId, Self::Address].into_iter();
        all.find(|one| one.name() == name)
    }
}

impl QuotaEntity {
    /// Its parts.
    pub fn parts(&self) -> impl Iterator<Item = (EntityType, &Whom)> {
        let (user, client_id, address) = match self {
            Self::User(user) => (Some(user), None, None),
            Self::Client { user, client_id } => (Some(user), Some(client_id), None),
            Self::ClientId(client_id) => (None, Some(client_id), None),
            Self::Address(address) => (None, None, Some(address)),
        };
        let parts = [
            (EntityType::User, user),
            (EntityType::ClientId, client_id),
            (EntityType::Address, address),
        ];
        parts
            .into_iter()
            .filter_map(|(kind, whom)| whom.map(|whom| (kind, whom)))
    }
}

/// A filter on one part of an entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartFilter {
    /// Exactly this.
    Exactly(Whom),
    /// Anything.
    Any,
}

/// Which quotas are described.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuotaFilter {
    /// Parts that an entity must have, each at most once.
    pub parts: Vec<(EntityType, PartFilter)>,
    /// Whether entities with further parts are excluded.
    pub is_strict: bool,
}

impl QuotaFilter {
    /// Whether the quotas of this entity are described.
    #[must_use]
    pub fn accepts(&self, entity: &QuotaEntity) -> bool {
        let has = |(kind, filter): &(EntityType, PartFilter)| {
            entity.parts().any(|(own, whom)| {
                own == *kind
                    && match filter {
                        PartFilter::Any => true,
                        PartFilter::Exactly(wanted) => wanted == whom,
                    }
            })
        };
        self.parts.iter().all(has)
            && (!self.is_strict || entity.parts().count() == self.parts.len())
    }
}

/// Quotas of one entity to be set, or removed where the value is `None`.
#[derive(Clone, Debug, PartialEq)]
pub struct QuotaChange {
    /// The entity.
    pub entity: QuotaEntity,
    /// By name, as the client gave them.
    pub values: Vec<(String, Option<f64>)>,
}

/// An entity with the quotas it has.
pub type QuotaEntry = (QuotaEntity, Vec<(Quota, Rate)>);

/// The clients that share an account.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Holder {
    /// All connections of a user.
    User(String),
    /// All connections of a user with a client id.
    Client(String, String),
    /// All connections with a client id.
    ClientId(String),
    /// All connections from an address.
    Address(IpAddr),
}

/// The account that a client is charged to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    /// The quota.
    pub quota: Quota,
    /// The clients that share it.
    pub holder: Holder,
    /// The limit, in the quota's own unit.
    pub rate: Rate,
}

/// The accounts of a client; `None` means unlimited.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Accounts {
    /// The account for produced bytes.
    pub produced: Option<Account>,
    /// The account for fetched bytes.
    pub consumed: Option<Account>,
    /// The account for request time.
    pub work: Option<Account>,
    /// The account for partitions created or deleted.
    pub mutations: Option<Account>,
}

/// The client that is charged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Payer<'a> {
    /// The user's name.
    pub user: &'a str,
    /// The client id from its requests; may be empty.
    pub client_id: &'a str,
}

/// How a topic change is handled when its client is over quota.  spec: KIP-599
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overdraft {
    /// The change is made and the client is throttled afterwards, as old versions require.
    Granted,
    /// It is refused.
    Refused,
}

/// Quota accounting for the clients of one core.
pub trait Till: Debug {
    /// Changes whenever a quota does; zero while there is none.
    fn edition(&self) -> u64;

    /// Whether any request-time quota is set.
    fn charges_work(&self) -> bool;

    /// The accounts of this client.
    fn accounts(&self, payer: Payer<'_>) -> Accounts;

    /// Charges bytes, partitions or seconds. Returns the throttle time.
    fn charge(&self, now: Instant, account: &Account, amount: f64) -> Duration;

    /// As [`Self::charge`] without a charge.
    fn debt(&self, now: Instant, account: &Account) -> Duration;

    /// Charges a new connection. Returns the delay before closing it, or zero if it is admitted.
    fn admit(&self, now: Instant, address: IpAddr) -> Duration;
}

/// One user's usage on one core.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Open connections.
    pub connections: u64,
    /// Bytes in the topics that the user created.
    pub stored_bytes: u64,
}

/// Quota commands.
#[derive(Debug)]
pub enum QuotaCommand {
    /// Reply: [`QuotaReply::Described`].
    Describe(QuotaFilter),
    /// Reply: [`QuotaReply::Altered`].
    Alter {
        /// Changes, one per entity.
        changes: Vec<QuotaChange>,
        /// Only check.
        validate_only: bool,
    },
    /// Reports charges to the core that owns the accounts.  Reply: [`QuotaReply::Kept`].
    Report {
        /// The core that owns the accounts.
        keeper: ShardId,
        /// Accounts and charges.
        charges: Vec<(Account, f64)>,
    },
    /// Reports the usage of limited users to another core.  Reply: [`QuotaReply::Counted`].
    Count {
        /// The core that counted.
        from: ShardId,
        /// The receiving core.
        to: ShardId,
        /// The users whose usage changed.
        users: Vec<(String, Usage)>,
    },
}

/// Replies to quota commands.
#[derive(Debug)]
pub enum QuotaReply {
    /// To `Describe`.
    Described(Vec<QuotaEntry>),
    /// To `Alter`.
    Altered(Vec<Result<(), MetadataError>>),
    /// To `Count`.
    Counted,
    /// To `Report`: the balance of each account, in the order of the charges; empty if the core is
    /// stopping.
    Kept {
        /// The core that owns the accounts.
        keeper: ShardId,
        /// The balances; negative means debt.
        left: Vec<f64>,
    },
}

impl QuotaCommand {
    /// Where the command runs.
    #[must_use]
    pub const fn route(&self) -> Route<'_> {
        match self {
            Self::Describe(_) | Self::Alter { .. } => Route::Here,
            Self::Report { keeper, .. } => Route::Shard(*keeper),
            Self::Count { to, .. } => Route::Shard(*to),
        }
    }

    /// The reply that refuses each of its elements.
    #[must_use]
    pub fn refused(&self, error: &MetadataError) -> QuotaReply {
        match self {
            Self::Describe(_) => QuotaReply::Described(Vec::new()),
            Self::Count { .. } => QuotaReply::Counted,
            Self::Alter { changes, .. } => {
                QuotaReply::Altered(vec![Err(error.clone()); changes.len()])
            }
            Self::Report { keeper, .. } => QuotaReply::Kept {
                keeper: *keeper,
                left: Vec::new(),
            },
        }
    }
}
