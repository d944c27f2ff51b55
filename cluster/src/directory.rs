//! The first files of a metadata log, and reading an existing one.
//!
//! Owns: the identity in a directory; decoding of snapshots and entries.
//! Never: touches a file.
//! Invariants: only the founder of a cluster begins as a voter.
//! Source: docs/design/metadata.md#raft, ADR-0037.

use api::levels::Release;
use broker::BrokerConfig;
use broker::metadata::codec::levels::{kind_above, level_of_image};
use broker::metadata::codec::{decode_command, decode_image, decode_image_upto, encode_image};
use broker::metadata::membership::{Admitted, broker_of, founder_raft_id};
use broker::metadata::{Change, Image, MetadataCommand, MetadataResult, StateMachine};
use model::fatal::{Fatal, Reason};
use model::ids::{BrokerId, MetaIndex};
use model::wire::{DecodeError, RecordKind};
use raft_host::hard_state::{Identity, choose};
use raft_host::restore::{Note, bootstrap_from};
use raft_host::{
    Configuration, Entry, EntryKind, Files, RestoreError, Restored, Snapshot, Write, bootstrap,
    restore,
};

use crate::ports::{Level, Output, Outputs};

/// Why a node cannot start from its files.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The log is damaged or foreign.
    #[error("metadata log: {0}")]
    Restore(#[from] RestoreError),
    /// The snapshot's image cannot be decoded.
    #[error("metadata snapshot: {0}")]
    Image(#[source] DecodeError),
    /// The snapshot needs a newer release.
    #[error("{}", .0.detail)]
    TooOld(Fatal),
    /// The files or the settings contradict themselves.
    #[error("{0}")]
    Config(String),
}

/// The first files of a cluster of one.
#[must_use]
pub fn found(broker: BrokerId, cluster: &str) -> Vec<Write> {
    let node = founder_raft_id(broker);
    bootstrap(&identity(node, cluster), &[node])
}

/// The first files of a cluster of one whose metadata begins with `image`.
#[must_use]
pub fn found_from(broker: BrokerId, cluster: &str, image: &Image) -> Vec<Write> {
    let node = founder_raft_id(broker);
    let snapshot = Snapshot {
        index: image.index().get(),
        term: 1,
        configuration: Configuration::of(&[node]),
        data: encode_image(image),
    };
    bootstrap_from(&identity(node, cluster), &snapshot)
}

/// The first files of a node that was admitted to a cluster.
#[must_use]
pub fn join(admitted: &Admitted, cluster: &str) -> Vec<Write> {
    bootstrap(&identity(admitted.raft_id, cluster), &[])
}

/// Decodes the image in the snapshot of entry `index`.
///
/// # Errors
/// The data is not an image, or it is the image of another entry.
pub fn load_image(data: &[u8], index: u64) -> Result<Image, OpenError> {
    check_index(decode_image(data).map_err(OpenError::Image)?, index)
}

/// Decodes an image as `release` does.
pub(crate) fn load_image_as(release: Release, snapshot: &Snapshot) -> Result<Image, OpenError> {
    check_snapshot(release, snapshot).map_err(OpenError::TooOld)?;
    let image =
        decode_image_upto(&snapshot.data, release.levels.highest).map_err(|error| match error {
            DecodeError::UnknownMandatory { .. } => OpenError::TooOld(unknown(
                release,
                &format!("snapshot {}", snapshot.index),
                &error,
            )),
            error => OpenError::Image(error),
        })?;
    check_index(image, snapshot.index)
}

fn check_index(image: Image, index: u64) -> Result<Image, OpenError> {
    match image.index().get() {
        found if found == index => Ok(image),
        found => Err(OpenError::Config(format!(
            "metadata snapshot {index} holds an image of entry {found}"
        ))),
    }
}

/// Decodes an entry's command. Raft's own entries and optional records of a newer release have none.
///
/// # Errors
/// The command is damaged, or it is a mandatory one of a newer release.
pub fn decode_entry(entry: &Entry) -> Result<Option<MetadataCommand>, Fatal> {
    decode_entry_upto(Release::THIS, u16::MAX, entry)
}

/// Decodes an entry as `release` does.
pub(crate) fn decode_entry_as(
    release: Release,
    entry: &Entry,
) -> Result<Option<MetadataCommand>, Fatal> {
    decode_entry_upto(release, release.levels.highest, entry)
}

fn decode_entry_upto(
    release: Release,
    highest: u16,
    entry: &Entry,
) -> Result<Option<MetadataCommand>, Fatal> {
    if entry.kind != EntryKind::Command || entry.data.is_empty() {
        return Ok(None);
    }
    decode_command_upto(&entry.data, highest).map_err(|error| match error {
        DecodeError::UnknownMandatory { .. } => {
            unknown(release, &format!("entry {}", entry.index), &error)
        }
        error => Fatal::new(
            Reason::RaftStorageFailed,
            format!("metadata entry {}: {error}", entry.index),
        ),
    })
}

/// Decodes a command as a release does whose highest feature level is `highest`.
pub(crate) fn decode_command_upto(
    data: &[u8],
    highest: u16,
) -> Result<Option<MetadataCommand>, DecodeError> {
    match kind_above(data, highest) {
        Some(RecordKind { kind, version }) => Err(DecodeError::UnknownMandatory { kind, version }),
        None => decode_command(data),
    }
}

/// Applies a committed entry that has this command. A raise that the state machine refuses harms no release.
pub(crate) fn apply_as(
    release: Release,
    image: &Image,
    (index, command): (MetaIndex, &MetadataCommand),
) -> Result<(Image, MetadataResult, Vec<Change>), Fatal> {
    let applied = StateMachine::apply(image, index, command);
    check_level(release, applied.0.level()).map(|()| applied)
}

/// The image after the entries up to `last`.
pub(crate) fn replay(release: Release, restored: &Restored, last: u64) -> Result<Image, Fatal> {
    let loaded = restored
        .snapshot
        .as_ref()
        .map(|snapshot| load_image_as(release, snapshot));
    let mut image = loaded.transpose()?.unwrap_or_default();
    let first = image.index().get() + 1;
    for entry in restored
        .entries
        .iter()
        .filter(|entry| (first..=last).contains(&entry.index))
    {
        let index = MetaIndex::new(entry.index);
        image = match decode_entry_as(release, entry)? {
            Some(command) => apply_as(release, &image, (index, &command))?.0,
            None => image.at(index),
        };
    }
    Ok(image)
}

/// Checks that `release` can apply what a directory knows to be committed. Damage is left to the start.
///
/// # Errors
/// The directory needs a newer release.
pub fn check_release(release: Release, files: &Files) -> Result<(), Fatal> {
    let restored = choose(&files.hard_state).map(|state| restore(files, &state.identity));
    let Ok(Ok(restored)) = restored else {
        return Ok(());
    };
    let snapshot = restored.snapshot.as_ref();
    snapshot.map_or(Ok(()), |snapshot| check_snapshot(release, snapshot))?;
    // Only a replay tells whether a raise took effect. Nearly every start can do without.
    let is_suspect = |entry: &Entry| match decode_entry_as(release, entry) {
        Ok(Some(MetadataCommand::RaiseLevel(level))) => level > release.levels.highest,
        other => other.is_err(),
    };
    if !restored.entries.iter().any(is_suspect) {
        return Ok(());
    }
    match replay(release, &restored, restored.hard_state.commit) {
        Err(fatal) if fatal.reason == Reason::ReleaseTooOld => Err(fatal),
        Ok(_) | Err(_) => Ok(()),
    }
}

fn check_snapshot(release: Release, snapshot: &Snapshot) -> Result<(), Fatal> {
    level_of_image(&snapshot.data).map_or(Ok(()), |level| check_level(release, level))
}

pub(crate) fn check_level(release: Release, level: u16) -> Result<(), Fatal> {
    match level > release.levels.highest {
        true => Err(Fatal::new(
            Reason::ReleaseTooOld,
            release.too_old_for(level),
        )),
        false => Ok(()),
    }
}

fn unknown(release: Release, place: &str, error: &DecodeError) -> Fatal {
    let what = format!(
        "release {} is too old for metadata {place}, which a newer one wrote: {error}",
        release.name
    );
    Fatal::new(Reason::ReleaseTooOld, what)
}

impl From<OpenError> for Fatal {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::TooOld(fatal) => fatal,
            OpenError::Restore(_) | OpenError::Image(_) | OpenError::Config(_) => {
                Self::new(Reason::RaftStorageFailed, error.to_string())
            }
        }
    }
}

