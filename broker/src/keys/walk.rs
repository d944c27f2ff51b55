//! Going through the records of a leader's log, a bounded number at a time.
//!
//! Owns: [`Turn`], its budget, and which records count for a key.
//! Never: keeps anything between turns but the caller's offset.
//! Invariants: markers, notes, aborted and waiting records are never visited. A range may begin and end inside a batch.
//! Source: docs/design/keys.md#the-index.

use bytes::Bytes;
use model::batch::parked::is_hidden;
use model::batch::{BatchBuilder, BatchInfo, NewRecord, Record, Records, stamp_offset_epoch};
use model::limits::COPIED_BYTES_MAX;
use model::limits::keys::RECORD_COST_BYTES;
use model::offset::Offset;

use crate::delay::{Bounds, READ_BYTES, Read};

/// A large batch is opened at most so many times. Each time it is decompressed again.
const OPENINGS_MAX: usize = 8;

/// What a read costs besides its bytes.
const READ_COST_BYTES: usize = 512;

/// The log of a partition, as its leader has it.
pub trait Log {
    /// Reads whole batches from the one that contains `from`: the first one, and more up to `bytes_max`.
    fn read(&mut self, from: Offset, bytes_max: usize) -> Read;
    /// What became of the transaction of a batch.
    fn fate(&self, batch: &BatchInfo) -> Fate;
}

/// Whether the records of a batch count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// They are in no transaction, or it was committed.
    Kept,
    /// Their transaction was aborted.
    Aborted,
    /// Their transaction is open.
    Undecided,
}

/// Why work ends before it is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Halt {
    /// The budget is spent.
    Budget,
    /// The device, or the load of the index, has the next word.
    Waiting,
    /// This offset cannot be read now.
    Unreadable(Offset),
    /// The offsets from the first up to the second are lost for good.
    Lost(Offset, Offset),
    /// The record at this offset is too large to be copied.
    TooLarge(Offset),
}

/// Some work on a log that does not change meanwhile.
pub struct Turn<'a> {
    /// The log.
    pub log: &'a mut dyn Log,
    /// Its offsets.
    pub bounds: Bounds,
    /// The work that may still be done, as bytes read.
    pub budget: usize,
}

/// A record that a walk visits.
pub(super) struct Met<'a> {
    pub(super) record: Record<'a>,
    pub(super) offset: Offset,
    pub(super) batch: &'a BatchInfo,
    pub(super) is_undecided: bool,
}

impl Met<'_> {
    /// The record as a batch of its own, unless it is too large. A few stored bytes can stand for very many.
    pub(super) fn copy(&self) -> Option<Bytes> {
        if self.record.raw.len() > COPIED_BYTES_MAX {
            return None;
        }
        let timestamp_ms = self.record.timestamp(self.batch);
        let mut builder = BatchBuilder::new(timestamp_ms);
        let record = NewRecord {
            timestamp_ms,
            key: self.record.key,
            value: self.record.value,
            headers: &Vec::from_iter(self.record.headers),
        };
        builder.push(&record).ok()?;
        let mut batch = builder.build();
        let epoch = self.batch.leader_epoch.unwrap_or_default();
        stamp_offset_epoch(&mut batch, self.offset, epoch);
        Some(batch.freeze())
    }
}

/// The offset after a batch.
pub(super) fn end_of(batch: &[u8]) -> Option<Offset> {
    let info = BatchInfo::parse_header(batch).ok()?;
    Some(info.end_offset())
}

