//! From a request to a change of state.
//!
//! Owns: [`Request`]; producer initialization, added partitions, and requests that wait for a
//! transaction to end.
//! Never: ends a transaction; `ending` does.
//! Invariants: every request is answered once: now, when its record is durable, or when the transaction before it has ended.
//! Source: docs/design/kafka.md#transactions.

use api::Origin;
use api::error::TransactionError;
use api::metadata::TopicKey;
use api::transaction::{
    Add, Begin, End, Enrolment, Identity, Join, NamedPartition, TransactionCommand,
    TransactionReply,
};
use model::ids::ProducerEpoch;
use model::time::{Now, Timestamp};

use super::config::{EVICTION_SHARE, PATIENCE, WAITING_MAX, slots};
use super::rules::Start;
use super::state::{Phase, Stored, Then, TimerKey, Transaction};
use super::{Fresh, Transactions};
use crate::coordinator::wire::TEXT_BYTES_MAX;
use crate::coordinator::{Desk, Place, Topics};

/// A command, and a new producer id if it may need one.
#[derive(Debug)]
pub struct Asked {
    /// The command.
    pub command: TransactionCommand,
    /// See [`Transactions::wants_producer_id`].
    pub fresh: Fresh,
}

/// A command whose topics exist.
#[derive(Clone, Debug)]
pub(super) enum Request {
    Begin(Begin),
    /// Partitions get in.
    Add(Add, Enrolment),
    /// Verifies that a partition is in the transaction.
    Verify(Join),
    End(End),
    Describe(String),
}

/// A partition that the next record adds. The shards bound how many there are.
#[derive(Debug)]
pub(super) struct Joining {
    pub(super) origin: Origin,
    add: Add,
}

/// A request that waits for the end of the transaction before it.
#[derive(Debug)]
pub(super) struct Waiting {
    origin: Origin,
    request: Request,
    fresh: Fresh,
}

impl Waiting {
    pub(super) fn fail(self, desk: &mut Desk<Then, TimerKey>, error: TransactionError) {
        desk.reply(self.origin, self.request.refused(error).into());
    }
}

impl Request {
    /// Looks the topics of a command up.
    ///
    /// # Errors
    /// The reply for a partition that does not exist.
    pub(super) fn of(
        command: TransactionCommand,
        topics: &dyn Topics,
    ) -> Result<Self, TransactionReply> {
        let refused = |error| TransactionReply::Done(Err(error));
        match command {
            TransactionCommand::Begin(begin) => Ok(Self::Begin(begin)),
            TransactionCommand::Add(add) => {
                let is_missing = |(topic, partition): &&NamedPartition| {
                    let found = topics.resolve(&TopicKey::Name(topic.clone()));
                    found.is_none_or(|(_, _, count)| partition.get() >= count)
                };
                let missing = add.partitions.iter().filter(is_missing);
                let missing: Vec<_> = missing.cloned().collect();
                match missing.is_empty() {
                    true => Ok(Self::Add(add, Enrolment::Explicit)),
                    false => Err(TransactionReply::Missing(missing)),
                }
            }
            TransactionCommand::AddGroup {
                id,
                producer,
                group,
            } => match topics.keeper_of(&group) {
                Some(keeper) => {
                    let partitions = vec![keeper];
                    let add = Add {
                        id,
                        producer,
                        partitions,
                    };
                    Ok(Self::Add(add, Enrolment::Explicit))
                }
                None => Err(refused(TransactionError::NotAvailable)),
            },
            TransactionCommand::Join(join) => Ok(match join.membership.enrolment {
                Enrolment::Explicit => Self::Verify(join),
                Enrolment::Implicit => {
                    let add = Add {
                        id: join.membership.id,
                        producer: join.producer,
                        partitions: vec![join.partition],
                    };
                    Self::Add(add, Enrolment::Implicit)
                }
            }),
            TransactionCommand::End(end) => Ok(Self::End(end)),
            TransactionCommand::Describe { id } => Ok(Self::Describe(id)),
        }
    }

    fn id(&self) -> &str {
        match self {
            Self::Begin(begin) => &begin.id,
            Self::Add(add, _) => &add.id,
            Self::Verify(join) => &join.membership.id,
            Self::End(end) => &end.id,
            Self::Describe(id) => id,
        }
    }

