//! The records of a partition, as a queue reads them.
//!
//! Owns: reads, and the fate of each offset of a batch: a record, a gap, or expired.
//! Never: changes a queue.
//! Invariants: an offset is a gap only on the evidence of the log; what cannot be read is never a gap.
//! Source: docs/design/queues.md#handing-out.

use api::partition::{Isolation, Records as Chunks};
use bytes::Bytes;
use model::batch::parked::is_hidden;
use model::batch::{BatchInfo, Record, Records, Stage};
use model::ids::TopicPartition;
use model::instructions::expiry_of;
use model::offset::{LeaderEpoch, Offset};
use model::time::Now;
use storage::{LogId, ReadBudget, ReadOutcome, Store, TimeLookup};

use super::records::Epoch;
use super::window::Span;
use super::{Reset, Settings};
use crate::partition::Visible;

/// Offsets that are set aside at once where the extent of the trouble is unknown. Single ones would fill the window.
pub(super) const UNAVAILABLE_OFFSETS: u64 = 65_536;

/// A partition that this shard leads.
#[derive(Debug)]
pub struct Source<'a> {
    /// The shard's store.
    pub store: &'a mut Store,
    /// The partition's log.
    pub log: LogId,
    /// The partition.
    pub tp: TopicPartition,
    /// The name of its topic.
    pub name: &'a str,
    /// Its visible offsets.
    pub visible: Visible,
    /// Bytes that were handed out during this call.
    pub fetched_bytes: u64,
    /// Bytes that were looked at for their priorities during this call.
    pub sorted_bytes: usize,
}

/// The outcome of a read.
#[derive(Debug)]
pub(super) enum Read {
    /// At least one batch, and the first ends after the offset that was asked for.
    Batches(Vec<(BatchInfo, Bytes)>),
    /// The store reports when the device has answered.
    Pending,
    /// The offsets below this one cannot be read.
    Damaged(Offset),
    /// The store cannot read there at present, as during a repair, and does not say how far.
    Unavailable,
}

/// Why a call could not finish. Of two reasons, the greater one makes it go on sooner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Later {
    /// An event of the store or the side log will follow.
    Event,
    /// It has used up its turn.
    Turn,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Live,
    /// There is no record for this queue: compacted, a marker, aborted, or parked.
    Gap,
    Expired,
}

