//! Commands that this core sends to the leader of a partition, and those that it carries out for other brokers.
//!
//! Owns: tickets, deadlines, and the rules that make a late or repeated errand harmless.
//! Never: repeats a command; the owner of its [`Purpose`] decides that.
//! Invariants: every ticket ends once, and never inside the call that issued it; errands of one core are carried out in the order
//! of their numbers, at most once, and only in the leader epoch that they name.
//! Source: docs/design/failover.md#errands, ADR-0041.

use std::collections::BTreeMap;
use std::time::Duration;

use api::transaction::Identity;
use api::{
    AuditReply, Caller, Command, Origin, PartitionCommand, QueueCommand, QuotaReply, Reply, Route,
    Ticket,
};
use bytes::Bytes;
use model::ids::{MetaIndex, TopicPartition};
use model::limits::http::WAIT_MAX;
use model::offset::LeaderEpoch;
use model::time::Now;
use storage::LogId;

use super::{Due, Output, Phase, Shard};
use crate::deadlines::TimerId;
use crate::errand::{Answer, Errand};
use crate::peer::{Asker, FRAME_BYTES_MAX, PeerCore};
use crate::txn::Marked;

/// How long an errand may take, besides the wait of a fetch. A silent replica has left the in-sync set by then.
const ERRAND_TIME_MAX: Duration = Duration::from_secs(5);
/// The same for a survey, which waits for nothing, while a page of the console waits for it.
const SURVEY_TIME_MAX: Duration = Duration::from_secs(1);
/// Errands of other brokers that one core works on: sixteen full links.
const SERVED_MAX: usize = 16_384;
/// Bytes of an answer; the rest of a frame is left for its header.
const ANSWER_BYTES_MAX: usize = FRAME_BYTES_MAX - 1_024;

type Number = (MetaIndex, u64);

/// The reason why the shard waits for a reply.
#[derive(Debug)]
pub(super) enum Purpose {
    /// A partition asks whether it is in a producer's transaction.
    Join(LogId, Identity),
    /// The coordinator of this partition wants a marker.
    Marker(TopicPartition, Marked),
    /// A queue writes dead letters to this topic.
    DeadLetters(super::dead_letters::Letters, model::ids::TopicId),
    /// The coordinator of a share group deletes or begins a queue.
    Chore,
    /// An added partition asks which queues its topic has.
    Heritage(LogId),
    /// One attempt at a guest's command.
    Relay(Origin),
    /// The errand of another broker.
    Served(Asker, Errand),
}

/// The shard's unanswered commands.
#[derive(Debug, Default)]
pub(super) struct Errands {
    waiting: BTreeMap<Ticket, (Purpose, Option<TimerId>)>,
    last: u64,
    /// The own ticket of each errand that is being carried out.
    served: BTreeMap<(PeerCore, Number), Ticket>,
    /// The newest errand of each core of a registered broker.
    newest: BTreeMap<PeerCore, Number>,
}

impl Errands {
    /// A closed link may deliver after its successor. A marker that came so late would end the producer's next transaction.
    fn is_in_order(&mut self, errand: &Errand) -> bool {
        let newest = self.newest.entry(errand.from).or_default();
        let is_newer = errand.number > *newest;
        *newest = errand.number.max(*newest);
        is_newer
    }
}

impl Shard {
    /// The partition whose leader carries a command out.
    pub(super) fn partition_of(&self, command: &Command) -> Option<TopicPartition> {
        match command.route() {
            Route::Partition(key, partition) => {
                let topic = self
                    .image
                    .resolve(key)
                    .or_else(|| self.image.source_of(key));
                let tp = TopicPartition {
                    topic: topic?.id,
                    partition,
                };
                self.image.partition(tp).map(|_| tp)
            }
            Route::Group(group) => self.partition_of_group(group),
            Route::Transaction(id) => self.partition_of_transaction(id),
            Route::Here | Route::Shard(_) | Route::Key(_) => None,
        }
    }

    /// The core that leads the partition of a command, and its epoch.
    pub(super) fn destination(&self, command: &Command) -> Option<(PeerCore, LeaderEpoch)> {
        let tp = self.partition_of(command)?;
        let state = self.image.partition(tp)?;
        let broker = state.leader?;
        let shard = self.image.core_of(broker, tp)?;
        Some((PeerCore { broker, shard }, state.leader_epoch))
    }

    fn own_core(&self) -> PeerCore {
        PeerCore {
            broker: self.config.broker.broker,
            shard: self.config.shard,
        }
    }

