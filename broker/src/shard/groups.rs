//! The coordinators of a shard: their image, their appends, their commands.
//!
//! Owns: the partition of each command's key; appending a guest's records and reporting the result.
//! Never: knows the rules of a group or a transaction; `group` and `txn` do.
//! Invariants: every append that a host asks for is reported to it.
//! Source: docs/design/kafka.md#classic-groups; docs/design/kafka.md#internal-topics.

use api::access::{Operation, Principal, Resource};
use api::audit::AuditError;
use api::error::GroupError;
use api::metadata::{BrokerEndpoint, TopicKey};
use api::{CoordinatorCommand, CoordinatorReply, GroupCommand, Origin};
use model::ids::{PartitionId, TopicId, TopicPartition};
use model::time::Now;

use super::proposals::Pending;
use super::{Shard, notary, queues};
use crate::config::BrokerConfig;
use crate::coordinator::{Output, Place, Topics, TopicsVersion, WriteId, batch_of};
use crate::metadata::{
    Image, MetadataCommand, OFFSETS_TOPIC, TRANSACTIONS_TOPIC, TopicState, group_partition,
    plan_create_all, transactions_topic,
};

/// The image, as the coordinator looks topics up.
pub(super) struct ImageTopics<'a>(pub(super) &'a Image, pub(super) &'a BrokerConfig);

impl Topics for ImageTopics<'_> {
    fn resolve(&self, key: &TopicKey) -> Option<(String, TopicId, u32)> {
        let count = |topic: &TopicState| u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX);
        if let Some(topic) = self.0.resolve(key) {
            return Some((topic.name.clone(), topic.id, count(topic)));
        }
        let view = self.0.resolve_view(key)?;
        Some((
            view.name.clone(),
            view.id,
            count(self.0.topic(view.source)?),
        ))
    }

    fn keeper_of(&self, group: &str) -> Option<(String, PartitionId)> {
        let topic = self.0.topic_by_name(OFFSETS_TOPIC)?;
        let count = u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX);
        (count > 0).then(|| (topic.name.clone(), group_partition(group, count)))
    }

    fn group_config(&self, group: &str, key: &str) -> Option<&str> {
        self.0.group_config(group, key)
    }

    fn version(&self) -> TopicsVersion {
        TopicsVersion {
            topics: self.0.topic_count() + self.0.view_count(),
            partitions: self.0.partition_count(),
            deleted: self.0.last_deletion(),
            acls: self.0.acls().edition(),
        }
    }

    fn is_guarded(&self) -> bool {
        self.1.access.is_enforced
    }

    fn is_visible(&self, principal: &Principal, topic: &str) -> bool {
        api::Catalogue::permits(
            self.0,
            &self.1.access,
            principal,
            Operation::Describe,
            Resource::Topic(topic),
        )
    }

    fn names_after(&self, name: &str, count: usize) -> Vec<String> {
        self.0.all_names_after(name, count)
    }
}

impl Shard {
    /// Replays a bounded part of the loading partitions.
    #[inline(never)]
    pub(super) fn load_groups(&mut self, now: Now) {
        let topics = ImageTopics(&self.image, &self.config.broker);
        if self.groups.load(now, &mut self.store, &topics) {
            // Topics may have been deleted before the load. Another load may wait for replicas for long, so
            // this does not wait for the last one.
            self.groups.guest_mut().retain_topics(&topics);
        }
        self.transactions.load(now, &mut self.store, &topics);
    }

    /// A command of one group.
    pub(super) fn handle_group_command(&mut self, now: Now, origin: Origin, command: GroupCommand) {
        if let GroupCommand::Commit(commit) = &command
            && let Some((membership, producer)) = commit.transaction.clone()
        {
            let of = (&membership, producer);
            return self.commit_in_transaction(now, (origin, command), of);
        }
        self.tell_group_or_queues(now, origin, command);
    }

    pub(super) fn tell_group(&mut self, now: Now, origin: Origin, command: GroupCommand) {
        match self.partition_of_group(command.group()) {
            Some(partition) if !self.lacks_lease(now, partition) => {
                self.note_asked(origin, partition);
                let place = Place {
                    now,
                    origin,
                    partition,
                };
                let topics = ImageTopics(&self.image, &self.config.broker);
                self.groups.handle_command(place, command, &topics);
            }
            Some(_) | None => self.reply(origin, command.refused(GroupError::NotAvailable)),
        }
    }

    /// Whether another broker may coordinate this partition by now, so that the state here is stale.
    pub(super) fn lacks_lease(&self, now: Now, partition: TopicPartition) -> bool {
        self.directory
            .log_of(partition)
            .is_some_and(|log| !self.has_lease(now, log))
    }

