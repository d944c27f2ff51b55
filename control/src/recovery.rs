//! The files of a recovery in one data directory.
//!
//! Owns: reading the metadata log of a stopped broker, replacing it, and the reminder for the audit log.
//! Never: touches a log of a partition.
//! Invariants: a crash leaves the old metadata log or the new one; the reminder is durable before the new log.
//! Source: docs/recovery.md#the-plan, ADR-0046.

use std::fs::File;
use std::path::Path;

use api::levels::Release;
use cluster::recovery::{History, Plan};
use model::ids::BrokerId;

use crate::directory::{self, NAME, RaftDirectory, io_error, sync_directory};
use crate::settings::ControlError;

/// An empty file in the data directory. While it exists, each start reports the recovery.
pub const REMINDER_FILE: &str = "recovered";

/// Reads the metadata log of a locked directory, and changes nothing. The inner error says why it is unusable.
///
/// # Errors
/// The log needs a newer release, or this user may not read it. Neither is damage.
pub fn read_history(
    data_dir: &Path,
    release: Release,
    owner: (BrokerId, &str),
) -> Result<Result<History, String>, ControlError> {
    let Some(directory) = RaftDirectory::existing(data_dir) else {
        return Ok(Err(format!("{NAME}/ is missing")));
    };
    let files = match directory.load_unchanged() {
        Ok(files) => files,
        Err(ControlError::Io { source, .. })
            if source.raw_os_error() == Some(rustix::io::Errno::IO.raw_os_error()) =>
        {
            return Ok(Err(source.to_string()));
        }
        Err(error) => return Err(error),
    };
    match History::of(release, &files, owner) {
        Err(fatal) if fatal.reason == model::fatal::Reason::ReleaseTooOld => Err(fatal.into()),
        history => Ok(history.map_err(|fatal| fatal.detail)),
    }
}

/// Gives a locked directory the metadata log of the plan.
///
/// # Errors
/// The file system failed.
pub fn carry_out(
    data_dir: &Path,
    plan: &Plan,
    (broker, cluster): (BrokerId, &str),
) -> Result<(), ControlError> {
    File::create(data_dir.join(REMINDER_FILE))
        .and_then(|file| file.sync_all())
        .and_then(|()| sync_directory(data_dir))
        .and_then(|()| directory::exchange(data_dir, &plan.files(broker, cluster)))
        .map_err(|source| io_error("replace the metadata log of", data_dir, source))
}
