//! Commands of the gateway in a cluster: they follow the leader of their partition.
//!
//! Owns: the attempts at a guest's command, and the pauses between them.
//! Never: relays for a Kafka client, which finds leaders itself, except an operator's queue commands; authorizes, which the guard has done.
//! Invariants: a guest gets one reply; an append that may be in a log is never sent again.
//! Source: docs/design/failover.md#the-gateway, ADR-0041.

use std::collections::BTreeMap;
use std::time::Duration;

use api::delay::DelayError;
use api::error::{
    AppendError, Class, DeleteRecordsError, GroupError, MetadataError, PartitionError, ReadError,
    TransactionError,
};
use api::queue::QueueError;
use api::{
    Command, GroupReply, Origin, PartitionCommand, PartitionReply, QueueCommand, QueueReply, Reply,
    SurveyCommand, Ticket,
};
use model::ids::BrokerId;
use model::offset::LeaderEpoch;
use model::time::{Instant, Now};

use super::errands::{Purpose, wait_of};
use super::{Due, Phase, Shard};
use crate::deadlines::TimerId;
use crate::errand::{Answer, can_travel, duplicate};
use crate::peer::PeerCore;

/// How long a command looks for a leader: two failovers of a silent broker.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(8);
/// The pause between two attempts.
const PAUSE: Duration = Duration::from_millis(25);
/// Commands of guests that are at other brokers. The rest of a link's 1,024 errands is left to transactions.
const REMOTE_MAX: usize = 768;

/// The guests' commands that have no reply yet. The seats of the guests bound their number.
#[derive(Debug, Default)]
pub(super) struct Relays {
    open: BTreeMap<Origin, (Relay, Attempt)>,
    remote: usize,
}

#[derive(Debug)]
struct Relay {
    command: Command,
    /// No attempt begins after this.
    until: Instant,
}

#[derive(Clone, Copy, Debug)]
enum Attempt {
    Paused(TimerId),
    Here(Ticket),
    Remote(Ticket, (PeerCore, LeaderEpoch)),
}

impl Shard {
    /// Whether a guest's command follows a leader.
    pub(super) fn is_relayed(&self, command: &Command) -> bool {
        self.image.is_clustered() && can_travel(command) && self.partition_of(command).is_some()
    }

    /// Takes a command for which [`Self::is_relayed`] holds.
    #[cold]
    pub(super) fn relay(&mut self, now: Now, origin: Origin, command: Command) {
        debug_assert!(!origin.caller.is_broker(), "an errand is never passed on");
        if let Command::Queue(QueueCommand::CancelWait { queue, ticket }) = command {
            let cancel = |ticket| QueueCommand::CancelWait {
                queue: queue.clone(),
                ticket,
            };
            // A wait from before the first invitation is parked under the guest's own name.
            self.serve_queue_command(now, origin, cancel(ticket));
            return self.cancel_relay(now, Origin { ticket, ..origin }, |own| cancel(own).into());
        }
        if let Command::Partition(PartitionCommand::CancelFetch {
            topic,
            partition,
            ticket,
        }) = command
        {
            let fetcher = Origin { ticket, ..origin };
            // A fetch from before the first invitation is parked under the guest's own name.
            self.cancel_fetch(now, fetcher, &(topic.clone(), partition));
            let cancel = |ticket| {
                PartitionCommand::CancelFetch {
                    topic,
                    partition,
                    ticket,
                }
                .into()
            };
            return self.cancel_relay(now, fetcher, cancel);
        }
        let until = now.instant.after(SEARCH_TIME_MAX + wait_of(now, &command));
        self.attempt(now, origin, Relay { command, until });
    }

    /// Asks a core of another broker for a survey, once.
    pub(super) fn relay_survey(
        &mut self,
        now: Now,
        origin: Origin,
        broker: BrokerId,
        survey: SurveyCommand,
    ) {
        let to = (
            PeerCore {
                broker,
                shard: survey.shard(),
            },
            LeaderEpoch::ZERO,
        );
        let relay = Relay {
            command: survey.into(),
            until: now.instant,
        };
        let is_possible = broker != self.config.broker.broker && can_travel(&relay.command);
        match is_possible
            .then(|| self.try_remote(now, origin, to, &relay.command))
            .flatten()
        {
            Some(attempt) => _ = self.relays.open.insert(origin, (relay, attempt)),
            None => self.give_up(origin, relay),
        }
    }

