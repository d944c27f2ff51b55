//! Blocking access to a data directory, for recovery, the offline check and compaction.
//!
//! Owns: the traits [`Disk`] and [`Workshop`], and their errors.
//! Never: runs on a data core that serves requests; a running store uses [`crate::Io`].
//! Invariants: a change through [`Disk`] is durable when the call returns.
//! Source: docs/design/storage.md#device-contract.

pub mod memory;

use std::ops::Range;

pub use memory::MemoryDisk;

/// One entry of a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirEntry {
    /// Name without path.
    pub name: String,
    /// Bytes; zero for directories.
    pub len: u64,
    /// Whether it is a directory.
    pub is_dir: bool,
    /// When its contents, length or name last changed according to the file system, wall clock ms; `None` if
    /// that is not known.
    pub changed_ms: Option<i64>,
}

/// A data directory. Paths are relative, separated by `/`. Every change is durable when the call returns.
pub trait Disk {
    /// Makes all earlier writes durable, including those of other processes. A killed process may have left writes in a
    /// volatile cache, and recovery must not base a decision on them.
    ///
    /// # Errors
    /// The device failed, and its contents are unknown.
    fn flush(&mut self) -> Result<(), IoError>;
    /// Entries of a directory, sorted by name; empty if it does not exist.
    ///
    /// # Errors
    /// The device failed.
    fn list(&self, dir: &str) -> Result<Vec<DirEntry>, IoError>;
    /// Up to `len` bytes at `position`; shorter only at the end of the file.
    ///
    /// # Errors
    /// `NotFound`, or the device failed.
    fn read(&self, path: &str, position: u64, len: usize) -> Result<Vec<u8>, IoError>;
    /// Hints that these parts of a file will be read soon. With a single part, the bytes after it may be read too.
    fn prefetch(&self, path: &str, parts: &[Range<u64>]) {
        let _: (&str, &[Range<u64>]) = (path, parts);
    }
    /// Length of a file.
    ///
    /// # Errors
    /// `NotFound`, or the device failed.
    fn len(&self, path: &str) -> Result<u64, IoError>;
    /// Creates a file of `len` zero bytes (and its directories); fails if it exists.
    ///
    /// # Errors
    /// The device failed or is full.
    fn create(&mut self, path: &str, len: u64) -> Result<(), IoError>;
    /// Overwrites bytes inside the file's length.
    ///
    /// # Errors
    /// The device failed.
    fn write(&mut self, path: &str, position: u64, bytes: &[u8]) -> Result<(), IoError>;
    /// Renames, replacing the target. Creates the target's directories.
    ///
    /// # Errors
    /// The device failed.
    fn rename(&mut self, from: &str, to: &str) -> Result<(), IoError>;
    /// Removes a file; not an error if missing.
    ///
    /// # Errors
    /// The device failed.
    fn remove(&mut self, path: &str) -> Result<(), IoError>;
}

/// A data directory in which new files are written piece by piece, while cores serve from others.
pub trait Workshop: Disk {
    /// Appends bytes to a file. The first call creates the file and its directories.
    ///
    /// # Errors
    /// The device failed or is full.
    fn append(&mut self, path: &str, bytes: &[u8]) -> Result<(), IoError>;

    /// Makes an appended file and its directory entry durable.
    ///
    /// # Errors
    /// The device failed.
    fn finish(&mut self, path: &str) -> Result<(), IoError>;
}

/// Why an I/O operation failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IoError {
    /// EIO and everything unexpected; carries errno.
    #[error("device error (errno {0})")]
    Device(i32),
    /// ENOSPC or EDQUOT.
    #[error("no space left")]
    NoSpace,
    /// Fewer bytes written than asked for.
    #[error("short write")]
    Short,
    /// ENOENT.
    #[error("file not found")]
    NotFound,
}
