//! Preallocation of a new or growing file.
//!
//! Owns: extent reservation, the header, zero filling, and rollback on failure.
//! Never: makes anything durable, or makes directories.
//! Invariants: a failed preallocation is undone: a new file is removed, and an existing file keeps
//! its old length.
//! Source: docs/design/storage.md#device-contract, docs/design/storage.md#layout (preallocation by demand).

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use model::limits::BLOCK_BYTES;
use storage::Zeros;
use storage::io::HEAD_BYTES_MAX;

use super::open_direct;
use crate::buffer::AlignedBuffer;

#[cfg(test)]
mod tests;

/// Bytes per zero-filling write. Each makes the next durable write to the file commit the file
/// system's journal, so writes should be few. Larger ones delay queued writes for longer.
pub(super) const FILL_BYTES: usize = 2 << 20;

/// A file that is being preallocated.
#[derive(Debug)]
pub(super) struct Growth {
    file: Arc<File>,
    /// Its length before.
    before: u64,
    /// The end of the filled part.
    position: u64,
    /// The target length.
    len: u64,
    /// Its first bytes, if it is new.
    head: Bytes,
    /// Its path, if it is new.
    made: Option<PathBuf>,
    /// The error that stopped it.
    failure: Option<io::Error>,
}

impl Growth {
    /// Makes a file exclusively; its directory exists.
    pub(super) fn of_new(path: &Path, len: u64, head: Bytes) -> io::Result<Self> {
        if head.len() > HEAD_BYTES_MAX || head.len() as u64 > len {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        let file = if len.is_multiple_of(BLOCK_BYTES as u64) {
            open_direct(path, File::options().create_new(true))?
        } else {
            // Small files of the control plane; direct I/O could not write their last bytes.
            File::options()
                .create_new(true)
                .read(true)
                .write(true)
                .open(path)?
        };
        let growth = Self {
            file: Arc::new(file),
            before: 0,
            position: 0,
            len,
            head,
            made: Some(path.to_owned()),
            failure: None,
        };
        growth.reserved(Zeros::Written)
    }

    /// Starts growing an open file, unless it is long enough.
    pub(super) fn of_open(file: &Arc<File>, len: u64, zeros: Zeros) -> io::Result<Self> {
        let before = file.metadata()?.len();
        let growth = Self {
            file: Arc::clone(file),
            before,
            position: before,
            len,
            head: Bytes::new(),
            made: None,
            failure: None,
        };
        growth.reserved(zeros)
    }

    fn reserved(mut self, zeros: Zeros) -> io::Result<Self> {
        match self.reserve(zeros) {
            Ok(()) => Ok(self),
            Err(error) => {
                self.undo();
                Err(error)
            }
        }
    }

    /// Sets the length and, if supported, reserves extents to limit fragmentation. A write past the
    /// end blocks the file's other writers until it completes; a write inside does not.
    fn reserve(&mut self, zeros: Zeros) -> io::Result<()> {
        if self.is_laid_out() {
            return Ok(());
        }
        let keep = rustix::fs::FallocateFlags::KEEP_SIZE;
        let wanted = self.len - self.position;
        match rustix::fs::fallocate(&*self.file, keep, self.position, wanted) {
            Ok(()) => {
                if zeros == Zeros::Reserved {
                    self.position = self.len;
                }
                self.file.set_len(self.len)
            }
            // Without `fallocate` the file grows as it is filled. A sparse file could run out of
            // space later.
            Err(rustix::io::Errno::OPNOTSUPP | rustix::io::Errno::NOSYS) => Ok(()),
            Err(errno) => Err(errno.into()),
        }
    }

    /// The file.
    pub(super) fn file(&self) -> &Arc<File> {
        &self.file
    }

    /// The target length.
    pub(super) fn len(&self) -> u64 {
        self.len
    }

    /// The end of the filled part.
    pub(super) fn position(&self) -> u64 {
        self.position
    }

    fn is_laid_out(&self) -> bool {
        self.position >= self.len
    }

    /// Whether something is still to be written.
    pub(super) fn is_unfinished(&self) -> bool {
        !self.is_laid_out() && self.failure.is_none()
    }

    /// Bytes of the next write, of at most `room`.
    pub(super) fn next_bytes(&self, room: usize) -> usize {
        let left = self.len.saturating_sub(self.position);
        usize::try_from(left).unwrap_or(usize::MAX).min(room)
    }

    /// Copies the header bytes of the next write into the zero buffer. Returns their length, which
    /// the caller must zero again after the write.
    pub(super) fn put_head(&self, zeros: &mut [u8]) -> usize {
        let at = usize::try_from(self.position).unwrap_or(usize::MAX);
        let head = self.head.get(at..).unwrap_or_default();
        let count = head.len().min(zeros.len());
        for (to, from) in zeros.iter_mut().zip(head) {
            *to = *from;
        }
        count
    }

    /// Handles a completed write at the current position, and finishes a short one synchronously.
    pub(super) fn wrote(&mut self, wanted: usize, result: Result<usize, i32>) {
        match result {
            Ok(count) if count == wanted => self.position += wanted as u64,
            Ok(_) | Err(libc::EINTR | libc::EAGAIN) => self.lay_out(),
            Err(errno) => self.fail(io::Error::from_raw_os_error(errno)),
        }
    }

    /// Marks the preallocation as failed.
    pub(super) fn fail(&mut self, error: io::Error) {
        self.failure.get_or_insert(error);
    }

    /// Writes everything that is left, one write after the other.
    pub(super) fn lay_out(&mut self) {
        let laid_out = self.write_out();
        if let Err(error) = laid_out {
            self.fail(error);
        }
    }

    fn write_out(&mut self) -> io::Result<()> {
        let mut zeros = zeros(self.next_bytes(usize::MAX));
        while self.is_unfinished() {
            let count = self.next_bytes(zeros.len());
            let part = zeros.bytes_mut().get_mut(..count).unwrap_or_default();
            let head = self.put_head(part);
            self.file.write_all_at(part, self.position)?;
            part.get_mut(..head).unwrap_or_default().fill(0);
            self.position += count as u64;
        }
        Ok(())
    }

    /// Returns the file if filling and `flush` both succeed.
    pub(super) fn finish(
        mut self,
        flush: impl FnOnce(&File) -> io::Result<()>,
    ) -> io::Result<Arc<File>> {
        let laid_out = self.failure.take().map_or(Ok(()), Err);
        match laid_out.and_then(|()| flush(&self.file)) {
            Ok(()) => Ok(self.file),
            Err(error) => {
                self.undo();
                Err(error)
            }
        }
    }

    /// Rolls back, so that a retry neither fails on the file nor mistakes its length for finished
    /// work.
    fn undo(&self) {
        drop(match &self.made {
            Some(path) => std::fs::remove_file(path),
            None => self.file.set_len(self.before),
        });
    }
}

/// A zero buffer of the requested size, capped at the size of one write.
pub(super) fn zeros(wanted: usize) -> AlignedBuffer {
    let huge = (wanted >= FILL_BYTES).then(AlignedBuffer::huge);
    huge.flatten()
        .unwrap_or_else(|| AlignedBuffer::zeroed(wanted.min(FILL_BYTES)))
}
