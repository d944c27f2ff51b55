//! The voter of this process: Raft, its directory and the image.
//!
//! Owns: the order of writing, handing over and applying.
//! Never: answers or delivers; `service` does.
//! Invariants: nothing is applied before its writes are durable; a failed write is fatal; a write
//! that runs out of space waits, and nothing is proposed meanwhile.
//! Source: docs/design/metadata.md#raft, docs/design/storage.md#disk-failures.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use api::cluster::{QuorumMember, QuorumView};
use broker::metadata::codec::{decode_command, decode_image, encode_image};
use broker::metadata::{Change, Image, MetadataCommand, MetadataResult, StateMachine};
use bytes::Bytes;
use model::fatal::{Fatal, Reason};
use model::ids::{BrokerId, MetaIndex};
use raft_host::hard_state::Identity;
use raft_host::restore::Note;
use raft_host::{
    Entry, HostConfig, Member, Position, ProposeError, RaftHost, Ready, Restored, Write, bootstrap,
    restore,
};

use crate::directory::{Carried, RaftDirectory};
use crate::runtime::{Runtime, Work};
use crate::settings::{ControlConfig, ControlError};
use crate::waiting::{Retry, Stuck};

/// Ticks are not used by a sole voter; these are the proportions for when there are more.
const ELECTION_TICKS: usize = 10;
const HEARTBEAT_TICKS: usize = 2;

/// A write that takes longer is worth a warning.
const STALL_WARNING: Duration = Duration::from_secs(2);

/// The entries committed since the last poll.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// The changes, in order.
    pub(crate) changes: Vec<Change>,
    /// The result of each command, by log position.
    pub(crate) results: Vec<(Position, MetadataResult)>,
}

#[derive(Debug)]
pub(crate) struct Voter {
    runtime: Rc<Runtime>,
    host: RaftHost,
    /// `None` while the helper thread writes.
    directory: Option<RaftDirectory>,
    image: Arc<Image>,
    stall_fence: Duration,
    /// Entries that wait for disk space.
    stuck: Option<Stuck<Ready>>,
    /// A snapshot that waits for disk space; entries go on without it.
    stuck_snapshot: Option<Stuck<()>>,
}

impl Voter {
    /// Opens the directory, validates it and loads the snapshot. Blocks.
    pub(crate) fn open(config: &ControlConfig, runtime: Rc<Runtime>) -> Result<Self, ControlError> {
        let identity = identity(config.broker.broker, &config.broker.cluster_id);
        let first = bootstrap(&identity, &[identity.node]);
        let mut directory = RaftDirectory::open(&config.data_dir, &first)?;
        let restored = restore(&directory.load()?, &identity)?;
        if let Carried::UpTo { cause, .. } = directory.exec_all(&restored.writes)? {
            return Err(cause);
        }
        log_restored(&restored);
        let image = match &restored.snapshot {
            Some(snapshot) => load_image(&snapshot.data, snapshot.index)?,
            None => Image::default(),
        };
        let host_config = HostConfig {
            identity,
            election_ticks: ELECTION_TICKS,
            heartbeat_ticks: HEARTBEAT_TICKS,
            seed: config.seed,
            snapshot_entries: config.snapshot_entries,
            log_file_bytes: raft_host::limits::LOG_FILE_BYTES,
        };
        let host = RaftHost::new(host_config, &restored)
            .map_err(|error| ControlError::Config(error.to_string()))?;
        Ok(Self {
            runtime,
            host,
            directory: Some(directory),
            image: Arc::new(image),
            stall_fence: config.stall_fence,
            stuck: None,
            stuck_snapshot: None,
        })
    }

    pub(crate) fn runtime(&self) -> &Runtime {
        &self.runtime
    }

    pub(crate) fn image(&self) -> &Arc<Image> {
        &self.image
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.host.is_ready_leader()
    }

    pub(crate) fn campaign(&mut self) {
        self.host.campaign();
    }

    pub(crate) fn propose(&mut self, data: Bytes) -> Result<Position, ProposeError> {
        self.host.propose(data)
    }

