//! The ready file, which tells a parent process that the broker serves, and where.
//!
//! Owns: the file's format (one JSON object) and its life: it exists while the broker serves.
//! Never: is read by the broker; replaces anything but an ordinary file.
//! Invariants: the file appears atomically; an unwritable path is detected before anything starts.
//! Source: docs/design/interface.md#conventions.

use std::fs::{self, File};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde_json::json;

use super::listeners::Bound;

/// The ready file cannot be written.
#[derive(Debug, thiserror::Error)]
#[error("ready file {}: {source}", .path.display())]
pub(crate) struct ReadyError {
    path: PathBuf,
    #[source]
    source: io::Error,
}

/// The ready file or its temporary predecessor; removed on drop.
#[derive(Debug)]
pub(super) struct ReadyFile {
    path: PathBuf,
    temporary: PathBuf,
    file: File,
}

impl ReadyFile {
    /// Makes the file under a temporary name and removes one that a killed broker left.
    ///
    /// # Errors
    /// The file system refuses, or something else has the name.
    pub(super) fn prepare(path: &Path) -> Result<Self, ReadyError> {
        Self::make(path).map_err(|source| ReadyError {
            path: path.to_owned(),
            source,
        })
    }

    fn make(path: &Path) -> io::Result<Self> {
        match fs::symlink_metadata(path) {
            Ok(found) if found.is_file() => fs::remove_file(path)?,
            Ok(_) => {
                return Err(io::Error::other(
                    "the path exists and is not a regular file",
                ));
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        let mut temporary = path.as_os_str().to_owned();
        temporary.push(".tmp");
        Ok(Self {
            path: path.to_owned(),
            file: File::create(&temporary)?,
            temporary: temporary.into(),
        })
    }

    /// Publishes the Kafka address and the optional HTTP address.
    ///
    /// # Errors
    /// The file system refuses.
    pub(super) fn publish(
        &mut self,
        kafka: SocketAddr,
        http: Option<SocketAddr>,
        listeners: &[Bound],
    ) -> Result<(), ReadyError> {
        let mut text = json!({ "kafka": kafka.to_string(), "pid": std::process::id() });
        if let (Some(text), Some(http)) = (text.as_object_mut(), http) {
            text.insert("http".to_owned(), json!(http.to_string()));
        }
        if listeners.len() > 1 {
            for Bound { listener, .. } in listeners {
                text["listeners"][&listener.name] = json!(listener.address.to_string());
            }
        }
        let written = self.file.write_all(format!("{text}\n").as_bytes());
        let published = written
            .and_then(|()| self.file.sync_all())
            .and_then(|()| fs::rename(&self.temporary, &self.path));
        published.map_err(|source| ReadyError {
            path: self.path.clone(),
            source,
        })
    }
}

impl Drop for ReadyFile {
    fn drop(&mut self) {
        // Only one of them is there, and the parent process may have removed it already.
        drop(fs::remove_file(&self.temporary));
        drop(fs::remove_file(&self.path));
    }
}

#[cfg(test)]
mod tests;
