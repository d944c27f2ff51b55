//! Looking up records by timestamp: index, then batches, then the exact record.
//!
//! Owns: the walk from segment to block to batch to record.
//! Never: answers with a batch's base offset when the record can be read.
//! Invariants: the search moves forward, so it finds the first matching record. One call searches a bounded number of
//! bytes, even if headers are wrong.
//! Source: docs/design/kafka.md#indexes, docs/design/kafka.md#offset-lookup.

use bytes::Bytes;
use model::batch::parked::is_hidden;
use model::batch::{BatchInfo, Records};
use model::offset::Offset;

use super::index_load::IndexLoads;
use super::{Fetching, Reader, Sources};
use crate::cache::CachedBatch;
use crate::ids::{LogId, SegmentAt};
use crate::log::TimeLookup;
use crate::log::state::Log;

/// The result of one search step.
enum Step {
    Next(Offset),
    Answer(TimeLookup),
}

/// The saved position of a waiting lookup. It guarantees progress even with a small cache.
#[derive(Clone, Copy, Debug)]
pub(super) struct Resume {
    log: LogId,
    /// `None` during the search for the largest timestamp.
    timestamp: Option<i64>,
    upto: Offset,
    from: Offset,
    /// Largest timestamp below `from`.
    largest: i64,
}

/// Lookups remembered at once.
const RESUMES_MAX: usize = 64;

/// One call yields after searching this many bytes without a match. Each header with a timestamp that none of its records
/// has costs one batch.
const SEARCH_BYTES_MAX: usize = 4 << 20;

/// The handling of a batch whose header has a timestamp that none of its records has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trust {
    /// Continue, because a later batch may match.
    Records,
    /// Answer with the batch's largest record timestamp.
    Header,
}

/// The target of a search.
#[derive(Clone, Copy)]
struct Wanted {
    timestamp: i64,
    trust: Trust,
    from: Offset,
    upto: Offset,
}

impl Reader {
    pub(crate) fn look_up_timestamp(
        &mut self,
        sources: &mut Sources<'_>,
        id: LogId,
        timestamp: i64,
        upto: Offset,
    ) -> TimeLookup {
        let Some(log) = sources.shared.logs.get(&id) else {
            // The caller may hold the id of a deleted log.
            return TimeLookup::NotFound;
        };
        let upto = upto.min(log.log_end);
        let from = log.log_start;
        self.search_log(
            sources,
            id,
            Wanted {
                timestamp,
                trust: Trust::Records,
                from,
                upto,
            },
        )
    }

    pub(crate) fn look_up_header(
        &mut self,
        sources: &mut Sources<'_>,
        id: LogId,
        timestamp: i64,
    ) -> TimeLookup {
        debug_assert!(timestamp >= 0, "a batch without a timestamp is never found");
        let Some(log) = sources.shared.logs.get(&id) else {
            // The caller may hold the id of a deleted log.
            return TimeLookup::NotFound;
        };
        let wanted = Wanted {
            timestamp,
            trust: Trust::Header,
            from: log.log_start,
            upto: log.log_end,
        };
        self.search_log(sources, id, wanted)
    }

    fn search_log(
        &mut self,
        sources: &mut Sources<'_>,
        id: LogId,
        mut wanted: Wanted,
    ) -> TimeLookup {
        let key = (id, Some(wanted.timestamp), wanted.upto);
        if let Some(resume) = self.saved_progress(key) {
            wanted.from = wanted.from.max(resume.from);
        }
        if wanted.trust == Trust::Records {
            // A lookup of "an hour ago" asks for a later time at each try. What was too old before is too old for it.
            let is_earlier = |one: &&Resume| {
                one.log == id && one.timestamp.is_some_and(|time| time <= wanted.timestamp)
            };
            let passed = self.resumes.iter().filter(is_earlier);
            wanted.from = passed
                .map(|one| one.from.min(one.upto))
                .fold(wanted.from, Offset::max);
        }
        self.searched = 0;
        while wanted.from < wanted.upto {
            match self.next_step(sources, id, wanted) {
                Step::Next(from) => {
                    assert!(from > wanted.from, "the walk goes forward");
                    wanted.from = from;
                    if self.searched > SEARCH_BYTES_MAX {
                        self.save_progress(key, wanted.from, -1);
                        return TimeLookup::Yielded;
                    }
                }
                Step::Answer(TimeLookup::Pending) => {
                    self.save_progress(key, wanted.from, -1);
                    return TimeLookup::Pending;
                }
                Step::Answer(answer) => return answer,
            }
        }
        TimeLookup::NotFound
    }

