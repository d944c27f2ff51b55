//! Offset lookups, ends of epochs, deletion of records.
//!
//! Owns: parking of lookups until the device answered, of deletions until they are durable.
//! Never: decides what the answer is; `partition::lookup` does.
//! Invariants: a deletion is answered only when it is durable on all in-sync replicas; searches by time take turns with everything else.
//! Source: docs/design/kafka.md#leader-epochs, docs/design/kafka.md#offset-lookup, docs/design/kafka.md#configs.

use api::error::{DeleteRecordsError, PartitionError, ReadError};
use api::metadata::TopicKey;
use api::partition::{ActiveProducer, DeleteRecords, EpochEnd, ListOffset};
use api::{Origin, PartitionReply};
use model::ids::PartitionId;
use model::offset::Offset;
use model::time::Now;
use storage::LogId;

use super::Shard;
use crate::partition::LookupWaiter;
use crate::partition::lookup::{self, LookupStep};

impl Shard {
    pub(super) fn list_offset(&mut self, now: Now, origin: Origin, query: ListOffset) {
        match self.locate_leased(now, &query.topic, query.partition) {
            Ok(log) if !lookup::is_search(query.query) || self.retries.may_search() => {
                self.advance_lookup(now, log, LookupWaiter { origin, query });
            }
            Ok(log) => {
                self.park_lookup(log, LookupWaiter { origin, query });
                self.queue_lookups(log);
            }
            Err(PartitionError::View) if let Some(topic) = self.offsets_behind(&query.topic) => {
                self.list_offset(now, origin, ListOffset { topic, ..query });
            }
            Err(error) => self.reply(origin, PartitionReply::Offset(Err(error.into()))),
        }
    }

    /// Queues the lookups of a log to be tried again.
    pub(super) fn queue_lookups(&mut self, log: LogId) {
        let partition = self.directory.get_mut(log);
        let lookups = partition.map_or(0, |one| one.waiters.queue_lookups());
        for _ in 0..lookups {
            self.retries.push_lookup(log);
        }
    }

    pub(super) fn retry_lookup(&mut self, now: Now, log: LogId) {
        let Some(partition) = self.directory.get_mut(log) else {
            return;
        };
        if let Some(waiter) = partition.waiters.pop_lookup() {
            self.advance_lookup(now, log, waiter);
        }
    }

    pub(super) fn epoch_end(&mut self, now: Now, origin: Origin, query: &EpochEnd) {
        let source = self.offsets_behind(&query.topic);
        let located = self
            .locate_leased(
                now,
                source.as_ref().unwrap_or(&query.topic),
                query.partition,
            )
            .and_then(|log| self.directory.get(log).ok_or(PartitionError::NotLeader));
        let result = match located {
            Ok(partition) => lookup::epoch_end(partition, &self.store, query),
            Err(error) => Err(error.into()),
        };
        self.reply(origin, PartitionReply::EpochEnd(result));
    }

    pub(super) fn producers(
        &mut self,
        origin: Origin,
        (topic, partition): &(TopicKey, PartitionId),
    ) {
        let located = self.locate(topic, *partition);
        let result = located.map(|log| {
            let producers = self.store.producers(log);
            let shown = producers.map(|(id, state)| ActiveProducer {
                id,
                epoch: state.epoch,
                last_sequence: state.batches().last().map(|batch| batch.last_sequence),
                last_used_ms: state.last_used_ms,
                transaction: state.transaction,
                coordinator_epoch: state.coordinator_epoch,
            });
            shown.collect()
        });
        // Tools that look for hanging transactions ask every topic.
        let result = match result {
            Err(PartitionError::View) => Ok(Vec::new()),
            result => result,
        };
        self.reply(origin, PartitionReply::Producers(result));
    }

    pub(super) fn delete_records(
        &mut self,
        now: Now,
        origin: Origin,
        wanted: &DeleteRecords,
        deleter: lookup::Deleter,
    ) {
        let result = self.start_deletion(now, origin, wanted, deleter);
        if let Some(result) = result.transpose() {
            self.reply(origin, PartitionReply::RecordsDeleted(result));
        }
    }

    /// Tells followers, deletions and readers of a durable log start.
    pub(super) fn handle_log_start_moved(&mut self, now: Now, log: LogId) {
        self.schedule_ack(log);
        self.send_marks(log);
        self.advance_leader(now, log);
        self.answer_deletions(log);
        self.wake_all_readers(log);
        self.wake_keys(log);
    }

