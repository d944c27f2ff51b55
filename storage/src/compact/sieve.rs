//! Which records stay.
//!
//! Owns: the verdict on each batch; when tombstones were first seen.
//! Never: writes; changes a record.
//! Invariants: the newest record of a key stays, unless it is an expired tombstone. The newest batch of a producer keeps at
//! least its header.
//! Source: docs/design/kafka.md#compaction; KIP-534.

use bytes::BytesMut;
use model::batch::{BatchInfo, Record, Retained, clear_transaction, hollow, retain};
use model::limits::BLOCK_BYTES;
use model::offset::Offset;

use super::Job;
use super::keys::Keys;
use crate::disk::{Disk, IoError};
use crate::format::compacted::{SEEN_MAX, Seen, decode_extra};
use crate::format::layout::segment_path;

/// The verdict on a batch.
pub(super) enum Fate {
    /// The batch stays unchanged.
    Same,
    /// These bytes replace the batch.
    Changed(BytesMut),
    /// The batch is removed.
    Gone,
}

/// The rules for one job.
pub(super) struct Sieve<'j> {
    job: &'j Job,
    keys: Keys,
    /// All keys below it are known.
    upto: Offset,
    /// The end of the last segment that is rewritten.
    end: Offset,
    /// The times at which earlier compactions first saw each range of offsets.
    seen: Vec<Seen>,
    scratch: Vec<u8>,
}

impl<'j> Sieve<'j> {
    /// Reads from the old segments when their tombstones were first seen.
    pub(super) fn new<D: Disk>(
        disk: &D,
        job: &'j Job,
        (keys, upto): (Keys, Offset),
    ) -> Result<Self, IoError> {
        let mut seen: Vec<Seen> = Vec::new();
        for source in &job.sources {
            let Some(clean_upto) = source.clean_upto else {
                // The compacted segments come first, and only they have tombstone times.
                break;
            };
            let path = segment_path(job.tp, source.base, &source.uid);
            let header = disk.read(&path, 0, 2 * BLOCK_BYTES)?;
            for entry in decode_extra(&header)?.seen {
                let upto = entry.upto.min(clean_upto);
                if seen.last().is_none_or(|last| last.upto < upto) {
                    seen.push(Seen { upto, ..entry });
                }
            }
        }
        let mut anew = job.sources.iter().filter(|source| source.base < upto);
        let end = anew.next_back().map_or(Offset::ZERO, |last| last.upto);
        Ok(Self {
            job,
            keys,
            upto,
            end,
            seen,
            scratch: Vec::new(),
        })
    }

    /// The number of segments that are rewritten.
    pub(super) fn sources(&self) -> usize {
        let anew = self.job.sources.iter();
        anew.filter(|source| source.base < self.upto).count()
    }

    /// The first-seen times for the new segments, including this compaction.
    pub(super) fn seen_now(&self) -> Vec<Seen> {
        let mut seen = self.seen.clone();
        if seen.last().is_none_or(|last| last.upto < self.upto) {
            seen.push(Seen {
                upto: self.upto,
                at_ms: self.job.now_ms,
            });
        }
        let over = seen.partition_point(|one| self.is_past(one));
        seen.drain(..over.saturating_sub(1));
        while seen.len() > SEEN_MAX {
            // Merging two entries keeps some tombstones longer. The closest pair adds the least delay.
            let pairs = seen.iter().zip(seen.iter().skip(1));
            let gaps = pairs.map(|(one, next)| next.at_ms.saturating_sub(one.at_ms));
            let nearest = gaps.enumerate().min_by_key(|(_, gap)| *gap);
            seen.remove(nearest.map_or(0, |(at, _)| at));
        }
        debug_assert!(
            seen.is_sorted_by(|a, b| a.upto < b.upto),
            "tombstone times are sorted for a binary search"
        );
        seen
    }

    fn is_past(&self, seen: &Seen) -> bool {
        let age = self.job.now_ms.saturating_sub(seen.at_ms);
        u64::try_from(age).is_ok_and(|age| age >= self.job.tombstones_ms)
    }