impl Turn<'_> {
    /// As [`Self::walk`], for the index itself. It goes past a lost range, and raises `lost` to its end.
    pub(super) fn scan(
        &mut self,
        (next, upto): (&mut Offset, Offset),
        lost: &mut Offset,
        mut visit: impl FnMut(&Met<'_>),
    ) -> Result<(), Halt> {
        loop {
            match self.walk((next, upto), RECORD_COST_BYTES, &mut visit) {
                Err(Halt::Lost(_, end)) => {
                    assert!(end > *next, "a lost range holds an offset");
                    (*next, *lost) = (end.min(upto), end.max(*lost));
                }
                walked => return walked,
            }
        }
    }

    /// Visits the records from `next` up to `upto` at `cost` each, and moves `next` as far as it gets.
    pub(super) fn walk(
        &mut self,
        (next, upto): (&mut Offset, Offset),
        cost: usize,
        mut visit: impl FnMut(&Met<'_>),
    ) -> Result<(), Halt> {
        debug_assert!(upto <= self.bounds.end, "the range is in the log");
        *next = self.bounds.start.min(upto).max(*next);
        while *next < upto {
            if self.budget == 0 {
                return Err(Halt::Budget);
            }
            // One record needs one batch.
            let bytes_max = if next.next() == upto { 0 } else { READ_BYTES };
            let pieces = match self.log.read(*next, bytes_max) {
                Read::Batches(pieces) => pieces,
                Read::Pending => return Err(Halt::Waiting),
                Read::Lost(end) => return Err(Halt::Lost(*next, end)),
                Read::Unreadable => return Err(Halt::Unreadable(*next)),
            };
            if pieces.is_empty() {
                *next = upto;
            }
            for piece in &pieces {
                self.walk_piece(piece, (next, upto), cost, &mut visit)?;
            }
            self.spend(READ_COST_BYTES);
        }
        Ok(())
    }

    pub(super) const fn spend(&mut self, bytes: usize) {
        self.budget = self.budget.saturating_sub(bytes);
    }

    fn walk_piece(
        &mut self,
        mut piece: &[u8],
        (next, upto): (&mut Offset, Offset),
        cost: usize,
        visit: &mut impl FnMut(&Met<'_>),
    ) -> Result<(), Halt> {
        while !piece.is_empty() && *next < upto {
            if self.budget == 0 {
                return Err(Halt::Budget);
            }
            let info = BatchInfo::parse_header(piece).map_err(|_| Halt::Unreadable(*next))?;
            let split = piece.split_at_checked(info.len());
            let (batch, rest) = split.ok_or(Halt::Unreadable(*next))?;
            assert!(info.end_offset() > *next, "a read moves forward");
            let range = (*next, upto.min(info.end_offset()));
            *next = match info.base_offset < upto {
                true => self.walk_batch((batch, &info), range, cost, visit),
                false => upto,
            };
            if *next < range.1 {
                return Err(Halt::Budget);
            }
            piece = rest;
        }
        Ok(())
    }

    /// Returns the offset that it reaches.
    fn walk_batch(
        &mut self,
        (batch, info): (&[u8], &BatchInfo),
        (from, upto): (Offset, Offset),
        cost: usize,
        visit: &mut impl FnMut(&Met<'_>),
    ) -> Offset {
        debug_assert!(cost > 0, "every record costs something");
        let mut allowed = (self.budget / cost).max(info.records as usize / OPENINGS_MAX) + 1;
        self.spend(batch.len());
        let fate = match info.is_control {
            true => Fate::Aborted,
            false => self.log.fate(info),
        };
        if fate == Fate::Aborted {
            return upto;
        }
        let (mut scratch, mut reached) = (Vec::new(), upto);
        // A batch that cannot be decoded replaces nothing, as in compaction.
        let records = Records::open(batch, info, &mut scratch).into_iter();
        for record in records.flatten().map_while(Result::ok) {
            let offset = record.offset(info);
            if offset >= upto || allowed == 0 {
                reached = offset.min(upto);
                break;
            }
            if offset >= from && !is_hidden(&record, info) {
                allowed -= 1;
                self.spend(cost);
                visit(&Met {
                    record,
                    offset,
                    batch: info,
                    is_undecided: fate == Fate::Undecided,
                });
            }
        }
        self.spend(scratch.len());
        reached
    }
}
