//! Making the store agree with the metadata image.
//!
//! Owns: which logs exist, their configuration and leader epochs; the reconciliation of a recovered
//! store.
//! Never: deletes a log unless the image says that its topic was deleted (docs/design/metadata.md#state-machine).
//! Invariants: after a delta every partition that this shard leads has a log with the image's settings.
//! Source: docs/design/metadata.md#state-machine, docs/design/recovery.md#verdicts; docs/design/kafka.md#leader-epochs.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::audit::AUDIT_TOPIC;
use api::error::{AppendError, DeleteRecordsError, PartitionError, ReadError};
use api::metadata::TopicKey;
use api::survey::Traffic;
use api::{Origin, PartitionReply};
use model::batch::KeyRule;
use model::ids::{PartitionId, TopicId, TopicPartition};
use model::offset::LeaderEpoch;
use model::time::Now;
use storage::{Durability, LogConfig, LogId};

use super::Shard;
use crate::metadata::settings::compaction_rate;
use crate::metadata::{
    Change, Image, OFFSETS_TOPIC, TRANSACTIONS_TOPIC, TimestampType, TopicSettings, TopicState,
    shard_of,
};
use crate::partition::{AppendRules, AppendTarget, Depth, Partition, TimeRule, Waiters, Watermark};

/// The partition settings derived from a topic's configs.
#[derive(Clone, Debug)]
struct Policies {
    rules: AppendRules,
    is_delete_policy: bool,
    is_mirrored: bool,
    log: LogConfig,
}

impl Shard {
    /// Matches a recovered store against the image.
    pub(super) fn reconcile(&mut self, now: Now) {
        debug_assert_eq!(
            self.directory.len(),
            0,
            "the store is reconciled before it serves"
        );
        self.limit_compaction();
        for (log, tp) in self.store.logs() {
            if self.image.is_deleted(tp.topic) {
                self.store.delete_log(now, log);
            } else if !self.is_served_here(tp) {
                self.directory.insert_orphan(tp, log);
            }
        }
        let image = Arc::clone(&self.image);
        for topic in image.topics() {
            self.sync_topic(now, topic);
        }
        debug_assert!(
            self.directory.orphans().all(|tp| !self.is_served_here(tp)),
            "a partition that is led here is no orphan"
        );
    }

    /// Applies the image's changes to the store.
    pub(super) fn apply_changes(&mut self, now: Now, image: Arc<Image>, changes: &[Change]) {
        debug_assert_eq!(
            self.phase,
            super::Phase::Running,
            "a stopping shard creates no log"
        );
        let old = std::mem::replace(&mut self.image, Arc::clone(&image));
        let mut deleted = BTreeSet::new();
        for change in changes {
            match change {
                Change::TopicCreated(id)
                | Change::PartitionsAdded(id, _)
                | Change::TopicConfigChanged(id)
                | Change::EpochsChanged(id) => {
                    // Missing if it was deleted later in the same delta.
                    if let Some(topic) = image.topic(*id) {
                        self.sync_topic(now, topic);
                    }
                }
                Change::TopicDeleted(id) => {
                    self.drop_topic(now, *id);
                    deleted.extend(old.topic(*id).map(|topic| topic.name.clone()));
                }
                Change::NamedConfigChanged | Change::AclsChanged | Change::AuditHeadChanged => {}
                Change::QuotasChanged => self.quotas.replace(image.quotas().clone()),
                // Logins read the image directly.
                Change::UsersChanged | Change::MembersChanged => {}
                Change::Partition(_) | Change::Registration(_) => {}
                Change::BrokersChanged | Change::Everything => {
                    self.limit_compaction();
                    for topic in image.topics() {
                        self.sync_topic(now, topic);
                    }
                }
            }
        }
        self.groups.guest_mut().topics_deleted(&deleted);
        if let Some(guard) = &self.guard {
            guard.replace_image(image, changes);
            self.begin_weighing(now);
        }
    }

    fn limit_compaction(&mut self) {
        let rate = compaction_rate(&self.image, &self.config.broker);
        self.store.limit_compaction(rate);
    }

    fn is_served_here(&self, tp: TopicPartition) -> bool {
        let Some(topic) = self.image.topic(tp.topic) else {
            return false;
        };
        let at = usize::try_from(tp.partition.get()).unwrap_or(usize::MAX);
        let own = self.config.broker.broker;
        let is_led = topic
            .partitions
            .get(at)
            .is_some_and(|state| state.leader == Some(own));
        is_led && shard_of(tp.topic, tp.partition, self.config.shards) == self.config.shard
    }

