//! Reading the logs of partitions that were taken over.
//!
//! Owns: the read position of each.
//! Never: understands a record.
//! Invariants: a partition is read from its log start to its high watermark, and is served only when that has
//! reached the end of the log at the election;
//! one call reads a bounded part; a partition with unreadable records is closed, not served in
//! part.
//! Source: docs/design/kafka.md#classic-groups; docs/design/kafka.md#internal-topics.

use bytes::Bytes;
use model::batch::{BatchError, Batches, Marker, Records};
use model::ids::TopicPartition;
use model::offset::Offset;
use model::time::{Now, Timestamp};
use storage::{LogId, ReadBudget, ReadOutcome, Store};

use super::{Guest, Host, Replayed, Topics};

/// Bytes of records replayed per step.
const STEP_BYTES: usize = 1 << 20;

/// Steps per call; the rest follows with the next one.
const STEPS_MAX: usize = 8;

/// A partition that is being read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    log: LogId,
    pub(super) partition: TopicPartition,
    next: Offset,
    /// The log end at the election.
    end: Offset,
    /// A disk read is in flight, or the high watermark has to rise.
    is_waiting: bool,
}

impl Load {
    /// The last leader may have acknowledged records above the high watermark that this one has heard of.
    fn is_complete(&self, high_watermark: Offset) -> bool {
        high_watermark >= self.end
    }
}

impl<G: Guest> Host<G> {
    /// Coordinates a partition from now on, once its log is committed and read up to `end`; nothing happens the second time.
    pub fn take_over(&mut self, partition: TopicPartition, log: LogId, end: Offset) {
        if self.partitions.contains_key(&partition) {
            return;
        }
        self.begin_load(partition);
        debug_assert!(
            self.loads.iter().all(|load| load.log != log),
            "a log belongs to one partition"
        );
        self.loads.push_back(Load {
            log,
            partition,
            next: Offset::ZERO,
            end,
            is_waiting: false,
        });
    }

    /// Loads a partition again if unreadable records have closed it.
    pub fn reopen(&mut self, partition: TopicPartition, log: LogId, end: Offset) {
        if self.partitions.get(&partition) == Some(&super::Stage::Closed) {
            self.partitions.remove(&partition);
            self.take_over(partition, log, end);
            debug_assert!(self.can_load(), "the load begins at once");
        }
    }

    /// Whether [`Self::load`] can go on right now.
    pub fn can_load(&self) -> bool {
        // Asked after every input. The test for emptiness is cheaper than setting up the iterator.
        !self.loads.is_empty() && self.loads.iter().any(|load| !load.is_waiting)
    }

    /// Resumes a load after a disk read or a rise of the high watermark.
    pub fn handle_readable(&mut self, log: LogId) {
        for load in self.loads.iter_mut().filter(|load| load.log == log) {
            load.is_waiting = false;
        }
    }

    /// Replays a bounded part of the loading partitions; `true` if that finished one.
    pub fn load(&mut self, now: Now, store: &mut Store, topics: &dyn Topics) -> bool {
        let before = self.loads.len();
        for _ in 0..STEPS_MAX {
            let at = self.loads.iter().position(|load| !load.is_waiting);
            let Some(load) = at.and_then(|at| self.loads.remove(at)) else {
                break;
            };
            debug_assert!(
                self.loads
                    .iter()
                    .all(|other| other.partition != load.partition),
                "a partition has one load"
            );
            let unfinished = self.load_step(now, load, store, topics);
            self.loads.extend(unfinished);
        }
        self.loads.len() < before
    }

    /// One read of one load; `None` once it is complete or cannot be. A step that reads nothing below the high
    /// watermark would be repeated for ever, so it ends the load.
    fn load_step(
        &mut self,
        now: Now,
        load: Load,
        store: &mut Store,
        topics: &dyn Topics,
    ) -> Option<Load> {
        debug_assert!(!load.is_waiting, "a load waits for its read");
        debug_assert!(
            matches!(self.check(load.partition), Err(super::Unserved::Loading)),
            "a served partition is never replayed"
        );
        let bounds = store.bounds(load.log);
        let Some((bounds, upto)) = bounds.zip(store.committed_upto(load.log)) else {
            return self.give_up_load(load);
        };
        let from = load.next.max(bounds.log_start);
        if from >= upto {
            if !load.is_complete(upto) {
                return Some(Load {
                    is_waiting: true,
                    ..load
                });
            }
            self.finish_load(now, load.partition, topics);
            debug_assert!(
                self.check(load.partition).is_ok(),
                "a replayed partition is served"
            );
            return None;
        }
        let budget = ReadBudget {
            bytes_max: STEP_BYTES,
            at_least_one: true,
        };
        match store.read(now, load.log, from, upto, budget) {
            ReadOutcome::Pending => Some(Load {
                is_waiting: true,
                ..load
            }),
            ReadOutcome::Ready { records, .. } => {
                let replayed = records.iter().try_fold(from, |next, chunk| {
                    Some(self.replay(load.partition, chunk).ok()??.next().max(next))
                });
                match replayed.filter(|next| *next > from) {
                    Some(next) => Some(Load { next, ..load }),
                    None => self.give_up_load(load),
                }
            }
            ReadOutcome::Damaged(_) => self.give_up_load(load),
        }
    }

    /// Closes the partition, so that unreadable state is not silently lost.
    fn give_up_load(&mut self, load: Load) -> Option<Load> {
        debug_assert!(
            self.check(load.partition).is_err(),
            "a load never closes a served partition"
        );
        self.close(load.partition);
        None
    }

    /// Replays whole batches; gives the last offset in them, `None` if there is no batch.
    fn replay(
        &mut self,
        partition: TopicPartition,
        chunk: &Bytes,
    ) -> Result<Option<Offset>, BatchError> {
        debug_assert_eq!(
            self.check(partition),
            Err(super::Unserved::Loading),
            "a guest gets records only while it loads"
        );
        let mut last = None;
        let mut scratch = Vec::new();
        for batch in Batches::new(chunk) {
            let (info, batch) = batch?;
            last = Some(info.last_offset());
            let writer = info.producer.map(|producer| producer.id);
            if info.is_control {
                if let Some((marker, id)) = Marker::read(batch, &info)?.zip(writer) {
                    self.guest.replay_end(partition, id, marker.outcome);
                }
                continue;
            }
            for record in Records::open(batch, &info, &mut scratch)? {
                let record = record?;
                let replayed = Replayed {
                    key: record.key.unwrap_or_default(),
                    value: record.value,
                    timestamp: Timestamp::from_millis(record.timestamp(&info)),
                    transaction: writer.filter(|_| info.is_transactional),
                };
                self.guest.replay(partition, replayed);
            }
        }
        Ok(last)
    }
}
