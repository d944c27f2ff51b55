//! Metadata commands and their results.
//!
//! Owns: descriptions of topics, brokers, configs as front ends see them; which topic names are legal.
//! Never: holds the metadata itself; `broker::metadata` does.
//! Invariants: every requested element is answered, found or not (docs/design/kafka.md#versions).
//! Source: docs/design/kafka.md#topics, docs/design/kafka.md#configs.

use model::ids::{BrokerId, PartitionId, TopicId};
use model::limits;
use model::offset::LeaderEpoch;

use crate::error::MetadataError;

/// A topic as a client names it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TopicKey {
    /// By name.
    Name(String),
    /// By id (KIP-516).
    Id(TopicId),
}

/// Checks that a topic may have this name.
///
/// # Errors
/// [`MetadataError::InvalidTopic`] with the rule that is broken.
pub fn check_topic_name(name: &str) -> Result<(), MetadataError> {
    let broken = |rule: &str| Err(MetadataError::InvalidTopic(rule.to_owned()));
    if name.is_empty() {
        return broken("the name is empty");
    }
    if name == "." || name == ".." {
        return broken("the name cannot be '.' or '..'");
    }
    if name.len() > limits::TOPIC_NAME_BYTES_MAX {
        return broken("the name is longer than 249 characters");
    }
    let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    if !name.chars().all(is_legal) {
        return broken(
            "the name contains characters other than ASCII alphanumerics, '.', '_' and '-'",
        );
    }
    Ok(())
}

/// The beginning of every side topic's name. Clients cannot create such a topic.
pub const SIDE_PREFIX: &str = "__side-";

/// The name of the side topic that a topic has, or would get.
#[must_use]
pub fn side_name(topic: TopicId) -> String {
    format!("{SIDE_PREFIX}{topic}")
}

/// Which topics a metadata command asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopicFilter {
    /// Every topic.
    All,
    /// These, in this order; empty means none.
    These(Vec<TopicKey>),
}

/// A broker and where clients reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerEndpoint {
    /// Its id.
    pub id: BrokerId,
    /// Advertised host name or address.
    pub host: String,
    /// Advertised port.
    pub port: u16,
    /// Rack, if configured.
    pub rack: Option<String>,
    /// The address of each listener. If it is empty, `host` and `port` hold for all of them.
    pub listeners: Vec<ListenerEndpoint>,
}

/// The advertised address of one Kafka listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerEndpoint {
    /// The listener's name. Listeners of different brokers match by it.
    pub name: String,
    /// Advertised host name or address.
    pub host: String,
    /// Advertised port.
    pub port: u16,
}

/// The present leader of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The broker.
    pub endpoint: BrokerEndpoint,
    /// Its leader epoch.
    pub epoch: LeaderEpoch,
}

/// One partition as Metadata shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionView {
    /// Index.
    pub partition: PartitionId,
    /// Leader, if there is one.
    pub leader: Option<BrokerId>,
    /// Current leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// All replicas.
    pub replicas: Vec<BrokerId>,
    /// The in-sync replicas.
    pub isr: Vec<BrokerId>,
    /// Replicas outside the in-sync set that hold every committed record.  spec: KIP-966
    pub elr: Vec<BrokerId>,
    /// Replicas on fenced brokers.
    pub offline: Vec<BrokerId>,
    /// Replicas that are being added.
    pub adding: Vec<BrokerId>,
}

/// One topic as Metadata shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicView {
    /// Name.
    pub name: String,
    /// Id.
    pub id: TopicId,
    /// `__consumer_offsets` and the like.
    pub is_internal: bool,
    /// Partitions by index.
    pub partitions: Vec<PartitionView>,
    /// Present if the topic is a view. It then has the partitions of its source, and no log.
    pub source: Option<Box<crate::view::Source>>,
}

/// The topic config with the time for which a repeated `rmq-id` is dropped.
pub const DEDUP_WINDOW: &str = "rapidmq.dedup.window.ms";

