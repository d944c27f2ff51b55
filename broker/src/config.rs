//! Static configuration of a broker, as the core needs it.
//!
//! Owns: defaults for topics and limits that the operator sets.
//! Never: parses files; the root package does.
//! Invariants: values were validated when they were parsed.
//! Source: docs/design/kafka.md#configs, docs/design/interface.md#conventions.

use std::sync::Arc;
use std::time::Duration;

use api::access::Policy;
use api::levels::Release;
use crypto::jwt::{Identity, JwtError};
use model::ids::BrokerId;

use crate::audit::AuditConfig;

/// The operator's settings that the core needs.
#[derive(Clone, Debug)]
pub struct BrokerConfig {
    /// This broker.
    pub broker: BrokerId,
    /// Cluster id, 22 characters.
    pub cluster_id: String,
    /// The release that this process runs.
    pub release: Release,
    /// `login.*` and `oauth.*`.
    pub login: LoginConfig,
    /// Whether and how rights are enforced.
    pub access: Policy,
    /// The audit log, which is written while rights are enforced.
    pub audit: AuditConfig,
    /// `num.partitions`.
    pub partitions_default: u32,
    /// `default.replication.factor`; `None` for three replicas, as far as there are brokers.
    pub replication_factor_default: Option<u16>,
    /// `auto.create.topics.enable`.
    pub auto_create_topics: bool,
    /// Accept a replication factor above the number of brokers and clamp it (docs/design/kafka.md#configs).
    pub clamp_replication_factor: bool,
    /// `offsets.topic.num.partitions`.
    pub offsets_partitions: u32,
    /// `group.initial.rebalance.delay.ms`.
    pub group_initial_rebalance_delay_ms: u32,
    /// `group.min.session.timeout.ms`.
    pub group_session_timeout_min_ms: u32,
    /// `group.max.session.timeout.ms`.
    pub group_session_timeout_max_ms: u32,
    /// `group.consumer.session.timeout.ms`.
    pub group_consumer_session_timeout_ms: u32,
    /// `group.consumer.heartbeat.interval.ms`.
    pub group_consumer_heartbeat_interval_ms: u32,
    /// `offsets.retention.minutes`.
    pub offsets_retention_minutes: u32,
    /// Decompress and walk compressed batches at produce as well (docs/design/kafka.md#validation).
    pub validate_compressed: bool,
    /// Values from file, environment or flags under their Kafka names, for DescribeConfigs.
    pub static_values: Vec<(String, String)>,
}

impl Default for BrokerConfig {
    fn default() -> Self {
        Self {
            broker: BrokerId::new(1),
            cluster_id: String::new(),
            release: Release::THIS,
            login: LoginConfig::default(),
            access: Policy::default(),
            audit: AuditConfig::default(),
            partitions_default: 1,
            replication_factor_default: None,
            auto_create_topics: true,
            clamp_replication_factor: false,
            offsets_partitions: 50,
            group_initial_rebalance_delay_ms: 3_000,
            group_session_timeout_min_ms: 6_000,
            group_session_timeout_max_ms: 1_800_000,
            group_consumer_session_timeout_ms: 45_000,
            group_consumer_heartbeat_interval_ms: 5_000,
            offsets_retention_minutes: 7 * 24 * 60,
            validate_compressed: false,
            static_values: Vec::new(),
        }
    }
}

/// Login settings.
#[derive(Clone, Debug, Default)]
pub struct LoginConfig {
    /// `login.max-session`.
    pub session_max: Option<Duration>,
    /// Checks the tokens of the identity provider, if there is one.
    pub provider: Option<Arc<dyn Provider>>,
    /// `oauth.name-prefix`: it keeps the provider's names apart from all others.
    pub name_prefix: String,
    /// Names that no token of the provider may have, besides those of local users.
    pub reserved_names: Vec<String>,
}

/// An identity provider whose keys change while the broker runs.
pub trait Provider: std::fmt::Debug + Send + Sync {
    /// A number that changes with the keys. A data core calls this, so it must not wait.
    fn edition(&self) -> u64;

    /// Checks a token against the keys at hand. Only jobs call this.
    ///
    /// # Errors
    /// The token is not valid at `now_ms`.
    fn verify(&self, token: &[u8], now_ms: i64) -> Result<Identity, JwtError>;
}
