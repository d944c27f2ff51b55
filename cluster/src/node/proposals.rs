//! Proposals, from any node to the leader's log.
//!
//! Owns: waiting for a leader, forwarding, deadlines, and matching applied entries to their askers.
//! Never: sends a proposal again unless the first attempt can no longer commit.
//! Invariants: each proposal is applied at most once; after any error but `TimedOut` it is never applied.
//! Source: docs/design/metadata.md#proposals.

use std::collections::BTreeMap;

use api::error::MetadataError;
use broker::CoreMessage;
use broker::metadata::codec::encode_command;
use broker::metadata::membership::{JoinRefusal, MembershipCommand, broker_of};
use broker::metadata::{MetadataCommand, MetadataResult};
use bytes::Bytes;
use model::ids::{BrokerId, ShardId};
use model::time::Instant;
use raft_host::Position;

use super::Node;
use crate::directory::decode_command_upto;
use crate::frame::{Decline, Frame};
use crate::limits::{PROPOSAL_BYTES_MAX, PROPOSAL_WAIT_MAX, PROPOSALS_MAX};
use crate::ports::Output;

/// The origin of a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Asker {
    Core(ShardId, u64),
    Shell(u64),
    Boot,
    /// Another node, with its ticket. It learns the position, and gets the result by applying the entry.
    Peer(BrokerId, u64),
    /// This node as the leader. The proposal gets no answer and ends with the leadership.
    Leader,
}

#[derive(Debug)]
struct Pending {
    ticket: u64,
    asker: Asker,
    data: Bytes,
    deadline: Instant,
    /// A joiner needs an address, so invitations wait until the founder has registered one.
    needs_address: bool,
    /// The broker id that a joiner asks for.
    claim: Option<BrokerId>,
}

#[derive(Debug, Default)]
pub(super) struct Proposals {
    last_ticket: u64,
    bytes: usize,
    /// Not in any log, by ticket.
    waiting: BTreeMap<u64, Pending>,
    /// Sent to this broker, by ticket.
    sent: BTreeMap<u64, (BrokerId, Pending)>,
    /// In a leader's log, by term and index.
    placed: BTreeMap<(u64, u64), Pending>,
    /// A broker that has denied being the leader since the last tick.
    declined_by: Option<BrokerId>,
}

impl Node {
    pub(super) fn propose(&mut self, asker: Asker, command: &MetadataCommand) {
        let data =
            encode_command(command).map_err(|error| MetadataError::LimitReached(error.to_string()));
        match data.and_then(|data| self.check_allowed(&data).map(|()| data)) {
            Ok(data) => self.enqueue(asker, command, data),
            Err(error) => self.answer(asker, Err(error)),
        }
    }

    pub(super) fn take_forwarded(&mut self, from: BrokerId, ticket: u64, data: Bytes) {
        let asker = Asker::Peer(from, ticket);
        // An entry that cannot be read would stop every broker that applies it.
        match decode_command_upto(&data, self.config.broker.release.levels.highest) {
            Ok(Some(command)) => self.enqueue(asker, &command, data),
            Ok(None) | Err(_) => self.decline(asker, Decline::Unreadable),
        }
    }

    pub(super) fn take_placement(&mut self, ticket: u64, placement: Result<Position, Decline>) {
        let Some((leader, pending)) = self.proposals.sent.remove(&ticket) else {
            return;
        };
        match placement {
            Ok(position) => self.await_entry(position, pending),
            Err(Decline::NotLeader) => {
                self.proposals.declined_by = Some(leader);
                self.proposals.waiting.insert(ticket, pending);
            }
            Err(why) => self.turn_down(pending, why),
        }
    }