impl Source<'_> {
    pub(super) fn read(&mut self, now: Now, from: Offset, bytes_max: usize) -> Read {
        debug_assert!(
            from >= self.visible.log_start,
            "deleted records are not read"
        );
        let budget = ReadBudget {
            bytes_max,
            at_least_one: true,
        };
        let batches =
            match self
                .store
                .read(now, self.log, from, self.visible.high_watermark, budget)
            {
                ReadOutcome::Pending => return Read::Pending,
                ReadOutcome::Ready { records, .. } => split(&records),
                ReadOutcome::Damaged(_) => Vec::new(),
            };
        if batches
            .first()
            .is_some_and(|(info, _)| info.end_offset() > from)
        {
            return Read::Batches(batches);
        }
        let hole = self.store.holes(self.log).find(|hole| hole.contains(&from));
        hole.map_or(Read::Unavailable, |hole| Read::Damaged(hole.end))
    }

    /// Where a new queue begins.
    pub(super) fn first_offset(&mut self, now: Now, settings: &Settings) -> Result<Offset, Later> {
        let end = self.visible.upto(settings.isolation);
        let since = match settings.reset {
            Reset::Earliest => return Ok(self.visible.log_start),
            Reset::Latest => return Ok(end),
            Reset::Ago(ms) => self.store.trusted_wall_ms(now).saturating_sub(ms).max(0),
        };
        match self.store.find_timestamp(now, self.log, since, end) {
            TimeLookup::Found(offset, _) | TimeLookup::Damaged(offset) => Ok(offset),
            TimeLookup::NotFound => Ok(end),
            TimeLookup::Pending => Err(Later::Event),
            TimeLookup::Yielded => Err(Later::Turn),
        }
    }

    /// Whether the record at this offset is certain to be there still.
    pub(super) fn keeps(&self, offset: Offset) -> bool {
        let deleted = self.store.requested_start(self.log).unwrap_or_default();
        let first = self
            .store
            .compacted_upto(self.log)
            .max(deleted)
            .max(self.visible.log_start);
        (first..self.visible.high_watermark).contains(&offset)
    }

    /// The epoch in which state is written now.
    pub(super) fn epoch(&self) -> Epoch {
        let number = self.visible.leader_epoch;
        let before = number.get().checked_sub(1).map(LeaderEpoch::new);
        let start = before.and_then(|before| self.store.epoch_end(self.log, before));
        Epoch {
            number,
            start: start.map_or(Offset::ZERO, |(_, end)| end),
        }
    }

    /// State that was written in this epoch counts only below the returned offset. Above it, the log may have lost its
    /// end and given the offsets to other records.
    pub(super) fn end_of(&self, epoch: Epoch) -> Offset {
        let end = match self.store.epoch_end(self.log, epoch.number) {
            Some((known, end)) if known == epoch.number => end,
            // This log never had that epoch, so it parted from the writer's log where the epoch began, or earlier.
            Some((_, end)) => end.min(epoch.start),
            None => self.visible.log_end,
        };
        end.min(self.visible.log_end)
    }

    /// The fates of all offsets of a batch, in order. Adds the bytes that it decompresses to `unpacked`.
    pub(super) fn fates(
        &self,
        now: Now,
        (info, batch): (&BatchInfo, &[u8]),
        settings: &Settings,
        unpacked: &mut usize,
    ) -> Vec<(Span, Fate)> {
        let whole = |fate| vec![(info.base_offset..info.end_offset(), fate)];
        let is_aborted = || settings.isolation == Isolation::ReadCommitted && self.is_aborted(info);
        if info.is_control || info.records == 0 || is_aborted() {
            return whole(Fate::Gap);
        }
        let wall_ms = self.store.trusted_wall_ms(now);
        let is_over = |timestamp: i64| {
            let ttl = settings.ttl_ms.filter(|_| timestamp >= 0);
            ttl.is_some_and(|ttl| timestamp.saturating_add(ttl) <= wall_ms)
        };
        let is_dense = info.records > info.last_offset_delta
            && matches!(info.stage, Stage::Ordinary | Stage::Published);
        if is_dense && is_over(info.max_timestamp) {
            return whole(Fate::Expired);
        }
        if is_dense && settings.ttl_ms.is_none() && !settings.obeys_headers {
            return whole(Fate::Live);
        }
        let fate_of = |record: &Record<'_>| {
            let own = settings
                .obeys_headers
                .then(|| expiry_of(record, info))
                .flatten();
            if is_hidden(record, info) {
                Fate::Gap
            } else if is_over(record.timestamp(info)) || own.is_some_and(|at| at <= wall_ms) {
                Fate::Expired
            } else {
                Fate::Live
            }
        };
        let mut scratch = Vec::new();
        let fates = walk((info, batch), &mut scratch, fate_of);
        // A failure may have emptied the buffer.
        *unpacked += fates.as_ref().map_or(scratch.capacity(), |_| scratch.len());
        // A payload that does not decompress goes to the workers, whose delivery limit then sets it aside.
        fates.unwrap_or_else(|| whole(Fate::Live))
    }

    fn is_aborted(&self, info: &BatchInfo) -> bool {
        debug_assert!(!info.is_control, "a marker belongs to no reader");
        let Some(writer) = info.producer.filter(|_| info.is_transactional) else {
            return false;
        };
        let aborted = self
            .store
            .aborted_in(self.log, info.base_offset, info.end_offset());
        aborted.iter().any(|one| one.producer == writer.id)
    }
}

/// The whole batches in some buffers.
pub(super) fn split(chunks: &Chunks) -> Vec<(BatchInfo, Bytes)> {
    let mut batches = Vec::new();
    for chunk in chunks {
        let mut rest = chunk.clone();
        while !rest.is_empty() {
            // Going on with the next buffer would make the offsets between look like a gap.
            let Some(info) = BatchInfo::parse_header(&rest)
                .ok()
                .filter(|info| info.len() <= rest.len())
            else {
                return batches;
            };
            batches.push((info, rest.split_to(info.len())));
        }
    }
    batches
}

fn walk(
    (info, batch): (&BatchInfo, &[u8]),
    scratch: &mut Vec<u8>,
    fate_of: impl Fn(&Record<'_>) -> Fate,
) -> Option<Vec<(Span, Fate)>> {
    let mut fates: Vec<(Span, Fate)> = Vec::new();
    let mut push = |span: Span, fate| match fates.last_mut() {
        _ if span.is_empty() => {}
        Some((last, same)) if *same == fate => last.end = span.end,
        Some(_) | None => fates.push((span, fate)),
    };
    let mut next = info.base_offset;
    for record in Records::open(batch, info, scratch).ok()? {
        let record = record.ok()?;
        let offset = record.offset(info);
        debug_assert!(next <= offset, "the offsets of a batch rise");
        push(next..offset, Fate::Gap);
        next = offset.next();
        push(offset..next, fate_of(&record));
    }
    push(next..info.end_offset(), Fate::Gap);
    Some(fates)
}
