//! Why a core cannot be recovered.
//!
//! Owns: [`RecoverError`].
//! Never: covers damage that a start survives; that is a finding.
//! Invariants: names the file, so that an operator knows where to look.
//! Source: docs/design/recovery.md#steps, docs/design/recovery.md#damage.

use crate::disk::IoError;
use crate::format::FormatError;

/// Why recovery stopped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecoverError {
    /// The device failed while this file was read or written.
    #[error("{file}: {source}")]
    Io {
        /// Path.
        file: String,
        /// The device's error.
        source: IoError,
    },
    /// A newer build wrote this file.
    #[error("{file}: {source}")]
    Newer {
        /// Path.
        file: String,
        /// Which structure and version.
        source: FormatError,
    },
    /// The manifest lost records that were durable. Nothing was changed.
    #[error(
        "{file}: damaged at byte {position}: {what}; restore the file or the whole directory from a copy"
    )]
    Damaged {
        /// Path.
        file: String,
        /// The position in the file.
        position: u64,
        /// The problem.
        what: String,
    },
}

impl RecoverError {
    pub(crate) fn damaged(file: &str, position: u64, what: impl Into<String>) -> Self {
        Self::Damaged {
            file: file.to_owned(),
            position,
            what: what.into(),
        }
    }
}

/// Adds the path to a device error.
pub(crate) trait InFile<T> {
    /// Adds the path.
    fn in_file(self, file: &str) -> Result<T, RecoverError>;
}

impl<T> InFile<T> for Result<T, IoError> {
    fn in_file(self, file: &str) -> Result<T, RecoverError> {
        self.map_err(|source| RecoverError::Io {
            file: file.to_owned(),
            source,
        })
    }
}
