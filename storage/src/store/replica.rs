//! The store's interface for replication: roles, reads for followers, and appends of a leader's batches.
//!
//! Owns: the checks on everything that a leader sends, and the manifest's copy of a replica's state.
//! Never: compares two replicas; the broker does that by epochs and offsets.
//! Invariants: an append never truncates. A refused call changes nothing. A cut stays above the floor unless the election
//! was unclean (I16).
//! Source: docs/design/storage.md#replicas, ADR-0035.

use bytes::Bytes;
use model::batch::{BatchBuilder, BatchInfo, stamp_offset_epoch};
use model::invariant;
use model::offset::{LeaderEpoch, Offset};
use model::time::Now;

use super::Store;
use crate::cuts::Request;
use crate::format::cut::ReplicaState;
use crate::ids::LogId;
use crate::log::producers::ProducerTable;
use crate::log::state::{Log, Replica};
use crate::log::{
    Election, Gap, Health, LogBounds, LogSummary, Origin, Refusal, ReplicaRead, Role, is_filler,
};

impl Store {
    /// Sets the role of a log, unless it was deleted. A new log is sole, and a replicated log opens as a follower.
    ///
    /// # Panics
    /// If the log stops following while it is being cut.
    pub fn set_role(&mut self, id: LogId, role: Role) {
        let Some(log) = self.shared.logs.get_mut(&id) else {
            // The caller may hold the id of a deleted log.
            return;
        };
        assert!(
            role == Role::Follower || !log.is_cutting(),
            "a leader never truncates"
        );
        let is_replicated = role != Role::Sole;
        if is_replicated != log.replica.is_some() {
            // A sole log drops its tombstones without asking.
            let purged = log.compacted_upto();
            log.replica = is_replicated.then(|| {
                Replica::new(ReplicaState {
                    is_replicated,
                    purged,
                    ..ReplicaState::default()
                })
            });
            match is_replicated {
                true => log.producers.keep_undo_from(log.log_end),
                false => log.producers.drop_undo(),
            }
            log.committed_upto = log
                .committed_upto
                .max(log.log_start)
                .max(log.compacted_upto());
            self.announce(id);
            // The job of a sole log drops tombstones and markers that a new follower may need.
            self.compactor.discard_job(id);
        }
        if let Some(replica) = &mut self.shared.logs.live_mut(id).replica {
            replica.is_leader = role == Role::Leader;
        }
    }

    /// Holds the writes and acknowledgements of a log until recovery knows its replicas and its durability. Otherwise a crash
    /// could lose acknowledged batches without a verdict.
    pub(super) fn announce(&mut self, id: LogId) {
        let log = self.shared.logs.live_mut(id);
        let record = self.shared.manifest.push_replica(log);
        log.hold_writes(record);
        self.shared.schedule.gate_log(log);
        if let Some(replica) = &mut log.replica {
            replica.is_announcing = true;
        }
    }

    /// Lets a log acknowledge from memory again if its announcement is durable.
    pub(super) fn end_announcement(&mut self, id: LogId) {
        if let Some(log) = self.shared.logs.get_mut(&id)
            && let Some(replica) = &mut log.replica
        {
            replica.is_announcing &= log.write_gate > self.shared.manifest.durable_record();
        }
    }

    /// Whether a log has another role than [`Role::Sole`].
    #[must_use]
    pub fn is_replicated(&self, id: LogId) -> bool {
        let log = self.shared.logs.get(&id);
        log.is_some_and(|log| log.replica.is_some())
    }

    /// The durable end, the floor and the health of a log.
    #[must_use]
    pub fn summary(&self, id: LogId) -> Option<LogSummary> {
        let log = self.shared.logs.get(&id)?;
        let state = log.replica_state().unwrap_or_default();
        debug_assert!(
            log.committed_upto <= log.stored_upto,
            "a log holds its floor"
        );
        Some(LogSummary {
            last_epoch: log.epochs.last_in(log.log_start..log.stored_upto),
            log_start: log.log_start,
            durable_end: log.stored_upto,
            floor: log.committed_upto,
            health: Health {
                is_unverified: state.is_unverified,
                is_holed: log.is_holed(self.shared.manifest.durable_record()),
                is_lossy: state.is_lossy,
            },
        })
    }

    /// The epoch of the last offset of a log, or `None` if it holds no offset.
    #[must_use]
    pub fn last_epoch(&self, id: LogId) -> Option<LeaderEpoch> {
        self.shared.logs.get(&id)?.last_epoch()
    }

    /// Forgets that a log was lossy or unverified.
    pub fn clear_health(&mut self, id: LogId) {
        if let Some(log) = self.shared.logs.get_mut(&id)
            && let Some(Replica { recorded, .. }) = log.replica.as_deref_mut()
            && (recorded.is_lossy || recorded.is_unverified)
            && !self.shared.is_stopping
        {
            (recorded.is_lossy, recorded.is_unverified) = (false, false);
            self.shared.manifest.push_replica(log);
        }
    }