    /// Answers the deletions that no change of leader can undo.
    pub(super) fn answer_deletions(&mut self, log: LogId) -> Option<()> {
        let own = self.store.bounds(log)?.log_start;
        let replicated = self.directory.replicated(log);
        let start = replicated.map_or(own, |one| one.leader.agreed(own, |marks| marks.start));
        let is_short = replicated.is_some_and(|one| !one.pace.has_enough_replicas(&one.leader));
        debug_assert!(start <= own, "the leader has deleted them too");
        while let Some(origin) = self.directory.get_mut(log)?.waiters.pop_deletion(start) {
            self.reply(origin, PartitionReply::RecordsDeleted(Ok(start)));
        }
        while is_short && let Some(origin) = self.directory.get_mut(log)?.waiters.pop_any_deletion()
        {
            let error = DeleteRecordsError::Read(PartitionError::Busy.into());
            self.reply(origin, PartitionReply::RecordsDeleted(Err(error)));
        }
        Some(())
    }

    fn advance_lookup(&mut self, now: Now, log: LogId, waiter: LookupWaiter) {
        debug_assert!(
            self.directory.get(log).is_some(),
            "a lookup without a partition would get no answer"
        );
        let Some(partition) = self.directory.get_mut(log) else {
            return;
        };
        debug_assert_eq!(
            waiter.query.partition, partition.tp.partition,
            "a lookup reads its own partition"
        );
        let result = lookup::try_lookup(partition, &mut self.store, now, &waiter.query);
        match result {
            LookupStep::Done(result) => self.reply(waiter.origin, PartitionReply::Offset(result)),
            LookupStep::Wait => self.park_lookup(log, waiter),
            LookupStep::Again => {
                self.park_lookup(log, waiter);
                self.queue_lookups(log);
            }
        }
    }

    fn park_lookup(&mut self, log: LogId, waiter: LookupWaiter) {
        debug_assert_eq!(
            self.phase,
            super::Phase::Running,
            "a stopping shard would not answer a parked lookup"
        );
        debug_assert!(
            lookup::is_search(waiter.query.query),
            "only timestamp searches wait"
        );
        match self.directory.get_mut(log) {
            Some(partition) if partition.waiters.has_room_for_lookup() => {
                partition.waiters.park_lookup(waiter);
            }
            Some(_) | None => {
                let busy = ReadError::Partition(PartitionError::Busy);
                self.reply(waiter.origin, PartitionReply::Offset(Err(busy)));
            }
        }
    }

    /// The new log start if nothing needs to be written for it.
    fn start_deletion(
        &mut self,
        now: Now,
        origin: Origin,
        wanted: &DeleteRecords,
        deleter: lookup::Deleter,
    ) -> Result<Option<Offset>, DeleteRecordsError> {
        let log = self
            .locate_leased(now, &wanted.topic, wanted.partition)
            .map_err(ReadError::from)?;
        let gone = || DeleteRecordsError::Read(PartitionError::NotLeader.into());
        let partition = self.directory.get_mut(log).ok_or_else(gone)?;
        if partition.is_internal {
            return Err(DeleteRecordsError::InternalTopic);
        }
        let (before, bounds) =
            lookup::deletion_target(partition, &self.store, wanted.before, deleter)?;
        if before > bounds.log_start {
            self.delays.check_deletion(log, before)?;
        }
        if before <= bounds.log_start
            && !partition.waiters.has_deletion()
            && partition.replicated.is_none()
        {
            return Ok(Some(bounds.log_start));
        }
        let replicated = partition.replicated.as_ref();
        let is_short = replicated.is_some_and(|one| !one.pace.has_enough_replicas(&one.leader));
        if is_short || !partition.waiters.has_room_for_deletion() {
            return Err(DeleteRecordsError::Read(PartitionError::Busy.into()));
        }
        assert!(
            before <= bounds.high_watermark,
            "only visible records are deleted"
        );
        debug_assert!(
            partition.is_delete_policy || deleter == lookup::Deleter::Mirror,
            "clients delete records only under the delete policy"
        );
        partition.waiters.park_deletion(origin, before);
        if before > bounds.log_start {
            self.store.delete_records(now, log, before);
        }
        self.advance_leader(now, log);
        Ok(None)
    }
}