    /// The replicas of the metadata log and their progress.
    pub(crate) fn quorum(&self) -> QuorumView {
        let (voters, observers) = self
            .host
            .members()
            .into_iter()
            .partition::<Vec<_>, _>(|member| member.is_voter);
        let members = |members: Vec<Member>| {
            let members = members.into_iter().map(|member| QuorumMember {
                broker: broker_of(member.node),
                log_end: member.last_index + 1,
            });
            members.collect()
        };
        QuorumView {
            leader: self.host.leader().map(broker_of),
            term: self.host.term(),
            committed: self.host.committed() + 1,
            voters: members(voters),
            observers: members(observers),
        }
    }

    /// Whether entries wait for room; nothing can be proposed meanwhile.
    pub(crate) fn is_stuck(&self) -> bool {
        self.stuck.is_some()
    }

    /// The last out-of-space error.
    pub(crate) fn stuck_cause(&mut self) -> Option<ControlError> {
        self.stuck.take().map(|stuck| stuck.cause)
    }

    /// When [`Self::drive`] retries the blocked writes.
    pub(crate) fn next_retry(&self) -> Option<Retry> {
        let entries = self.stuck.as_ref().map(|stuck| stuck.retry);
        let snapshot = self.stuck_snapshot.as_ref().map(|stuck| stuck.retry);
        entries.into_iter().chain(snapshot).min()
    }

    /// Writes and applies pending entries, and takes a snapshot if one is due.
    pub(crate) async fn drive(&mut self) -> Result<Progress, Fatal> {
        let mut progress = Progress::default();
        if let Some(stuck) = self.stuck.take() {
            match stuck.retry.is_due() {
                true => {
                    self.carry_out(stuck.writes, stuck.then, &mut progress)
                        .await?
                }
                false => self.stuck = Some(stuck),
            }
        }
        if let Some(stuck) = self.stuck_snapshot.take_if(|stuck| stuck.retry.is_due()) {
            self.write_snapshot(stuck.writes).await?;
        }
        while self.stuck.is_none()
            && let Some(mut ready) = self.host.poll_ready()
        {
            let addressed = ready.messages.len() + ready.messages_after.len();
            assert!(addressed == 0, "a sole voter sends no messages");
            let writes = std::mem::take(&mut ready.writes);
            self.carry_out(writes, ready, &mut progress).await?;
        }
        Ok(progress)
    }

    /// Writes, then hands over and applies; without room it waits instead.
    async fn carry_out(
        &mut self,
        writes: Vec<Write>,
        ready: Ready,
        progress: &mut Progress,
    ) -> Result<(), Fatal> {
        if let Some(left) = self.write(writes).await? {
            tracing::error!(
                cause = %left.cause,
                "no room for the metadata log: metadata changes are refused until space is freed"
            );
            self.stuck = Some(left.before(ready));
            return Ok(());
        }
        self.host.handle_persisted();
        if let Some(snapshot) = ready.install {
            let image = load_image(&snapshot.data, snapshot.index);
            self.image = Arc::new(image.map_err(|error| fatal(error.to_string()))?);
        }
        for entry in ready.committed {
            let index = entry.index;
            self.apply(entry, progress)?;
            self.host.handle_applied(index);
        }
        if self.host.is_snapshot_due() {
            let write = self.host.plan_snapshot(encode_image(&self.image));
            self.write_snapshot(vec![write]).await?;
        }
        Ok(())
    }

    fn apply(&mut self, entry: Entry, progress: &mut Progress) -> Result<(), Fatal> {
        let index = MetaIndex::new(entry.index);
        let Some(command) = decode_entry(&entry)? else {
            self.image = Arc::new(self.image.at(index));
            return Ok(());
        };
        let (image, result, changes) = StateMachine::apply(&self.image, index, &command);
        self.image = Arc::new(image);
        progress.changes.extend(changes);
        progress.results.push((
            Position {
                index: entry.index,
                term: entry.term,
            },
            result,
        ));
        Ok(())
    }

