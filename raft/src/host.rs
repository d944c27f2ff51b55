//! One replica of the metadata quorum, sans I/O.
//!
//! Owns: the `raft` crate's node, its durable view, the planning of its writes.
//! Never: performs I/O; sends, applies or answers anything before the state that it depends on is
//! durable.
//! Invariants: one `Ready` at a time, finished by `handle_persisted`; committed entries are handed out only
//! with or after the hard state that says so; the same inputs and seed give the same outputs.
//! Source: docs/design/metadata.md#raft, ADR-0006.

mod members;
mod step;

#[cfg(test)]
mod tests;

use bytes::Bytes;
use model::prng::Prng;
use raft::{Config, RawNode, ReadOnlyOption, StateRole};

use crate::configuration::Configuration;
use crate::entry::{Entry, EntryKind};
use crate::files::{HARD_STATE_NAMES, Write, snapshot_name};
use crate::hard_state::{HardState, Identity};
use crate::limits;
use crate::log::LogWriter;
use crate::message;
use crate::restore::Restored;
use crate::snapshot::Snapshot;
use crate::view::LogView;
use model::wire::DecodeError;

/// How a node runs.
#[derive(Clone, Debug)]
pub struct HostConfig {
    /// The node's identity.
    pub identity: Identity,
    /// Ticks without a leader before an election; the seeded timeout lies in `[ticks, 2 * ticks)`.
    pub election_ticks: usize,
    /// Ticks between heartbeats; below `election_ticks`.
    pub heartbeat_ticks: usize,
    /// Seed of election timeouts and file ids; differs per start.
    pub seed: u64,
    /// Entries after which a snapshot is due; `limits::SNAPSHOT_ENTRIES` in production.
    pub snapshot_entries: u64,
    /// Bytes of a log file, in whole blocks; `limits::LOG_FILE_BYTES` in production.
    pub log_file_bytes: usize,
}

/// A message to another voter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outgoing {
    /// Raft id of the receiver.
    pub to: u64,
    /// Encoded message.
    pub bytes: Bytes,
    /// Whether it carries a snapshot. The host must be told whether such a message was delivered.
    pub is_snapshot: bool,
}

/// Pending work, to be done in the order of the fields.
#[derive(Clone, Debug, Default)]
pub struct Ready {
    /// Send now; a leader replicates while it writes.
    pub messages: Vec<Outgoing>,
    /// Carry out in order, each durable before the next; then call [`RaftHost::handle_persisted`].
    pub writes: Vec<Write>,
    /// Send after `handle_persisted`.
    pub messages_after: Vec<Outgoing>,
    /// Replace the state machine by this after `handle_persisted`.
    pub install: Option<Snapshot>,
    /// Apply in order after `handle_persisted` and `install`; report with [`RaftHost::handle_applied`].
    pub committed: Vec<Entry>,
}

/// A proposal's position in the log. It is committed if the entry at `index` has this term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// Index.
    pub index: u64,
    /// Term.
    pub term: u64,
}

/// A replica of the log, as this node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Member {
    /// Raft id.
    pub node: u64,
    /// Last entry that it is known to have.
    pub last_index: u64,
    /// Whether it votes.
    pub is_voter: bool,
}

/// Why a proposal was refused; nothing was proposed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Another node leads, or none.
    #[error("not the leader; the leader is {leader:?}")]
    NotLeader {
        /// The leader, if known.
        leader: Option<u64>,
    },
    /// Larger than `limits::ENTRY_BYTES_MAX`.
    #[error("proposal of {0} bytes is too large")]
    TooLarge(usize),
    /// Too much is uncommitted; try again later.
    #[error("too many proposals are not committed yet")]
    Busy,
}