    fn attempt(&mut self, now: Now, origin: Origin, relay: Relay) {
        debug_assert!(
            !self.relays.open.contains_key(&origin),
            "a command has one attempt at a time"
        );
        let command = &relay.command;
        let attempt = match self.destination(command) {
            Some(to) if to.0.broker != self.config.broker.broker => {
                self.try_remote(now, origin, to, command)
            }
            Some((_, epoch)) if self.is_addressee(now, command, epoch) => duplicate(command)
                .map(|copy| Attempt::Here(self.run_here(now, Purpose::Relay(origin), copy))),
            // The topic was deleted meanwhile, and the usual path has the error for that.
            None if self.partition_of(command).is_none() => {
                return self.handle_command(now, origin, relay.command);
            }
            Some(_) | None => None,
        };
        match attempt {
            Some(attempt) => _ = self.relays.open.insert(origin, (relay, attempt)),
            None => self.pause(now, origin, relay),
        }
    }

    fn try_remote(
        &mut self,
        now: Now,
        origin: Origin,
        to: (PeerCore, LeaderEpoch),
        command: &Command,
    ) -> Option<Attempt> {
        debug_assert!(
            self.relays.remote <= self.relays.open.len(),
            "only open commands are counted"
        );
        self.activate_peers(now);
        // After a failed dial the outcome of an append would be unknown, so it waits for the link.
        if self.relays.remote >= REMOTE_MAX || is_append(command) && self.link_to(to.0).is_none() {
            return None;
        }
        self.relays.remote += 1;
        let ticket = self.send_errand(now, Some(Purpose::Relay(origin)), to, command);
        Some(Attempt::Remote(ticket, to))
    }

    fn pause(&mut self, now: Now, origin: Origin, relay: Relay) {
        if now.instant >= relay.until || self.phase != Phase::Running {
            return self.give_up(origin, relay);
        }
        let timer = self
            .deadlines
            .insert(now.instant.after(PAUSE), Due::Relay(origin));
        let before = self
            .relays
            .open
            .insert(origin, (relay, Attempt::Paused(timer)));
        debug_assert!(before.is_none(), "a pause follows the end of an attempt");
    }

    pub(super) fn resume_relay(&mut self, now: Now, origin: Origin) {
        let paused = self.relays.open.remove(&origin);
        debug_assert!(
            matches!(paused, Some((_, Attempt::Paused(_)))),
            "only a pause has this timer"
        );
        if let Some((relay, _)) = paused {
            self.attempt(now, origin, relay);
        }
    }

    /// Ends an attempt.
    pub(super) fn relayed(&mut self, now: Now, origin: Origin, answer: Answer) {
        let Some((relay, attempt)) = self.relays.open.remove(&origin) else {
            return;
        };
        debug_assert!(
            !matches!(attempt, Attempt::Paused(_)),
            "a paused command awaits no answer"
        );
        self.relays.remote -= usize::from(matches!(attempt, Attempt::Remote(..)));
        match answer {
            Answer::Reply(reply) if !is_leaderless(&reply) => self.reply(origin, reply),
            Answer::Reply(_) | Answer::Unknown if is_append(&relay.command) => {
                self.reply(origin, PartitionReply::Appended(Err(AppendError::TimedOut)));
            }
            // A second try would find the locks gone, or hand out again what was accepted in between.
            Answer::Unknown if let Some(reply) = unconfirmed(&relay.command) => {
                self.reply(origin, reply);
            }
            Answer::Reply(_) | Answer::Unknown | Answer::Declined => self.pause(now, origin, relay),
        }
    }