    /// The position that an earlier call of the same lookup reached.
    fn saved_progress(&self, key: (LogId, Option<i64>, Offset)) -> Option<Resume> {
        self.resumes
            .iter()
            .find(|resume| resume.key() == key)
            .copied()
    }

    /// Drops the saved lookups of a log because compaction or a cut changed its records.
    pub(crate) fn forget_lookups(&mut self, id: LogId) {
        self.resumes.retain(|resume| resume.log != id);
    }

    fn save_progress(&mut self, key: (LogId, Option<i64>, Offset), from: Offset, largest: i64) {
        let (log, timestamp, upto) = key;
        let resume = Resume {
            log,
            timestamp,
            upto,
            from,
            largest,
        };
        if let Some(known) = self.resumes.iter_mut().find(|resume| resume.key() == key) {
            *known = resume;
            return;
        }
        if self.resumes.len() >= RESUMES_MAX {
            self.resumes.pop_front();
        }
        self.resumes.push_back(resume);
        assert!(
            self.resumes.len() <= RESUMES_MAX,
            "the saved lookups are bounded"
        );
    }

    fn next_step(&mut self, sources: &mut Sources<'_>, id: LogId, wanted: Wanted) -> Step {
        debug_assert!(
            self.searched <= SEARCH_BYTES_MAX,
            "a lookup yields when its budget is used"
        );
        let log = sources.shared.logs.live(id);
        debug_assert!(
            wanted.from >= log.log_start,
            "a lookup never finds a deleted record"
        );
        let buffer_start = log.buffer.first_offset().unwrap_or(log.log_end);
        if wanted.from >= buffer_start {
            return self.search_buffer(log, wanted);
        }
        if let Some(hole) = log.hole_at(wanted.from) {
            // The search skips a hole and answers with the first readable match.
            return Step::Next(hole.upto);
        }
        let Some(segment) = log.segment_of(wanted.from) else {
            let next = log
                .segments
                .iter()
                .find(|segment| segment.base > wanted.from);
            return Step::Next(next.map_or(buffer_start, |segment| segment.base.min(buffer_start)));
        };
        if segment.max_timestamp < wanted.timestamp {
            return Step::Next(segment.upto);
        }
        let at = SegmentAt {
            log: id,
            segment: segment.key,
        };
        let end = segment.upto;
        let Some(index) = &segment.index else {
            IndexLoads::load_index(sources.shared, at);
            return Step::Answer(TimeLookup::Pending);
        };
        match index.block_with_timestamp(wanted.from, wanted.timestamp) {
            None => Step::Next(end),
            Some(block) if block.base > wanted.from => Step::Next(block.base),
            Some(_) => self.search_cached(sources, id, wanted),
        }
    }

    fn search_cached(&mut self, sources: &mut Sources<'_>, id: LogId, wanted: Wanted) -> Step {
        let Some(block) = sources.shared.cache.find_block(id, wanted.from) else {
            // The block is not cached.
            return match self.fetch_block(sources, id, wanted.from) {
                Fetching::Pending => Step::Answer(TimeLookup::Pending),
                Fetching::Damaged => Step::Answer(TimeLookup::Damaged(wanted.from)),
            };
        };
        let end = block.last().map_or(wanted.from, Offset::next);
        let is_candidate = |batch: &&CachedBatch| {
            batch.max_timestamp >= wanted.timestamp && batch.base < wanted.upto
        };
        let batches: Vec<(Offset, Bytes)> = block
            .batches_from(wanted.from)
            .iter()
            .filter(is_candidate)
            .map(|batch| (batch.last, block.batch_bytes(batch)))
            .collect();
        self.search_batches(batches, wanted)
            .unwrap_or(Step::Next(end))
    }

