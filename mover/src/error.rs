//! Why a backup or a restore failed.
//!
//! Owns: [`Error`].
//! Never: gives advice; the command line does.
//! Invariants: an error about a file names it.
//! Source: docs/backup.md#failures.

use std::io;
use std::path::{Path, PathBuf};

/// Why a backup or a restore failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file system refused.
    #[error("{}: {source}", .path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The system's error.
        #[source]
        source: io::Error,
    },
    /// A file of a backup is missing or fails a check.
    #[error("{}: {why}", .path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The check that failed.
        why: String,
    },
    /// Another process has locked the folder.
    #[error("{} is locked", .0.display())]
    Locked(PathBuf),
    /// The directory for a restore has content.
    #[error("{} is not empty", .0.display())]
    NotEmpty(PathBuf),
    /// The broker's answer breaks the rules of a log.
    #[error("the broker's answer cannot be used: {0}")]
    BadAnswer(String),
    /// No chosen topic is left.
    #[error("every chosen topic was deleted during the backup")]
    AllDeleted,
}

impl Error {
    pub(crate) fn io(path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Self::Io {
            path: path.to_owned(),
            source,
        }
    }

    /// As [`Self::io`], for a file that a backup needs.
    pub(crate) fn reading(path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| match source.kind() {
            io::ErrorKind::NotFound => Self::damaged(path, "the file is missing"),
            io::ErrorKind::UnexpectedEof => Self::damaged(path, "the file is truncated"),
            _ => Self::io(path)(source),
        }
    }

    pub(crate) fn damaged(path: &Path, why: impl ToString) -> Self {
        Self::Damaged {
            path: path.to_owned(),
            why: why.to_string(),
        }
    }
}
