//! The snapshot of a partition's producers: derived, rebuilt from the log on any doubt.
//!
//! Owns: an rkyv archive in the same envelope as the index; further forms for logs with transactions or replicas.
//! Never: serves as evidence about the log (I9).
//! Invariants: describes the state after all batches below `upto`, all five batches of each producer.
//! Source: docs/design/kafka.md#producer-state.

use model::offset::Offset;
use rkyv::api::high::to_bytes_in;
use rkyv::{Archive, Deserialize, Serialize};

use super::FormatError;
use super::index_file::{Envelope, unwrap};

const MAGIC: &[u8; 8] = b"RMQPRODS";
/// The magic number for a log with transactions.
const MAGIC_TRANSACTIONS: &[u8; 8] = b"RMQPRODT";
/// The magic number for a replicated log.
const MAGIC_REPLICA: &[u8; 8] = b"RMQPRODR";
const WHAT: &str = "producer snapshot";

/// The maximum size of a file.
pub const FILE_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// One stored batch.
#[derive(Archive, Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct Batch {
    /// Sequence of its first record.
    pub first_sequence: u32,
    /// Sequence of its last record.
    pub last_sequence: u32,
    /// Offset of its first record.
    pub first_offset: u64,
    /// Offset of its last record.
    pub last_offset: u64,
    /// The time the broker stamped, ms.
    pub log_append_time: Option<i64>,
}

/// One producer.
#[derive(Archive, Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct Producer {
    /// Producer id.
    pub id: u64,
    /// Newest epoch.
    pub epoch: u16,
    /// Wall clock of its last batch, ms.
    pub last_used_ms: i64,
    /// Last batches, oldest first, at most five.
    pub batches: Vec<Batch>,
}

/// The producers of one partition.
#[derive(Archive, Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct Snapshot {
    /// Log id.
    pub log: u64,
    /// State after all batches below this offset.
    pub upto: u64,
    /// Chain hash there: a snapshot of another history is ignored.
    pub chain: u64,
    /// By id.
    pub producers: Vec<Producer>,
}

/// A producer that writes in transactions.
#[derive(Archive, Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct Transactional {
    /// Producer id.
    pub id: u64,
    /// First record of its open transaction.
    pub open_since: Option<u64>,
    /// Epoch of the coordinator that ended its last one.
    pub coordinator_epoch: Option<i32>,
}

/// A transaction that was aborted.
#[derive(Archive, Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct AbortedTransaction {
    /// The producer.
    pub producer: u64,
    /// Its first record.
    pub first: u64,
    /// Its marker.
    pub marker: u64,
    /// Transactions that ended after it began here or later.
    pub decided: u64,
}

/// The transactions of one partition.
#[derive(Archive, Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
pub struct TransactionsPart {
    /// The transactional producers, sorted by id. The snapshot contains each of them.
    pub producers: Vec<Transactional>,
    /// The aborted transactions are sorted by marker offset.
    pub aborted: Vec<AbortedTransaction>,
}

/// The producers and their transactions.
#[derive(Archive, Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct ProducersFile {
    /// The producers.
    pub snapshot: Snapshot,
    /// Their transactions.
    pub transactions: TransactionsPart,
}

/// The state of a producer before one uncommitted batch.
#[derive(Archive, Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct UndoStep {
    /// The last offset of the batch.
    pub last: u64,
    /// Producer id.
    pub id: u64,
    /// The producer, if it was known.
    pub producer: Option<Producer>,
    /// Its transaction state, if it had any.
    pub transactional: Option<Transactional>,
}

/// The part of a snapshot that lets a replica take uncommitted batches back.
#[derive(Archive, Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct ReplicaPart {
    /// The generation of the log.
    pub generation: u32,
    /// The steps are complete from this offset on.
    pub undo_from: u64,
    /// The steps, oldest first.
    pub steps: Vec<UndoStep>,
    /// The first offset and the marker of each transaction whose marker is not committed.
    pub hidden: Vec<(u64, u64)>,
}

/// The contents of a snapshot file of any form.
#[derive(Archive, Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct SnapshotFile {
    /// The state at the snapshot's offset.
    pub state: ProducersFile,
    /// `None` for a sole log that was never cut.
    pub replica: Option<ReplicaPart>,
}

impl SnapshotFile {
    /// Encodes the file in the oldest form that holds it.
    ///
    /// # Errors
    /// `Inconsistent` if it cannot be archived.
    pub fn encode_into(&self, envelope: &mut Envelope) -> Result<(), FormatError> {
        if self.replica.is_none() {
            return self.state.encode_into(envelope);
        }
        let archive = |body| to_bytes_in::<_, rkyv::rancor::Error>(self, body);
        let filled = envelope.fill(MAGIC_REPLICA, self.state.snapshot.archived_len(), archive);
        filled.map_err(|_| NOT_ARCHIVED)
    }

