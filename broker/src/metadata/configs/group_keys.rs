//! Every config key of a group.
//!
//! Owns: the table.
//! Never: resolves values.
//! Invariants: sorted by name; names, types, defaults and bounds as in Apache Kafka 4.4, but queues allow more. Unset keys
//! use the broker's value.
//! Source: docs/design/kafka.md#newer-protocols; KIP-848, KIP-932, KIP-1071.

use api::metadata::ConfigType::{Boolean, Int, List, String};
use model::limits::queue::{LOCK_MS_MAX, LOCKS_MAX};

use super::check::Check;
use super::{KeyDef, Synonym};

const HEARTBEAT_MS: Check = Check::Range(5_000, 15_000);
const SESSION_MS: Check = Check::Range(45_000, 60_000);
const ASSIGNMENT_MS: Check = Check::Range(0, 15_000);
pub(super) const DELIVERIES: Check = Check::Range(2, 1_000);
pub(super) const LOCKS: Check = Check::Range(100, LOCKS_MAX as i64);
pub(super) const LOCK_MS: Check = Check::Range(1_000, LOCK_MS_MAX as i64);

/// The table, in name order.
pub const KEYS: &[KeyDef] = &[
    KeyDef::topic("consumer.assignment.interval.ms", Int, "1000", "Least time between two assignments of a consumer group, milliseconds.")
        .checked(ASSIGNMENT_MS).stored()
        .defaults_from(&[Synonym::same("group.consumer.assignment.interval.ms")]),
    KeyDef::topic("consumer.heartbeat.interval.ms", Int, "5000", "How often a member of a consumer group (KIP-848) is to be heard of, milliseconds.")
        .checked(HEARTBEAT_MS)
        .defaults_from(&[Synonym::same("group.consumer.heartbeat.interval.ms")]),
    KeyDef::topic("consumer.session.timeout.ms", Int, "45000", "Silence after which a member of a consumer group (KIP-848) is gone, milliseconds.")
        .checked(SESSION_MS)
        .defaults_from(&[Synonym::same("group.consumer.session.timeout.ms")]),
    KeyDef::topic("errors.deadletterqueue.copy.record.enable", Boolean, "false", "Whether a dead letter has the key, the value and the headers of its record. Otherwise it only says where the record is."),
    KeyDef::topic("errors.deadletterqueue.topic.name", String, "", "Topic for the records that a share group gives up; empty for none."),
    KeyDef::topic("rapidmq.expired.deadletter", Boolean, "false", "Whether expired records go to the dead-letter topic of a share group too."),
    KeyDef::topic("rapidmq.retry.backoff.max.ms", Int, "60000", "Longest pause before a share group is given a record again, milliseconds.")
        .checked(Check::int_from(0)),
    KeyDef::topic("rapidmq.retry.backoff.ms", Int, "0", "Pause before a share group is given a record for the second time, milliseconds. It doubles with each delivery.")
        .checked(Check::int_from(0)),
    KeyDef::topic("share.assignment.interval.ms", Int, "1000", "Least time between two assignments of a share group, milliseconds. Without effect: every heartbeat gets the present assignment.")
        .checked(ASSIGNMENT_MS).stored()
        .defaults_from(&[Synonym::same("group.share.assignment.interval.ms")]),
    KeyDef::topic("share.auto.offset.reset", String, "latest", "Where a share group begins to read: earliest, latest, or by_duration: and how long ago.")
        .checked(Check::OffsetReset),
    KeyDef::topic("share.delivery.count.limit", Int, "5", "How often a share group is given a record before it gives the record up.")
        .checked(DELIVERIES)
        .defaults_from(&[Synonym::same("group.share.delivery.count.limit")]),
    KeyDef::topic("share.heartbeat.interval.ms", Int, "5000", "How often a member of a share group is to be heard of, milliseconds.")
        .checked(HEARTBEAT_MS)
        .defaults_from(&[Synonym::same("group.share.heartbeat.interval.ms")]),
    KeyDef::topic("share.isolation.level", String, "read_uncommitted", "Whether a share group gets records of open and aborted transactions.")
        .checked(Check::OneOf(&["read_committed", "read_uncommitted"])),
    KeyDef::topic("share.partition.max.record.locks", Int, "2000", "Records of a partition that the members of a share group may hold at once.")
        .checked(LOCKS)
        .defaults_from(&[Synonym::same("group.share.partition.max.record.locks")]),
    KeyDef::topic("share.record.lock.duration.ms", Int, "30000", "How long a member of a share group has a record to itself, milliseconds.")
        .checked(LOCK_MS)
        .defaults_from(&[Synonym::same("group.share.record.lock.duration.ms")]),
    KeyDef::topic("share.renew.acknowledge.enable", Boolean, "true", "Whether a member of a share group may keep a record for longer."),
    KeyDef::topic("share.session.timeout.ms", Int, "45000", "Silence after which a member of a share group is gone, milliseconds.")
        .checked(SESSION_MS)
        .defaults_from(&[Synonym::same("group.share.session.timeout.ms")]),
    KeyDef::topic("streams.assignment.interval.ms", Int, "1000", "Least time between two assignments of a streams group, milliseconds.")
        .checked(ASSIGNMENT_MS)
        .defaults_from(&[Synonym::same("group.streams.assignment.interval.ms")]),
    KeyDef::topic("streams.assignor.name", String, "sticky", "How tasks are spread over a streams group.")
        .checked(Check::OneOf(&["sticky"]))
        .defaults_from(&[Synonym::same("group.streams.assignors")]),
    KeyDef::topic("streams.heartbeat.interval.ms", Int, "5000", "How often a member of a streams group is to be heard of, milliseconds.")
        .checked(HEARTBEAT_MS)
        .defaults_from(&[Synonym::same("group.streams.heartbeat.interval.ms")]),
    KeyDef::topic("streams.initial.rebalance.delay.ms", Int, "3000", "How long a new streams group waits for more members, milliseconds.")
        .checked(Check::int_from(0))
        .defaults_from(&[Synonym::same("group.streams.initial.rebalance.delay.ms")]),
    KeyDef::topic("streams.num.standby.replicas", Int, "0", "Copies of the state of each task.")
        .checked(Check::Range(0, 2))
        .defaults_from(&[Synonym::same("group.streams.num.standby.replicas")]),
    KeyDef::topic("streams.rack.aware.assignment.tags", List, "", "Client tags that every member of a streams group should have; one that lacks them is warned.")
        .defaults_from(&[Synonym::same("group.streams.rack.aware.assignment.tags")]),
    KeyDef::topic("streams.session.timeout.ms", Int, "45000", "Silence after which a member of a streams group is gone, milliseconds.")
        .checked(SESSION_MS)
        .defaults_from(&[Synonym::same("group.streams.session.timeout.ms")]),
];
