//! Producer state of one log from a snapshot and the batches after it.
//!
//! Owns: deciding whether a snapshot belongs to this history; feeding batches to the table.
//! Never: trusts a snapshot that the chain hash does not confirm (I9), unless it stands at the log start.
//! Invariants: the table is that of a snapshot plus all batches from its offset on, or of all batches fed. It
//! starts anew behind deleted batches that it has not seen.
//! Source: docs/design/kafka.md#producer-state, docs/design/storage.md#invariants (I9).

use model::limits::PRODUCERS_PER_PARTITION_MAX;
use model::offset::Offset;

use super::segment_batches::ReadBatch;
use crate::disk::{Disk, IoError};
use crate::format::layout::snapshot_path;
use crate::format::snapshot::{FILE_BYTES_MAX, SnapshotFile};
use crate::ids::LogId;
use crate::log::producers::ProducerTable;
use model::ids::TopicPartition;

/// A table that is being rebuilt.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProducerRebuild {
    snapshot: Option<SnapshotFile>,
    table: ProducerTable,
    is_confirmed: bool,
    is_refuted: bool,
    /// The committed floor of a replicated log. The batches above it can be taken back.
    floor: Option<Offset>,
    log_start: Offset,
    /// The end of the last batch that was fed.
    fed_upto: Offset,
    now_ms: i64,
}

impl ProducerRebuild {
    /// Starts from a snapshot, or from an empty table.
    pub(crate) fn new(
        snapshot: Option<SnapshotFile>,
        (log_start, floor): (Offset, Option<Offset>),
        now_ms: i64,
    ) -> Self {
        let is_confirmed = snapshot.is_none();
        let table = with_floor(ProducerTable::default(), floor);
        let at_start = snapshot.as_ref().map(|file| &file.state.snapshot);
        let at_start = at_start.filter(|one| one.upto == log_start.get());
        let chain = at_start.map(|one| one.chain);
        let mut rebuild = Self {
            snapshot,
            table,
            is_confirmed,
            is_refuted: false,
            floor,
            log_start,
            fed_upto: Offset::ZERO,
            now_ms,
        };
        if chain.is_some() {
            // Every batch that could confirm or refute it is deleted.
            rebuild.reach(log_start, chain);
        }
        rebuild
    }

    /// Batches below this offset are not needed.
    pub(crate) fn from(&self) -> Offset {
        self.snapshot
            .as_ref()
            .map_or(Offset::ZERO, |file| Offset::new(file.state.snapshot.upto))
    }

    /// Applies the next batch of the log.
    pub(crate) fn feed(&mut self, batch: &ReadBatch) {
        let base = batch.info.base_offset;
        if batch.info.last_offset() < self.from() {
            return;
        }
        // A follower that started over has its snapshot at the log start, which may be inside its first batch.
        self.reach(base.max(self.from()), Some(batch.chain_before));
        debug_assert!(
            self.is_confirmed || self.is_refuted,
            "the snapshot is judged before later batches count"
        );
        self.skip_to(base);
        self.fed_upto = batch.info.end_offset();
        // The append time is unknown. Using the current time keeps the producer for a full expiration period.
        self.table
            .record(self.now_ms, (base, &batch.info), batch.marker);
    }

    /// Confirms or refutes the snapshot with the chain hash at a batch boundary.
    pub(crate) fn reach(&mut self, at: Offset, chain: Option<u64>) {
        if self.is_confirmed || self.is_refuted || at < self.from() {
            return;
        }
        match self.snapshot.as_ref() {
            Some(file) if file.is_of(at, chain) => {
                debug_assert!(
                    self.table.is_empty(),
                    "a snapshot overwrites no batch that was fed"
                );
                self.table = with_floor(ProducerTable::from_snapshot(file), self.floor);
                self.table.postpone_expiry(self.now_ms);
                self.is_confirmed = true;
            }
            Some(_) | None => self.is_refuted = true,
        }
    }

    /// Recovery does not replay journal entries below the log start. A table from before them would refuse a producer's next
    /// batch for ever, and keep a transaction open whose marker is among them.
    fn skip_to(&mut self, offset: Offset) {
        if self.fed_upto.max(self.from()) < offset.min(self.log_start) {
            self.table = with_floor(ProducerTable::default(), self.floor);
        }
    }

    /// Refutes a snapshot above the offset at which recovery cuts the log.
    pub(crate) fn refute_above(&mut self, end: Offset) {
        if self.from() > end {
            (self.is_confirmed, self.is_refuted) = (false, true);
        }
    }

    /// Whether the snapshot matches the log, or there is none.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.is_confirmed
    }

    /// Whether the snapshot is still unconfirmed after these final batches and the log end.
    pub(crate) fn is_refuted_by(
        &self,
        tail: impl Iterator<Item = ReadBatch>,
        (end, chain): (Offset, Option<u64>),
    ) -> bool {
        if self.is_confirmed {
            return false;
        }
        let mut rebuild = self.clone();
        tail.for_each(|batch| rebuild.feed(&batch));
        rebuild.reach(end, chain);
        !rebuild.is_confirmed
    }

    /// The table and the snapshot's offset, if the snapshot was confirmed or there was none.
    pub(crate) fn finish(mut self) -> Option<(ProducerTable, Option<Offset>)> {
        self.skip_to(self.log_start);
        assert!(
            !(self.is_confirmed && self.is_refuted),
            "a snapshot has one verdict"
        );
        let upto = self
            .snapshot
            .as_ref()
            .map(|file| Offset::new(file.state.snapshot.upto));
        self.is_confirmed.then_some((self.table, upto))
    }
}

fn with_floor(mut table: ProducerTable, floor: Option<Offset>) -> ProducerTable {
    match floor {
        Some(floor) => table.keep_undo_from(floor),
        None => table.drop_undo(),
    }
    table
}

/// Reads one snapshot; `None` if it is not usable for this log.
pub(crate) fn load_snapshot<D: Disk>(
    disk: &D,
    (log, tp): (LogId, TopicPartition),
    upto: Offset,
) -> Result<Option<SnapshotFile>, IoError> {
    let path = snapshot_path(tp, upto);
    let len = disk.len(&path)?;
    let Some(len) = usize::try_from(len).ok().filter(|_| len <= FILE_BYTES_MAX) else {
        // The length comes from disk and may be anything (I11).
        return Ok(None);
    };
    let bytes = match disk.read(&path, 0, len) {
        Ok(bytes) => bytes,
        // A derived file that cannot be read is as good as none.
        Err(IoError::Device(_)) => return Ok(None),
        Err(error) => return Err(error),
    };
    let usable = SnapshotFile::decode(&bytes).ok().filter(|file| {
        let snapshot = &file.state.snapshot;
        (snapshot.log, snapshot.upto) == (log.0, upto.get())
            && snapshot.producers.len() <= PRODUCERS_PER_PARTITION_MAX
    });
    Ok(usable)
}