/// Why a message was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StepError {
    /// The bytes are not a message.
    #[error(transparent)]
    Decode(#[from] DecodeError),
    /// The message is for another Raft id, such as the one of a lost disk.
    #[error("message from {from} to {to} does not concern this node")]
    Stranger {
        /// Sender.
        from: u64,
        /// Receiver.
        to: u64,
    },
    /// The message contradicts this node's state; the sender is faulty.
    #[error("message contradicts this node's log: {0}")]
    Contradiction(&'static str),
    /// The `raft` crate refused it.
    #[error("refused: {0}")]
    Refused(String),
}

/// Why a node cannot be made.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("raft configuration: {0}")]
pub struct HostError(pub String);

/// The state that `handle_persisted` must apply.
#[derive(Default)]
struct Unfinished {
    ready: Option<raft::Ready>,
    entries: Vec<Entry>,
    install: Option<Snapshot>,
}

/// One voter or learner.
pub struct RaftHost {
    node: RawNode<LogView>,
    config: HostConfig,
    writer: LogWriter,
    hard_state: HardState,
    unfinished: Unfinished,
    /// Last index handed out as committed.
    delivered: u64,
    /// Last index the state machine reported.
    applied: u64,
    /// Indexes of the snapshots on disk, newest first: at most two.
    snapshots: Vec<u64>,
    /// A snapshot that is being written.
    snapshot_planned: Option<Snapshot>,
    /// The mark of an installed snapshot, which precedes the next write.
    mark: Option<Entry>,
    backlog: step::Backlog,
    urgent: Vec<raft::eraftpb::Message>,
    /// Sequence of the last durable hard state.
    durable_sequence: u64,
    has_lost_entries: bool,
}

impl std::fmt::Debug for RaftHost {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RaftHost")
            .field("node", &self.config.identity.node)
            .field("term", &self.term())
            .field("role", &self.node.raft.state)
            .field("commit", &self.node.raft.raft_log.committed)
            .field("applied", &self.applied)
            .finish_non_exhaustive()
    }
}

impl RaftHost {
    /// Resumes a node from its files. The caller must first perform `restored.writes` and load
    /// `restored.snapshot` into the state machine.
    ///
    /// # Errors
    /// The configuration contradicts itself.
    pub fn new(config: HostConfig, restored: &Restored) -> Result<Self, HostError> {
        let view = view_of(restored);
        let applied = restored
            .snapshot
            .as_ref()
            .map_or(0, |snapshot| snapshot.index);
        assert!(
            view.commit >= applied,
            "a snapshot holds only committed entries"
        );
        let node_id = config.identity.node;
        if node_id == 0 {
            return Err(HostError("the node id is zero".to_owned()));
        }
        assert!(
            config
                .log_file_bytes
                .is_multiple_of(model::limits::BLOCK_BYTES),
            "a log file holds whole blocks"
        );
        let raft_config = raft_config(&config, applied);
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let node = RawNode::new(&raft_config, view, &logger)
            .map_err(|error| HostError(error.to_string()))?;
        let mut snapshots: Vec<u64> = Vec::new();
        snapshots.extend(restored.snapshot.as_ref().map(|snapshot| snapshot.index));
        snapshots.extend(restored.older_snapshot);
        let uid_seed = Prng::new(config.seed ^ restored.end.sequence).next_u64();
        let mut host = Self {
            node,
            writer: LogWriter::new(node_id, uid_seed, restored.end.clone()),
            hard_state: restored.hard_state.clone(),
            unfinished: Unfinished::default(),
            delivered: applied,
            applied,
            snapshots,
            snapshot_planned: None,
            mark: restored
                .snapshot
                .as_ref()
                .filter(|_| restored.is_unmarked)
                .map(mark_of),
            backlog: step::Backlog::default(),
            urgent: Vec::new(),
            durable_sequence: restored.hard_state.sequence,
            has_lost_entries: false,
            config,
        };
        host.writer.file_bytes = host.config.log_file_bytes;
        host.settle_election_timeout();
        Ok(host)
    }

