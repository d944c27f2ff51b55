//! `AlterShareGroupOffsets` (91) and `DeleteShareGroupOffsets` (92), and what they share with `DescribeShareGroupOffsets` (90).
//!
//! Owns: the order of the work: the coordinator admits it, topics are looked up, and each partition's leader does it.
//! Never: changes a queue of a group that had members when the request came.
//! Invariants: every element of an admitted request is answered, in the order asked for.
//! Source: docs/design/kafka.md#share-groups; KIP-932.

mod describe;
mod stages;

use std::collections::BTreeMap;
use std::sync::Arc;

use api::error::GroupError;
use api::group::share::QueueWork;
use api::metadata::{TopicFilter, TopicKey};
use api::queue::{QueueError, QueueKey};
use api::{
    Command, GroupCommand, GroupReply, QueueCommand, QueueReply, Reply, SessionError, TopicReply,
};
use model::ids::{PartitionId, TopicId};
use model::offset::Offset;

pub(super) use self::describe::describe;
use self::stages::{Next, Stage};
use super::{described, values};
use crate::codec::message::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse, alter_share_group_offsets_response as altered,
    delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic as DeletedTopic,
};
use crate::codec::{StrBytes, Uuid, build};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{Call, Refusal, Response, Step};
use crate::limits::REQUEST_PARTITIONS_MAX;

/// The id and the number of partitions of each topic that a request names.
struct Topics(BTreeMap<String, Result<(TopicId, u32), Refusal>>);

/// Writes the response with this code and message for the whole request.
type Refuse = fn(&Call<'_>, (i16, Option<StrBytes>)) -> Result<Response, SessionError>;

/// The commands of the last stage.
#[derive(Default)]
struct Plan(Vec<Command>);

/// The replies to a [`Plan`].
struct Replies(std::vec::IntoIter<Reply>);

pub(super) fn alter(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: AlterShareGroupOffsetsRequest = call.decode(request)?;
    let names = body.topics.iter().map(|topic| &topic.topic_name);
    let commands = [admit(&body.group_id, QueueWork::Start), look_up(names)];
    let refuse: Refuse = |call, (error_code, error_message)| {
        call.respond(&build!(AlterShareGroupOffsetsResponse {
            error_code,
            error_message
        }))
    };
    Ok(change(commands, refuse, move |topics| {
        set_starts(body, topics)
    }))
}

pub(super) fn delete(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: DeleteShareGroupOffsetsRequest = call.decode(request)?;
    let names = values::distinct(body.topics.into_iter().map(|one| one.topic_name).collect());
    let commands = [
        admit(&body.group_id, QueueWork::Delete),
        look_up(names.iter()),
    ];
    let group = Arc::from(body.group_id.as_str());
    let refuse: Refuse = |call, (error_code, error_message)| {
        call.respond(&build!(DeleteShareGroupOffsetsResponse {
            error_code,
            error_message
        }))
    };
    Ok(change(commands, refuse, move |topics| {
        delete_queues(&group, names, topics)
    }))
}

/// Looks the topics up only if the group admits the work, and then runs `last`.
fn change<F>([admit, look_up]: [Command; 2], refuse: Refuse, last: F) -> Step
where
    F: FnOnce(Topics) -> Stage + 'static,
{
    let found = Stage::new(vec![look_up], move |call, mut replies| {
        let topics = replies.pop().and_then(Topics::of);
        Ok(Next::Ask(last(topics.ok_or_else(|| call.unexpected())?)))
    });
    let admitted = Stage::new(vec![admit], move |call, mut replies| {
        match replies.pop().and_then(admission) {
            Some(Ok(())) => Ok(Next::Ask(found)),
            Some(refused) => refuse(call, outcome(refused)).map(Next::Respond),
            None => Err(call.unexpected()),
        }
    });
    admitted.in_turn()
}

fn set_starts(body: AlterShareGroupOffsetsRequest, topics: Topics) -> Stage {
    let group = Arc::from(body.group_id.as_str());
    let (mut plan, mut asked) = (Plan::default(), Vec::new());
    for topic in &body.topics {
        for one in &topic.partitions {
            let queue = topics.queue(&group, &topic.topic_name, one.partition_index);
            asked.push(queue.and_then(|queue| {
                let negative =
                    || Refusal::new(Code::InvalidRequest, "the start offset is negative");
                let start = Offset::from_wire(one.start_offset).ok_or_else(negative)?;
                plan.push(QueueCommand::SetStart { queue, start })
            }));
        }
    }
    Stage::new(plan.0, move |call, replies| {
        let mut replies = Replies(replies.into_iter());
        let mut outcomes = asked
            .into_iter()
            .map(|asked| asked.and_then(|()| replies.take().map(drop)));
        let responses = body.topics.into_iter().map(|topic| {
            let partitions = topic
                .partitions
                .iter()
                .zip(&mut outcomes)
                .map(|(one, result)| {
                    let (error_code, error_message) = outcome(result);
                    build!(altered::AlterShareGroupOffsetsResponsePartition {
                        partition_index: one.partition_index,
                        error_code,
                        error_message,
                    })
                });
            build!(altered::AlterShareGroupOffsetsResponseTopic {
                partitions: partitions.collect(),
                topic_id: topics.wire_id(&topic.topic_name),
                topic_name: topic.topic_name,
            })
        });
        let responses = responses.collect();
        call.respond(&build!(AlterShareGroupOffsetsResponse { responses }))
            .map(Next::Respond)
    })
}

fn delete_queues(group: &Arc<str>, names: Vec<StrBytes>, topics: Topics) -> Stage {
    let mut plan = Plan::default();
    let counts = names.iter().map(|name| {
        let (topic, count) = topics.find(name)?;
        plan.check_room(count as usize)?;
        let mut queues = (0..count).map(|at| queue(group, topic, PartitionId::new(at)));
        queues.try_for_each(|queue| plan.push(QueueCommand::Delete(queue)))?;
        Ok(count)
    });
    let counts: Vec<Result<u32, Refusal>> = counts.collect();
    Stage::new(plan.0, move |call, replies| {
        let mut replies = Replies(replies.into_iter());
        let responses = names.into_iter().zip(counts).map(|(name, count)| {
            let (error_code, error_message) =
                outcome(count.and_then(|count| deleted(&mut replies, count)));
            build!(DeletedTopic {
                topic_id: topics.wire_id(&name),
                topic_name: name,
                error_code,
                error_message,
            })
        });
        let responses = responses.collect();
        call.respond(&build!(DeleteShareGroupOffsetsResponse { responses }))
            .map(Next::Respond)
    })
}

/// Takes the replies of all partitions of a topic.
fn deleted(replies: &mut Replies, count: u32) -> Result<(), Refusal> {
    let all: Vec<_> = (0..count).map(|_| replies.take()).collect();
    let all = all.into_iter().collect::<Result<Vec<_>, _>>()?;
    match all.contains(&QueueReply::Deleted(Ok(true))) {
        true => Ok(()),
        false => Err(Refusal::new(
            Code::UnknownTopicOrPartition,
            "the group has no offsets in this topic",
        )),
    }
}

fn admit(group: &StrBytes, work: QueueWork) -> Command {
    let group = values::text(group);
    GroupCommand::AdmitToQueues { group, work }.into()
}

fn look_up<'a>(names: impl Iterator<Item = &'a StrBytes>) -> Command {
    let names = values::distinct(names.cloned().collect());
    described::command(TopicFilter::These(
        names.iter().map(values::by_name).collect(),
    ))
    .into()
}

