//! A new data directory with the logs of a backup.
//!
//! Owns: its segments, manifests and superblock; the abort of transactions that were open at the cut.
//! Never: changes the backup; touches a directory that a broker has used.
//! Invariants: the superblock comes last, so a broker refuses a directory whose restore was interrupted.
//! Source: docs/backup.md#after-a-restore, docs/format.md#manifest-file.

mod log;

use std::fs;
use std::path::{Path, PathBuf};

use model::ids::{ShardId, TopicPartition};
use model::limits::BLOCK_BYTES;
use model::prng::Prng;
use storage::LogId;
use storage::format::Uid;
use storage::format::frame::{CrossMark, Frame};
use storage::format::layout::{
    PARTITIONS, SUPERBLOCK_A, SUPERBLOCK_B, manifest_path, parse_core_dir,
};
use storage::format::manifest::{FLAG_CHECKPOINT_END, ManifestHeader, Record, encode_group};
use storage::format::superblock::Superblock;

use crate::format::Topic;
use crate::{Error, Reading, files};
use log::NewLog;

/// Marks a directory as an unfinished restore. It holds the superblock, so one rename ends the restore.
const MARK: &str = "restore.unfinished";

/// Alert rules and sinks.
const ALERTS: &str = "console.json";

/// Records of one manifest group, as a broker writes them.
const GROUP_RECORDS_MAX: usize = 4_096;

/// Zeros behind a manifest's checkpoint, for the broker's own records.
const MANIFEST_ROOM_BYTES: usize = 1 << 20;

/// A data directory that is being restored. The caller holds its lock.
#[derive(Debug)]
pub struct Target {
    path: PathBuf,
    superblock: Superblock,
    prng: Prng,
    next_log: u64,
    records: Vec<(ShardId, Record)>,
}

impl Target {
    /// Checks that a directory is missing, empty or an interrupted restore; returns what the latter has left.
    ///
    /// # Errors
    /// It has other content.
    pub fn check(path: &Path) -> Result<Vec<String>, Error> {
        let mut names = files::names(path)?;
        let is_interrupted = names.iter().any(|name| name == MARK);
        names.retain(|name| !["lost+found", "LOCK", MARK].contains(&name.as_str()));
        let is_left_over = |name: &String| {
            let is_ours = [PARTITIONS, ALERTS, "raft", "raft.new"].contains(&name.as_str())
                || parse_core_dir(name).is_some();
            name.starts_with(files::UNFINISHED) || (is_interrupted && is_ours)
        };
        names
            .iter()
            .all(is_left_over)
            .then_some(names)
            .ok_or_else(|| Error::NotEmpty(path.to_owned()))
    }

    /// Begins a restore. `seed` is random.
    ///
    /// # Errors
    /// The directory is not empty, or cannot be written.
    pub fn begin(path: &Path, superblock: Superblock, seed: u64) -> Result<Self, Error> {
        for left in Self::check(path)?.iter().map(|name| path.join(name)) {
            let removed = if left.is_dir() {
                fs::remove_dir_all(&left)
            } else {
                fs::remove_file(&left)
            };
            removed.map_err(Error::io(&left))?;
        }
        files::put(&path.join(MARK), &superblock.encode())?;
        files::make_directory(&path.join(PARTITIONS))?;
        Ok(Self {
            path: path.to_owned(),
            superblock,
            prng: Prng::new(seed),
            next_log: 1,
            records: Vec::new(),
        })
    }

    /// Copies a topic. `owner` tells the core of a partition.
    ///
    /// # Errors
    /// The backup is damaged, or the directory cannot be written.
    pub fn add_topic(
        &mut self,
        from: &Reading,
        topic: &Topic,
        owner: impl Fn(TopicPartition) -> ShardId,
    ) -> Result<(), Error> {
        for (tp, partition) in topic.logs() {
            let shard = owner(tp);
            assert!(shard.get() < self.superblock.shards, "the core exists");
            let mut log = NewLog::new(self, tp, partition.start);
            for entry in from.folder.segments(tp, partition)? {
                log.finish_segment()?;
                from.folder
                    .read_segment(tp, &entry, |info, batch| log.push(info, batch))?;
            }
            let records = log.finish()?;
            self.records
                .extend(records.into_iter().map(|record| (shard, record)));
        }
        Ok(())
    }

    /// Makes the directory usable. The metadata log must be there.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn finish(mut self, alerts: Option<&str>) -> Result<(), Error> {
        if let Some(alerts) = alerts {
            files::put(&self.path.join(ALERTS), alerts.as_bytes())?;
        }
        for shard in (0..self.superblock.shards).map(ShardId::new) {
            let own = self.records.iter().filter(|(owner, _)| *owner == shard);
            let mut records = vec![Record::NextLog(LogId(self.next_log))];
            records.extend(own.map(|(_, record)| *record));
            records.push(Record::CleanStop {
                lineage: self.prng.bytes16(),
            });
            files::put(
                &self.path.join(manifest_path(shard, 1)),
                &manifest(shard, self.prng.bytes16(), &records),
            )?;
        }
        fs::rename(self.path.join(MARK), self.path.join(SUPERBLOCK_A))
            .map_err(Error::io(&self.path))?;
        files::put(&self.path.join(SUPERBLOCK_B), &self.superblock.encode())
    }
}

/// The first generation of a core's manifest.
fn manifest(shard: ShardId, uid: Uid, records: &[Record]) -> Vec<u8> {
    let mut file = ManifestHeader {
        uid,
        generation: 1,
        shard,
    }
    .encode();
    let groups = records.len().div_ceil(GROUP_RECORDS_MAX) as u64;
    let mut prev_hash = 0;
    for (seq, records) in (1..).zip(records.chunks(GROUP_RECORDS_MAX)) {
        let frame = Frame {
            lineage: uid,
            seq,
            block: (file.len() / BLOCK_BYTES) as u64,
            durable_through: seq - 1,
            prev_hash,
            count: 0,
            body_len: 0,
            flags: if seq == groups {
                FLAG_CHECKPOINT_END
            } else {
                0
            },
            cross_mark: CrossMark::default(),
        };
        let group = encode_group(frame, records);
        file.extend(group.pieces.concat());
        file.resize(file.len().next_multiple_of(BLOCK_BYTES), 0);
        prev_hash = group.hash;
    }
    file.resize(file.len() + MANIFEST_ROOM_BYTES, 0);
    file
}
