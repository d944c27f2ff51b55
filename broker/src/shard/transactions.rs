//! Transactions of a shard: partitions that ask whether they may take records, markers that they write, and their coordinator.
//!
//! Owns: the requests that wait for a coordinator's confirmation; the rules for writing a marker.
//! Never: knows the rules of a transaction; `txn` does.
//! Invariants: the first record of a producer in a transaction enters a partition only after the
//! coordinator confirmed it, and a confirmation that may be older than a marker does not count: no record follows the marker
//! of its transaction.
//! Source: docs/design/kafka.md#transactions; docs/design/failover.md#transactions; KIP-890.

use std::collections::{BTreeMap, BTreeSet};

use api::error::{AppendError, GroupError, MetadataError, PartitionError, TransactionError};
use api::metadata::TopicKey;
use api::partition::EndTransaction;
use api::transaction::{Enrolment, Identity, Join, Membership, NamedPartition, TransactionCommand};
use api::{GroupCommand, Origin, PartitionCommand, PartitionReply, Reply, TransactionReply};
use model::batch::{BatchInfo, Marker, Outcome};
use model::ids::{ProducerEpoch, ProducerId, TopicPartition};
use model::limits::WAITERS_PER_PARTITION_MAX;
use model::offset::{LeaderEpoch, Offset};
use model::time::Now;
use storage::{Admit, LogId};

use super::Shard;
use super::append::Candidate;
use super::errands::Purpose;
use super::groups::ImageTopics;
use crate::coordinator::Place;
use crate::errand::Answer;
use crate::metadata::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC, group_partition};
use crate::partition::{AppendTarget, AppendWaiter};
use crate::txn::{Asked, Marked, Marking};

/// The producers that wait to enter a partition.
#[derive(Debug, Default)]
pub(super) struct Joins {
    open: BTreeMap<(LogId, Identity), Joining>,
    parked: usize,
    /// Producers whose batch with sequence zero was refused, and will come again.
    unstarted: BTreeSet<(LogId, Identity)>,
}

impl Joins {
    fn note_start(&mut self, place: (LogId, Identity), result: Result<(), TransactionError>) {
        match result {
            Ok(()) => self.unstarted.remove(&place),
            Err(_) => self.unstarted.insert(place),
        };
        if self.unstarted.len() > WAITERS_PER_PARTITION_MAX {
            self.unstarted.pop_first();
        }
    }
}

fn first_sequence(info: &BatchInfo) -> u32 {
    let sequence = info.producer.and_then(|writer| writer.base_sequence);
    sequence.map_or(0, |first| first.get())
}

