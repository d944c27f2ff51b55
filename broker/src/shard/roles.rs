//! The role of each replica on a shard.
//!
//! Owns: the beginning and the end of a leadership.
//! Never: leads or follows before this process is registered.
//! Invariants: a leadership ends within one input; it begins only when every earlier write of the log is durable.
//! Source: docs/design/replication.md#roles.

use std::ops::Bound;

use api::PartitionReply;
use api::error::{AppendError, DeleteRecordsError, PartitionError, ReadError};
use api::metadata::TopicKey;
use api::survey::Traffic;
use model::ids::TopicPartition;
use model::offset::LeaderEpoch;
use model::time::Now;
use storage::{Durability, LogConfig, LogId, Store};

use super::reconcile::Policies;
use super::{Due, Phase, Shard};
use crate::metadata::PartitionState;
use crate::partition::hidden::HiddenRun;
use crate::partition::replicated::Replicated;
use crate::partition::{AppendTarget, Partition, Waiters, Watermark};
use crate::peer::leader::Leader;
use crate::peer::lineage::{Lineage, Stored};
use crate::peer::{ReplicaView, Role};

impl Shard {
    /// The logs of this shard.
    #[must_use]
    pub const fn store(&self) -> &Store {
        &self.store
    }

    /// The state of this shard's replica of a partition.
    #[must_use]
    pub fn replica(&self, tp: TopicPartition) -> Option<ReplicaView> {
        let log = self.replica_log(tp)?;
        let (role, leader_epoch) = match self.peers.standby.get(&log) {
            Some(one) if one.follower.is_diverged() => (Role::Diverged, one.follower.epoch()),
            Some(one) if one.source.is_some() => (Role::Follower, one.follower.epoch()),
            Some(one) => (Role::Offline, one.follower.epoch()),
            None => (Role::Leader, self.directory.get(log)?.leader_epoch),
        };
        Some(ReplicaView {
            log,
            role,
            leader_epoch,
            high_watermark: self.store.committed_upto(log)?,
            bounds: self.store.bounds(log)?,
        })
    }

    /// The state of every replica of this shard.
    #[must_use]
    pub fn replicas(&self) -> Vec<(TopicPartition, ReplicaView)> {
        let logs = self.store.logs().into_iter();
        logs.filter_map(|(_, tp)| Some((tp, self.replica(tp)?)))
            .collect()
    }

    /// The log of a replica in any role.
    pub(super) fn replica_log(&self, tp: TopicPartition) -> Option<LogId> {
        let standby = || self.peers.standby_logs.get(&tp).copied();
        self.directory.log_of(tp).or_else(standby)
    }

