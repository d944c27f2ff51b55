//! Groups of the consumer protocol.
//!
//! Owns: its two requests, at every version.
//! Never: part of the product.
//! Invariants: no clocks, no sleeps, no ports.
//! Source: docs/design/kafka.md#newer-protocols.

use std::collections::BTreeSet;

use api::error::GroupError;
use api::group::consumer::{AssignedTopic, Beaten, Dialect, ReaderView, ReadersView, Wish};
use api::group::{GroupState, GroupView};
use api::{Command, GroupCommand, GroupReply, Reply};
use kafka_wire::consumer_group_heartbeat_request::TopicPartitions;
use kafka_wire::{ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest};
use model::ids::{Generation, PartitionId, TopicId, TopicPartition};

use crate::codec::{Uuid, build};
use crate::conversation::{Conversation, text};

const TOPIC: TopicId = TopicId::from_bytes([7; 16]);

fn places(partitions: &[u32]) -> BTreeSet<TopicPartition> {
    let place = |partition: &u32| TopicPartition {
        topic: TOPIC,
        partition: PartitionId::new(*partition),
    };
    partitions.iter().map(place).collect()
}

fn joining() -> ConsumerGroupHeartbeatRequest {
    build!(ConsumerGroupHeartbeatRequest {
        group_id: text("g"),
        member_id: text("m"),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec![text("orders")]),
        topic_partitions: Some(Vec::new()),
    })
}

fn changed(
    change: impl FnOnce(&mut ConsumerGroupHeartbeatRequest),
) -> ConsumerGroupHeartbeatRequest {
    let mut request = joining();
    change(&mut request);
    request
}

#[test]
fn a_member_says_what_changed_and_hears_what_it_is_to_read() {
    for version in 0..=1 {
        let owned = build!(TopicPartitions {
            topic_id: Uuid::from_bytes([7; 16]),
            partitions: vec![0, 1, -1],
        });
        let request = build!(ConsumerGroupHeartbeatRequest {
            group_id: text("g"),
            member_id: text("m"),
            member_epoch: 4,
            instance_id: Some(text("i")),
            rebalance_timeout_ms: -1,
            subscribed_topic_regex: (version >= 1).then(|| text("o.*")),
            topic_partitions: Some(vec![owned]),
        });
        let response = Conversation::new().round(&request, version, |command| {
            let Command::Group(GroupCommand::Beat(beat)) = command else {
                panic!("{command:?}")
            };
            assert_eq!(beat.wish, Wish::Stay(Generation::new(4)));
            assert_eq!((beat.topics, beat.rebalance_timeout_ms), (None, None));
            assert_eq!(beat.pattern.is_some(), version >= 1);
            assert_eq!(beat.owned, Some(places(&[0, 1])));
            assert_eq!(
                (beat.client_id.as_str(), beat.client_host.as_str()),
                ("tester", "/10.0.0.7")
            );
            Reply::Group(GroupReply::Beaten(Ok(Beaten {
                member: "m".into(),
                epoch: Generation::new(5),
                interval_ms: 5_000,
                assignment: Some(places(&[1, 2])),
            })))
        });
        assert_eq!((response.error_code, response.member_epoch), (0, 5));
        let assignment = response.assignment.expect("news");
        assert_eq!(assignment.topic_partitions.len(), 1);
        assert_eq!(assignment.topic_partitions[0].partitions, [1, 2]);
    }
}

#[test]
fn who_leaves_hears_its_own_word_again() {
    for (epoch, wish) in [(-1, Wish::Leave), (-2, Wish::Pause)] {
        let request = build!(ConsumerGroupHeartbeatRequest {
            group_id: text("g"),
            member_id: text("m"),
            instance_id: Some(text("i")),
            member_epoch: epoch,
        });
        let response = Conversation::new().round(&request, 1, |command| {
            let Command::Group(GroupCommand::Beat(beat)) = command else {
                panic!("{command:?}")
            };
            assert_eq!(beat.wish, wish);
            Reply::Group(GroupReply::Beaten(Ok(Beaten {
                member: "m".into(),
                epoch: Generation::new(5),
                interval_ms: 5_000,
                assignment: None,
            })))
        });
        assert_eq!((response.member_epoch, response.assignment), (epoch, None));
    }
}

