//! `DescribeShareGroupOffsets` (90): the start and the lag of a group's queues.
//!
//! Owns: the partitions that "all topics" stands for.
//! Never: hides a partition whose leader did not answer: the group may have a queue there.
//! Invariants: one result per distinct group, in the order of their first mention.
//! Source: docs/design/kafka.md#share-groups; KIP-932 (0), KIP-1226 (1).

use std::collections::BTreeSet;
use std::sync::Arc;

use api::group::share::QueueWork;
use api::queue::QueueTopic;
use api::{QueueCommand, QueueReply, Reply, SessionError};
use model::ids::PartitionId;

use super::stages::{Next, Stage};
use super::{Plan, Replies, Topics, admission, admit, look_up, outcome, queue, refusal};
use crate::codec::message::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup as AskedGroup;
use crate::codec::message::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup as DescribedGroup,
    DescribeShareGroupOffsetsResponsePartition as DescribedPartition,
    DescribeShareGroupOffsetsResponseTopic as DescribedTopic,
};
use crate::codec::message::{DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse};
use crate::codec::{StrBytes, Uuid, build};
use crate::error_map::Code;
use crate::frame::Request;
use crate::gather::{Call, Refusal, Step};
use crate::handlers::values;

/// First version with the lag.
const FIRST_WITH_LAG: i16 = 1;
/// The start offset and the lag of a partition without a queue.
const UNKNOWN: i64 = -1;

/// A topic with its partitions, each asked for or refused.
type Row = (StrBytes, Uuid, Vec<(i32, Result<(), Refusal>)>);

pub(in crate::handlers) fn describe(
    call: &mut Call<'_>,
    request: Request,
) -> Result<Step, SessionError> {
    let body: DescribeShareGroupOffsetsRequest = call.decode(request)?;
    let (mut groups, mut seen) = (body.groups, BTreeSet::new());
    groups.retain(|group| seen.insert(group.group_id.clone()));
    let commands = groups
        .iter()
        .map(|one| admit(&one.group_id, QueueWork::Describe));
    let stage = Stage::new(commands.collect(), move |call, replies| {
        let admissions: Option<Vec<_>> = replies.into_iter().map(admission).collect();
        let admissions = admissions.ok_or_else(|| call.unexpected())?;
        Ok(Next::Ask(find_partitions(
            groups.into_iter().zip(admissions).collect(),
        )))
    });
    Ok(stage.in_turn())
}

fn find_partitions(groups: Vec<(AskedGroup, Result<(), Refusal>)>) -> Stage {
    let admitted = groups.iter().filter(|(_, admission)| admission.is_ok());
    let named = admitted.flat_map(|(group, _)| group.topics.iter().flatten());
    let commands = vec![
        look_up(named.map(|one| &one.topic_name)),
        QueueCommand::Topics.into(),
    ];
    Stage::new(commands, move |call, mut replies| {
        let (Some(Reply::Queue(QueueReply::Topics(all))), Some(topics)) =
            (replies.pop(), replies.pop().and_then(Topics::of))
        else {
            return Err(call.unexpected());
        };
        let mut plan = Plan::default();
        let planned = groups.into_iter().map(|(group, admission)| {
            let rows = admission.and_then(|()| match &group.topics {
                Some(_) => Ok(plan_named(&mut plan, &group, &topics)),
                None => plan_all(&mut plan, &group, all.as_ref().map_err(refusal)?),
            });
            (group, rows)
        });
        let planned: Vec<_> = planned.collect();
        Ok(Next::Ask(Stage::new(plan.0, move |call, replies| {
            let (mut replies, version) = (Replies(replies.into_iter()), call.version());
            let groups = planned
                .into_iter()
                .map(|(group, rows)| entry(group, rows, &mut replies, version));
            let groups = groups.collect();
            call.respond(&build!(DescribeShareGroupOffsetsResponse { groups }))
                .map(Next::Respond)
        })))
    })
}

fn plan_named(plan: &mut Plan, asked: &AskedGroup, topics: &Topics) -> Vec<Row> {
    let group = Arc::from(asked.group_id.as_str());
    let rows = asked.topics.iter().flatten().map(|topic| {
        let name = &topic.topic_name;
        let partitions = topic.partitions.iter().map(|index| {
            let queue = topics.queue(&group, name, *index);
            (
                *index,
                queue.and_then(|queue| plan.push(QueueCommand::Describe(queue))),
            )
        });
        (name.clone(), topics.wire_id(name), partitions.collect())
    });
    rows.collect()
}

/// Only the leaders know the queues, so every partition of every topic with queues is asked.
fn plan_all(plan: &mut Plan, asked: &AskedGroup, all: &[QueueTopic]) -> Result<Vec<Row>, Refusal> {
    plan.check_room(all.iter().map(|topic| topic.partitions as usize).sum())?;
    let group = Arc::from(asked.group_id.as_str());
    let rows = all.iter().map(|topic| {
        let partitions = (0..topic.partitions).map(PartitionId::new).map(|at| {
            let command = QueueCommand::Describe(queue(&group, topic.id, at));
            (values::wire_partition(at), plan.push(command))
        });
        (
            topic.name.clone().into(),
            values::wire_id(topic.id),
            partitions.collect(),
        )
    });
    Ok(rows.collect())
}

fn entry(
    asked: AskedGroup,
    rows: Result<Vec<Row>, Refusal>,
    replies: &mut Replies,
    version: i16,
) -> DescribedGroup {
    let mut topics = Vec::new();
    let result = rows.map(|rows| {
        for (topic_name, topic_id, partitions) in rows {
            let partitions = partitions.into_iter().map(|(index, planned)| {
                partition(index, planned.and_then(|()| replies.take()), version)
            });
            let is_shown = |one: &DescribedPartition| {
                asked.topics.is_some()
                    || one.start_offset != UNKNOWN
                    || one.error_code != Code::None.to_wire()
            };
            let partitions: Vec<_> = partitions.filter(is_shown).collect();
            if asked.topics.is_some() || !partitions.is_empty() {
                topics.push(build!(DescribedTopic {
                    topic_name,
                    topic_id,
                    partitions
                }));
            }
        }
    });
    let (error_code, error_message) = outcome(result);
    build!(DescribedGroup {
        group_id: asked.group_id,
        topics,
        error_code,
        error_message,
    })
}

fn partition(index: i32, reply: Result<QueueReply, Refusal>, version: i16) -> DescribedPartition {
    let mut described = build!(DescribedPartition {
        partition_index: index,
        start_offset: UNKNOWN,
        lag: UNKNOWN,
    });
    match reply {
        Ok(QueueReply::Described(Ok(Some(view)))) => {
            described.start_offset = view.start.to_wire();
            described.leader_epoch = view.leader_epoch.to_wire();
            if version >= FIRST_WITH_LAG {
                described.lag = i64::try_from(view.lag).unwrap_or(i64::MAX);
            }
        }
        Ok(_) => {}
        // Kafka has no offset for what does not exist, and no error either.
        Err(refusal)
            if matches!(
                refusal.code,
                Code::UnknownTopicOrPartition | Code::UnknownTopicId
            ) => {}
        Err(refusal) => (described.error_code, described.error_message) = outcome(Err(refusal)),
    }
    described
}