    /// Asks for an election now; a sole voter wins it at once. A learner does nothing.
    pub fn campaign(&mut self) {
        self.assert_idle();
        if !self.node.raft.promotable() {
            return;
        }
        // An error means that this node may not campaign now; then it does not, and the timeout will.
        drop(self.node.campaign());
        self.settle_election_timeout();
    }

    /// Proposes an entry.
    ///
    /// # Errors
    /// See [`ProposeError`].
    pub fn propose(&mut self, data: Bytes) -> Result<Position, ProposeError> {
        self.assert_idle();
        if !self.is_leader() {
            return Err(ProposeError::NotLeader {
                leader: self.leader(),
            });
        }
        if data.len() > limits::ENTRY_BYTES_MAX {
            return Err(ProposeError::TooLarge(data.len()));
        }
        match self.node.propose(Vec::new(), data.to_vec()) {
            Ok(()) => {
                let index = self.node.raft.raft_log.last_index();
                assert!(
                    index > self.delivered,
                    "a proposal follows all committed entries"
                );
                Ok(Position {
                    index,
                    term: self.term(),
                })
            }
            Err(_) => Err(ProposeError::Busy),
        }
    }

    /// The next pending work, if any.
    pub fn poll_ready(&mut self) -> Option<Ready> {
        self.resume();
        if !self.node.has_ready() {
            return None;
        }
        let mut ready = self.node.ready();
        let mut out = Ready {
            messages: encode_all(&ready.take_messages()),
            messages_after: encode_all(&ready.take_persisted_messages()),
            ..Ready::default()
        };
        if !self.is_term_durable() {
            // A sole voter leads before its term is durable. After a crash it would use the term again, for other entries.
            out.messages_after.append(&mut out.messages);
        }
        if ready.snapshot().get_metadata().index > 0 {
            let snapshot = message::from_proto(ready.snapshot());
            out.writes.push(snapshot_write(&snapshot));
            assert!(
                snapshot.index >= self.delivered,
                "a snapshot never undoes an entry"
            );
            self.delivered = snapshot.index;
            self.mark = Some(mark_of(&snapshot));
            out.install = Some(snapshot);
        }
        let mark = self.mark.take();
        out.writes.extend(
            self.writer
                .plan_append(mark.as_slice(), self.hard_state.sequence),
        );
        let entries: Vec<Entry> = ready.entries().iter().map(Entry::from_proto).collect();
        assert!(
            entries
                .first()
                .is_none_or(|first| first.index > self.hard_state.commit),
            "committed entries are never rewritten"
        );
        out.writes
            .extend(self.writer.plan_append(&entries, self.hard_state.sequence));
        out.writes
            .extend(self.plan_hard_state(&ready, out.install.as_ref()));
        if out.install.is_some() {
            // The log no longer connects to the older snapshots.
            out.writes
                .extend(self.snapshots.drain(..).map(snapshot_removal));
        }
        out.committed = ready
            .take_committed_entries()
            .iter()
            .map(Entry::from_proto)
            .collect();
        self.check_committed(&out.committed);
        self.unfinished = Unfinished {
            ready: Some(ready),
            entries,
            install: out.install.clone(),
        };
        Some(out)
    }

    /// Every write of the last `Ready` is durable.
    ///
    /// # Panics
    /// Without a `Ready` before it.
    pub fn handle_persisted(&mut self) {
        let unfinished = std::mem::take(&mut self.unfinished);
        let Some(ready) = unfinished.ready else {
            model::invariant!("there is a ready to be finished");
        };
        let store = self.node.mut_store();
        let installed = unfinished.install.as_ref().map(|snapshot| snapshot.index);
        if let Some(snapshot) = unfinished.install {
            store.install(snapshot);
        }
        store.append(unfinished.entries);
        assert!(
            store.term <= self.hard_state.term,
            "the durable term never falls"
        );
        store.term = self.hard_state.term;
        store.vote = self.hard_state.vote;
        store.commit = self.hard_state.commit;
        self.durable_sequence = self.hard_state.sequence;
        let number = ready.number();
        self.node.advance_append_async(ready);
        self.node.on_persist_ready(number);
        if let Some(index) = installed {
            self.snapshots.insert(0, index);
            self.applied = index;
            self.handle_applied(index);
        }
        self.settle_election_timeout();
    }