    /// The verdict on a batch.
    pub(super) fn judge_batch(&mut self, info: &BatchInfo, batch: &[u8]) -> Result<Fate, IoError> {
        let is_needed_marker = info.is_control && !self.may_purge(info.base_offset);
        if info.base_offset >= self.upto || self.is_fence(info) || is_needed_marker {
            return Ok(Fate::Same);
        }
        if info.end_offset() == self.end {
            return Ok(self.judge_last(info, batch));
        }
        if info.is_control || is_aborted(self.job, info) {
            return Ok(self.leave_sequence(info, batch));
        }
        if info.is_empty() {
            return Ok(match self.is_newest_of_producer(info) {
                true => Fate::Same,
                false => Fate::Gone,
            });
        }
        let mut scratch = std::mem::take(&mut self.scratch);
        let retained = retain(batch, info, &mut scratch, |record| self.stays(info, record));
        self.scratch = scratch;
        let changed = match retained {
            Ok(Retained::All) if !info.is_transactional => return Ok(Fate::Same),
            // A batch with a valid checksum and undecodable records came from the client that way, so it stays.
            Ok(Retained::All) | Err(_) => BytesMut::from(batch),
            Ok(Retained::Some(batch)) => batch,
            Ok(Retained::None) => return Ok(self.leave_sequence(info, batch)),
        };
        Ok(Fate::Changed(committed(changed, info)))
    }

    /// The last batch of the range stays, so that readers reach the end. Its superseded records are still removed.
    fn judge_last(&mut self, info: &BatchInfo, batch: &[u8]) -> Fate {
        debug_assert!(
            info.end_offset() == self.end,
            "only the last batch must stay"
        );
        if info.is_control || info.is_empty() || is_aborted(self.job, info) {
            return Fate::Same;
        }
        let mut scratch = std::mem::take(&mut self.scratch);
        let keys = &self.keys;
        let retained = retain(batch, info, &mut scratch, |record| {
            let key = record.key;
            key.is_some_and(|key| !keys.has_newer(key, record.offset(info)))
        });
        self.scratch = scratch;
        match retained {
            Ok(Retained::Some(batch)) => Fate::Changed(batch),
            Ok(Retained::All | Retained::None) | Err(_) => Fate::Same,
        }
    }

    /// Whether the batch is the only marker that fences its producer's older epochs.
    fn is_fence(&self, info: &BatchInfo) -> bool {
        let producer = info.producer.filter(|_| info.is_control);
        producer.is_some_and(|one| self.job.fenced.contains(&(one.id, one.epoch)))
    }

    fn stays(&self, info: &BatchInfo, record: &Record<'_>) -> bool {
        debug_assert!(
            info.base_offset < self.upto,
            "records are removed only where all keys are known"
        );
        let offset = record.offset(info);
        let Some(key) = record.key else {
            // Kafka also removes records without a key. They were written before the topic became compacted.
            return false;
        };
        !self.keys.has_newer(key, offset) && (record.value.is_some() || !self.is_over(offset))
    }

    /// Whether a tombstone at this offset has outlived `delete.retention.ms`.
    fn is_over(&self, offset: Offset) -> bool {
        let at = self.seen.partition_point(|seen| seen.upto <= offset);
        self.may_purge(offset) && self.seen.get(at).is_some_and(|seen| self.is_past(seen))
    }

    /// Whether every replica has applied the tombstone or marker at this offset.
    fn may_purge(&self, offset: Offset) -> bool {
        offset < self.job.purge_upto
    }

    fn leave_sequence(&self, info: &BatchInfo, batch: &[u8]) -> Fate {
        debug_assert!(
            !self.is_fence(info),
            "a marker that fences old epochs is never removed"
        );
        debug_assert!(
            info.end_offset() != self.end,
            "the last batch is never removed"
        );
        match self.is_newest_of_producer(info) {
            true => Fate::Changed(committed(hollow(batch), info)),
            false => Fate::Gone,
        }
    }

    fn is_newest_of_producer(&self, info: &BatchInfo) -> bool {
        let has_sequence = info
            .producer
            .is_some_and(|producer| producer.base_sequence.is_some());
        has_sequence && self.job.newest.contains(&info.last_offset())
    }
}

/// Clears the transactional flag. The marker is removed, so the batch must not appear to wait for one.
fn committed(mut batch: BytesMut, info: &BatchInfo) -> BytesMut {
    if info.is_transactional {
        clear_transaction(&mut batch);
    }
    batch
}

/// Whether a batch belongs to a transaction that was aborted.
pub(super) fn is_aborted(job: &Job, info: &BatchInfo) -> bool {
    let Some(producer) = info.producer.filter(|_| info.is_transactional) else {
        // The batch is not part of a transaction.
        return false;
    };
    let at = info.base_offset;
    // The aborted transactions are sorted by marker offset.
    let from = job.aborted.partition_point(|aborted| aborted.marker < at);
    let mut later = job.aborted.iter().skip(from);
    later.any(|aborted| aborted.producer == producer.id && aborted.first <= at)
}
