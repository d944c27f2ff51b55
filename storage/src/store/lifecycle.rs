//! Creating, configuring and deleting logs.
//!
//! Owns: the commands that change a log other than by an append, and their manifest records.
//! Never: gives an id out twice (I13).
//! Invariants: the state changes in the same call that queues its record, so a checkpoint is correct at any moment.
//! Source: docs/design/storage.md#layout, docs/design/storage.md#invariants.

use model::ids::TopicPartition;
use model::offset::{LeaderEpoch, Offset};
use model::time::Now;

use super::Store;
use crate::format::layout::snapshot_path;
use crate::format::manifest::Record;
use crate::ids::LogId;
use crate::log::LogConfig;
use crate::log::state::Log;
use crate::manifest::Then;
use crate::schedule::StoreEvent;

impl Store {
    /// Creates an empty log. If the partition already has one, applies the configuration and returns that log.
    pub fn create_log(&mut self, now: Now, tp: TopicPartition, config: LogConfig) -> LogId {
        if let Some(id) = self.shared.logs.by_partition().get(&tp).copied() {
            self.configure(id, config);
            return id;
        }
        let id = self.shared.logs.next_id();
        let mut log = Box::new(Log::new(id, tp, config));
        log.unflushed_since = now.instant;
        log.hold_writes(self.shared.manifest.push(Record::LogCreate { log: id, tp }));
        self.shared.logs.insert(log);
        id
    }

    /// Changes the configuration of a log, unless it was deleted. A new durability applies to later appends.
    pub fn configure(&mut self, id: LogId, config: LogConfig) {
        if let Some(log) = self.shared.logs.get_mut(&id)
            && log.config != config
        {
            let was = std::mem::replace(&mut log.config, config).durability;
            if log.replica.is_some() && was != log.config.durability {
                self.announce(id);
            }
            let log = self.shared.logs.live_mut(id);
            if log.raise_stored() {
                self.shared.schedule.emit_advanced(log);
            }
            self.shared.schedule.mark_dirty(log);
        }
    }

    /// Raises the high watermark. Nothing above it is deleted, and later journal groups record it. A log that is being cut
    /// ignores the call.
    ///
    /// # Panics
    /// If `upto` is above the stored end.
    pub fn commit(&mut self, id: LogId, upto: Offset) {
        let Some(log) = self.shared.logs.get_mut(&id) else {
            // The caller may hold the id of a deleted log.
            return;
        };
        if log.replica.is_some() {
            if log.is_cutting() {
                return;
            }
            log.producers.keep_undo_from(upto.min(log.flushed_upto));
        }
        assert!(upto <= log.stored_upto, "only what is stored is shown");
        log.committed_upto = log.committed_upto.max(upto);
        let visible = log.committed_upto;
        log.producers.transactions_mut().reveal_markers(visible);
    }

    /// Starts a leader epoch at the log end. The epoch is durable before any of its appends is acknowledged. An epoch that
    /// is not newer than the current one is ignored.
    ///
    /// # Panics
    /// If the log is being cut.
    pub fn start_epoch(&mut self, _now: Now, id: LogId, epoch: LeaderEpoch) {
        let Some(log) = self.shared.logs.get_mut(&id) else {
            // The caller may hold the id of a deleted log.
            return;
        };
        assert!(!log.is_cutting(), "a leader never truncates");
        self.shared.manifest.start_epoch(log, epoch);
    }

    /// Forgets the aborted transactions of a log. Readers of committed records then see their records.
    pub fn forget_aborted(&mut self, id: LogId) {
        if let Some(log) = self.shared.logs.get_mut(&id) {
            log.producers.transactions_mut().trim(Offset::MAX);
        }
    }

    /// Moves the log start to `before`, but not past the high watermark. [`StoreEvent::LogStartMoved`] reports that it is durable.
    pub fn delete_records(&mut self, _now: Now, id: LogId, before: Offset) {
        let Some(log) = self.shared.logs.get(&id) else {
            // The caller may hold the id of a deleted log.
            return;
        };
        let before = before.min(log.committed_upto);
        if log.is_cutting() {
            return;
        }
        if before <= log.log_start {
            self.shared
                .schedule
                .emit_event(StoreEvent::LogStartMoved(id));
        } else {
            self.segments.raise_log_start(&mut self.shared, id, before);
        }
    }

    /// Deletes below `start` as retention does: unlike [`Self::delete_records`], it keeps what the log itself still needs.
    pub fn retain_from(&mut self, id: LogId, start: Offset) {
        let log = self.shared.logs.get(&id);
        if !self.shared.is_stopping
            && log.is_some_and(|log| !log.is_cutting() && !log.is_follower())
        {
            self.segments.retain_from(&mut self.shared, id, start);
        }
    }

    /// The highest log start that was requested. It takes effect when it is durable.
    #[must_use]
    pub fn requested_start(&self, id: LogId) -> Option<Offset> {
        let log = self.shared.logs.get(&id)?;
        Some(log.log_start_wanted.max(log.log_start_waiting))
    }

    /// Deletes a log, if it exists. Reads and appends fail at once; the files go when the manifest record is durable (I6).
    pub fn delete_log(&mut self, _now: Now, id: LogId) {
        let shared = &mut self.shared;
        if shared.logs.get(&id).is_none() {
            return;
        }
        self.journal.unpin_files(shared, id, Offset::MAX);
        self.journal.release_carried(id, Offset::MAX);
        let mut log = shared.logs.remove(id);
        let (partition, unflushed) = (log.partition, log.unflushed_bytes);
        shared.schedule.release_bytes(&mut log, unflushed);
        shared.cache.remove_range(id, Offset::ZERO, Offset::MAX);
        let mut paths = Vec::new();
        for segment in log.segments {
            paths.extend(
                self.segments
                    .release_segment(&mut shared.outbox, partition, segment),
            );
        }
        paths.extend(
            log.snapshots
                .iter()
                .map(|upto| snapshot_path(partition, *upto)),
        );
        shared
            .manifest
            .push_then(Record::LogDrop(id), Then::Remove(paths));
        self.journal.retire_old_files(&mut shared.manifest);
        self.journal.retire_files(shared);
    }
}
