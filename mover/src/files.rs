//! Files that appear whole or not at all.
//!
//! Owns: temporary names, modes, and the order of flushes.
//! Never: overwrites a file in place.
//! Invariants: only the owner can read what is created here; a change is durable when its call returns.
//! Source: fsync(2), rename(2).

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use crate::Error;

/// Beginning of the name of a file that is being written.
pub(crate) const UNFINISHED: &str = ".unfinished-";

/// Bytes of a file that is read whole: above the largest metadata snapshot.
const WHOLE_BYTES_MAX: u64 = 1 << 30;

/// A file that is being written. It is removed unless it is finished.
pub(crate) struct NewFile {
    file: NamedTempFile,
    path: PathBuf,
}

impl NewFile {
    pub(crate) fn create(path: PathBuf) -> Result<Self, Error> {
        make_directory(parent(&path))?;
        let file =
            NamedTempFile::with_prefix_in(UNFINISHED, parent(&path)).map_err(Error::io(&path))?;
        Ok(Self { file, path })
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.file
            .as_file_mut()
            .write_all(bytes)
            .map_err(Error::io(&self.path))
    }

    pub(crate) fn finish(self) -> Result<(), Error> {
        let failed = Error::io(&self.path);
        self.file.as_file().sync_all().map_err(&failed)?;
        self.file
            .persist(&self.path)
            .map_err(|error| failed(error.error))?;
        sync_directory(parent(&self.path))
    }
}

/// Creates or replaces a file, unless it has this content already.
pub(crate) fn put(path: &Path, bytes: &[u8]) -> Result<(), Error> {
    if read(path).is_ok_and(|found| found == bytes) {
        // A process that was killed may have renamed it without this flush.
        return sync_directory(parent(path));
    }
    let mut file = NewFile::create(path.to_owned())?;
    file.write(bytes)?;
    file.finish()
}

pub(crate) fn read(path: &Path) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(WHOLE_BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(Error::reading(path))?;
    Ok(bytes)
}

/// The names in a directory, sorted; none if it does not exist.
pub(crate) fn names(directory: &Path) -> Result<Vec<String>, Error> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(Error::io(directory))?,
    };
    let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    let mut names = names
        .collect::<io::Result<Vec<_>>>()
        .map_err(Error::io(directory))?;
    names.sort_unstable();
    Ok(names)
}

pub(crate) fn make_directory(path: &Path) -> Result<(), Error> {
    if path.is_dir() {
        return Ok(());
    }
    if parent(path) != path {
        make_directory(parent(path))?;
    }
    // `recursive` accepts a directory that another process has just created.
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(path)
        .map_err(Error::io(path))?;
    sync_directory(parent(path))
}

pub(crate) fn sync_directory(path: &Path) -> Result<(), Error> {
    File::open(path)
        .and_then(|directory| directory.sync_all())
        .map_err(Error::io(path))
}

fn parent(path: &Path) -> &Path {
    path.parent()
        .filter(|parent| !parent.as_os_str().is_empty())
        .unwrap_or(Path::new("."))
}