    /// Writes a snapshot. On a full disk it waits, while the log continues as long as it has space.
    async fn write_snapshot(&mut self, writes: Vec<Write>) -> Result<(), Fatal> {
        if let Some(left) = self.write(writes).await? {
            tracing::warn!(cause = %left.cause, "no room for a snapshot of the metadata: it will be retried");
            self.stuck_snapshot = Some(left);
            return Ok(());
        }
        let removals = self.host.handle_snapshot_written();
        tracing::info!(
            index = self.image.index().get(),
            files_removed = removals.len(),
            "metadata snapshot written"
        );
        match self.write(removals).await? {
            Some(left) => Err(fatal(left.cause.to_string())),
            None => Ok(()),
        }
    }

    /// Waits for a write. A timeout counts as a failure, because the state on the device is
    /// unknown.
    async fn in_time<T>(&self, mut work: Work<T>) -> Result<T, Fatal> {
        let warning = STALL_WARNING.min(self.stall_fence);
        if let Some(done) = work.wait(warning).await {
            return Ok(done);
        }
        tracing::warn!(
            "the disk stalls: a write of the metadata log has not completed; check the device"
        );
        let rest = self.stall_fence.saturating_sub(warning);
        let Some(done) = work.wait(rest).await else {
            let waited = self.stall_fence;
            let what = format!(
                "a write of the metadata log has not come back for {waited:?}; the device stalls"
            );
            return Err(fatal(what));
        };
        tracing::info!("the disk has recovered");
        Ok(done)
    }

    /// Writes on the helper thread, so that the executor stays free; returns the writes that ran
    /// out of space.
    async fn write(&mut self, mut writes: Vec<Write>) -> Result<Option<Stuck<()>>, Fatal> {
        if writes.is_empty() {
            return Ok(None);
        }
        assert!(self.directory.is_some(), "one write at a time");
        let Some(mut directory) = self.directory.take() else {
            return Ok(None);
        };
        let work = self.runtime.spawn_blocking(move || {
            let outcome = directory.exec_all(&writes);
            (directory, writes, outcome)
        });
        let (directory, outcome);
        (directory, writes, outcome) = self.in_time(work).await?;
        self.directory = Some(directory);
        match outcome.map_err(|error| fatal(error.to_string()))? {
            Carried::All => Ok(None),
            Carried::UpTo { done, cause } => {
                writes.drain(..done);
                Ok(Some(Stuck::new(writes, cause)))
            }
        }
    }
}

/// Raft ids start at one and broker ids at zero.
pub(crate) fn identity(broker: BrokerId, cluster: &str) -> Identity {
    Identity {
        node: u64::from(broker.get()) + 1,
        cluster: cluster.to_owned(),
    }
}

/// The broker that a Raft id stands for.
fn broker_of(node: u64) -> BrokerId {
    BrokerId::new(u32::try_from(node.saturating_sub(1)).unwrap_or(u32::MAX))
}

/// The image of a snapshot of entry `index`.
pub(crate) fn load_image(data: &[u8], index: u64) -> Result<Image, ControlError> {
    let image = decode_image(data).map_err(ControlError::Image)?;
    match image.index().get() == index {
        true => Ok(image),
        false => {
            let found = image.index().get();
            let what = format!("metadata snapshot {index} holds an image of entry {found}");
            Err(ControlError::Config(what))
        }
    }
}

/// `None` for the entry of a new term and for a record of a newer release that may be skipped.
pub(crate) fn decode_entry(entry: &Entry) -> Result<Option<MetadataCommand>, Fatal> {
    if entry.data.is_empty() {
        return Ok(None);
    }
    decode_command(&entry.data)
        .map_err(|error| fatal(format!("metadata entry {}: {error}", entry.index)))
}

fn fatal(detail: String) -> Fatal {
    Fatal::new(Reason::RaftStorageFailed, detail)
}

fn log_restored(restored: &Restored) {
    for note in &restored.notes {
        match note {
            Note::TornGroup { file, position } => {
                tracing::warn!(
                    file,
                    position,
                    "cut a metadata entry that was never acknowledged"
                );
            }
            Note::DamagedSnapshot { file, cause } => {
                tracing::error!(file, %cause, "metadata snapshot is damaged; an older one is used");
            }
        }
    }
    tracing::info!(
        snapshot = restored
            .snapshot
            .as_ref()
            .map_or(0, |snapshot| snapshot.index),
        entries = restored.entries.len(),
        term = restored.hard_state.term,
        commit = restored.hard_state.commit,
        "metadata log read"
    );
}
