//! The producers of a log as a snapshot, and as the start of a follower that cannot copy their batches.
//!
//! Owns: the translation between the table and its stored forms.
//! Never: decides whether a snapshot belongs to a log's history.
//! Invariants: a table survives the round trip. The bytes of a leader are checked before they are used.
//! Source: docs/format.md#derived-files, ADR-0035.

use bytes::Bytes;
use model::ids::{ProducerEpoch, ProducerId};
use model::invariant;
use model::limits::{PRODUCER_BATCHES_MAX, PRODUCERS_PER_PARTITION_MAX};
use model::offset::Offset;

use super::undo::{Step, Undo};
use super::{PRODUCER_EXPIRATION_MS, ProducerState, ProducerTable, StoredBatch};
use crate::format::index_file::Envelope;
use crate::format::snapshot::{
    AbortedTransaction, Batch, Producer, ProducersFile, ReplicaPart, Snapshot, SnapshotFile,
    Transactional, TransactionsPart, UndoStep,
};
use crate::ids::LogId;
use crate::log::transactions::Aborted;
use crate::log::{ORIGIN_BYTES_MAX, Origin};

/// The time for which a log keeps a producer that another clock has dated. Clients give up a batch within minutes by default.
const GRACE_MS: i64 = 3_600_000;

impl ProducerTable {
    /// Keeps every producer for a while. The clock of a leader or of an earlier start may differ by days, and a log that
    /// forgot a producer would append its retry twice.
    pub(crate) fn postpone_expiry(&mut self, now_ms: i64) {
        let oldest = now_ms.saturating_sub(PRODUCER_EXPIRATION_MS - GRACE_MS);
        let steps = self.undo.iter_mut().flat_map(|undo| &mut undo.steps);
        for state in steps
            .filter_map(|step| step.before.as_mut())
            .chain(self.producers.values_mut())
        {
            state.last_used_ms = state.last_used_ms.max(oldest);
            debug_assert!(
                !state.is_expired(now_ms),
                "the next batch continues the state"
            );
        }
    }

    /// The snapshot of a log that ends at `upto` with the hash `chain`.
    pub(crate) fn to_snapshot(
        &self,
        (log, generation): (LogId, u32),
        (upto, chain): (Offset, u64),
    ) -> SnapshotFile {
        let snapshot = Snapshot {
            log: log.0,
            upto: upto.get(),
            chain,
            producers: self.iter().map(producer_of).collect(),
        };
        debug_assert!(
            snapshot.producers.is_sorted_by_key(|producer| producer.id),
            "recovery joins the producer lists by id"
        );
        let aborted = self
            .transactions
            .aborted()
            .map(|aborted| AbortedTransaction {
                producer: aborted.producer.get(),
                first: aborted.first.get(),
                marker: aborted.marker.get(),
                decided: aborted.decided.get(),
            });
        let transactions = TransactionsPart {
            producers: self.iter().filter_map(transactional_of).collect(),
            aborted: aborted.collect(),
        };
        let is_replica = self.undo.is_some() || generation > 0;
        SnapshotFile {
            state: ProducersFile {
                snapshot,
                transactions,
            },
            replica: is_replica.then(|| self.replica_part(generation, upto)),
        }
    }

    fn replica_part(&self, generation: u32, upto: Offset) -> ReplicaPart {
        let undo_from = self.undo.as_ref().map_or(upto, |undo| undo.from);
        debug_assert!(undo_from <= upto, "every later batch gets a step");
        let steps = self.undo.iter().flat_map(|undo| &undo.steps).map(|step| {
            let before = step.before.as_ref().map(|state| (step.id, state));
            UndoStep {
                last: step.last.get(),
                id: step.id.get(),
                producer: before.map(producer_of),
                transactional: before.and_then(transactional_of),
            }
        });
        let hidden = self.transactions.hidden_markers();
        ReplicaPart {
            generation,
            undo_from: undo_from.get(),
            steps: steps.collect(),
            hidden: hidden
                .map(|(first, marker)| (first.get(), marker.get()))
                .collect(),
        }
    }

    /// The table in a snapshot. It keeps undo steps, whatever the form of the snapshot.
    pub(crate) fn from_snapshot(file: &SnapshotFile) -> Self {
        let mut table = Self::from_state(&file.state);
        let mut undo = Undo {
            from: Offset::new(file.state.snapshot.upto),
            ..Undo::default()
        };
        if let Some(part) = &file.replica {
            undo.from = undo.from.min(Offset::new(part.undo_from));
            for step in &part.steps {
                let before = step.producer.as_ref();
                undo.push(Step {
                    last: Offset::new(step.last).min(Offset::MAX),
                    id: ProducerId::new(step.id),
                    before: before.map(|producer| state_of(producer, step.transactional.as_ref())),
                });
            }
            for (first, marker) in &part.hidden {
                table
                    .transactions
                    .hide_marker((Offset::new(*first), Offset::new(*marker)));
            }
        }
        table.undo = Some(Box::new(undo));
        table
    }

