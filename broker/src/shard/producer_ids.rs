//! Producer ids: blocks from the metadata log, handed out one by one.
//!
//! Owns: the current and the next block, and the waiting clients.
//! Never: hands an id out twice; a block is used by one shard of one process only.
//! Invariants: at most one block is being asked for; waiters are bounded and have a deadline.
//! Source: KIP-98, KIP-730; docs/design/kafka.md#idempotence, docs/design/kafka.md#transactions.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use api::error::MetadataError;
use api::{Origin, ProducerReply, TransactionCommand};
use model::ids::{ProducerEpoch, ProducerId};
use model::limits;
use model::time::Now;

use super::proposals::Pending;
use super::{Due, Shard};
use crate::deadlines::TimerId;
use crate::metadata::MetadataCommand;
use crate::txn::Asked;

/// Clients that may wait for an id; each holds a connection.
const WAITERS_MAX: usize = 10_000;

/// Ids left at which the next block is asked for.
const PREFETCH_AT: u64 = limits::PRODUCER_ID_BLOCK / 4;

/// How long a client waits for an id.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// A client that waits for an id, and the command that needs it, if any.
pub(super) type Wanted = (Origin, Option<TransactionCommand>);

/// Where producer ids come from.
#[derive(Debug, Default)]
pub(super) struct ProducerIds {
    present: Range<u64>,
    next: Option<Range<u64>>,
    is_asking: bool,
    waiters: VecDeque<(Wanted, TimerId)>,
}

impl ProducerIds {
    /// Blocks below `floor` were reserved before the first mirror, and are dropped.
    fn take(&mut self, floor: u64) -> Option<ProducerId> {
        while self.present.is_empty() || self.present.start < floor {
            self.present = Range::default();
            self.present = self.next.take()?;
        }
        debug_assert!(
            self.next
                .as_ref()
                .is_none_or(|next| next.start >= self.present.end),
            "the spare block follows the present one"
        );
        self.present.next().map(ProducerId::new)
    }

    fn wants_block(&self) -> bool {
        debug_assert!(
            !self.is_asking || self.next.is_none(),
            "no block is requested while one is spare"
        );
        !self.is_asking
            && self.next.is_none()
            && self.present.end - self.present.start <= PREFETCH_AT
    }
}

impl Shard {
    /// A fresh id.
    pub(super) fn want_producer_id(&mut self, now: Now, wanted: Wanted) {
        debug_assert_eq!(
            self.phase,
            super::Phase::Running,
            "a stopping shard lets no client wait"
        );
        let origin = wanted.0;
        if let Some(id) = self.producer_ids.take(self.image.producer_id_floor()) {
            debug_assert!(
                self.producer_ids.waiters.is_empty(),
                "clients wait only while no id is left"
            );
            self.give_producer_id(now, wanted, id);
        } else if self.producer_ids.waiters.len() < WAITERS_MAX {
            let timer = self
                .deadlines
                .insert(now.instant.after(WAIT_MAX), Due::ProducerId(origin));
            self.producer_ids.waiters.push_back((wanted, timer));
        } else {
            let what = "too many clients wait for a producer id".to_owned();
            self.refuse_producer_id(wanted, &MetadataError::LimitReached(what));
        }
        self.ask_for_producer_ids(now);
        debug_assert!(
            self.producer_ids.waiters.is_empty() || self.producer_ids.is_asking,
            "clients wait only for a requested block"
        );
    }

    fn give_producer_id(&mut self, now: Now, (origin, command): Wanted, id: ProducerId) {
        debug_assert!(
            id.get() >= self.image.producer_id_floor(),
            "ids below the floor are left to mirrored producers"
        );
        match command {
            Some(command) => {
                let fresh = Some(id);
                self.tell_transaction(now, origin, Asked { command, fresh });
            }
            None => self.reply(origin, ProducerReply::Id(Ok((id, ProducerEpoch::new(0))))),
        }
    }

    fn refuse_producer_id(&mut self, (origin, command): Wanted, error: &MetadataError) {
        match command {
            Some(command) => self.refuse_transaction(origin, &command, error),
            None => self.reply(origin, ProducerReply::Id(Err(error.clone()))),
        }
    }

    /// Reserves the next block if the present one is running out.
    pub(super) fn ask_for_producer_ids(&mut self, now: Now) {
        if self.producer_ids.wants_block() {
            debug_assert!(
                !self.producer_ids.is_asking,
                "one block is requested at a time"
            );
            let command = MetadataCommand::AllocateProducerIds(self.config.broker.broker);
            self.producer_ids.is_asking = self.propose(now, command, Pending::ProducerIds);
        }
    }

    /// Serves the waiting clients from a new block.
    pub(super) fn handle_producer_ids(&mut self, now: Now, first: ProducerId) {
        debug_assert!(self.producer_ids.is_asking, "the block was requested");
        debug_assert!(
            self.producer_ids.next.is_none(),
            "no spare block is overwritten"
        );
        debug_assert!(
            first.get() >= self.producer_ids.present.end,
            "no id is issued twice"
        );
        self.producer_ids.is_asking = false;
        let block = first.get()..first.get().saturating_add(limits::PRODUCER_ID_BLOCK);
        if self.producer_ids.present.is_empty() {
            self.producer_ids.present = block;
        } else {
            self.producer_ids.next = Some(block);
        }
        while !self.producer_ids.waiters.is_empty() {
            let Some(id) = self.producer_ids.take(self.image.producer_id_floor()) else {
                break;
            };
            let Some((wanted, timer)) = self.producer_ids.waiters.pop_front() else {
                break;
            };
            let due = self.deadlines.cancel(timer);
            debug_assert_eq!(due, Due::ProducerId(wanted.0), "the timer is this client's");
            self.give_producer_id(now, wanted, id);
        }
        if !self.producer_ids.waiters.is_empty() {
            self.ask_for_producer_ids(now);
        }
    }

    /// Fails the waiting clients. The next client requests a block again.
    pub(super) fn fail_producer_ids(&mut self, error: &MetadataError) {
        self.producer_ids.is_asking = false;
        self.refuse_producer_ids(error);
    }

    pub(super) fn expire_producer_id(&mut self, origin: Origin) {
        let waiters = &mut self.producer_ids.waiters;
        let at = waiters.iter().position(|((one, _), _)| *one == origin);
        debug_assert!(at.is_some(), "an answered client has no timer");
        if let Some((wanted, _)) = at.and_then(|at| waiters.remove(at)) {
            self.refuse_producer_id(wanted, &MetadataError::TimedOut);
        }
    }

    /// Answers all waiting clients with an error.
    pub(super) fn refuse_producer_ids(&mut self, error: &MetadataError) {
        debug_assert!(
            self.producer_ids.waiters.len() <= WAITERS_MAX,
            "waiting clients are bounded"
        );
        debug_assert!(
            !self.producer_ids.is_asking,
            "clients are refused only when no block will come"
        );
        while let Some((wanted, timer)) = self.producer_ids.waiters.pop_front() {
            let due = self.deadlines.cancel(timer);
            debug_assert_eq!(due, Due::ProducerId(wanted.0), "the timer is this client's");
            self.refuse_producer_id(wanted, error);
        }
    }
}
