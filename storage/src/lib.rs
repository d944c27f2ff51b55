//! The log on disk, pure planning.
//!
//! Owns: on-disk format, journal, segments, manifest, indexes, recovery verdicts, retention plans.
//! Never: performs I/O except through the [`disk::Disk`] trait at start and in `check`; reads a clock.
//! Invariants: I1 to I13 of docs/design/storage.md#invariants.
//! Source: docs/design/storage.md#layout, ADR-0004.
//!
//! Each module imports only modules above it in this table.
//!
//! | Module | Holds |
//! | --- | --- |
//! | `ids`, `buffers` | Identifiers and reusable memory. |
//! | [`mod@format`] | The bytes of every kind of file. |
//! | [`log`] | One partition in memory: offsets, write buffer, segment list, producers. |
//! | [`disk`], [`mod@compact`] | Blocking file access, and the compaction job that uses it. |
//! | [`recovery`], [`check`] | Reading a data directory at start and offline. |
//! | [`io`], `config` | The I/O of a running store, free space, the watchdog, and their limits. |
//! | `manifest`, `cache`, `schedule`, `shared` | The services that the next three parts share. |
//! | `journal` | Group commit and the journal files. |
//! | `segments` | Flushing, sealing, retention and the replacement of segments. |
//! | `read` | Fetches and timestamp lookups. |
//! | [`store`] | The state machine that joins the parts. |
#![forbid(unsafe_code)]

mod buffers;
mod cache;
pub mod check;
pub mod compact;
mod config;
pub mod disk;
pub mod format;
mod ids;
pub mod io;
mod journal;
pub mod log;
mod manifest;
mod read;
pub mod recovery;
mod schedule;
mod segments;
mod shared;
pub mod store;

pub use buffers::{Pieces, ReadBudget};
pub use compact::compact;
pub use disk::{IoError, Workshop};
pub use ids::{FileKey, IoId, LogId};
pub use io::alarm::{Alarm, SpaceLevel, SpaceLimit, SpaceLimits, StallLimits};
pub use io::{FileOp, Io, IoOutcome};
pub use log::{Admit, Compaction, Durability, LogConfig, ReadOutcome, TimeLookup};
pub use store::{Appended, Store, StoreConfig, StoreEvent};
