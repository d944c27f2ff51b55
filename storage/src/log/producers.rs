//! The idempotence table of one partition: which batches each producer stored last, and whether it is in a transaction.
//!
//! Owns: admission of a producer's batch, the last five batches per producer, expiry, eviction.
//! Never: assigns offsets; decides durability.
//! Invariants: `admit` changes nothing; at most `PRODUCERS_PER_PARTITION_MAX` producers; the table is a
//! function of the batches in the log and of explicit expiry.
//! Source: docs/design/kafka.md#producer-state, docs/design/kafka.md#idempotence, KIP-98, KIP-360.

mod stored;
pub(crate) mod undo;

use std::collections::BTreeMap;

use model::batch::{BatchInfo, Marker};
use model::ids::{BatchSequence, ProducerEpoch, ProducerId};
use model::limits::{PRODUCER_BATCHES_MAX, PRODUCERS_PER_PARTITION_MAX};
use model::offset::Offset;

use crate::log::Admit;
use crate::log::transactions::Transactions;
use undo::{Step, Undo};

/// Milliseconds after which a silent producer is unknown. Kafka's `producer.id.expiration.ms`.
pub const PRODUCER_EXPIRATION_MS: i64 = 86_400_000;

/// Share of the table that one eviction removes: one eviction pays for many insertions.
const EVICTION_SHARE: usize = 16;

/// One batch that is in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredBatch {
    /// Sequence of its first record.
    pub first_sequence: u32,
    /// Sequence of its last record.
    pub last_sequence: u32,
    /// Offset of its first record.
    pub first_offset: Offset,
    /// Offset of its last record.
    pub last_offset: Offset,
    /// The time the broker stamped, ms, if it stamped one.
    pub log_append_time: Option<i64>,
}

/// The state of one producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerState {
    /// Its newest epoch.
    pub epoch: ProducerEpoch,
    /// Wall-clock milliseconds of its last batch.
    pub last_used_ms: i64,
    /// First record of its open transaction.
    pub transaction: Option<Offset>,
    /// Epoch of the coordinator that ended its last transaction.
    pub coordinator_epoch: Option<i32>,
    batches: [StoredBatch; PRODUCER_BATCHES_MAX],
    batch_count: usize,
}

impl ProducerState {
    /// A producer that has stored nothing yet in this epoch.
    #[must_use]
    pub fn new(epoch: ProducerEpoch, last_used_ms: i64) -> Self {
        let batches = [StoredBatch::default(); PRODUCER_BATCHES_MAX];
        Self {
            epoch,
            last_used_ms,
            transaction: None,
            coordinator_epoch: None,
            batches,
            batch_count: 0,
        }
    }

    /// Its last batches, oldest first.
    #[must_use]
    pub fn batches(&self) -> &[StoredBatch] {
        self.batches.get(..self.batch_count).unwrap_or(&[])
    }

    /// Adds the newest batch, and drops the oldest if five are stored.
    pub fn push(&mut self, batch: StoredBatch) {
        if self.batch_count == PRODUCER_BATCHES_MAX {
            self.batches.rotate_left(1);
            self.batch_count -= 1;
        }
        if let Some(slot) = self.batches.get_mut(self.batch_count) {
            *slot = batch;
            self.batch_count += 1;
        }
        assert!(self.batch_count <= PRODUCER_BATCHES_MAX);
    }

    /// [`Admit::Duplicate`] if this batch of the producer is one of its last.
    #[must_use]
    pub fn original_of(&self, info: &BatchInfo) -> Option<Admit> {
        let producer = info.producer.filter(|one| one.epoch == self.epoch)?;
        let first = producer.base_sequence?;
        self.find(first, first.wrapping_add(info.last_offset_delta))
    }

    #[inline]
    fn find(&self, first: BatchSequence, last: BatchSequence) -> Option<Admit> {
        let is_same = |batch: &&StoredBatch| {
            batch.first_sequence == first.get() && batch.last_sequence == last.get()
        };
        let original = self.batches().iter().find(is_same)?;
        Some(Admit::Duplicate {
            first: original.first_offset,
            last: original.last_offset,
            log_append_time: original.log_append_time,
        })
    }

    fn verdict(&self, epoch: ProducerEpoch, first: BatchSequence, last: BatchSequence) -> Admit {
        if epoch < self.epoch {
            return Admit::Fenced;
        }
        if epoch > self.epoch {
            return follows(BatchSequence::new(0), first);
        }
        if let Some(duplicate) = self.find(first, last) {
            return duplicate;
        }
        match self.batches().last() {
            Some(newest) => follows(
                BatchSequence::new(newest.last_sequence).wrapping_add(1),
                first,
            ),
            // A marker began this epoch, so the first batch must have sequence 0.
            None => follows(BatchSequence::new(0), first),
        }
    }

    fn is_expired(&self, now_ms: i64) -> bool {
        self.transaction.is_none()
            && now_ms.saturating_sub(self.last_used_ms) >= PRODUCER_EXPIRATION_MS
    }
}

fn follows(expected: BatchSequence, got: BatchSequence) -> Admit {
    if expected == got {
        return Admit::Fresh;
    }
    Admit::OutOfOrder {
        expected: expected.get(),
        got: got.get(),
    }
}

/// Every producer of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProducerTable {
    // Clients choose producer ids, so a hash map could be attacked with collisions.
    producers: BTreeMap<ProducerId, ProducerState>,
    transactions: Transactions,
    /// `None` in a sole log.
    undo: Option<Box<Undo>>,
}