    const fn refused(&self, error: TransactionError) -> TransactionReply {
        match self {
            Self::Begin(_) | Self::End(_) => TransactionReply::Identity(Err(error)),
            Self::Add(..) | Self::Verify(_) => TransactionReply::Done(Err(error)),
            Self::Describe(_) => TransactionReply::Described(Err(error)),
        }
    }
}

impl Transactions {
    pub(super) fn carry_out(&mut self, place: Place, request: Request, fresh: Fresh) {
        let refused = match request {
            _ if request.id().is_empty() => Some(request.refused(TransactionError::InvalidId)),
            Request::Begin(begin) => self.begin(place, begin, fresh),
            Request::End(end) => self.end(place, end, fresh),
            Request::Add(add, enrolment) => self.add(place, add, enrolment),
            Request::Verify(join) => self.verify(place, join),
            Request::Describe(id) => {
                let found = self.known.get(&id).map(|one| one.stored.view(&id));
                let found = found.ok_or(TransactionError::UnknownId);
                Some(TransactionReply::Described(found))
            }
        };
        if let Some(reply) = refused {
            self.desk.reply(place.origin, reply.into());
        }
        debug_assert!(
            self.known.len() <= self.slots,
            "every known id takes a slot"
        );
    }

    /// Initializes a producer. Returns the answer if no write is needed.
    fn begin(&mut self, place: Place, begin: Begin, fresh: Fresh) -> Option<TransactionReply> {
        let refused = |error| Some(TransactionReply::Identity(Err(error)));
        let timeout_ms = u32::try_from(begin.timeout_ms).unwrap_or(0);
        if timeout_ms == 0 || timeout_ms > self.config.timeout_max_ms {
            return refused(TransactionError::InvalidTimeout);
        }
        if begin.id.len() > TEXT_BYTES_MAX {
            return refused(TransactionError::InvalidId);
        }
        let now = place.now.wall;
        let first = fresh.map(|id| Identity {
            id,
            epoch: ProducerEpoch::new(0),
        });
        let Some(transaction) = self.known.get_mut(&begin.id) else {
            let needed = slots(&begin.id);
            if !self.make_room(needed) {
                return refused(TransactionError::TooMany);
            }
            let Some(producer) = first else {
                return refused(TransactionError::NotAvailable);
            };
            self.slots += needed;
            self.freed = self.freed.saturating_sub(needed);
            let stored = Stored::new(producer, timeout_ms, now);
            let transaction = Transaction::new(begin.id.clone(), place.partition, stored.clone());
            let transaction = self.known.entry(begin.id).or_insert(transaction);
            let answer = TransactionReply::Identity(Ok(producer));
            transaction.write(&mut self.desk, stored, Some((place.origin, answer)));
            transaction.arm(&mut self.desk, place.now, &self.config);
            return None;
        };
        let (present, before) = (transaction.stored.producer, transaction.before);
        let producer = match transaction.stored.judge_start(begin.known, before) {
            Start::Refused(error) => return refused(error),
            Start::Same => present,
            Start::Next => Identity {
                epoch: ProducerEpoch::new(present.epoch.get() + 1),
                ..present
            },
            Start::Renewed => match first {
                Some(first) => first,
                None => return refused(TransactionError::NotAvailable),
            },
            Start::Wait => return self.wait(place, Request::Begin(begin), fresh),
            Start::AbortFirst => {
                self.abort(place.now, &begin.id);
                if let Some(transaction) = self.known.get_mut(&begin.id) {
                    // The producer continues with the markers' epoch, even if it must retry.
                    transaction.before = begin.known.map(|_| present.epoch);
                }
                return self.wait(place, Request::Begin(begin), fresh);
            }
        };
        if producer != present {
            transaction.before = begin.known.map(|_| present.epoch);
        }
        let mut stored = Stored {
            producer,
            timeout_ms,
            partitions: std::collections::BTreeSet::new(),
            started: None,
            ..transaction.stored.clone().become_next(Phase::Empty, now)
        };
        if producer.id != present.id {
            stored.previous = Some(present.id);
        }
        let answer = TransactionReply::Identity(Ok(producer));
        transaction.write(&mut self.desk, stored, Some((place.origin, answer)));
        transaction.arm(&mut self.desk, place.now, &self.config);
        None
    }

