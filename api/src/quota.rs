//! Quotas: how much a client may have of the broker, and where that is charged.
//!
//! Owns: what a quota is for and what it limits; [`QuotaCommand`] and [`QuotaReply`]; [`Till`], the contract of who charges.
//! Never: knows a limit; `broker::metadata` does.
//! Invariants: a client is charged first and waits afterwards; what it owes is never forgotten before it is paid.
//! Source: docs/design/kafka.md#quotas, docs/design/security.md#limits; KIP-13, KIP-124, KIP-546, KIP-599, KIP-612.

use std::fmt::Debug;
use std::net::IpAddr;
use std::time::Duration;

use model::ids::ShardId;
use model::time::Instant;

use crate::Route;
use crate::error::MetadataError;

/// What a quota limits.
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

    /// As clients name it.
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

    /// Its place in [`Self::ALL`].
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

    /// How long a client that was quiet may save up: ten of Kafka's windows of a second. For mutations it counts the one
    /// that has begun, too.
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

/// A limit: a finite number above zero. Kept as its bits, so that two of them are equal or not.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Rate(u64);

impl Rate {
    /// The limit of so much; `None` if it is no finite number above zero.
    #[must_use]
    pub fn new(value: f64) -> Option<Self> {
        (value.is_finite() && value > 0.0).then_some(Self(value.to_bits()))
    }

    /// How much it is.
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

/// Whom a quota is for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Whom {
    /// Each one that no other quota names.
    Others,
    /// This one.
    Named(String),
}

/// What a quota belongs to: these combinations exist and no others.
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
    /// All connections with a client id, whoever the user is.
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
    /// As clients name it.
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

/// What a part of an entity must be to be described.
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
    /// Whether it may have no others.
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
    /// Whose.
    pub entity: QuotaEntity,
    /// By name, as the client gave them.
    pub values: Vec<(String, Option<f64>)>,
}

/// An entity with the quotas it has.
pub type QuotaEntry = (QuotaEntity, Vec<(Quota, Rate)>);

/// Whose share a charge comes out of.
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

/// What a client is charged to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    /// What is limited.
    pub quota: Quota,
    /// Who shares it.
    pub holder: Holder,
    /// The limit, in the quota's own unit.
    pub rate: Rate,
}

/// What the requests of a client are charged to; `None` where it may have all it wants.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Accounts {
    /// Of requests to produce.
    pub produced: Option<Account>,
    /// Of answers to a fetch.
    pub consumed: Option<Account>,
    /// Of time.
    pub work: Option<Account>,
    /// Of partitions created or deleted.
    pub mutations: Option<Account>,
}

/// Who pays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Payer<'a> {
    /// The user's name.
    pub user: &'a str,
    /// As its requests say; empty if they do not.
    pub client_id: &'a str,
}

/// What happens to a change of topics when its client is in debt.  spec: KIP-599
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overdraft {
    /// It is made, and the client waits afterwards: old versions know no other way.
    Granted,
    /// It is refused.
    Refused,
}

/// Where the clients of one core are charged.
pub trait Till: Debug {
    /// Changes whenever a quota does; zero while there is none.
    fn edition(&self) -> u64;

    /// Whether the time that requests take is charged to anybody.
    fn charges_work(&self) -> bool;

    /// What this client is charged to.
    fn accounts(&self, payer: Payer<'_>) -> Accounts;

    /// Charges bytes, partitions or seconds; how long the client must wait until its debt is paid.
    fn charge(&self, now: Instant, account: &Account, amount: f64) -> Duration;

    /// As [`Self::charge`] without a charge.
    fn debt(&self, now: Instant, account: &Account) -> Duration;

    /// Charges a new connection; how long it must wait before it is closed, or zero if it may stay.
    fn admit(&self, now: Instant, address: IpAddr) -> Duration;
}

/// What one user holds on one core.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Open connections.
    pub connections: u64,
    /// Bytes in the topics that the user created.
    pub stored_bytes: u64,
}

/// Everything that can be asked about quotas.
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
    /// What a core charged to accounts that another one keeps.  Reply: [`QuotaReply::Kept`].
    Report {
        /// Who keeps them.
        keeper: ShardId,
        /// Accounts and charges.
        charges: Vec<(Account, f64)>,
    },
    /// A core tells another one what users with limits hold on it.  Reply: [`QuotaReply::Counted`].
    Count {
        /// The core that counted.
        from: ShardId,
        /// The core that is told.
        to: ShardId,
        /// The users whose usage changed.
        users: Vec<(String, Usage)>,
    },
}

/// Everything that can be answered about quotas.
#[derive(Debug)]
pub enum QuotaReply {
    /// To `Describe`.
    Described(Vec<QuotaEntry>),
    /// To `Alter`.
    Altered(Vec<Result<(), MetadataError>>),
    /// To `Count`.
    Counted,
    /// To `Report`: what is left in each account, in the order of the charges; nothing from a core that stops.
    Kept {
        /// Who keeps them.
        keeper: ShardId,
        /// What is left, negative for a debt.
        left: Vec<f64>,
    },
}

impl QuotaCommand {
    /// Where it is carried out.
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