    /// The state machine has applied everything up to `index`.
    ///
    /// # Panics
    /// If that was not handed out, or goes back.
    pub fn handle_applied(&mut self, index: u64) {
        assert!(index >= self.applied, "applied moves forward");
        assert!(
            index <= self.delivered,
            "only what was handed out can be applied"
        );
        self.apply_configurations(index);
        self.applied = index;
        self.node.advance_apply_to(index);
    }

    /// Whether enough was applied, or enough files have gathered, for a snapshot.
    #[must_use]
    pub fn is_snapshot_due(&self) -> bool {
        assert!(
            self.applied <= self.delivered,
            "only delivered entries are applied"
        );
        let newest = self.snapshots.first().copied().unwrap_or(0);
        let entries = self.applied.saturating_sub(newest);
        let are_files_many = self.writer.file_count() > limits::LOG_FILES_MAX;
        let is_needed = are_files_many || self.node.store().is_snapshot_wanted.get();
        // A node that joined learns its first configuration from an entry.
        self.snapshot_planned.is_none()
            && !self.configuration().voters.is_empty()
            && (entries >= self.config.snapshot_entries || (is_needed && entries > 0))
    }

    /// Plans a snapshot of the state machine as of the last applied entry; call
    /// [`Self::handle_snapshot_written`] when it is durable.
    ///
    /// # Panics
    /// If one is being written, or nothing was applied yet.
    pub fn plan_snapshot(&mut self, data: Bytes) -> Write {
        assert!(self.snapshot_planned.is_none(), "one snapshot at a time");
        let index = self.applied;
        let term = self.node.store().term_at(index).unwrap_or(0);
        assert!(index > 0, "something was applied");
        assert!(term > 0, "the applied entry is still in the log");

        let snapshot = Snapshot {
            index,
            term,
            configuration: self.configuration().clone(),
            data,
        };
        let write = snapshot_write(&snapshot);
        self.snapshot_planned = Some(snapshot);
        write
    }

    /// The planned snapshot is durable: the log is compacted up to the one before it, so that either of the
    /// two can be used. Gives the removals, which may be carried out at leisure.
    ///
    /// # Panics
    /// If none was planned, or during a write.
    pub fn handle_snapshot_written(&mut self) -> Vec<Write> {
        // Otherwise the last log file could be removed before its successor exists.
        self.assert_idle();
        let Some(snapshot) = self.snapshot_planned.take() else {
            model::invariant!("a snapshot was planned");
        };
        assert!(
            snapshot.index <= self.applied,
            "a snapshot holds only applied entries"
        );
        if self.snapshots.first() > Some(&snapshot.index) {
            // A snapshot of the leader has overtaken it.
            return vec![snapshot_removal(snapshot.index)];
        }
        self.snapshots.insert(0, snapshot.index);
        let old = self.snapshots.drain(2.min(self.snapshots.len())..);
        let mut removals: Vec<Write> = old.map(snapshot_removal).collect();
        let store = self.node.mut_store();
        store.is_snapshot_wanted.set(false);
        store.snapshot = Some(snapshot);
        if let Some(older) = self.snapshots.get(1) {
            store.compact(*older);
            removals.extend(self.writer.plan_compact(*older));
        }
        removals
    }