    /// Creates missing logs and updates the rest. Idempotent.
    fn sync_topic(&mut self, now: Now, topic: &TopicState) {
        let policies = self.policies(topic);
        for (index, state) in (0_u32..).zip(&topic.partitions) {
            let tp = TopicPartition {
                topic: topic.id,
                partition: PartitionId::new(index),
            };
            if self.is_served_here(tp) {
                let log = self.sync_partition(now, tp, &policies);
                debug_assert_eq!(
                    self.directory.log_of(tp),
                    Some(log),
                    "a partition that is led here is served"
                );
                self.sync_epoch(now, log, state.leader_epoch);
                match topic.name.as_str() {
                    OFFSETS_TOPIC => self.groups.take_over(tp, log),
                    TRANSACTIONS_TOPIC => self.transactions.take_over(tp, log),
                    _ => {}
                }
            }
        }
    }

    fn sync_partition(&mut self, now: Now, tp: TopicPartition, policies: &Policies) -> LogId {
        debug_assert!(
            self.is_served_here(tp),
            "only the owner has a partition's log"
        );
        debug_assert!(
            !policies.is_mirrored || policies.log.durability == Durability::Disk,
            "a mirror acknowledges only records on disk"
        );
        if let Some(log) = self.directory.log_of(tp) {
            if let Some(partition) = self.directory.get_mut(log) {
                debug_assert_eq!(partition.tp, tp, "the index names this partition's log");
                partition.rules = policies.rules;
                partition.is_delete_policy = policies.is_delete_policy;
                partition.is_mirrored = policies.is_mirrored;
            }
            self.store.configure(log, policies.log.clone());
            return log;
        }
        let log = self.store.create_log(now, tp, policies.log.clone());
        // A recovered log was opened with whatever configuration it had.
        self.store.configure(log, policies.log.clone());
        let is_internal = self
            .image
            .topic(tp.topic)
            .is_some_and(|topic| topic.is_internal);
        let leader_epoch = LeaderEpoch::ZERO;
        let bounds = self.store.bounds(log);
        debug_assert!(
            bounds.is_some(),
            "a served partition has a log in the store"
        );
        let watermark = bounds.as_ref().map(Watermark::of).unwrap_or_default();
        self.store.commit(log, watermark.high());
        self.directory.insert(Partition {
            tp,
            log,
            rules: policies.rules,
            is_delete_policy: policies.is_delete_policy,
            is_internal,
            is_mirrored: policies.is_mirrored,
            leader_epoch,
            watermark,
            waiters: Waiters::default(),
            traffic: Traffic::default(),
        });
        self.meters.partitions.set_size(self.directory.len());
        self.store.start_epoch(now, log, leader_epoch);
        log
    }

    /// Starts the image's epoch; readers with an older one are fenced.
    fn sync_epoch(&mut self, now: Now, log: LogId, epoch: LeaderEpoch) {
        debug_assert!(
            self.directory.get(log).is_some(),
            "a partition exists before its epoch starts"
        );
        let Some(partition) = self.directory.get_mut(log) else {
            return;
        };
        if partition.leader_epoch < epoch {
            partition.leader_epoch = epoch;
            // A mirrored log takes its epochs from the batches that are placed.
            if !partition.is_mirrored {
                self.store.start_epoch(now, log, epoch);
            }
            self.wake_all_readers(log);
        }
    }