    fn from_state(file: &ProducersFile) -> Self {
        assert!(
            file.snapshot.producers.len() <= PRODUCERS_PER_PARTITION_MAX,
            "the caller has bounded the producers (I11)"
        );
        let mut table = Self::default();
        let mut transactional = file.transactions.producers.iter().peekable();
        for producer in &file.snapshot.producers {
            // Both lists are in the order of ids.
            let known = transactional.next_if(|known| known.id == producer.id);
            table.restore(ProducerId::new(producer.id), state_of(producer, known));
        }
        for aborted in &file.transactions.aborted {
            table.transactions.restore(Aborted {
                producer: ProducerId::new(aborted.producer),
                first: Offset::new(aborted.first),
                marker: Offset::new(aborted.marker),
                decided: Offset::new(aborted.decided),
            });
        }
        table
    }

    /// The committed state without the batches from `start` on. Recording those batches again gives the current state.
    pub(crate) fn to_origin(&self, start: Offset) -> Origin {
        let mut committed = Self {
            producers: self.producers.clone(),
            undo: self.undo.clone(),
            ..Self::default()
        };
        committed.roll_back(start);
        let mut file = committed.to_snapshot((LogId(0), 0), (start, 0)).state;
        for producer in &mut file.snapshot.producers {
            producer
                .batches
                .retain(|batch| batch.last_offset < start.get());
        }
        for producer in &mut file.transactions.producers {
            producer.open_since.take_if(|first| *first >= start.get());
        }
        let mut envelope = Envelope::default();
        if file.encode_into(&mut envelope).is_err() {
            invariant!("a bounded producer table can be archived");
        }
        let producers = Bytes::from(envelope.parts().concat());
        debug_assert!(
            producers.len() <= ORIGIN_BYTES_MAX,
            "a follower accepts every origin"
        );
        Origin { start, producers }
    }

    /// The table that a leader sent, or `None` if it is malformed.
    #[must_use]
    pub fn from_origin(origin: &Origin) -> Option<Self> {
        if origin.producers.len() > ORIGIN_BYTES_MAX || origin.start > Offset::MAX {
            return None;
        }
        let file = ProducersFile::decode(&origin.producers).ok()?;
        let (producers, start) = (&file.snapshot.producers, origin.start.get());
        let mut open = file
            .transactions
            .producers
            .iter()
            .filter_map(|one| one.open_since);
        let is_valid = file.snapshot.upto == start
            && producers.len() <= PRODUCERS_PER_PARTITION_MAX
            && producers.is_sorted_by(|a, b| a.id < b.id)
            && producers
                .iter()
                .all(|producer| is_valid_below(producer, start))
            && open.all(|first| first < start)
            && file.transactions.aborted.is_empty();
        is_valid.then(|| Self::from_state(&file))
    }
}

/// Whether a producer's numbers fit Kafka's types, and its batches end below `start`.
fn is_valid_below(producer: &Producer, start: u64) -> bool {
    let is_valid = |batch: &Batch| {
        (batch.first_offset..start).contains(&batch.last_offset)
            && i32::try_from(batch.first_sequence.max(batch.last_sequence)).is_ok()
    };
    i64::try_from(producer.id).is_ok()
        && i16::try_from(producer.epoch).is_ok()
        && producer.batches.iter().all(is_valid)
}

fn producer_of((id, state): (ProducerId, &ProducerState)) -> Producer {
    let batches = state.batches().iter().map(|batch| Batch {
        first_sequence: batch.first_sequence,
        last_sequence: batch.last_sequence,
        first_offset: batch.first_offset.get(),
        last_offset: batch.last_offset.get(),
        log_append_time: batch.log_append_time,
    });
    Producer {
        id: id.get(),
        epoch: state.epoch.get(),
        last_used_ms: state.last_used_ms,
        batches: batches.collect(),
    }
}

fn transactional_of((id, state): (ProducerId, &ProducerState)) -> Option<Transactional> {
    let is_known = state.transaction.is_some() || state.coordinator_epoch.is_some();
    is_known.then(|| Transactional {
        id: id.get(),
        open_since: state.transaction.map(Offset::get),
        coordinator_epoch: state.coordinator_epoch,
    })
}

fn state_of(producer: &Producer, known: Option<&Transactional>) -> ProducerState {
    let mut state = ProducerState::new(ProducerEpoch::new(producer.epoch), producer.last_used_ms);
    for batch in producer.batches.iter().take(PRODUCER_BATCHES_MAX) {
        state.push(StoredBatch {
            first_sequence: batch.first_sequence,
            last_sequence: batch.last_sequence,
            first_offset: Offset::new(batch.first_offset),
            last_offset: Offset::new(batch.last_offset),
            log_append_time: batch.log_append_time,
        });
    }
    if let Some(known) = known {
        state.transaction = known.open_since.map(Offset::new);
        state.coordinator_epoch = known.coordinator_epoch;
    }
    state
}
