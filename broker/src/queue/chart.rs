//! The priorities of one partition: which scheme holds where, and how many records of each level a block has.
//!
//! Owns: the editions of levels and rules, the marks that all queues of the partition share, and the level of a record.
//! Never: changes the scheme of an offset that a queue may have counted; writes a mark to a disk.
//! Invariants: Q5, a mark may count too many records, never too few, and a block without a mark may have any level. The
//! marks and the editions are bounded (Q6).
//! Source: docs/design/priorities.md#editions, docs/design/priorities.md#marks.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use model::batch::parked::is_hidden;
use model::batch::{BatchInfo, Records};
use model::filter::Candidate;
use model::ids::PartitionId;
use model::limits::priority::{BATCH_WORK_BYTES, EDITIONS_MAX, LEVELS_MAX, MARKS_MAX};
use model::limits::queue::RANGES_MAX;
use model::offset::Offset;
use model::priority::{Cause, Scheme};
use model::time::Now;

use super::source::{Later, Read, Source, UNAVAILABLE_OFFSETS};
use super::window::{Span, length};

/// Bytes of one read, and so of a new mark.
const BLOCK_BYTES: usize = 64 << 10;
/// Bytes that one call of the board reads or decompresses in order to sort. Each queue still gets one step.
const TURN_BYTES_MAX: usize = 1 << 20;
/// What a step costs at least, in such bytes.
const STEP_BYTES: usize = 1 << 10;
/// What a record costs besides the rules, in such bytes.
const RECORD_BYTES: usize = 64;

/// Records of each level.
pub(super) type Counts = [u64; LEVELS_MAX];

/// A scheme, and the first offset for which it holds.
pub(super) type Edition = (Offset, Scheme);

/// The priorities of one partition. It is empty, and owns no memory, if the partition has never had any.
#[derive(Debug, Default)]
pub struct Chart {
    /// In rising order. Offsets below the first have one level.
    pub(super) editions: Vec<Edition>,
    /// The topic's scheme, while there is no room for another edition.
    pub(super) postponed: Option<Scheme>,
    /// Each block by its first offset, with its end.
    marks: BTreeMap<Offset, (Offset, Counts)>,
    /// The levels of the records that an operator is putting back; `None` for one that cannot be read.
    looked_up: BTreeMap<Offset, Option<u8>>,
}

impl Source<'_> {
    /// Ends a loop that has more to sort, if this call of the board has done enough.
    pub(super) const fn check_turn(&self, steps: usize) -> Result<(), Later> {
        match steps > 0 && self.sorted_bytes >= TURN_BYTES_MAX {
            true => Err(Later::Turn),
            false => Ok(()),
        }
    }
}

impl Chart {
    /// Takes the editions of a side log; `true` if some began beyond the end of the log, which has lost records then.
    pub(super) fn open(&mut self, editions: Vec<Edition>, log_end: Offset) -> bool {
        debug_assert!(editions.len() <= EDITIONS_MAX, "the record was checked");
        *self = Self::default();
        let is_cut = editions.last().is_some_and(|(from, _)| *from > log_end);
        for (from, scheme) in editions {
            self.begin(from.min(log_end), scheme);
        }
        debug_assert!(
            self.editions.is_sorted_by(|a, b| a.0 < b.0),
            "an offset has one scheme"
        );
        is_cut
    }

    pub(super) fn is_used(&self) -> bool {
        !self.editions.is_empty()
    }

    /// Whether new records go by this scheme.
    pub(super) fn is_current(&self, scheme: &Scheme) -> bool {
        let last = self.editions.last();
        last.map_or(scheme.levels() == 1, |(_, last)| last == scheme)
    }

    /// Makes a scheme hold from an offset on, or postpones it. No queue can come back to an offset below `needed` by itself.
    pub(super) fn adopt(&mut self, scheme: Scheme, from: Offset, needed: Offset) -> bool {
        debug_assert!(!self.is_current(&scheme), "an edition is a change");
        let is_done = |(next, _): &Edition| *next <= needed;
        if self.editions.len() == EDITIONS_MAX && self.editions.get(1).is_some_and(is_done) {
            self.editions.remove(0);
        }
        let has_room = self.editions.len() < EDITIONS_MAX;
        match has_room {
            true => self.begin(from, scheme),
            false => self.postponed = Some(scheme),
        }
        debug_assert!(self.editions.len() <= EDITIONS_MAX, "editions are bounded");
        has_room
    }

    /// The number of levels at an offset, and the end of its edition.
    pub(super) fn levels_at(&self, offset: Offset) -> (u8, Offset) {
        let next = self.editions.iter().find(|(from, _)| *from > offset);
        (
            self.scheme_at(offset).map_or(1, Scheme::levels),
            next.map_or(Offset::MAX, |(from, _)| *from),
        )
    }

