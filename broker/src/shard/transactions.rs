//! Transactions of a shard: partitions that ask whether they may take records, markers that they write, and their coordinator.
//!
//! Owns: the shard's unanswered commands to other partitions, and the requests that wait for them.
//! Never: knows the rules of a transaction; `txn` does.
//! Invariants: the first record of a producer in a transaction enters a partition only after the
//! coordinator confirmed it, and answers and markers of one coordinator arrive in the order in
//! which it made them: no record follows the marker of its transaction.
//! Source: docs/design/kafka.md#transactions; docs/design/kafka.md#transactions; KIP-890.

use std::collections::BTreeMap;

use api::error::{AppendError, GroupError, MetadataError, PartitionError, TransactionError};
use api::metadata::TopicKey;
use api::partition::EndTransaction;
use api::transaction::{Enrolment, Identity, Join, Membership, NamedPartition, TransactionCommand};
use api::{
    AuditReply, Caller, Command, GroupCommand, Origin, PartitionCommand, PartitionReply,
    QuotaReply, Reply, Ticket, TransactionReply,
};
use model::batch::{BatchInfo, Marker, Outcome};
use model::ids::{ProducerId, TopicPartition};
use model::limits::WAITERS_PER_PARTITION_MAX;
use model::offset::Offset;
use model::time::Now;
use storage::{Admit, LogId};

use super::append::Candidate;
use super::groups::ImageTopics;
use super::{Output, Shard};
use crate::coordinator::Place;
use crate::metadata::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC, group_partition};
use crate::partition::{AppendTarget, AppendWaiter};
use crate::txn::{Asked, Marked, Marking};

/// A command that this shard sent to a partition or a coordinator.
#[derive(Debug)]
enum Errand {
    /// Whether a producer's transaction has a partition.
    Join((LogId, Identity), Enrolment),
    /// A marker.
    Marker(Marked),
}

/// The shard's unanswered commands.
#[derive(Debug, Default)]
pub(super) struct Errands {
    waiting: BTreeMap<Ticket, Errand>,
    last: u64,
    joins: BTreeMap<(LogId, Identity), Vec<Parked>>,
    parked: usize,
}

/// A request that waits until its partition is in the transaction of its producer.
#[derive(Debug)]
pub(super) enum Parked {
    /// A batch.
    Append(Origin, Box<Candidate>),
    /// Offsets of a group.
    Commit(Origin, GroupCommand),
}

/// Whether a producer may write to a partition.
enum Entrance {
    /// Now.
    Open,
    /// If its transaction has the partition.
    Asks(Identity),
}

impl Shard {
    /// Admits a transactional batch, or parks it until the coordinator confirms it.
    pub(super) fn enter(
        &mut self,
        now: Now,
        (log, membership): (LogId, Option<&Membership>),
        (origin, candidate): (Origin, Candidate),
    ) {
        debug_assert!(
            candidate.info.is_transactional,
            "other batches need no coordinator"
        );
        match self.entrance(now, log, &candidate.info) {
            Entrance::Open => self.admit(now, origin, candidate),
            Entrance::Asks(producer) => {
                let parked = Parked::Append(origin, Box::new(candidate));
                self.ask_to_join(log, (producer, membership), parked);
            }
        }
    }

    fn entrance(&self, now: Now, log: LogId, info: &BatchInfo) -> Entrance {
        let Some(producer) = info.producer else {
            return Entrance::Open;
        };
        let identity = Identity {
            id: producer.id,
            epoch: producer.epoch,
        };
        // Duplicates and stale batches are answered at once.
        let is_repeated = || matches!(self.store.admit(now, log, info), Admit::Duplicate { .. });
        if self.is_in(log, identity) || is_repeated() {
            return Entrance::Open;
        }
        Entrance::Asks(identity)
    }

    /// Whether the log knows an open transaction of this producer, or a newer epoch of it.
    fn is_in(&self, log: LogId, producer: Identity) -> bool {
        if self.errands.joins.contains_key(&(log, producer)) {
            return false;
        }
        let known = self.store.producer(log, producer.id);
        known.is_some_and(|known| {
            known.epoch > producer.epoch
                || known.epoch == producer.epoch && known.transaction.is_some()
        })
    }