    fn policies(&self, topic: &TopicState) -> Policies {
        let broker = &self.config.broker;
        let settings = TopicSettings::from(topic, &self.image, broker);
        let time = match settings.timestamp_type {
            TimestampType::LogAppendTime => TimeRule::LogAppendTime,
            TimestampType::CreateTime => TimeRule::CreateTime {
                before_max_ms: clamped(settings.timestamp_before_max_ms),
                after_max_ms: clamped(settings.timestamp_after_max_ms),
            },
        };
        let rules = AppendRules {
            batch_bytes_max: settings.max_message_bytes,
            segment_bytes: settings.log.segment_bytes,
            time,
            keys: if settings.is_compacted {
                KeyRule::Required
            } else {
                KeyRule::Optional
            },
            depth: if broker.validate_compressed {
                Depth::All
            } else {
                Depth::Uncompressed
            },
            packing: settings.packing,
        };
        let mut log = settings.log;
        let mut is_delete_policy = settings.is_deleting;
        if topic.is_internal {
            // Coordinator topics never expire by age and are always disk-durable, regardless of
            // topic configs and defaults.
            is_delete_policy = false;
            log.durability = Durability::Disk;
            log.is_delete_policy = false;
            log.retention_ms = None;
            log.retention_bytes = None;
        }
        if topic.is_internal && topic.name == AUDIT_TOPIC {
            // Only the broker's own configuration shortens the audit log.
            log.is_delete_policy = true;
            log.retention_ms = broker.audit.retention_ms;
            log.compaction = None;
        }
        let is_mirrored = topic.mirror().is_some();
        if is_mirrored {
            // A promotion counts on durable records.
            log.durability = Durability::Disk;
        }
        Policies {
            rules,
            is_mirrored,
            is_delete_policy,
            log,
        }
    }

    fn drop_topic(&mut self, now: Now, id: TopicId) {
        debug_assert!(
            self.image.topic(id).is_none(),
            "the logs of a live topic are never deleted"
        );
        for log in self.directory.logs_of_topic(id) {
            self.drop_partition(now, log);
        }
        for log in self.directory.take_orphans_of_topic(id) {
            self.store.delete_log(now, log);
        }
        debug_assert!(
            self.directory.logs_of_topic(id).is_empty(),
            "no partition of a deleted topic is served"
        );
    }

    fn drop_partition(&mut self, now: Now, log: LogId) {
        let Some(mut partition) = self.directory.remove(log) else {
            return;
        };
        debug_assert!(
            !self.is_served_here(partition.tp),
            "a partition that is led here keeps its log"
        );
        self.meters.partitions.set_size(self.directory.len());
        self.groups.unload(partition.tp);
        self.transactions.unload(partition.tp);
        self.fail_waiters(now, &mut partition.waiters);
        self.store.delete_log(now, log);
    }

    fn fail_waiters(&mut self, now: Now, waiters: &mut Waiters) {
        let unknown = PartitionError::UnknownTopicOrPartition;
        while let Some(waiter) = waiters.pop_any_append() {
            match waiter.target {
                AppendTarget::Client { origin, .. } => {
                    let error = AppendError::Partition(unknown.clone());
                    self.reply(origin, PartitionReply::Appended(Err(error)));
                }
                AppendTarget::Marker { origin, .. } => {
                    let gone = Err(AppendError::Partition(unknown.clone()));
                    self.reply(origin, PartitionReply::TransactionEnded(gone));
                }
                AppendTarget::Internal(serial) => self.fail_internal_append(now, serial),
            }
        }
        while let Some((origin, waiter)) = waiters.pop_any_fetch() {
            if let Some(timer) = waiter.timer {
                let due = self.deadlines.cancel(timer);
                debug_assert!(
                    matches!(due, super::Due::Fetch(_, owner) if owner == origin),
                    "the timer is this fetch's"
                );
            }
            let error = unknown_topic(&waiter.fetch.topic);
            self.reply_fetched(origin, Err(ReadError::Partition(error)));
        }
        while let Some(waiter) = waiters.pop_lookup() {
            let error = unknown_topic(&waiter.query.topic);
            self.reply(
                waiter.origin,
                PartitionReply::Offset(Err(ReadError::Partition(error))),
            );
        }
        while let Some(origin) = waiters.pop_any_deletion() {
            self.reply_deletion_failed(origin, unknown.clone());
        }
        debug_assert!(waiters.is_empty(), "every waiter was answered");
    }

    fn reply_deletion_failed(&mut self, origin: Origin, error: PartitionError) {
        let error = DeleteRecordsError::Read(ReadError::Partition(error));
        self.reply(origin, PartitionReply::RecordsDeleted(Err(error)));
    }
}

/// The error for a consumer of a just deleted topic.
fn unknown_topic(key: &TopicKey) -> PartitionError {
    match key {
        TopicKey::Name(_) => PartitionError::UnknownTopicOrPartition,
        TopicKey::Id(_) => PartitionError::UnknownTopicId,
    }
}

/// A time span; a value beyond `i64` means unlimited.
fn clamped(millis: u64) -> i64 {
    i64::try_from(millis).unwrap_or(i64::MAX)
}
