//! The first files of a metadata log, and reading an existing one.
//!
//! Owns: the identity in a directory; decoding of snapshots and entries.
//! Never: touches a file.
//! Invariants: only the founder of a cluster begins as a voter.
//! Source: docs/design/metadata.md#raft, ADR-0037.

use broker::BrokerConfig;
use broker::metadata::codec::{decode_command, decode_image, encode_image};
use broker::metadata::membership::{Admitted, broker_of, founder_raft_id};
use broker::metadata::{Image, MetadataCommand};
use model::fatal::{Fatal, Reason};
use model::ids::BrokerId;
use model::wire::DecodeError;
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
    let image = decode_image(data).map_err(OpenError::Image)?;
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
    if entry.kind != EntryKind::Command || entry.data.is_empty() {
        return Ok(None);
    }
    decode_command(&entry.data).map_err(|error| {
        Fatal::new(
            Reason::RaftStorageFailed,
            format!("metadata entry {}: {error}", entry.index),
        )
    })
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

fn identity(node: u64, cluster: &str) -> Identity {
    Identity {
        node,
        cluster: cluster.to_owned(),
    }
}
