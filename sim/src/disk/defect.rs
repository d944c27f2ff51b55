//! A device that reports success for something that it did not do.
//!
//! Owns: lost, misdirected and shorn writes, and misdirected reads.
//! Never: changes the length or the name of a file.
//! Invariants: it misses by whole blocks, so the wrong bytes are often valid ones of another place.
//! Source: docs/design/storage.md#fault-model, docs/design/testing.md#faults.

use model::ids::ShardId;
use model::limits::BLOCK_BYTES;
use model::prng::Prng;
use storage::disk::{Disk, MemoryDisk};
use storage::{Io, IoId, IoOutcome};

use super::SimDisk;

const SECTOR_BYTES: usize = 512;

/// The mistake that a device makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Defect {
    LostWrite,
    MisdirectedWrite,
    MisdirectedRead,
}

impl SimDisk {
    /// Completes an operation wrongly, if the defect concerns it. Also returns a line for the trace.
    pub(crate) fn try_botch(
        &mut self,
        (shard, id): (ShardId, IoId),
        defect: Defect,
        prng: &mut Prng,
    ) -> Option<(IoOutcome, String)> {
        let core = self.cores.get_mut(&shard)?;
        let io = core.under_way.get(&id)?;
        let (Io::Write {
            file,
            position,
            len,
            ..
        }
        | Io::Read {
            file,
            position,
            len,
            ..
        }) = io
        else {
            return None;
        };
        let (path, len) = (core.io.open().get(file)?, *len as usize);
        if matches!(io, Io::Read { .. }) != (defect == Defect::MisdirectedRead) {
            return None;
        }
        let (other, at, room) = elsewhere(&self.durable, path, prng)?;
        let outcome = match (defect, io) {
            (Defect::LostWrite, Io::Write { .. }) => IoOutcome::Written,
            (Defect::MisdirectedWrite, Io::Write { pieces, .. }) => {
                let mut bytes = pieces.concat();
                bytes.resize(len.min(room), 0);
                self.durable.write(&other, at, &bytes).ok()?;
                IoOutcome::Written
            }
            (Defect::MisdirectedRead, Io::Read { .. }) => {
                let mut bytes = self.durable.read(&other, at, len).ok()?;
                bytes.resize(self.durable.read(path, *position, len).ok()?.len(), 0);
                IoOutcome::Bytes(bytes.into())
            }
            _ => return None,
        };
        let line = format!(
            "{defect:?} of {len} bytes of {path} at {position}; other place {other} at {at}"
        );
        core.under_way.remove(&id);
        Some((outcome, line))
    }

    /// Turns one sector of a write in flight into garbage, as a failing power supply may. Returns false without such a write.
    pub(crate) fn try_shear(&mut self, prng: &mut Prng) -> bool {
        let mut all = self
            .cores
            .values_mut()
            .flat_map(|core| core.under_way.values_mut());
        let Some(Io::Write { pieces, len, .. }) = all.find(|io| matches!(io, Io::Write { .. }))
        else {
            return false;
        };
        let mut bytes = pieces.concat();
        let sector = below(prng, bytes.len().div_ceil(SECTOR_BYTES));
        bytes.resize(*len as usize, 0);
        bytes[sector * SECTOR_BYTES..][..SECTOR_BYTES]
            .fill_with(|| prng.next_u64().to_le_bytes()[0]);
        *pieces = vec![bytes.into()].into();
        true
    }
}

/// A block in or just behind the used part of this file or another one: its path, its position, and the bytes from there on.
fn elsewhere(disk: &MemoryDisk, path: &str, prng: &mut Prng) -> Option<(String, u64, usize)> {
    let files = disk.files();
    let (any, _) = files.get(below(prng, files.len()))?;
    let path = if prng.chance(1, 2) { path } else { any };
    let bytes = disk.contents(path)?;
    let used = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0);
    let at = BLOCK_BYTES * below(prng, used / BLOCK_BYTES + 3);
    Some((
        path.to_owned(),
        at as u64,
        bytes.get(at..).filter(|rest| !rest.is_empty())?.len(),
    ))
}

fn below(prng: &mut Prng, bound: usize) -> usize {
    usize::try_from(prng.below(bound as u64)).unwrap_or(0)
}
