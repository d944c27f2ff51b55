//! State of one transactional id.
//!
//! Owns: [`Stored`], the persistent state; [`Transaction`], which adds the in-memory state, writes
//! and deadlines.
//! Never: decides what a request means; `rules` does.
//! Invariants: `stored` equals the log's state once all writes are durable; a refused write is
//! rolled back.
//! Source: docs/design/kafka.md#transactions.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use api::Origin;
use api::error::TransactionError;
use api::transaction::{
    Enrolment, Identity, NamedPartition, TransactionListing, TransactionReply, TransactionState,
    TransactionView,
};
use model::batch::Outcome;
use model::ids::{ProducerEpoch, ProducerId, TopicPartition};
use model::time::{Instant, Now, Timestamp};

use super::config::TransactionConfig;
use super::records;
use super::requests::{Joining, Waiting};
use crate::coordinator::{Deadline, Desk, WriteId};

model::transitions! {
    /// Life of a transactional id.  spec: docs/design/kafka.md#transactions
    pub enum Phase {
        /// Its producer began, and wrote nothing yet.
        Empty => [Empty, Ongoing, PrepareAbort],
        /// A transaction is open.
        Ongoing => [Ongoing, PrepareCommit, PrepareAbort],
        /// It is committed; markers are being written.
        PrepareCommit => [CompleteCommit],
        /// It is aborted; markers are being written.
        PrepareAbort => [CompleteAbort],
        /// Every partition knows that it was committed.
        CompleteCommit => [Empty, Ongoing, PrepareAbort],
        /// Every partition knows that it was aborted.
        CompleteAbort => [Empty, Ongoing, PrepareAbort],
    }
}

impl Phase {
    /// Its encoding in a record.
    pub(super) const fn to_wire(self) -> i8 {
        match self {
            Self::Empty => 0,
            Self::Ongoing => 1,
            Self::PrepareCommit => 2,
            Self::PrepareAbort => 3,
            Self::CompleteCommit => 4,
            Self::CompleteAbort => 5,
        }
    }

    pub(super) fn from_wire(status: i8) -> Option<Self> {
        let mut phases = Self::TABLE.iter().map(|(phase, _)| *phase);
        phases.find(|phase| phase.to_wire() == status)
    }

    const fn view(self) -> TransactionState {
        match self {
            Self::Empty => TransactionState::Empty,
            Self::Ongoing => TransactionState::Ongoing,
            Self::PrepareCommit => TransactionState::PrepareCommit,
            Self::PrepareAbort => TransactionState::PrepareAbort,
            Self::CompleteCommit => TransactionState::CompleteCommit,
            Self::CompleteAbort => TransactionState::CompleteAbort,
        }
    }
}

/// The persistent state of a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Stored {
    /// Its producer. Once a transaction is decided, the epoch that its markers carry.
    pub producer: Identity,
    /// The id before this one, whose epochs were used up.
    pub previous: Option<ProducerId>,
    /// The id after the markers, if the epochs of this one are used up.
    pub next: Option<ProducerId>,
    /// How long a transaction may be open, ms.
    pub timeout_ms: u32,
    /// Phase.
    pub phase: Phase,
    /// Partitions of the present transaction.
    pub partitions: BTreeSet<NamedPartition>,
    /// When anything changed last.
    pub updated: Timestamp,
    /// When the present or last transaction began.
    pub started: Option<Timestamp>,
    /// How partitions get into the present transaction.
    pub enrolment: Enrolment,
}

impl Stored {
    /// The state of a newly initialized producer.
    pub(super) const fn new(producer: Identity, timeout_ms: u32, now: Timestamp) -> Self {
        Self {
            producer,
            previous: None,
            next: None,
            timeout_ms,
            phase: Phase::Empty,
            partitions: BTreeSet::new(),
            updated: now,
            started: None,
            enrolment: Enrolment::Explicit,
        }
    }

    /// The same in another phase.
    pub(super) fn become_next(mut self, phase: Phase, now: Timestamp) -> Self {
        self.phase.become_next(phase);
        self.updated = now;
        self
    }

    /// The outcome of a transaction whose markers are still pending.
    pub(super) const fn outcome(&self) -> Option<Outcome> {
        match self.phase {
            Phase::PrepareCommit => Some(Outcome::Committed),
            Phase::PrepareAbort => Some(Outcome::Aborted),
            Phase::Empty | Phase::Ongoing | Phase::CompleteCommit | Phase::CompleteAbort => None,
        }
    }

    /// The producer's identity after the markers.
    pub(super) fn successor(&self) -> Identity {
        let epoch = ProducerEpoch::new(0);
        self.next.map_or(self.producer, |id| Identity { id, epoch })
    }

