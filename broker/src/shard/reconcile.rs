//! Making the store agree with the metadata image.
//!
//! Owns: which logs exist, and their configuration; the reconciliation of a recovered
//! store.
//! Never: deletes a log unless the image says that its topic was deleted, or that the replica has moved (docs/design/metadata.md#state-machine).
//! Invariants: after a delta every replica of this shard has a log with the image's settings.
//! Source: docs/design/metadata.md#state-machine, docs/design/recovery.md#verdicts; docs/design/kafka.md#leader-epochs.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::audit::AUDIT_TOPIC;
use api::error::PartitionError;
use model::batch::{Compression, KeyRule};
use model::ids::{PartitionId, TopicId, TopicPartition};
use model::time::Now;
use storage::{Durability, LogConfig, LogId};

use super::Shard;
use super::directory::whole;
use crate::delay;
use crate::metadata::settings::compaction_rate;
use crate::metadata::{
    Change, Image, PartitionState, TimestampType, TopicSettings, TopicState, shard_of,
};
use crate::partition::{AppendRules, Depth, TimeRule};

/// The partition settings derived from a topic's configs.
#[derive(Clone, Debug)]
pub(super) struct Policies {
    pub(super) rules: AppendRules,
    pub(super) is_delete_policy: bool,
    pub(super) is_internal: bool,
    pub(super) is_mirrored: bool,
    pub(super) delays: Option<delay::Policy>,
    pub(super) has_key_index: bool,
    /// `None` if the topic has never had a window.
    pub(super) dedup_window_ms: Option<i64>,
    pub(super) log: LogConfig,
}

impl Shard {
    /// Matches a recovered store against the image.
    pub(super) fn reconcile(&mut self, now: Now) {
        debug_assert_eq!(
            self.directory.len(),
            0,
            "the store is reconciled before it serves"
        );
        self.adopt_lone_registration();
        self.sync_store(now);
    }