    fn cancel_relay(&mut self, now: Now, fetcher: Origin, cancel: impl FnOnce(Ticket) -> Command) {
        let Some((relay, attempt)) = self.relays.open.get_mut(&fetcher) else {
            return;
        };
        relay.until = now.instant;
        if let Command::Partition(PartitionCommand::Fetch(fetch)) = &mut relay.command {
            fetch.wait_until = None;
        }
        if let Command::Queue(QueueCommand::AwaitWork { until, .. }) = &mut relay.command {
            *until = now.instant;
        }
        match *attempt {
            Attempt::Paused(_) => {}
            Attempt::Here(ticket) => {
                let origin = self.next_origin();
                self.handle_command(now, origin, cancel(ticket));
            }
            Attempt::Remote(ticket, to) => _ = self.send_errand(now, None, to, &cancel(ticket)),
        }
    }

    fn give_up(&mut self, origin: Origin, relay: Relay) {
        let refused = relay.command.refused(
            PartitionError::NotLeader,
            MetadataError::TimedOut,
            GroupError::NotAvailable,
            TransactionError::NotAvailable,
        );
        debug_assert!(refused.is_some(), "a relayed command has a reply");
        if let Some(reply) = refused {
            self.reply(origin, reply);
        }
    }

    /// Answers every guest at the end of a stop.
    pub(super) fn abandon_relays(&mut self, now: Now) {
        assert_ne!(
            self.phase,
            Phase::Running,
            "a running shard would try again"
        );
        self.forget_errands(|purpose| matches!(purpose, Purpose::Relay(_)));
        while let Some(first) = self.relays.open.first_entry() {
            let origin = *first.key();
            if let (_, Attempt::Paused(timer)) = *first.get() {
                let (relay, _) = first.remove();
                self.deadlines.cancel(timer);
                self.give_up(origin, relay);
            } else {
                self.relayed(now, origin, Answer::Unknown);
            }
        }
        debug_assert_eq!(self.relays.remote, 0, "only open commands are counted");
    }
}

const fn is_append(command: &Command) -> bool {
    matches!(
        command,
        Command::Partition(PartitionCommand::Append(_) | PartitionCommand::AppendIf(_))
    )
}

/// Whether a reply says that the leadership has ended or has only just begun.
fn is_leaderless(reply: &Reply) -> bool {
    use PartitionReply::{Appended, Cancelled, Fetched, Offset, RecordsDeleted, Waiting};
    // A coordinator reports a lack of replicas as a storage error.
    let is_moving = |error: &GroupError| {
        matches!(
            error,
            GroupError::Loading | GroupError::NotCoordinator | GroupError::Storage
        )
    };
    match reply {
        Reply::Partition(
            Appended(Err(AppendError::Partition(error)))
            | Waiting(Err(DelayError::Partition(error)))
            | Cancelled(Err(DelayError::Partition(error))),
        ) => error.class() == Class::Refresh,
        Reply::Partition(
            Fetched(Err(error))
            | Offset(Err(error))
            | RecordsDeleted(Err(DeleteRecordsError::Read(error))),
        ) => match error {
            ReadError::Partition(error) => error.class() == Class::Refresh,
            error => *error == ReadError::OffsetNotAvailable,
        },
        Reply::Group(GroupReply::OffsetsCommitted(each)) => each
            .iter()
            .any(|(.., result)| result.as_ref().is_err_and(is_moving)),
        Reply::Group(
            GroupReply::CommittedOffsets(Err(error))
            | GroupReply::Described(Err(error))
            | GroupReply::Deleted(Err(error))
            | GroupReply::OffsetsDeleted(Err(error)),
        ) => is_moving(error),
        Reply::Queue(reply) => reply
            .error()
            .is_some_and(|error| *error == QueueError::Loading || error.class() == Class::Refresh),
        _ => false,
    }
}

/// The reply to a queue command whose outcome is unknown, if it may not be repeated.
fn unconfirmed(command: &Command) -> Option<QueueReply> {
    use QueueCommand::{Requeue, SetStart, Settle};
    let Command::Queue(command @ (Settle(_) | Requeue { .. } | SetStart { .. })) = command else {
        return None;
    };
    command.refused(QueueError::Unconfirmed(
        "the leader did not answer".to_owned(),
    ))
}