    /// The entry for ListTransactions.
    pub(super) fn listing(&self, id: &str) -> TransactionListing {
        TransactionListing {
            id: id.to_owned(),
            producer: self.producer,
            state: self.phase.view(),
            started: self.started,
        }
    }

    /// The view for DescribeTransactions.
    pub(super) fn view(&self, id: &str) -> TransactionView {
        TransactionView {
            listing: self.listing(id),
            timeout_ms: self.timeout_ms,
            partitions: self.partitions.iter().cloned().collect(),
        }
    }
}

/// The key of a timer, by transactional id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TimerKey {
    /// The transaction is open for too long, or the id was not used for too long.
    Clock(String),
    /// A parked request has timed out.
    Patience(String),
    /// Markers were refused.
    Retry(String),
}

/// The continuation of a write.
#[derive(Debug)]
pub struct Then {
    /// Transactional id.
    pub(super) id: String,
    /// The waiting requests, with their answers if the write is durable.
    pub(super) answers: Vec<(Origin, TransactionReply)>,
    /// The next action.
    pub(super) next: Next,
}

/// The action after a write, besides answering.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// Nothing.
    Nothing,
    /// The partitions learn of the outcome.
    Mark,
    /// It is forgotten.
    Forget,
}

impl Then {
    /// Answers the requests that wait for a refused write.
    pub(super) fn fail(self, desk: &mut Desk<Self, TimerKey>, error: TransactionError) {
        for (origin, reply) in self.answers {
            desk.reply(origin, reply.failed(error).into());
        }
    }
}

/// One transactional id.
#[derive(Debug)]
pub(super) struct Transaction {
    pub(super) id: String,
    /// Its partition of the transactions topic.
    pub(super) partition: TopicPartition,
    /// The log's state once all writes are durable.
    pub(super) stored: Stored,
    /// The epoch before the last bump that its producer asked for.
    pub(super) before: Option<ProducerEpoch>,
    /// Writes in flight, each with the state before it.
    writes: VecDeque<(WriteId, Stored)>,
    /// Partitions without a marker yet, and whether theirs is in flight.
    pub(super) unmarked: BTreeMap<NamedPartition, IsTold>,
    /// Partitions that the next record adds.
    pub(super) joining: Vec<Joining>,
    /// Requests that wait until all partitions know how the transaction ended.
    pub(super) waiting: VecDeque<Waiting>,
    clock: Deadline,
    pub(super) patience: Deadline,
    pub(super) retry: Deadline,
}

/// The state of a partition's marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum IsTold {
    /// Its marker was asked for.
    Now,
    /// It refused, and is asked again.
    Later,
}

impl Transaction {
    pub(super) fn new(id: String, partition: TopicPartition, stored: Stored) -> Self {
        debug_assert!(
            id.len() <= crate::coordinator::wire::TEXT_BYTES_MAX,
            "an id fits the key of its record"
        );
        Self {
            id,
            partition,
            stored,
            before: None,
            writes: VecDeque::new(),
            unmarked: BTreeMap::new(),
            joining: Vec::new(),
            waiting: VecDeque::new(),
            clock: Deadline::default(),
            patience: Deadline::default(),
            retry: Deadline::default(),
        }
    }

    /// Whether the whole state is durable.
    pub(super) fn is_settled(&self) -> bool {
        self.writes.is_empty()
    }

    /// The earlier states that a crash or a refused write could bring back.
    pub(super) fn fallbacks(&self) -> impl Iterator<Item = &Stored> {
        self.writes.iter().map(|(_, before)| before)
    }

    /// Whether it is unused.
    pub(super) fn is_idle(&self) -> bool {
        let is_over = match self.stored.phase {
            Phase::Empty | Phase::CompleteCommit | Phase::CompleteAbort => true,
            Phase::Ongoing | Phase::PrepareCommit | Phase::PrepareAbort => false,
        };
        is_over && self.is_settled() && self.waiting.is_empty()
    }

    /// Changes the state and writes it to the log.
    pub(super) fn write(
        &mut self,
        desk: &mut Desk<Then, TimerKey>,
        stored: Stored,
        answers: impl IntoIterator<Item = (Origin, TransactionReply)>,
    ) {
        debug_assert!(
            self.stored.outcome().is_none() || stored.outcome().is_none(),
            "an outcome is written once"
        );
        debug_assert!(
            stored.producer.id == self.stored.producer.id
                || stored.previous == Some(self.stored.producer.id),
            "a replaced producer id is remembered"
        );
        debug_assert!(
            stored.producer.id == self.stored.producer.id || stored.producer.epoch.get() == 0,
            "a new producer id starts at epoch zero"
        );
        debug_assert!(
            stored.phase != Phase::Ongoing || stored.producer == self.stored.producer,
            "adding partitions keeps the producer"
        );
        debug_assert!(
            stored.phase == Phase::Ongoing
                || stored.outcome().is_some()
                || stored.partitions.is_empty(),
            "only an unfinished transaction has partitions"
        );
        debug_assert!(
            self.stored.phase != Phase::Ongoing
                || stored.partitions.is_superset(&self.stored.partitions),
            "no partition leaves an open transaction"
        );
        debug_assert!(
            self.stored.phase != Phase::Ongoing || stored.started == self.stored.started,
            "an open transaction keeps its start time"
        );
        let next = match stored.outcome() {
            Some(_) => Next::Mark,
            None => Next::Nothing,
        };
        let record = records::record(&self.id, &stored);
        let then = Then {
            id: self.id.clone(),
            answers: answers.into_iter().collect(),
            next,
        };
        let write = desk.append(self.partition, vec![record], then);
        let before = std::mem::replace(&mut self.stored, stored);
        debug_assert!(
            self.writes.back().is_none_or(|(last, _)| *last < write),
            "writes are queued in order"
        );
        self.writes.push_back((write, before));
    }

