//! The cluster's key and the record of a pending join, on disk.
//!
//! Owns: both files, and the certificate that a broker signs for itself at each start.
//! Never: puts the key into the metadata, which backups and snapshots copy.
//! Invariants: a file is replaced as a whole, and only its owner may read it.
//! Source: ADR-0038, docs/format.md#files-of-a-cluster-member.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

use api::Secret;
use cluster::joining::{KeyFile, PendingJoin};
use model::wire::DecodeError;
use tls::TlsError;
use tls::peer::{Authority, Chain, Credentials, Key, Name, fingerprint};

use crate::directory::{io_error, sync_directory};
use crate::settings::ControlError;

/// Name of the key file in the data directory.
pub const KEY_FILE: &str = "cluster-key";

/// Name of the record of a pending join.
pub const JOIN_FILE: &str = "joining";

/// Bytes that are read of either file; more than the largest valid one has.
const FILE_BYTES_MAX: u64 = 64 << 10;

/// Reads the key file; `None` if the broker has neither invited nor joined.
///
/// # Errors
/// It is unreadable, damaged, or open to other users.
pub fn read_keys(data_dir: &Path) -> Result<Option<KeyFile>, ControlError> {
    let path = data_dir.join(KEY_FILE);
    if fs::metadata(&path).is_ok_and(|found| found.permissions().mode() & 0o007 != 0) {
        let why = "every user of this machine has access to it".to_owned();
        return Err(ControlError::KeyFile { path, why });
    }
    read(&path, KeyFile::decode)?
        .transpose()
        .map_err(|error| ControlError::KeyFile {
            path,
            why: error.to_string(),
        })
}

/// Replaces the key file.
///
/// # Errors
/// The file system failed.
pub fn write_keys(data_dir: &Path, keys: &KeyFile) -> Result<(), ControlError> {
    replace(data_dir, KEY_FILE, keys.encode().expose())
}

/// The disk id of a joining broker. Its certificate shows the id to any caller, so only the claim may repeat a join.
#[must_use]
pub fn disk_id(claim: [u8; 16]) -> [u8; 16] {
    let hash = fingerprint(&claim);
    std::array::from_fn(|at| hash[at])
}

/// Reads the record of a join that was interrupted.
///
/// # Errors
/// It is unreadable or damaged.
pub fn read_pending(data_dir: &Path) -> Result<Option<PendingJoin>, ControlError> {
    read(&data_dir.join(JOIN_FILE), PendingJoin::decode)?
        .transpose()
        .map_err(ControlError::JoinFile)
}

pub(crate) fn write_pending(data_dir: &Path, pending: &PendingJoin) -> Result<(), ControlError> {
    replace(data_dir, JOIN_FILE, &pending.encode())
}

pub(crate) fn remove_pending(data_dir: &Path) -> Result<(), ControlError> {
    let path = data_dir.join(JOIN_FILE);
    let removed = fs::remove_file(&path).and_then(|()| sync_directory(data_dir));
    removed.map_err(|source| io_error("remove", &path, source))
}

/// A new key pair with a certificate for `name`. Neither is stored.
pub(crate) fn credentials(keys: &KeyFile, name: &Name) -> Result<Credentials, TlsError> {
    let authority = Authority::from_der(&keys.certificate, Key::from_der(keys.key.expose())?)?;
    let key = Key::generate()?;
    let certificate = &authority.sign(name, &key.public())?;
    Credentials::new(
        Chain {
            authority: &keys.certificate,
            certificate,
        },
        &key,
    )
}

/// Bytes from the system.
pub(crate) fn random<const N: usize>() -> Result<[u8; N], ControlError> {
    let mut bytes = [0; N];
    let filled = tls::provider().secure_random.fill(&mut bytes);
    filled
        .map(|()| bytes)
        .map_err(|_| ControlError::system("random bytes", io::ErrorKind::Unsupported.into()))
}

fn read<T>(
    path: &Path,
    decode: fn(&[u8]) -> Result<T, DecodeError>,
) -> Result<Option<Result<T, DecodeError>>, ControlError> {
    let mut bytes = Vec::new();
    match File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes)) {
        Ok(_) => Ok(Some(decode(Secret::new(bytes).expose()))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(io_error("read", path, source)),
    }
}

fn replace(data_dir: &Path, name: &str, bytes: &[u8]) -> Result<(), ControlError> {
    let path = data_dir.join(name);
    let next = path.with_extension("next");
    // A leftover would keep its mode. If it stays, the creation below reports it.
    drop(fs::remove_file(&next));
    let written = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&next)
        .and_then(|mut file| {
            file.write_all(bytes)?;
            file.sync_all()?;
            fs::rename(&next, &path)?;
            sync_directory(data_dir)
        });
    written.map_err(|source| io_error("write", &path, source))
}
