//! Producer state of one log from a snapshot and the batches after it.
//!
//! Owns: deciding whether a snapshot belongs to this history; feeding batches to the table.
//! Never: trusts a snapshot that the chain hash does not confirm (I9).
//! Invariants: the table is that of a snapshot plus all batches from its offset on, or of all batches fed.
//! Source: docs/design/kafka.md#producer-state, docs/design/storage.md#invariants (I9).

use model::ids::{ProducerEpoch, ProducerId};
use model::limits::{PRODUCER_BATCHES_MAX, PRODUCERS_PER_PARTITION_MAX};
use model::offset::Offset;

use super::segment_batches::ReadBatch;
use crate::disk::{Disk, IoError};
use crate::format::layout::snapshot_path;
use crate::format::snapshot::{FILE_BYTES_MAX, ProducersFile};
use crate::ids::LogId;
use crate::log::producers::{ProducerState, ProducerTable, StoredBatch};
use crate::log::transactions::Aborted;
use model::ids::TopicPartition;

/// A table that is being rebuilt.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProducerRebuild {
    snapshot: Option<ProducersFile>,
    table: ProducerTable,
    is_confirmed: bool,
    is_refuted: bool,
    now_ms: i64,
}

impl ProducerRebuild {
    /// Starts from a snapshot, or from an empty table.
    pub(crate) fn new(snapshot: Option<ProducersFile>, now_ms: i64) -> Self {
        let is_confirmed = snapshot.is_none();
        let table = ProducerTable::default();
        Self {
            snapshot,
            table,
            is_confirmed,
            is_refuted: false,
            now_ms,
        }
    }

    /// Batches below this offset are not needed.
    pub(crate) fn from(&self) -> Offset {
        self.snapshot
            .as_ref()
            .map_or(Offset::ZERO, |file| Offset::new(file.snapshot.upto))
    }

    /// Applies the next batch of the log.
    pub(crate) fn feed(&mut self, batch: &ReadBatch) {
        let base = batch.info.base_offset;
        if base < self.from() {
            return;
        }
        self.reach(base, Some(batch.chain_before));
        debug_assert!(
            self.is_confirmed || self.is_refuted,
            "the snapshot is judged before later batches count"
        );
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
            Some(file) if file.snapshot.is_of(at, chain) => {
                debug_assert!(
                    self.table.is_empty(),
                    "a snapshot overwrites no batch that was fed"
                );
                self.table = table_of(file);
                self.is_confirmed = true;
            }
            Some(_) | None => self.is_refuted = true,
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
    pub(crate) fn finish(self) -> Option<(ProducerTable, Option<Offset>)> {
        assert!(
            !(self.is_confirmed && self.is_refuted),
            "a snapshot has one verdict"
        );
        let upto = self
            .snapshot
            .as_ref()
            .map(|file| Offset::new(file.snapshot.upto));
        self.is_confirmed.then_some((self.table, upto))
    }
}

fn table_of(file: &ProducersFile) -> ProducerTable {
    assert!(
        file.snapshot.producers.len() <= PRODUCERS_PER_PARTITION_MAX,
        "`load_snapshot` has bounded the producers (I11)"
    );
    let mut table = ProducerTable::default();
    let mut transactional = file.transactions.producers.iter().peekable();
    for producer in &file.snapshot.producers {
        let epoch = ProducerEpoch::new(producer.epoch);
        let mut state = ProducerState::new(epoch, producer.last_used_ms);
        for batch in producer.batches.iter().take(PRODUCER_BATCHES_MAX) {
            state.push(StoredBatch {
                first_sequence: batch.first_sequence,
                last_sequence: batch.last_sequence,
                first_offset: Offset::new(batch.first_offset),
                last_offset: Offset::new(batch.last_offset),
                log_append_time: batch.log_append_time,
            });
        }
        // Both lists are in the order of ids.
        if let Some(known) = transactional.next_if(|known| known.id == producer.id) {
            state.transaction = known.open_since.map(Offset::new);
            state.coordinator_epoch = known.coordinator_epoch;
        }
        table.restore(ProducerId::new(producer.id), state);
    }
    for aborted in &file.transactions.aborted {
        table.transactions_mut().restore(Aborted {
            producer: ProducerId::new(aborted.producer),
            first: Offset::new(aborted.first),
            marker: Offset::new(aborted.marker),
            decided: Offset::new(aborted.decided),
        });
    }
    table
}

/// Reads one snapshot; `None` if it is not usable for this log.
pub(crate) fn load_snapshot<D: Disk>(
    disk: &D,
    (log, tp): (LogId, TopicPartition),
    upto: Offset,
) -> Result<Option<ProducersFile>, IoError> {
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
    let usable = ProducersFile::decode(&bytes).ok().filter(|file| {
        let snapshot = &file.snapshot;
        (snapshot.log, snapshot.upto) == (log.0, upto.get())
            && snapshot.producers.len() <= PRODUCERS_PER_PARTITION_MAX
    });
    Ok(usable)
}