fn admission(reply: Reply) -> Option<Result<(), Refusal>> {
    let Reply::Group(GroupReply::AdmittedToQueues(result)) = reply else {
        return None;
    };
    let refusal = |error: GroupError| Refusal::new(error_map::group(error), error.to_string());
    Some(result.map_err(refusal))
}

fn queue(group: &Arc<str>, topic: TopicId, partition: PartitionId) -> QueueKey {
    QueueKey {
        group: Arc::clone(group),
        topic: TopicKey::Id(topic),
        partition,
    }
}

fn refusal(error: &QueueError) -> Refusal {
    Refusal::new(error_map::queue(error), error.to_string())
}

fn outcome(result: Result<(), Refusal>) -> (i16, Option<StrBytes>) {
    match result {
        Ok(()) => (Code::None.to_wire(), None),
        Err(refusal) => (refusal.code.to_wire(), Some(refusal.message.into())),
    }
}

impl Topics {
    fn of(reply: Reply) -> Option<Self> {
        let Reply::Topic(TopicReply::Described(view)) = reply else {
            return None;
        };
        let named = view.topics.into_iter().filter_map(|(key, found)| {
            let TopicKey::Name(name) = key else {
                return None;
            };
            let found =
                found.map_err(|error| Refusal::new(error_map::metadata(&error), error.to_string()));
            let size = |count| u32::try_from(count).unwrap_or(u32::MAX);
            Some((
                name,
                found.map(|topic| (topic.id, size(topic.partitions.len()))),
            ))
        });
        Some(Self(named.collect()))
    }

    fn find(&self, name: &StrBytes) -> Result<(TopicId, u32), Refusal> {
        self.0
            .get(name.as_str())
            .cloned()
            .unwrap_or_else(|| Err(unknown()))
    }

    fn wire_id(&self, name: &StrBytes) -> Uuid {
        let found = self.find(name).map(|(id, _)| values::wire_id(id));
        found.unwrap_or_else(|_| Uuid::from_bytes([0; 16]))
    }

    fn queue(&self, group: &Arc<str>, name: &StrBytes, index: i32) -> Result<QueueKey, Refusal> {
        let (topic, count) = self.find(name)?;
        let partition = values::partition(index).filter(|partition| partition.get() < count);
        Ok(queue(group, topic, partition.ok_or_else(unknown)?))
    }
}

fn unknown() -> Refusal {
    Refusal::new(
        Code::UnknownTopicOrPartition,
        "there is no such topic or partition",
    )
}

impl Plan {
    fn check_room(&self, count: usize) -> Result<(), Refusal> {
        if self.0.len() + count <= REQUEST_PARTITIONS_MAX {
            return Ok(());
        }
        let why = format!(
            "one request reaches {REQUEST_PARTITIONS_MAX} partitions at most: name fewer groups or topics"
        );
        Err(Refusal::new(Code::InvalidRequest, why))
    }

    fn push(&mut self, command: QueueCommand) -> Result<(), Refusal> {
        self.check_room(1)?;
        self.0.push(command.into());
        Ok(())
    }
}

impl Replies {
    /// The next reply, unless it is an error.
    fn take(&mut self) -> Result<QueueReply, Refusal> {
        match self.0.next() {
            Some(Reply::Queue(reply)) => reply.error().map(refusal).map_or(Ok(reply), Err),
            Some(_) | None => Err(Refusal::new(
                Code::RequestTimedOut,
                "the leader did not answer",
            )),
        }
    }
}
