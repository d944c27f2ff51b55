//! Running the quorum.
//!
//! Owns: Raft's messages and ticks, changes of the voters, handing the leadership over, and the view for operators.
//! Never: promotes a member that has not registered.
//! Invariants: a leader whose disk is blocked steps down unless it is the only voter.
//! Source: docs/design/metadata.md#membership, docs/design/metadata.md#elections.

use api::cluster::QuorumView;
use api::moves::Duty;
use broker::controller::Event;
use broker::metadata::Standing;
use broker::metadata::membership::broker_of;
use model::ids::BrokerId;
use model::time::Instant;
use raft_host::{Outgoing, StepError};

use super::Node;
use crate::election::FastElection;
use crate::frame::{Ping, Verdict};
use crate::limits::{LINGER, PING_INTERVAL, PROMOTION_LAG_MAX, TRANSFER_PAUSE, TRANSFER_WAIT_MAX};
use crate::ports::{Level, Output};
use crate::voters;

/// The progress of an orderly stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    Running,
    /// The controller moves the leaderships of partitions.
    Partitions,
    /// The leadership of the quorum moves, until this time at most.
    Quorum(Instant),
    /// The broker tells its clients the new leaders, until this time.
    Clients(Instant),
    Done,
}

impl Node {
    /// The replicas of the metadata log. On a follower, the progress of the others is one ping old.
    #[must_use]
    pub fn quorum(&self) -> QuorumView {
        let mut view = QuorumView {
            leader: self.host.leader().map(broker_of),
            term: self.host.newest_term(),
            committed: self.host.committed() + 1,
            voters: Vec::new(),
            observers: Vec::new(),
        };
        let mut members = self.host.members();
        // The seat of a replaced disk must not make its broker look like a voter.
        let admitted = |node| self.image.membership().member(broker_of(node));
        members.retain(|member| admitted(member.node).is_none_or(|now| now.raft_id == member.node));
        members.sort_by_key(|member| broker_of(member.node));
        let leader = self
            .host
            .leader()
            .map(|node| (node, self.host.last_index()));
        for member in members {
            let list = if member.is_voter {
                &mut view.voters
            } else {
                &mut view.observers
            };
            list.push(self.progress.describe(self.now, &member, leader));
        }
        view
    }

    pub(super) fn is_sole_voter(&self) -> bool {
        let configuration = self.host.configuration();
        configuration.voters == [self.host.id()] && !configuration.is_joint()
    }

    pub(super) fn take_raft(&mut self, from: BrokerId, bytes: &[u8]) {
        match self.host.step(bytes) {
            Ok(()) if self.host.is_leader() => {
                let members = self.host.members();
                let sender = members
                    .iter()
                    .filter(|one| broker_of(one.node) == from && self.links.is_up(one.node));
                sender.for_each(|one| self.progress.hear(self.now, one, self.host.committed()));
            }
            // Messages from and to replicas that have just left are normal.
            Ok(()) | Err(StepError::Stranger { .. } | StepError::Refused(_)) => {}
            Err(error @ (StepError::Decode(_) | StepError::Contradiction(_))) => {
                self.log(
                    Level::Warn,
                    format!("a Raft message of broker {from} is ignored: {error}"),
                );
            }
        }
    }

    pub(super) fn send_raft(&mut self, messages: Vec<Outgoing>) {
        for message in messages {
            let to = message.to;
            if !self.links.try_send_raft(message) {
                self.host.handle_undelivered(to);
            }
        }
    }

    pub(super) fn tick_quorum(&mut self) {
        self.host.tick();
        if self.now < self.ping_at {
            return;
        }
        self.ping_at = self.now.after(PING_INTERVAL);
        let leader = self.host.leader().map(broker_of);
        let mut members = self.host.members();
        if let Some(own) = members
            .iter()
            .find(|one| one.node == self.host.id() && self.host.is_leader())
        {
            self.progress.hear(self.now, own, 0);
            self.progress.keep_only(&members);
        } else {
            members.clear();
        }
        let ping = Ping {
            sequence: self.host.durable_sequence(),
            leader: leader.and_then(|leader| Some((leader, self.links.address(leader)?))),
            progress: members
                .iter()
                .map(|member| (member.node, self.progress.last_index(member)))
                .collect(),
            ages: members
                .iter()
                .map(|member| self.progress.ages(self.now, member.node))
                .collect(),
            ..Ping::default()
        };
        self.links.ping(&ping);
    }

    pub(super) fn advance_quorum(&mut self) {
        if self.host.has_lost_entries() {
            return self.leave(Verdict::RolledBack);
        }
        if self.log_lane.is_blocked()
            && let Some(successor) = self.successor()
        {
            self.host.abdicate(successor);
            self.has_work = true;
            let broker = broker_of(successor);
            self.log(Level::Warn, format!("the metadata log cannot be written here, so broker {broker} is asked to lead the quorum"));
        }
        if self.log_lane.is_blocked() && self.host.is_leader() && !self.is_sole_voter() {
            // No voter is reachable, and Raft would notice that only after the write.
            self.host.forget_leader();
            self.has_work = true;
        }
        if let Stop::Quorum(deadline) = self.stop {
            self.hand_over(deadline);
        }
        if matches!(self.stop, Stop::Clients(until) if until <= self.now) {
            self.stop = Stop::Done;
            self.out.push_back(Output::Stopped);
        }
        if self.log_lane.is_idle() && self.is_leader() && self.image.membership().is_founded() {
            self.reconfigure();
        }
        let urgent = self.host.poll_urgent();
        self.send_raft(urgent);
    }

