//! Verifying backups.
//!
//! Owns: the list of damaged files.
//! Never: changes the folder; stops at the first damage.
//! Invariants: it reads every file that a restore reads, with the same checks.
//! Source: docs/backup.md#failures.

use std::collections::BTreeSet;

use crate::format::{BackupId, Id};
use crate::{Error, Reading};

impl Reading {
    /// Reads a backup whole and returns one error for each damaged file. `intact` collects the segments that have passed,
    /// since backups share most of theirs.
    #[must_use]
    pub fn verify(&self, id: &BackupId, intact: &mut BTreeSet<Id>) -> Vec<Error> {
        let folder = &self.folder;
        let backup = match folder.backup(id) {
            Ok(backup) => backup,
            Err(error) => return vec![error],
        };
        let mut errors = Vec::from_iter(folder.metadata(&backup).err());
        for (tp, partition) in backup.topics.iter().flat_map(|topic| topic.logs()) {
            let segments = folder
                .segments(tp, partition)
                .map_err(|error| errors.push(error));
            for entry in segments.unwrap_or_default() {
                if intact.insert(entry.uid)
                    && let Err(error) = folder.read_segment(tp, &entry, |_, _| Ok(()))
                {
                    intact.remove(&entry.uid);
                    errors.push(error);
                }
            }
        }
        errors
    }
}