    /// Writes its tombstone.
    pub(super) fn retire(&mut self, desk: &mut Desk<Then, TimerKey>) {
        assert_ne!(
            self.stored.phase,
            Phase::Ongoing,
            "an open transaction never expires"
        );
        assert!(
            self.stored.outcome().is_none(),
            "an outcome is kept until its markers are written"
        );
        let then = Then {
            id: self.id.clone(),
            answers: Vec::new(),
            next: Next::Forget,
        };
        let write = desk.append(self.partition, vec![records::tombstone(&self.id)], then);
        debug_assert!(
            self.writes.back().is_none_or(|(last, _)| *last < write),
            "writes are queued in order"
        );
        self.writes.push_back((write, self.stored.clone()));
    }

    /// A write is durable, and so are all before it.
    pub(super) fn written(&mut self, write: WriteId) {
        while self.writes.pop_front_if(|(one, _)| *one <= write).is_some() {}
    }

    /// Rolls back a refused write, unless a later write includes its change.
    pub(super) fn not_written(&mut self, write: WriteId) {
        debug_assert!(
            self.writes.iter().is_sorted_by_key(|(one, _)| *one),
            "a rollback relies on the order of writes"
        );
        let Some(at) = self.writes.iter().position(|(one, _)| *one == write) else {
            return;
        };
        let Some((_, before)) = self.writes.remove(at) else {
            return;
        };
        match self.writes.get_mut(at) {
            Some((_, later)) => *later = before,
            None => self.stored = before,
        }
    }

    /// Arms the transaction timeout or the id's expiry.
    pub(super) fn arm(
        &mut self,
        desk: &mut Desk<Then, TimerKey>,
        now: Now,
        config: &TransactionConfig,
    ) {
        self.arm_after(Duration::ZERO, desk, now, config);
    }

    /// Like [`Self::arm`], with a minimum delay.
    pub(super) fn arm_after(
        &mut self,
        least: Duration,
        desk: &mut Desk<Then, TimerKey>,
        now: Now,
        config: &TransactionConfig,
    ) {
        let timeout = Duration::from_millis(self.stored.timeout_ms.into());
        let (since, age) = match (self.stored.phase, self.stored.started) {
            (Phase::Ongoing, Some(started)) => (started, timeout),
            (Phase::PrepareCommit | Phase::PrepareAbort, _) => return self.clock.clear(),
            _ => (self.stored.updated, config.expiration),
        };
        let passed = now.wall.as_millis().saturating_sub(since.as_millis());
        let passed = Duration::from_millis(u64::try_from(passed).unwrap_or(0));
        let due = now.instant.after(age.saturating_sub(passed).max(least));
        let id = &self.id;
        desk.timers
            .set(&mut self.clock, due, || TimerKey::Clock(id.clone()));
    }

    /// Whether the wake-up means that its time is over.
    pub(super) fn is_over(
        &mut self,
        desk: &mut Desk<Then, TimerKey>,
        now: Now,
        wake_up: (Instant, TimerKey),
    ) -> bool {
        desk.timers
            .has_passed(&mut self.clock, wake_up, now.instant)
    }

    /// Answers its waiters and removes its timers before it is dropped.
    pub(super) fn abandon(mut self, desk: &mut Desk<Then, TimerKey>) {
        let id = || self.id.clone();
        desk.timers.disarm(&mut self.clock, TimerKey::Clock(id()));
        desk.timers
            .disarm(&mut self.patience, TimerKey::Patience(id()));
        desk.timers.disarm(&mut self.retry, TimerKey::Retry(id()));
        for joining in self.joining {
            let refused = TransactionReply::Done(Err(TransactionError::NotCoordinator));
            desk.reply(joining.origin, refused.into());
        }
        for waiting in self.waiting {
            waiting.fail(desk, TransactionError::NotCoordinator);
        }
    }
}