    /// Partitions get into a transaction.
    fn add(&mut self, place: Place, add: Add, enrolment: Enrolment) -> Option<TransactionReply> {
        let refused = |error| Some(TransactionReply::Done(Err(error)));
        let Some(transaction) = self.known.get_mut(&add.id) else {
            return refused(TransactionError::OtherProducer);
        };
        if let Err(error) = transaction.stored.check(add.producer) {
            return refused(error);
        }
        if transaction.stored.outcome().is_some() {
            return self.wait(place, Request::Add(add, enrolment), None);
        }
        let is_ongoing = transaction.stored.phase == Phase::Ongoing;
        let partitions = &transaction.stored.partitions;
        let are_in = add.partitions.iter().all(|one| partitions.contains(one));
        if is_ongoing && are_in && transaction.is_settled() {
            return Some(TransactionReply::Done(Ok(())));
        }
        let is_first = !is_ongoing || are_in;
        if enrolment == Enrolment::Implicit && !is_first && !transaction.is_settled() {
            debug_assert_eq!(
                add.partitions.len(),
                1,
                "partitions join implicitly one by one"
            );
            transaction.joining.push(Joining {
                origin: place.origin,
                add,
            });
            return None;
        }
        let now = place.now.wall;
        let mut stored = transaction.stored.clone().become_next(Phase::Ongoing, now);
        if !is_ongoing {
            stored.partitions.clear();
            stored.started = Some(now);
        }
        debug_assert!(
            transaction.unmarked.is_empty(),
            "the previous transaction has all its markers"
        );
        debug_assert_eq!(
            stored.successor(),
            add.producer,
            "only the present producer adds partitions"
        );
        stored.enrolment = enrolment;
        stored.partitions.extend(add.partitions);
        let answer = TransactionReply::Done(Ok(()));
        transaction.write(&mut self.desk, stored, Some((place.origin, answer)));
        transaction.arm(&mut self.desk, place.now, &self.config);
        None
    }

    /// Adds, in one record, the partitions that arrived while a write was in flight. Every record
    /// lists all partitions, and one request may write to thousands.
    pub(super) fn join_together(&mut self, now: Now, id: &str) {
        let Some(transaction) = self.known.get_mut(id) else {
            return;
        };
        if transaction.joining.is_empty() || !transaction.is_settled() {
            return;
        }
        let joining = std::mem::take(&mut transaction.joining);
        let present = &transaction.stored;
        let is_member = |one: &Joining| {
            present.phase == Phase::Ongoing && present.check(one.add.producer).is_ok()
        };
        let (members, others): (Vec<_>, Vec<_>) = joining.into_iter().partition(is_member);
        if !members.is_empty() {
            let mut stored = present.clone().become_next(Phase::Ongoing, now.wall);
            let mut answers = Vec::with_capacity(members.len());
            for Joining { origin, add } in members {
                stored.partitions.extend(add.partitions);
                answers.push((origin, TransactionReply::Done(Ok(()))));
            }
            transaction.write(&mut self.desk, stored, answers);
        }
        let partition = transaction.partition;
        for Joining { origin, add } in others {
            let place = Place {
                now,
                origin,
                partition,
            };
            self.carry_out(place, Request::Add(add, Enrolment::Implicit), None);
        }
    }

    /// Evicts the least recently used ids; false if all are in use. Some clients have a new id for
    /// every transaction.
    fn make_room(&mut self, needed: usize) -> bool {
        debug_assert!(needed > 0, "every id takes a slot");
        // Ids that come while tombstones are written share one eviction.
        if self.slots + needed <= self.config.ids_max || needed <= self.freed {
            return true;
        }

        self.freed = 0;
        let idle = self.known.values().filter(|one| one.is_idle());
        let mut ages: Vec<Timestamp> = idle.map(|one| one.stored.updated).collect();
        let count = ages.len().div_ceil(EVICTION_SHARE).max(needed);
        let Some(last) = count.min(ages.len()).checked_sub(1) else {
            return false;
        };
        let limit = *ages.select_nth_unstable(last).1;
        let old = |one: &&mut Transaction| one.is_idle() && one.stored.updated <= limit;
        for transaction in self.known.values_mut().filter(old).take(last + 1) {
            self.freed += slots(&transaction.id);
            transaction.retire(&mut self.desk);
            debug_assert!(!transaction.is_idle(), "an id is evicted once");
        }
        debug_assert!(self.freed > last, "every chosen id was evicted");
        debug_assert!(self.freed <= self.slots, "only taken slots are freed");
        if self.slots > 2 * self.config.ids_max {
            // The log has refused earlier tombstones, so these count only when they are written.
            self.freed = 0;
        }
        needed <= self.freed
    }

