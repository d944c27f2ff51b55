//! Which segment files are open, and which to close when there are too many.
//!
//! Owns: the bound on open segment files.
//! Never: closes a file with I/O in flight.
//! Invariants: every open file is known here once.
//! Source: docs/design/storage.md#layout (2,000 descriptors per core).

use std::collections::{BTreeMap, VecDeque};

use model::invariant;

use crate::ids::{FileKey, SegmentAt};

#[derive(Debug)]
struct OpenFile {
    owner: SegmentAt,
    uses: u32,
    is_referenced: bool,
    /// Whether the file closes when its last use ends.
    is_doomed: bool,
}

/// The open segment files of one store.
#[derive(Debug)]
pub(crate) struct OpenFiles {
    files: BTreeMap<FileKey, OpenFile>,
    // Second-chance order, as in the block cache.
    queue: VecDeque<FileKey>,
    files_max: usize,
}

impl OpenFiles {
    pub(crate) fn new(files_max: usize) -> Self {
        Self {
            files: BTreeMap::new(),
            queue: VecDeque::new(),
            files_max: files_max.max(1),
        }
    }

    /// A file was opened.
    pub(crate) fn insert(&mut self, key: FileKey, owner: SegmentAt) {
        let file = OpenFile {
            owner,
            uses: 0,
            is_referenced: true,
            is_doomed: false,
        };
        let before = self.files.insert(key, file);
        assert!(before.is_none(), "a file key is used once");
        self.queue.push_back(key);
    }

    /// An I/O on it starts.
    pub(crate) fn begin_use(&mut self, key: FileKey) {
        let Some(file) = self.files.get_mut(&key) else {
            invariant!("I/O starts only on an open file")
        };
        debug_assert!(!file.is_doomed, "no I/O starts on a removed segment");
        file.uses += 1;
        file.is_referenced = true;
    }

    /// An I/O on it ended. Returns true if the file is to be closed now.
    #[must_use]
    pub(crate) fn end_use(&mut self, key: FileKey) -> bool {
        let Some(file) = self.files.get_mut(&key) else {
            invariant!("a file stays open while it is in use")
        };
        assert!(file.uses > 0, "uses are counted");
        file.uses -= 1;
        let is_over = file.is_doomed && file.uses == 0;
        if is_over {
            self.forget(key);
        }
        is_over
    }

    /// Marks a file for closing. Returns true if it is idle and must be closed now.
    #[must_use]
    pub(crate) fn doom(&mut self, key: FileKey) -> bool {
        let Some(file) = self.files.get_mut(&key) else {
            invariant!("the file of a segment is open")
        };
        assert!(!file.is_doomed, "a segment releases its file once");
        file.is_doomed = true;
        let is_idle = file.uses == 0;
        if is_idle {
            self.forget(key);
        }
        is_idle
    }

    /// Removes and returns an idle file if too many are open.
    pub(crate) fn poll_victim(&mut self) -> Option<(FileKey, SegmentAt)> {
        debug_assert!(
            self.queue.len() == self.files.len(),
            "every open file can be evicted"
        );
        let mut turns = self.queue.len() * 2;
        while self.files.len() > self.files_max && turns > 0 {
            turns -= 1;
            let key = self.queue.pop_front()?;
            let Some(file) = self.files.get_mut(&key) else {
                invariant!("a closed file leaves the queue")
            };
            if file.uses > 0 || file.is_referenced || file.is_doomed {
                file.is_referenced = false;
                self.queue.push_back(key);
                continue;
            }
            let owner = file.owner;
            self.files.remove(&key);
            return Some((key, owner));
        }
        None
    }

    fn forget(&mut self, key: FileKey) {
        debug_assert!(
            self.files.get(&key).is_some_and(|file| file.uses == 0),
            "a file with I/O in flight stays open"
        );
        self.files.remove(&key);
        self.queue.retain(|queued| *queued != key);
    }

    /// Number of open files.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.files.len()
    }
}

#[cfg(test)]
mod tests;
