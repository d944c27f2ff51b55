//! The last batches that producers wrote under an earlier leader.
//!
//! Owns: a copy of each active producer's state, taken when a leadership begins.
//! Never: admits a new batch.
//! Invariants: a copy counts only while its batches are in the log; at most `COPIES_MAX` copies.
//! Source: docs/design/replication.md#overtaken-batches, KAFKA-9199.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use model::batch::BatchInfo;
use model::ids::ProducerId;
use model::offset::LeaderEpoch;
use model::time::{Instant, Now};
use storage::log::producers::ProducerState;
use storage::{Admit, LogId, Store};

/// How long a producer may still repeat a batch: librdkafka's delivery timeout, the longest of the defaults.
const MEMORY: Duration = Duration::from_secs(300);

/// Copies of one shard, which take about 10 MiB. The oldest make room.
const COPIES_MAX: usize = 32_768;

/// A producer of a log, and the leader epoch of its newest batch.
type Key = (LogId, ProducerId, LeaderEpoch);

/// The copies of one shard.
#[derive(Debug, Default)]
pub(super) struct Inherited {
    copies: BTreeMap<Key, ProducerState>,
    /// When each copy is forgotten, oldest first.
    order: VecDeque<(Instant, Key)>,
}

impl Inherited {
    /// Copies the producers that may still wait for an answer of an earlier leader.
    pub(super) fn take_over(&mut self, now: Now, store: &Store, log: LogId) {
        for (id, state) in store.producers(log) {
            let idle_ms = now.wall.as_millis().saturating_sub(state.last_used_ms);
            let is_active = i128::from(idle_ms) < MEMORY.as_millis().cast_signed();
            if is_active && let Some(epoch) = written_in(store, log, state) {
                let key = (log, id, epoch);
                if self.copies.insert(key, *state).is_none() {
                    self.order.push_back((now.instant.after(MEMORY), key));
                }
            }
        }
        self.forget_old(now);
    }

    pub(super) fn forget_old(&mut self, now: Now) {
        while let Some((until, key)) = self.order.front()
            && (*until <= now.instant || self.order.len() > COPIES_MAX)
        {
            self.copies.remove(key);
            self.order.pop_front();
        }
        debug_assert_eq!(self.copies.len(), self.order.len(), "every copy expires");
    }

    /// Checks a producer's batch. A retry is a duplicate even if newer batches have pushed it out of the log's table.
    #[inline]
    pub(super) fn admit(&self, store: &Store, now: Now, log: LogId, info: &BatchInfo) -> Admit {
        match store.admit(now, log, info) {
            gap @ Admit::OutOfOrder { .. } => self.find(store, log, info).unwrap_or(gap),
            verdict => verdict,
        }
    }

    #[cold]
    fn find(&self, store: &Store, log: LogId, info: &BatchInfo) -> Option<Admit> {
        let id = info.producer?.id;
        let later = self.copies.range((log, id, LeaderEpoch::ZERO)..);
        later
            .take_while(|(key, _)| (key.0, key.1) == (log, id))
            // This replica may have followed another leader in between, and cut its log.
            .filter(|(key, state)| written_in(store, log, state) == Some(key.2))
            .find_map(|(_, state)| state.original_of(info))
    }
}

/// The leader epoch that the log now has at the producer's newest batch.
fn written_in(store: &Store, log: LogId, state: &ProducerState) -> Option<LeaderEpoch> {
    let offset = state.batches().last()?.last_offset;
    let is_stored = offset < store.bounds(log)?.log_end;
    store.epoch_at(log, offset).filter(|_| is_stored)
}