/// A question to a coordinator, and the requests that wait for its answer.
#[derive(Debug)]
struct Joining {
    join: Join,
    parked: Vec<Parked>,
    /// A marker of the producer has come since the question left. Markers and answers take different links.
    is_overtaken: bool,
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
        if self.duplicates.is_loading(log) {
            return self.hold_for_ids(now, log, (origin, candidate, membership.cloned()));
        }
        match self.entrance(now, log, &candidate.info) {
            Entrance::Open => self.admit(now, origin, candidate),
            Entrance::Asks(producer) => {
                let parked = Parked::Append(origin, Box::new(candidate));
                self.ask_to_join(now, log, (producer, membership), parked);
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
        let is_repeated = || {
            matches!(
                self.peers.inherited.admit(&self.store, now, log, info),
                Admit::Duplicate { .. }
            )
        };
        if self.is_in(log, identity) || is_repeated() {
            return Entrance::Open;
        }
        Entrance::Asks(identity)
    }

    /// Whether the log knows an open transaction of this producer, or a newer epoch of it.
    fn is_in(&self, log: LogId, producer: Identity) -> bool {
        if self.joins.open.contains_key(&(log, producer)) {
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
        now: Now,
        log: LogId,
        (producer, membership): (Identity, Option<&Membership>),
        parked: Parked,
    ) {
        debug_assert!(
            !self.is_in(log, producer),
            "a producer joins a partition once per transaction"
        );
        let is_full = self.joins.parked >= WAITERS_PER_PARTITION_MAX;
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
            self.joins.open.len() <= self.joins.parked,
            "every join has a parked request"
        );
        self.joins.parked += 1;
        debug_assert!(
            self.joins.parked <= WAITERS_PER_PARTITION_MAX,
            "parked requests are bounded"
        );
        match self.joins.open.get_mut(&(log, producer)) {
            Some(joining) => joining.parked.push(parked),
            None => {
                let join = Join {
                    membership: membership.clone(),
                    producer,
                    partition,
                    known: None,
                };
                self.send_join(now, log, join, vec![parked]);
            }
        }
    }

    fn send_join(&mut self, now: Now, log: LogId, mut join: Join, parked: Vec<Parked>) {
        debug_assert!(!parked.is_empty(), "a request waits for the answer");
        if self.image.is_clustered() {
            let topic = self.directory.get(log).map(|led| led.tp.topic);
            join.known = topic.zip(Some(self.coordinator_epoch(&join.membership.id)));
        }
        let (producer, command) = (join.producer, TransactionCommand::Join(join.clone()));
        let before = self.joins.open.insert(
            (log, producer),
            Joining {
                join,
                parked,
                is_overtaken: false,
            },
        );
        debug_assert!(before.is_none(), "a producer has one question at a time");
        self.ask(now, Purpose::Join(log, producer), command.into());
    }

    fn coordinator_epoch(&self, id: &str) -> LeaderEpoch {
        let state = self
            .partition_of_transaction(id)
            .and_then(|tp| self.image.partition(tp));
        state.map_or(LeaderEpoch::ZERO, |state| state.leader_epoch)
    }

    /// Whether a later coordinator than that of this epoch has written a marker for the producer.
    fn is_deposed(&self, log: LogId, producer: ProducerId, coordinator_epoch: i32) -> bool {
        let known = self.store.producer(log, producer);
        known.is_some_and(|known| known.coordinator_epoch > Some(coordinator_epoch))
    }

    fn name_of(&self, log: LogId) -> Option<NamedPartition> {
        let tp = self.directory.get(log)?.tp;
        let topic = self.image.topic(tp.topic)?;
        Some((topic.name.clone(), tp.partition))
    }

    /// Takes the coordinator's answer to a join.
    pub(super) fn joined(&mut self, now: Now, place: (LogId, Identity), answer: &Answer) {
        let (log, producer) = place;
        debug_assert!(
            self.joins.open.contains_key(&place),
            "an abandoned join gets no answer"
        );
        let Some(Joining {
            join,
            parked,
            is_overtaken,
        }) = self.joins.open.remove(&place)
        else {
            return;
        };
        let is_stale = join
            .known
            .is_some_and(|(_, epoch)| self.is_deposed(log, producer.id, epoch.to_wire()));
        let result = match answer {
            Answer::Reply(Reply::Transaction(TransactionReply::Done(result))) if !is_stale => {
                *result
            }
            Answer::Reply(_) | Answer::Declined | Answer::Unknown => {
                Err(TransactionError::NotAvailable)
            }
        };
        if result.is_ok() && is_overtaken {
            return self.send_join(now, log, join, parked);
        }
        let enrolment = join.membership.enrolment;
        self.joins.parked -= parked.len();
        debug_assert_eq!(
            self.joins.open.is_empty(),
            self.joins.parked == 0,
            "the count mirrors the joins"
        );
        for parked in parked {
            if let Parked::Append(_, candidate) = &parked
                && first_sequence(&candidate.info) == 0
            {
                self.joins.note_start(place, result);
            }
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
        let got = first_sequence(info);
        let is_from_zero =
            enrolment == Enrolment::Implicit || self.joins.unstarted.contains(&(log, producer));
        let is_new = self.store.producer(log, producer.id).is_none();
        match is_from_zero && is_new && got != 0 {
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

    /// Refuses the requests that wait for a coordinator in partitions that this core serves no more.
    pub(super) fn abandon_joins(&mut self) {
        debug_assert!(
            self.joins.open.len() <= self.joins.parked,
            "every join has a parked request"
        );
        let is_over =
            |log| self.phase != super::Phase::Running || self.directory.get(log).is_none();
        let over: BTreeMap<_, _> = self
            .joins
            .open
            .extract_if(.., |(log, _), _| is_over(*log))
            .collect();
        if over.is_empty() {
            return;
        }
        self.forget_errands(|purpose| matches!(purpose, Purpose::Join(log, producer) if over.contains_key(&(*log, *producer))));
        for parked in over.into_values().flat_map(|joining| joining.parked) {
            self.joins.parked -= 1;
            self.refuse_parked(parked, TransactionError::NotAvailable);
        }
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
                self.ask_to_join(now, log, (producer, Some(membership)), parked);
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

    /// Writes a marker, if one is needed.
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
        if !self.needs_marker(log, origin, id) {
            return Ok(None);
        }
        let coordinator_epoch = self.check_marker(log, origin, end)?;
        self.check_writable(now, log)?;
        if self.image.is_clustered() {
            let of = |epoch| {
                (
                    log,
                    Identity {
                        id,
                        epoch: ProducerEpoch::new(epoch),
                    },
                )
            };
            for (_, joining) in self.joins.open.range_mut(of(0)..=of(u16::MAX)) {
                joining.is_overtaken = true;
            }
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
            coordinator_epoch,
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

    /// In a cluster a coordinator's marker is always written. A deposed leader may lack the transaction, and a new one may hold
    /// its marker uncommitted; only a commit in this epoch rules both out.
    fn needs_marker(&self, log: LogId, origin: Origin, producer: ProducerId) -> bool {
        let known = self.store.producer(log, producer);
        let is_proof = self.image.is_clustered() && origin.caller.is_broker();
        known.is_some_and(|known| known.transaction.is_some())
            || self.directory.get(log).is_some_and(|led| {
                is_proof && !led.is_mirrored || led.waiters.has_marker_of(producer)
            })
    }

    /// Fences old producers and old coordinators. Returns the coordinator epoch for the marker.
    fn check_marker(
        &self,
        log: LogId,
        origin: Origin,
        end: &EndTransaction,
    ) -> Result<i32, AppendError> {
        let known = self.store.producer(log, end.producer.id);
        if self.is_fenced(log, end.producer) {
            Err(AppendError::ProducerFenced)
        } else if !self.image.is_clustered() {
            Ok(end.coordinator_epoch)
        } else if self.is_deposed(log, end.producer.id, end.coordinator_epoch) {
            Err(AppendError::CoordinatorFenced)
        } else if origin.caller.is_broker() {
            Ok(end.coordinator_epoch)
        } else {
            // An operator's number must not fence the real coordinator.
            Ok(known.and_then(|known| known.coordinator_epoch).unwrap_or(0))
        }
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
        if let TransactionCommand::Join(Join { known: Some((topic, epoch)), .. }) = command
            // A coordinator would take a topic that it does not know yet for deleted, and send it no marker.
            && (self.image.topic(topic).is_none() || self.coordinator_epoch(command.id()) != epoch)
        {
            return self.reply(origin, command.refused(TransactionError::NotAvailable));
        }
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
        if self.lacks_lease(now, partition) {
            return self.reply(
                origin,
                asked.command.refused(TransactionError::NotAvailable),
            );
        }
        let place = Place {
            now,
            origin,
            partition,
        };
        let topics = ImageTopics(&self.image, &self.config.broker);
        self.transactions.handle_command(place, asked, &topics);
        self.note_asked(origin, partition);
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
    #[inline(never)]
    pub(super) fn ask_for_marker(&mut self, now: Now, marking: Marking) {
        let coordinator = self.directory.log_of(marking.coordinator);
        let coordinator = coordinator.and_then(|log| self.directory.get(log));
        debug_assert!(
            coordinator.is_some(),
            "an unloaded coordinator wants no marker"
        );
        let (topic, partition) = marking.marked.partition.clone();
        // Another broker may still know an earlier topic under the name.
        let id = self.image.topic_by_name(&topic).map(|topic| topic.id);
        let command = PartitionCommand::EndTransaction(EndTransaction {
            topic: id.map_or(TopicKey::Name(topic), TopicKey::Id),
            partition,
            producer: marking.producer,
            outcome: marking.outcome,
            coordinator_epoch: coordinator.map_or(0, |one| one.leader_epoch.to_wire()),
        });
        self.ask(
            now,
            Purpose::Marker(marking.coordinator, marking.marked),
            command.into(),
        );
    }

    /// Takes a partition's answer to a marker.
    pub(super) fn marked(&mut self, now: Now, marked: &Marked, answer: Answer) {
        let (topic, partition) = &marked.partition;
        let exists = || {
            self.image
                .topic_by_name(topic)
                .is_some_and(|topic| topic.partitions.len() > partition.get() as usize)
        };
        let result = match answer {
            Answer::Reply(Reply::Partition(PartitionReply::TransactionEnded(result))) => result,
            Answer::Reply(_) | Answer::Declined | Answer::Unknown => Err(AppendError::TimedOut),
        };
        // The other core may have older metadata, so only the own image says that a topic is gone.
        let result = result.map_err(|error| match error {
            AppendError::Partition(_) if exists() => PartitionError::NotLeader.into(),
            error => error,
        });
        self.transactions
            .guest_mut()
            .handle_marked(now, marked, result);
    }
}
