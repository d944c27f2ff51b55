//! Taking messages, ticks and news of the links, also during a write.
//!
//! Owns: the checks between the codec and the `raft` crate; the events that wait for a write; heartbeats meanwhile.
//! Never: lets a message through that makes the crate stop the process, as far as that can be seen.
//! Invariants: term, vote and log do not change during a write; a message sent then promises nothing durable.
//! Source: docs/design/metadata.md#slow-disks, ADR-0037.

use std::collections::VecDeque;

use raft::eraftpb::{Message, MessageType};
use raft::{SnapshotStatus, StateRole};

use super::{Outgoing, RaftHost, StepError, encode_all};
use crate::limits::{WAITING_BYTES_MAX, WAITING_EVENTS_MAX};
use crate::message;

#[derive(Debug, PartialEq)]
enum Event {
    Message(Box<Message>),
    Undelivered(u64),
    SnapshotDelivered(u64),
    Forget(u64),
}

/// The events since the present write began.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    events: VecDeque<Event>,
    bytes: usize,
    ticks: usize,
    /// Term and leader (zero for none) according to the events, if they say anything about it.
    pub(super) leader: Option<(u64, u64)>,
}

impl RaftHost {
    /// Whether the writes of a `Ready` are out.
    #[must_use]
    pub fn is_writing(&self) -> bool {
        self.unfinished.ready.is_some()
    }

    /// Takes the messages that were made during a write; send them at once.
    pub fn poll_urgent(&mut self) -> Vec<Outgoing> {
        encode_all(&std::mem::take(&mut self.urgent))
    }

    /// Lets one tick pass.
    pub fn tick(&mut self) {
        if !self.is_writing() {
            self.resume();
            self.node.tick();
            return self.settle_election_timeout();
        }
        self.backlog.ticks += 1;
        let is_due = self
            .backlog
            .ticks
            .is_multiple_of(self.config.heartbeat_ticks);
        if is_due && self.is_leader() && self.is_term_durable() {
            assert!(
                self.node.raft.msgs.is_empty(),
                "the ready took every message"
            );
            self.node.ping();
            self.urgent.append(&mut self.node.raft.msgs);
        }
    }

    /// Feeds a message of another node. The sender may be missing from this node's configuration, which can be old.
    ///
    /// # Errors
    /// It is malformed, not meant for this node, or contradicts its log. Nothing has changed then.
    pub fn step(&mut self, bytes: &[u8]) -> Result<(), StepError> {
        let message = message::decode(bytes)?;
        let (from, to) = (message.from, message.to);
        if from == self.id() || to != self.id() {
            return Err(StepError::Stranger { from, to });
        }
        if !self.is_writing() {
            self.resume();
            return self.take_message(message);
        }
        if message.get_msg_type() == MessageType::MsgHeartbeat {
            self.answer_heartbeat(&message);
        }
        // Raft repeats a message that is dropped here.
        let backlog = &mut self.backlog;
        if backlog.bytes < WAITING_BYTES_MAX && backlog.events.len() < WAITING_EVENTS_MAX {
            backlog.bytes += bytes.len();
            backlog.events.push_back(Event::Message(Box::new(message)));
        }
        Ok(())
    }

    /// A message to `to` could not be delivered; a snapshot in it is sent again.
    pub fn handle_undelivered(&mut self, to: u64) {
        self.note(Event::Undelivered(to));
    }

    /// A link has opened. A leader sends its heartbeats now instead of at the next tick.
    pub fn handle_connected(&mut self) {
        if !self.is_writing() {
            self.node.ping();
        }
    }

    /// The receiver has the whole snapshot. The leader probes it from now on, in case its answer is lost.
    pub fn handle_snapshot_delivered(&mut self, to: u64) {
        self.note(Event::SnapshotDelivered(to));
    }

    /// Forgets the leader, so that this node answers candidates at once. A leader steps down.
    pub fn forget_leader(&mut self) {
        if let Some(leader) = self.leader() {
            self.backlog.leader = Some((self.newest_term(), 0));
            self.note(Event::Forget(leader));
        }
    }

    /// Steps down and tells a voter to campaign. Unlike a transfer, this works while the disk stalls.
    pub fn abdicate(&mut self, successor: u64) {
        assert!(self.is_leader(), "only the leader abdicates");
        if self.is_term_durable() {
            self.send_urgent(MessageType::MsgTimeoutNow, (successor, self.term()));
        }
        self.forget_leader();
        assert!(!self.is_leader(), "the heartbeats end at once");
    }

