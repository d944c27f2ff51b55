//! The key that signs the audit log.
//!
//! Owns: its file, and the file of its public key beside it.
//! Never: replaces a key: the heads that it signed could not be checked any more.
//! Invariants: the key is on the disk before it signs.
//! Source: docs/audit.md#prove-that-nothing-was-changed.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use crypto::signature::SigningKey;

use super::ServeConfig;
use crate::secrets;

/// Its name in the data directory, unless `audit.key` names another file.
pub(super) const FILE: &str = "audit-key";

/// The file of the key.
pub(super) fn path(config: &ServeConfig) -> PathBuf {
    config
        .audit_key
        .clone()
        .unwrap_or_else(|| config.data_dir.join(FILE))
}

/// Reads the key, or makes it at the first start.
///
/// # Errors
/// The file cannot be used; the message names it.
pub(super) fn open(path: &Path) -> io::Result<SigningKey> {
    read_or_make(path)
        .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
}

fn read_or_make(path: &Path) -> io::Result<SigningKey> {
    let is_new = !path.try_exists()?;
    if is_new {
        make(&std::path::absolute(path)?)?;
    }
    if fs::metadata(path)?.permissions().mode() & 0o007 != 0 {
        return Err(io::Error::other(
            "every user of this machine has access to it; run chmod 600 on it",
        ));
    }
    let key = SigningKey::from_seed(&fs::read(path)?);
    let key =
        key.ok_or_else(|| io::Error::other("it does not hold 32 bytes; restore it from a copy"))?;
    let public = path.with_added_extension("pub");
    // The folder of a key that the operator brought may be read-only. The log has the public key as well.
    if (is_new || !public.exists())
        && let Err(error) = fs::write(&public, key.public_key() + "\n")
    {
        tracing::info!(%error, file = %public.display(), "the public key of the audit log was not written");
    }
    tracing::info!(public_key = key.public_key(), "the audit log is signed");
    Ok(key)
}

fn make(path: &Path) -> io::Result<()> {
    let folder = path.parent().unwrap_or(path);
    // A temporary file has mode 0600, and a crash leaves no half key under the real name.
    let mut file = tempfile::NamedTempFile::new_in(folder)?;
    file.write_all(&secrets::random::<32>()?)?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    File::open(folder)?.sync_all()
}