    /// This node's Raft id.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.config.identity.node
    }

    /// A durable entry that no snapshot has replaced.
    #[must_use]
    pub fn entry(&self, index: u64) -> Option<&Entry> {
        self.node.store().entry(index)
    }

    /// Sequence of the last durable hard state. It falls only if the directory is replaced by an older copy.
    #[must_use]
    pub fn durable_sequence(&self) -> u64 {
        self.durable_sequence
    }

    /// Whether a leader has shown that this node acknowledged entries that it no longer has. The node must stop.
    #[must_use]
    pub fn has_lost_entries(&self) -> bool {
        self.has_lost_entries
    }

    /// Whether this node leads.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.node.raft.state == StateRole::Leader && self.backlog.leader.is_none()
    }

    /// Whether this node leads and has applied everything that was committed before its term.
    #[must_use]
    pub fn is_ready_leader(&self) -> bool {
        self.is_leader() && self.node.raft.apply_to_current_term()
    }

    /// The leader, if known.
    #[must_use]
    pub fn leader(&self) -> Option<u64> {
        let noted = self.backlog.leader.map(|(_, leader)| leader);
        noted
            .or(Some(self.node.raft.leader_id))
            .filter(|leader| *leader != 0)
    }

    /// Present term.
    #[must_use]
    pub fn term(&self) -> u64 {
        self.node.raft.term
    }

    /// Last entry that is committed, as far as this node knows.
    #[must_use]
    pub fn committed(&self) -> u64 {
        self.node.raft.raft_log.committed
    }

    /// All replicas, by id. Only a leader knows the others' progress; elsewhere it is zero.
    #[must_use]
    pub fn members(&self) -> Vec<Member> {
        let tracker = self.node.raft.prs();
        let members = tracker.iter().map(|(node, progress)| Member {
            node: *node,
            last_index: match *node == self.config.identity.node {
                true => self.last_index(),
                false if self.is_leader() => progress.matched,
                false => 0,
            },
            is_voter: tracker.conf().voters().contains(*node),
        });
        let mut members: Vec<Member> = members.collect();
        members.sort_unstable_by_key(|member| member.node);
        members
    }

    /// Last entry that is durable here.
    #[must_use]
    pub fn last_index(&self) -> u64 {
        self.node.store().last_index()
    }

    /// Last entry the state machine reported.
    #[must_use]
    pub fn applied(&self) -> u64 {
        self.applied
    }

    fn plan_hard_state(
        &mut self,
        ready: &raft::Ready,
        installed: Option<&Snapshot>,
    ) -> Option<Write> {
        let (mut term, mut vote) = (self.hard_state.term, self.hard_state.vote);
        let mut commit = self.hard_state.commit;
        if let Some(changed) = ready.hs() {
            (term, vote, commit) = (changed.term, changed.vote, changed.commit.max(commit));
        }
        commit = commit.max(installed.map_or(0, |snapshot| snapshot.index));
        assert!(term >= self.hard_state.term, "the term never falls");
        assert!(
            term > self.hard_state.term
                || self.hard_state.vote == 0
                || vote == self.hard_state.vote,
            "a node votes once per term"
        );
        let is_same = (term, vote, commit)
            == (
                self.hard_state.term,
                self.hard_state.vote,
                self.hard_state.commit,
            );
        if is_same && !self.is_mark_due() {
            return None;
        }
        self.hard_state.sequence += 1;
        self.hard_state.log_sequence = self.writer.sequence();
        (self.hard_state.term, self.hard_state.vote) = (term, vote);
        self.hard_state.commit = commit;
        let name = HARD_STATE_NAMES[self.hard_state.slot()].to_owned();
        Some(Write::WriteAt {
            name,
            position: 0,
            bytes: self.hard_state.encode(),
        })
    }

    /// Whether the log has a group that a start would take for torn if it were damaged. Other nodes must not count on such
    /// a group. A lone voter needs no extra write, because it shows an entry only after the commit.
    fn is_mark_due(&self) -> bool {
        self.writer.sequence() > self.hard_state.log_sequence
            && *self.configuration() != Configuration::of(&[self.id()])
    }

    fn check_committed(&mut self, committed: &[Entry]) {
        if let (Some(first), Some(last)) = (committed.first(), committed.last()) {
            assert!(
                first.index == self.delivered + 1,
                "committed entries leave no gap"
            );
            assert!(
                last.index <= self.hard_state.commit,
                "the commit is durable before its use"
            );
            assert_eq!(
                last.index - self.delivered,
                committed.len() as u64,
                "committed entries are consecutive"
            );
            self.delivered = last.index;
        }
    }

    /// The crate draws election timeouts from the thread's generator; ours follow from seed, node, term and
    /// role, so that a run can be repeated. Two nodes that draw the same in one term differ in the next.
    fn settle_election_timeout(&mut self) {
        let raft = &mut self.node.raft;
        let mix = self.config.seed
            ^ raft.id.wrapping_mul(0x9e37_79b9_7f4a_7c15)
            ^ raft.term.wrapping_mul(0xd1b5_4a32_d192_ed03)
            ^ (raft.state as u64) << 60;
        let spread = Prng::new(mix).below(self.config.election_ticks as u64);
        let ticks = self.config.election_ticks + usize::try_from(spread).unwrap_or(0);
        raft.set_randomized_election_timeout(ticks);
    }

    fn is_term_durable(&self) -> bool {
        let durable = self.node.store().term;
        assert!(durable <= self.term(), "the term never falls");
        durable == self.term()
    }

    fn assert_idle(&self) {
        assert!(
            self.unfinished.ready.is_none(),
            "the last ready was not finished"
        );
    }
}

