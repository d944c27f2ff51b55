//! Changes of the configuration and of the leader.
//!
//! Owns: proposing and applying a configuration, and handing the leadership over.
//! Never: chooses the members; runs protobuf.
//! Invariants: a configuration takes effect when it is applied; the next one is proposed only after that.
//! Source: ADR-0037, docs/design/metadata.md#membership.

use raft::eraftpb::{ConfChangeSingle, ConfChangeType};
use raft::{Changer, ProgressTracker};

use super::RaftHost;
use crate::configuration::Configuration;
use crate::entry::{Entry, EntryKind};
use crate::limits::APPENDS_INFLIGHT_MAX;

impl RaftHost {
    /// The configuration as of the last applied entry.
    #[must_use]
    pub fn configuration(&self) -> &Configuration {
        &self.node.store().configuration
    }

    /// Whether this node leads and is not handing over.
    #[must_use]
    pub fn may_propose(&self) -> bool {
        self.is_leader() && self.node.raft.lead_transferee.is_none()
    }

    /// Proposes the next configuration. Declines while an earlier one may still be unapplied.
    ///
    /// # Panics
    /// If the voters change without a joint configuration in between.
    pub fn try_configure(&mut self, next: &Configuration) -> bool {
        self.assert_idle();
        if !self.may_propose() || !self.is_ready_leader() || self.node.raft.has_pending_conf() {
            return false;
        }
        assert!(
            self.configuration().may_precede(next),
            "consecutive quorums overlap"
        );
        let raft = &mut self.node.raft;
        let entry = Entry {
            index: raft.raft_log.last_index() + 1,
            term: raft.term,
            kind: EntryKind::Configuration,
            data: next.encode(),
        };
        // The crate's own proposal would parse the data with protobuf.
        if !raft.append_entry(&mut [entry.to_proto()]) {
            return false;
        }
        assert_eq!(
            raft.raft_log.last_index(),
            entry.index,
            "the entry ends the log"
        );
        raft.pending_conf_index = entry.index;
        raft.bcast_append();
        true
    }

    /// Brings a voter up to date and makes it campaign. The attempt ends after an election timeout.
    pub fn transfer(&mut self, to: u64) {
        self.assert_idle();
        assert!(self.is_leader(), "only the leader hands over");
        assert!(self.configuration().is_voter(to), "only a voter can lead");
        self.node.transfer_leader(to);
    }

    /// Applies the configurations among the entries up to `index`.
    pub(super) fn apply_configurations(&mut self, index: u64) {
        let mut entries = (self.applied + 1..=index)
            .rev()
            .filter_map(|at| self.entry(at));
        let Some(entry) = entries.find(|entry| entry.kind == EntryKind::Configuration) else {
            return;
        };
        let Ok(next) = Configuration::decode(&entry.data) else {
            model::invariant!("the decoder of an entry checks its configuration");
        };
        let raft = &mut self.node.raft;
        let Ok(mut tracker) = tracker_of(&next, raft.raft_log.last_index()) else {
            model::invariant!("a legal configuration has a tracker");
        };
        for (node, progress) in tracker.iter_mut() {
            if let Some(known) = raft.prs().get(*node) {
                progress.clone_from(known);
            }
        }
        *raft.mut_prs() = tracker;
        if !next.is_voter(raft.id) && raft.state != raft::StateRole::Follower {
            raft.become_follower(raft.term, 0);
        }
        let state = raft.post_conf_change();
        debug_assert_eq!(
            Configuration::from_proto(&state),
            next,
            "the crate has the same configuration"
        );
        self.node.mut_store().configuration = next;
        self.settle_election_timeout();
    }
}

/// The crate accepts only differences, so this builds the configuration from an empty one.
fn tracker_of(configuration: &Configuration, last_index: u64) -> raft::Result<ProgressTracker> {
    assert!(last_index > 0, "the configuration came in an entry");
    let changes = |change_type, ids: &[u64]| -> Vec<ConfChangeSingle> {
        let change = |id: &u64| ConfChangeSingle {
            change_type,
            node_id: *id,
            ..ConfChangeSingle::default()
        };
        ids.iter().map(change).collect()
    };
    let Configuration {
        voters,
        outgoing,
        learners,
    } = configuration;
    let first = if configuration.is_joint() {
        outgoing
    } else {
        voters
    };
    let additions = changes(ConfChangeType::AddNode, first);
    let learners = changes(ConfChangeType::AddLearnerNode, learners);
    let mut tracker = ProgressTracker::new(APPENDS_INFLIGHT_MAX);
    for step in additions.chunks(1).chain([learners.as_slice()]) {
        let (next, added) = Changer::new(&tracker).simple(step)?;
        tracker.apply_conf(next, added, last_index);
    }
    if configuration.is_joint() {
        let mut swap = changes(ConfChangeType::RemoveNode, outgoing);
        swap.extend(changes(ConfChangeType::AddNode, voters));
        let (next, added) = Changer::new(&tracker).enter_joint(false, &swap)?;
        tracker.apply_conf(next, added, last_index);
    }
    Ok(tracker)
}
