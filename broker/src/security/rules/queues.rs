//! The rights of queues.
//!
//! Owns: the rules of queue commands.
//! Never: shows a group to a caller who may describe neither it nor the cluster.
//! Invariants: the group is authorized before the topic, as in Kafka; an operator's change is audited.
//! Source: docs/rights.md#what-each-api-needs; KIP-932.

use api::access::Operation::{self, Delete, Describe, Read};
use api::access::Resource::{Cluster, Group, Topic};
use api::queue::{Acquire, QueueKey, Settle};
use api::{QueueCommand, QueueReply, Reply};

use super::records::name;
use super::{Judge, Review, Ruling, needs};

pub(super) fn queue(judge: &mut Judge<'_>, command: &QueueCommand) -> Ruling {
    match command {
        QueueCommand::Acquire(Acquire { queue, .. })
        | QueueCommand::Settle(Settle { queue, .. })
        | QueueCommand::AwaitWork { queue, .. }
        | QueueCommand::Leave { queue, .. } => both(judge, Read, queue),
        // These reach only what the same caller has asked for.
        QueueCommand::CancelWait { .. } | QueueCommand::Disconnect(_) => Ok(Review::None),
        QueueCommand::Describe(queue) => both(judge, Describe, queue),
        QueueCommand::List { topic, .. } => {
            judge.require(Describe, Topic(name(judge, topic)?))?;
            Ok(Review::filter(hide_groups))
        }
        QueueCommand::Topics => Ok(Review::filter(|judge, reply| {
            if let Reply::Queue(QueueReply::Topics(Ok(each))) = reply {
                each.retain(|topic| judge.sees(&topic.name));
            }
        })),
        QueueCommand::SetStart { queue, start } => {
            change(judge, Read, queue, &format!("start at {start}"))
        }
        QueueCommand::Delete(queue) => change(judge, Delete, queue, "delete"),
        QueueCommand::Requeue { queue, offsets } => {
            let what = format!("put {} records back", offsets.len());
            change(judge, Read, queue, &what)
        }
        QueueCommand::Finish { queue, ranges } => {
            let what = format!("finish {} ranges", ranges.len());
            change(judge, Read, queue, &what)
        }
    }
}

fn both(judge: &mut Judge<'_>, operation: Operation, queue: &QueueKey) -> Ruling {
    judge.require(operation, Group(&queue.group))?;
    needs(judge, operation, Topic(name(judge, &queue.topic)?))
}

fn change(judge: &mut Judge<'_>, operation: Operation, queue: &QueueKey, what: &str) -> Ruling {
    judge.require(operation, Group(&queue.group))?;
    let topic = name(judge, &queue.topic)?;
    judge.require(Read, Topic(topic))?;
    let detail = format!("queue on {topic}/{}: {what}", queue.partition);
    judge.require_change(operation, Group(&queue.group), detail)?;
    Ok(Review::None)
}

fn hide_groups(judge: &mut Judge<'_>, reply: &mut Reply) {
    if let Reply::Queue(QueueReply::Listed(Ok(each))) = reply
        && !judge.permits(Describe, Cluster)
    {
        each.retain(|one| judge.permits(Describe, Group(&one.group)));
    }
}
