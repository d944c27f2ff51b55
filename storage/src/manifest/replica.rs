//! Keeping the manifest in step with the floor, the health and the epochs of a log.
//!
//! Owns: the moments at which these records are queued.
//! Never: queues a record for a log that has always been sole, except the start of an epoch.
//! Invariants: the log changes in the same call that queues the record, so a checkpoint is correct at any moment.
//! Source: docs/format.md#replicas.

use model::offset::LeaderEpoch;

use super::Manifest;
use crate::format::manifest::Record;
use crate::log::state::Log;

impl Manifest {
    /// Queues the floor and the health of a log. Returns the number of the record.
    pub(crate) fn push_replica(&mut self, log: &mut Log) -> u64 {
        let state = log.replica_state().unwrap_or_default();
        debug_assert!(
            state.floor <= log.log_end,
            "only a loss leaves a log below its floor"
        );
        if let Some(replica) = &mut log.replica {
            replica.recorded = state;
        }
        self.push(Record::Replica(log.id, state))
    }

    /// Queues the state of a replicated log if it has changed. Large appends and idle logs put no floor into the journal.
    pub(crate) fn update_replica(&mut self, log: &mut Log) {
        if log.replica_state() != log.replica.as_ref().map(|replica| replica.recorded) {
            self.push_replica(log);
        }
    }

    /// Starts an epoch at the log end, unless it is not newer than the current one.
    pub(crate) fn start_epoch(&mut self, log: &mut Log, epoch: LeaderEpoch) {
        if log.epochs.newest().is_some_and(|newest| epoch <= newest) {
            return;
        }
        log.epoch = epoch;
        log.epochs.start(epoch, log.log_end);
        log.gate = self.push(Record::EpochStart {
            log: log.id,
            epoch,
            start: log.log_end,
        });
        debug_assert!(
            log.gate > log.write_gate,
            "a log is recorded before its epochs"
        );
    }

    /// Makes `epoch` the epoch of a follower's next offset. A former leader may have a newer epoch without records.
    pub(crate) fn follow_epoch(&mut self, log: &mut Log, epoch: LeaderEpoch) {
        if log.epochs.newest() > Some(epoch) {
            debug_assert!(
                log.last_epoch() <= Some(epoch),
                "only an epoch without records is dropped"
            );
            log.epochs.truncate(log.log_end);
            // Until this record is durable, recovery would take the next batch for a stale one.
            log.hold_writes(self.push(Record::EpochsCut(log.id, log.log_end)));
        }
        log.epoch = epoch;
        self.start_epoch(log, epoch);
        debug_assert!(
            log.epochs.newest() == Some(epoch),
            "the table agrees with the batches"
        );
    }
}