    /// A partition asks whether it is in a transaction. Without this a record that comes late,
    /// after the marker, would open a transaction that never ends.
    fn verify(&mut self, place: Place, join: Join) -> Option<TransactionReply> {
        let refused = |error| Some(TransactionReply::Done(Err(error)));
        let Some(transaction) = self.known.get_mut(&join.membership.id) else {
            return refused(TransactionError::OtherProducer);
        };
        if let Err(error) = transaction.stored.check(join.producer) {
            return refused(error);
        }
        if transaction.stored.outcome().is_some() {
            return self.wait(place, Request::Verify(join), None);
        }
        let is_in = |stored: &Stored| {
            stored.phase == Phase::Ongoing && stored.partitions.contains(&join.partition)
        };
        if !is_in(&transaction.stored) {
            return refused(TransactionError::NotMember);
        }
        if transaction.fallbacks().all(is_in) {
            return Some(TransactionReply::Done(Ok(())));
        }
        // A crash could still make the coordinator forget this partition, which then would never get its marker.
        let add = Add {
            id: join.membership.id,
            producer: join.producer,
            partitions: vec![join.partition],
        };
        self.add(place, add, join.membership.enrolment)
    }

    /// Parks a request until all markers of the last transaction are written.
    pub(super) fn wait(
        &mut self,
        place: Place,
        request: Request,
        fresh: Fresh,
    ) -> Option<TransactionReply> {
        debug_assert!(
            !matches!(request, Request::Describe(_)),
            "a description never waits"
        );
        let refused = request.refused(TransactionError::Ending);
        let id = request.id().to_owned();
        debug_assert!(
            self.known.contains_key(&id),
            "a request for an unknown id would get no answer"
        );
        let transaction = self.known.get_mut(&id)?;
        debug_assert!(
            transaction.stored.outcome().is_some(),
            "requests wait only for markers"
        );
        if transaction.waiting.len() >= WAITING_MAX {
            return Some(refused);
        }
        if transaction.waiting.is_empty() {
            let due = place.now.instant.after(PATIENCE);
            let key = || TimerKey::Patience(id);
            self.desk.timers.set(&mut transaction.patience, due, key);
        }
        debug_assert!(
            transaction.patience.is_set(),
            "a waiting request has a deadline"
        );
        transaction.waiting.push_back(Waiting {
            origin: place.origin,
            request,
            fresh,
        });
        None
    }

    /// Goes on with the requests that waited for the end of a transaction.
    pub(super) fn resume(&mut self, now: Now, id: &str) {
        let Some(transaction) = self.known.get_mut(id) else {
            return;
        };
        debug_assert!(
            transaction.stored.outcome().is_none(),
            "requests resume after the markers"
        );
        debug_assert!(
            transaction.unmarked.is_empty(),
            "no marker is pending when requests resume"
        );
        debug_assert!(
            transaction.waiting.len() <= WAITING_MAX,
            "waiting requests are bounded"
        );
        transaction.patience.clear();
        let partition = transaction.partition;
        for waiting in std::mem::take(&mut transaction.waiting) {
            debug_assert_eq!(waiting.request.id(), id, "a request waits at its own id");
            let place = Place {
                now,
                origin: waiting.origin,
                partition,
            };
            self.carry_out(place, waiting.request, waiting.fresh);
        }
    }

    /// Tells requests that have waited too long to retry.
    pub(super) fn patience_due(
        &mut self,
        now: Now,
        wake_up: (model::time::Instant, TimerKey),
        id: &str,
    ) {
        let Some(transaction) = self.known.get_mut(id) else {
            return;
        };
        let timers = &mut self.desk.timers;
        if !timers.has_passed(&mut transaction.patience, wake_up, now.instant) {
            return;
        }
        debug_assert!(
            !transaction.waiting.is_empty(),
            "the deadline is set only while requests wait"
        );
        for waiting in std::mem::take(&mut transaction.waiting) {
            waiting.fail(&mut self.desk, TransactionError::Ending);
        }
    }
}