fn raft_config(config: &HostConfig, applied: u64) -> Config {
    Config {
        id: config.identity.node,
        election_tick: config.election_ticks,
        heartbeat_tick: config.heartbeat_ticks,
        applied,
        max_size_per_msg: limits::APPEND_BYTES_MAX as u64,
        max_inflight_msgs: limits::APPENDS_INFLIGHT_MAX,
        check_quorum: true,
        pre_vote: true,
        read_only_option: ReadOnlyOption::Safe,
        max_uncommitted_size: limits::UNCOMMITTED_BYTES_MAX as u64,
        max_committed_size_per_ready: limits::COMMITTED_BYTES_MAX as u64,
        ..Config::default()
    }
}

fn view_of(restored: &Restored) -> LogView {
    let snapshot = restored.snapshot.as_ref();
    let compacted = snapshot.map_or((0, 0), |snapshot| (snapshot.index, snapshot.term));
    let state = &restored.hard_state;
    let kept = restored
        .entries
        .iter()
        .filter(|entry| entry.index > compacted.0);
    LogView {
        term: state.term,
        vote: state.vote,
        commit: state.commit,
        configuration: snapshot.map_or_else(
            || Configuration::of(&state.voters),
            |snapshot| snapshot.configuration.clone(),
        ),
        is_snapshot_wanted: false.into(),
        compacted,
        entries: kept.cloned().collect(),
        snapshot: restored.snapshot.clone(),
    }
}

fn snapshot_write(snapshot: &Snapshot) -> Write {
    Write::Replace {
        name: snapshot_name(snapshot.index),
        bytes: snapshot.encode(),
    }
}

fn snapshot_removal(index: u64) -> Write {
    Write::Remove {
        name: snapshot_name(index),
    }
}

fn mark_of(snapshot: &Snapshot) -> Entry {
    Entry {
        index: snapshot.index,
        term: snapshot.term,
        kind: EntryKind::Installed,
        data: Bytes::new(),
    }
}

fn encode_all(messages: &[raft::eraftpb::Message]) -> Vec<Outgoing> {
    messages
        .iter()
        .filter_map(|message| {
            Some(Outgoing {
                to: message.to,
                bytes: message::encode(message)?,
                is_snapshot: message.has_snapshot(),
            })
        })
        .collect()
}