    /// Sends a command of the shard itself to the leader of its partition.
    pub(super) fn ask(&mut self, now: Now, purpose: Purpose, command: Command) {
        debug_assert!(
            !matches!(purpose, Purpose::Relay(_) | Purpose::Served(..)),
            "guests' commands are relayed"
        );
        let leader = self
            .image
            .is_clustered()
            .then(|| self.destination(&command))
            .flatten();
        match leader.filter(|(core, _)| core.broker != self.config.broker.broker) {
            Some(leader) => _ = self.send_errand(now, Some(purpose), leader, &command),
            // The queues between cores lose nothing, so this needs no deadline.
            None => {
                let origin = self.next_origin();
                self.errands.waiting.insert(origin.ticket, (purpose, None));
                self.outputs.push_back(Output::Ask {
                    origin,
                    command: Box::new(command),
                });
            }
        }
    }

    /// Sends a command to a core of another broker. Without a purpose its answer is dropped.
    pub(super) fn send_errand(
        &mut self,
        now: Now,
        purpose: Option<Purpose>,
        (to, leader_epoch): (PeerCore, LeaderEpoch),
        command: &Command,
    ) -> Ticket {
        let (from, ticket) = (self.own_core(), self.next_origin().ticket);
        debug_assert_ne!(to.broker, from.broker, "cores of one broker have no link");
        let epoch = self.image.broker(from.broker).map(|own| own.registered_at);
        let wait_ms = wait_of(now, command).as_nanos().div_ceil(1_000_000);
        let errand = Errand {
            from,
            number: (epoch.unwrap_or_default(), ticket.0),
            leader_epoch,
            wait_ms: u32::try_from(wait_ms).unwrap_or(u32::MAX),
        };
        if let Some(purpose) = purpose {
            self.await_reply(now, ticket, purpose, command);
        }
        self.ask_peer(now, to, ticket.0, errand.encode(command));
        ticket
    }

    pub(super) fn next_origin(&mut self) -> Origin {
        self.errands.last += 1;
        let ticket = Ticket(self.errands.last);
        debug_assert!(
            !self.errands.waiting.contains_key(&ticket),
            "a ticket is used once"
        );
        Origin {
            caller: Caller::broker(self.config.shard),
            ticket,
        }
    }

    fn await_reply(&mut self, now: Now, ticket: Ticket, purpose: Purpose, command: &Command) {
        debug_assert_ne!(
            ticket,
            Ticket(0),
            "ticket zero is for commands without a purpose"
        );
        let time = match command {
            Command::Survey(_) => SURVEY_TIME_MAX,
            command => ERRAND_TIME_MAX + wait_of(now, command),
        };
        let timer = self
            .deadlines
            .insert(now.instant.after(time), Due::Errand(ticket));
        self.errands.waiting.insert(ticket, (purpose, Some(timer)));
    }

    /// Carries a command out on this core. Its reply comes back through the shell.
    pub(super) fn run_here(&mut self, now: Now, purpose: Purpose, command: Command) -> Ticket {
        debug_assert!(
            matches!(purpose, Purpose::Relay(_) | Purpose::Served(..)),
            "the shard's own commands are routed"
        );
        let origin = self.next_origin();
        self.await_reply(now, origin.ticket, purpose, &command);
        self.handle_command(now, origin, command);
        origin.ticket
    }

    /// Whether this core leads the partition of a command in this epoch. The order of errands is kept in memory, so it is
    /// known for the present epoch only.
    pub(super) fn is_addressee(&self, now: Now, command: &Command, epoch: LeaderEpoch) -> bool {
        let log = self
            .partition_of(command)
            .and_then(|tp| self.directory.log_of(tp));
        let led = log.and_then(|log| self.directory.get(log));
        // A later refusal of an append does not tell whether its batch is in the log.
        let is_ready = |log| self.phase == Phase::Running && self.has_lease(now, log);
        led.is_some_and(|led| led.leader_epoch == epoch && is_ready(led.log))
    }

    /// Carries out the errand of another broker.
    pub(super) fn handle_peer_ask(&mut self, now: Now, asker: Asker, payload: &Bytes) {
        let decoded = Errand::decode(payload).ok();
        let Some((errand, mut command)) =
            decoded.filter(|(errand, command)| self.accepts(now, errand, command))
        else {
            return self.answer_errand(asker, &Answer::Declined);
        };
        match &mut command {
            Command::Partition(PartitionCommand::Fetch(fetch)) if errand.wait_ms > 0 => {
                let wait = Duration::from_millis(errand.wait_ms.into()).min(WAIT_MAX);
                fetch.wait_until = Some(now.instant.after(wait));
            }
            Command::Queue(QueueCommand::AwaitWork { until, .. }) => {
                let wait = Duration::from_millis(errand.wait_ms.into()).min(WAIT_MAX);
                *until = now.instant.after(wait);
            }
            Command::Partition(PartitionCommand::CancelFetch { ticket, .. })
            | Command::Queue(QueueCommand::CancelWait { ticket, .. }) => {
                if let Some(own) = self
                    .errands
                    .served
                    .get(&(errand.from, (errand.number.0, ticket.0)))
                {
                    *ticket = *own;
                    let origin = self.next_origin();
                    self.handle_command(now, origin, command);
                }
                return self.answer_errand(asker, &Answer::Unknown);
            }
            _ => {}
        }
        let ticket = self.run_here(now, Purpose::Served(asker, errand), command);
        self.errands
            .served
            .insert((errand.from, errand.number), ticket);
        debug_assert!(
            self.errands.served.len() <= SERVED_MAX,
            "served errands are bounded"
        );
    }

