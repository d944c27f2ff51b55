//! What the leader notes in a partition's own log: marks, cancellations and checkpoints.
//!
//! Owns: their bytes.
//! Never: panics on input, or allocates more than in proportion to it.
//! Invariants: a checkpoint only saves time. Without the newest one, an older one or the whole log gives the same state.
//! Source: docs/format.md#delayed-records.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use model::batch::{BatchBuilder, BatchInfo, NewRecord, Records, Stage, stamp_stage};
use model::instructions::{PASS, Schedule};
use model::limits::delay::{BLOCKS_MAX, VALUE_BYTES_MAX};
use model::offset::Offset;
use model::wire::{DecodeError, Reader, Writer};

use super::blocks::Block;
use super::message::Message;
use super::progress::Progress;
use super::schedules::Entry;

const VERSION: u8 = 1;
const CANCELLATION: u8 = 1;
const CHECKPOINT: u8 = 2;

/// What a batch says about the state of delayed records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Note {
    /// The mark of a batch of copies.
    Mark(Progress),
    /// The record at this offset, with this due time, is cancelled. A schedule has the smallest time.
    Cancellation(Offset, i64),
    Checkpoint(Checkpoint),
}

/// The whole state between two passes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Checkpoint {
    pub(super) progress: Progress,
    pub(super) scanned: Offset,
    pub(super) blocks: Vec<Block>,
    pub(super) cancelled: BTreeMap<Offset, i64>,
    pub(super) schedules: BTreeMap<Offset, Entry>,
}

/// Whether a leader would take anything from this batch. The fuzzer enters here.
#[must_use]
pub fn is_understood(batch: &[u8], info: &BatchInfo) -> bool {
    Note::read(batch, info).is_some()
}

impl Note {
    pub(super) fn read(batch: &[u8], info: &BatchInfo) -> Option<Self> {
        if matches!(info.stage, Stage::Ordinary | Stage::Parked) {
            return None;
        }
        let mut scratch = Vec::new();
        let last = Records::open(batch, info, &mut scratch)
            .ok()?
            .last()?
            .ok()?;
        if info.stage == Stage::Note {
            return decode(last.value?, info.base_offset).ok();
        }
        let (name, mark) = last.headers.last()?;
        let mark = mark.filter(|_| name == PASS.as_bytes())?;
        Progress::parse(mark, info.base_offset).map(Self::Mark)
    }
}

pub(super) fn cancellation(offset: Offset, due_ms: i64) -> Option<BytesMut> {
    let mut out = Writer::new();
    out.u8(VERSION).u8(CANCELLATION);
    batch_of(out.u64(offset.get()).i64(due_ms))
}

impl Checkpoint {
    /// Its batch; `None` if it is larger than any batch.
    pub(super) fn batch(&self) -> Option<BytesMut> {
        debug_assert!(!self.progress.is_running(), "no pass is half done");
        debug_assert!(self.blocks.len() <= BLOCKS_MAX, "a reader takes the table");
        let mut out = Writer::new();
        out.u8(VERSION).u8(CHECKPOINT).text(&self.progress.mark());
        out.u64(self.scanned.get()).count(self.blocks.len());
        for block in &self.blocks {
            out.u64(block.from.get()).u64(block.upto.get());
            out.i64(block.due_ms).u64(block.records);
        }
        out.count(self.cancelled.len());
        for (offset, due_ms) in &self.cancelled {
            out.u64(offset.get()).i64(*due_ms);
        }
        out.count(self.schedules.len());
        for (offset, entry) in &self.schedules {
            out.u64(offset.get())
                .i64(entry.arrival_ms)
                .text(&entry.text);
            put_message(&mut out, &entry.message);
        }
        batch_of(&out)
    }