/// Answer to `Command::Metadata`; topics in the order asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetadataView {
    /// Cluster id, 22 characters of URL-safe base64 without padding.
    pub cluster_id: String,
    /// The broker that acts as controller.
    pub controller: BrokerId,
    /// The brokers that serve clients; never empty.
    pub brokers: Vec<BrokerEndpoint>,
    /// The other registered brokers.
    pub fenced: Vec<BrokerEndpoint>,
    /// Those of `fenced` whose process has ended a moment ago.
    pub leaving: Vec<BrokerEndpoint>,
    /// One entry per topic asked for.
    pub topics: Vec<(TopicKey, Result<TopicView, MetadataError>)>,
}

/// A topic to be created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTopic {
    /// Name.
    pub name: String,
    /// Partitions; `None` for the broker's default.
    pub partitions: Option<u32>,
    /// Replication factor; `None` for the broker's default.
    pub replication_factor: Option<u16>,
    /// Manual assignment: (partition, replicas); empty for automatic.
    pub assignment: Vec<(PartitionId, Vec<BrokerId>)>,
    /// Config overrides. The last value of a key wins; `None` is invalid.
    pub configs: Vec<(String, Option<String>)>,
}

/// A topic that was (or, with validate-only, would be) created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreatedTopic {
    /// Its id; `TopicId::NONE` with validate-only.
    pub id: TopicId,
    /// Partitions.
    pub partitions: u32,
    /// Replication factor.
    pub replication_factor: u16,
    /// Every config with its source.
    pub configs: Vec<ConfigEntry>,
}

/// The resource that a config belongs to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigResource {
    /// A topic by name.
    Topic(String),
    /// One broker by id; `None` for the cluster-wide dynamic default.
    Broker(Option<BrokerId>),
    /// A group by id, whether it exists or not.
    Group(String),
    /// A subscription to the metrics of clients, by name.
    ClientMetrics(String),
}

/// Where a config value comes from.  spec: docs/design/kafka.md#configs
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigSource {
    /// Set on the topic.
    DynamicTopic,
    /// Set on the group.
    Group,
    /// Set on the subscription.
    ClientMetrics,
    /// Set on the broker while it runs.
    DynamicBroker,
    /// Set for all brokers while they run.
    DynamicDefaultBroker,
    /// From the broker's configuration file or flags.
    StaticBroker,
    /// Built in.
    Default,
}

/// Type of a config value, for tools.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigType {
    /// `true` or `false`.
    Boolean,
    /// Text.
    String,
    /// 32-bit number.
    Int,
    /// 16-bit number.
    Short,
    /// 64-bit number.
    Long,
    /// Floating point.
    Double,
    /// Comma-separated.
    List,
    /// Class name.
    Class,
    /// Never shown.
    Password,
}

/// One config of one resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigEntry {
    /// Key.
    pub name: String,
    /// Value; `None` if sensitive or unset.
    pub value: Option<String>,
    /// Where it comes from.
    pub source: ConfigSource,
    /// Type.
    pub kind: ConfigType,
    /// One sentence.
    pub documentation: &'static str,
    /// Cannot be changed while running.
    pub is_read_only: bool,
    /// Other places that give this key a value: (name, value, source), strongest first.
    pub synonyms: Vec<(String, Option<String>, ConfigSource)>,
}

/// How one key is altered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigOp {
    /// Set the value.
    Set,
    /// Back to the default.
    Delete,
    /// Add to a list.
    Append,
    /// Remove from a list.
    Subtract,
}

/// Changes to one resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigChange {
    /// The resource.
    pub resource: ConfigResource,
    /// `true`: unspecified keys return to their default (legacy AlterConfigs).
    pub is_replacement: bool,
    /// (key, operation, value).
    pub changes: Vec<(String, ConfigOp, Option<String>)>,
}
