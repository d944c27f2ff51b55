//! The folder of one cluster's backups.
//!
//! Owns: its paths and its lock; reading its documents.
//! Never: waits for the lock; needs write access in order to read.
//! Invariants: only a [`Writing`] changes the folder, and it excludes every other [`Writing`] and [`Reading`].
//! Source: docs/backup.md#layout, flock(2).

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use model::batch::BatchInfo;
use model::ids::TopicPartition;

use crate::format::{Backup, BackupId, Document, Entry, Hash, Id, Partition, Root, is_name};
use crate::{Error, files, segment};

pub(crate) const BACKUPS: &str = "backups";
pub(crate) const METADATA: &str = "meta";
pub(crate) const TOPICS: &str = "t";
pub(crate) const ROOT: &str = "root";
const LOCK: &str = "lock";

/// The folder of one cluster's backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Folder {
    path: PathBuf,
}

/// A folder in which nothing changes.
#[derive(Debug)]
pub struct Reading {
    pub(crate) folder: Folder,
    _lock: Option<File>,
}

/// A folder that only this process uses.
#[derive(Debug)]
pub struct Writing {
    pub(crate) folder: Folder,
    _lock: File,
}

impl Folder {
    /// The folder of a cluster below `base`.
    ///
    /// # Errors
    /// The cluster id is no file name.
    pub fn of(base: &Path, cluster: &str) -> Result<Self, Error> {
        let path = is_name(cluster).then(|| base.join(cluster));
        Ok(Self {
            path: path.ok_or_else(|| Error::BadAnswer(format!("{cluster:?} is no cluster id")))?,
        })
    }

    /// The folders of all clusters below `base`, or `base` itself if it is one.
    ///
    /// # Errors
    /// A directory cannot be read.
    pub fn find(base: &Path) -> Result<Vec<Self>, Error> {
        let below = files::names(base)?
            .into_iter()
            .filter(|name| is_name(name))
            .map(|name| base.join(name));
        let mut found = Vec::new();
        for path in below.chain([base.to_owned()]).filter(|path| path.is_dir()) {
            if path.join(BACKUPS).try_exists().map_err(Error::io(&path))? {
                found.push(Self { path });
            }
        }
        Ok(found)
    }

    /// Where it is.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Its backups.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn ids(&self) -> Result<Vec<BackupId>, Error> {
        let names = files::names(&self.path.join(BACKUPS))?;
        Ok(names
            .iter()
            .filter_map(|name| BackupId::parse(name))
            .collect())
    }

    /// One backup.
    ///
    /// # Errors
    /// Its file is damaged.
    pub fn backup(&self, id: &BackupId) -> Result<Backup, Error> {
        let path = self.backup_path(id);
        Backup::decode(&files::read(&path)?).map_err(|why| Error::damaged(&path, why))
    }

    /// The metadata snapshot of a backup.
    ///
    /// # Errors
    /// Its file is damaged.
    pub fn metadata(&self, backup: &Backup) -> Result<Vec<u8>, Error> {
        read_hashed(&self.metadata_path(&backup.metadata), &backup.metadata)
    }

    /// Locks it against changes.
    ///
    /// # Errors
    /// Another process changes it.
    pub fn read(&self) -> Result<Reading, Error> {
        let path = self.path.join(LOCK);
        let lock = match File::open(&path) {
            // A copy of the folder may lack the empty file.
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            opened => Some(opened.map_err(Error::io(&path))?),
        };
        lock.iter()
            .try_for_each(|lock| self.locked(lock.try_lock_shared()))?;
        Ok(Reading {
            folder: self.clone(),
            _lock: lock,
        })
    }

    /// Creates it if necessary, and locks it for changes.
    ///
    /// # Errors
    /// Another process uses it, or it cannot be written.
    pub fn write(&self) -> Result<Writing, Error> {
        files::make_directory(&self.path.join(BACKUPS))?;
        let path = self.path.join(LOCK);
        let lock = File::options()
            .create(true)
            .append(true)
            .open(&path)
            .map_err(Error::io(&path))?;
        self.locked(lock.try_lock())?;
        Ok(Writing {
            folder: self.clone(),
            _lock: lock,
        })
    }

    fn locked(&self, result: Result<(), TryLockError>) -> Result<(), Error> {
        result.map_err(|error| match error {
            TryLockError::WouldBlock => Error::Locked(self.path.clone()),
            TryLockError::Error(source) => Error::io(&self.path)(source),
        })
    }

    pub(crate) fn root(&self, tp: TopicPartition, hash: &Hash) -> Result<Root, Error> {
        let path = self.root_path(tp, hash);
        Root::decode(&read_hashed(&path, hash)?).map_err(|why| Error::damaged(&path, why))
    }

    /// The segments that cover a partition from its start to its end.
    pub(crate) fn segments(
        &self,
        tp: TopicPartition,
        partition: &Partition,
    ) -> Result<Vec<Entry>, Error> {
        let Some(hash) = &partition.root else {
            return Ok(Vec::new());
        };
        let segments = self.root(tp, hash)?.segments;
        let ends = segments.first().zip(segments.last());
        match ends.is_some_and(|(first, last)| {
            first.from <= partition.start && last.upto == partition.end
        }) {
            true => Ok(segments),
            false => Err(Error::damaged(
                &self.root_path(tp, hash),
                "it has other offsets than its backup",
            )),
        }
    }

    pub(crate) fn read_segment(
        &self,
        tp: TopicPartition,
        entry: &Entry,
        visit: impl FnMut(&BatchInfo, &[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let path = self.segment_path(tp, entry.from, entry.uid);
        let file = File::open(&path).map_err(Error::reading(&path))?;
        segment::read(file, &path, (tp, entry), visit)
    }

    pub(crate) fn backup_path(&self, id: &BackupId) -> PathBuf {
        self.path.join(format!("{BACKUPS}/{id}"))
    }

    pub(crate) fn metadata_path(&self, hash: &Hash) -> PathBuf {
        self.path.join(format!("{METADATA}/{hash}"))
    }

    pub(crate) fn partition_path(&self, tp: TopicPartition) -> PathBuf {
        self.path
            .join(format!("{TOPICS}/{}/{}", tp.topic, tp.partition))
    }

    pub(crate) fn root_path(&self, tp: TopicPartition, hash: &Hash) -> PathBuf {
        self.partition_path(tp).join(format!("{ROOT}-{hash}"))
    }

    pub(crate) fn segment_path(&self, tp: TopicPartition, from: u64, uid: Id) -> PathBuf {
        self.partition_path(tp)
            .join(format!("{from:020}-{}.seg", String::from(uid)))
    }
}

fn read_hashed(path: &Path, hash: &Hash) -> Result<Vec<u8>, Error> {
    let bytes = Some(files::read(path)?).filter(|bytes| Hash::of(bytes) == *hash);
    bytes.ok_or_else(|| Error::damaged(path, "it fails its checksum"))
}
