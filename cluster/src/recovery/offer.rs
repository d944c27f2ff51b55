//! What one stopped broker brings to a recovery.
//!
//! Owns: the offer, and its file.
//! Never: holds a record of a partition, or the cluster's key.
//! Invariants: a directory gives the same bytes until a broker changes its metadata log or its list of logs.
//! Source: docs/recovery.md#the-plan, docs/format.md#files-of-a-cluster-member.

use api::levels::Release;
use broker::metadata::apply::PARTITIONS_MAX;
use broker::metadata::codec::encode_image;
use bytes::Bytes;
use model::fatal::{Fatal, Reason};
use model::ids::{BrokerId, MetaIndex, PartitionId, TopicId, TopicPartition};
use model::wire::{DecodeError, Reader, Writer};
use raft_host::hard_state::choose;
use raft_host::limits::{SNAPSHOT_BYTES_MAX, VOTERS_MAX};
use raft_host::{Configuration, EntryKind, Files, RestoreError, Snapshot, restore};

use crate::directory::{OpenError, identity, replay};
use crate::joining::{Kind, seal, unseal};

/// Logs of one broker. Those of unknown topics come on top of the partitions.
#[expect(clippy::cast_possible_truncation, reason = "two million fit")]
const LOGS_MAX: usize = 2 * PARTITIONS_MAX as usize;

/// Bytes of a topic id and a partition index.
const LOG_BYTES: usize = 20;

/// One data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    /// The id of its cluster.
    pub cluster: [u8; 16],
    /// Its broker.
    pub broker: BrokerId,
    /// Its own id.
    pub disk: [u8; 16],
    /// Its metadata; `None` if that is damaged or missing.
    pub history: Option<History>,
    /// The partitions of which it has a log, ascending.
    pub logs: Vec<TopicPartition>,
}

/// The end of a metadata log.
#[derive(Clone, PartialEq, Eq)]
pub struct History {
    /// The id of the log.
    pub raft_id: u64,
    /// The term of the last entry.
    pub term: u64,
    /// The index of the last entry.
    pub index: u64,
    /// The voters, and the outgoing ones of a joint change.
    pub(super) voters: [Vec<u64>; 2],
    /// The encoded image. It holds the verifiers of passwords.
    image: Bytes,
}

impl Offer {
    /// Bytes of the largest file.
    pub const BYTES_MAX: usize = SNAPSHOT_BYTES_MAX + LOGS_MAX * LOG_BYTES + 4_096;

    /// The file's bytes.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        seal(Kind::Offer, |out| {
            out.raw(&self.cluster)
                .u32(self.broker.get())
                .raw(&self.disk);
            out.flag(self.history.is_some());
            self.history.iter().for_each(|history| history.write(out));
            out.count(self.logs.len());
            for tp in &self.logs {
                out.raw(tp.topic.as_bytes()).u32(tp.partition.get());
            }
        })
    }

    /// Reads the file's bytes.
    ///
    /// # Errors
    /// They are damaged or from a newer release.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let log = |from: &mut Reader<'_>| {
            Ok(TopicPartition {
                topic: TopicId::from_bytes(from.array()?),
                partition: PartitionId::new(from.u32()?),
            })
        };
        unseal(Kind::Offer, bytes, |from| {
            Ok(Self {
                cluster: from.array()?,
                broker: BrokerId::new(from.u32()?),
                disk: from.array()?,
                history: from.flag()?.then(|| History::read(from)).transpose()?,
                logs: (0..from.count(LOG_BYTES, LOGS_MAX)?)
                    .map(|_| log(from))
                    .collect::<Result<_, DecodeError>>()?,
            })
        })
    }

    /// The checksum at the end of the file.
    pub(super) fn checksum(&self) -> u32 {
        self.encode()
            .last_chunk()
            .copied()
            .map_or(0, u32::from_le_bytes)
    }
}

impl History {
    /// Replays a metadata log. Entries that it does not know to be committed count too, because the lost voters may have
    /// committed them. Such an entry removes a topic, but never its logs.
    ///
    /// # Errors
    /// The log is damaged, belongs to another broker or cluster, or needs a newer release.
    pub fn of(
        release: Release,
        files: &Files,
        (broker, cluster): (BrokerId, &str),
    ) -> Result<Self, Fatal> {
        let damaged = |error: RestoreError| Fatal::from(OpenError::from(error));
        let raft_id = choose(&files.hard_state)
            .map_err(|error| damaged(error.into()))?
            .identity
            .node;
        if crate::broker_of(raft_id) != broker {
            return Err(Fatal::new(
                Reason::RaftStorageFailed,
                "the metadata log is another broker's",
            ));
        }
        let restored = restore(files, &identity(raft_id, cluster)).map_err(damaged)?;
        let mut image = replay(release, &restored, u64::MAX)?;
        let snapshot = restored.snapshot.as_ref();
        let covered = snapshot.map_or(0, |snapshot| snapshot.index);
        image.forget_deletions_after(MetaIndex::new(restored.hard_state.commit.max(covered)));
        let mut entries = restored
            .entries
            .iter()
            .rev()
            .take_while(|entry| entry.index > covered);
        let term = entries.clone().next().map(|entry| entry.term);
        let configuration = entries
            .find(|entry| entry.kind == EntryKind::Configuration)
            .and_then(|entry| Configuration::decode(&entry.data).ok())
            .or_else(|| snapshot.map(|snapshot| snapshot.configuration.clone()))
            .unwrap_or_else(|| Configuration::of(&restored.hard_state.voters));
        Ok(Self {
            raft_id,
            term: term.or(snapshot.map(|snapshot| snapshot.term)).unwrap_or(0),
            index: image.index().get(),
            voters: [configuration.voters, configuration.outgoing],
            image: encode_image(&image),
        })
    }

    pub(super) fn snapshot(&self) -> Snapshot {
        Snapshot {
            index: self.index,
            term: self.term,
            configuration: Configuration::default(),
            data: self.image.clone(),
        }
    }

    fn write(&self, out: &mut Writer) {
        out.u64(self.raft_id).u64(self.term).u64(self.index);
        for voters in &self.voters {
            out.count(voters.len());
            voters.iter().for_each(|node| _ = out.u64(*node));
        }
        out.bytes(&self.image);
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let voters = |from: &mut Reader<'_>| -> Result<Vec<u64>, DecodeError> {
            (0..from.count(8, VOTERS_MAX)?)
                .map(|_| from.u64())
                .collect()
        };
        Ok(Self {
            raft_id: from.u64()?,
            term: from.u64()?,
            index: from.u64()?,
            voters: [voters(from)?, voters(from)?],
            image: Bytes::copy_from_slice(from.bytes(SNAPSHOT_BYTES_MAX)?),
        })
    }
}

impl std::fmt::Debug for History {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            out,
            "History({:x}, term {}, index {})",
            self.raft_id, self.term, self.index
        )
    }
}
