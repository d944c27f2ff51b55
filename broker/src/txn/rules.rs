//! Decisions on requests, by transaction state.
//!
//! Owns: the decision tables of InitProducerId, EndTxn and of partitions that join.
//! Never: changes anything.
//! Invariants: depends on nothing but its arguments.
//! Source: docs/design/kafka.md#transactions.

use api::error::TransactionError;
use api::transaction::{End, Enrolment, Identity, Wanted};
use model::batch::Outcome;
use model::ids::ProducerEpoch;

use super::state::{Phase, Stored};

/// At this epoch a producer gets a new id. The highest epoch is reserved for the marker that fences
/// it.
const EPOCH_USED_UP: u16 = i16::MAX.cast_unsigned() - 1;

/// The decision on an InitProducerId.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Start {
    /// The next generation.
    Next,
    /// The first generation of another id.
    Renewed,
    /// Keep the identity: this retries a request whose response was lost.
    Same,
    /// Abort the open transaction first.
    AbortFirst,
    /// Wait for the markers of the last transaction.
    Wait,
    /// Refuse the request.
    Refused(TransactionError),
}

/// The decision on an EndTxn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    /// End the transaction.
    Now(Outcome),
    /// It has already ended this way; the response was lost.
    Before,
    /// Wait for the markers of the last transaction.
    Wait,
    /// Refuse the request.
    Refused(TransactionError),
}

impl Stored {
    /// Whether its next epoch needs another id.
    pub(super) fn is_used_up(&self) -> bool {
        self.producer.epoch.get() >= EPOCH_USED_UP
    }

    /// Whether it has the epoch that only markers carry: its producer has to begin anew, with another id.
    fn is_fenced_for_good(&self) -> bool {
        self.next.is_none() && self.producer.epoch.get() > EPOCH_USED_UP
    }

    /// Decides an InitProducerId. `known` is the identity that the producer claims; `before` is its
    /// epoch before the last bump.
    pub(super) fn judge_start(
        &self,
        known: Option<Identity>,
        before: Option<ProducerEpoch>,
    ) -> Start {
        let is_renewed = |known: Identity| {
            let is_last = known.epoch.get() >= EPOCH_USED_UP;
            self.previous == Some(known.id) && is_last && self.producer.epoch.get() == 0
        };
        let is_own = |known: Identity| known.id == self.producer.id || is_renewed(known);
        if known.is_some_and(|known| !is_own(known)) {
            return Start::Refused(TransactionError::Fenced);
        }
        if self.outcome().is_some() {
            return Start::Wait;
        }
        let next = match self.phase {
            Phase::Ongoing => Start::AbortFirst,
            _ if self.is_used_up() => Start::Renewed,
            _ => Start::Next,
        };
        match known {
            None => next,
            Some(known) if known == self.producer => next,
            // A producer with an open transaction must have received the response.
            Some(_) if self.phase == Phase::Ongoing => Start::Refused(TransactionError::Fenced),
            Some(known) if is_renewed(known) || Some(known.epoch) == before => {
                match self.is_fenced_for_good() {
                    true => Start::Renewed,
                    false => Start::Same,
                }
            }
            Some(_) => Start::Refused(TransactionError::Fenced),
        }
    }

    /// Judges the end of a transaction.
    pub(super) fn judge_end(&self, end: &End) -> Ending {
        match end.enrolment {
            Enrolment::Explicit => self.judge_explicit_end(end),
            Enrolment::Implicit => self.judge_implicit_end(end),
        }
    }

    fn judge_explicit_end(&self, end: &End) -> Ending {
        debug_assert_eq!(
            end.enrolment,
            Enrolment::Explicit,
            "this table is for ends that keep the epoch"
        );
        if let Err(error) = self.check(end.producer) {
            return Ending::Refused(error);
        }
        match (self.phase, end.wanted) {
            (Phase::Ongoing, wanted) => Ending::Now(outcome(wanted)),
            (Phase::PrepareCommit, Wanted::Commit) | (Phase::PrepareAbort, Wanted::Abort) => {
                Ending::Wait
            }
            (Phase::CompleteCommit, Wanted::Commit) | (Phase::CompleteAbort, Wanted::Abort) => {
                Ending::Before
            }
            (Phase::Empty, _)
            | (Phase::PrepareCommit | Phase::CompleteCommit, Wanted::Abort)
            | (Phase::PrepareAbort | Phase::CompleteAbort, Wanted::Commit) => {
                Ending::Refused(TransactionError::InvalidState)
            }
        }
    }

    /// Each transaction has an epoch of its own, so that a repeated request is known by the epoch before.
    fn judge_implicit_end(&self, end: &End) -> Ending {
        debug_assert_eq!(
            end.enrolment,
            Enrolment::Implicit,
            "this table is for ends that bump the epoch"
        );
        let invalid = Ending::Refused(TransactionError::InvalidState);
        let is_renewed = self.previous == Some(end.producer.id)
            && end.producer.epoch.get() >= EPOCH_USED_UP
            && self.producer.epoch.get() == 0;
        let present = self.successor();
        let is_present = end.producer == present;
        if end.producer.id != self.producer.id && !is_renewed && !is_present {
            return Ending::Refused(TransactionError::OtherProducer);
        }
        if self.is_fenced_for_good() {
            return Ending::Refused(TransactionError::Fenced);
        }
        if self.outcome().is_some() && is_present {
            // The next transaction ends before the partitions know of this one.
            return Ending::Wait;
        }
        let is_repeated = is_renewed
            || end.producer.epoch.get().checked_add(1) == Some(self.producer.epoch.get());
        let is_expected = match self.phase {
            Phase::Empty | Phase::Ongoing => is_present,
            Phase::PrepareCommit | Phase::PrepareAbort => is_repeated,
            Phase::CompleteCommit | Phase::CompleteAbort => is_repeated || is_present,
        };
        if !is_expected {
            return Ending::Refused(TransactionError::Fenced);
        }
        match (self.phase, end.wanted) {
            (Phase::Ongoing, wanted) => Ending::Now(outcome(wanted)),
            (Phase::PrepareCommit, Wanted::Commit) | (Phase::PrepareAbort, Wanted::Abort) => {
                Ending::Wait
            }
            (Phase::CompleteCommit, Wanted::Commit) | (Phase::CompleteAbort, Wanted::Abort)
                if is_repeated =>
            {
                Ending::Before
            }
            (Phase::CompleteCommit | Phase::CompleteAbort, Wanted::Abort) if is_repeated => invalid,
            // A producer that is unsure whether a write succeeded may abort an empty transaction.
            (Phase::Empty | Phase::CompleteCommit | Phase::CompleteAbort, Wanted::Abort) => {
                Ending::Now(Outcome::Aborted)
            }
            (_, Wanted::Commit) | (Phase::PrepareCommit, Wanted::Abort) => invalid,
        }
    }

    /// Whether this producer is the one of the transactional id, once its last transaction has ended everywhere.
    ///
    /// # Errors
    /// The reason for the refusal.
    pub(super) fn check(&self, producer: Identity) -> Result<(), TransactionError> {
        let present = self.successor();
        if producer.id != present.id {
            Err(TransactionError::OtherProducer)
        } else if producer.epoch != present.epoch || self.is_fenced_for_good() {
            Err(TransactionError::Fenced)
        } else {
            Ok(())
        }
    }
}

const fn outcome(wanted: Wanted) -> Outcome {
    match wanted {
        Wanted::Commit => Outcome::Committed,
        Wanted::Abort => Outcome::Aborted,
    }
}
