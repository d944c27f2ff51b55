//! The log on disk, pure planning.
//!
//! Owns: on-disk format, journal, segments, manifest, indexes, recovery verdicts, retention plans.
//! Never: performs I/O except through the [`disk::Disk`] trait at start and in `check`; reads a clock.
//! Invariants: I1 to I17 of docs/design/storage.md#invariants.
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
//! | [`cut`], [`repair`] | The jobs that split a segment for a truncation, and that write a damaged one again. |
//! | [`io`], `config` | The I/O of a running store, free space, the watchdog, and their limits. |
//! | `manifest`, `cache`, `schedule`, `shared` | The services that the next three parts share. |
//! | `journal` | Group commit and the journal files. |
//! | `segments` | Flushing, sealing, retention and the replacement of segments. |
//! | `read` | Fetches and timestamp lookups. |
//! | `cuts` | Truncating a follower's log and starting it over. |
//! | `repairs`, `scrub` | Filling holes from another replica, and finding them early. |
//! | [`store`] | The state machine that joins the parts. |
#![forbid(unsafe_code)]

mod buffers;
mod cache;
pub mod check;
pub mod compact;
mod config;
pub mod cut;
mod cuts;
pub mod disk;
pub mod format;
mod ids;
pub mod io;
mod journal;
pub mod log;
mod manifest;
mod read;
pub mod recovery;
pub mod repair;
mod repairs;
mod schedule;
mod scrub;
mod segments;
mod shared;
pub mod store;

pub use buffers::{Pieces, ReadBudget};
pub use compact::compact;
pub use disk::{IoError, Workshop};
pub use ids::{FileKey, IoId, LogId};
pub use io::alarm::{Alarm, SpaceLevel, SpaceLimit, SpaceLimits, StallLimits};
pub use io::{FileOp, Io, IoOutcome, Zeros};
pub use log::{
    Admit, Compaction, Durability, Election, Gap, Health, LogConfig, LogSummary, ORIGIN_BYTES_MAX,
    Origin, ReadOutcome, Refusal, RepairFailure, RepairStep, ReplicaRead, Role, TimeLookup,
};
pub use scrub::ScrubPace;
pub use store::{Appended, Store, StoreConfig, StoreEvent};
