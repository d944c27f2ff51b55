//! The data directory's identity: formatted once, checked at every start.
//!
//! Owns: the two superblock slots.
//! Never: touches data of cores; a directory that has data but no identity is refused.
//! Invariants: both slots say the same after a start; the number of cores of a directory never changes,
//! because it decides which core owns a partition.
//! Source: docs/design/metadata.md#identities, docs/design/storage.md#layout, docs/design/recovery.md#steps (step 1).

use std::path::{Path, PathBuf};

use model::ids::BrokerId;
use model::limits::BLOCK_BYTES;
use shards::disk::FsDisk;
use storage::IoError;
use storage::disk::Disk;
use storage::format::FormatError;
use storage::format::layout::{PARTITIONS, SUPERBLOCK_A, SUPERBLOCK_B, parse_core_dir};
use storage::format::superblock::Superblock;
use storage::recovery::Recovered;

use super::{ServeConfig, identity};

#[cfg(test)]
mod tests;

/// Directory of the control core's files.
const METADATA_LOG: &str = "raft";

/// Why a directory is not used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DirectoryError {
    /// The file system failed.
    #[error("data directory {}: {source}", .path.display())]
    Io {
        /// The directory.
        path: PathBuf,
        /// The I/O error.
        #[source]
        source: IoError,
    },
    /// The system gives no randomness.
    #[error("data directory {} cannot be formatted: {source}", .path.display())]
    System {
        /// The directory.
        path: PathBuf,
        /// The system error.
        #[source]
        source: std::io::Error,
    },
    /// Data without an identity, or an identity that cannot be read.
    #[error("data directory {}: {what}", .path.display())]
    Damaged {
        /// The directory.
        path: PathBuf,
        /// The description.
        what: String,
    },
    /// A newer build formatted it.
    #[error("data directory {}: {source}", .path.display())]
    Newer {
        /// The directory.
        path: PathBuf,
        /// Which version.
        source: FormatError,
    },
    /// Partitions exist, but the metadata log is missing.
    #[error("data directory {} holds {partitions} partitions, but its metadata log raft/ is gone", .path.display())]
    MetadataMissing {
        /// The directory.
        path: PathBuf,
        /// Partitions found.
        partitions: usize,
    },
    /// The directory belongs to another broker.
    #[error("data directory {} belongs to broker {found}, this is broker {configured}", .path.display())]
    OtherBroker {
        /// The directory.
        path: PathBuf,
        /// In the superblock.
        found: BrokerId,
        /// Configured.
        configured: BrokerId,
    },
    /// The number of cores cannot be changed.
    #[error("data directory {} was made with {found} cores, {configured} are configured; start it with --cores {found}", .path.display())]
    OtherCores {
        /// The directory.
        path: PathBuf,
        /// In the superblock.
        found: u16,
        /// Configured.
        configured: u16,
    },
}

/// A directory that may be used.
#[derive(Debug)]
pub(super) struct Directory {
    path: PathBuf,
    superblock: Superblock,
}

/// The ids in a superblock.
#[derive(Clone, Copy, Debug)]
pub(super) struct Identity {
    pub(super) disk: [u8; 16],
    pub(super) cluster: [u8; 16],
    pub(super) broker: BrokerId,
}

/// The contents of a slot.
#[derive(Debug)]
enum Slot {
    /// Never written.
    Empty,
    Valid(Superblock),
    /// Written, but not readable: it may be the newer one.
    Unreadable(Unreadable),
}

