//! The broker's questions about logs: offsets, producers, records and timestamps.
//!
//! Owns: the read side of the store's interface.
//! Never: changes the records of a log.
//! Invariants: the id of a deleted log gets an empty or negative answer, never a panic.
//! Source: docs/design/storage.md#layout.

use std::ops::Range;
use std::sync::Arc;

use model::ids::{ProducerId, TopicPartition};
use model::meter::table::StoreMeters;
use model::offset::{LeaderEpoch, Offset};
use model::time::Now;

use super::Store;
use crate::buffers::ReadBudget;
use crate::ids::LogId;
use crate::log::producers::ProducerState;
use crate::log::transactions::Aborted;
use crate::log::{LogBounds, LogExtent, ReadOutcome, TimeLookup};

impl Store {
    /// Reads whole batches in `[from, upto)`. `from` may lie inside the first batch.
    #[expect(
        clippy::too_many_arguments,
        reason = "time, log, range and budget; a struct says no more"
    )]
    pub fn read(
        &mut self,
        now: Now,
        id: LogId,
        from: Offset,
        upto: Offset,
        budget: ReadBudget,
    ) -> ReadOutcome {
        let (reader, mut sources) = self.reader(now);
        reader.read_range(&mut sources, id, (from, upto), budget)
    }

    /// Finds the first record below `upto` with at least this timestamp.
    pub fn find_timestamp(
        &mut self,
        now: Now,
        id: LogId,
        timestamp: i64,
        upto: Offset,
    ) -> TimeLookup {
        let (reader, mut sources) = self.reader(now);
        reader.look_up_timestamp(&mut sources, id, timestamp, upto)
    }

    /// Finds an offset in the first batch whose header has at least this timestamp, even if none of its records has.
    pub fn find_batch_since(&mut self, now: Now, id: LogId, timestamp: i64) -> TimeLookup {
        let (reader, mut sources) = self.reader(now);
        reader.look_up_header(&mut sources, id, timestamp)
    }

    /// Finds the first record with the largest timestamp below `upto`.
    pub fn find_max_timestamp(&mut self, now: Now, id: LogId, upto: Offset) -> TimeLookup {
        let (reader, mut sources) = self.reader(now);
        reader.look_up_max_timestamp(&mut sources, id, upto)
    }

    /// Every log with its partition, in id order.
    #[must_use]
    pub fn logs(&self) -> Vec<(LogId, TopicPartition)> {
        let mut logs: Vec<_> = self
            .shared
            .logs
            .by_partition()
            .iter()
            .map(|(tp, id)| (*id, *tp))
            .collect();
        logs.sort_unstable();
        logs
    }

    /// The log of a partition.
    #[must_use]
    pub fn log_of(&self, tp: TopicPartition) -> Option<LogId> {
        self.shared.logs.by_partition().get(&tp).copied()
    }

    /// The chain hash at the log end. Equal replicas differ in it if one started over or copied compacted batches.
    #[must_use]
    pub fn chain(&self, id: LogId) -> Option<u64> {
        self.shared.logs.get(&id).map(|log| log.chain)
    }

    /// The ranges of a log that are known to be unreadable.
    pub fn holes(&self, id: LogId) -> impl Iterator<Item = Range<Offset>> {
        let holes = self
            .shared
            .logs
            .get(&id)
            .into_iter()
            .flat_map(|log| &log.holes);
        holes.map(|hole| hole.from..hole.upto)
    }

    /// Whether a read from this offset ends early, at a range whose repair is not complete.
    #[must_use]
    pub fn hides_above(&self, id: LogId, from: Offset) -> bool {
        let log = self.shared.logs.get(&id);
        debug_assert!(log.is_some(), "a deleted log reads as damaged before this");
        debug_assert!(
            log.is_none_or(|log| from <= log.log_end),
            "the read began in the log"
        );
        log.is_some_and(|log| log.mending.limit_read(from, log.log_end) != Some(log.log_end))
    }

    /// Offsets and epoch of a log.
    #[must_use]
    pub fn bounds(&self, id: LogId) -> Option<LogBounds> {
        self.shared.logs.get(&id).map(|log| log.bounds())
    }

    /// The size of a log. The cost grows with its number of segments.
    #[must_use]
    pub fn extent(&self, id: LogId) -> Option<LogExtent> {
        self.shared.logs.get(&id).map(|log| log.extent())
    }

    /// Estimates the size of a log's records from an offset on, without I/O.
    #[must_use]
    pub fn bytes_from(&self, id: LogId, offset: Offset) -> Option<u64> {
        self.shared.logs.get(&id).map(|log| log.bytes_from(offset))
    }

    /// The high watermark, as set by [`Self::commit`].
    #[must_use]
    pub fn committed_upto(&self, id: LogId) -> Option<Offset> {
        self.shared.logs.get(&id).map(|log| log.committed_upto)
    }

    /// The largest known epoch not above `epoch`, and its end offset. See docs/design/kafka.md#leader-epochs.
    #[must_use]
    pub fn epoch_end(&self, id: LogId, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        let log = self.shared.logs.get(&id)?;
        log.epochs.end_of(epoch, log.log_end)
    }

    /// Epoch of the record at `offset`.
    #[must_use]
    pub fn epoch_at(&self, id: LogId, offset: Offset) -> Option<LeaderEpoch> {
        self.shared.logs.get(&id)?.epochs.at(offset)
    }

    /// The idempotent producers of a log, in the order of their ids.
    pub fn producers(&self, id: LogId) -> impl Iterator<Item = (ProducerId, &ProducerState)> {
        let log = self.shared.logs.get(&id);
        log.into_iter().flat_map(|log| log.producers.iter())
    }

    /// The state of one producer of a log.
    #[must_use]
    pub fn producer(&self, id: LogId, producer: ProducerId) -> Option<&ProducerState> {
        self.shared.logs.get(&id)?.producers.get(producer)
    }

    /// Whether one more transaction may write to a log.
    #[must_use]
    pub fn may_begin_transaction(&self, id: LogId) -> bool {
        let log = self.shared.logs.get(&id);
        log.is_some_and(|log| !log.producers.transactions().is_full())
    }

    /// Whether any transaction with records from this offset on was aborted.
    #[must_use]
    pub fn has_aborted_since(&self, id: LogId, from: Offset) -> bool {
        let newest = self.shared.logs.get(&id).and_then(|log| {
            let aborted = log.producers.transactions().newest_aborted();
            aborted.map(|aborted| aborted.marker)
        });
        newest.is_some_and(|marker| marker >= from)
    }

    /// Aborted transactions with records in `[from, upto)` of a log, in the order of their first records.
    #[must_use]
    pub fn aborted_in(&self, id: LogId, from: Offset, upto: Offset) -> Vec<Aborted> {
        let log = self.shared.logs.get(&id);
        let found = log.map(|log| log.producers.transactions().aborted_in(from, upto));
        found.unwrap_or_default()
    }

    /// Compaction has changed no batch from this offset on.
    #[must_use]
    pub fn compacted_upto(&self, id: LogId) -> Offset {
        self.shared
            .logs
            .get(&id)
            .map_or(Offset::ZERO, |log| log.compacted_upto())
    }

    /// The wall clock that retention goes by, ms since 1970. It ignores a sudden jump forward for an hour.
    #[must_use]
    pub fn trusted_wall_ms(&self, now: Now) -> i64 {
        let trusted = self.retention.wall_ms(now);
        debug_assert!(trusted <= now.wall.as_millis(), "nothing is due early");
        trusted
    }

    /// The meters of this store.
    #[must_use]
    pub fn meters(&self) -> Arc<StoreMeters> {
        Arc::clone(&self.shared.meters)
    }

    /// The free and total bytes of the device, or `None` before the first report.
    #[must_use]
    pub fn space(&self) -> Option<(u64, u64)> {
        let total = self.shared.meters.total.get();
        (total > 0).then(|| (self.shared.meters.free.get(), total))
    }
}
