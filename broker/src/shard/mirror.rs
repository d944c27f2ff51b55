//! The commands of a mirror.
//!
//! Owns: placing batches at their own offsets and leader epochs.
//! Never: applies the rules of a produce request; the source has already accepted the batches.
//! Invariants: a run is answered when it is durable; a log has no epoch above its partition's leader epoch.
//! Source: ADR-0031.

use api::error::{AppendError, PartitionError, TransactionError};
use api::mirror::{MirrorChange, Place, Run};
use api::partition::HeaderFound;
use api::{ClusterReply, Origin};
use model::time::Now;
use storage::LogId;

use super::Shard;
use super::append::refused;
use super::proposals::Pending;
use crate::metadata::plan_mirror;
use crate::partition::{AppendTarget, AppendWaiter};

impl Shard {
    pub(super) fn change_mirror(&mut self, now: Now, origin: Origin, change: MirrorChange) {
        match plan_mirror(&self.image, &self.config.broker, change, &mut self.prng) {
            Ok(command) => {
                self.propose(now, command, Pending::Mirror(origin));
            }
            Err(error) => self.reply(origin, ClusterReply::Mirrored(Err(error))),
        }
    }

    pub(super) fn place_run(&mut self, now: Now, origin: Origin, place: Place) {
        let placed = self
            .check_run(&place)
            .and_then(|log| self.append_run(now, origin, log, place.run));
        if let Err(error) = placed {
            self.refuse_append(origin, error);
        }
    }

    fn check_run(&self, place: &Place) -> Result<LogId, AppendError> {
        let log = self.locate(&place.topic, place.partition)?;
        let partition = self.directory.get(log).ok_or(PartitionError::NotLeader)?;
        let bounds = self.store.bounds(log).ok_or(PartitionError::NotLeader)?;
        let (at, end, epoch) = (place.run.at(), bounds.log_end, place.run.epoch());
        if !partition.is_mirrored {
            return Err(AppendError::InvalidRecord(
                "the topic is not mirrored".to_owned(),
            ));
        }
        if partition.replicated.is_some() {
            // Followers compare logs by leader epochs, and those of a mirrored log are the source's.
            return Err(AppendError::InvalidRecord(
                "a mirrored topic must have one replica".to_owned(),
            ));
        }
        if at != end {
            return Err(AppendError::InvalidRecord(format!(
                "the log ends at offset {end}, not at {at}"
            )));
        }
        partition.check_epoch(epoch.filter(|epoch| *epoch > partition.leader_epoch))?;
        // The start of an epoch must not become durable before the records below it.
        let is_early = epoch > Some(bounds.leader_epoch) && bounds.flushed_upto < end;
        if is_early || self.store.is_overfull() || !partition.waiters.has_room_for_append() {
            return Err(PartitionError::Busy.into());
        }
        if !self.store.may_begin_transaction(log) && place.run.has_transaction() {
            return Err(TransactionError::TooMany.into());
        }
        Ok(log)
    }

    fn append_run(
        &mut self,
        now: Now,
        origin: Origin,
        log: LogId,
        run: Run,
    ) -> Result<(), AppendError> {
        let partition = self
            .directory
            .get_mut(log)
            .ok_or(PartitionError::NotLeader)?;
        debug_assert!(
            partition.is_mirrored,
            "only a mirrored partition takes placed batches"
        );
        debug_assert!(
            partition.waiters.has_room_for_append(),
            "a run that enters the log can wait for its answer"
        );
        debug_assert_eq!(
            self.store.bounds(log).map(|bounds| bounds.log_end),
            Some(run.at()),
            "a run starts at the log end"
        );
        if let Some(epoch) = run.epoch() {
            debug_assert!(
                epoch <= partition.leader_epoch,
                "a log has no epoch above its partition's"
            );
            self.store.start_epoch(now, log, epoch);
        }
        let (base_offset, end) = (run.at(), run.end());
        let mut last_offset = base_offset;
        for (info, batch) in run.into_batches() {
            let appended = self.store.append(now, log, batch, &info).map_err(refused)?;
            assert_eq!(
                appended.base_offset, info.base_offset,
                "a placed batch keeps its offset"
            );
            last_offset = appended.last_offset;
            let (records, bytes) = (u64::from(info.records), u64::from(info.bytes));
            partition.traffic.appended_records += records;
            partition.traffic.appended_bytes += bytes;
            self.meters.appended_records.add(records);
            self.meters.appended.add(bytes);
        }
        assert_eq!(last_offset.next(), end);
        let target = AppendTarget::Client {
            origin,
            base_offset,
            log_append_time: None,
            header: HeaderFound::Believed,
        };
        partition.waiters.park_append(AppendWaiter {
            last_offset,
            target,
        });
        Ok(())
    }
}
