//! The safety properties of the metadata quorum.
//!
//! Owns: the leader of each term, each vote and acknowledgement on the wire, each committed entry, and the disk of each raft id.
//! Never: forgets any of them when a node restarts.
//! Invariants: each of them has one value. A node that starts remembers what it has told others.
//! Source: docs/design/testing.md#checked-properties (S18).

use std::collections::BTreeMap;

use raft_host::memory_disk::MemoryDisk;
use raft_host::{Entry, Peek, RaftHost};

use super::require;
use crate::swarm::net::NODES_MAX;
use crate::swarm::notes::{Notes, Rare};

#[derive(Debug, Default)]
pub(in crate::swarm) struct Quorum {
    leaders: BTreeMap<u64, usize>,
    votes: BTreeMap<(u64, u64), u64>,
    /// The newest term in which each raft id voted or acknowledged, and the last entry that it acknowledged in that term.
    promised: BTreeMap<u64, (u64, u64)>,
    entries: BTreeMap<u64, Entry>,
    /// The highest committed index, and the term of the first node that knew it.
    committed: (u64, u64),
    disks: BTreeMap<u64, [u8; 16]>,
    compared: [u64; NODES_MAX],
}

impl Quorum {
    /// The leader of the newest term.
    pub(in crate::swarm) fn leader(&self) -> usize {
        self.leaders.last_key_value().map_or(0, |(_, node)| *node)
    }

    pub(in crate::swarm) fn observe_start(
        &mut self,
        node: usize,
        raft: &RaftHost,
        disk: [u8; 16],
    ) -> Result<(), &'static str> {
        self.compared[node] = 0;
        require("S18 two disks have the same raft id", || {
            *self.disks.entry(raft.id()).or_insert(disk) == disk
        })?;
        // Only the leader of a later term may shorten the log.
        require(
            "S18 a node starts without a vote or an entry that it has acknowledged",
            || self.promised.get(&raft.id()) <= Some(&(raft.term(), raft.last_index())),
        )
    }

    /// Returns true if the node had not acknowledged that much before.
    pub(in crate::swarm) fn observe_acknowledgement(&mut self, answer: &Peek) -> bool {
        let promised = self.promised.entry(answer.from).or_default();
        let before = std::mem::replace(promised, (answer.term, answer.index).max(*promised));
        before < *promised
    }

    pub(in crate::swarm) fn observe(
        &mut self,
        node: usize,
        raft: &RaftHost,
        notes: &mut Notes,
    ) -> Result<(), &'static str> {
        if raft.is_leader() {
            if node != self.leader() && !self.leaders.contains_key(&raft.term()) {
                notes.trace(format_args!(
                    "n{} is the controller of term {}",
                    node + 1,
                    raft.term()
                ));
                notes.reach(Rare::NewController, node);
            }
            if raft.configuration().is_joint() {
                notes.reach(Rare::JointVoters, node);
            }
            require("S18 a term has two leaders", || {
                *self.leaders.entry(raft.term()).or_insert(node) == node
            })?;
            let (index, term) = self.committed;
            require("S18 a leader lacks committed entries", || {
                raft.term() < term || raft.last_index() >= index
            })?;
        }
        // The host shows an entry once it has planned its write, which is certain for applied entries.
        let applied = raft.applied();
        if applied > self.committed.0 {
            self.committed = (applied, raft.term());
        }
        let from = std::mem::replace(&mut self.compared[node], applied) + 1;
        (from..=applied)
            .filter_map(|index| raft.entry(index))
            .try_for_each(|entry| {
                let first = self
                    .entries
                    .entry(entry.index)
                    .or_insert_with(|| entry.clone());
                require("S18 two committed entries of one index differ", || {
                    first == entry
                })
            })
    }

    /// Checks a vote at the moment when it is sent.
    pub(in crate::swarm) fn observe_vote(
        &mut self,
        vote: &Peek,
        disk: &MemoryDisk,
    ) -> Result<(), &'static str> {
        self.observe_acknowledgement(&Peek { index: 0, ..*vote });
        let first = *self.votes.entry((vote.from, vote.term)).or_insert(vote.to);
        require("S18 a voter voted twice in a term", || first == vote.to)?;
        let slots = raft_host::files::HARD_STATE_NAMES.map(|name| disk.files.get(name).cloned());
        require("S18 a vote was sent before it was on disk", || {
            raft_host::hard_state::choose(&slots).is_ok_and(|kept| {
                kept.term > vote.term || (kept.term, kept.vote) == (vote.term, vote.to)
            })
        })
    }
}
