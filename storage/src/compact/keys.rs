//! The newest offset of every key written since the last compaction.
//!
//! Owns: [`Keys`].
//! Never: stores a key. Two hashes with secret seeds stand for it.
//! Invariants: the map is bounded. Keys that do not fit wait for the next job.
//! Source: docs/design/kafka.md#compaction.

use std::hash::{DefaultHasher, Hasher};

use model::batch::{BatchInfo, Records};
use model::map::FastMap;
use model::offset::Offset;
use model::prng::Prng;

use super::reading::Reading;
use super::sieve::is_aborted;
use super::{Job, Source};
use crate::disk::{Disk, IoError};

/// Newest offsets by key.
pub(super) struct Keys {
    newest: FastMap<(u64, u64), u64>,
    seeds: (u64, u64),
    limit: usize,
}

impl Keys {
    /// Reads the uncompacted records. Returns their keys and the offset up to which the map is complete.
    pub(super) fn collect<D: Disk>(disk: &D, job: &Job) -> Result<(Self, Offset), IoError> {
        let mut prng = Prng::new(!job.seed);
        let mut keys = Self {
            newest: FastMap::default(),
            seeds: (prng.next_u64(), prng.next_u64()),
            limit: job.keys_max,
        };
        let is_dirty = |source: &&Source| source.clean_upto.is_none_or(|upto| upto < source.upto);
        for source in job.sources.iter().filter(is_dirty) {
            if let Some(full_at) = keys.note_source(disk, job, source)? {
                return Ok((keys, full_at));
            }
        }
        let end = job.sources.last().map_or(Offset::ZERO, |last| last.upto);
        Ok((keys, end))
    }

    /// Adds the keys of one segment. Returns the offset at which the map became full, if it did.
    fn note_source<D: Disk>(
        &mut self,
        disk: &D,
        job: &Job,
        source: &Source,
    ) -> Result<Option<Offset>, IoError> {
        debug_assert!(
            source.clean_upto.is_none_or(|upto| upto < source.upto),
            "a fully compacted segment has no new keys"
        );
        let clean_upto = source.clean_upto.unwrap_or(source.base);
        let counts = |info: &BatchInfo| {
            info.base_offset >= clean_upto && !info.is_control && !is_aborted(job, info)
        };
        let mut scratch = Vec::new();
        let mut reading = Reading::new(job, source);
        while let Some(piece) = reading.next(disk)? {
            for (info, batch) in piece.batches().filter(|(info, _)| counts(info)) {
                if !self.has_room(&info) {
                    return Ok(Some(info.base_offset));
                }
                self.add_keys((&info, batch), &mut scratch);
            }
        }
        Ok(None)
    }

    fn add_keys(&mut self, (info, batch): (&BatchInfo, &[u8]), scratch: &mut Vec<u8>) {
        debug_assert!(self.has_room(info), "the key map stays bounded");
        debug_assert!(!info.is_control, "a transaction marker has no user key");
        let Ok(records) = Records::open(batch, info, scratch) else {
            // A batch that cannot be decoded stays unchanged and replaces nothing.
            return;
        };
        for record in records.map_while(Result::ok) {
            if let Some(key) = record.key {
                let hash = self.hash(key);
                self.newest.insert(hash, record.offset(info).get());
            }
        }
    }

    /// Whether a record with this key came after `offset`.
    pub(super) fn has_newer(&self, key: &[u8], offset: Offset) -> bool {
        let newest = self.newest.get(&self.hash(key));
        newest.is_some_and(|newest| *newest > offset.get())
    }

    fn has_room(&self, info: &BatchInfo) -> bool {
        let more = usize::try_from(info.records).unwrap_or(usize::MAX);
        self.newest.is_empty() || self.newest.len().saturating_add(more) <= self.limit
    }

    fn hash(&self, key: &[u8]) -> (u64, u64) {
        let hash = |seed: u64| {
            let mut hasher = DefaultHasher::new();
            hasher.write_u64(seed);
            hasher.write(key);
            hasher.finish()
        };
        (hash(self.seeds.0), hash(self.seeds.1))
    }
}