    /// `None` if no record of these qualifies.
    fn search_batches(&mut self, batches: Vec<(Offset, Bytes)>, wanted: Wanted) -> Option<Step> {
        debug_assert!(
            batches.is_sorted_by_key(|(last, _)| *last),
            "the first match has the lowest offset"
        );
        for (last, bytes) in batches {
            if let Some((offset, timestamp)) = self.search_batch(&bytes, wanted) {
                return Some(Step::Answer(TimeLookup::Found(offset, timestamp)));
            }
            if self.searched > SEARCH_BYTES_MAX {
                return Some(Step::Next(last.next()));
            }
        }
        None
    }

    fn search_buffer(&mut self, log: &Log, wanted: Wanted) -> Step {
        debug_assert!(
            wanted.from >= log.segment_upto,
            "the segments are searched first"
        );
        let batches: Vec<(Offset, Bytes)> = log
            .buffer
            .iter_from(wanted.from)
            .take_while(|batch| batch.base < wanted.upto)
            .filter(|batch| batch.max_timestamp >= wanted.timestamp)
            .map(|batch| (batch.last, batch.bytes.clone()))
            .collect();
        self.search_batches(batches, wanted)
            .unwrap_or(Step::Answer(TimeLookup::NotFound))
    }

    /// First record of a batch that qualifies.
    fn search_batch(&mut self, bytes: &[u8], wanted: Wanted) -> Option<(Offset, i64)> {
        let info = BatchInfo::parse_header(bytes).ok()?;
        self.scratch.clear();
        let found = self.search_records(bytes, &info, wanted);
        self.searched += bytes.len().max(self.scratch.len());
        debug_assert!(
            found.is_none_or(|(offset, _)| (wanted.from..wanted.upto).contains(&offset)),
            "a lookup finds only visible records"
        );
        found
    }

    fn search_records(
        &mut self,
        bytes: &[u8],
        info: &BatchInfo,
        wanted: Wanted,
    ) -> Option<(Offset, i64)> {
        let is_inside = |offset: Offset| offset >= wanted.from && offset < wanted.upto;
        let Ok(records) = Records::open(bytes, info, &mut self.scratch) else {
            // The records cannot be decoded, so the batch is the closest answer.
            let base = info.base_offset.max(wanted.from);
            return is_inside(base).then_some((base, info.max_timestamp));
        };
        let mut largest: Option<(Offset, i64)> = None;
        for record in records.map_while(Result::ok) {
            let (offset, timestamp) = (record.offset(info), record.timestamp(info));
            // The largest timestamp of a header stands even if its records are hidden.
            let is_skipped = wanted.trust == Trust::Records && is_hidden(&record, info);
            if !is_inside(offset) || is_skipped {
                continue;
            }
            if timestamp >= wanted.timestamp {
                return Some((offset, timestamp));
            }
            if largest.is_none_or(|(_, known)| timestamp > known) {
                largest = Some((offset, timestamp));
            }
        }
        match wanted.trust {
            Trust::Records => None,
            Trust::Header => largest,
        }
    }

    pub(crate) fn look_up_max_timestamp(
        &mut self,
        sources: &mut Sources<'_>,
        id: LogId,
        upto: Offset,
    ) -> TimeLookup {
        let Some(log) = sources.shared.logs.get(&id) else {
            // The caller may hold the id of a deleted log.
            return TimeLookup::NotFound;
        };
        let upto = upto.min(log.log_end);
        let from = log.log_start;
        match self.largest_timestamp(sources, id, (from, upto)) {
            Ok(timestamp) if timestamp < 0 => TimeLookup::NotFound,
            Ok(timestamp) => self.search_log(
                sources,
                id,
                Wanted {
                    timestamp,
                    trust: Trust::Header,
                    from,
                    upto,
                },
            ),
            Err(answer) => answer,
        }
    }