    fn ask_to_join(
        &mut self,
        log: LogId,
        (producer, membership): (Identity, Option<&Membership>),
        parked: Parked,
    ) {
        debug_assert!(
            !self.is_in(log, producer),
            "a producer joins a partition once per transaction"
        );
        let is_full = self.errands.parked >= WAITERS_PER_PARTITION_MAX;
        let is_internal = self.directory.get(log).is_some_and(|one| one.is_internal);
        if is_internal && !self.store.may_begin_transaction(log) {
            // Consumers of this partition rely on the markers.
            self.store.forget_aborted(log);
        }
        let refused = match membership {
            None => Some(TransactionError::NotMember),
            Some(_) if !self.store.may_begin_transaction(log) => Some(TransactionError::TooMany),
            Some(_) if is_full => Some(TransactionError::NotAvailable),
            Some(_) => None,
        };
        let partition = self.name_of(log);
        let (Some(membership), Some(partition), None) = (membership, partition, refused) else {
            return self.refuse_parked(parked, refused.unwrap_or(TransactionError::NotAvailable));
        };
        debug_assert!(
            self.errands.joins.len() <= self.errands.parked,
            "every join has a parked request"
        );
        self.errands.parked += 1;
        debug_assert!(
            self.errands.parked <= WAITERS_PER_PARTITION_MAX,
            "parked requests are bounded"
        );
        let waiting = self.errands.joins.entry((log, producer)).or_default();
        waiting.push(parked);
        if waiting.len() > 1 {
            return;
        }
        let join = TransactionCommand::Join(Join {
            membership: membership.clone(),
            producer,
            partition,
        });
        self.ask(
            Errand::Join((log, producer), membership.enrolment),
            join.into(),
        );
    }

    fn name_of(&self, log: LogId) -> Option<NamedPartition> {
        let tp = self.directory.get(log)?.tp;
        let topic = self.image.topic(tp.topic)?;
        Some((topic.name.clone(), tp.partition))
    }

    fn ask(&mut self, errand: Errand, command: Command) {
        debug_assert_eq!(
            matches!(errand, Errand::Marker(_)),
            matches!(
                command,
                Command::Partition(PartitionCommand::EndTransaction(_))
            ),
            "an errand matches the reply to its command"
        );
        self.errands.last += 1;
        let ticket = Ticket(self.errands.last);
        debug_assert_ne!(
            ticket,
            Ticket(0),
            "ticket zero is for commands without an errand"
        );
        debug_assert!(
            !self.errands.waiting.contains_key(&ticket),
            "a ticket is used once"
        );
        self.errands.waiting.insert(ticket, errand);
        let caller = Caller::broker(self.config.shard);
        let origin = Origin { caller, ticket };
        let command = Box::new(command);
        self.outputs.push_back(Output::Ask { origin, command });
    }

    /// Handles the reply to one of the shard's own commands.
    pub(super) fn handle_answered(&mut self, now: Now, ticket: Ticket, reply: Reply) {
        if let Reply::Quota(QuotaReply::Kept { keeper, left }) = reply {
            return self.quotas.learn(now.instant, keeper, &left);
        }
        if let Reply::Audit(AuditReply::Appended(result)) = reply {
            return self.handle_audited(now, result);
        }
        match (self.errands.waiting.remove(&ticket), reply) {
            (
                Some(Errand::Join(place, enrolment)),
                Reply::Transaction(TransactionReply::Done(result)),
            ) => {
                self.joined(now, place, enrolment, result);
            }
            (
                Some(Errand::Marker(marked)),
                Reply::Partition(PartitionReply::TransactionEnded(result)),
            ) => self
                .transactions
                .guest_mut()
                .handle_marked(now, &marked, result),
            // Ignore a reply that matches no pending command.
            _ => {}
        }
    }

    fn joined(
        &mut self,
        now: Now,
        place: (LogId, Identity),
        enrolment: Enrolment,
        result: Result<(), TransactionError>,
    ) {
        let parked = self.errands.joins.remove(&place).unwrap_or_default();
        debug_assert!(
            !parked.is_empty() || self.phase == super::Phase::Stopped,
            "only a stop takes requests from their join"
        );
        self.errands.parked -= parked.len();
        debug_assert_eq!(
            self.errands.joins.is_empty(),
            self.errands.parked == 0,
            "the count mirrors the joins"
        );
        for parked in parked {
            match (result, parked) {
                (Ok(()), Parked::Append(origin, candidate)) => {
                    match self.check_first_sequence(place, enrolment, &candidate.info) {
                        Ok(()) => self.admit(now, origin, *candidate),
                        Err(error) => self.refuse_append(origin, error),
                    }
                }
                (Ok(()), Parked::Commit(origin, command)) => {
                    self.tell_group(now, origin, command);
                }
                (Err(error), parked) => self.refuse_parked(parked, error),
            }
        }
    }

