//! Offline verification of the metadata log.
//!
//! Owns: read-only verification of the directory.
//! Never: repairs, flushes or removes anything.
//! Invariants: a fault that prevents a start is damage; a fault that a start repairs is not.
//! Source: docs/design/metadata.md#raft, docs/design/recovery.md#damage.

#[cfg(test)]
mod tests;

use std::path::Path;

use api::levels::Release;
use broker::metadata::MetadataCommand;
use cluster::{decode_entry, load_image};
use raft_host::hard_state::choose;
use raft_host::log::scan::LogError;
use raft_host::restore::Note;
use raft_host::{RestoreError, Restored, restore};

use crate::directory::{NAME, RaftDirectory};
use crate::keys::{JOIN_FILE, KEY_FILE, read_keys, read_pending};
use crate::settings::ControlError;

/// A finding about the metadata log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetadataFinding {
    /// The severity.
    pub severity: MetadataSeverity,
    /// File or directory, relative to the data directory.
    pub file: String,
    /// Position in the file, bytes, where one is known.
    pub position: Option<u64>,
    /// The description, in lower case without a full stop.
    pub what: String,
}

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetadataSeverity {
    /// A start repairs it without losing anything that was acknowledged.
    Repairable,
    /// Durable data is lost or unreadable.
    Damage,
}

/// Reads the metadata log of a stopped broker as a start would; `None` if there is none.
#[must_use]
pub fn check(data_dir: &Path) -> Option<Vec<MetadataFinding>> {
    let directory = RaftDirectory::existing(data_dir)?;
    let mut findings = Vec::new();
    match judge(&directory) {
        Ok(restored) => {
            findings.extend(restored.notes.iter().map(note));
            findings.extend(contents(&restored));
            if is_member(&restored) && !data_dir.join(KEY_FILE).exists() {
                let what =
                    "the cluster's key is missing; copy it from another broker, if there is one"
                        .to_owned();
                findings.push(MetadataFinding {
                    file: KEY_FILE.to_owned(),
                    ..damage("", what)
                });
            }
        }
        Err(error) => findings.push(refusal(&error)),
    }
    Some(findings)
}

/// Reads the cluster's key and the record of a pending join as a start would.
#[must_use]
pub fn check_membership(data_dir: &Path) -> Vec<MetadataFinding> {
    let about = |file: &str, what| MetadataFinding {
        file: file.to_owned(),
        ..damage("", what)
    };
    let join = read_pending(data_dir)
        .transpose()
        .map(|pending| match pending {
            Ok(_) => MetadataFinding {
                severity: MetadataSeverity::Repairable,
                ..about(
                    JOIN_FILE,
                    "a join was interrupted; a start with --join continues it".to_owned(),
                )
            },
            Err(error) => about(JOIN_FILE, error.to_string()),
        });
    let key = match read_keys(data_dir) {
        Err(error) => Some(about(KEY_FILE, error.to_string())),
        Ok(Some(_)) if join.is_none() && RaftDirectory::existing(data_dir).is_none() => {
            Some(damage(
                "",
                "this member of a cluster has lost its metadata log".to_owned(),
            ))
        }
        Ok(_) => None,
    };
    key.into_iter().chain(join).collect()
}

/// Refuses a directory that needs a newer release, before a start changes anything in it.
///
/// # Errors
/// `release` is too old. Every other fault is left to the start.
pub fn check_release(data_dir: &Path, release: Release) -> Result<(), ControlError> {
    match RaftDirectory::existing(data_dir).map(|directory| directory.load_unchanged()) {
        Some(Ok(files)) => Ok(cluster::check_release(release, &files)?),
        Some(Err(_)) | None => Ok(()),
    }
}

/// Whether the log says that its broker has invited or joined.
fn is_member(restored: &Restored) -> bool {
    let image = restored
        .snapshot
        .as_ref()
        .and_then(|snapshot| load_image(&snapshot.data, snapshot.index).ok());
    image.is_some_and(|image| image.membership().is_founded())
        || restored.entries.iter().any(|entry| {
            matches!(
                decode_entry(entry),
                Ok(Some(MetadataCommand::Membership(_)))
            )
        })
}

fn judge(directory: &RaftDirectory) -> Result<Restored, ControlError> {
    let files = directory.load_unchanged()?;
    // The expected node is unknown here, so use the identity in the hard state.
    let identity = choose(&files.hard_state)
        .map_err(RestoreError::from)?
        .identity;
    Ok(restore(&files, &identity)?)
}

fn note(note: &Note) -> MetadataFinding {
    match note {
        Note::TornGroup { file, position } => MetadataFinding {
            severity: MetadataSeverity::Repairable,
            file: format!("{NAME}/{file}"),
            position: Some(*position),
            what: "the last group was cut short and was never acknowledged".to_owned(),
        },
        Note::DamagedSnapshot { file, cause } => {
            damage(file, format!("this metadata snapshot is damaged: {cause}"))
        }
    }
}

/// Checks that the snapshot and the entries decode, because a start applies them.
fn contents(restored: &Restored) -> Vec<MetadataFinding> {
    let image = restored
        .snapshot
        .as_ref()
        .and_then(|snapshot| load_image(&snapshot.data, snapshot.index).err())
        .map(|error| damage("", error.to_string()));
    let entries = restored
        .entries
        .iter()
        .filter_map(|entry| decode_entry(entry).err())
        .map(|fatal| damage("", fatal.detail));
    image.into_iter().chain(entries).collect()
}

fn refusal(error: &ControlError) -> MetadataFinding {
    let (file, position) = match error {
        ControlError::Restore(RestoreError::Log(LogError::Damaged { file, position, .. })) => {
            (file.as_str(), Some(*position))
        }
        ControlError::Restore(RestoreError::Log(LogError::BrokenChain { file })) => {
            (file.as_str(), None)
        }
        _ => ("", None),
    };
    MetadataFinding {
        position,
        ..damage(file, error.to_string())
    }
}

fn damage(file: &str, what: String) -> MetadataFinding {
    MetadataFinding {
        severity: MetadataSeverity::Damage,
        file: if file.is_empty() {
            NAME.to_owned()
        } else {
            format!("{NAME}/{file}")
        },
        position: None,
        what,
    }
}
