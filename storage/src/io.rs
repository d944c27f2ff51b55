//! The I/O operations that a store asks its shell to perform.
//!
//! Owns: the I/O alphabet between [`crate::Store`] and a shell.
//! Never: performs it.
//! Invariants: writes are whole 4 KiB blocks at 4 KiB positions and durable when reported done; a path
//! is relative to the data directory.
//! Source: ARCHITECTURE.md#invariants (A3), docs/design/storage.md#device-contract.

pub(crate) mod alarm;
mod memory;
pub(crate) mod outbox;
pub(crate) mod space;
pub(crate) mod watchdog;

use bytes::Bytes;
use model::limits::BLOCK_BYTES;

pub use memory::{AMPLE_BYTES, MemoryIo};

use crate::buffers::Pieces;
use crate::compact::Job;
use crate::cut::{CutJob, CutResult};
use crate::disk::IoError;
use crate::ids::{FileKey, IoId};
use crate::log::SealedSegment;
use crate::repair::{RepairJob, RepairOutcome};

/// The maximum size of the initial contents of a new file: both copies of a segment header.
pub const HEAD_BYTES_MAX: usize = 2 * BLOCK_BYTES;

/// One I/O operation.
#[derive(Debug)]
pub enum Io {
    /// Write these pieces back to back at `position`, zero-padded to `len`, with O_DIRECT and RWF_DSYNC.
    /// Done means durable.
    Write {
        /// Correlation.
        id: IoId,
        /// Target; open.
        file: FileKey,
        /// Multiple of 4096.
        position: u64,
        /// Bytes, in order; their sum is at most `len`.
        pieces: Pieces,
        /// Multiple of 4096.
        len: u32,
    },
    /// Read `len` bytes at `position` (both multiples of 4096) with O_DIRECT. Short only at end of file.
    Read {
        /// Correlation.
        id: IoId,
        /// Source; open.
        file: FileKey,
        /// Multiple of 4096.
        position: u64,
        /// Multiple of 4096.
        len: u32,
    },
    /// A file-system operation, carried out by a helper thread, never on a data core.
    File {
        /// Correlation.
        id: IoId,
        /// The operation.
        op: FileOp,
    },
}

/// How a file gets its new space. It reads as zeros either way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Zeros {
    /// They are written, so that a later durable write needs no commit of the file system's journal.
    Written,
    /// The space is only reserved, if the file system can do that. This halves the load on the device.
    Reserved,
}

/// Operations on names and sizes; all durable (including directory entries) when reported done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileOp {
    /// Create the file exclusively, with its parent directories. Fill it with `head` and then zeros up to `len`, flush it
    /// and its directory, and open it as `file`. A power loss before completion may leave no file, a short file, or any
    /// sectors of `head`.
    Create {
        /// The key for later operations.
        file: FileKey,
        /// Relative path.
        path: String,
        /// Multiple of 4096.
        len: u64,
        /// The initial contents, at most [`HEAD_BYTES_MAX`] and at most `len` bytes.
        head: Bytes,
    },
    /// Open an existing file as `file` (read and write, O_DIRECT). `IoOutcome::Done { len }` carries its length.
    Open {
        /// The key for later operations.
        file: FileKey,
        /// Relative path.
        path: String,
    },
    /// Append zero bytes until the file has `len` bytes; flush.
    Extend {
        /// Open file.
        file: FileKey,
        /// Multiple of 4096.
        len: u64,
        /// How the zeros are made.
        zeros: Zeros,
    },
    /// Write a small derived file whole: temporary name, flush, rename, flush directory.
    Replace {
        /// Relative path.
        path: String,
        /// Contents.
        contents: Bytes,
    },
    /// Read a derived file whole; at most `len_max` bytes.
    Load {
        /// Relative path.
        path: String,
        /// Bound.
        len_max: u64,
    },
    /// Forget the key and close the descriptor.
    Close {
        /// Key.
        file: FileKey,
    },
    /// Remove a file (not an error if missing), then its directory if that is empty.
    Remove {
        /// Relative path.
        path: String,
    },
    /// Shorten a finished file to `len` bytes to free space. The change need not be durable.
    Truncate {
        /// Relative path.
        path: String,
        /// Multiple of 4096, at most the current length.
        len: u64,
    },
    /// Run a compaction; see [`compact`](crate::compact()). It takes long and must not delay other operations.
    Compact(Box<Job>),
    /// Run the file work of a truncation. A follower waits for it, so it must not wait for a compaction.
    Cut(Box<CutJob>),
    /// Run one step of a repair. It must not wait for a compaction.
    Repair(Box<RepairJob>),
    /// Report free and total bytes of the file system.
    Space,
}

/// How an [`Io`] ended.
#[derive(Debug)]
pub enum IoOutcome {
    /// `Write`: all `len` bytes are durable.
    Written,
    /// `Read` or `Load`: the bytes.
    Bytes(Bytes),
    /// A `FileOp` was carried out; `len` is the file's length where that makes sense.
    Done {
        /// Length of the file.
        len: u64,
    },
    /// `Compact`: the new segments. They are durable, but the manifest does not name them yet.
    Compacted(Vec<SealedSegment>),
    /// `Cut`: the result, which the manifest does not have yet.
    Cut(Box<CutResult>),
    /// `Repair`: the result of the step.
    Repair(RepairOutcome),
    /// `Space`.
    Space {
        /// Bytes free for this process.
        free: u64,
        /// The total in bytes.
        total: u64,
    },
    /// The operation failed. It is never retried (A10).
    Failed(IoError),
}