    /// Every offset of a log below the returned one is durably compacted or deleted.
    #[must_use]
    pub fn cleaned_upto(&self, id: LogId) -> Offset {
        let log = self.shared.logs.get(&id);
        let cleaned =
            log.and_then(|log| Some(log.replica.as_ref()?.cleaned_upto.max(log.log_start)));
        cleaned.unwrap_or(Offset::ZERO)
    }

    /// Lets compaction drop tombstones and markers below `upto`, the lowest [`Self::cleaned_upto`] of all replicas.
    pub fn allow_purge(&mut self, id: LogId, upto: Offset) {
        let upto = upto.min(self.cleaned_upto(id));
        if let Some(log) = self.shared.logs.get_mut(&id)
            && let Some(replica) = log.replica.as_mut().filter(|one| one.purge_upto < upto)
        {
            replica.purge_upto = upto;
            // The manifest gets this before any segment that lacks a tombstone.
            let purged = upto.min(log.compacted_upto());
            self.note_purged(id, purged);
        }
    }

    /// Some replica of a log may have dropped the tombstones and markers below the returned offset.
    #[must_use]
    pub fn purged_upto(&self, id: LogId) -> Offset {
        let log = self.shared.logs.get(&id);
        let replica = log.and_then(|log| log.replica.as_ref());
        replica.map_or(Offset::ZERO, |replica| replica.recorded.purged)
    }

    /// Raises [`Self::purged_upto`] durably.
    #[cold]
    pub fn note_purged(&mut self, id: LogId, upto: Offset) {
        if let Some(log) = self.shared.logs.get_mut(&id)
            && let Some(Replica { recorded, .. }) = log.replica.as_deref_mut()
            && recorded.purged < upto
            && !self.shared.is_stopping
        {
            recorded.purged = upto;
            if log.log_end < upto {
                // After a crash, a part of the copy without this record would pass for an old disk.
                return self.announce(id);
            }
            self.shared.manifest.push_replica(log);
        }
    }

    /// Notes the leader's high watermark. A follower below it is catching up, and no producer waits for its writes.
    pub fn note_leader_high(&mut self, id: LogId, high: Offset) {
        if let Some(replica) = self
            .shared
            .logs
            .get_mut(&id)
            .and_then(|log| log.replica.as_mut())
        {
            debug_assert!(!replica.is_leader, "a leader has its own watermark");
            replica.leader_high = high;
        }
    }

    /// Reads at least one batch for a follower, regardless of the high watermark. The batches are not copied.
    pub fn read_for_replica(
        &mut self,
        now: Now,
        id: LogId,
        from: Offset,
        bytes_max: usize,
    ) -> ReplicaRead {
        let (reader, mut sources) = self.reader(now);
        reader.read_verbatim(&mut sources, id, from, bytes_max)
    }

    /// The state with which a follower begins at this log's start.
    #[must_use]
    pub fn origin(&self, id: LogId) -> Option<Origin> {
        let log = self.shared.logs.get(&id)?;
        Some(log.producers.to_origin(log.log_start))
    }

    /// Appends a leader's batches with their offsets and epochs. The limit on free space does not apply.
    ///
    /// The first batch may begin below the log end if it or the log is empty.
    ///
    /// # Errors
    /// Any [`Refusal`] but `BelowFloor`. No batch is appended then.
    pub fn append_replicated(
        &mut self,
        now: Now,
        id: LogId,
        batches: &Bytes,
        leader_epoch: LeaderEpoch,
    ) -> Result<LogBounds, Refusal> {
        let end = self.follower(id)?.check_batches(batches, leader_epoch)?;
        if self.is_overfull() {
            return Err(Refusal::Overfull);
        }
        let (shared, wall_ms) = (&mut self.shared, self.retention.wall_ms(now));
        let log = shared.logs.live_mut(id);
        let mut rest = batches.clone();
        while !rest.is_empty() {
            let mut info = checked_header(&rest);
            let mut batch = rest.split_to(info.len());
            shared
                .manifest
                .follow_epoch(log, info.leader_epoch.unwrap_or_default());
            if info.base_offset < log.log_end && is_filler(&info) {
                batch = filler_from(log.log_end, &info);
                info = checked_header(&batch);
            } else if info.base_offset < log.log_end {
                log.move_empty_buffer(info.base_offset, log.chain);
            }
            log.push_batch(wall_ms, &info, self.arena.keep_shared(batch));
            shared.schedule.route_append(now.instant, log, info.len());
        }
        debug_assert!(log.log_end == end, "every checked batch was appended");
        Ok(log.bounds())
    }

    /// Starts removing the batches from `to` on. [`StoreEvent::Cut`](super::StoreEvent::Cut) reports the end.
    ///
    /// # Errors
    /// `BelowFloor` after a clean election, `Misplaced` above the log end, or the log takes no change now.
    pub fn truncate(&mut self, id: LogId, to: Offset, election: Election) -> Result<(), Refusal> {
        let log = self.follower(id)?;
        if to > log.log_end {
            return Err(Refusal::Misplaced);
        }
        if !is_allowed_cut(log, to, election) {
            return Err(Refusal::BelowFloor);
        }
        // Records above the cut may have superseded records below it, which only a new copy brings back.
        let to = if to < log.compacted_upto() {
            to.min(log.log_start)
        } else {
            to
        };
        if to < log.committed_upto {
            self.compactor.discard_job(id);
        }
        self.cuts.begin(&mut self.shared, id, Request::Truncate(to));
        Ok(())
    }

