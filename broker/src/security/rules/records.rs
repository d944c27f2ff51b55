//! The rights of producers, consumers and transactions.
//!
//! Owns: the rules of partitions, producer ids and transactional ids.
//! Never: lets a transactional batch in without the right to its transactional id.
//! Invariants: the transactional id is authorized before the topics, as in Kafka.
//! Source: docs/rights.md#what-each-api-needs; KIP-98, KIP-664, KIP-679.

use std::collections::BTreeSet;

use api::access::Operation::{Alter, Delete, Describe, IdempotentWrite, Read, Write};
use api::access::Resource::{Cluster, Group, Topic, TransactionalId};
use api::delay::{DelayCommand, DelayWish};
use api::error::PartitionError;
use api::keys::Expects;
use api::metadata::TopicKey;
use api::partition::{Append, EndTransaction};
use api::transaction::Add;
use api::{PartitionCommand, ProducerCommand, Reply, TransactionCommand, TransactionReply};
use model::batch::Outcome;

use super::{Judge, Refusal, Review, Ruling, broker_only, needs};

pub(super) fn partition(judge: &mut Judge<'_>, command: &PartitionCommand) -> Ruling {
    match command {
        PartitionCommand::Append(command) => append(judge, command),
        PartitionCommand::AppendIf(command) => {
            // A conflict tells whether a key exists.
            if let Expects::Key { .. } = command.expects {
                judge.require(Read, Topic(name(judge, &command.append.topic)?))?;
            }
            append(judge, &command.append)
        }
        PartitionCommand::Key(command) => {
            let topic = name(judge, &command.topic)?;
            judge.require(Read, Topic(topic))?;
            Ok(Review::Fetch(topic.into()))
        }
        PartitionCommand::Fetch(fetch) => {
            let topic = name(judge, &fetch.topic)?;
            judge.require(Read, Topic(topic))?;
            Ok(Review::Fetch(topic.into()))
        }
        PartitionCommand::CancelFetch { .. } => Ok(Review::None),
        PartitionCommand::ListOffset(query) => {
            needs(judge, Describe, Topic(name(judge, &query.topic)?))
        }
        PartitionCommand::EpochEnd(query) => {
            needs(judge, Describe, Topic(name(judge, &query.topic)?))
        }
        PartitionCommand::Producers { topic, .. } => needs(judge, Read, Topic(name(judge, topic)?)),
        PartitionCommand::DeleteRecords(deletion) => {
            let before = deletion
                .before
                .map_or_else(|| "the end".to_owned(), |offset| offset.to_string());
            let detail = format!(
                "records of partition {} before {before}",
                deletion.partition
            );
            judge.require_change(Delete, Topic(name(judge, &deletion.topic)?), detail)?;
            Ok(Review::None)
        }
        PartitionCommand::Delay(command) => delay(judge, command),
        PartitionCommand::EndTransaction(end) => end_transaction(judge, end),
        PartitionCommand::Place(_) | PartitionCommand::Trim(_) => broker_only(judge),
    }
}

pub(super) fn producer(judge: &mut Judge<'_>, command: &ProducerCommand) -> Ruling {
    let ProducerCommand::InitId = command;
    match judge
        .image
        .acls()
        .decide_any_write(&judge.identity.subject)
        .is_allowed()
    {
        true => Ok(Review::None),
        false => needs(judge, IdempotentWrite, Cluster),
    }
}

pub(super) fn transaction(judge: &mut Judge<'_>, command: &TransactionCommand) -> Ruling {
    let id = TransactionalId(command.id());
    match command {
        TransactionCommand::Begin(_) | TransactionCommand::End(_) => needs(judge, Write, id),
        TransactionCommand::Add(add) => add_partitions(judge, add),
        TransactionCommand::AddGroup { group, .. } => {
            judge.require(Write, id)?;
            needs(judge, Read, Group(group))
        }
        TransactionCommand::Join(_) => broker_only(judge),
        TransactionCommand::Describe { .. } => {
            judge.require(Describe, id)?;
            Ok(Review::filter(|judge, reply| {
                if let Reply::Transaction(TransactionReply::Described(Ok(view))) = reply {
                    view.partitions.retain(|(topic, _)| judge.sees(topic));
                }
            }))
        }
    }
}

fn append(judge: &mut Judge<'_>, append: &Append) -> Ruling {
    if let Some(membership) = &append.transaction {
        judge.require(Write, TransactionalId(&membership.id))?;
    } else if append.info.is_transactional {
        let rule = "the batch is transactional and the request has no transactional id".to_owned();
        return Err(judge.deny(Write, TransactionalId(""), rule).into());
    }
    needs(judge, Write, Topic(name(judge, &append.topic)?))
}

/// A list shows keys and values. A cancellation removes an acknowledged record.
fn delay(judge: &mut Judge<'_>, command: &DelayCommand) -> Ruling {
    let topic = Topic(name(judge, &command.topic)?);
    let DelayWish::Cancel(offset) = command.wish else {
        return needs(judge, Read, topic);
    };
    let detail = format!("delayed record {offset} of partition {}", command.partition);
    judge.require_change(Delete, topic, detail)?;
    Ok(Review::None)
}

/// An operator may abort a hanging transaction. Only a coordinator commits one.
fn end_transaction(judge: &mut Judge<'_>, end: &EndTransaction) -> Ruling {
    if end.outcome == Outcome::Committed {
        return broker_only(judge);
    }
    let topic = Topic(name(judge, &end.topic)?).to_string();
    let detail = format!(
        "producer {} in partition {}",
        end.producer.id, end.partition
    );
    judge.require_changes(Alter, std::iter::once(("ABORT_TRANSACTION", topic, detail)))?;
    Ok(Review::None)
}

fn add_partitions(judge: &mut Judge<'_>, add: &Add) -> Ruling {
    judge.require(Write, TransactionalId(&add.id))?;
    let mut topics: BTreeSet<&String> = add.partitions.iter().map(|(topic, _)| topic).collect();
    topics.retain(|topic| judge.require(Write, Topic(topic)).is_err());
    match topics.is_empty() {
        true => Ok(Review::None),
        false => Err(Refusal::reply(TransactionReply::Forbidden(
            topics.into_iter().cloned().collect(),
        ))),
    }
}

pub(super) fn name<'k, 'a: 'k>(judge: &Judge<'a>, key: &'k TopicKey) -> Result<&'k str, Refusal> {
    judge
        .name_of(key)
        .ok_or(Refusal::Partition(PartitionError::UnknownTopicId))
}