    /// Takes the events that waited for the last write. Its committed entries must be applied first.
    pub fn resume(&mut self) {
        self.assert_idle();
        let Backlog { events, ticks, .. } = std::mem::take(&mut self.backlog);
        for event in events {
            self.take_event(event);
        }
        // A slow disk of this node says nothing about the others, so most of that time does not count.
        for _ in 0..ticks.min(self.config.heartbeat_ticks) {
            self.node.tick();
            self.settle_election_timeout();
        }
    }

    /// The term of [`Self::leader`]. During a write it may be ahead of this node's own.
    #[must_use]
    pub fn newest_term(&self) -> u64 {
        let term = self.backlog.leader.map_or(self.term(), |(term, _)| term);
        assert!(
            term >= self.term(),
            "only a present or newer leader is noted"
        );
        term
    }

    fn answer_heartbeat(&mut self, heartbeat: &Message) {
        assert!(self.is_writing(), "otherwise the crate answers");
        if heartbeat.term >= self.newest_term() {
            self.backlog.leader = Some((heartbeat.term, heartbeat.from));
            self.send_urgent(
                MessageType::MsgHeartbeatResponse,
                (heartbeat.from, heartbeat.term),
            );
        }
    }

    fn send_urgent(&mut self, msg_type: MessageType, (to, term): (u64, u64)) {
        let from = self.id();
        assert!(to != from, "a node sends nothing to itself");
        self.urgent.push(Message {
            msg_type,
            to,
            from,
            term,
            ..Message::default()
        });
    }

    /// Such events are never dropped. Each waits at most once, which bounds them.
    fn note(&mut self, event: Event) {
        self.backlog.events.retain(|waiting| *waiting != event);
        self.backlog.events.push_back(event);
        if !self.is_writing() {
            self.resume();
        }
    }

    fn take_event(&mut self, event: Event) {
        match event {
            // A refusal changes nothing, and `has_lost_entries` keeps the one that matters.
            Event::Message(message) => drop(self.take_message(*message)),
            Event::Undelivered(to) => {
                self.node.report_unreachable(to);
                self.node.report_snapshot(to, SnapshotStatus::Failure);
            }
            Event::SnapshotDelivered(to) => self.node.report_snapshot(to, SnapshotStatus::Finish),
            Event::Forget(leader) if self.leader() == Some(leader) => self.stand_back(),
            Event::Forget(_) => {}
        }
        self.settle_election_timeout();
    }

    fn stand_back(&mut self) {
        let raft = &mut self.node.raft;
        let vote = raft.vote;
        raft.become_follower(raft.term, 0);
        assert_eq!(raft.vote, vote, "the vote of this term stays");
    }

    fn take_message(&mut self, message: Message) -> Result<(), StepError> {
        self.assert_idle();
        // The crate answers or drops a stale message without looking further.
        if message.term >= self.term() {
            self.check_log(&message)?;
        }
        if self.yields_to(&message) {
            self.stand_back();
        }
        let outcome = self.node.step(message);
        self.settle_election_timeout();
        outcome.map_err(|error| StepError::Refused(error.to_string()))
    }

    /// Two pre-candidates that grant each other's pre-vote would split the vote, so the higher id gives up.
    fn yields_to(&self, message: &Message) -> bool {
        let raft = &self.node.raft;
        raft.state == StateRole::PreCandidate
            && message.get_msg_type() == MessageType::MsgRequestPreVote
            && message.term > raft.term
            && message.from < raft.id
            && raft.raft_log.is_up_to_date(message.index, message.log_term)
    }

    fn check_log(&mut self, message: &Message) -> Result<(), StepError> {
        let raft_log = &self.node.raft.raft_log;
        let last = raft_log.last_index();
        let snapshot = message.get_snapshot().get_metadata();
        let rule = match message.get_msg_type() {
            // A heartbeat commits only entries that this node has acknowledged.
            MessageType::MsgHeartbeat if message.commit > last => {
                self.has_lost_entries = true;
                "it commits beyond the log"
            }
            MessageType::MsgAppendResponse if !message.reject && message.index > last => {
                "it acknowledges entries that were never sent"
            }
            MessageType::MsgSnapshot
                if snapshot.index == raft_log.committed
                    && !raft_log.match_term(snapshot.index, snapshot.term) =>
            {
                "its snapshot replaces a committed entry"
            }
            MessageType::MsgAppend if self.is_leader() && message.term == self.term() => {
                "two leaders in one term"
            }
            _ => return Ok(()),
        };
        Err(StepError::Contradiction(rule))
    }
}