/// Judges the files. Any Raft id of the configured broker is accepted, because only the files know it.
pub(crate) fn read(files: &Files, config: &BrokerConfig) -> Result<Restored, RestoreError> {
    let found = choose(&files.hard_state)?.identity.node;
    let node = match broker_of(found) == config.broker {
        true => found,
        false => founder_raft_id(config.broker),
    };
    restore(files, &identity(node, &config.cluster_id))
}

/// The log lines about a directory that was read.
pub(crate) fn describe(restored: &Restored) -> Outputs {
    let notes = restored.notes.iter().map(|note| match note {
        Note::TornGroup { file, position } => Output::Log(
            Level::Warn,
            format!("cut a metadata entry that was never acknowledged: {file}, byte {position}"),
        ),
        Note::DamagedSnapshot { file, cause } => Output::Log(
            Level::Error,
            format!("metadata snapshot is damaged; an older one is used: {file}: {cause}"),
        ),
    });
    let summary = format!(
        "metadata log read: snapshot {}, {} entries, term {}, commit {}",
        restored
            .snapshot
            .as_ref()
            .map_or(0, |snapshot| snapshot.index),
        restored.entries.len(),
        restored.hard_state.term,
        restored.hard_state.commit,
    );
    notes.chain([Output::Log(Level::Info, summary)]).collect()
}

pub(crate) fn identity(node: u64, cluster: &str) -> Identity {
    Identity {
        node,
        cluster: cluster.to_owned(),
    }
}