    /// Applies the image's changes to the store.
    pub(super) fn apply_changes(&mut self, now: Now, image: Arc<Image>, changes: &[Change]) {
        debug_assert_eq!(
            self.phase,
            super::Phase::Running,
            "a stopping shard creates no log"
        );
        let was_registered = self.is_registered();
        let old = std::mem::replace(&mut self.image, Arc::clone(&image));
        if was_registered {
            self.adopt_lone_registration();
        }
        let (mut deleted, mut partitions) = (BTreeSet::new(), Vec::new());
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
                    deleted.extend(old.view(*id).map(|view| view.name.clone()));
                }
                Change::LevelRaised
                | Change::NamedConfigChanged
                | Change::AclsChanged
                | Change::AuditHeadChanged => {}
                Change::QuotasChanged => self.quotas.replace(image.quotas().clone()),
                // Logins and links read the image directly.
                Change::UsersChanged | Change::MembersChanged | Change::Registration(_) => {}
                Change::Partition(tp) => partitions.push(*tp),
                Change::BrokersChanged => self.sync_topics(now),
                Change::Everything => {
                    let gone = old.topics().filter(|topic| image.topic(topic.id).is_none());
                    deleted.extend(gone.map(|topic| topic.name.clone()));
                    let gone = old.views().filter(|view| image.view(view.id).is_none());
                    deleted.extend(gone.map(|view| view.name.clone()));
                    self.quotas.replace(image.quotas().clone());
                    self.sync_store(now);
                }
            }
        }
        self.sync_partitions(now, &partitions);
        self.note_departures(now, &old);
        if was_registered != self.is_registered() {
            self.sync_topics(now);
        }
        if changes
            .iter()
            .any(|change| matches!(change, Change::Registration(_)))
        {
            self.retry_subscriptions(now, None);
        }
        self.groups.guest_mut().topics_deleted(&deleted);
        self.stir_all_queues();
        self.review_views(now, changes);
        if let Some(guard) = &self.guard {
            guard.replace_image(image, changes);
            self.begin_weighing(now);
        }
    }

    /// A broker outside a cluster registers before its cores start, so the registration is this process's.
    fn adopt_lone_registration(&mut self) {
        if let Some(own) = self.image.broker(self.config.broker.broker)
            && own.profile.is_none()
        {
            self.peers.epoch = Some(own.registered_at);
        }
    }

    /// Looks at every log and every topic.
    fn sync_store(&mut self, now: Now) {
        for (log, tp) in self.store.logs() {
            if self.image.is_deleted(tp.topic) {
                self.drop_topic(now, tp.topic);
                self.store.delete_log(now, log);
            } else if !self
                .image
                .partition(tp)
                .is_some_and(|record| self.is_assigned(tp, record))
            {
                self.make_orphan(now, tp, log);
            }
        }
        self.sync_topics(now);
        debug_assert!(
            self.directory
                .orphans()
                .all(|tp| self.replica_log(tp).is_none()),
            "a replica is no orphan"
        );
    }

    pub(super) fn sync_topics(&mut self, now: Now) {
        let image = Arc::clone(&self.image);
        self.store
            .limit_compaction(compaction_rate(&image, &self.config.broker));
        self.configure_healing(now);
        for topic in image.topics_and_sides() {
            self.sync_topic(now, topic);
        }
    }

    fn sync_topic(&mut self, now: Now, topic: &TopicState) {
        let policies = self.policies(topic);
        for (index, record) in (0_u32..).zip(&topic.partitions) {
            let tp = TopicPartition {
                topic: topic.id,
                partition: PartitionId::new(index),
            };
            self.sync_partition(now, tp, record, &policies);
        }
        self.adopt_priorities(now, topic);
    }

    pub(super) fn sync_partitions(&mut self, now: Now, partitions: &[TopicPartition]) {
        let image = Arc::clone(&self.image);
        for run in partitions.chunk_by(|a, b| a.topic == b.topic) {
            let Some(topic) = image.topic(run[0].topic) else {
                continue;
            };
            let policies = self.policies(topic);
            for (tp, record) in run
                .iter()
                .filter_map(|tp| Some((*tp, image.partition(*tp)?)))
            {
                self.sync_partition(now, tp, record, &policies);
            }
        }
    }

    fn is_assigned(&self, tp: TopicPartition, record: &PartitionState) -> bool {
        record.replicas.contains(&self.config.broker.broker)
            && shard_of(tp.topic, tp.partition, self.config.shards) == self.config.shard
    }

    /// Creates or configures a replica's log, and gives it its role. Idempotent.
    fn sync_partition(
        &mut self,
        now: Now,
        tp: TopicPartition,
        record: &PartitionState,
        policies: &Policies,
    ) {
        debug_assert!(
            !policies.is_mirrored || policies.log.durability == Durability::Disk,
            "a mirror acknowledges only records on disk"
        );
        if self.is_assigned(tp, record) {
            let log = self.store.create_log(now, tp, policies.log.clone());
            self.directory.remove_orphan(tp);
            self.sync_role(now, (tp, log), record, policies);
            debug_assert_eq!(self.replica_log(tp), Some(log), "every replica has a role");
        } else if let Some(log) = self.store.log_of(tp) {
            self.make_orphan(now, tp, log);
            if self.has_moved_away(record) {
                self.directory.remove_orphan(tp);
                self.store.delete_log(now, log);
            }
        }
    }

    /// Only an image with this process is certain to be newer than everything that the disk has seen.
    fn has_moved_away(&self, record: &PartitionState) -> bool {
        !record.replicas.contains(&self.config.broker.broker)
            && self.is_registered()
            && self.image.is_clustered()
    }

    fn make_orphan(&mut self, now: Now, tp: TopicPartition, log: LogId) {
        debug_assert!(
            self.store.log_of(tp) == Some(log),
            "an orphan keeps its log"
        );
        self.end_leadership(now, log, &self.not_leader(tp));
        self.remove_standby(log);
        self.directory.insert_orphan(tp, log);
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
        let dedup_window_ms = topic.dedup_window_ms().filter(|_| !topic.is_internal);
        let rules = AppendRules {
            batch_bytes_max: settings.max_message_bytes,
            segment_bytes: settings.log.segment_bytes,
            time,
            keys: if settings.is_compacted {
                KeyRule::Required
            } else {
                KeyRule::Optional
            },
            depth: if broker.validate_compressed
                || settings.acts_on_headers
                || topic.has_key_index()
                || topic.priority_levels() > 1
                || dedup_window_ms > Some(0)
            {
                Depth::All
            } else {
                Depth::Uncompressed
            },
            packing: settings.packing,
            schemas: api::schema::Rule::of(|key| topic.configs.get(key).map(String::as_str)),
        };
        let delays = delay_policy(topic, &settings);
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
        log.is_start_offered = self.image.side_topic(topic.id).is_some() || delays.is_some();
        let is_mirrored = topic.mirror().is_some();
        if is_mirrored {
            // A promotion counts on durable records.
            log.durability = Durability::Disk;
        }
        Policies {
            rules,
            is_internal: topic.is_internal,
            is_mirrored,
            is_delete_policy,
            delays,
            has_key_index: topic.has_key_index(),
            dedup_window_ms,
            log,
        }
    }

    fn drop_topic(&mut self, now: Now, id: TopicId) {
        debug_assert!(
            self.image.topic(id).is_none(),
            "the logs of a live topic are never deleted"
        );
        let mut logs = self.directory.logs_of_topic(id);
        logs.extend(
            self.peers
                .standby_logs
                .range(whole(id))
                .map(|(_, log)| *log),
        );
        logs.extend(self.directory.take_orphans_of_topic(id));
        for log in logs {
            self.end_leadership(now, log, &PartitionError::UnknownTopicOrPartition);
            self.remove_standby(log);
            self.store.delete_log(now, log);
        }
        debug_assert!(
            self.directory.logs_of_topic(id).is_empty(),
            "no partition of a deleted topic is served"
        );
    }
}

/// `None` if no record has ever been allowed to wait in the topic.
fn delay_policy(topic: &TopicState, settings: &TopicSettings) -> Option<delay::Policy> {
    (topic.has_acted_on_headers() && !topic.is_internal).then(|| delay::Policy {
        is_enabled: settings.acts_on_headers,
        delay_max_ms: clamped(settings.delay_max_ms),
        batch_bytes_max: settings.max_message_bytes as usize,
        compression: settings.packing.map_or(Compression::None, |one| one.codec),
        is_log_append_time: settings.timestamp_type == TimestampType::LogAppendTime,
    })
}

/// A time span; a value beyond `i64` means unlimited.
fn clamped(millis: u64) -> i64 {
    i64::try_from(millis).unwrap_or(i64::MAX)
}
