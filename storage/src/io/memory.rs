//! A store's I/O on a disk in memory.
//!
//! Owns: [`MemoryIo`]: the open files of one core, and the effect of a power loss on I/O in flight.
//! Never: delays or reorders I/O, or injects faults; callers do that.
//! Invariants: outcomes match those of the real shell. A removed file stays readable and writable until it is closed.
//! Source: ARCHITECTURE.md#invariants (A3), docs/design/storage.md#device-contract, docs/design/testing.md#simulation.

use std::collections::BTreeMap;

use bytes::Bytes;
use model::invariant;
use model::limits::BLOCK_BYTES;
use model::prng::Prng;

use crate::compact::compact;
use crate::disk::memory::{MemoryDisk, SECTOR_BYTES};
use crate::disk::{Disk, IoError};
use crate::ids::{FileKey, IoId};
use crate::io::{FileOp, Io, IoOutcome};

/// Bytes of a file system that no test fills.
pub const AMPLE_BYTES: u64 = 1 << 40;

/// errno of loading a file that is longer than asked for (`EFBIG`).
const EFBIG: i32 = 27;

/// The open files of one core, whose store's I/O it carries out at once.
#[derive(Debug)]
pub struct MemoryIo {
    open: BTreeMap<FileKey, String>,
    /// Files that were removed while they were open, by the path they had.
    removed: MemoryDisk,
    /// Bytes of the file system in all.
    pub capacity: u64,
}

impl Default for MemoryIo {
    fn default() -> Self {
        Self {
            open: BTreeMap::new(),
            removed: MemoryDisk::new(),
            capacity: AMPLE_BYTES,
        }
    }
}

impl MemoryIo {
    /// Paths of the open files, also of those that were removed.
    #[must_use]
    pub fn open(&self) -> &BTreeMap<FileKey, String> {
        &self.open
    }

    /// Bytes of all files, removed ones that are still open included.
    #[must_use]
    pub fn used(&self, disk: &MemoryDisk) -> u64 {
        let files = disk.files.values().chain(self.removed.files.values());
        files.map(|bytes| bytes.len() as u64).sum()
    }

    /// Carries out one I/O.
    ///
    /// # Panics
    /// If it breaks the rules of [`Io`]: its file is not open, or it is not whole blocks.
    pub fn perform(&mut self, disk: &mut MemoryDisk, io: Io) -> (IoId, IoOutcome) {
        if let Io::Write { position, len, .. } | Io::Read { position, len, .. } = &io {
            assert_blocks(*position);
            assert_blocks(u64::from(*len));
        }
        let (id, outcome) = match io {
            Io::Write {
                id,
                file,
                position,
                pieces,
                len,
            } => {
                let bytes = padded(&pieces, len);
                let (disk, path) = self.file(disk, file);
                let written = disk.write(path, position, &bytes);
                (id, written.map(|()| IoOutcome::Written))
            }
            Io::Read {
                id,
                file,
                position,
                len,
            } => {
                let (disk, path) = self.file(disk, file);
                let read = disk.read(path, position, len as usize);
                (id, read.map(|bytes| IoOutcome::Bytes(bytes.into())))
            }
            Io::File { id, op } => (id, self.operate(disk, op)),
        };
        (id, outcome.unwrap_or_else(IoOutcome::Failed))
    }

    /// Simulates a power loss. Each operation in `in_flight` happens fully, partly or not at all. All files are closed.
    ///
    /// # Panics
    /// See [`Self::perform`].
    pub fn lose_power(
        &mut self,
        disk: &mut MemoryDisk,
        in_flight: impl IntoIterator<Item = Io>,
        prng: &mut Prng,
    ) {
        for io in in_flight {
            match prng.below(3) {
                0 => {}
                1 => self.perform_in_part(disk, io, prng),
                _ => drop(self.perform(disk, io)),
            }
        }
        self.open.clear();
        self.removed = MemoryDisk::new();
    }

    /// Simulates a power loss during an operation. Any sectors of a write and any part of a new file may survive. Other
    /// operations are atomic.
    ///
    /// # Panics
    /// See [`Self::perform`].
    pub fn perform_in_part(&mut self, disk: &mut MemoryDisk, io: Io, prng: &mut Prng) {
        match io {
            Io::Write {
                file,
                position,
                pieces,
                len,
                ..
            } => {
                let bytes = padded(&pieces, len);
                let (disk, path) = self.file(disk, file);
                for (index, sector) in bytes.chunks(SECTOR_BYTES).enumerate() {
                    if prng.chance(1, 2) {
                        let at = position + (index * SECTOR_BYTES) as u64;
                        let written = disk.write(path, at, sector);
                        assert_eq!(written, Ok(()), "{path} at {at}");
                    }
                }
            }
            Io::File {
                op: FileOp::Create {
                    path, len, head, ..
                },
                ..
            } => {
                if self.require(disk, len).is_ok() {
                    let made = disk.lay_out_in_part(&path, (len, &head), prng);
                    assert_eq!(made, Ok(()), "{path} is new");
                }
            }
            Io::Read { .. } | Io::File { .. } => drop(self.perform(disk, io)),
        }
    }

