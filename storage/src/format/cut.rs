//! The manifest's facts about a replica: its newest cut, its committed floor and its health.
//!
//! Owns: [`CutPoint`], [`ReplicaState`] and their bytes.
//! Never: decides where to cut.
//! Invariants: the newest cut alone decides which journal entries and snapshots of earlier generations count (I15).
//! Source: docs/format.md#replicas, ADR-0035.

use model::offset::Offset;
use model::wire::{Reader, Writer};

use super::FormatError;

const WHAT: &str = "manifest record";

/// Where the batches below a cut are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CutKind {
    /// Segments hold all of them.
    #[default]
    Segments = 0,
    /// Some may be only in journal entries of the previous generation.
    Journal = 1,
    /// None is left. The log starts at the cut.
    Emptied = 2,
}

/// The newest change of a log's end that was not an append. The default describes a log that was never cut.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CutPoint {
    /// The number of cuts so far. Journal entries and snapshots carry it.
    pub generation: u32,
    /// Where the remaining batches are.
    pub kind: CutKind,
    /// The log end after the cut.
    pub upto: Offset,
    /// The highest log end before any cut. Leftover files and segment marks may reach this far.
    pub reach: Offset,
}

/// The durable state of a log that has other replicas. The default describes a sole replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaState {
    /// Offsets below it were committed and on this device.
    pub floor: Offset,
    /// Some replica may have dropped the tombstones and markers below it. This log does not need them from another one.
    pub purged: Offset,
    /// Whether other replicas exist.
    pub is_replicated: bool,
    /// Whether batches are acknowledged before they are written.
    pub is_memory: bool,
    /// Whether a start cut off a torn write that was not compared with the leader since.
    pub is_unverified: bool,
    /// Whether the log may end below an offset that it acknowledged.
    pub is_lossy: bool,
}

impl CutPoint {
    /// The next cut, which moves the log end from `old_end` to `upto`.
    pub(crate) fn next(self, kind: CutKind, (old_end, upto): (Offset, Offset)) -> Self {
        Self {
            generation: self.generation.wrapping_add(1),
            kind,
            upto,
            reach: self.reach.max(old_end),
        }
    }

    /// Journal entries of `generation` count only below the returned offset.
    pub(crate) fn journal_limit(self, generation: u32) -> Offset {
        match self.generation.wrapping_sub(generation) {
            0 => Offset::MAX,
            1 if self.kind == CutKind::Journal => self.upto,
            _ => Offset::ZERO,
        }
    }

    /// Whether entries of the previous generation are still needed if the segments end at `segment_upto`.
    pub(crate) fn needs_journal(self, segment_upto: Offset) -> bool {
        self.kind == CutKind::Journal && segment_upto < self.upto
    }

    /// Whether a snapshot can describe the current history. A snapshot of a later generation is from an interrupted cut.
    pub(crate) fn allows_snapshot(self, generation: u32, upto: Offset) -> bool {
        let is_kept = self.kind != CutKind::Emptied && upto <= self.upto;
        generation == self.generation || (generation < self.generation && is_kept)
    }

    pub(super) fn encode(self, out: &mut Writer) {
        out.u32(self.generation).u8(self.kind as u8);
        out.u64(self.upto.get()).u64(self.reach.get());
    }

    pub(super) fn decode(fields: &mut Reader<'_>) -> Result<Self, FormatError> {
        Ok(Self {
            generation: fields.u32()?,
            kind: match fields.u8()? {
                0 => CutKind::Segments,
                1 => CutKind::Journal,
                2 => CutKind::Emptied,
                other => return Err(newer(other)),
            },
            upto: offset(fields)?,
            reach: offset(fields)?,
        })
    }
}

impl ReplicaState {
    pub(super) fn encode(self, out: &mut Writer) {
        let has_purged = self.purged > Offset::ZERO;
        let flags = u8::from(self.is_replicated)
            | u8::from(self.is_memory) << 1
            | u8::from(self.is_unverified) << 2
            | u8::from(self.is_lossy) << 3
            | u8::from(has_purged) << 4;
        out.u64(self.floor.get()).u8(flags);
        if has_purged {
            out.u64(self.purged.get());
        }
    }

    pub(super) fn decode(fields: &mut Reader<'_>) -> Result<Self, FormatError> {
        let (floor, flags) = (offset(fields)?, fields.u8()?);
        if flags >> 5 != 0 {
            return Err(newer(flags));
        }
        let purged = (flags & 16 != 0).then(|| offset(fields)).transpose()?;
        Ok(Self {
            floor,
            purged: purged.unwrap_or_default(),
            is_replicated: flags & 1 != 0,
            is_memory: flags & 2 != 0,
            is_unverified: flags & 4 != 0,
            is_lossy: flags & 8 != 0,
        })
    }
}

fn newer(found: u8) -> FormatError {
    FormatError::NewerVersion {
        what: WHAT,
        found: found.into(),
    }
}

pub(super) fn offset(fields: &mut Reader<'_>) -> Result<Offset, FormatError> {
    let offset = Offset::new(fields.u64()?);
    if offset > Offset::MAX {
        return Err(FormatError::Inconsistent {
            what: WHAT,
            why: "offset is out of range",
        });
    }
    Ok(offset)
}
