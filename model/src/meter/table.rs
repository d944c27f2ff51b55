//! Every metric of the broker.
//!
//! Owns: the cells of each layer with their names, units, labels and help texts; [`all`].
//! Never: counts anything; the layers do.
//! Invariants: names are unique; names, labels and units are stable across releases, because alerts use them.
//! Source: docs/design/gateway.md#metrics.

use std::sync::Arc;
use std::time::Duration;

use super::{Board, ByName, Counter, Durations, Gauge, Kind, Metric, Unit, Visit};

crate::meters! {
    /// Metrics of a front end on one core.
    pub struct DoorMeters on Latency {
        /// Time from the arrival of a Kafka request to its response, including the time that a fetch waits for records.
        requests: ByName<Durations> = "rapidmq_kafka_request_seconds" Seconds ["request"],
        /// Telemetry pushes (KIP-714) from clients.
        telemetry_pushes: Counter = "rapidmq_client_telemetry_pushes_total" Count ["core"],
        /// Bytes of telemetry received from clients.
        telemetry_bytes: Counter = "rapidmq_client_telemetry_bytes_total" Bytes ["core"],
        /// Refused telemetry pushes: too early, too large, or after the subscriptions changed.
        telemetry_refused: Counter = "rapidmq_client_telemetry_refused_total" Count ["core"],
        /// Times that a client was throttled by a quota.
        waits: ByName<Counter> = "rapidmq_throttled_total" Count ["quota"],
        /// Total time that clients were throttled by quotas.
        waited: ByName<Counter> = "rapidmq_throttled_seconds_total" Seconds ["quota"],
    }
}

