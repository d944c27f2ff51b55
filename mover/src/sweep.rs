//! Deleting backups, and the files that no backup needs.
//!
//! Owns: the decision that a file is not needed.
//! Never: removes a file of an unknown kind; follows a link to a directory; needs free space.
//! Invariants: a backup or root that cannot be read protects everything that it might name.
//! Source: docs/backup.md#layout.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use model::ids::TopicPartition;
use storage::format::layout::{parse_partition, parse_segment};

use crate::files::{self, UNFINISHED};
use crate::folder::{BACKUPS, METADATA, ROOT, TOPICS};
use crate::format::{BackupId, Hash};
use crate::{Error, Writing};

impl Writing {
    /// Deletes a backup. [`Self::sweep`] frees its space.
    ///
    /// # Errors
    /// The file system refused.
    pub fn delete(&self, id: &BackupId) -> Result<(), Error> {
        let path = self.folder.backup_path(id);
        fs::remove_file(&path).map_err(Error::io(&path))
    }

    /// Removes the files that no backup needs; returns their bytes.
    ///
    /// # Errors
    /// A backup or a root cannot be read, or the file system refused.
    pub fn sweep(&self) -> Result<u64, Error> {
        let (folder, base) = (&self.folder, self.folder.path());
        // A deleted backup must not come back after a power cut, when its files are gone.
        files::sync_directory(&base.join(BACKUPS))?;
        let mut metadata = BTreeSet::new();
        let mut roots = BTreeMap::<TopicPartition, BTreeSet<Hash>>::new();
        for id in folder.ids()? {
            let backup = folder.backup(&id)?;
            metadata.insert(folder.metadata_path(&backup.metadata));
            for (tp, partition) in backup.topics.iter().flat_map(|topic| topic.logs()) {
                roots.entry(tp).or_default().extend(partition.root.clone());
            }
        }
        let mut freed = remove_unneeded(&base.join(METADATA), &metadata, is_hash)?;
        freed += remove_unneeded(&base.join(BACKUPS), &BTreeSet::new(), |_| false)?;
        for topic in own_names(&base.join(TOPICS))? {
            let directory = base.join(TOPICS).join(&topic);
            for tp in own_names(&directory)?
                .iter()
                .filter_map(|index| parse_partition(&topic, index))
            {
                freed += self.sweep_partition(tp, &roots.remove(&tp).unwrap_or_default())?;
            }
            remove_if_empty(&directory);
        }
        Ok(freed)
    }

    fn sweep_partition(&self, tp: TopicPartition, roots: &BTreeSet<Hash>) -> Result<u64, Error> {
        let (folder, directory) = (&self.folder, self.folder.partition_path(tp));
        let mut needed = BTreeSet::new();
        let mut newest = None;
        for hash in roots {
            let segments = folder.root(tp, hash)?.segments;
            needed.insert(folder.root_path(tp, hash));
            needed.extend(
                segments
                    .iter()
                    .map(|one| folder.segment_path(tp, one.from, one.uid)),
            );
            newest = newest.max(Some((segments.last().map(|one| one.upto), hash)));
        }
        let current = directory.join(ROOT);
        let is_current = files::read(&current).is_ok_and(|file| roots.contains(&Hash::of(&file)));
        needed.extend(is_current.then(|| current.clone()));
        let freed = remove_unneeded(&directory, &needed, |name| {
            let is_root = name
                .split_once('-')
                .is_some_and(|(kind, hash)| kind == ROOT && is_hash(hash));
            name == ROOT || is_root || parse_segment(name, "seg").is_some()
        })?;
        match newest {
            // Without a root the next backup would copy everything, which is only slower.
            Some((_, hash)) if !is_current => drop(files::put(
                &current,
                &files::read(&folder.root_path(tp, hash))?,
            )),
            Some(_) => {}
            None => remove_if_empty(&directory),
        }
        Ok(freed)
    }
}

fn remove_unneeded(
    directory: &Path,
    needed: &BTreeSet<PathBuf>,
    is_ours: fn(&str) -> bool,
) -> Result<u64, Error> {
    let mut freed = 0;
    for name in own_names(directory)? {
        let path = directory.join(&name);
        if (name.starts_with(UNFINISHED) || is_ours(&name)) && !needed.contains(&path) {
            freed += path.symlink_metadata().map_or(0, |file| file.len());
            fs::remove_file(&path).map_err(Error::io(&path))?;
        }
    }
    Ok(freed)
}

/// The names in a real directory. A link could lead to the segments of a broker.
fn own_names(path: &Path) -> Result<Vec<String>, Error> {
    match path.symlink_metadata().is_ok_and(|found| found.is_dir()) {
        true => files::names(path),
        false => Ok(Vec::new()),
    }
}

fn is_hash(name: &str) -> bool {
    Hash::try_from(name.to_owned()).is_ok()
}

fn remove_if_empty(directory: &Path) {
    drop(fs::remove_dir(directory));
}
