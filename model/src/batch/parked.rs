//! Batches with records that wait, and what readers get in their place.
//!
//! Owns: which records of a stored batch are hidden, and the carrier.
//! Never: decides when a record is published.
//! Invariants: the bytes of a batch alone say what is hidden, so every replica agrees at every time.
//! Source: docs/design/delays.md#hidden-offsets, ADR-0053.

use bytes::BytesMut;

use super::builder::{BatchBuilder, NewRecord};
use super::instructions::{Instructions, Wait};
use super::records::Record;
use super::retain::{Retained, retain};
use super::stamp::{stamp_offset_epoch, stamp_stage};
use super::view::{BatchError, BatchInfo, Stage};
use crate::offset::{LeaderEpoch, Offset};

/// Offsets that one carrier passes: far below what a header can say.
pub const CARRIED_OFFSETS_MAX: u32 = 1 << 30;

/// Bytes of a carrier with its record.
pub const CARRIER_BYTES_MAX: usize = super::view::HEADER_BYTES + 7;

/// How a record of a stored batch waits. The largest timestamp of a parked batch is the time of its arrival.
#[must_use]
pub fn wait_of(record: &Record<'_>, batch: &BatchInfo) -> Option<Wait> {
    if batch.stage != Stage::Parked {
        return None;
    }
    let instructions = Instructions::parse(record.headers).ok()?;
    instructions.wait(batch.max_timestamp)
}

/// Whether no reader gets this record of a stored batch.
#[must_use]
pub fn is_hidden(record: &Record<'_>, batch: &BatchInfo) -> bool {
    batch.stage == Stage::Note || wait_of(record, batch).is_some()
}

/// What a reader at offset `from` gets of a stored batch. The rest of a parked batch is an ordinary batch.
///
/// # Errors
/// The records of a parked batch cannot be read.
pub fn visible(
    batch: &[u8],
    info: &BatchInfo,
    from: Offset,
    scratch: &mut Vec<u8>,
) -> Result<Retained, BatchError> {
    match info.stage {
        Stage::Ordinary | Stage::Published => return Ok(Retained::All),
        Stage::Note => return Ok(Retained::None),
        Stage::Parked => {}
    }
    let keep = |record: &Record<'_>| record.offset(info) >= from && !is_hidden(record, info);
    let mut kept = retain(batch, info, scratch, keep)?;
    if let Retained::Some(rest) = &mut kept {
        stamp_stage(rest, Stage::Ordinary);
    }
    Ok(kept)
}

/// The batch that takes a reader at `from` over hidden offsets to `upto`, or over [`CARRIED_OFFSETS_MAX`] of them. `epoch`
/// is that of the last hidden offset.
///
/// It holds one record just below `from`, which every client discards. An empty batch would send kafka-go back to offset 1,
/// so only a reader at offset 0 gets one.
///
/// # Panics
/// If no offset is hidden.
#[must_use]
pub fn carrier(from: Offset, upto: Offset, epoch: LeaderEpoch) -> BytesMut {
    assert!(from < upto, "a carrier moves its reader");
    let base = Offset::new(from.get().saturating_sub(1));
    let mut builder = BatchBuilder::new(-1);
    if base < from {
        let pushed = builder.push(&NewRecord::value(-1, &[]));
        debug_assert!(pushed.is_ok(), "an empty record fits every batch");
    }
    let last = u32::try_from(base.distance(upto) - 1).unwrap_or(u32::MAX);
    let mut batch = builder.reaching(last.min(CARRIED_OFFSETS_MAX)).build();
    stamp_stage(&mut batch, Stage::Note);
    stamp_offset_epoch(&mut batch, base, epoch);
    debug_assert!(batch.len() <= CARRIER_BYTES_MAX, "a carrier is small");
    batch
}

#[cfg(test)]
mod tests;
