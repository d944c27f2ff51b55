//! Recovery: from a data directory to the state that a store starts with.
//!
//! Owns: reading the manifest, the journal and open segments at start; the verdict on every kind of damage.
//! Never: runs while a core serves.
//! Invariants: recovery changes the directory only after it classified everything it read.
//! Source: docs/design/recovery.md#verdicts, docs/design/recovery.md#steps, docs/design/recovery.md#damage.
//!
//! Each kind of damage has one name.
//!
//! | Word | Meaning |
//! | --- | --- |
//! | invalid | The bytes fail a check. The durability marks decide whether they are torn or corrupt. |
//! | torn | Invalid, and nothing proves that the write completed. Recovery cuts it off. |
//! | corrupt | Invalid, although a mark or a seal proves that the write completed. |
//! | unreadable | The device returns an error for the block. |
//! | truncated | The file is shorter than its writer left it. |
//! | missing | The manifest names a file that does not exist. |
//! | orphan | A file exists that the manifest does not name. |
//! | lost, hole | The results of damage: durable groups are lost, and their offsets form a hole. |
//!
//! A table of cases stands above each function that decides them: `judge_end` in `manifest_walk`, `find_sign` in
//! `lost_records`, `judge_gaps` in `journal_scan`, `pass_damage` in `segment_walk`, `scan_segment` in `log_scan`,
//! `apply_entry` in `replay` and `judge` in `replica`.

pub(crate) mod examine;
pub(crate) mod failure;
pub mod finding;
mod holes;
mod inventory;
mod journal_orphans;
mod journal_replay;
mod journal_salvage;
mod journal_scan;
mod journal_walk;
pub(crate) mod log_files;
mod log_finish;
pub(crate) mod log_scan;
mod lost_records;
pub(crate) mod manifest_open;
pub(crate) mod manifest_state;
pub(crate) mod manifest_walk;
mod orphans;
pub(crate) mod producer_rebuild;
pub mod recover;
pub mod recovered;
pub(crate) mod replay;
mod replica;
pub(crate) mod rescue;
pub(crate) mod segment_batches;
mod segment_walk;
pub(crate) mod stream;
pub mod superblock;

pub use failure::RecoverError;
pub use finding::{Finding, Severity};
pub use inventory::partitions_of;
pub use orphans::{ORPHAN_AGE_MS, remove_orphans};
pub use recover::recover;
pub use recovered::{Recovered, RecoveredJournal, RecoveredLog, RecoveredManifest, RecoveryReport};
pub use superblock::{FormatRequest, SuperblockError, open_or_format};

#[cfg(test)]
mod tests;