impl DoorMeters {
    /// Counts a throttled client. A quota must always use the same number.
    pub fn count_wait(&self, (number, quota): (usize, &'static str), wait: Duration) {
        if let Some(waits) = self.waits.cell(number, quota) {
            waits.add(1);
        }
        if let Some(waited) = self.waited.cell(number, quota) {
            waited.add_time(wait);
        }
    }
}

crate::meters! {
    /// Metrics of one core's event loop.
    pub struct PumpMeters on Overview {
        /// Time that the core was busy.
        busy: Counter = "rapidmq_core_busy_seconds_total" Seconds ["core"],
        /// Turns of the core's loop.
        rounds: Counter = "rapidmq_core_rounds_total" Count ["core"],
        /// Rounds of the core's loop that took longer than a millisecond.
        long_rounds: Durations = "rapidmq_core_long_round_seconds" Seconds ["core"],
        /// How long the core's next round is overdue; 0 if it is on time.
        late: Gauge = "rapidmq_core_late_seconds" Seconds ["core"],
        /// Open connections of clients.
        connections: Gauge = "rapidmq_connections" Count ["core"],
        /// Connections that were refused because a limit was reached.
        refused: Counter = "rapidmq_connections_refused_total" Count ["core"],
        /// Memory of requests that are being received or are not answered yet.
        request_memory: Gauge = "rapidmq_request_memory_bytes" Bytes ["core"],
    }
}

crate::meters! {
    /// Disk metrics of one core.
    pub struct DiskMeters on Storage {
        /// Time of one write to the device, until it is durable.
        writes: Durations = "rapidmq_device_write_seconds" Seconds ["core"],
        /// Time of one read from the device.
        reads: Durations = "rapidmq_device_read_seconds" Seconds ["core"],
        /// Bytes written to the device.
        written: Counter = "rapidmq_device_written_bytes_total" Bytes ["core"],
        /// Bytes read from the device.
        read: Counter = "rapidmq_device_read_bytes_total" Bytes ["core"],
    }
}

crate::meters! {
    /// Storage metrics of one core.
    pub struct StoreMeters on Storage {
        /// Groups of appends written to the journal, each with one write.
        groups: Counter = "rapidmq_journal_writes_total" Count ["core"],
        /// Bytes written to the journal.
        journaled: Counter = "rapidmq_journal_written_bytes_total" Bytes ["core"],
        /// Reads of a log that were answered.
        reads: Counter = "rapidmq_log_reads_total" Count ["core"],
        /// Reads of a log that had to wait for the device first.
        misses: Counter = "rapidmq_log_read_misses_total" Count ["core"],
        /// Memory of write buffers: records not yet written to their segment.
        tail_memory: Gauge = "rapidmq_tail_memory_bytes" Bytes ["core"],
        /// Memory of the read cache.
        cache_memory: Gauge = "rapidmq_cache_memory_bytes" Bytes ["core"],
        /// Compactions of a log.
        compactions: Counter = "rapidmq_compactions_total" Count ["core"],
        /// Bytes reclaimed by compaction.
        compacted: Counter = "rapidmq_compaction_freed_bytes_total" Bytes ["core"],
        /// Bytes that the running compaction has yet to read; 0 while none runs.
        compaction_left: Gauge = "rapidmq_compaction_remaining_bytes" Bytes ["core"],
        /// Compactions that failed or lacked disk space; each is retried after ten minutes.
        compactions_failed: Counter = "rapidmq_compaction_failures_total" Count ["core"],
        /// Bytes that the scrub has read from the device.
        scrubbed: Counter = "rapidmq_scrub_read_bytes_total" Bytes ["core"],
        /// Passes of the scrub that reached the last log.
        scrubs: Counter = "rapidmq_scrub_passes_total" Count ["core"],
        /// Unreadable ranges that were found while the broker ran.
        holes: Counter = "rapidmq_holes_found_total" Count ["core"],
        /// Damaged or missing segments that were written again with the records of another replica.
        repairs: Counter = "rapidmq_repaired_segments_total" Count ["core"],
        /// Free bytes of the device, as last asked.
        free: Gauge = "rapidmq_disk_free_bytes" Bytes [],
        /// Size of the device.
        total: Gauge = "rapidmq_disk_total_bytes" Bytes [],
        /// Free disk space: 0 ample, 1 low, 2 scarce, 3 full: appends are refused.
        level: Gauge = "rapidmq_disk_level" Count [],
    }
}

crate::meters! {
    /// Partition metrics of one core.
    pub struct ShardMeters on Overview {
        /// Partitions that the core owns.
        partitions: Gauge = "rapidmq_partitions" Count ["core"],
        /// Operations denied by authorization.
        denied: Counter = "rapidmq_denied_total" Count ["core"],
        /// Audit events that are not durable yet. The number grows while the audit log cannot be written.
        audit_waiting: Gauge = "rapidmq_audit_waiting_events" Count ["core"],
        /// Audit events that were dropped because the queue was full.
        audit_lost: Counter = "rapidmq_audit_lost_events_total" Count ["core"],
        /// Records that clients appended.
        appended_records: Counter = "rapidmq_appended_records_total" Count ["core"],
        /// Bytes of records that clients appended, as received: compressed or not.
        appended: Counter = "rapidmq_appended_bytes_total" Bytes ["core"],
        /// Appends that were refused.
        refused: Counter = "rapidmq_appends_refused_total" Count ["core"],
        /// Bytes of records that clients fetched.
        fetched: Counter = "rapidmq_fetched_bytes_total" Bytes ["core"],
        /// The part of those bytes that followers served to consumers in their rack.
        fetched_near: Counter = "rapidmq_follower_fetched_bytes_total" Bytes ["core"],
        /// Fetches that a leader referred to a follower in the consumer's rack.
        referred: Counter = "rapidmq_fetches_referred_total" Count ["core"],
        /// Records that were dropped because their partition had their `rmq-id` within the window.
        duplicates: Counter = "rapidmq_duplicates_total" Count ["core"],
        /// Ids that the core remembers for deduplication.
        dedup_ids: Gauge = "rapidmq_dedup_ids" Count ["core"],
        /// Ids that a full table has forgotten within their window. The log says how long the window really is.
        dedup_forgotten: Counter = "rapidmq_dedup_forgotten_ids_total" Count ["core"],
        /// Delayed records that wait in the partitions that the core leads.
        delayed_waiting: Gauge = "rapidmq_delayed_waiting_records" Count ["core"],
        /// Schedules in the partitions that the core leads.
        schedules: Gauge = "rapidmq_delayed_schedules" Count ["core"],
        /// Copies of delayed records and of schedules that were appended.
        delayed_published: Counter = "rapidmq_delayed_published_total" Count ["core"],
        /// Delayed records and schedules that were cancelled.
        delayed_cancelled: Counter = "rapidmq_delayed_cancelled_total" Count ["core"],
        /// Time from the earliest due time in a batch of copies to its append.
        delayed_late: Durations = "rapidmq_delayed_late_seconds" Seconds ["core"],
        /// Partitions whose delayed records stand still, because the log cannot be read or written.
        delayed_stalled: Gauge = "rapidmq_delayed_stalled_partitions" Count ["core"],
        /// Keys in the tables of the core's key indexes.
        index_keys: Gauge = "rapidmq_key_index_keys" Count ["core"],
        /// Memory of the filters by which the key indexes find older keys.
        index_filters: Gauge = "rapidmq_key_index_filter_bytes" Bytes ["core"],
        /// Partitions whose key index still reads the older part of the log.
        index_loading: Gauge = "rapidmq_key_index_loading_partitions" Count ["core"],
        /// Partitions with keys that did not fit into the core's tables. Their lookups read more.
        index_overflowed: Gauge = "rapidmq_key_index_overflowed_partitions" Count ["core"],
        /// Reads by key, parts of snapshots and conditions on a key that were answered.
        key_lookups: Counter = "rapidmq_key_lookups_total" Count ["core"],
        /// The work of those lookups, as bytes of log.
        key_lookup_work: Counter = "rapidmq_key_lookup_bytes_total" Bytes ["core"],
        /// Appends that were refused because their condition did not hold.
        conflicts: Counter = "rapidmq_append_conflicts_total" Count ["core"],
        /// Records that fetches from views looked at.
        view_scanned: Counter = "rapidmq_view_scanned_records_total" Count ["core"],
        /// The part of those records that the views showed.
        view_matched: Counter = "rapidmq_view_matched_records_total" Count ["core"],
        /// Records that views left out because they are too large or too deep for the filter, or stopped at because they cannot be read.
        view_unjudged: Counter = "rapidmq_view_unjudged_records_total" Count ["core"],
        /// Offsets that readers of views jumped over, because they were too far behind or the records had expired.
        view_skipped: Counter = "rapidmq_view_skipped_records_total" Count ["core"],
        /// Queues that the core serves: one for each share group and partition.
        queues: Gauge = "rapidmq_queues" Count ["core"],
        /// Queues that are held up by waiting dead letters, damage or a full window. The log names the fix.
        queues_held_up: Gauge = "rapidmq_queues_held_up" Count ["core"],
        /// Records that queues can hand out now.
        queue_ready: Gauge = "rapidmq_queue_ready_records" Count ["core"],
        /// Records that workers hold.
        queue_locked: Gauge = "rapidmq_queue_locked_records" Count ["core"],
        /// Records that wait in queues for the end of a back-off.
        queue_delayed: Gauge = "rapidmq_queue_delayed_records" Count ["core"],
        /// Records that workers accepted.
        queue_accepted: Counter = "rapidmq_queue_accepted_total" Count ["core"],
        /// Records that came back for another try: released, or with an ended lock or connection.
        queue_released: Counter = "rapidmq_queue_released_total" Count ["core"],
        /// Records that workers rejected.
        queue_rejected: Counter = "rapidmq_queue_rejected_total" Count ["core"],
        /// Records that queues gave up at the delivery limit.
        queue_exhausted: Counter = "rapidmq_queue_exhausted_total" Count ["core"],
        /// Records that queues passed by because they had expired.
        queue_expired: Counter = "rapidmq_queue_expired_total" Count ["core"],
        /// Records that retention or a deletion removed before a queue had finished them.
        queue_retention_lost: Counter = "rapidmq_queue_retention_lost_total" Count ["core"],
        /// Dead letters that are not durable yet.
        dead_letters_waiting: Gauge = "rapidmq_deadletters_waiting" Count ["core"],
        /// Dead letters that became durable.
        dead_letters_written: Counter = "rapidmq_deadletters_written_total" Count ["core"],
        /// Replicas with a hole whose last repair failed. The log names the range and the reason.
        unrepaired: Gauge = "rapidmq_unrepaired_replicas" Count ["core"],
        /// Samples of a follower's log that were compared with the leader's.
        comparisons: Counter = "rapidmq_replica_comparisons_total" Count ["core"],
        /// Samples in which the two replicas held different records.
        mismatches: Counter = "rapidmq_replica_mismatches_total" Count ["core"],
        /// Logins and renewals that succeeded.
        logins: ByName<Counter> = "rapidmq_logins_total" Count ["mechanism"],
        /// Logins that were refused because the password or token was wrong.
        logins_failed: ByName<Counter> = "rapidmq_logins_failed_total" Count ["mechanism"],
        /// Logins that were refused unchecked, after too many failed attempts.
        logins_throttled: ByName<Counter> = "rapidmq_logins_throttled_total" Count ["mechanism"],
    }
}

crate::meters! {
    /// Coordinator metrics of one core.
    pub struct GroupMeters on Groups {
        /// Consumer groups that the core coordinates.
        groups: Gauge = "rapidmq_groups" Count ["core"],
        /// Rebalances that were completed.
        rebalances: Counter = "rapidmq_group_rebalances_total" Count ["core"],
        /// Offset commits that became durable.
        commits: Counter = "rapidmq_group_commits_total" Count ["core"],
    }
}

crate::meters! {
    /// Process metrics.
    pub struct ProcessMeters on Overview {
        /// CPU time of the process.
        cpu: Counter = "process_cpu_seconds_total" Seconds [],
        /// Resident memory of the process.
        resident: Gauge = "process_resident_memory_bytes" Bytes [],
        /// Open files and sockets.
        descriptors: Gauge = "process_open_fds" Count [],
        /// How many files and sockets may be open.
        descriptors_max: Gauge = "process_max_fds" Count [],
        /// When the process started, seconds since 1970.
        started: Gauge = "process_start_time_seconds" Seconds [],
        /// Phase of the broker: 0 starting, 1 serving, 2 stopping.
        phase: Gauge = "rapidmq_phase" Count [],
        /// Kafka listeners that other machines reach without TLS or without a login.
        insecure: Gauge = "rapidmq_insecure_listeners" Count [],
        /// When the broker's certificate expires, seconds since 1970; 0 without TLS.
        certificate_expiry: Gauge = "rapidmq_tls_certificate_expiry_seconds" Seconds [],
        /// 1 while the certificate files are refused and older ones stay in use.
        reload_failed: Gauge = "rapidmq_tls_reload_failed" Count [],
        /// Log lines dropped because the output was not read.
        lines_lost: Counter = "rapidmq_log_lines_dropped_total" Count [],
        /// HTTP requests answered.
        http_requests: Counter = "rapidmq_http_requests_total" Count [],
        /// Offsets at the sources of all mirrors that are not copied yet.
        mirror_lag: Gauge = "rapidmq_mirror_lag_records" Count [],
        /// Problems of all mirrors, such as an unreachable source or a gap.
        mirror_problems: Gauge = "rapidmq_mirror_problems" Count [],
    }
}

/// A metric over all partitions or groups. It has no cell; the cores are queried on demand.
const fn surveyed(
    name: &'static str,
    (kind, unit, board): (Kind, Unit, Board),
    labels: &'static [&'static str],
    about: &'static str,
) -> Metric {
    Metric {
        name,
        kind,
        unit,
        labels,
        about,
        board,
    }
}