    /// The disk that has an open file, and its path there.
    fn file<'f>(
        &'f mut self,
        disk: &'f mut MemoryDisk,
        file: FileKey,
    ) -> (&'f mut MemoryDisk, &'f str) {
        let Some(path) = self.open.get(&file) else {
            invariant!("only open files are read and written, not {file:?}")
        };
        match self.removed.files.contains_key(path) {
            true => (&mut self.removed, path),
            false => (disk, path),
        }
    }

    fn operate(&mut self, disk: &mut MemoryDisk, op: FileOp) -> Result<IoOutcome, IoError> {
        let len = match op {
            FileOp::Create {
                file,
                path,
                len,
                head,
            } => {
                assert_blocks(len);
                self.require(disk, len)?;
                disk.lay_out(&path, len, &head)?;
                self.begin(file, path);
                len
            }
            FileOp::Open { file, path } => {
                let len = disk.len(&path)?;
                self.begin(file, path);
                len
            }
            FileOp::Extend { file, len, .. } => {
                assert_blocks(len);
                let (used, capacity) = (self.used(disk), self.capacity);
                let (disk, path) = self.file(disk, file);
                let more = len.saturating_sub(disk.len(path)?);
                if used + more > capacity {
                    return Err(IoError::NoSpace);
                }
                disk.extend(path, len)?;
                len
            }
            FileOp::Replace { path, contents } => {
                let len = contents.len() as u64;
                self.require(disk, len)?;
                disk.put(&path, contents.into());
                len
            }
            FileOp::Load { path, len_max } => return load(disk, &path, len_max),
            FileOp::Close { file } => {
                self.end(file);
                0
            }
            FileOp::Remove { path } => {
                self.remove(disk, &path)?;
                0
            }
            FileOp::Truncate { path, len } => {
                disk.len(&path)?;
                disk.truncate(&path, len);
                assert_eq!(disk.len(&path), Ok(len), "{path} was at least as long");
                len
            }
            FileOp::Compact(job) => {
                let bytes = job.sources.iter().map(|source| source.valid_end);
                self.require(disk, bytes.sum())?;
                return compact(disk, &job).map(IoOutcome::Compacted);
            }
            FileOp::Cut(job) => {
                self.require(disk, BLOCK_BYTES as u64)?;
                return job.run(disk).map(IoOutcome::Cut);
            }
            FileOp::Repair(job) => {
                self.require(disk, BLOCK_BYTES as u64)?;
                return job.run(disk).map(IoOutcome::Repair);
            }
            FileOp::Space => return Ok(self.space(disk)),
        };
        Ok(IoOutcome::Done { len })
    }

    fn space(&self, disk: &MemoryDisk) -> IoOutcome {
        IoOutcome::Space {
            free: self.capacity.saturating_sub(self.used(disk)),
            total: self.capacity,
        }
    }

    fn require(&self, disk: &MemoryDisk, len: u64) -> Result<(), IoError> {
        match self.used(disk) + len <= self.capacity {
            true => Ok(()),
            false => Err(IoError::NoSpace),
        }
    }

    fn begin(&mut self, file: FileKey, path: String) {
        let is_gone = self.removed.files.contains_key(&path);
        assert!(
            !is_gone,
            "{path} is open and removed: its name is not used again"
        );
        let previous = self.open.insert(file, path);
        assert!(previous.is_none(), "{file:?} is open already");
    }

    fn end(&mut self, file: FileKey) {
        let path = self.open.remove(&file);
        assert!(path.is_some(), "only open files are closed, not {file:?}");
        let Self { open, removed, .. } = self;
        removed
            .files
            .retain(|path, _| open.values().any(|other| other == path));
    }

    fn remove(&mut self, disk: &mut MemoryDisk, path: &str) -> Result<(), IoError> {
        let is_open = self.open.values().any(|open| open == path);
        if let Some(bytes) = disk.files.remove(path).filter(|_| is_open) {
            self.removed.put(path, bytes);
        }
        disk.remove(path)
    }
}

fn load(disk: &MemoryDisk, path: &str, len_max: u64) -> Result<IoOutcome, IoError> {
    if disk.len(path)? > len_max {
        return Err(IoError::Device(EFBIG));
    }
    let bytes = disk.read(path, 0, usize::MAX)?;
    Ok(IoOutcome::Bytes(bytes.into()))
}

fn padded(pieces: &[Bytes], len: u32) -> Vec<u8> {
    let mut bytes = pieces.concat();
    assert!(bytes.len() <= len as usize, "pieces fit their length");
    bytes.resize(len as usize, 0);
    bytes
}

fn assert_blocks(bytes: u64) {
    let is_whole = bytes.is_multiple_of(BLOCK_BYTES as u64);
    assert!(is_whole, "{bytes} bytes are not whole blocks");
}

#[cfg(test)]
mod tests;
