//! Members and offsets of share groups.
//!
//! Owns: conversations of the keys 76, 77 and 90 to 92.
//! Never: part of the product.
//! Invariants: the topic `orders` has 100 partitions; the group has a queue in the odd ones, and the last has no leader.
//! Source: docs/design/kafka.md#share-groups.

use api::error::{GroupError, MetadataError, PartitionError};
use api::group::consumer::{Beaten, ReadersView, Wish};
use api::group::{GroupState, GroupView};
use api::metadata::{MetadataView, PartitionView, TopicFilter, TopicKey, TopicView};
use api::queue::{QueueTopic, QueueView};
use api::{
    Command, GroupCommand, GroupReply, QueueCommand, QueueReply, Reply, TopicCommand, TopicReply,
};
use kafka_wire::alter_share_group_offsets_request as alter;
use kafka_wire::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use kafka_wire::describe_share_group_offsets_request as describe;
use kafka_wire::{
    AlterShareGroupOffsetsRequest, ConsumerGroupDescribeRequest, DeleteShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequest, ShareGroupDescribeRequest, ShareGroupHeartbeatRequest,
};
use model::ids::{BrokerId, Generation, PartitionId, TopicId, TopicPartition};
use model::offset::{LeaderEpoch, Offset};

use crate::codec::build;
use crate::conversation::{Conversation, text};

const ORDERS: TopicId = TopicId::from_bytes([1; 16]);

fn topics(keys: Vec<TopicKey>) -> Reply {
    let found = |key: &TopicKey| {
        let count = match key {
            TopicKey::Name(name) if name == "orders" => 100,
            TopicKey::Name(name) if name == "one" => 1,
            TopicKey::Name(name) if name == "two" => 2,
            _ => return Err(MetadataError::UnknownTopic),
        };
        let partition = |index| PartitionView {
            partition: PartitionId::new(index),
            leader: None,
            leader_epoch: LeaderEpoch::ZERO,
            replicas: Vec::new(),
            isr: Vec::new(),
            elr: Vec::new(),
            offline: Vec::new(),
            adding: Vec::new(),
        };
        Ok(TopicView {
            name: String::new(),
            id: ORDERS,
            is_internal: false,
            partitions: (0..count).map(partition).collect(),
            source: None,
        })
    };
    let view = MetadataView {
        cluster_id: String::new(),
        controller: BrokerId::new(1),
        brokers: Vec::new(),
        fenced: Vec::new(),
        leaving: Vec::new(),
        topics: keys.iter().map(|key| (key.clone(), found(key))).collect(),
    };
    TopicReply::Described(view).into()
}

fn queues(command: &QueueCommand) -> QueueReply {
    let index = command.queue().map_or(0, |queue| queue.partition.get());
    let view = QueueView {
        start: Offset::new(index.into()),
        lag: 7,
        ..QueueView::default()
    };
    match command {
        _ if index == 99 => command.refused(PartitionError::NotLeader.into()).unwrap(),
        QueueCommand::Topics => QueueReply::Topics(Ok(vec![QueueTopic {
            name: "orders".to_owned(),
            id: ORDERS,
            partitions: 100,
        }])),
        QueueCommand::Describe(_) => {
            QueueReply::Described(Ok((index % 2 == 1).then(|| view.into())))
        }
        QueueCommand::SetStart { start, .. } => QueueReply::Started(Ok(*start)),
        QueueCommand::Delete(_) => QueueReply::Deleted(Ok(index % 2 == 1)),
        other => panic!("{other:?}"),
    }
}