    /// Puts waiting proposals into the log, or sends them to the leader.
    pub(super) fn advance_proposals(&mut self) {
        let is_full = self.log_lane.is_full;
        let may_append = self.log_lane.is_idle() && self.host.may_propose();
        if self.host.is_leader() && !may_append && !is_full {
            return;
        }
        let leader = self
            .host
            .leader()
            .filter(|node| self.links.is_up(*node))
            .map(broker_of);
        let leader = leader.filter(|leader| self.proposals.declined_by != Some(*leader));
        let lacks_address = self.is_ticking() && !self.image.is_clustered();
        for (ticket, pending) in std::mem::take(&mut self.proposals.waiting) {
            let is_held = pending.needs_address && lacks_address;
            let is_for_leader = matches!(pending.asker, Asker::Peer(..) | Asker::Leader);
            match leader {
                _ if is_for_leader && !self.host.is_leader() => {
                    self.turn_down(pending, Decline::NotLeader)
                }
                _ if is_full => self.turn_down(pending, Decline::NoRoom),
                _ if may_append && !is_held => self.append(pending),
                Some(leader) if !is_held => {
                    self.links
                        .send(leader, &Frame::Propose(ticket, pending.data.clone()));
                    self.proposals.sent.insert(ticket, (leader, pending));
                }
                _ => drop(self.proposals.waiting.insert(ticket, pending)),
            }
        }
    }

    /// Answers the proposal of an applied entry.
    pub(super) fn resolve_proposals(&mut self, applied: Position, result: Option<MetadataResult>) {
        if let Some(pending) = self.proposals.placed.remove(&(applied.term, applied.index)) {
            self.finish(pending, result.ok_or(MetadataError::TimedOut));
        }
        // Terms never fall along the log, so entries of older terms that are still missing will never commit.
        let Proposals {
            placed, waiting, ..
        } = &mut self.proposals;
        let lost = placed.extract_if(..(applied.term, 0), |_, _| true);
        waiting.extend(lost.map(|(_, pending)| (pending.ticket, pending)));
    }

    /// A snapshot does not say which entries it contains.
    pub(super) fn skip_proposals(&mut self, upto: u64) {
        let skipped = self
            .proposals
            .placed
            .extract_if(.., |(_, index), _| *index <= upto);
        for (_, pending) in skipped.collect::<Vec<_>>() {
            self.finish(pending, Err(MetadataError::TimedOut));
        }
    }

    /// Ends the proposals that depend on a lost link. The next link may lead to a process with other tickets.
    pub(super) fn abandon_proposals(&mut self, broker: BrokerId) {
        let Proposals { sent, waiting, .. } = &mut self.proposals;
        let ours = sent
            .extract_if(.., |_, (to, _)| *to == broker)
            .map(|(_, (_, pending))| pending);
        let theirs = waiting.extract_if(
            ..,
            |_, pending| matches!(pending.asker, Asker::Peer(from, _) if from == broker),
        );
        for pending in ours
            .chain(theirs.map(|(_, pending)| pending))
            .collect::<Vec<_>>()
        {
            self.finish(pending, Err(MetadataError::TimedOut));
        }
    }

    pub(super) fn tick_proposals(&mut self) {
        // The start has no deadline: it waits for the quorum and for a slow disk.
        let is_late =
            |pending: &Pending| pending.deadline <= self.now && pending.asker != Asker::Boot;
        let Proposals {
            waiting,
            sent,
            placed,
            declined_by,
            ..
        } = &mut self.proposals;
        *declined_by = None;
        let unsent: Vec<_> = waiting
            .extract_if(.., |_, pending| is_late(pending))
            .collect();
        let sent = sent
            .extract_if(.., |_, (_, pending)| is_late(pending))
            .map(|(_, (_, pending))| pending);
        let placed = placed
            .extract_if(.., |_, pending| is_late(pending))
            .map(|(_, pending)| pending);
        for pending in sent.chain(placed).collect::<Vec<_>>() {
            self.finish(pending, Err(MetadataError::TimedOut));
        }
        for (_, pending) in unsent {
            self.turn_down(pending, Decline::NotLeader);
        }
    }

