//! Broker config keys of their own (those that give topic keys their defaults are derived).
//!
//! Owns: the table, and which of them [`BrokerConfig`] holds as fields.
//! Never: resolves values.
//! Invariants: sorted by name; none is a default of a topic key.
//! Source: docs/design/kafka.md#configs, Apache Kafka broker configs.

use api::metadata::ConfigType::{Boolean, Double, Int, List, Long, Short, String};

use super::KeyDef;
use super::check::Check;
use crate::config::BrokerConfig;

/// The table, in name order.
pub const KEYS: &[KeyDef] = &[
    KeyDef::broker("advertised.listeners", List, None, "Addresses that clients are told to connect to."),
    KeyDef::broker("allow.everyone.if.no.acl.found", Boolean, Some("false"), "Whether every user may use a resource that no ACL names."),
    KeyDef::broker("auto.create.topics.enable", Boolean, Some("true"), "Whether a metadata request for an unknown topic may create it."),
    KeyDef::broker("auto.leader.rebalance.enable", Boolean, Some("true"), "Whether leadership returns to the preferred replicas on this broker by itself.").dynamic(),
    KeyDef::broker("background.threads", Int, Some("10"), "Threads for Kafka's background work. Without effect: there are none to size.").checked(Check::int_from(1)).stored().dynamic(),
    KeyDef::broker("broker.id", Int, Some("1"), "Number of this broker; the same as node.id.").checked(Check::int_from(0)),
    KeyDef::broker("broker.rack", String, None, "Rack of this broker."),
    KeyDef::broker("connections.max.idle.ms", Long, Some("600000"), "Age at which an idle connection is closed, milliseconds; fixed.").checked(Check::Range(600_000, 600_000)),
    KeyDef::broker("controlled.shutdown.enable", Boolean, Some("true"), "Whether a stop is orderly. It always is.").stored(),
    KeyDef::broker("default.replication.factor", Int, Some("1"), "Replicas of a topic that does not say.").checked(Check::Range(1, i16::MAX as i64)),
    KeyDef::broker("delete.topic.enable", Boolean, Some("true"), "Whether topics may be deleted."),
    KeyDef::broker("errors.deadletterqueue.auto.create.topics.enable", Boolean, Some("false"), "Whether the first dead letter creates its topic.").dynamic(),
    KeyDef::broker("errors.deadletterqueue.topic.name.prefix", String, Some("dlq."), "How the name of every dead-letter topic must begin.").dynamic(),
    KeyDef::broker("fetch.max.bytes", Int, Some("57671680"), "Largest fetch answer, bytes.").checked(Check::int_from(1024)),
    KeyDef::broker("follower.replication.throttled.rate", Long, Some("9223372036854775807"), "Bytes per second that the throttled replicas of this broker receive while they are not in sync.").checked(Check::long_from(0)).dynamic(),
    KeyDef::broker("group.consumer.heartbeat.interval.ms", Int, Some("5000"), "How often a member of the consumer protocol comes, milliseconds.").checked(Check::int_from(1)),
    KeyDef::broker("group.consumer.session.timeout.ms", Int, Some("45000"), "How long a member of the consumer protocol may be silent, milliseconds.").checked(Check::int_from(1)),
    KeyDef::broker("group.coordinator.rebalance.protocols", List, Some("classic,consumer,streams"), "Group protocols that are served."),
    KeyDef::broker("group.initial.rebalance.delay.ms", Int, Some("3000"), "How long a new group waits for more members before its first assignment, milliseconds.").checked(Check::int_from(0)),
    KeyDef::broker("group.max.session.timeout.ms", Int, Some("1800000"), "Longest session timeout a member may ask for, milliseconds.").checked(Check::int_from(1)),
    KeyDef::broker("group.max.size", Int, Some("2000"), "Members of one group; fixed.").checked(Check::Range(2_000, 2_000)),
    KeyDef::broker("group.min.session.timeout.ms", Int, Some("6000"), "Shortest session timeout a member may ask for, milliseconds.").checked(Check::int_from(1)),
    KeyDef::broker("group.share.delivery.count.limit", Int, Some("5"), "Default of share.delivery.count.limit.").checked(super::group_keys::DELIVERIES).dynamic(),
    KeyDef::broker("group.share.partition.max.record.locks", Int, Some("2000"), "Default of share.partition.max.record.locks.").checked(super::group_keys::LOCKS).dynamic(),
    KeyDef::broker("group.share.record.lock.duration.ms", Int, Some("30000"), "Default of share.record.lock.duration.ms.").checked(super::group_keys::LOCK_MS).dynamic(),
    KeyDef::broker("group.share.heartbeat.interval.ms", Int, Some("5000"), "How often a member of a share group sends a heartbeat, milliseconds; the same as group.consumer.heartbeat.interval.ms.").checked(Check::int_from(1)),
    KeyDef::broker("group.share.max.size", Int, Some("1000"), "Members of one share group; fixed.").checked(Check::Range(1_000, 1_000)),
    KeyDef::broker("group.share.session.timeout.ms", Int, Some("45000"), "How long a member of a share group may be silent, milliseconds; the same as group.consumer.session.timeout.ms.").checked(Check::int_from(1)),
    KeyDef::broker("group.streams.heartbeat.interval.ms", Int, Some("5000"), "How often a member of a streams group sends a heartbeat, milliseconds; the same as group.consumer.heartbeat.interval.ms.").checked(Check::int_from(1)),
    KeyDef::broker("group.streams.initial.rebalance.delay.ms", Int, Some("3000"), "How long a new streams group waits for more members, milliseconds; the same as group.initial.rebalance.delay.ms.").checked(Check::int_from(0)),
    KeyDef::broker("group.streams.session.timeout.ms", Int, Some("45000"), "How long a member of a streams group may be silent, milliseconds; the same as group.consumer.session.timeout.ms.").checked(Check::int_from(1)),
    KeyDef::broker("inter.broker.protocol.version", String, Some("4.4"), "Kafka release that tools should take this broker for.").stored(),
    KeyDef::broker("leader.replication.throttled.rate", Long, Some("9223372036854775807"), "Bytes per second that the throttled leaders of this broker send to replicas that are not in sync.").checked(Check::long_from(0)).dynamic(),
    KeyDef::broker("listeners", List, None, "Addresses this broker listens on."),
    KeyDef::broker("log.cleaner.backoff.ms", Long, Some("15000"), "How long Kafka's cleaner rests when nothing is to be compacted, milliseconds. Without effect.").checked(Check::long_from(0)).stored().dynamic(),
    KeyDef::broker("log.cleaner.dedupe.buffer.size", Long, Some("134217728"), "Memory of Kafka's cleaner for keys, bytes. Without effect.").checked(Check::long_from(1_048_576)).stored().dynamic(),
    KeyDef::broker("log.cleaner.enable", Boolean, Some("true"), "Whether topics with the policy compact are compacted."),
    KeyDef::broker("log.cleaner.io.buffer.load.factor", Double, Some("0.9"), "Share of that memory that may be used. Without effect.").stored().dynamic(),
    KeyDef::broker("log.cleaner.io.buffer.size", Int, Some("524288"), "Memory of Kafka's cleaner for reads and writes, bytes. Without effect.").checked(Check::int_from(0)).stored().dynamic(),
    KeyDef::broker("log.cleaner.io.max.bytes.per.second", Double, Some("1.7976931348623157E308"), "Bytes per second that compaction may read and write together.").dynamic(),
    KeyDef::broker("log.cleaner.threads", Int, Some("1"), "Threads of Kafka's cleaner. Without effect.").checked(Check::int_from(1)).stored().dynamic(),
    KeyDef::broker("log.dir", List, None, "Directory of this broker's data; the same as log.dirs."),
    KeyDef::broker("log.dirs", List, None, "Directory of this broker's data."),
    KeyDef::broker("log.retention.check.interval.ms", Long, Some("300000"), "How often Kafka looks for segments to remove. Without effect: retention follows its own timer.").checked(Check::long_from(1)).stored(),
    KeyDef::broker("max.connection.creation.rate", Int, Some("2147483647"), "New connections per second. Without effect: memory bounds them.").checked(Check::int_from(1)).stored().dynamic(),
    KeyDef::broker("max.connections", Int, Some("2147483647"), "Connections this broker accepts. Without effect: memory bounds them.").checked(Check::int_from(1)).stored().dynamic(),
    KeyDef::broker("max.connections.per.ip", Int, Some("2147483647"), "Connections from one address. Without effect: memory bounds them.").checked(Check::int_from(1)).stored().dynamic(),
    KeyDef::broker("max.connections.per.ip.overrides", String, Some(""), "Connections from single addresses, as address:number. Without effect: memory bounds them.").stored().dynamic(),
    KeyDef::broker("max.incremental.fetch.session.cache.slots", Int, Some("1000"), "Fetch sessions that are remembered.").checked(Check::int_from(0)).stored(),
    KeyDef::broker("node.id", Int, Some("1"), "Number of this broker.").checked(Check::int_from(0)),
    KeyDef::broker("num.io.threads", Int, Some("8"), "Threads that carry out requests in Kafka. Without effect: there is one per data core, see cores.").checked(Check::int_from(1)).stored().dynamic(),
    KeyDef::broker("num.network.threads", Int, Some("3"), "Threads that read and write connections in Kafka. Without effect: there is one per data core, see cores.").checked(Check::int_from(1)).stored().dynamic(),
    KeyDef::broker("num.partitions", Int, Some("1"), "Partitions of a topic that does not say.").checked(Check::Range(1, model::limits::PARTITIONS_PER_TOPIC_MAX as i64)),
    KeyDef::broker("num.recovery.threads.per.data.dir", Int, Some("2"), "Threads that read logs at a start of Kafka. Without effect: each data core reads its own.").checked(Check::int_from(1)).stored().dynamic(),
    KeyDef::broker("num.replica.fetchers", Int, Some("1"), "Threads that fetch from one leader. Without effect until partitions are replicated.").checked(Check::int_from(1)).stored().dynamic(),
    KeyDef::broker("offset.metadata.max.bytes", Int, Some("4096"), "Bytes of metadata in an offset commit.").stored(),
    KeyDef::broker("offsets.commit.timeout.ms", Int, Some("5000"), "How long a commit may wait for durability, milliseconds.").checked(Check::int_from(1)).stored(),
    KeyDef::broker("offsets.retention.check.interval.ms", Long, Some("600000"), "How often expired offsets are looked for, milliseconds.").checked(Check::long_from(1)).stored(),
    KeyDef::broker("offsets.retention.minutes", Int, Some("10080"), "How long the offsets of an empty group are kept, minutes.").checked(Check::int_from(1)),
    KeyDef::broker("offsets.topic.compression.codec", Int, Some("0"), "Compression of the offsets topic. Without effect: it is not compressed.").stored(),
    KeyDef::broker("offsets.topic.num.partitions", Int, Some("50"), "Partitions of the offsets topic; fixed once it exists.").checked(Check::Range(1, model::limits::PARTITIONS_PER_TOPIC_MAX as i64)),
    KeyDef::broker("offsets.topic.replication.factor", Short, Some("1"), "Replicas of the offsets topic, as far as there are brokers.").checked(Check::Range(1, i16::MAX as i64)).stored(),
    KeyDef::broker("offsets.topic.segment.bytes", Int, Some("104857600"), "Bytes of a segment of the offsets topic.").checked(Check::int_from(1)).stored(),
    KeyDef::broker("process.roles", List, Some("broker,controller"), "What this process does."),
    KeyDef::broker("producer.id.expiration.ms", Int, Some("86400000"), "How long an idle producer is remembered, milliseconds. Without effect: it is always one day.").checked(Check::int_from(1)).stored().dynamic(),
    KeyDef::broker("rapidmq.clamp.replication.factor", Boolean, Some("false"), "Whether a replication factor above the number of brokers is lowered to it instead of refused."),
    KeyDef::broker("rapidmq.compare.interval.ms", Long, Some("3600000"), "Time in which each follower compares one sample of its log with the leader's, milliseconds; 0 turns that off.").checked(Check::long_from(0)).dynamic(),
    KeyDef::broker("rapidmq.scrub.interval.ms", Long, Some("604800000"), "Time over which one pass reads and verifies all segments, milliseconds; 0 turns that off.").checked(Check::long_from(0)).dynamic(),
    KeyDef::broker("rapidmq.scrub.max.bytes.per.second", Long, Some("8388608"), "Bytes per second that the scrub of each core may read.").checked(Check::long_from(65_536)).dynamic(),
    KeyDef::broker("rapidmq.validate.compressed", Boolean, Some("false"), "Whether compressed batches are decompressed and checked record by record when produced."),
    KeyDef::broker("replica.alter.log.dirs.io.max.bytes.per.second", Long, Some("9223372036854775807"), "Bytes per second at which replicas move between directories. Without effect: there is one directory.").checked(Check::long_from(0)).stored().dynamic(),
    KeyDef::broker("socket.request.max.bytes", Int, Some("104857600"), "Largest request, bytes.").checked(Check::int_from(1)),
    KeyDef::broker("telemetry.max.bytes", Int, Some("1048576"), "Largest push of a client's metrics, bytes; fixed.").checked(Check::Range(1_048_576, 1_048_576)),
    KeyDef::broker("super.users", String, Some(""), "Users who may do everything, separated by semicolons."),
    KeyDef::broker("transaction.max.timeout.ms", Int, Some("900000"), "Longest transaction timeout a producer may ask for, milliseconds.").checked(Check::int_from(1)).stored(),
    KeyDef::broker("transaction.partition.verification.enable", Boolean, Some("true"), "Whether a partition must be part of its transaction. Without effect: it always must.").stored().dynamic(),
    KeyDef::broker("transaction.state.log.min.isr", Int, Some("1"), "min.insync.replicas of the transaction topic.").checked(Check::int_from(1)).stored(),
    KeyDef::broker("transaction.state.log.num.partitions", Int, Some("50"), "Partitions of the transaction topic.").checked(Check::int_from(1)).stored(),
    KeyDef::broker("transaction.state.log.replication.factor", Short, Some("1"), "Replicas of the transaction topic.").checked(Check::Range(1, i16::MAX as i64)).stored(),
    KeyDef::broker("transactional.id.expiration.ms", Int, Some("604800000"), "How long an idle transactional id is remembered, milliseconds.").checked(Check::int_from(1)).stored(),
];