    /// A page of the replicas in any role after this one, in order.
    pub(super) fn replicas_after(
        &self,
        after: Option<TopicPartition>,
        count: usize,
    ) -> Vec<(TopicPartition, LogId)> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let standby = self.peers.standby_logs.range((from, Bound::Unbounded));
        let standby = standby.take(count).map(|(tp, log)| (*tp, *log));
        let mut page: Vec<_> = self.directory.after(after, count).chain(standby).collect();
        page.sort_unstable();
        page.truncate(count);
        debug_assert!(
            page.is_sorted_by(|a, b| a.0 < b.0),
            "a replica has one role"
        );
        page
    }

    /// Whether the image speaks of this process. Roles in any other image belong to an earlier or later one.
    pub(super) fn is_registered(&self) -> bool {
        let own = self.image.broker(self.config.broker.broker);
        own.is_some_and(|own| Some(own.registered_at) == self.peers.epoch)
    }

    /// Gives a replica the role that its record names. Idempotent.
    pub(super) fn sync_role(
        &mut self,
        now: Now,
        (tp, log): (TopicPartition, LogId),
        record: &PartitionState,
        policies: &Policies,
    ) {
        debug_assert!(
            self.image.partition(tp) == Some(record),
            "a role follows the newest record"
        );
        let is_elected = self.is_registered() && record.leader == Some(self.config.broker.broker);
        // A move can leave a follower as the only replica.
        let has_copies = !record.is_unreplicated() || self.store.is_replicated(log);
        if has_copies {
            self.activate_peers(now);
        }
        if let Some(partition) = self.directory.get(log) {
            let is_sole = record.is_unreplicated() && partition.replicated.is_none();
            // In any other case, another replica may have led between two epochs.
            if is_elected && (is_sole || partition.leader_epoch == record.leader_epoch) {
                return self.keep_leading(now, log, record, policies);
            }
            self.end_leadership(now, log, &self.not_leader(tp));
        }
        if is_elected && self.awaits_predecessor(now, log) {
            return self.expect_to_lead(now, log);
        }
        if is_elected && (!has_copies || self.is_written(log)) {
            return self.begin_leadership(now, (tp, log), record, policies);
        }
        if !record.is_unreplicated() {
            self.store.set_role(log, storage::Role::Follower);
        }
        let source = self
            .leader_core(tp)
            .filter(|_| self.is_registered() && !is_elected);
        self.stand_by((tp, log), record, source);
        if is_elected {
            // A memory topic would otherwise wait for its flush interval.
            let durability = Durability::Disk;
            self.store.configure(
                log,
                LogConfig {
                    durability,
                    ..policies.log.clone()
                },
            );
            self.peers.elected.insert(log);
            self.expect_to_lead(now, log);
        }
    }

    /// The start of an epoch must not become durable before the records below it.
    fn is_written(&self, log: LogId) -> bool {
        !self.store.is_cutting(log)
            && self
                .store
                .bounds(log)
                .is_some_and(|log| log.flushed_upto == log.log_end)
    }

    /// Begins the leaderships that waited for their writes.
    pub(super) fn start_elected(&mut self, now: Now) {
        let ready = self
            .peers
            .elected
            .iter()
            .filter(|log| self.is_written(**log));
        for log in ready.copied().collect::<Vec<_>>() {
            self.peers.elected.remove(&log);
            if let Some(standby) = self.peers.standby.get(&log) {
                debug_assert!(
                    standby.source.is_none(),
                    "an elected replica follows no leader"
                );
                self.sync_partitions(now, &[standby.tp]);
            }
        }
    }

    fn begin_leadership(
        &mut self,
        now: Now,
        (tp, log): (TopicPartition, LogId),
        record: &PartitionState,
        policies: &Policies,
    ) {
        assert!(
            self.is_registered(),
            "an earlier process's leadership is not resumed"
        );
        debug_assert!(
            self.phase == Phase::Running,
            "a stopping store starts no epoch"
        );
        self.remove_standby(log);
        let Some(bounds) = self.store.bounds(log) else {
            model::invariant!("a replica has a log in the store");
        };
        let mut watermark = Watermark::default();
        let epoch_start = if record.is_unreplicated() {
            self.store.set_role(log, storage::Role::Sole);
            self.store.start_epoch(now, log, LeaderEpoch::ZERO);
            watermark.advance(&bounds);
            watermark.high()
        } else {
            debug_assert!(
                self.store.last_epoch(log) <= Some(record.leader_epoch),
                "no record is newer than its leader"
            );
            self.store.set_role(log, storage::Role::Leader);
            self.store.clear_health(log);
            watermark.raise(Stored(&self.store, log).floor());
            bounds.log_end
        };
        self.store.commit(log, watermark.high());
        if self.peers.is_active {
            self.peers.inherited.take_over(now, &self.store, log);
        }
        if !policies.is_mirrored {
            self.store.start_epoch(now, log, record.leader_epoch);
        }
        self.directory.insert(Partition {
            tp,
            log,
            rules: policies.rules,
            is_delete_policy: policies.is_delete_policy,
            is_internal: policies.is_internal,
            is_mirrored: policies.is_mirrored,
            is_closed: true,
            hidden: policies.delays.map(|_| HiddenRun::default()),
            leader_epoch: record.leader_epoch,
            epoch_start,
            watermark,
            replicated: None,
            waiters: Waiters::default(),
            traffic: Traffic::default(),
        });
        self.meters.partitions.set_size(self.directory.len());
        self.sync_delays(log, policies);
        self.sync_keys(log, policies);
        self.apply_record(log, record);
        self.sync_duplicates(now, log, policies);
        self.leadership_began(now, tp, log);
        if watermark.high() >= epoch_start {
            self.leadership_committed(now, tp, log);
        }
        self.retry_subscriptions(now, Some(tp));
        self.advance_leader(now, log);
        self.release_held(now, log);
    }

    fn keep_leading(&mut self, now: Now, log: LogId, record: &PartitionState, policies: &Policies) {
        debug_assert!(
            self.peers.standby.get(&log).is_none(),
            "a replica has one role"
        );
        let Some(partition) = self.directory.get_mut(log) else {
            return;
        };
        let tp = partition.tp;
        partition.rules = policies.rules;
        partition.is_delete_policy = policies.is_delete_policy;
        partition.is_mirrored = policies.is_mirrored;
        if partition.leader_epoch < record.leader_epoch {
            debug_assert!(
                partition.replicated.is_none(),
                "only a sole replica leads across epochs"
            );
            partition.leader_epoch = record.leader_epoch;
            // A mirrored log takes its epochs from the batches that are placed.
            if !partition.is_mirrored {
                self.store.start_epoch(now, log, record.leader_epoch);
            }
            self.wake_all_readers(log);
        }
        self.sync_delays(log, policies);
        self.sync_keys(log, policies);
        self.apply_record(log, record);
        self.sync_duplicates(now, log, policies);
        self.retry_subscriptions(now, Some(tp));
        self.advance_leader(now, log);
    }

    /// Passes the record to the leader's machine, which a sole replica gets with its first follower.
    fn apply_record(&mut self, log: LogId, record: &PartitionState) {
        debug_assert!(!self.store.is_cutting(log), "a leader never truncates");
        let Some(partition) = self.directory.get_mut(log) else {
            return;
        };
        match &mut partition.replicated {
            Some(replicated) => replicated.leader.apply(record),
            None if record.is_unreplicated() => {}
            None => {
                self.store.set_role(log, storage::Role::Leader);
                let leader =
                    Leader::new(self.config.broker.broker, record, &Stored(&self.store, log));
                debug_assert_eq!(
                    leader.high(),
                    partition.watermark.high(),
                    "there is one watermark"
                );
                partition.replicated = Some(Replicated::new(leader));
            }
        }
    }

    /// Refuses new requests, answers the waiting ones with this error, and ends the streams.
    pub(super) fn end_leadership(&mut self, now: Now, log: LogId, error: &PartitionError) {
        let Some(mut partition) = self.directory.remove(log) else {
            return;
        };
        self.meters.partitions.set_size(self.directory.len());
        self.leadership_ended(now, partition.tp);
        self.end_delays(log, error);
        self.end_keys(log, &error.clone().into());
        self.end_views(log, error);
        self.end_duplicates(now, log, error);
        self.fail_waiters(now, &mut partition.waiters, error);
        if let Some(mut replicated) = partition.replicated {
            self.relieve(now, (partition.tp, log), &replicated);
            for origin in replicated.take_producers() {
                self.reply(origin, PartitionReply::Appended(Err(error.clone().into())));
            }
            for stream in replicated.streams {
                self.release_stream(stream);
            }
        }
    }

    fn fail_waiters(&mut self, now: Now, waiters: &mut Waiters, error: &PartitionError) {
        while let Some(waiter) = waiters.pop_any_append() {
            let error = AppendError::Partition(error.clone());
            match waiter.target {
                AppendTarget::Client { origin, .. } => {
                    self.reply(origin, PartitionReply::Appended(Err(error)));
                }
                AppendTarget::Marker { origin, .. } => {
                    self.reply(origin, PartitionReply::TransactionEnded(Err(error)));
                }
                AppendTarget::Internal(serial) => self.fail_internal_append(now, serial),
            }
        }
        while let Some((origin, waiter)) = waiters.pop_any_fetch() {
            if let Some(timer) = waiter.timer {
                let due = self.deadlines.cancel(timer);
                debug_assert!(
                    matches!(due, Due::Fetch(_, owner) if owner == origin),
                    "the timer is this fetch's"
                );
            }
            self.reply_fetched(origin, Err(read_error(error, &waiter.fetch.topic)));
        }
        while let Some(waiter) = waiters.pop_lookup() {
            let error = read_error(error, &waiter.query.topic);
            self.reply(waiter.origin, PartitionReply::Offset(Err(error)));
        }
        while let Some(origin) = waiters.pop_any_deletion() {
            let error = DeleteRecordsError::Read(error.clone().into());
            self.reply(origin, PartitionReply::RecordsDeleted(Err(error)));
        }
        debug_assert!(waiters.is_empty(), "every waiter was answered");
    }
}

/// The error for a consumer, which may have named a deleted topic by its id.
pub(super) fn read_error(error: &PartitionError, key: &TopicKey) -> ReadError {
    ReadError::Partition(match (error, key) {
        (PartitionError::UnknownTopicOrPartition, TopicKey::Id(_)) => {
            PartitionError::UnknownTopicId
        }
        _ => error.clone(),
    })
}
