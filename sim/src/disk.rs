//! A disk in virtual time that loses and tears unflushed writes.
//!
//! Owns: the durable contents, operations in flight, and the effect of a crash on them.
//! Never: loses a write that was reported done, unless it is told to lie.
//! Invariants: an operation takes effect when it completes; a crash lets each operation in flight
//! happen, not happen, or (a write, or the creation of a file) happen in part, sector by sector.
//! Source: docs/design/storage.md#device-contract, docs/design/testing.md#simulation.

mod defect;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use model::ids::ShardId;
use model::prng::Prng;
use storage::disk::{Disk, MemoryDisk};
use storage::io::{AMPLE_BYTES, MemoryIo};
use storage::{FileOp, Io, IoId, IoOutcome};

pub(crate) use defect::Defect;

/// Completed writes that a lying disk loses in a crash.
const LIES: usize = 12;

/// The disk of one broker, shared by its cores.
#[derive(Debug, Default)]
pub struct SimDisk {
    durable: MemoryDisk,
    cores: BTreeMap<ShardId, Core>,
    writes: u64,
    /// The data that the newest completed writes replaced, oldest first, if this disk lies.
    undo: Option<VecDeque<(String, u64, Vec<u8>)>>,
    /// The bytes that the broker's files may take, while something else fills the disk.
    capacity: Option<u64>,
}

/// The open files of one core and its operations in flight.
#[derive(Debug, Default)]
struct Core {
    io: MemoryIo,
    under_way: BTreeMap<IoId, Io>,
}

impl SimDisk {
    /// The contents that would survive a crash now, for recovery and inspection.
    pub fn durable_mut(&mut self) -> &mut MemoryDisk {
        &mut self.durable
    }

    /// From now on reports writes as done that a crash takes back: to see that the checks notice.
    pub fn lie(&mut self) {
        self.undo = Some(VecDeque::new());
    }

    /// Makes the next crash take back only the newest `writes` writes.
    pub(crate) fn limit_lie(&mut self, writes: usize) {
        if let Some(undo) = &mut self.undo {
            undo.drain(..undo.len().saturating_sub(writes));
        }
    }

    /// Lets something else take all but `room` bytes of the free space, or give it back.
    pub(crate) fn fill(&mut self, room: Option<u64>) {
        self.capacity = room.map(|room| self.used() + room);
    }

    /// The free bytes, while the disk is filled.
    pub(crate) fn room(&self) -> Option<u64> {
        Some(self.capacity?.saturating_sub(self.used()))
    }

    fn used(&self) -> u64 {
        self.durable.files().iter().map(|(_, len)| len).sum()
    }

    /// The path and the bytes of a write in flight.
    pub(crate) fn write_in_flight(&self, shard: ShardId, id: IoId) -> Option<(&str, &[Bytes])> {
        let core = self.cores.get(&shard)?;
        let Io::Write { file, pieces, .. } = core.under_way.get(&id)? else {
            return None;
        };
        Some((core.io.open().get(file)?, pieces))
    }

    /// Durable writes carried out so far.
    #[must_use]
    pub fn writes(&self) -> u64 {
        self.writes
    }

    /// Takes an operation; gives the id to be completed later.
    pub fn submit(&mut self, shard: ShardId, io: Io) -> IoId {
        let (Io::Write { id, .. } | Io::Read { id, .. } | Io::File { id, .. }) = io;
        let core = self.cores.entry(shard).or_default();
        let previous = core.under_way.insert(id, io);
        assert!(previous.is_none(), "an id is used once");
        id
    }

    /// Lets an operation take effect.
    pub fn complete(&mut self, shard: ShardId, id: IoId) -> Option<IoOutcome> {
        let core = self.cores.get_mut(&shard)?;
        let io = core.under_way.remove(&id)?;
        if let Io::Write {
            file,
            position,
            len,
            ..
        } = &io
        {
            self.writes += 1;
            if let (Some(undo), Some(path)) = (&mut self.undo, core.io.open().get(file)) {
                let before = self.durable.read(path, *position, *len as usize);
                undo.push_back((path.clone(), *position, before.unwrap_or_default()));
                if undo.len() > LIES {
                    undo.pop_front();
                }
            }
        }
        core.io.capacity = self.capacity.unwrap_or(AMPLE_BYTES);
        Some(match core.io.perform(&mut self.durable, io).1 {
            IoOutcome::Space { free, .. } => IoOutcome::Space {
                free,
                total: AMPLE_BYTES,
            },
            outcome => outcome,
        })
    }

    /// Power fails: decides the fate of every operation in flight.
    pub fn crash(&mut self, prng: &mut Prng) {
        for (_, mut core) in std::mem::take(&mut self.cores) {
            for io in core.under_way.into_values() {
                match fate(&io, prng) {
                    Fate::Lost => {}
                    Fate::Torn => core.io.perform_in_part(&mut self.durable, io, prng),
                    Fate::Done => drop(core.io.perform(&mut self.durable, io)),
                }
            }
        }
        while let Some((path, position, before)) = self.undo.as_mut().and_then(VecDeque::pop_back) {
            if self.durable.write(&path, position, &before).is_err() {
                continue;
            }
        }
    }
}

/// The fate of an operation that is in flight at a crash.
enum Fate {
    Lost,
    Torn,
    Done,
}

/// Uses its own random draws, not those of [`MemoryIo::lose_power`], so that existing seeds keep
/// their runs.
fn fate(io: &Io, prng: &mut Prng) -> Fate {
    match io {
        Io::Write { .. } => match prng.below(3) {
            0 => Fate::Lost,
            1 => Fate::Done,
            _ => Fate::Torn,
        },
        Io::File {
            op: FileOp::Create { .. },
            ..
        } if prng.chance(1, 3) => Fate::Torn,
        Io::File { .. } if prng.chance(1, 2) => Fate::Done,
        Io::File { .. } | Io::Read { .. } => Fate::Lost,
    }
}
