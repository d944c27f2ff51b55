//! The ready file, which tells a parent process that the broker serves, and where.
//!
//! Owns: the file's format (one JSON object) and its life: it exists while the broker serves.
//! Never: is read by the broker; replaces anything but an ordinary file.
//! Invariants: the file appears atomically; an unwritable path is detected before anything starts.
//! Source: docs/design/interface.md#conventions.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::Serving;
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

    /// Publishes the text of [`describe`].
    ///
    /// # Errors
    /// The file system refuses.
    pub(super) fn publish(&mut self, text: &Value) -> Result<(), ReadyError> {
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

/// The broker's ids and bound addresses.
pub(super) fn describe(serving: &Serving) -> Value {
    let mut text = json!({
        "kafka": serving.kafka.to_string(),
        "pid": std::process::id(),
        "broker": serving.identity.broker.get(),
        "cluster": model::ids::uuid_text(&serving.identity.cluster),
    });
    for (name, address) in [("http", serving.http), ("peer", serving.peer)] {
        if let Some(address) = address {
            text[name] = json!(address.to_string());
        }
    }
    if serving.listeners.len() > 1 {
        for Bound { listener, .. } in &serving.listeners {
            text["listeners"][&listener.name] = json!(listener.address.to_string());
        }
    }
    text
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
