//! Carrying out a store's I/O against a disk in memory, at once or when the test allows it.
//!
//! Owns: open files, I/O that is held back.
//! Never: loses or reorders I/O.
//! Invariants: held I/O has not touched the disk.
//! Source: ARCHITECTURE.md#invariants (A3).

use std::collections::VecDeque;

use model::prng::Prng;
use storage::disk::{Disk, MemoryDisk};
use storage::io::MemoryIo;
use storage::{FileOp, Io, IoError, IoId, IoOutcome};

/// Which I/O waits for [`TestDisk::release`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hold {
    Nothing,
    Writes,
    Reads,
}

/// A disk in memory behind the store's I/O interface.
#[derive(Debug)]
pub(crate) struct TestDisk {
    pub(crate) files: MemoryDisk,
    io: MemoryIo,
    pub(crate) hold: Hold,
    held: VecDeque<Io>,
    pub(crate) free: u64,
    /// Every write fails from now on.
    pub(crate) is_broken: bool,
    /// Every read fails.
    pub(crate) is_unreadable: bool,
    /// I/Os so far that were not writes of a journal file.
    pub(crate) beside_journal: u64,
    /// Groups written to segments so far.
    pub(crate) segment_groups: u64,
    /// Files made or removed so far.
    pub(crate) files_changed: u64,
    /// Segment files made so far.
    pub(crate) segments_made: u64,
}

impl TestDisk {
    pub(crate) fn new() -> Self {
        Self {
            files: MemoryDisk::new(),
            io: MemoryIo::default(),
            hold: Hold::Nothing,
            held: VecDeque::new(),
            free: 1 << 40,
            is_broken: false,
            is_unreadable: false,
            beside_journal: 0,
            segment_groups: 0,
            files_changed: 0,
            segments_made: 0,
        }
    }

    /// The process ended: nothing is open, nothing is in flight.
    pub(crate) fn power_cycle(&mut self) {
        self.io = MemoryIo::default();
        self.held.clear();
        self.hold = Hold::Nothing;
    }

    /// Takes one I/O; gives its outcome unless it is held back.
    pub(crate) fn submit(&mut self, io: Io) -> Option<(IoId, IoOutcome)> {
        let is_held = match (self.hold, &io) {
            (Hold::Writes, Io::Write { .. }) | (Hold::Reads, Io::Read { .. }) => true,
            (Hold::Nothing | Hold::Writes | Hold::Reads, _) => false,
        };
        if is_held {
            self.held.push_back(io);
            return None;
        }
        Some(self.execute(io))
    }

    /// Carries out everything that was held back, and holds nothing from now on.
    pub(crate) fn release(&mut self) -> Vec<(IoId, IoOutcome)> {
        self.hold = Hold::Nothing;
        let held = std::mem::take(&mut self.held);
        held.into_iter().map(|io| self.execute(io)).collect()
    }

    /// Power fails while everything that was held back is in flight.
    pub(crate) fn lose_power(&mut self, prng: &mut Prng) {
        let held = std::mem::take(&mut self.held);
        self.io.lose_power(&mut self.files, held, prng);
    }

    pub(crate) fn held(&self) -> usize {
        self.held.len()
    }

    /// Updates the counters that tests read.
    fn note(&mut self, io: &Io) {
        let mut is_journal = false;
        match io {
            Io::Write { file, position, .. } => {
                let path = &self.io.open()[file];
                is_journal = path.ends_with(".j");
                self.segment_groups += u64::from(path.ends_with(".seg") && *position > 0);
            }
            Io::File {
                op: FileOp::Create { path, .. },
                ..
            } => {
                self.files_changed += 1;
                self.segments_made += u64::from(path.ends_with(".seg"));
            }
            Io::File {
                op: FileOp::Remove { .. },
                ..
            } => self.files_changed += 1,
            Io::File {
                op: FileOp::Truncate { path, len },
                ..
            } => assert!(self.files.len(path).unwrap() > *len, "cut files exist"),
            Io::Read { .. } | Io::File { .. } => {}
        }
        self.beside_journal += u64::from(!is_journal);
    }

    fn execute(&mut self, io: Io) -> (IoId, IoOutcome) {
        self.note(&io);
        match io {
            Io::Write { id, .. } if self.is_broken => (id, IoOutcome::Failed(IoError::Device(5))),
            Io::Read { id, .. } if self.is_unreadable => {
                (id, IoOutcome::Failed(IoError::Device(5)))
            }
            Io::File {
                id,
                op: FileOp::Space,
            } => {
                let (free, total) = (self.free, 1 << 41);
                (id, IoOutcome::Space { free, total })
            }
            io => self.io.perform(&mut self.files, io),
        }
    }
}