    /// Starts emptying a log, which then begins at its leader's log start. A `Cut` event reports the end.
    ///
    /// # Errors
    /// `Malformed`, `BelowFloor` if the leader should have committed records of this log, or the log takes no change now.
    pub fn start_over(&mut self, id: LogId, origin: &Origin) -> Result<(), Refusal> {
        if !is_allowed_cut(self.follower(id)?, origin.start, Election::Clean) {
            return Err(Refusal::BelowFloor);
        }
        let producers = ProducerTable::from_origin(origin).ok_or(Refusal::Malformed)?;
        self.compactor.discard_job(id);
        self.cuts.begin(
            &mut self.shared,
            id,
            Request::StartOver(origin.start, producers),
        );
        Ok(())
    }

    /// Starts recording a hole of the leader at the log end. A `Cut` event reports the end.
    ///
    /// # Errors
    /// `Misplaced` or `WrongEpoch` if the gap does not continue the log, or the log takes no change now.
    pub fn skip_gap(&mut self, id: LogId, gap: Gap) -> Result<(), Refusal> {
        let log = self.follower(id)?;
        if gap.upto <= log.log_end || gap.upto > Offset::MAX {
            return Err(Refusal::Misplaced);
        }
        if Some(gap.epoch) < log.last_epoch() {
            return Err(Refusal::WrongEpoch);
        }
        self.cuts.begin(&mut self.shared, id, Request::Skip(gap));
        Ok(())
    }

    /// Whether a cut of the log has begun and its event was not polled yet.
    #[must_use]
    pub fn is_cutting(&self, id: LogId) -> bool {
        self.shared.logs.get(&id).is_some_and(Log::is_cutting)
    }

    fn follower(&self, id: LogId) -> Result<&Log, Refusal> {
        match self
            .shared
            .logs
            .get(&id)
            .filter(|_| !self.shared.is_stopping)
        {
            None => Err(Refusal::Gone),
            Some(log) if !log.is_follower() => Err(Refusal::NotFollower),
            Some(log) if log.is_cutting() => Err(Refusal::Cutting),
            Some(log) => Ok(log),
        }
    }
}

/// Committed records differ from the leader's only after an unclean election.
fn is_allowed_cut(log: &Log, to: Offset, election: Election) -> bool {
    to >= log.committed_upto || election == Election::Unclean
}

impl Log {
    /// Verifies a leader's batches, and returns the offset after them.
    fn check_batches(&self, mut rest: &[u8], leader_epoch: LeaderEpoch) -> Result<Offset, Refusal> {
        let (mut next, mut before) = (self.log_end, self.last_epoch().unwrap_or_default());
        while !rest.is_empty() {
            let info = BatchInfo::parse(rest).map_err(|_| Refusal::Malformed)?;
            rest = rest.get(info.len()..).ok_or(Refusal::Malformed)?;
            let epoch = info
                .leader_epoch
                .filter(|epoch| (before..=leader_epoch).contains(epoch));
            before = epoch.ok_or(Refusal::WrongEpoch)?;
            let end = info
                .base_offset
                .checked_add(u64::from(info.last_offset_delta) + 1);
            let end = end.filter(|end| (info.base_offset..*end).contains(&next));
            if info.base_offset != next && !(next == self.log_end && self.may_end_inside(&info)) {
                return Err(Refusal::Misplaced);
            }
            next = end.ok_or(Refusal::Misplaced)?;
        }
        Ok(next)
    }

    /// Whether the log end may be inside a batch: compaction joins removed batches, and a log start can be at any offset.
    fn may_end_inside(&self, info: &BatchInfo) -> bool {
        let newest = self.segments.back();
        let is_empty = self.log_start == self.log_end
            && self.buffer.is_empty()
            && self.routes.is_empty()
            && newest.is_none_or(|segment| segment.is_sealed() && segment.upto <= info.base_offset);
        is_empty || is_filler(info)
    }
}

/// The part of a filler from `from` on.
fn filler_from(from: Offset, info: &BatchInfo) -> Bytes {
    let Ok(delta) = u32::try_from(from.distance(info.last_offset())) else {
        invariant!("a part of a batch has fewer offsets than the batch")
    };
    debug_assert!(is_filler(info), "no record and no sequence is dropped");
    let mut batch = BatchBuilder::new(-1).reaching(delta).build();
    stamp_offset_epoch(&mut batch, from, info.leader_epoch.unwrap_or_default());
    batch.freeze()
}

fn checked_header(bytes: &[u8]) -> BatchInfo {
    BatchInfo::parse_header(bytes)
        .unwrap_or_else(|_| invariant!("`check_batches` has parsed every batch"))
}
