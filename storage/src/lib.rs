//! The log on disk, pure planning.
//!
//! Owns: on-disk format, journal, segments, manifest, indexes, recovery verdicts, retention plans.
//! Never: performs I/O except through the [`disk::Disk`] trait at start and in `check`; reads a clock.
//! Invariants: I1 to I14 of reliability.md 2.3.
//! Source: reliability.md section 2, ADR-0004.
#![forbid(unsafe_code)]

mod buffers;
mod cache;
pub mod check;
pub mod compact;
pub mod disk;
pub mod format;
mod ids;
pub mod io;
pub mod log;
pub mod recovery;
pub mod store;

pub use buffers::{Pieces, ReadBudget};
pub use compact::compact;
pub use disk::{IoError, Workshop};
pub use ids::{FileKey, IoId, LogId};
pub use io::alarm::{Alarm, SpaceLevel, SpaceLimit, SpaceLimits, StallLimits};
pub use io::{FileOp, Io, IoOutcome};
pub use log::{Admit, Compaction, Durability, LogConfig, ReadOutcome, TimeLookup};
pub use store::{Appended, Store, StoreConfig, StoreEvent};
