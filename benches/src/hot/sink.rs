//! A device that is done with every write at once and keeps nothing.
//!
//! Owns: the outcome of each I/O.
//! Never: holds bytes: the disk's cost must not be counted, and files in memory (`MemoryIo`) would
//! cost more than a large group. Reads are refused; no function here reads.
//! Invariants: outcomes are those of a device with room; only files from recovery can be opened.
//! Source: ARCHITECTURE.md#invariants (A3).

use storage::disk::{Disk, MemoryDisk};
use storage::{FileOp, Io, IoError, IoId, IoOutcome};

/// Free bytes of the device.
const FREE: u64 = 1 << 40;

/// The device.
pub(super) struct Sink {
    /// As recovery left it; never changed.
    pub(super) recovered: MemoryDisk,
}

impl Sink {
    /// Carries out `io`.
    pub(super) fn swallow(&self, io: &Io) -> (IoId, IoOutcome) {
        match io {
            Io::Write { id, .. } => (*id, IoOutcome::Written),
            Io::Read { id, .. } => (*id, IoOutcome::Failed(IoError::NotFound)),
            Io::File { id, op } => (*id, self.operate(op)),
        }
    }

    fn operate(&self, op: &FileOp) -> IoOutcome {
        match op {
            FileOp::Create { len, .. }
            | FileOp::Extend { len, .. }
            | FileOp::Truncate { len, .. } => IoOutcome::Done { len: *len },
            FileOp::Replace { .. } | FileOp::Close { .. } | FileOp::Remove { .. } => {
                IoOutcome::Done { len: 0 }
            }
            FileOp::Open { path, .. } => match self.recovered.len(path) {
                Ok(len) => IoOutcome::Done { len },
                Err(error) => IoOutcome::Failed(error),
            },
            FileOp::Load { .. } | FileOp::Compact(_) | FileOp::Cut(_) | FileOp::Repair(_) => {
                IoOutcome::Failed(IoError::NotFound)
            }
            FileOp::Space => IoOutcome::Space {
                free: FREE,
                total: 2 * FREE,
            },
        }
    }
}