    /// Reads a file's bytes, in any form.
    ///
    /// # Errors
    /// Any [`FormatError`] but `Misplaced`.
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        if !bytes.starts_with(MAGIC_REPLICA) {
            return ProducersFile::decode(bytes).map(|state| Self {
                state,
                replica: None,
            });
        }
        let body = unwrap(bytes, MAGIC_REPLICA, WHAT)?;
        rkyv::from_bytes::<Self, rkyv::rancor::Error>(&body).map_err(|_| MALFORMED)
    }

    /// Whether the file describes a log at this offset. A replica that started over or skipped a hole has no chain hash there,
    /// and relies on the generation.
    pub(crate) fn is_of(&self, at: Offset, chain: Option<u64>) -> bool {
        let snapshot = &self.state.snapshot;
        snapshot.is_of(at, chain.or(self.replica.as_ref().map(|_| snapshot.chain)))
    }
}

impl From<Snapshot> for ProducersFile {
    fn from(snapshot: Snapshot) -> Self {
        let transactions = TransactionsPart::default();
        Self {
            snapshot,
            transactions,
        }
    }
}

impl ProducersFile {
    /// Encodes the file into a reusable envelope. A log without transactions uses the older, shorter form.
    ///
    /// # Errors
    /// `Inconsistent` if it cannot be archived.
    pub fn encode_into(&self, envelope: &mut Envelope) -> Result<(), FormatError> {
        let parts = &self.transactions;
        if parts.producers.is_empty() && parts.aborted.is_empty() {
            return self.snapshot.encode_into(envelope);
        }
        let len = self.snapshot.archived_len()
            + size_of::<Self>()
            + size_of_val(parts.producers.as_slice())
            + size_of_val(parts.aborted.as_slice());
        let archive = |body| to_bytes_in::<_, rkyv::rancor::Error>(self, body);
        let filled = envelope.fill(MAGIC_TRANSACTIONS, len, archive);
        filled.map_err(|_| NOT_ARCHIVED)
    }

    /// Reads a file's bytes, in either form.
    ///
    /// # Errors
    /// Any [`FormatError`] but `Misplaced`.
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        if !bytes.starts_with(MAGIC_TRANSACTIONS) {
            return Snapshot::decode(bytes).map(Into::into);
        }
        let body = unwrap(bytes, MAGIC_TRANSACTIONS, WHAT)?;
        let read = rkyv::from_bytes::<Self, rkyv::rancor::Error>(&body);
        read.map_err(|_| MALFORMED)
    }
}

const NOT_ARCHIVED: FormatError = FormatError::Inconsistent {
    what: WHAT,
    why: "cannot be archived",
};
const MALFORMED: FormatError = FormatError::Inconsistent {
    what: WHAT,
    why: "archive is malformed",
};

impl Snapshot {
    /// Whether it describes the state at this offset of a log with this chain hash there.
    #[must_use]
    pub fn is_of(&self, at: Offset, chain: Option<u64>) -> bool {
        self.upto == at.get() && chain == Some(self.chain)
    }

    fn archived_len(&self) -> usize {
        let batches: usize = self.producers.iter().map(|one| one.batches.len()).sum();
        size_of::<Self>() + size_of_val(self.producers.as_slice()) + batches * size_of::<Batch>()
    }

    /// The file's bytes.
    ///
    /// # Errors
    /// `Inconsistent` if it cannot be archived.
    pub fn encode(&self) -> Result<Vec<u8>, FormatError> {
        let mut envelope = Envelope::default();
        self.encode_into(&mut envelope)?;
        Ok(envelope.parts().concat())
    }

    /// Like [`Self::encode`], but into a reusable envelope.
    ///
    /// # Errors
    /// See [`Self::encode`].
    pub fn encode_into(&self, envelope: &mut Envelope) -> Result<(), FormatError> {
        let len = self.archived_len();
        let archive = |body| to_bytes_in::<_, rkyv::rancor::Error>(self, body);
        let filled = envelope.fill(MAGIC, len, archive);
        filled.map_err(|_| NOT_ARCHIVED)
    }

    /// Reads a file's bytes.
    ///
    /// # Errors
    /// Any [`FormatError`] but `Misplaced`.
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        let body = unwrap(bytes, MAGIC, WHAT)?;
        rkyv::from_bytes::<Self, rkyv::rancor::Error>(&body).map_err(|_| MALFORMED)
    }
}
