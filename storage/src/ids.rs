//! Identifiers of logs, segments, files and I/O operations.
//!
//! Owns: the number types that every other module shares.
//! Never: imports another module of this crate.
//! Invariants: no identifier is used twice while the process runs; a [`LogId`] is never used twice (I13).
//! Source: docs/design/storage.md#invariants.

use model::table::Number;

/// Identifies a log in one store. An id is never reused, even after a deletion (I13).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogId(pub u64);

impl Number for LogId {
    #[inline]
    fn number(self) -> u64 {
        self.0
    }
}

/// Names a segment while the process lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct SegmentKey(pub(crate) u64);

/// A segment of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SegmentAt {
    pub(crate) log: LogId,
    pub(crate) segment: SegmentKey,
}

/// A file as the store names it; the shell maps it to a descriptor after `Create` or `Open`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FileKey(pub u64);

/// Correlates an [`Io`](crate::Io) with its completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct IoId(pub u64);