/// The value of a key that [`BrokerConfig`] holds as a field: the effective value.
#[must_use]
pub fn field(config: &BrokerConfig, name: &str) -> Option<std::string::String> {
    Some(match name {
        "allow.everyone.if.no.acl.found" => config.access.allows_if_none.to_string(),
        "super.users" => {
            let users = config.access.super_users.iter();
            users
                .map(|user| format!("User:{user}"))
                .collect::<Vec<_>>()
                .join(";")
        }
        "auto.create.topics.enable" => config.auto_create_topics.to_string(),
        "broker.id" | "node.id" => config.broker.to_string(),
        "default.replication.factor" => config.replication_factor_default?.to_string(),
        "group.consumer.heartbeat.interval.ms"
        | "group.share.heartbeat.interval.ms"
        | "group.streams.heartbeat.interval.ms" => {
            config.group_consumer_heartbeat_interval_ms.to_string()
        }
        "group.consumer.session.timeout.ms"
        | "group.share.session.timeout.ms"
        | "group.streams.session.timeout.ms" => {
            config.group_consumer_session_timeout_ms.to_string()
        }
        "group.initial.rebalance.delay.ms" | "group.streams.initial.rebalance.delay.ms" => {
            config.group_initial_rebalance_delay_ms.to_string()
        }
        "group.max.session.timeout.ms" => config.group_session_timeout_max_ms.to_string(),
        "group.min.session.timeout.ms" => config.group_session_timeout_min_ms.to_string(),
        "num.partitions" => config.partitions_default.to_string(),
        "offsets.retention.minutes" => config.offsets_retention_minutes.to_string(),
        "offsets.topic.num.partitions" => config.offsets_partitions.to_string(),
        "rapidmq.clamp.replication.factor" => config.clamp_replication_factor.to_string(),
        "rapidmq.validate.compressed" => config.validate_compressed.to_string(),
        _ => return None,
    })
}