    fn read(from: &mut Reader<'_>, base: Offset) -> Result<Self, DecodeError> {
        let progress = Progress::parse(from.bytes(VALUE_BYTES_MAX)?, base);
        let progress = progress.ok_or_else(|| illegal("mark of a checkpoint", base))?;
        let scanned = offset_upto(from, base)?;
        let blocks = (0..from.count(32, BLOCKS_MAX)?).map(|_| {
            Ok(Block {
                from: offset_upto(from, scanned)?,
                upto: offset_upto(from, scanned)?,
                due_ms: from.i64()?,
                records: from.u64()?,
            })
        });
        let blocks: Vec<Block> = blocks.collect::<Result<_, DecodeError>>()?;
        let is_whole = |one: &Block| (1..=one.from.distance(one.upto)).contains(&one.records);
        if !blocks.iter().all(is_whole) || !blocks.is_sorted_by(|a, b| a.upto <= b.from) {
            return Err(illegal("table of a checkpoint", base));
        }
        let cancelled = (0..from.count(16, usize::MAX)?)
            .map(|_| Ok((offset_upto(from, base)?, from.i64()?)))
            .collect::<Result<_, DecodeError>>()?;
        let schedules = (0..from.count(26, usize::MAX)?)
            .map(|_| Ok((offset_upto(from, scanned)?, read_entry(from, base)?)))
            .collect::<Result<_, DecodeError>>()?;
        Ok(Self {
            progress,
            scanned,
            blocks,
            cancelled,
            schedules,
        })
    }
}

/// A note has no timestamp, so that no lookup by time finds it.
fn batch_of(value: &Writer) -> Option<BytesMut> {
    let mut builder = BatchBuilder::new(-1);
    builder.push(&NewRecord::value(-1, value.as_slice())).ok()?;
    debug_assert!(builder.records() == 1, "a note takes one offset");
    let mut batch = builder.build();
    stamp_stage(&mut batch, Stage::Note);
    Some(batch)
}

fn decode(value: &[u8], base: Offset) -> Result<Note, DecodeError> {
    let mut from = Reader::new(value, "note");
    let note = match (from.u8()?, from.u8()?) {
        (VERSION, CANCELLATION) => Note::Cancellation(offset_upto(&mut from, base)?, from.i64()?),
        (VERSION, CHECKPOINT) => Note::Checkpoint(Checkpoint::read(&mut from, base)?),
        (version, kind) => return Err(DecodeError::UnknownMandatory { kind, version }),
    };
    from.end().map(|()| note)
}

fn offset_upto(from: &mut Reader<'_>, most: Offset) -> Result<Offset, DecodeError> {
    let offset = Offset::new(from.u64()?);
    let is_behind = offset <= most;
    is_behind
        .then_some(offset)
        .ok_or_else(|| illegal("offset in a note", offset))
}

const fn illegal(what: &'static str, offset: Offset) -> DecodeError {
    DecodeError::Illegal {
        what,
        value: offset.get(),
    }
}

fn put_message(out: &mut Writer, message: &Message) {
    put_optional(out, message.key.as_deref());
    put_optional(out, message.value.as_deref());
    out.count(message.headers.len());
    for (name, value) in &message.headers {
        put_optional(out.bytes(name), value.as_deref());
    }
}

fn put_optional(out: &mut Writer, bytes: Option<&[u8]>) {
    out.flag(bytes.is_some());
    if let Some(bytes) = bytes {
        out.bytes(bytes);
    }
}

fn read_entry(from: &mut Reader<'_>, base: Offset) -> Result<Entry, DecodeError> {
    let (arrival_ms, text) = (from.i64()?, from.text(VALUE_BYTES_MAX)?);
    let schedule = Schedule::parse(text).map_err(|_| illegal("schedule of a checkpoint", base))?;
    let (key, value) = (read_optional(from)?, read_optional(from)?);
    let headers = (0..from.count(5, usize::MAX)?)
        .map(|_| Ok((read_bytes(from)?, read_optional(from)?)))
        .collect::<Result<_, DecodeError>>()?;
    Ok(Entry {
        schedule,
        text: text.to_owned(),
        arrival_ms,
        message: Message {
            key,
            value,
            headers,
        },
        due_ms: i64::MIN,
    })
}

fn read_bytes(from: &mut Reader<'_>) -> Result<Bytes, DecodeError> {
    from.bytes(usize::MAX).map(Bytes::copy_from_slice)
}

fn read_optional(from: &mut Reader<'_>) -> Result<Option<Bytes>, DecodeError> {
    from.flag()?.then(|| read_bytes(from)).transpose()
}
