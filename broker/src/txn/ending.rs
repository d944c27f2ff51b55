//! The end of a transaction: the outcome is logged, then every partition gets a marker.
//!
//! Owns: outcomes, from a producer or a timeout; the pending markers.
//! Never: requests a marker before the outcome is durable; forgets one.
//! Invariants: an outcome never changes; the next transaction begins when all partitions know of the last one.
//! Source: docs/design/kafka.md#transactions; KIP-98, KIP-890.

use api::error::{AppendError, PartitionError, TransactionError};
use api::transaction::{End, Enrolment, Identity, NamedPartition, TransactionReply};
use model::batch::Outcome;
use model::ids::{ProducerEpoch, TopicPartition};
use model::time::{Instant, Now};

use super::config::{PATIENCE, RETRY_INTERVAL};
use super::rules::Ending;
use super::state::{IsTold, Next, Phase, Stored, Then, TimerKey};
use super::{Fresh, Transactions};
use crate::coordinator::{Place, WriteId};

/// A marker to write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Marking {
    /// The partition that stores the outcome.
    pub coordinator: TopicPartition,
    /// The producer whose transaction ended.
    pub producer: Identity,
    /// Commit or abort.
    pub outcome: Outcome,
    /// Identifies the marker in its report.
    pub marked: Marked,
}

/// Which marker it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Marked {
    /// Transactional id.
    pub id: String,
    /// Where the marker goes.
    pub partition: NamedPartition,
}

impl Transactions {
    /// Ends a producer's transaction. Returns the answer if no write is needed.
    pub(super) fn end(&mut self, place: Place, end: End, fresh: Fresh) -> Option<TransactionReply> {
        let Some(transaction) = self.known.get_mut(&end.id) else {
            return Some(TransactionReply::Identity(Err(
                TransactionError::OtherProducer,
            )));
        };
        let outcome = match transaction.stored.judge_end(&end) {
            Ending::Now(outcome) => outcome,
            Ending::Before => {
                return Some(TransactionReply::Identity(Ok(transaction.stored.producer)));
            }
            Ending::Wait => return self.wait(place, super::requests::Request::End(end), fresh),
            Ending::Refused(error) => return Some(TransactionReply::Identity(Err(error))),
        };
        assert!(
            transaction.stored.outcome().is_none(),
            "an outcome never changes"
        );
        assert!(
            outcome == Outcome::Aborted || transaction.stored.phase == Phase::Ongoing,
            "only an open transaction commits"
        );
        let mut stored = decided(transaction.stored.clone(), outcome, place.now);
        stored.enrolment = end.enrolment;
        if end.enrolment == Enrolment::Implicit {
            if stored.is_used_up() {
                let Some(next) = fresh else {
                    return Some(TransactionReply::Identity(Err(
                        TransactionError::NotAvailable,
                    )));
                };
                stored.next = Some(next);
            }
            transaction.before = Some(stored.producer.epoch);
            stored.producer = fenced(stored.producer);
        }
        debug_assert!(
            end.enrolment == Enrolment::Implicit || stored.successor() == end.producer,
            "an explicit end keeps the producer's identity"
        );
        debug_assert_eq!(
            outcome == Outcome::Committed,
            end.wanted == api::transaction::Wanted::Commit,
            "the outcome is the one that the producer asked for"
        );
        let answer = TransactionReply::Identity(Ok(stored.successor()));
        transaction.write(&mut self.desk, stored, Some((place.origin, answer)));
        transaction.arm(&mut self.desk, place.now, &self.config);
        None
    }

    /// Aborts an open transaction for the broker, and fences its producer.
    pub(super) fn abort(&mut self, now: Now, id: &str) {
        let Some(transaction) = self.known.get_mut(id) else {
            return;
        };
        assert_eq!(
            transaction.stored.phase,
            Phase::Ongoing,
            "only an open transaction is fenced"
        );
        let mut stored = decided(transaction.stored.clone(), Outcome::Aborted, now);
        stored.producer = fenced(stored.producer);
        debug_assert!(
            stored.producer.epoch > transaction.stored.producer.epoch,
            "the markers fence the producer"
        );
        transaction.write(&mut self.desk, stored, None);
        transaction.arm(&mut self.desk, now, &self.config);
    }

