//! A directory in memory, for tests and simulations.
//!
//! Owns: carrying out planned writes, and tearing the last one.
//! Never: runs in a broker.
//! Invariants: a create never replaces; a write never grows a file.
//! Source: docs/design/testing.md#simulation.
#![expect(clippy::cast_possible_truncation, reason = "test files are small")]

use std::collections::BTreeMap;

use crate::files::{FileKind, Files, Write, classify};

/// The directory of a metadata log.
#[derive(Clone, Debug, Default)]
pub struct MemoryDisk {
    /// Contents by name.
    pub files: BTreeMap<String, Vec<u8>>,
}

impl MemoryDisk {
    /// Carries out writes in order.
    pub fn exec_all(&mut self, writes: &[Write]) {
        writes.iter().for_each(|write| self.exec(write));
    }

    /// Carries out one write.
    pub fn exec(&mut self, write: &Write) {
        match write {
            Write::Create { name, head, len } => {
                let mut bytes = head.to_vec();
                bytes.resize(*len as usize, 0);
                assert!(
                    self.files.insert(name.clone(), bytes).is_none(),
                    "{name} existed"
                );
            }
            Write::WriteAt {
                name,
                position,
                bytes,
            } => {
                let Some(file) = self.files.get_mut(name) else {
                    model::invariant!("{name} is created before it is written");
                };
                let at = *position as usize;
                let upto = at + bytes.len();
                assert!(upto <= file.len(), "{name} grew");
                file[at..upto].copy_from_slice(bytes);
            }
            Write::Replace { name, bytes } => {
                self.files.insert(name.clone(), bytes.to_vec());
            }
            Write::Remove { name } => {
                self.files.remove(name);
            }
        }
    }

    /// Power fails during the write: only its first `kept` bytes arrive.
    pub fn exec_torn(&mut self, write: &Write, kept: usize) {
        let Write::WriteAt {
            name,
            position,
            bytes,
        } = write
        else {
            return;
        };
        let part = bytes.slice(..kept.min(bytes.len()));
        self.exec(&Write::WriteAt {
            name: name.clone(),
            position: *position,
            bytes: part,
        });
    }

    /// Reads every file.
    #[must_use]
    pub fn read(&self) -> Files {
        let mut files = Files::default();
        for (name, bytes) in &self.files {
            match classify(name) {
                Some(FileKind::HardState(slot)) => files.hard_state[slot] = Some(bytes.clone()),
                Some(FileKind::Log(number)) => files.logs.push((number, bytes.clone())),
                Some(FileKind::Snapshot(index)) => files.snapshots.push((index, bytes.clone())),
                Some(FileKind::Temporary) | None => {}
            }
        }
        files
    }

    #[cfg(test)]
    pub(crate) fn logs(&self) -> Vec<String> {
        self.files
            .keys()
            .filter(|name| name.starts_with("log-"))
            .cloned()
            .collect()
    }
}
