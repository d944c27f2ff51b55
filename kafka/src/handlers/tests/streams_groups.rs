//! Heartbeats of streams groups.
//!
//! Owns: the rules for a request; the creation of internal topics.
//! Never: part of the product.
//! Invariants: no clocks, no sleeps, no ports.
//! Source: KIP-1071.

use api::error::MetadataError;
use api::group::streams::{Status, StreamsBeaten};
use api::metadata::NewTopic;
use api::{Command, GroupCommand, GroupReply};
use kafka_wire::StreamsGroupHeartbeatRequest as Request;
use kafka_wire::streams_group_heartbeat_request::{Subtopology, TaskIds, Topology};

use crate::codec::build;
use crate::conversation::{Conversation, text};

fn joining() -> Request {
    let subtopologies = vec![build!(Subtopology {
        source_topics: vec![text("orders")]
    })];
    build!(Request {
        group_id: text("g"),
        member_id: text("m"),
        rebalance_timeout_ms: 60_000,
        topology: Some(build!(Topology { subtopologies })),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
    })
}

fn parts(request: &mut Request) -> &mut Vec<Subtopology> {
    &mut request.topology.as_mut().unwrap().subtopologies
}

fn staying(request: &mut Request) -> &mut Request {
    (request.member_epoch, request.topology) = (3, None);
    request
}

#[test]
fn a_request_that_breaks_a_rule_is_refused_without_the_coordinator() {
    let check = |change: fn(&mut Request), code, why| {
        let mut request = joining();
        change(&mut request);
        let response = Conversation::new().local(&request, 0);
        let message = response.error_message.unwrap();
        assert!(message.as_str().contains(why), "{message:?}");
        assert_eq!(response.error_code, code, "{why}");
    };
    check(|it| it.member_id = text(" "), 42, "member id");
    check(|it| it.member_epoch = -3, 42, "below -2");
    check(|it| it.member_epoch = -2, 42, "instance id");
    check(|it| it.member_epoch = 1, 42, "only then");
    check(|it| it.topology = None, 42, "topology");
    check(|it| it.rebalance_timeout_ms = -1, 42, "timeout");
    check(|it| it.warmup_tasks = None, 42, "empty lists");
    check(|it| staying(it).warmup_tasks = None, 42, "together");
    check(
        |it| {
            staying(it).active_tasks = Some(vec![build!(TaskIds {
                partitions: vec![-1]
            })])
        },
        42,
        "these tasks",
    );
    check(
        |it| parts(it)[0].source_topic_regex.push(text("o.*")),
        42,
        "regular",
    );
    check(
        |it| parts(it).extend_from_within(..),
        130,
        "two subtopologies",
    );
}

#[test]
fn missing_topics_are_created_and_a_failure_is_told_in_the_status() {
    let exists = MetadataError::TopicExists("log".into());
    let refused = MetadataError::QuotaExceeded;
    let told = format!("Missing. Creating log failed: {refused}.");
    // Version 0 must not get the status for tags: KAFKA-20744.
    for (version, error, codes, detail) in [
        (0, exists, &[3][..], "Missing."),
        (1, refused, &[3, 6], &told),
    ] {
        let statuses = [Status::MissingInternalTopics, Status::MissingClientTags];
        let beaten = Box::new(StreamsBeaten {
            statuses: statuses.map(|status| (status, "Missing.".into())).into(),
            missing_topics: vec![NewTopic {
                name: "log".into(),
                partitions: Some(4),
                replication_factor: None,
                assignment: Vec::new(),
                configs: Vec::new(),
            }],
            ..StreamsBeaten::default()
        });
        let response = Conversation::new().converse(&joining(), version, |command| match command {
            Command::Group(GroupCommand::StreamsBeat(_)) => {
                GroupReply::StreamsBeaten(Ok(beaten.clone())).into()
            }
            Command::Topic(create) => create.refused(&error).unwrap().into(),
            other => panic!("{other:?}"),
        });
        let statuses = response.status.unwrap();
        assert!(statuses.iter().map(|one| &one.status_code).eq(codes));
        assert_eq!(
            (response.error_code, statuses[0].status_detail.as_str()),
            (0, detail)
        );
    }
}