/// Size of a topic.
pub const TOPIC_BYTES: &Metric = &surveyed(
    "rapidmq_topic_size_bytes",
    (Kind::Gauge, Unit::Bytes, Board::Storage),
    &["topic"],
    "Bytes that the records of a topic take. The 2,000 topics with the most traffic have rows of their own, and the others share one.",
);
/// Records of a topic.
pub const TOPIC_RECORDS: &Metric = &surveyed(
    "rapidmq_topic_records",
    (Kind::Gauge, Unit::Count, Board::Storage),
    &["topic"],
    "Records that a topic holds.",
);
/// Records written to a topic.
pub const TOPIC_APPENDED_RECORDS: &Metric = &surveyed(
    "rapidmq_topic_appended_records_total",
    (Kind::Counter, Unit::Count, Board::Overview),
    &["topic"],
    "Records that clients appended to a topic.",
);
/// Bytes written to a topic.
pub const TOPIC_APPENDED_BYTES: &Metric = &surveyed(
    "rapidmq_topic_appended_bytes_total",
    (Kind::Counter, Unit::Bytes, Board::Overview),
    &["topic"],
    "Bytes of records that clients appended to a topic.",
);
/// Bytes read from a topic.
pub const TOPIC_FETCHED_BYTES: &Metric = &surveyed(
    "rapidmq_topic_fetched_bytes_total",
    (Kind::Counter, Unit::Bytes, Board::Overview),
    &["topic"],
    "Bytes of records that clients fetched from a topic.",
);
/// The lag of a group.
pub const GROUP_LAG: &Metric = &surveyed(
    "rapidmq_group_lag_records",
    (Kind::Gauge, Unit::Count, Board::Groups),
    &["group", "topic"],
    "Records between a group's committed offsets and the end of a topic. The 2,000 groups that are furthest behind have rows of their own.",
);
/// Records that wait for a worker.
pub const QUEUE_READY: &Metric = &surveyed(
    "rapidmq_group_queue_ready_records",
    (Kind::Gauge, Unit::Count, Board::Groups),
    &["group", "topic"],
    "Records that a queue can hand out now. The 2,000 longest queues have rows of their own.",
);
/// Records in hand.
pub const QUEUE_LOCKED: &Metric = &surveyed(
    "rapidmq_group_queue_locked_records",
    (Kind::Gauge, Unit::Count, Board::Groups),
    &["group", "topic"],
    "Records that the workers of a queue hold.",
);
/// Records in a back-off.
pub const QUEUE_BACKING_OFF: &Metric = &surveyed(
    "rapidmq_group_queue_backing_off_records",
    (Kind::Gauge, Unit::Count, Board::Groups),
    &["group", "topic"],
    "Records of a queue that wait for their next try.",
);
/// Dead letters on their way.
pub const QUEUE_LETTERS_WAITING: &Metric = &surveyed(
    "rapidmq_group_queue_dead_letters_waiting",
    (Kind::Gauge, Unit::Count, Board::Groups),
    &["group", "topic"],
    "Records that a queue has given up, and whose dead letter is not durable yet.",
);
/// Queues with a problem.
pub const QUEUE_HELD_UP: &Metric = &surveyed(
    "rapidmq_group_queue_held_up_partitions",
    (Kind::Gauge, Unit::Count, Board::Groups),
    &["group", "topic"],
    "Partitions in which a queue has reached a bound or cannot write its dead letters.",
);
/// Whether a broker serves.
pub const CLUSTER_ACTIVE: &Metric = &surveyed(
    "rapidmq_cluster_broker_active",
    (Kind::Gauge, Unit::Count, Board::Overview),
    &["broker"],
    "1 for a broker that serves, and 0 for one that is fenced or stopped.",
);
/// Which broker is the controller.
pub const CLUSTER_CONTROLLER: &Metric = &surveyed(
    "rapidmq_cluster_controller",
    (Kind::Gauge, Unit::Count, Board::Overview),
    &["broker"],
    "1 for the controller. All values are 0 while no controller answers this broker.",
);
/// The leaderships of a broker.
pub const CLUSTER_LEADERS: &Metric = &surveyed(
    "rapidmq_cluster_leaders",
    (Kind::Gauge, Unit::Count, Board::Overview),
    &["broker"],
    "Partitions that a broker leads.",
);
/// The lag of a broker.
pub const CLUSTER_LAG: &Metric = &surveyed(
    "rapidmq_cluster_lag_records",
    (Kind::Gauge, Unit::Count, Board::Overview),
    &["broker"],
    "Committed records that the replicas of a broker lack.",
);
/// Partitions below strength.
pub const CLUSTER_WEAK: &Metric = &surveyed(
    "rapidmq_cluster_weak_partitions",
    (Kind::Gauge, Unit::Count, Board::Overview),
    &["state"],
    "Partitions below strength, by their worst state: offline, below_minimum, damaged or under_replicated.",
);