#[test]
fn a_request_that_does_not_say_what_it_must_is_refused_with_the_reason() {
    let cases = [
        (ConsumerGroupHeartbeatRequest::default(), "member id"),
        (
            build!(ConsumerGroupHeartbeatRequest {
                member_id: text("m")
            }),
            "group id",
        ),
        (
            changed(|request| request.instance_id = Some(text(""))),
            "instance id",
        ),
        (
            changed(|request| request.rack_id = Some(text(""))),
            "rack id",
        ),
        (changed(|request| request.member_epoch = -3), "member epoch"),
        (changed(|request| request.member_epoch = -2), "instance id"),
        (
            changed(|request| request.rebalance_timeout_ms = -1),
            "rebalance timeout",
        ),
        (
            changed(|request| request.topic_partitions = None),
            "own no partition",
        ),
        (
            changed(|request| request.subscribed_topic_names = None),
            "regular expression",
        ),
    ];
    for (request, why) in cases {
        let response = Conversation::new().local(&request, 1);
        assert_eq!(response.error_code, 42, "{why}");
        let message = response.error_message.expect("a reason");
        assert!(message.contains(why), "{message}: {why}");
    }
    let mut old = joining();
    old.member_id = text("");
    let refused = Reply::Group(GroupReply::Beaten(Err(GroupError::FencedEpoch)));
    let mut refused = Some(refused);
    let response = Conversation::new().round(&old, 0, |_| refused.take().expect("once"));
    assert_eq!(
        response.error_code, 110,
        "version 0 may leave the id to the coordinator"
    );
}

#[test]
fn groups_are_described_with_what_each_member_reads_and_is_to_read() {
    let assigned = |partitions: &[u32]| AssignedTopic {
        id: TOPIC,
        name: "orders".into(),
        partitions: partitions.iter().copied().map(PartitionId::new).collect(),
    };
    for version in 0..=1 {
        let request = build!(ConsumerGroupDescribeRequest {
            group_ids: vec![text("new"), text("classic"), text("new")],
        });
        let response = Conversation::new().converse(&request, version, |command| {
            let Command::Group(GroupCommand::Describe { group }) = command else {
                panic!("{command:?}")
            };
            let member = ReaderView {
                member: "m".into(),
                instance: Some("i".into()),
                rack: None,
                epoch: None,
                client_id: "c".into(),
                client_host: "/10.0.0.7".into(),
                topics: vec!["orders".into()],
                pattern: None,
                assignment: vec![assigned(&[0, 1])],
                target: vec![assigned(&[0])],
                dialect: Dialect::Classic,
            };
            let readers = ReadersView {
                epoch: Generation::new(5),
                target_epoch: Generation::new(4),
                assignor: "uniform",
                members: vec![member],
            };
            Reply::Group(GroupReply::Described(Ok(GroupView {
                state: GroupState::Assigning,
                protocol_type: "consumer".into(),
                protocol: "uniform".into(),
                members: Vec::new(),
                readers: (group == "new").then(|| Box::new(readers)),
                streams: None,
                group,
            })))
        });
        assert_eq!(response.groups.len(), 2);
        assert_eq!(
            response.groups[1].error_code, 69,
            "classic groups have a request of their own"
        );
        let group = &response.groups[0];
        assert_eq!(
            (group.group_state.as_str(), group.assignor_name.as_str()),
            ("Assigning", "uniform")
        );
        assert_eq!((group.group_epoch, group.assignment_epoch), (5, 4));
        let member = &group.members[0];
        assert_eq!(
            (member.member_epoch, member.member_type),
            (-2, version.clamp(0, 1) as i8 - 1)
        );
        assert_eq!(member.assignment.topic_partitions[0].partitions, [0, 1]);
        assert_eq!(
            member.target_assignment.topic_partitions[0]
                .topic_name
                .as_str(),
            "orders"
        );
    }
}