    fn enqueue(&mut self, asker: Asker, command: &MetadataCommand, data: Bytes) {
        let Proposals {
            waiting,
            sent,
            placed,
            bytes,
            ..
        } = &self.proposals;
        // Clients and a stuck core must not keep the controller from fencing, so it has room of its own.
        let (answers, share) = match asker == Asker::Leader {
            true => (0, 2),
            false => (self.cores.answers.len(), 1),
        };
        let count = waiting.len() + sent.len() + placed.len() + answers;
        if count >= share * PROPOSALS_MAX || bytes + data.len() > share * PROPOSAL_BYTES_MAX {
            return self.decline(asker, Decline::Busy);
        }
        self.has_work = true;
        self.proposals.bytes += data.len();
        self.proposals.last_ticket += 1;
        let (ticket, deadline) = (
            self.proposals.last_ticket,
            self.now.after(PROPOSAL_WAIT_MAX),
        );
        let mut pending = Pending {
            ticket,
            asker,
            data,
            deadline,
            needs_address: false,
            claim: None,
        };
        if let MetadataCommand::Membership(command) = command {
            pending.needs_address = matches!(
                **command,
                MembershipCommand::Invite { .. } | MembershipCommand::Admit { .. }
            );
            if let MembershipCommand::Admit { broker, disk, .. } = **command {
                pending.claim = self.image.membership().claimed_by(broker, disk);
            }
        }
        self.proposals.waiting.insert(ticket, pending);
    }

    /// A fenced broker can still be a running voter, even the only one. The image does not show that.
    fn is_running(&self, broker: BrokerId) -> bool {
        let member = self.image.membership().member(broker);
        member.is_some_and(|member| {
            member.raft_id == self.host.id() || self.links.is_up(member.raft_id)
        })
    }

    fn append(&mut self, pending: Pending) {
        if pending.claim.is_some_and(|broker| self.is_running(broker)) {
            return self.turn_down(pending, Decline::Alive);
        }
        let Ok(position) = self.host.propose(pending.data.clone()) else {
            return self.turn_down(pending, Decline::Busy);
        };
        match pending.asker {
            Asker::Core(..) | Asker::Shell(_) | Asker::Boot => {
                return self.await_entry(position, pending);
            }
            Asker::Peer(broker, ticket) => {
                self.links.send(broker, &Frame::Placed(ticket, position))
            }
            Asker::Leader => {}
        }
        self.release(pending);
    }

    fn await_entry(&mut self, Position { index, term }: Position, pending: Pending) {
        // The next leader may deliver the entry before the old one's answer arrives. Its result is gone then.
        let unknown = match index > self.host.applied() {
            true => self.proposals.placed.insert((term, index), pending),
            false => Some(pending),
        };
        if let Some(pending) = unknown {
            self.finish(pending, Err(MetadataError::TimedOut));
        }
    }

    fn finish(&mut self, pending: Pending, result: Result<MetadataResult, MetadataError>) {
        let asker = self.release(pending);
        self.answer(asker, result);
    }

    fn turn_down(&mut self, pending: Pending, why: Decline) {
        if let (Decline::Alive, Asker::Shell(_), Some(broker)) = (why, pending.asker, pending.claim)
        {
            return self.finish(
                pending,
                Ok(MetadataResult::Admitted(Err(JoinRefusal::Alive(broker)))),
            );
        }
        let asker = self.release(pending);
        self.decline(asker, why);
    }

    fn release(&mut self, pending: Pending) -> Asker {
        assert!(
            self.proposals.bytes >= pending.data.len(),
            "a proposal is released once"
        );
        self.proposals.bytes -= pending.data.len();
        pending.asker
    }

    fn decline(&mut self, asker: Asker, why: Decline) {
        if let Asker::Peer(broker, ticket) = asker {
            return self.links.send(broker, &Frame::Declined(ticket, why));
        }
        let error = match why {
            Decline::NotLeader => MetadataError::NoQuorum,
            Decline::NoRoom => MetadataError::NoRoom,
            Decline::Busy => {
                MetadataError::LimitReached("too many metadata changes wait".to_owned())
            }
            Decline::Alive => MetadataError::InvalidRequest("the broker id is in use".to_owned()),
            Decline::Unreadable => {
                let what =
                    "the controller cannot read this change; run the same release on all brokers";
                MetadataError::InvalidRequest(what.to_owned())
            }
        };
        self.answer(asker, Err(error));
    }

    fn answer(&mut self, asker: Asker, result: Result<MetadataResult, MetadataError>) {
        match asker {
            Asker::Core(shard, id) => self
                .cores
                .answer(shard, CoreMessage::Proposed { id, result }),
            Asker::Shell(id) => self.out.push_back(Output::Answer { id, result }),
            Asker::Boot => self.finish_boot_step(result),
            Asker::Peer(..) | Asker::Leader => {}
        }
    }
}