    /// Each transaction of version 2 counts from zero. A batch that overtook a refused first one must not take its place.
    /// spec: KIP-890
    fn check_first_sequence(
        &self,
        (log, producer): (LogId, Identity),
        enrolment: Enrolment,
        info: &BatchInfo,
    ) -> Result<(), AppendError> {
        debug_assert!(
            info.is_transactional,
            "only transactional batches wait for a join"
        );
        debug_assert_eq!(
            info.producer.map(|writer| (writer.id, writer.epoch)),
            Some((producer.id, producer.epoch)),
            "the coordinator confirmed this batch's producer"
        );
        let sequence = info.producer.and_then(|writer| writer.base_sequence);
        let got = sequence.map_or(0, |first| first.get());
        let is_new = self.store.producer(log, producer.id).is_none();
        match enrolment == Enrolment::Implicit && is_new && got != 0 {
            true => Err(AppendError::OutOfOrder { expected: 0, got }),
            false => Ok(()),
        }
    }

    fn refuse_parked(&mut self, parked: Parked, error: TransactionError) {
        match parked {
            Parked::Append(origin, _) => self.refuse_append(origin, error.into()),
            Parked::Commit(origin, command) => {
                let refused = command.refused(GroupError::Transaction(error));
                self.reply(origin, refused);
            }
        }
    }

    /// At shutdown, redirects the requests that wait for a coordinator to another broker.
    pub(super) fn abandon_joins(&mut self) {
        debug_assert_eq!(
            self.errands.joins.values().map(Vec::len).sum::<usize>(),
            self.errands.parked,
            "the count mirrors the joins"
        );
        while let Some((_, parked)) = self.errands.joins.pop_first() {
            for parked in parked {
                self.refuse_parked(parked, TransactionError::NotAvailable);
            }
        }
        self.errands.parked = 0;
    }

    /// Offsets that a transaction commits reach their group once its partition is in the transaction.
    pub(super) fn commit_in_transaction(
        &mut self,
        now: Now,
        (origin, command): (Origin, GroupCommand),
        (membership, producer): (&Membership, Identity),
    ) {
        debug_assert!(
            matches!(&command, GroupCommand::Commit(commit) if commit.transaction.is_some()),
            "only transactional commits join a transaction"
        );
        let keeper = self.partition_of_group(command.group());
        let log = keeper.and_then(|partition| self.directory.log_of(partition));
        match log {
            Some(log) if !self.is_in(log, producer) => {
                let parked = Parked::Commit(origin, command);
                self.ask_to_join(log, (producer, Some(membership)), parked);
            }
            Some(log) if self.is_fenced(log, producer) => {
                self.refuse_parked(Parked::Commit(origin, command), TransactionError::Fenced);
            }
            Some(_) | None => self.tell_group(now, origin, command),
        }
    }

    fn is_fenced(&self, log: LogId, producer: Identity) -> bool {
        let known = self.store.producer(log, producer.id);
        known.is_some_and(|known| known.epoch > producer.epoch)
    }

    /// Writes a marker, if there is a transaction to end.
    pub(super) fn end_transaction(&mut self, now: Now, origin: Origin, end: &EndTransaction) {
        match self.place_marker(now, origin, end) {
            Ok(Some(log)) => self.handle_advanced(now, log),
            Ok(None) => self.reply(origin, PartitionReply::TransactionEnded(Ok(()))),
            Err(error) => self.reply(origin, PartitionReply::TransactionEnded(Err(error))),
        }
    }

    /// The log that has the marker now; `None` if there was nothing to end.
    fn place_marker(
        &mut self,
        now: Now,
        origin: Origin,
        end: &EndTransaction,
    ) -> Result<Option<LogId>, AppendError> {
        let log = self.locate(&end.topic, end.partition)?;
        let Identity { id, epoch } = end.producer;
        let Some(known) = self.store.producer(log, id) else {
            return Ok(None);
        };
        if known.transaction.is_none() {
            return Ok(None);
        }
        if known.epoch > epoch {
            return Err(AppendError::ProducerFenced);
        }
        let partition = self.directory.get_mut(log);
        let partition = partition.ok_or(PartitionError::NotLeader)?;
        if partition.is_mirrored {
            return Err(AppendError::Mirrored);
        }
        if !partition.waiters.has_room_for_append() {
            return Err(PartitionError::Busy.into());
        }
        let marker = Marker {
            outcome: end.outcome,
            coordinator_epoch: end.coordinator_epoch,
        };
        let batch = marker.build(id, epoch, now.wall.as_millis());
        let info = BatchInfo::parse_header(&batch)?;
        debug_assert!(
            info.is_control,
            "consumers must not see a marker as a record"
        );
        debug_assert_eq!(info.records, 1, "a marker is one record");
        let appended = self.store.append(now, log, batch, &info);
        let last_offset = appended.map_err(super::append::refused)?.last_offset;
        partition.waiters.park_append(AppendWaiter {
            last_offset,
            target: AppendTarget::Marker {
                origin,
                producer: id,
                outcome: end.outcome,
            },
        });
        debug_assert!(
            self.store
                .producer(log, id)
                .is_none_or(|known| known.transaction.is_none()),
            "a marker ends the transaction"
        );
        Ok(Some(log))
    }