    pub(super) fn handle_coordinator_command(
        &mut self,
        now: Now,
        origin: Origin,
        command: &CoordinatorCommand,
    ) {
        let reply = match command {
            CoordinatorCommand::Find { group } => {
                CoordinatorReply::Found(self.find_coordinator(self.partition_of_group(group)))
            }
            CoordinatorCommand::FindTransaction { id } => {
                if self.image.topic_by_name(TRANSACTIONS_TOPIC).is_none() {
                    return self.make_transactions_topic(now, origin, id);
                }
                CoordinatorReply::Found(self.find_coordinator(self.partition_of_transaction(id)))
            }
            CoordinatorCommand::ListTransactions { .. } => {
                let served = self.transactions.check_all();
                let list = served.map(|()| self.transactions.guest().list());
                CoordinatorReply::Transactions(list.map_err(Into::into))
            }
            CoordinatorCommand::ListGroups { .. } => {
                let served = self.groups.check_all();
                CoordinatorReply::Groups(self.groups.guest().list(served))
            }
        };
        self.reply(origin, reply);
    }

    /// Creates the transaction state topic on first use.
    fn make_transactions_topic(&mut self, now: Now, origin: Origin, id: &str) {
        debug_assert!(
            self.image.topic_by_name(TRANSACTIONS_TOPIC).is_none(),
            "the topic is created only on first use"
        );
        let (image, config) = (&self.image, &self.config.broker);
        let topic = transactions_topic(image, config);
        let planned = plan_create_all(image, config, &[topic], &mut self.prng);
        let specs: Result<Vec<_>, _> = planned.into_iter().collect();
        match specs {
            Ok(specs) => {
                let command = MetadataCommand::CreateTopics(specs);
                self.propose(
                    now,
                    command,
                    Pending::TransactionsTopic(origin, id.to_owned()),
                );
            }
            Err(_) => self.reply_transactions_topic(origin, id),
        }
    }

    /// Answers the lookup that waited for the creation of the transaction state topic.
    pub(super) fn reply_transactions_topic(&mut self, origin: Origin, id: &str) {
        let found = self.find_coordinator(self.partition_of_transaction(id));
        self.reply(origin, CoordinatorReply::Found(found));
    }

    pub(super) fn partition_of_group(&self, group: &str) -> Option<TopicPartition> {
        let topic = self.image.topic_by_name(OFFSETS_TOPIC)?;
        let count = u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX);
        (count > 0).then(|| TopicPartition {
            topic: topic.id,
            partition: group_partition(group, count),
        })
    }

    fn find_coordinator(
        &self,
        keeper: Option<TopicPartition>,
    ) -> Result<BrokerEndpoint, GroupError> {
        let leader = keeper.and_then(|keeper| self.leader_of(keeper));
        leader
            .map(|leader| leader.endpoint)
            .ok_or(GroupError::NotAvailable)
    }

    #[inline(never)]
    pub(super) fn handle_coordinator_output(&mut self, now: Now, output: Output) {
        match output {
            Output::Reply { origin, reply } => self.reply_as_coordinator(now, origin, reply),
            Output::Append {
                write,
                partition,
                records,
                producer,
            } => {
                debug_assert!(
                    write.series() < notary::SERIES,
                    "the report finds its way back to a coordinator"
                );
                debug_assert!(
                    producer.is_none() || write.series() == 0,
                    "only groups write inside a transaction"
                );
                let batch = batch_of(now, &records, producer);
                let is_appended = batch.is_some_and(|batch| {
                    let log = self.directory.log_of(partition);
                    log.is_some_and(|log| self.append_internal(now, log, batch, write.0).is_ok())
                });
                if !is_appended {
                    self.fail_internal_append(now, write.0);
                }
            }
        }
    }

    /// Answers every member, every commit and every transaction that still waits; the coordinators serve no longer.
    pub(super) fn abandon_coordinators(&mut self, now: Now) {
        debug_assert!(
            self.store.is_shut_down(),
            "writes in flight get their real outcome first"
        );
        self.abandon_joins();
        self.abandon_chores();
        self.abandon_relays(now);
        self.abandon_queues(now);
        self.groups.unload_all();
        self.transactions.unload_all();
        self.react(now);
        debug_assert!(!self.groups.can_load(), "a stopped shard loads no groups");
        debug_assert!(
            !self.transactions.can_load(),
            "a stopped shard loads no transactions"
        );
    }

    pub(super) fn handle_internal_append(&mut self, now: Now, serial: u64) {
        let write = WriteId(serial);
        debug_assert!(
            write.series() <= notary::SERIES || write.series() == queues::SERIES,
            "the write has a known owner"
        );
        match write.series() {
            0 => self.groups.handle_written(now, write),
            notary::SERIES => self.handle_notarised(now, write, Ok(())),
            queues::SERIES => self.handle_queues_written(now, write),
            _ => self.transactions.handle_written(now, write),
        }
    }

    pub(super) fn fail_internal_append(&mut self, now: Now, serial: u64) {
        let write = WriteId(serial);
        debug_assert!(
            write.series() <= notary::SERIES || write.series() == queues::SERIES,
            "the write has a known owner"
        );
        match write.series() {
            0 => self.groups.handle_not_written(now, write),
            notary::SERIES => self.handle_notarised(now, write, Err(AuditError::Unavailable)),
            // The queues were unloaded with the leadership.
            queues::SERIES => {}
            _ => self.transactions.handle_not_written(now, write),
        }
    }
}
