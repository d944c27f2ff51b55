//! The files that TLS needs.
//!
//! Owns: reading them, and the check of the private key's mode.
//! Never: keeps their contents.
//! Invariants: files are opened by name every time, so replaced links are followed; an error names key and file.
//! Source: docs/design/security.md#tls, docs/design/security.md#secrets.

pub(crate) mod reload;

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use tls::{Identity, Material};

/// Bytes of one file: a revocation list with about 300,000 entries.
const FILE_BYTES_MAX: u64 = 16 << 20;
/// Permissions that a private key must not have. The group may read, as Kubernetes' `fsGroup` requires.
const TOO_OPEN: u32 = 0o027;

/// Where the files are.
#[derive(Clone, Debug, Default)]
pub(crate) struct Files {
    pub(crate) certificate: PathBuf,
    /// The key is in the certificate's file without this.
    pub(crate) key: Option<PathBuf>,
    pub(crate) client_authority: Option<PathBuf>,
    pub(crate) crl: Option<PathBuf>,
}

/// The files' contents at one moment.
#[derive(Hash)]
pub(crate) struct Contents {
    certificate: Vec<u8>,
    key: Option<Vec<u8>>,
    client_authority: Option<Vec<u8>>,
    crl: Option<Vec<u8>>,
}

/// Why a file cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FileError {
    #[error("{key}: {} cannot be read: {why}", .path.display())]
    Unreadable {
        key: &'static str,
        path: PathBuf,
        why: String,
    },
    #[error("other users have access to the private key in {} (mode {mode:o})", .path.display())]
    Exposed { path: PathBuf, mode: u32 },
}

impl Files {
    /// Reads all of them.
    ///
    /// # Errors
    /// One cannot be read, or the private key is not private.
    pub(crate) fn read(&self) -> Result<Contents, FileError> {
        let optional =
            |key, path: &Option<PathBuf>| path.as_ref().map(|path| read(key, path)).transpose();
        Ok(Contents {
            certificate: read("tls.certificate", &self.certificate)?,
            key: optional("tls.key", &self.key)?,
            client_authority: optional("tls.client-authority", &self.client_authority)?,
            crl: optional("tls.crl", &self.crl)?,
        })
    }
}

impl Contents {
    pub(crate) fn material(&self) -> Material<'_> {
        Material {
            identity: Identity {
                certificate: &self.certificate,
                key: self.key.as_ref().unwrap_or(&self.certificate),
            },
            client_authority: self.client_authority.as_deref(),
            revocations: self.crl.as_deref(),
        }
    }
}

fn read(key: &'static str, path: &Path) -> Result<Vec<u8>, FileError> {
    let unreadable = |why| FileError::Unreadable {
        key,
        path: path.to_owned(),
        why,
    };
    let found = fs::metadata(path).map_err(|error| unreadable(error.to_string()))?;
    // A pipe would block the next reload for ever.
    if !found.is_file() || found.len() > FILE_BYTES_MAX {
        return Err(unreadable(format!(
            "it must be a regular file of {FILE_BYTES_MAX} bytes at most"
        )));
    }
    let bytes = fs::read(path).map_err(|error| unreadable(error.to_string()))?;
    let mode = found.mode() & 0o777;
    if mode & TOO_OPEN != 0 && String::from_utf8_lossy(&bytes).contains("PRIVATE KEY-----") {
        return Err(FileError::Exposed {
            path: path.to_owned(),
            mode,
        });
    }
    Ok(bytes)
}