    /// Acknowledges markers that are on disk. Memory durability is not enough: the coordinator
    /// would not resend them after a power loss.
    pub(super) fn answer_markers(&mut self, log: LogId, flushed: Offset) {
        while let Some(marker) = self
            .directory
            .get_mut(log)
            .and_then(|partition| partition.waiters.pop_marker(flushed))
        {
            debug_assert!(
                marker.last_offset < flushed,
                "a marker is acknowledged only on disk"
            );
            debug_assert!(
                matches!(marker.target, AppendTarget::Marker { .. }),
                "another waiter would get no answer"
            );
            if let AppendTarget::Marker {
                origin,
                producer,
                outcome,
            } = marker.target
            {
                self.marker_written(log, origin, (producer, outcome));
            }
        }
    }

    /// A marker is durable. Offsets that it commits become visible.
    fn marker_written(
        &mut self,
        log: LogId,
        origin: Origin,
        (producer, outcome): (ProducerId, Outcome),
    ) {
        let tp = self.directory.get(log).map(|partition| partition.tp);
        let topic = tp.and_then(|tp| self.image.topic(tp.topic));
        if let Some(tp) = tp
            && topic.is_some_and(|topic| topic.name == OFFSETS_TOPIC)
        {
            let groups = self.groups.guest_mut();
            groups.end_transaction(tp, producer, outcome);
        }
        self.reply(origin, PartitionReply::TransactionEnded(Ok(())));
    }

    /// A command of one transactional id.
    pub(super) fn handle_transaction_command(
        &mut self,
        now: Now,
        origin: Origin,
        command: TransactionCommand,
    ) {
        if self.transactions.guest().wants_producer_id(&command) {
            return self.want_producer_id(now, (origin, Some(command)));
        }
        let fresh = None;
        self.tell_transaction(now, origin, Asked { command, fresh });
    }

    pub(super) fn tell_transaction(&mut self, now: Now, origin: Origin, asked: Asked) {
        debug_assert!(
            asked.fresh.is_none()
                || matches!(
                    asked.command,
                    TransactionCommand::Begin(_) | TransactionCommand::End(_)
                ),
            "only a begin or an end takes a new producer id"
        );
        let Some(partition) = self.partition_of_transaction(asked.command.id()) else {
            let refused = asked.command.refused(TransactionError::NotCoordinator);
            return self.reply(origin, refused);
        };
        let place = Place {
            now,
            origin,
            partition,
        };
        let topics = ImageTopics(&self.image, &self.config.broker);
        self.transactions.handle_command(place, asked, &topics);
    }

    /// No producer id came for a command that needs one.
    pub(super) fn refuse_transaction(
        &mut self,
        origin: Origin,
        command: &TransactionCommand,
        error: &MetadataError,
    ) {
        // Clients try again after either.
        let error = match error {
            MetadataError::LimitReached(_) => TransactionError::Loading,
            _ => TransactionError::NotAvailable,
        };
        self.reply(origin, command.refused(error));
    }

    pub(super) fn partition_of_transaction(&self, id: &str) -> Option<TopicPartition> {
        let topic = self.image.topic_by_name(TRANSACTIONS_TOPIC)?;
        let count = u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX);
        (count > 0).then(|| TopicPartition {
            topic: topic.id,
            // The same rule as for groups.
            partition: group_partition(id, count),
        })
    }

    /// Asks a partition for a marker.
    pub(super) fn ask_for_marker(&mut self, marking: Marking) {
        let coordinator = self.directory.log_of(marking.coordinator);
        let coordinator = coordinator.and_then(|log| self.directory.get(log));
        let (topic, partition) = marking.marked.partition.clone();
        let command = PartitionCommand::EndTransaction(EndTransaction {
            topic: TopicKey::Name(topic),
            partition,
            producer: marking.producer,
            outcome: marking.outcome,
            coordinator_epoch: coordinator.map_or(0, |one| one.leader_epoch.to_wire()),
        });
        self.ask(Errand::Marker(marking.marked), command.into());
    }
}