    /// Requests the markers of a transaction whose outcome is durable.
    pub(super) fn mark(&mut self, now: Now, id: &str) {
        let Some(transaction) = self.known.get_mut(id) else {
            return;
        };
        if transaction.stored.outcome().is_none() {
            return;
        }
        let partitions = transaction.stored.partitions.iter().cloned();
        let unmarked = partitions.map(|partition| (partition, IsTold::Later));
        self.unmarked -= transaction.unmarked.len();
        transaction.unmarked = unmarked.collect();
        self.unmarked += transaction.unmarked.len();
        self.request_markers(id);
        self.complete(now, id);
    }

    /// Transactions that are decided from now on get no marker until [`Self::release_markers`].
    pub fn hold_markers(&mut self) {
        self.held.get_or_insert_default();
    }

    /// Ends a hold, if there is one.
    pub fn release_markers(&mut self, now: Now) {
        for id in self.held.take().unwrap_or_default() {
            self.mark(now, &id);
        }
    }

    /// Whether a transaction may have only some of its markers.
    #[must_use]
    pub const fn is_marking(&self) -> bool {
        self.unmarked > 0
    }

    /// Requests the markers that are not in flight.
    fn request_markers(&mut self, id: &str) {
        let Some(transaction) = self.known.get_mut(id) else {
            return;
        };
        let Some(outcome) = transaction.stored.outcome() else {
            return;
        };
        debug_assert!(
            transaction.unmarked.len() <= self.unmarked,
            "every pending marker is counted"
        );
        for (partition, is_told) in &mut transaction.unmarked {
            if std::mem::replace(is_told, IsTold::Now) == IsTold::Now {
                continue;
            }
            self.markings.push_back(Marking {
                coordinator: transaction.partition,
                producer: transaction.stored.producer,
                outcome,
                marked: Marked {
                    id: id.to_owned(),
                    partition: partition.clone(),
                },
            });
        }
    }

    /// Handles a partition's reply to a marker request.
    pub fn handle_marked(&mut self, now: Now, marked: &Marked, result: Result<(), AppendError>) {
        let Marked { id, partition } = marked;
        let Some(transaction) = self.known.get_mut(id) else {
            return;
        };
        if is_over(&result) {
            self.unmarked -= usize::from(transaction.unmarked.remove(partition).is_some());
            return self.complete(now, id);
        }
        if let Some(is_told) = transaction.unmarked.get_mut(partition) {
            *is_told = IsTold::Later;
        }
        let due = now.instant.after(RETRY_INTERVAL);
        let key = || TimerKey::Retry(id.clone());
        self.desk.timers.set(&mut transaction.retry, due, key);
    }

    /// Retries refused markers, or the refused completion record.
    pub(super) fn retry_due(&mut self, now: Now, wake_up: (Instant, TimerKey), id: &str) {
        let Some(transaction) = self.known.get_mut(id) else {
            return;
        };
        let timers = &mut self.desk.timers;
        let is_due = timers.has_passed(&mut transaction.retry, wake_up, now.instant);
        // Until `mark` has run, an empty `unmarked` does not mean that the markers are written.
        let awaits_mark =
            !transaction.is_settled() || self.held.as_ref().is_some_and(|held| held.contains(id));
        if is_due && !awaits_mark {
            self.request_markers(id);
            self.complete(now, id);
        }
    }

    /// Completes the transaction once all markers are written. Nothing waits for this record: if it
    /// is lost, the markers are resent and have no effect.
    fn complete(&mut self, now: Now, id: &str) {
        let Some(transaction) = self.known.get_mut(id) else {
            return;
        };
        let Some(outcome) = transaction.stored.outcome() else {
            return;
        };
        if !transaction.unmarked.is_empty() {
            return;
        }
        let phase = match outcome {
            Outcome::Committed => Phase::CompleteCommit,
            Outcome::Aborted => Phase::CompleteAbort,
        };
        let stored = &transaction.stored;
        let (producer, previous) = match stored.next {
            Some(_) => (stored.successor(), Some(stored.producer.id)),
            None => (stored.producer, stored.previous),
        };
        let stored = Stored {
            producer,
            previous,
            next: None,
            partitions: std::collections::BTreeSet::new(),
            ..stored.clone().become_next(phase, now.wall)
        };
        debug_assert_eq!(
            stored.producer,
            transaction.stored.successor(),
            "the producer keeps the identity that it was told"
        );
        transaction.write(&mut self.desk, stored, None);
        transaction.arm(&mut self.desk, now, &self.config);
        self.resume(now, id);
    }