/// The cells of one core. Each writer has an `Arc` of its own.
#[derive(Clone, Debug, Default)]
pub struct CoreMeters {
    /// Metrics of the front ends.
    pub door: Arc<DoorMeters>,
    /// Metrics of the loop.
    pub pump: Arc<PumpMeters>,
    /// Metrics of the device.
    pub disk: Arc<DiskMeters>,
    /// Metrics of the log.
    pub store: Arc<StoreMeters>,
    /// Metrics of the partitions.
    pub shard: Arc<ShardMeters>,
    /// Metrics of the coordinators.
    pub groups: Arc<GroupMeters>,
}

impl CoreMeters {
    /// Shows every value.
    pub fn visit(&self, visit: &mut Visit<'_>) {
        self.door.visit(visit);
        self.pump.visit(visit);
        self.disk.visit(visit);
        self.store.visit(visit);
        self.shard.visit(visit);
        self.groups.visit(visit);
    }
}

/// All metrics, by layer.
pub fn all() -> impl Iterator<Item = &'static Metric> {
    let layers = [
        ShardMeters::METRICS,
        PumpMeters::METRICS,
        DoorMeters::METRICS,
        StoreMeters::METRICS,
        DiskMeters::METRICS,
        GroupMeters::METRICS,
        ProcessMeters::METRICS,
    ];
    layers.into_iter().flatten().chain(surveys())
}

/// The metrics without a cell.
pub fn surveys() -> impl Iterator<Item = &'static Metric> {
    [
        TOPIC_BYTES,
        TOPIC_RECORDS,
        TOPIC_APPENDED_RECORDS,
        TOPIC_APPENDED_BYTES,
        TOPIC_FETCHED_BYTES,
        GROUP_LAG,
        QUEUE_READY,
        QUEUE_LOCKED,
        QUEUE_BACKING_OFF,
        QUEUE_LETTERS_WAITING,
        QUEUE_HELD_UP,
        CLUSTER_ACTIVE,
        CLUSTER_CONTROLLER,
        CLUSTER_LEADERS,
        CLUSTER_LAG,
        CLUSTER_WEAK,
    ]
    .into_iter()
}
