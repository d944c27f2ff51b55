//! Choosing backups and topics on the command line.
//!
//! Owns: folders as URLs, names and ids of backups, patterns of topics.
//! Never: accepts a pattern that matches nothing: a typing error must not give an empty backup.
//! Invariants: group positions go with every choice of topics.
//! Source: docs/backup.md#commands.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use api::metadata::{SIDE_PREFIX, side_name};
use broker::metadata::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use clap::Args;
use model::ids::TopicId;
use mover::Folder;
use mover::format::BackupId;
use regex_lite::Regex;

use crate::cli::failure::{Failure, Kind};

/// A backup and the folder of its cluster.
#[derive(Clone, Debug)]
pub(crate) struct Found {
    pub(crate) id: BackupId,
    pub(crate) folder: Folder,
}

#[derive(Debug, Args)]
pub(crate) struct Topics {
    /// Only these topics: regular expressions for the whole name, comma separated, as in 'orders.*,payments'.
    #[arg(long, value_name = "PATTERNS", value_delimiter = ',', value_parser = pattern)]
    topics: Vec<(String, Regex)>,
}

impl Topics {
    pub(crate) fn is_whole_node(&self) -> bool {
        self.topics.is_empty()
    }

    pub(crate) fn patterns(&self) -> Vec<String> {
        self.topics.iter().map(|(text, _)| text.clone()).collect()
    }

    /// Keeps the included topics, each with its side topic. `key` gives the name and the id of a topic.
    pub(crate) fn retain<T>(&self, topics: &mut Vec<T>, key: impl Fn(&T) -> (&str, [u8; 16])) {
        let included = topics.iter().map(&key);
        let included =
            included.filter(|(name, _)| !name.starts_with(SIDE_PREFIX) && self.includes(name));
        let names: BTreeSet<String> = included
            .flat_map(|(name, id)| [name.to_owned(), side_name(TopicId::from_bytes(id))])
            .collect();
        topics.retain(|topic| names.contains(key(topic).0));
    }

    /// The state of transactions is never included, since a restore ends them all.
    fn includes(&self, name: &str) -> bool {
        let is_matched = self
            .topics
            .iter()
            .any(|(_, pattern)| pattern.is_match(name));
        name != TRANSACTIONS_TOPIC && (self.is_whole_node() || is_matched || name == OFFSETS_TOPIC)
    }

    /// The first pattern that matches none of these names.
    pub(crate) fn unmatched<'n>(
        &self,
        names: &(impl Iterator<Item = &'n String> + Clone),
    ) -> Option<&str> {
        let mut patterns = self.topics.iter();
        let found = patterns.find(|(_, pattern)| !names.clone().any(|name| pattern.is_match(name)));
        found.map(|(text, _)| text.as_str())
    }
}

fn pattern(text: &str) -> Result<(String, Regex), String> {
    let whole = Regex::new(text).and_then(|_| Regex::new(&format!("^(?:{text})$")));
    Ok((
        text.to_owned(),
        whole.map_err(|error| format!("{error}; write .* for any text"))?,
    ))
}

/// A path, or a `file://` URL.
pub(crate) fn folder(text: &str) -> Result<PathBuf, &'static str> {
    match text.split_once("://") {
        None if !text.is_empty() => Ok(text.into()),
        Some(("file", path)) if path.starts_with('/') => Ok(path.into()),
        _ => Err("backups are kept in a folder; write /mnt/backup or file:///mnt/backup"),
    }
}

/// The backups with this name or id, or all; oldest first.
pub(crate) fn matching(base: &Path, name: Option<&str>) -> Result<Vec<Found>, Failure> {
    let mut found = Vec::new();
    for folder in Folder::find(base)? {
        let ids = folder
            .ids()?
            .into_iter()
            .filter(|id| name.is_none_or(|name| id.is_called(name)));
        found.extend(ids.map(|id| Found {
            id,
            folder: folder.clone(),
        }));
    }
    if !base.exists() {
        return Err(none(base).why("the folder does not exist"));
    }
    found.sort_by(|one, other| one.id.cmp(&other.id));
    Ok(found)
}

/// As [`matching`], and at least one.
pub(crate) fn some(base: &Path, name: Option<&str>) -> Result<Vec<Found>, Failure> {
    let why = name.map_or_else(
        || "it has no complete backup".to_owned(),
        |name| format!("none is called `{name}`"),
    );
    Some(matching(base, name)?)
        .filter(|found| !found.is_empty())
        .ok_or_else(|| none(base).why(why))
}

/// The failure of a search for a backup; the caller adds the reason.
pub(crate) fn none(base: &Path) -> Failure {
    Failure::new(
        Kind::NotFound,
        format!("no suitable backup was found in {}", base.display()),
    )
    .fix("`rapidmq backup list --from FOLDER` shows the backups of a folder")
}
