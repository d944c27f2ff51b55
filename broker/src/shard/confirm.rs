//! Answers of coordinators and of key indexes that wait until the followers confirm the leadership.
//!
//! A leader can be deposed within its lease. Its stale state would then fence a live producer, or give a consumer old offsets.
//!
//! Owns: the choice of these answers, and their queue.
//! Never: delays an answer of a sole replica, or one that waited for a write.
//! Invariants: a held answer leaves once: unchanged, or as a refusal that clients retry.
//! Source: docs/design/failover.md#coordinators.

use std::time::Duration;

use api::error::{GroupError, TransactionError};
use api::group::GroupReply;
use api::transaction::TransactionReply;
use api::{Origin, Reply};
use model::ids::TopicPartition;
use model::offset::LeaderEpoch;
use model::time::{Instant, Now};
use storage::LogId;

use super::{Phase, Shard};

/// By then, the controller has fenced a silent follower.
const WAIT_MAX: Duration = Duration::from_secs(4);

/// Answers that wait on one shard. Each usually waits for one round trip.
const HELD_MAX: usize = 4_096;

#[derive(Debug, Default)]
pub(super) struct Confirmations {
    /// The commands that coordinators got in this round, with their partitions.
    asked: Vec<(Origin, TopicPartition)>,
    held: Vec<Held>,
}

#[derive(Debug)]
struct Held {
    origin: Origin,
    reply: Reply,
    refusal: Reply,
    log: LogId,
    epoch: LeaderEpoch,
    since: Instant,
}

impl Shard {
    /// Notes the partition whose state answers a command.
    pub(super) fn note_asked(&mut self, origin: Origin, partition: TopicPartition) {
        if self.peers.is_active {
            self.peers.confirmations.asked.push((origin, partition));
        }
    }

    /// Sends a coordinator's answer, at once unless stale state would make it harmful.
    pub(super) fn reply_as_coordinator(&mut self, now: Now, origin: Origin, reply: Reply) {
        let Some((refusal, log, epoch)) = self.doubt(origin, &reply) else {
            return self.reply(origin, reply);
        };
        self.hold_answer(now, (log, epoch, origin), reply, refusal);
    }

    /// Sends an answer that must reflect every acknowledged write, which a deposed leader's would not.
    pub(super) fn reply_as_leader(
        &mut self,
        now: Now,
        (log, origin): (LogId, Origin),
        reply: Reply,
        refusal: Reply,
    ) {
        let partition = self.directory.get(log);
        debug_assert!(partition.is_some(), "only a leader answers");
        // Below the minimum ISR no followers can confirm. The answer then rests on the controller's lease.
        let can_confirm = self
            .directory
            .replicated(log)
            .is_some_and(|one| one.leader.has_min_isr());
        match partition.filter(|_| can_confirm) {
            Some(one) => self.hold_answer(now, (log, one.leader_epoch, origin), reply, refusal),
            None => self.reply(origin, reply),
        }
    }

    fn hold_answer(
        &mut self,
        now: Now,
        (log, epoch, origin): (LogId, LeaderEpoch, Origin),
        reply: Reply,
        refusal: Reply,
    ) {
        debug_assert!(
            self.peers.is_active,
            "the end of a round releases the answer"
        );
        if self.peers.confirmations.held.len() >= HELD_MAX || self.phase != Phase::Running {
            return self.reply(origin, refusal);
        }
        for stream in self
            .directory
            .replicated(log)
            .into_iter()
            .flat_map(|one| &one.streams)
        {
            if let Some(channel) = self.peers.channels.get_mut(&stream.link) {
                channel.ask_for_echo(now.instant);
            }
        }
        let since = now.instant;
        self.peers.confirmations.held.push(Held {
            origin,
            reply,
            refusal,
            log,
            epoch,
            since,
        });
    }

    /// Sends the held answers that are decided.
    pub(super) fn release_confirmed(&mut self, now: Now) {
        let Confirmations { asked, held } = &mut self.peers.confirmations;
        debug_assert!(held.len() <= HELD_MAX, "the held answers are bounded");
        asked.clear();
        for held in std::mem::take(held) {
            match self.is_confirmed(&held) {
                Some(true) => self.reply(held.origin, held.reply),
                Some(false)
                    if self.phase == Phase::Running && now.instant < held.since.after(WAIT_MAX) =>
                {
                    self.peers.confirmations.held.push(held);
                }
                Some(false) | None => self.reply(held.origin, held.refusal),
            }
        }
    }

    fn doubt(&self, origin: Origin, reply: &Reply) -> Option<(Reply, LogId, LeaderEpoch)> {
        let refusal = refusal_of(reply)?;
        let (_, tp) = self
            .peers
            .confirmations
            .asked
            .iter()
            .rfind(|(asker, _)| *asker == origin)?;
        let log = self.directory.log_of(*tp)?;
        let partition = self.directory.get(log)?;
        debug_assert_eq!(partition.tp, *tp, "the directory names this log");
        // Below the minimum ISR no followers can confirm. Groups stay readable then, on the controller's lease.
        let can_confirm = partition.replicated.as_ref()?.leader.has_min_isr();
        (can_confirm || matches!(reply, Reply::Transaction(_))).then_some((
            refusal,
            log,
            partition.leader_epoch,
        ))
    }

    /// `None` if the leadership has ended.
    fn is_confirmed(&self, held: &Held) -> Option<bool> {
        let partition = self.directory.get(held.log)?;
        debug_assert!(partition.leader_epoch >= held.epoch, "epochs only rise");
        let replicated = partition
            .replicated
            .as_ref()
            .filter(|_| partition.leader_epoch == held.epoch)?;
        Some(replicated.leader.is_confirmed(|broker| {
            let stream = replicated.streams.iter().find(|one| one.broker == broker);
            let channel = stream.and_then(|stream| self.peers.channels.get(&stream.link));
            channel.is_some_and(|channel| channel.has_echoed(held.since))
        }))
    }
}

/// The retriable form of an answer that needs a confirmation.
fn refusal_of(reply: &Reply) -> Option<Reply> {
    use TransactionError::{Fenced, InvalidState, NotAvailable, NotMember, OtherProducer};
    Some(match reply {
        Reply::Transaction(TransactionReply::Done(Err(
            Fenced | OtherProducer | InvalidState | NotMember,
        ))) => TransactionReply::Done(Err(NotAvailable)).into(),
        Reply::Transaction(TransactionReply::Identity(Err(
            Fenced | OtherProducer | InvalidState,
        ))) => TransactionReply::Identity(Err(NotAvailable)).into(),
        Reply::Group(GroupReply::CommittedOffsets(Ok(_))) => {
            GroupReply::CommittedOffsets(Err(GroupError::NotAvailable)).into()
        }
        Reply::Group(GroupReply::Beaten(Err(
            GroupError::FencedEpoch | GroupError::UnknownMember,
        ))) => GroupReply::Beaten(Err(GroupError::NotAvailable)).into(),
        _ => return None,
    })
}
