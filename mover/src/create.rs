//! Creating a backup.
//!
//! Owns: the order of its files; the topics that are deleted meanwhile.
//! Never: changes a file that an earlier backup needs.
//! Invariants: the backup's own file comes last, so a backup is complete or does not exist.
//! Source: ADR-0032.

mod log;

use model::prng::Prng;
use serde::Deserialize;

use crate::format::{Backup, BackupId, Document as _, Hash, Id, Node, Partition, Topic};
use crate::{Error, Writing, files};
use log::LogCopy;

/// Bytes after which a segment ends. A backup that is interrupted repeats this much at most.
pub const SEGMENT_BYTES: u64 = 128 << 20;

/// The ends of all logs at one moment.
#[derive(Clone, Debug, Deserialize)]
pub struct Cut {
    /// The node.
    #[serde(flatten)]
    pub node: Node,
    /// The topics to save, in the order of their names.
    pub topics: Vec<CutTopic>,
}

/// One topic of a cut.
#[derive(Clone, Debug, Deserialize)]
pub struct CutTopic {
    /// Its name.
    pub name: String,
    /// Its id.
    pub id: Id,
    /// Whether the broker writes it.
    pub internal: bool,
    /// By index.
    pub partitions: Vec<Bounds>,
}

/// One log of a cut.
#[derive(Clone, Copy, Debug, Deserialize)]
pub struct Bounds {
    /// Its log start.
    pub start: u64,
    /// Its high watermark.
    pub end: u64,
    /// Compaction has changed no batch from this offset on.
    pub compacted_upto: u64,
}

/// The result of one read.
#[derive(Clone, Debug)]
pub struct Piece {
    /// The log start now. There are no batches if it lies beyond the offset.
    pub log_start: u64,
    /// Whole batches, from the one that contains or follows the offset; none if no record follows.
    pub batches: Vec<u8>,
}

/// The broker, which holds compaction back from the cut on.
pub trait Source {
    /// Why a read failed.
    type Error: From<Error>;

    /// Reads about `bytes` of a partition, and at least one batch. `None` if the topic was deleted.
    ///
    /// # Errors
    /// The backup cannot go on.
    fn read(
        &mut self,
        partition: (&str, u32),
        offset: u64,
        bytes: u32,
    ) -> Result<Option<Piece>, Self::Error>;
}

/// What is to be saved.
#[derive(Clone, Debug)]
pub struct Request {
    /// The backup's name; it passes [`crate::format::is_name`].
    pub name: String,
    /// The logs.
    pub cut: Cut,
    /// The metadata snapshot of the cut.
    pub metadata: Vec<u8>,
    /// The patterns that chose the topics.
    pub patterns: Vec<String>,
    /// Whether saved segments are ignored.
    pub is_full: bool,
    /// Bytes after which a segment ends.
    pub segment_bytes: u64,
    /// Random; the uids of segments follow from it.
    pub seed: u64,
}

/// A complete backup.
#[derive(Clone, Debug)]
pub struct Created {
    /// Its id.
    pub id: BackupId,
    /// Its content.
    pub backup: Backup,
    /// Bytes of new segments.
    pub copied_bytes: u64,
    /// One sentence for each part of the cut that the broker deleted before it was read.
    pub warnings: Vec<String>,
}

/// A backup that is being created.
struct Run<'a, S> {
    writing: &'a Writing,
    request: &'a Request,
    source: &'a mut S,
    prng: Prng,
    copied_bytes: u64,
    warnings: Vec<String>,
}

impl Writing {
    /// Saves a cut.
    ///
    /// # Errors
    /// The broker or the folder failed. Earlier backups are intact, and the next one reuses the finished segments.
    pub fn create<S: Source>(
        &self,
        request: &Request,
        source: &mut S,
    ) -> Result<Created, S::Error> {
        let mut run = Run {
            writing: self,
            request,
            source,
            prng: Prng::new(request.seed),
            copied_bytes: 0,
            warnings: Vec::new(),
        };
        let mut topics = Vec::new();
        for topic in &request.cut.topics {
            match run.save_topic(topic)? {
                Some(saved) => topics.push(saved),
                None => run.warnings.push(format!(
                    "topic `{}` was deleted during the backup and is left out",
                    topic.name
                )),
            }
        }
        if !request.patterns.is_empty() && topics.iter().all(|topic| topic.internal) {
            return Err(Error::AllDeleted.into());
        }
        let backup = Backup {
            node: request.cut.node.clone(),
            patterns: request.patterns.clone(),
            metadata: Hash::of(&request.metadata),
            topics,
        };
        if !backup.is_consistent() {
            return Err(Error::BadAnswer("the cut contradicts itself".to_owned()).into());
        }
        let id = BackupId::new(&request.name, backup.node.time_ms);
        files::put(
            &self.folder.metadata_path(&backup.metadata),
            &request.metadata,
        )?;
        files::put(&self.folder.backup_path(&id), &backup.encode())?;
        Ok(Created {
            id,
            backup,
            copied_bytes: run.copied_bytes,
            warnings: run.warnings,
        })
    }
}

impl<S: Source> Run<'_, S> {
    /// `None` if the topic was deleted.
    fn save_topic(&mut self, topic: &CutTopic) -> Result<Option<Topic>, S::Error> {
        let (mut partitions, mut segments) = (Vec::new(), Vec::new());
        for (index, bounds) in (0..).zip(&topic.partitions) {
            let tp = topic.id.partition(index);
            let Some((start, root)) = LogCopy::new(self, (&topic.name, tp), *bounds).save()? else {
                return Ok(None);
            };
            if start > bounds.start {
                self.warnings.push(format!(
                    "partition {index} of `{}` begins at offset {start} instead of {}: the broker deleted records during the backup",
                    topic.name, bounds.start
                ));
            }
            let file = root.encode();
            let hash = (start < bounds.end).then(|| Hash::of(&file));
            if let Some(hash) = &hash {
                files::put(&self.writing.folder.root_path(tp, hash), &file)?;
            }
            partitions.push(Partition {
                start,
                end: bounds.end,
                root: hash,
            });
            segments.extend(root.segments);
        }
        let times = || {
            segments
                .iter()
                .map(|one| one.newest_ms)
                .filter(|time| *time >= 0)
        };
        Ok(Some(Topic {
            name: topic.name.clone(),
            id: topic.id,
            internal: topic.internal,
            bytes: segments.iter().map(|one| one.bytes).sum(),
            newest_ms: times().min().zip(times().max()),
            partitions,
        }))
    }
}