    /// The first offset of a span that may have a record of a level, or the end of the span.
    pub(super) fn first_possible(&self, level: u8, span: &Span) -> Offset {
        debug_assert!(usize::from(level) < LEVELS_MAX, "a level has a count");
        let mut from = span.start;
        while from < span.end {
            let end_of_none = match self.mark_at(from) {
                Some((block, counts)) => (counts[usize::from(level)] == 0).then_some(block.end),
                None => None,
            };
            let Some(end) = end_of_none else { break };
            from = end;
        }
        from.min(span.end)
    }

    /// Counts the records at the beginning of a span, and returns how far it got. Offsets that cannot be read count for
    /// every level.
    pub(super) fn count(
        &mut self,
        (now, source): (Now, &mut Source<'_>),
        span: Span,
    ) -> Result<(Offset, Counts), Later> {
        debug_assert!(!span.is_empty(), "a step moves on");
        source.sorted_bytes += STEP_BYTES;
        let (from, known) = (span.start, self.mark_at(span.start));
        let limit = match &known {
            Some((block, counts)) if block.start == from && block.end <= span.end => {
                return Ok((block.end, *counts));
            }
            Some((block, _)) => block.end.min(span.end),
            None => self
                .marks
                .range(span.clone())
                .next()
                .map_or(span.end, |(next, _)| *next),
        };
        let unreadable = |end: Offset| {
            let end = end.min(limit);
            Ok((end, [from.distance(end); LEVELS_MAX]))
        };
        let batches = match source.read(now, from, BLOCK_BYTES) {
            Read::Batches(batches) => batches,
            Read::Pending => return Err(Later::Event),
            Read::Damaged(end) => return unreadable(end),
            Read::Unavailable => {
                return unreadable(from.checked_add(UNAVAILABLE_OFFSETS).unwrap_or(limit));
            }
        };
        let (mut end, mut counts, mut unpacked) = (from, Counts::default(), 0);
        for (info, batch) in &batches {
            if end == limit || unpacked >= TURN_BYTES_MAX {
                break;
            }
            let within = (source.tp.partition, from..limit);
            let (levels, reached) = self.levels_in((info, batch), within, None, &mut unpacked);
            for (span, level) in levels {
                counts[usize::from(level)] += length(&span);
            }
            source.sorted_bytes += batch.len();
            end = reached;
            if end < info.end_offset() {
                break;
            }
        }
        source.sorted_bytes += unpacked;
        debug_assert!(
            counts.iter().sum::<u64>() <= from.distance(end),
            "a record has one level"
        );
        if known.is_none() {
            self.learn(from..end, counts);
        }
        Ok((end, counts))
    }

    /// The records of a batch within a span, as neighbours of one level, and the offset up to which it has judged them. It stops
    /// after a bounded amount of work, or when it has `enough` records of a level. Adds what decompression and rules cost to `cost`.
    pub(super) fn levels_in(
        &self,
        (info, batch): (&BatchInfo, &[u8]),
        (partition, within): (PartitionId, Span),
        enough: Option<(u8, u64)>,
        cost: &mut usize,
    ) -> (Vec<(Span, u8)>, Offset) {
        debug_assert_eq!(info.len(), batch.len(), "the header describes this batch");
        let within = within.start.max(info.base_offset)..within.end.min(info.end_offset());
        if info.is_control || info.records == 0 || within.is_empty() {
            return (Vec::new(), within.end);
        }
        let (mut scratch, mut found) = (Vec::new(), Vec::<(Span, u8)>::new());
        let ((wanted, mut missing), mut end) = (enough.unwrap_or((0, u64::MAX)), within.end);
        debug_assert!(missing > 0, "a call judges a record");
        let (mut judged, mut work) = (0, 0);
        // The rest is parsed too, because a malformed record changes the level of all.
        let walked = Records::open(batch, info, &mut scratch).and_then(|mut records| {
            records.try_for_each(|record| {
                let record = record?;
                let offset = record.offset(info);
                if !(within.start..end).contains(&offset) || is_hidden(&record, info) {
                    return Ok(());
                }
                let candidate = Candidate::new(&record, info, partition);
                let scheme = self.scheme_at(offset);
                let (level, cause) =
                    scheme.map_or((0, Cause::Default), |one| one.level_of(&candidate));
                let ruling = scheme.filter(|_| cause != Cause::Header);
                (judged, work) = (judged + 1, work + ruling.map_or(0, |one| one.work(&record)));
                missing -= u64::from(level == wanted);
                if missing == 0 || work + judged * RECORD_BYTES >= BATCH_WORK_BYTES {
                    end = offset.next();
                }
                match found.last_mut() {
                    Some((last, same)) if last.end == offset && *same == level => {
                        last.end = offset.next()
                    }
                    Some(_) | None => found.push((offset..offset.next(), level)),
                }
                Ok(())
            })
        });
        *cost += scratch.capacity() + work;
        // A payload that does not decompress goes to the workers, as it does without priorities.
        walked.map_or_else(
            |_| (vec![(within.clone(), 0)], within.end),
            |()| (found, end),
        )
    }

    /// Reads the levels of some records for [`Self::level_of`]. A later call goes on where this one has stopped.
    pub(super) fn look_up(
        &mut self,
        (now, source): (Now, &mut Source<'_>),
        offsets: &[Offset],
    ) -> Result<(), Later> {
        debug_assert!(offsets.len() <= RANGES_MAX, "the command was checked");
        // Commands that have run out of time leave their levels behind.
        if self.looked_up.len() > RANGES_MAX {
            self.looked_up.clear();
        }
        let is_unknown = |offset: &Offset| {
            !self.looked_up.contains_key(offset)
                && self.levels_at(*offset).0 > 1
                && source.keeps(*offset)
        };
        let mut unknown: Vec<Offset> = offsets.iter().copied().filter(is_unknown).collect();
        unknown.sort_unstable_by(|a, b| b.cmp(a));
        let mut steps = 0;
        while let Some(&first) = unknown.last() {
            source.check_turn(steps)?;
            let (mut cost, mut end, mut levels) = (STEP_BYTES, first.next(), None);
            match source.read(now, first, 1) {
                Read::Pending => return Err(Later::Event),
                Read::Damaged(_) | Read::Unavailable => {}
                Read::Batches(batches) => {
                    let (info, batch) = &batches[0];
                    let within = (source.tp.partition, first..Offset::MAX);
                    let (found, reached) = self.levels_in((info, batch), within, None, &mut cost);
                    (cost, end, levels) = (cost + batch.len(), reached, Some(found));
                }
            }
            while let Some(offset) = unknown.pop_if(|offset| *offset < end) {
                let level = levels.as_ref().map(|levels| {
                    let place = levels.partition_point(|(span, _)| span.end <= offset);
                    let found = levels.get(place).filter(|(span, _)| span.contains(&offset));
                    found.map_or(0, |(_, level)| *level)
                });
                self.looked_up.insert(offset, level);
            }
            (source.sorted_bytes, steps) = (source.sorted_bytes + cost, steps + 1);
        }
        Ok(())
    }

    /// The level of a record after [`Self::look_up`]; `None` if it could not be read.
    pub(super) fn level_of(&self, offset: Offset) -> Option<u8> {
        self.looked_up.get(&offset).copied().unwrap_or(Some(0))
    }

    /// Forgets what [`Self::look_up`] has found for a command that has ended.
    pub(super) fn forget_levels(&mut self, offsets: &[Offset]) {
        for offset in offsets {
            self.looked_up.remove(offset);
        }
    }

    /// Forgets the marks that no queue needs.
    pub(super) fn forget_below(&mut self, start: Offset) {
        while let Some(mark) = self
            .marks
            .first_entry()
            .filter(|mark| mark.get().0 <= start)
        {
            mark.remove();
        }
    }

    fn begin(&mut self, from: Offset, scheme: Scheme) {
        debug_assert!(
            self.marks
                .last_key_value()
                .is_none_or(|(_, (end, _))| *end <= from),
            "a record never changes its level"
        );
        self.editions.pop_if(|(last, _)| *last >= from);
        self.editions.push((from, scheme));
    }

    fn scheme_at(&self, offset: Offset) -> Option<&Scheme> {
        let begun = self.editions.partition_point(|(from, _)| *from <= offset);
        let (_, scheme) = self.editions.get(begun.checked_sub(1)?)?;
        Some(scheme)
    }

    fn mark_at(&self, offset: Offset) -> Option<(Span, Counts)> {
        let (first, (end, counts)) = self.marks.range(..=offset).next_back()?;
        (offset < *end).then_some((*first..*end, *counts))
    }

    fn learn(&mut self, block: Span, counts: Counts) {
        debug_assert!(!block.is_empty(), "a block has offsets");
        let replaced = self.marks.insert(block.start, (block.end, counts));
        debug_assert!(replaced.is_none(), "blocks do not overlap");
        if self.marks.len() > MARKS_MAX {
            self.join_marks();
        }
    }

    /// Makes room. Small neighbours join, so that all blocks stay about as long.
    fn join_marks(&mut self) {
        let blocks = self.marks.iter();
        let offsets: u64 = blocks.map(|(first, (end, _))| first.distance(*end)).sum();
        let longest = 4 * offsets.div_ceil(MARKS_MAX as u64);
        let mut marks: Vec<_> = std::mem::take(&mut self.marks).into_iter().collect();
        marks.dedup_by(|(next, (next_end, more)), (first, (end, counts))| {
            let joins = end == next && first.distance(*next_end) <= longest;
            if joins {
                *end = *next_end;
                counts
                    .iter_mut()
                    .zip(more)
                    .for_each(|(count, more)| *count += *more);
            }
            joins
        });
        // Blocks that do not touch cannot join. Forgetting is always right.
        let forgotten = marks.len().saturating_sub(MARKS_MAX * 3 / 4);
        self.marks = marks.into_iter().skip(forgotten).collect();
        debug_assert!(self.marks.len() < MARKS_MAX, "marks are bounded (Q6)");
    }
}