    /// The process of `broker` is probably gone.
    pub(super) fn suspect_leader(&mut self, broker: BrokerId) {
        if self.host.leader().map(broker_of) == Some(broker) {
            self.host.forget_leader();
            self.hasten_election();
        }
    }

    pub(super) fn hasten_election(&mut self) {
        let (own, configuration) = (self.host.id(), self.host.configuration());
        if self.election.is_none() && self.host.leader().is_none() && configuration.is_voter(own) {
            let before = configuration
                .voters
                .iter()
                .filter(|node| **node < own && self.links.is_up(**node));
            self.election = Some(FastElection::new(
                self.now,
                self.host.term(),
                before.count(),
            ));
        }
    }

    /// Campaigns if that is due. Raft must have no pending work, so that the configuration is the newest one.
    pub(super) fn advance_election(&mut self) {
        if self.is_sole_voter() && !self.host.is_leader() {
            self.host.campaign();
            self.has_work |= self.host.is_leader();
        }
        if let Some(election) = self.election.take() {
            self.has_work |= election.due <= self.now;
            self.election = election.advance(self.now, &mut self.host, self.log_lane.latency);
        }
    }

    pub(super) fn handle_stop(&mut self) {
        if self.stop != Stop::Running {
            return;
        }
        self.stop = Stop::Partitions;
        match self.hosted.is_present() {
            true => self.tell(Event::Stop),
            false => self.handle_handed_over(),
        }
    }

    pub(super) fn handle_handed_over(&mut self) {
        if self.stop == Stop::Partitions {
            self.stop = Stop::Quorum(self.now.after(TRANSFER_WAIT_MAX));
        }
    }

    /// Whether the configuration would change if every active member had caught up.
    pub(super) fn is_change_expected(&self) -> bool {
        let is_fit = |node| self.image.is_active(broker_of(node));
        let (members, staying) = self.member_ids();
        self.image.membership().is_founded()
            && voters::plan(self.host.configuration(), (&members, &staying), is_fit).is_some()
    }

    pub(super) fn log_configuration(&mut self) {
        let configuration = self.host.configuration();
        if self.boot.is_started && !configuration.is_joint() {
            let brokers =
                |ids: &[u64]| -> Vec<u32> { ids.iter().map(|id| broker_of(*id).get()).collect() };
            let (voters, observers) = (
                brokers(&configuration.voters),
                brokers(&configuration.learners),
            );
            self.log(
                Level::Info,
                format!(
                    "the metadata quorum has the voters {voters:?} and the observers {observers:?}"
                ),
            );
        }
    }

    fn hand_over(&mut self, deadline: Instant) {
        match self.successor().filter(|_| self.now < deadline) {
            Some(successor) if self.log_lane.is_idle() && self.host.may_propose() => {
                self.host.transfer(successor)
            }
            Some(_) => {}
            None => {
                let own = self.image.broker(self.config.broker.broker);
                let has_successors = own.is_some_and(|own| own.standing == Standing::Stopped);
                self.stop = Stop::Clients(if has_successors {
                    self.now.after(LINGER)
                } else {
                    self.now
                });
            }
        }
    }

    /// The best voter to lead next, if this node leads.
    fn successor(&self) -> Option<u64> {
        let members = self.host.members().into_iter();
        let reachable = members.filter(|member| {
            self.host.is_leader() && member.is_voter && self.links.is_up(member.node)
        });
        let best = reachable.max_by_key(|member| {
            (
                self.image.is_active(broker_of(member.node)),
                member.last_index,
            )
        });
        best.map(|member| member.node)
    }

    fn reconfigure(&mut self) {
        let replicas = self.host.members();
        let has_caught_up = |node| {
            let found = replicas.binary_search_by_key(&node, |replica| replica.node);
            let last = found
                .ok()
                .and_then(|at| replicas.get(at))
                .map_or(0, |replica| replica.last_index);
            last > 0 && last + PROMOTION_LAG_MAX >= self.host.committed()
        };
        // A join can be repeated with an empty log until the member registers, so it must not vote before that.
        let is_fit = |node| {
            node == self.host.id()
                || (self.links.is_up(node)
                    && self.image.has_joined(broker_of(node))
                    && has_caught_up(node))
        };
        let (members, staying) = self.member_ids();
        let configuration = self.host.configuration();
        let next = voters::plan(configuration, (&members, &staying), is_fit);
        let lasts = |node: &u64| configuration.voters.contains(node) && staying.contains(node);
        let mut heirs = configuration.voters.iter().copied();
        // A leader that loses its vote would leave the others to wait for an election timeout.
        let heir = heirs.find(|node| lasts(node) && is_fit(*node));
        let heir = heir.filter(|_| !lasts(&self.host.id()) && self.now >= self.transfer_at);
        match (heir, next) {
            (Some(heir), _) => {
                self.transfer_at = self.now.after(TRANSFER_PAUSE);
                self.host.transfer(heir);
            }
            (None, Some(next)) => _ = self.host.try_configure(&next),
            (None, None) => {}
        }
    }

    /// The Raft ids of all members, and of those that are not leaving.
    fn member_ids(&self) -> (Vec<u64>, Vec<u64>) {
        let members = self.image.membership().members();
        let mut all: Vec<u64> = members.map(|(_, member)| member.raft_id).collect();
        all.sort_unstable();
        let mut staying = all.clone();
        staying.retain(|node| self.image.duty(broker_of(*node)) != Duty::Leaving);
        (all, staying)
    }
}