impl ProducerTable {
    /// Checks a batch; changes nothing.
    #[must_use]
    pub fn admit(&self, now_ms: i64, info: &BatchInfo) -> Admit {
        let Some(producer) = info.producer else {
            // The producer is not idempotent.
            return Admit::Fresh;
        };
        let Some(first) = producer.base_sequence else {
            // A transaction marker has no sequence.
            return Admit::Fresh;
        };
        match self.producers.get(&producer.id) {
            Some(state) if !state.is_expired(now_ms) => state.verdict(
                producer.epoch,
                first,
                first.wrapping_add(info.last_offset_delta),
            ),
            Some(_) | None => Admit::Fresh,
        }
    }

    /// Records a batch that was appended at `base_offset`. `marker` is set if the batch ends a transaction.
    pub fn record(
        &mut self,
        now_ms: i64,
        (base_offset, info): (Offset, &BatchInfo),
        marker: Option<Marker>,
    ) {
        let Some(producer) = info.producer else {
            // The producer is not idempotent.
            return;
        };
        if let Some(undo) = &mut self.undo {
            undo.push(Step {
                last: Offset::new(base_offset.get() + u64::from(info.last_offset_delta)),
                id: producer.id,
                before: self.producers.get(&producer.id).copied(),
            });
        }
        let is_known = self.producers.contains_key(&producer.id);
        if !is_known && self.producers.len() >= PRODUCERS_PER_PARTITION_MAX {
            self.evict_least_recent();
        }
        let fresh = ProducerState::new(producer.epoch, now_ms);
        let state = self.producers.entry(producer.id).or_insert(fresh);
        if producer.epoch != state.epoch || state.is_expired(now_ms) {
            *state = ProducerState {
                transaction: state.transaction,
                coordinator_epoch: state.coordinator_epoch,
                ..fresh
            };
        }
        state.last_used_ms = state.last_used_ms.max(now_ms);
        if let Some(marker) = marker {
            state.coordinator_epoch = Some(marker.coordinator_epoch);
            if let Some(first) = state.transaction.take() {
                let ended = (producer.id, first);
                self.transactions.end(ended, base_offset, marker.outcome);
            }
        } else if info.is_transactional && state.transaction.is_none() {
            state.transaction = Some(base_offset);
            self.transactions.begin(base_offset);
        }
        let Some(first) = producer.base_sequence else {
            // A transaction marker has no sequence.
            return;
        };
        debug_assert!(
            state.epoch == producer.epoch,
            "sequences are remembered per epoch"
        );
        state.push(StoredBatch {
            first_sequence: first.get(),
            last_sequence: first.wrapping_add(info.last_offset_delta).get(),
            first_offset: base_offset,
            last_offset: Offset::new(base_offset.get() + u64::from(info.last_offset_delta)),
            log_append_time: info.is_log_append_time.then_some(info.max_timestamp),
        });
    }

    /// Puts a producer back as a snapshot had it; ignored when the table is full.
    pub fn restore(&mut self, id: ProducerId, state: ProducerState) {
        if self.producers.len() < PRODUCERS_PER_PARTITION_MAX {
            if let Some(first) = state.transaction {
                self.transactions.begin(first);
            }
            self.producers.insert(id, state);
        }
    }

    /// The state of one producer.
    #[must_use]
    pub fn get(&self, id: ProducerId) -> Option<&ProducerState> {
        self.producers.get(&id)
    }

    /// The partition's transactions.
    #[must_use]
    pub const fn transactions(&self) -> &Transactions {
        &self.transactions
    }

    /// The partition's transactions.
    pub const fn transactions_mut(&mut self) -> &mut Transactions {
        &mut self.transactions
    }

    /// Forgets producers that have been silent for too long.
    pub fn expire(&mut self, now_ms: i64) {
        self.producers.retain(|_, state| !state.is_expired(now_ms));
        if let Some(undo) = &mut self.undo {
            undo.shrink();
        }
    }

    /// Every producer in id order.
    pub fn iter(&self) -> impl Iterator<Item = (ProducerId, &ProducerState)> {
        self.producers.iter().map(|(id, state)| (*id, state))
    }

    /// Number of producers.
    #[must_use]
    pub fn len(&self) -> usize {
        self.producers.len()
    }

    /// Whether no producer is known, and no transaction.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.producers.is_empty() && self.transactions.is_empty()
    }

    /// Evicts the producers that have been idle longest. A producer with an open transaction stays, so that its marker can
    /// end it.
    fn evict_least_recent(&mut self) {
        assert!(
            self.producers.len() >= PRODUCERS_PER_PARTITION_MAX,
            "only a full table evicts"
        );
        let idle = self.producers.values();
        let idle = idle.filter(|state| state.transaction.is_none());
        let mut ages: Vec<i64> = idle.map(|state| state.last_used_ms).collect();
        if ages.is_empty() {
            return;
        }
        let victims = ages.len().div_ceil(EVICTION_SHARE);
        let (_, limit, _) = ages.select_nth_unstable(victims.saturating_sub(1));
        let limit = *limit;
        let mut left = victims;
        self.producers.retain(|_, state| {
            let is_idle = state.transaction.is_none() && state.last_used_ms <= limit;
            let is_victim = left > 0 && is_idle;
            left -= usize::from(is_victim);
            !is_victim
        });
        assert!(left == 0, "an eviction removes its whole share");
    }
}

#[cfg(test)]
mod tests;