fn broker(command: Command) -> Reply {
    match command {
        Command::Group(GroupCommand::AdmitToQueues { group, .. }) => {
            let result = if group == "busy" {
                Err(GroupError::NonEmpty)
            } else {
                Ok(())
            };
            GroupReply::AdmittedToQueues(result).into()
        }
        Command::Topic(TopicCommand::Describe {
            topics: TopicFilter::These(keys),
            auto_create: false,
        }) => topics(keys),
        Command::Queue(command) => {
            assert!(command.queue().is_none_or(|queue| &*queue.group != "busy"));
            queues(&command).into()
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_member_joins_with_topics_and_gets_its_partitions() {
    let mut request = build!(ShareGroupHeartbeatRequest {
        group_id: text("billing"),
        member_id: text("m"),
    });
    let mut talk = Conversation::new();
    assert_eq!(talk.local(&request, 1).error_code, 42);
    request.subscribed_topic_names = Some(vec![text("orders")]);
    let response = talk.round(&request, 1, |command| {
        let Command::Group(GroupCommand::ShareBeat(beat)) = command else {
            panic!("{command:?}")
        };
        assert_eq!((beat.wish, beat.client_id.as_str()), (Wish::Join, "tester"));
        let place = |index| TopicPartition {
            topic: ORDERS,
            partition: PartitionId::new(index),
        };
        let beaten = Beaten {
            member: beat.member,
            epoch: Generation::new(4),
            interval_ms: 5_000,
            assignment: Some([place(0), place(3)].into()),
        };
        GroupReply::Beaten(Ok(beaten)).into()
    });
    assert_eq!(
        (response.member_epoch, response.heartbeat_interval_ms),
        (4, 5_000)
    );
    assert_eq!(
        response.assignment.unwrap().topic_partitions[0].partitions,
        [0, 3]
    );
}

#[test]
fn share_groups_and_consumer_groups_are_described_by_their_own_api_only() {
    for (protocol_type, codes) in [("share", (0, 69)), ("consumer", (69, 0))] {
        let answer = |_| {
            let readers = ReadersView {
                epoch: Generation::new(2),
                target_epoch: Generation::new(2),
                assignor: "simple",
                members: Vec::new(),
            };
            let view = GroupView {
                group: "billing".to_owned(),
                state: GroupState::Empty,
                protocol_type: protocol_type.to_owned(),
                protocol: String::new(),
                members: Vec::new(),
                readers: Some(Box::new(readers)),
                streams: None,
            };
            GroupReply::Described(Ok(view)).into()
        };
        let mut talk = Conversation::new();
        let request = build!(ShareGroupDescribeRequest {
            group_ids: vec![text("billing")]
        });
        let share = talk.converse(&request, 1, answer).groups[0].error_code;
        let request = build!(ConsumerGroupDescribeRequest {
            group_ids: vec![text("billing")]
        });
        assert_eq!(
            (
                share,
                talk.converse(&request, 1, answer).groups[0].error_code
            ),
            codes
        );
    }
}

#[test]
fn all_topics_are_the_partitions_with_a_queue_or_without_a_leader() {
    let named = build!(describe::DescribeShareGroupOffsetsRequestTopic {
        topic_name: text("orders"),
        partitions: vec![3, 2, 100, -1],
    });
    let groups =
        [("all", None), ("named", Some(vec![named])), ("all", None)].map(|(group, topics)| {
            build!(describe::DescribeShareGroupOffsetsRequestGroup {
                group_id: text(group),
                topics
            })
        });
    let request = build!(DescribeShareGroupOffsetsRequest {
        groups: groups.to_vec()
    });
    for (version, lag) in [(0, -1), (1, 7)] {
        let response = Conversation::new().converse(&request, version, broker);
        let shown = response.groups.iter().map(|group| {
            let all = group.topics[0].partitions.iter();
            Vec::from_iter(all.map(|one| (one.start_offset, one.lag, one.error_code)))
        });
        let all = (1..99)
            .step_by(2)
            .map(|start| (start, lag, 0))
            .chain([(-1, -1, 6)]);
        let named = vec![(3, lag, 0), (-1, -1, 0), (-1, -1, 0), (-1, -1, 0)];
        assert_eq!(Vec::from_iter(shown), [all.collect(), named]);
    }
}

#[test]
fn starts_are_set_where_the_request_is_valid_and_only_in_an_empty_group() {
    let partitions =
        [(0, 5), (1, -1), (100, 5), (99, 5), (2, 0)].map(|(partition_index, start_offset)| {
            build!(alter::AlterShareGroupOffsetsRequestPartition {
                partition_index,
                start_offset
            })
        });
    let topic = build!(alter::AlterShareGroupOffsetsRequestTopic {
        topic_name: text("orders"),
        partitions: partitions.to_vec(),
    });
    let mut request = build!(AlterShareGroupOffsetsRequest {
        group_id: text("idle"),
        topics: vec![topic]
    });
    let response = Conversation::new().converse(&request, 0, broker);
    let codes = response.responses[0]
        .partitions
        .iter()
        .map(|one| one.error_code);
    assert_eq!(Vec::from_iter(codes), [0, 42, 3, 6, 0]);
    request.group_id = text("busy");
    assert_eq!(
        Conversation::new().converse(&request, 0, broker).error_code,
        68
    );
}

#[test]
fn offsets_of_a_topic_are_deleted_only_if_every_leader_answers() {
    let topics = ["orders", "missing", "one", "two"];
    let topics = topics.map(|name| {
        build!(DeleteShareGroupOffsetsRequestTopic {
            topic_name: text(name)
        })
    });
    let mut request = build!(DeleteShareGroupOffsetsRequest {
        group_id: text("idle"),
        topics: topics.to_vec()
    });
    let response = Conversation::new().converse(&request, 0, broker);
    let codes = response.responses.iter().map(|one| one.error_code);
    assert_eq!(Vec::from_iter(codes), [6, 3, 3, 0]);
    request.group_id = text("busy");
    assert_eq!(
        Conversation::new().converse(&request, 0, broker).error_code,
        68
    );
}