/// A slot and its fault.
type Unreadable = (&'static str, FormatError);

impl Directory {
    /// Reads the identity, or gives one to a directory without data.
    ///
    /// # Errors
    /// See [`DirectoryError`].
    pub(super) fn open_or_format(config: &ServeConfig) -> Result<Self, DirectoryError> {
        Self::open_or_format_as(config, None)
    }

    /// As [`Self::open_or_format`], with the ids that a cluster has `given`.
    ///
    /// # Errors
    /// See [`DirectoryError`].
    pub(super) fn open_or_format_as(
        config: &ServeConfig,
        given: Option<Identity>,
    ) -> Result<Self, DirectoryError> {
        let path = &config.data_dir;
        let superblock = read_superblock(path)?.map_or_else(|| new_superblock(config, given), Ok);
        let superblock = superblock.map_err(|source| DirectoryError::System {
            path: path.clone(),
            source,
        })?;
        check(config, &superblock)?;
        let mut disk = FsDisk::new(path);
        for slot in [SUPERBLOCK_A, SUPERBLOCK_B] {
            ensure_slot(&mut disk, slot, &superblock).map_err(|source| DirectoryError::Io {
                path: path.clone(),
                source,
            })?;
        }
        Ok(Self {
            path: path.clone(),
            superblock,
        })
    }

    /// The cluster that the directory belongs to, if it is formatted. Changes nothing.
    ///
    /// # Errors
    /// See [`DirectoryError`].
    pub(super) fn cluster_of(config: &ServeConfig) -> Result<Option<[u8; 16]>, DirectoryError> {
        Ok(read_superblock(&config.data_dir)?.map(|superblock| superblock.cluster))
    }

    pub(super) fn has_metadata(path: &Path) -> bool {
        path.join(METADATA_LOG).is_dir()
    }

    pub(super) fn identity(&self) -> Identity {
        let Superblock {
            disk,
            cluster,
            broker,
            ..
        } = self.superblock;
        Identity {
            disk,
            cluster,
            broker,
        }
    }

    /// Refuses partitions without a metadata log: a new one would forget every topic.
    ///
    /// # Errors
    /// There are partitions, and the metadata log is gone.
    pub(super) fn expect_metadata(&self, recovered: &[Recovered]) -> Result<(), DirectoryError> {
        let partitions: usize = recovered.iter().map(|core| core.logs.len()).sum();
        if partitions == 0 || Self::has_metadata(&self.path) {
            return Ok(());
        }
        Err(DirectoryError::MetadataMissing {
            path: self.path.clone(),
            partitions,
        })
    }

    /// Data cores.
    pub(super) fn shards(&self) -> u16 {
        self.superblock.shards
    }

    /// The cluster id as clients see it.
    pub(super) fn cluster_id(&self) -> String {
        model::ids::uuid_text(&self.superblock.cluster)
    }
}

fn read_superblock(path: &Path) -> Result<Option<Superblock>, DirectoryError> {
    let disk = FsDisk::new(path);
    let io = |source| DirectoryError::Io {
        path: path.to_owned(),
        source,
    };
    let damaged = |what| DirectoryError::Damaged {
        path: path.to_owned(),
        what,
    };
    let slots = [
        read_slot(&disk, SUPERBLOCK_A).map_err(io)?,
        read_slot(&disk, SUPERBLOCK_B).map_err(io)?,
    ];
    let has_data = has_data(&disk).map_err(io)?;
    match newest(slots) {
        Ok(Some(superblock)) => Ok(Some(superblock)),
        Err((_, source @ FormatError::NewerVersion { .. })) => Err(DirectoryError::Newer {
            path: path.to_owned(),
            source,
        }),
        Ok(None) if has_data => Err(damaged("it holds data but no superblock".to_owned())),
        Err((file, error)) if has_data => Err(damaged(format!("{file}: {error}"))),
        // New, or an earlier start was cut short before it had anything to lose.
        Ok(None) | Err(_) => Ok(None),
    }
}

fn read_slot(disk: &FsDisk, path: &'static str) -> Result<Slot, IoError> {
    let bytes = match disk.read(path, 0, BLOCK_BYTES) {
        Ok(bytes) => bytes,
        Err(IoError::NotFound) => return Ok(Slot::Empty),
        Err(error) => return Err(error),
    };
    if bytes.iter().all(|byte| *byte == 0) {
        return Ok(Slot::Empty);
    }
    Ok(match Superblock::decode(&bytes) {
        Ok(superblock) => Slot::Valid(superblock),
        Err(error) => Slot::Unreadable((path, error)),
    })
}

fn newest(slots: [Slot; 2]) -> Result<Option<Superblock>, Unreadable> {
    match slots {
        [Slot::Unreadable(what), _] | [_, Slot::Unreadable(what)] => Err(what),
        [Slot::Empty, Slot::Empty] => Ok(None),
        [Slot::Valid(one), Slot::Empty] | [Slot::Empty, Slot::Valid(one)] => Ok(Some(one)),
        [Slot::Valid(a), Slot::Valid(b)] => Ok(Some(if a.sequence >= b.sequence { a } else { b })),
    }
}

/// Whether a broker ever used the directory.
///
/// # Errors
/// It cannot be read.
pub(crate) fn is_ours(disk: &FsDisk) -> Result<bool, IoError> {
    let slots = [SUPERBLOCK_A, SUPERBLOCK_B].map(|slot| disk.len(slot));
    Ok(slots.iter().any(Result::is_ok) || has_data(disk)?)
}

fn has_data(disk: &FsDisk) -> Result<bool, IoError> {
    let entries = disk.list("")?;
    Ok(entries.iter().any(|entry| {
        let is_ours = entry.name == PARTITIONS || entry.name == METADATA_LOG;
        entry.is_dir && (is_ours || parse_core_dir(&entry.name).is_some())
    }))
}

fn new_superblock(config: &ServeConfig, given: Option<Identity>) -> std::io::Result<Superblock> {
    let machine = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let machine = u16::try_from(machine).unwrap_or(u16::MAX);
    let chosen = [config.cores, config.cores_if_new, machine];
    let shards = chosen.into_iter().find(|cores| *cores > 0).unwrap_or(1);
    let Identity {
        disk,
        cluster,
        broker,
    } = match given {
        Some(given) => given,
        None => Identity {
            disk: identity::random16()?,
            cluster: identity::random16()?,
            broker: config.broker.broker,
        },
    };
    Ok(Superblock {
        sequence: 1,
        disk,
        cluster,
        broker,
        shards,
        created_ms: shards::read_wall().as_millis(),
    })
}

fn check(config: &ServeConfig, superblock: &Superblock) -> Result<(), DirectoryError> {
    let path = || config.data_dir.clone();
    if let Some(configured) = config.broker_id.filter(|id| *id != superblock.broker) {
        let found = superblock.broker;
        return Err(DirectoryError::OtherBroker {
            path: path(),
            found,
            configured,
        });
    }
    if config.cores != 0 && config.cores != superblock.shards {
        let (found, configured) = (superblock.shards, config.cores);
        return Err(DirectoryError::OtherCores {
            path: path(),
            found,
            configured,
        });
    }
    Ok(())
}

fn ensure_slot(
    disk: &mut FsDisk,
    path: &'static str,
    superblock: &Superblock,
) -> Result<(), IoError> {
    match read_slot(disk, path)? {
        Slot::Valid(found) if found == *superblock => return Ok(()),
        Slot::Valid(_) | Slot::Unreadable(_) | Slot::Empty => {}
    }
    if disk.len(path) == Err(IoError::NotFound) {
        disk.create(path, BLOCK_BYTES as u64)?;
    }
    disk.write(path, 0, &superblock.encode())
}