    /// The largest header timestamp in `[from, upto)`, or -1. It uses the summaries of whole segments and blocks where it
    /// can.
    fn largest_timestamp(
        &mut self,
        sources: &mut Sources<'_>,
        id: LogId,
        (from, upto): (Offset, Offset),
    ) -> Result<i64, TimeLookup> {
        let key = (id, None, upto);
        let (mut next, mut largest) = (from, -1);
        if let Some(resume) = self
            .saved_progress(key)
            .filter(|resume| resume.from >= from)
        {
            (next, largest) = (resume.from, resume.largest);
        }
        while next < upto {
            match self.largest_step(sources, id, (next, upto)) {
                Ok((reached, timestamp)) => {
                    assert!(reached > next, "the walk goes forward");
                    next = reached;
                    largest = largest.max(timestamp);
                }
                Err(answer) => {
                    self.save_progress(key, next, largest);
                    return Err(answer);
                }
            }
        }
        self.save_progress(key, next, largest);
        Ok(largest)
    }

    fn largest_step(
        &mut self,
        sources: &mut Sources<'_>,
        id: LogId,
        (from, upto): (Offset, Offset),
    ) -> Result<(Offset, i64), TimeLookup> {
        let log = sources.shared.logs.live(id);
        debug_assert!(upto <= log.log_end, "a lookup stays inside the log");
        let buffer_start = log.buffer.first_offset().unwrap_or(log.log_end);
        if from >= buffer_start {
            let batches = log
                .buffer
                .iter_from(from)
                .take_while(|batch| batch.base < upto);
            return Ok((
                upto,
                batches.map(|batch| batch.max_timestamp).max().unwrap_or(-1),
            ));
        }
        if let Some(hole) = log.hole_at(from) {
            return Ok((hole.upto, -1));
        }
        let Some(segment) = log.segment_of(from) else {
            let next = log.segments.iter().find(|segment| segment.base > from);
            return Ok((
                next.map_or(buffer_start, |next| next.base.min(buffer_start)),
                -1,
            ));
        };
        if segment.base >= from && segment.upto <= upto {
            return Ok((segment.upto, segment.max_timestamp));
        }
        let at = SegmentAt {
            log: id,
            segment: segment.key,
        };
        let end = segment.upto;
        let Some(index) = &segment.index else {
            IndexLoads::load_index(sources.shared, at);
            return Err(TimeLookup::Pending);
        };
        match index.block_of(from) {
            None => Ok((end, -1)),
            Some(block) if block.base >= from && block.upto <= upto => {
                Ok((block.upto, block.max_timestamp))
            }
            Some(_) => self.largest_cached(sources, id, (from, upto)),
        }
    }

    fn largest_cached(
        &mut self,
        sources: &mut Sources<'_>,
        id: LogId,
        (from, upto): (Offset, Offset),
    ) -> Result<(Offset, i64), TimeLookup> {
        let Some(block) = sources.shared.cache.find_block(id, from) else {
            return Err(match self.fetch_block(sources, id, from) {
                Fetching::Pending => TimeLookup::Pending,
                Fetching::Damaged => TimeLookup::Damaged(from),
            });
        };
        let end = block.last().map_or(from, Offset::next);
        let inside = block
            .batches_from(from)
            .iter()
            .take_while(|batch| batch.base < upto);
        Ok((
            end,
            inside.map(|batch| batch.max_timestamp).max().unwrap_or(-1),
        ))
    }
}

impl Resume {
    fn key(&self) -> (LogId, Option<i64>, Offset) {
        (self.log, self.timestamp, self.upto)
    }
}
