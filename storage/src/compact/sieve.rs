//! Which records stay.
//!
//! Owns: the verdict on each batch; when tombstones were first seen.
//! Never: writes; changes a record.
//! Invariants: the newest record of a key stays, unless it is a tombstone that was seen long enough ago; the newest batch of a producer
//! leaves at least its header.
//! Source: kafka.md 3.6; KIP-534.

use bytes::BytesMut;
use model::batch::{BatchInfo, Record, Retained, clear_transaction, hollow, retain};
use model::limits::BLOCK_BYTES;
use model::offset::Offset;

use super::Job;
use super::keys::Keys;
use crate::disk::{Disk, IoError};
use crate::format::compacted::{SEEN_MAX, Seen, decode_extra};
use crate::format::layout::segment_path;

/// What becomes of a batch.
pub(super) enum Fate {
    /// It stays as it is.
    Same,
    /// This takes its place.
    Changed(BytesMut),
    /// It goes.
    Gone,
}

/// The rules for one job.
pub(super) struct Sieve<'j> {
    job: &'j Job,
    keys: Keys,
    /// All keys below it are known.
    upto: Offset,
    /// End of the last segment that is written anew.
    end: Offset,
    /// When earlier compactions saw records first.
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

    /// How many segments are written anew.
    pub(super) fn sources(&self) -> usize {
        let anew = self.job.sources.iter();
        anew.filter(|source| source.base < self.upto).count()
    }

    /// When which records were first seen, this compaction included.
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
            // With the later time of two a tombstone stays longer: the nearer they are, the less.
            let pairs = seen.iter().zip(seen.iter().skip(1));
            let gaps = pairs.map(|(one, next)| next.at_ms.saturating_sub(one.at_ms));
            let nearest = gaps.enumerate().min_by_key(|(_, gap)| *gap);
            seen.remove(nearest.map_or(0, |(at, _)| at));
        }
        seen
    }

    fn is_past(&self, seen: &Seen) -> bool {
        let age = self.job.now_ms.saturating_sub(seen.at_ms);
        u64::try_from(age).is_ok_and(|age| age >= self.job.tombstones_ms)
    }

    /// What becomes of a batch.
    pub(super) fn judge(&mut self, info: &BatchInfo, batch: &[u8]) -> Result<Fate, IoError> {
        if info.base_offset >= self.upto || self.is_fence(info) {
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
            // Its checksum holds, so it is what a client sent, and nobody can say what is in it.
            Ok(Retained::All) | Err(_) => BytesMut::from(batch),
            Ok(Retained::Some(batch)) => batch,
            Ok(Retained::None) => return Ok(self.leave_sequence(info, batch)),
        };
        Ok(Fate::Changed(committed(changed, info)))
    }

    /// The last batch of the range stays, so that readers reach the end; but no key has two records in what counts as clean.
    fn judge_last(&mut self, info: &BatchInfo, batch: &[u8]) -> Fate {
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

    /// Whether it is the marker that keeps earlier generations of its producer out: no batch of the newest one does.
    fn is_fence(&self, info: &BatchInfo) -> bool {
        let producer = info.producer.filter(|_| info.is_control);
        producer.is_some_and(|one| self.job.fenced.get(&one.id) == Some(&one.epoch))
    }

    fn stays(&self, info: &BatchInfo, record: &Record<'_>) -> bool {
        let offset = record.offset(info);
        // Kafka removes what has no key, too: it was written before the topic was compacted.
        let Some(key) = record.key else {
            return false;
        };
        !self.keys.has_newer(key, offset) && (record.value.is_some() || !self.is_over(offset))
    }

    /// Whether a tombstone there was seen so long ago that every reader had time to see it.
    fn is_over(&self, offset: Offset) -> bool {
        let at = self.seen.partition_point(|seen| seen.upto <= offset);
        self.seen.get(at).is_some_and(|seen| self.is_past(seen))
    }

    fn leave_sequence(&self, info: &BatchInfo, batch: &[u8]) -> Fate {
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

/// A batch whose transaction is over: its marker goes, so it must not look as if it waited for one.
fn committed(mut batch: BytesMut, info: &BatchInfo) -> BytesMut {
    if info.is_transactional {
        clear_transaction(&mut batch);
    }
    batch
}

/// Whether a batch belongs to a transaction that was aborted.
pub(super) fn is_aborted(job: &Job, info: &BatchInfo) -> bool {
    let Some(producer) = info.producer.filter(|_| info.is_transactional) else {
        return false;
    };
    let at = info.base_offset;
    // In the order of their markers.
    let from = job.aborted.partition_point(|aborted| aborted.marker < at);
    let mut later = job.aborted.iter().skip(from);
    later.any(|aborted| aborted.producer == producer.id && aborted.first <= at)
}
