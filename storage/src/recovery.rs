//! Recovery: from a data directory to the state that a store starts with.
//!
//! Owns: reading the manifest, the journal and open segments at start; the verdict on every kind of damage.
//! Never: runs while a core serves.
//! Invariants: recovery changes the directory only after it classified everything it read.
//! Source: reliability.md 2.4 to 2.6.

pub(crate) mod examine;
pub(crate) mod failure;
pub mod finding;
mod holes;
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
mod rescue;
pub(crate) mod segment_batches;
mod segment_walk;
mod stream;
pub mod superblock;

pub use failure::RecoverError;
pub use finding::{Finding, Severity};
pub use orphans::{ORPHAN_AGE_MS, remove_orphans};
pub use recover::recover;
pub use recovered::{Recovered, RecoveredJournal, RecoveredLog, RecoveredManifest, RecoveryReport};
pub use superblock::{FormatRequest, SuperblockError, open_or_format};

#[cfg(test)]
mod tests;
