//! Draining: flushing the logs that pin full journal files, so that the files can retire.
//!
//! Owns: the pace of those flushes.
//! Never: writes a segment; it only requests flushes.
//! Invariants: while more files are available, flushes are spread in proportion to the bytes written. Otherwise every log
//! in a full file is flushed.
//! Source: docs/design/storage.md#layout.

use model::invariant;

use super::Journal;
use super::files::{FILES_MAX, FilePhase, JournalFile};
use crate::ids::FileKey;
use crate::log::state::Log;
use crate::shared::Shared;

/// The number of full files at which draining starts.
pub(crate) const FULL_MAX: usize = FILES_MAX / 2;

/// The number of full files at which all of them are drained at once.
const FULL_URGENT: usize = FILES_MAX - 4;

const _: () = assert!(FULL_MAX < FULL_URGENT, "paced draining starts first");

impl Journal {
    pub(crate) fn full_files(&self) -> usize {
        self.files.in_phase(FilePhase::Full).count()
    }

    /// Drains a share of the oldest file for a group of `written` bytes, so that it is free when the active file is full.
    /// Flushing thousands of logs at once would delay every producer, and each log would write only a few records.
    pub(super) fn drain_in_step(&mut self, shared: &mut Shared, written: u32) {
        let over = (self.full_files() + 1).saturating_sub(FULL_MAX);
        if over > 0 {
            self.drain_debt += u64::from(written) * over as u64;
            while let Some(key) = self.next_to_drain(over) {
                if self.drain_share(shared, key) {
                    return;
                }
            }
        }
        // No log is left to flush. Keeping the debt would cause a burst later.
        self.drain_debt = 0;
    }

    /// Drains all full files if the journal is about to run out of files.
    pub(super) fn drain_if_short(&mut self, shared: &mut Shared) {
        let full = self.full_files();
        let is_short = full >= FULL_URGENT || !self.files.has_next();
        while is_short && let Some(key) = self.next_to_drain(full) {
            let file = self.files.get_mut(key);
            while file.drained < file.logs.len() {
                drain_next_log(shared, file);
            }
        }
    }

    /// Drains as many logs of a file as the debt pays for. Returns whether logs are left.
    fn drain_share(&mut self, shared: &mut Shared, key: FileKey) -> bool {
        let file = self.files.get_mut(key);
        debug_assert!(
            file.pins <= file.logs.len(),
            "draining reaches every log that pins the file"
        );
        let each = self.file_bytes / file.logs.len().max(1) as u64;
        while file.drained < file.logs.len() && self.drain_debt >= each {
            self.drain_debt -= each;
            drain_next_log(shared, file);
        }
        file.drained < file.logs.len()
    }

    /// The oldest full file with logs left to drain, if it is among the `count` oldest.
    fn next_to_drain(&self, count: usize) -> Option<FileKey> {
        let full = || self.files.in_phase(FilePhase::Full);
        let waiting = full().filter(|file| file.drained < file.logs.len());
        let next = waiting.min_by_key(|file| file.number)?;
        let older = full().filter(|file| file.number < next.number).count();
        (older < count).then_some(next.key)
    }

    #[cfg(test)]
    pub(crate) fn drain_debt(&self) -> u64 {
        self.drain_debt
    }
}

fn drain_next_log(shared: &mut Shared, file: &mut JournalFile) {
    debug_assert!(file.phase == FilePhase::Full, "only full files are drained");
    let Some(id) = file.logs.get(file.drained) else {
        invariant!("draining stops at the last log of a file")
    };
    file.drained += 1;
    if let Some(log) = shared.logs.get_mut(id)
        && log.is_held_by(file.key)
    {
        shared.schedule.request_flush(log);
    }
}

impl Log {
    /// Whether the file holds batches of this log that no segment write covers.
    fn is_held_by(&self, file: FileKey) -> bool {
        let mut held = self.journal_refs.iter();
        held.any(|held| held.file == file && held.upto > self.flushing_upto)
    }
}