    /// A transaction was open for too long, or its id was not used for too long.
    pub(super) fn clock_due(&mut self, now: Now, wake_up: (Instant, TimerKey), id: &str) {
        let Some(transaction) = self.known.get_mut(id) else {
            return;
        };
        if !transaction.is_over(&mut self.desk, now, wake_up) {
            return;
        }
        debug_assert!(
            transaction.stored.outcome().is_none(),
            "a decided transaction has no timeout"
        );
        match transaction.stored.phase {
            Phase::Ongoing => self.abort(now, id),
            Phase::Empty | Phase::CompleteCommit | Phase::CompleteAbort => {
                transaction.retire(&mut self.desk);
            }
            Phase::PrepareCommit | Phase::PrepareAbort => {}
        }
    }

    /// A write is durable.
    pub(super) fn written(&mut self, now: Now, write: WriteId, then: Then) {
        debug_assert!(
            then.next != Next::Forget || then.answers.is_empty(),
            "no request waits for a tombstone"
        );
        for (origin, reply) in then.answers {
            self.desk.reply(origin, reply.into());
        }
        let Some(transaction) = self.known.get_mut(&then.id) else {
            return;
        };
        transaction.written(write);
        match then.next {
            Next::Nothing => {}
            Next::Mark => match &mut self.held {
                Some(held) => {
                    held.insert(then.id.clone());
                }
                None => self.mark(now, &then.id),
            },
            // If the id was used meanwhile, a new record follows the tombstone.
            Next::Forget if transaction.is_settled() => {
                if let Some(transaction) = self.known.remove(&then.id) {
                    self.slots -= super::config::slots(&then.id);
                    transaction.abandon(&mut self.desk);
                }
            }
            Next::Forget => {}
        }
        self.join_together(now, &then.id);
    }

    /// A write was refused: its record is not in the log.
    pub(super) fn not_written(&mut self, now: Now, write: WriteId, then: Then) {
        let id = then.id.clone();
        then.fail(&mut self.desk, TransactionError::NotAvailable);
        let Some(transaction) = self.known.get_mut(&id) else {
            return;
        };
        transaction.not_written(write);
        transaction.arm_after(PATIENCE, &mut self.desk, now, &self.config);
        if transaction.stored.outcome().is_some() {
            // The refused record may be the completion, which no request would write again.
            let due = now.instant.after(PATIENCE);
            let key = || TimerKey::Retry(id.clone());
            self.desk.timers.set(&mut transaction.retry, due, key);
        }
        self.join_together(now, &id);
    }
}

fn decided(stored: Stored, outcome: Outcome, now: Now) -> Stored {
    let phase = match outcome {
        Outcome::Committed => Phase::PrepareCommit,
        Outcome::Aborted => Phase::PrepareAbort,
    };
    // Leftovers of the last transaction do not belong to this one.
    let is_open = stored.phase == Phase::Ongoing;
    let mut stored = stored.become_next(phase, now.wall);
    debug_assert_eq!(
        stored.outcome(),
        Some(outcome),
        "the phase records the outcome"
    );
    if !is_open {
        stored.partitions.clear();
        stored.started = Some(now.wall);
    }
    stored
}

/// The next epoch, which no client has before the transaction is over.
const fn fenced(producer: Identity) -> Identity {
    Identity {
        epoch: ProducerEpoch::new(producer.epoch.get() + 1),
        ..producer
    }
}

/// Whether a partition needs no further marker: it is written, the partition is gone, or a newer producer writes there.
const fn is_over(result: &Result<(), AppendError>) -> bool {
    matches!(
        result,
        Ok(())
            | Err(AppendError::ProducerFenced
                | AppendError::Partition(
                    PartitionError::UnknownTopicOrPartition
                        | PartitionError::UnknownTopicId
                        | PartitionError::View
                ))
    )
}