    fn accepts(&mut self, now: Now, errand: &Errand, command: &Command) -> bool {
        self.image.broker(errand.from.broker).is_some()
            && self.errands.is_in_order(errand)
            && self.errands.served.len() < SERVED_MAX
            && (matches!(command, Command::Survey(_))
                || self.is_addressee(now, command, errand.leader_epoch))
    }

    fn answer_errand(&mut self, asker: Asker, answer: &Answer) {
        let bytes = Some(answer.encode()).filter(|bytes| bytes.len() <= ANSWER_BYTES_MAX);
        self.answer_peer(asker, bytes.unwrap_or_else(|| Answer::Unknown.encode()));
    }

    /// Takes the answer of another broker; `None` if the link was lost.
    pub(super) fn handle_peer_answer(&mut self, now: Now, ticket: u64, answer: Option<Bytes>) {
        let answer = answer.and_then(|bytes| Answer::decode(&bytes).ok());
        self.end_errand(now, Ticket(ticket), answer.unwrap_or(Answer::Unknown));
    }

    /// Takes the reply of a core of this broker.
    pub(super) fn handle_answered(&mut self, now: Now, ticket: Ticket, reply: Reply) {
        match reply {
            Reply::Quota(QuotaReply::Kept { keeper, left }) => {
                self.quotas.learn(now.instant, keeper, &left)
            }
            Reply::Audit(AuditReply::Appended(result)) => self.handle_audited(now, result),
            reply => self.end_errand(now, ticket, Answer::Reply(reply)),
        }
    }

    pub(super) fn expire_errand(&mut self, now: Now, ticket: Ticket) {
        let timer = self
            .errands
            .waiting
            .get_mut(&ticket)
            .and_then(|(_, timer)| timer.take());
        debug_assert!(timer.is_some(), "an errand that has ended has no timer");
        self.end_errand(now, ticket, Answer::Unknown);
    }

    fn end_errand(&mut self, now: Now, ticket: Ticket, answer: Answer) {
        // It is gone if it has expired or was forgotten.
        let Some((purpose, timer)) = self.errands.waiting.remove(&ticket) else {
            return;
        };
        if let Some(timer) = timer {
            let due = self.deadlines.cancel(timer);
            debug_assert_eq!(due, Due::Errand(ticket), "the timer is this errand's");
        }
        match purpose {
            Purpose::Join(log, producer) => self.joined(now, (log, producer), &answer),
            Purpose::Marker(_, marked) => self.marked(now, &marked, answer),
            Purpose::DeadLetters(letters, topic) => self.mailed(now, (letters, topic), answer),
            Purpose::Heritage(log) => self.heritage_answered(now, log, answer),
            Purpose::Chore => self.chore_answered(now, answer),
            Purpose::Relay(origin) => self.relayed(now, origin, answer),
            Purpose::Served(asker, errand) => {
                let own = self.errands.served.remove(&(errand.from, errand.number));
                debug_assert_eq!(own, Some(ticket), "a served errand is indexed");
                self.answer_errand(asker, &answer);
            }
        }
    }

    /// Drops errands, so that their answers cannot be taken for those of a later leadership.
    pub(super) fn forget_errands(&mut self, is_over: impl Fn(&Purpose) -> bool) {
        for (_, (purpose, timer)) in self
            .errands
            .waiting
            .extract_if(.., |_, (purpose, _)| is_over(purpose))
        {
            debug_assert!(
                !matches!(purpose, Purpose::Served(..)),
                "another broker gets its answer"
            );
            if let Some(timer) = timer {
                self.deadlines.cancel(timer);
            }
        }
    }
}

/// How long a command waits for records from now on.
pub(super) fn wait_of(now: Now, command: &Command) -> Duration {
    if let Command::Queue(QueueCommand::AwaitWork { until, .. }) = command {
        return until.since(now.instant);
    }
    let Command::Partition(PartitionCommand::Fetch(fetch)) = command else {
        return Duration::ZERO;
    };
    fetch
        .wait_until
        .map_or(Duration::ZERO, |until| until.since(now.instant))
}
