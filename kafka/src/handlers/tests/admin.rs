//! Tests of administrative requests.
//!
//! Owns: pages of topics, elections, reassignments, directories, resources with configuration.
//! Never: part of the product.
//! Invariants: no clocks, no sleeps, no ports.
//! Source: docs/design/kafka.md#administration.

use api::error::{MetadataError, PartitionError};
use api::metadata::{ConfigResource, TopicFilter, TopicKey, TopicView};
use api::moves::Moving;
use api::partition::ActiveProducer;
use api::survey::{PartitionRow, Traffic};
use api::{
    ClusterCommand, ClusterReply, Command, ConfigCommand, ConfigReply, PartitionCommand,
    PartitionReply, Reply, SurveyCommand, SurveyReply, TopicCommand,
};
use kafka_wire::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_wire::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use kafka_wire::describe_producers_request::TopicRequest as DescribedTopic;
use kafka_wire::describe_topic_partitions_request::{Cursor, TopicRequest};
use kafka_wire::elect_leaders_request::TopicPartitions;
use kafka_wire::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use kafka_wire::{
    AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, DescribeLogDirsRequest,
    DescribeProducersRequest, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
    ElectLeadersRequest, ListConfigResourcesRequest, ListPartitionReassignmentsRequest,
};
use model::ids::{BrokerId, PartitionId, ProducerEpoch, ProducerId, TopicPartition};
use model::offset::Offset;

use super::cluster::{topic, view};
use crate::codec::build;
use crate::conversation::{Conversation, text};

/// Topics with three partitions each, the last of which has no leader.
fn answer(names: &[&str]) -> impl Fn(Command) -> Reply {
    let known: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
    move |command| {
        let Command::Topic(TopicCommand::Describe {
            topics,
            auto_create,
        }) = command
        else {
            panic!("{command:?}")
        };
        assert!(!auto_create);
        let all = || {
            known
                .iter()
                .map(|name| TopicKey::Name(name.clone()))
                .collect()
        };
        let asked: Vec<TopicKey> = match topics {
            TopicFilter::All => all(),
            TopicFilter::These(asked) => asked,
        };
        let found = asked.into_iter().map(|key| {
            let TopicKey::Name(name) = &key else {
                panic!("{key:?}")
            };
            let found: Result<TopicView, _> = match known.contains(name) {
                true => Ok(topic(name)),
                false => Err(MetadataError::UnknownTopic),
            };
            (key, found)
        });
        view(found.collect())
    }
}

fn page(
    topics: &[&str],
    limit: i32,
    cursor: Option<(&str, i32)>,
) -> DescribeTopicPartitionsResponse {
    let topics = topics
        .iter()
        .map(|name| build!(TopicRequest { name: text(name) }));
    let cursor = cursor.map(|(topic, partition_index)| {
        build!(Cursor {
            topic_name: text(topic),
            partition_index,
        })
    });
    let request = build!(DescribeTopicPartitionsRequest {
        topics: topics.collect(),
        response_partition_limit: limit,
        cursor,
    });
    Conversation::new().converse(&request, 0, answer(&["a", "b"]))
}

#[test]
fn topics_come_in_pages_that_end_within_a_topic() {
    let count = topic("a").partitions.len();
    let shown = |page: &DescribeTopicPartitionsResponse| {
        let topics = page.topics.iter();
        let topics = topics.map(|topic| {
            (
                topic.name.clone().unwrap_or_default().as_str().to_owned(),
                topic.error_code,
                topic.partitions.len(),
            )
        });
        let next = page.next_cursor.as_ref();
        let next = next.map(|next| (next.topic_name.as_str().to_owned(), next.partition_index));
        (topics.collect::<Vec<_>>(), next)
    };
    let whole = i32::try_from(count).unwrap();
    let a = ("a".to_owned(), 0, count);
    let b = ("b".to_owned(), 0, count);
    assert_eq!(
        shown(&page(&[], 2_000, None)),
        (vec![a.clone(), b.clone()], None)
    );
    assert_eq!(
        shown(&page(&[], whole, None)),
        (vec![a.clone()], Some(("b".to_owned(), 0)))
    );
    assert_eq!(
        shown(&page(&[], 0, None)),
        (vec![("a".to_owned(), 0, 1)], Some(("a".to_owned(), 1)))
    );
    let rest = ("a".to_owned(), 0, count - 1);
    assert_eq!(
        shown(&page(&[], 2_000, Some(("a", 1)))),
        (vec![rest, b.clone()], None)
    );
    // The requested topics are sorted by name; a missing one has its error.
    let unknown = ("aa".to_owned(), 3, 0);
    assert_eq!(
        shown(&page(&["b", "aa", "a"], 2_000, None)),
        (vec![a, unknown, b], None)
    );
    // A cursor must be among them, and at a partition.
    for cursor in [("c", 0), ("b", -1)] {
        let refused = build!(DescribeTopicPartitionsRequest {
            topics: vec![build!(TopicRequest { name: text("b") })],
            response_partition_limit: 10,
            cursor: Some(build!(Cursor {
                topic_name: text(cursor.0),
                partition_index: cursor.1
            })),
        });
        let response = Conversation::new().local(&refused, 0);
        assert_eq!(response.topics[0].error_code, 42);
    }
}

#[test]
fn an_unclean_election_finds_the_leader_there_is() {
    let wanted = |name: &str, partitions| {
        build!(TopicPartitions {
            topic: text(name),
            partitions
        })
    };
    let request = build!(ElectLeadersRequest {
        election_type: 1,
        topic_partitions: Some(vec![wanted("a", vec![0, 9]), wanted("c", vec![0])]),
    });
    let response = Conversation::new().converse(&request, 2, answer(&["a"]));
    let codes = response
        .replica_election_results
        .iter()
        .flat_map(|topic| &topic.partition_result);
    let codes: Vec<i16> = codes.map(|one| one.error_code).collect();
    assert_eq!(codes, [84, 3, 3]);
    let odd = build!(ElectLeadersRequest { election_type: 7 });
    assert_eq!(Conversation::new().local(&odd, 2).error_code, 42);
}

#[test]
fn each_reassignment_gets_its_own_outcome() {
    let to = |partition_index, replicas| {
        build!(ReassignablePartition {
            partition_index,
            replicas
        })
    };
    let partitions = vec![
        to(0, Some(vec![-1])),
        to(1, Some(vec![2, 1])),
        to(-1, None),
        to(2, None),
    ];
    let request = build!(AlterPartitionReassignmentsRequest {
        allow_replication_factor_change: false,
        topics: vec![build!(ReassignableTopic {
            name: text("a"),
            partitions
        })],
    });
    let response = Conversation::new().converse(&request, 1, |command| {
        let Command::Cluster(ClusterCommand::Reassign(wanted)) = command else {
            panic!("{command:?}");
        };
        assert!(wanted.keeps_factor);
        let each = wanted.moves.into_iter();
        let each = each.map(|one| one.target.map(drop).ok_or(MetadataError::NotMoving));
        ClusterReply::Reassigned(Ok(each.collect())).into()
    });
    let codes = response.responses[0]
        .partitions
        .iter()
        .map(|one| one.error_code);
    assert_eq!(codes.collect::<Vec<_>>(), [39, 0, 3, 85]);
}

#[test]
fn the_named_moves_are_listed_in_the_terms_of_kafka() {
    let moving = |partition| Moving {
        topic: "a".to_owned(),
        partition: PartitionId::new(partition),
        original: [1, 2].map(BrokerId::new).into(),
        target: [3, 2].map(BrokerId::new).into(),
        removing: vec![BrokerId::new(1)],
        awaited: Vec::new(),
        throttle: None,
    };
    let request = build!(ListPartitionReassignmentsRequest {
        topics: Some(vec![build!(ListPartitionReassignmentsTopics {
            name: text("a"),
            partition_indexes: vec![1, 7],
        })]),
    });
    let response = Conversation::new().converse(&request, 0, |_| {
        ClusterReply::Moves(Ok(vec![moving(0), moving(1)])).into()
    });
    let [one] = &response.topics[0].partitions[..] else {
        panic!("{response:?}");
    };
    assert_eq!(
        (one.partition_index, &one.replicas[..]),
        (1, &[3, 2, 1][..])
    );
    assert_eq!(
        (&one.adding_replicas[..], &one.removing_replicas[..]),
        (&[3][..], &[1][..])
    );
}

#[test]
fn there_is_one_directory_with_the_bytes_of_each_partition() {
    let mut pages = vec![vec![2_u32, 0], vec![], vec![1], vec![]].into_iter();
    let describe = answer(&["a"]);
    let everything = build!(DescribeLogDirsRequest { topics: None });
    let response = Conversation::new().converse(&everything, 4, |command| match command {
        Command::Survey(SurveyCommand::Space { .. }) => {
            Reply::Survey(SurveyReply::Space(Some((10, 90))))
        }
        Command::Survey(SurveyCommand::Replicas { .. }) => {
            let rows = pages
                .next()
                .unwrap_or_default()
                .into_iter()
                .map(|index| PartitionRow {
                    compacted_upto: Offset::ZERO,
                    partition: TopicPartition {
                        topic: topic("a").id,
                        partition: PartitionId::new(index),
                    },
                    log_start: Offset::ZERO,
                    high_watermark: Offset::new(1),
                    bytes: 100 + u64::from(index),
                    newest: None,
                    traffic: Traffic::default(),
                });
            Reply::Survey(SurveyReply::Partitions(rows.collect()))
        }
        other => describe(other),
    });
    let [directory] = &response.results[..] else {
        panic!("{response:?}")
    };
    assert_eq!((directory.usable_bytes, directory.total_bytes), (10, 90));
    let partitions = directory.topics[0].partitions.iter();
    let sizes: Vec<_> = partitions
        .map(|one| (one.partition_index, one.partition_size))
        .collect();
    // As many shards as the conversation has were asked.
    assert_eq!(sizes.first(), Some(&(0, 100)));
    assert!(sizes.contains(&(2, 102)), "{sizes:?}");

    let dir = |path: &str| {
        let topics = vec![build!(AlterReplicaLogDirTopic {
            name: text("a"),
            partitions: vec![0, 9]
        })];
        build!(AlterReplicaLogDir {
            path: text(path),
            topics
        })
    };
    let request = build!(AlterReplicaLogDirsRequest {
        dirs: vec![dir(""), dir("/elsewhere")]
    });
    let response = Conversation::new().converse(&request, 2, answer(&["a"]));
    let codes = response
        .results
        .iter()
        .flat_map(|topic| &topic.partitions)
        .map(|one| one.error_code);
    assert_eq!(codes.collect::<Vec<_>>(), [0, 3, 57, 57]);
}

#[test]
fn producers_are_shown_by_partition() {
    let topic = build!(DescribedTopic {
        name: text("a"),
        partition_indexes: vec![0, 1, -1],
    });
    let request = build!(DescribeProducersRequest {
        topics: vec![topic]
    });
    let response = Conversation::new().converse(&request, 0, |command| {
        let Command::Partition(PartitionCommand::Producers { partition, .. }) = command else {
            panic!("{command:?}")
        };
        let producer = ActiveProducer {
            id: ProducerId::new(7),
            epoch: ProducerEpoch::new(2),
            last_sequence: Some(9),
            last_used_ms: 1_000,
            coordinator_epoch: Some(4),
            transaction: Some(Offset::new(8)),
        };
        Reply::Partition(PartitionReply::Producers(match partition.get() {
            0 => Ok(vec![producer]),
            _ => Err(PartitionError::UnknownTopicOrPartition),
        }))
    });
    let partitions = &response.topics[0].partitions;
    let codes = partitions.iter().map(|one| one.error_code);
    assert_eq!(codes.collect::<Vec<_>>(), [0, 3, 3]);
    let [producer] = &partitions[0].active_producers[..] else {
        panic!("{response:?}")
    };
    let shown = (
        producer.producer_id,
        producer.producer_epoch,
        producer.last_sequence,
    );
    assert_eq!(shown, (7, 2, 9));
    assert_eq!(
        (
            producer.coordinator_epoch,
            producer.current_txn_start_offset
        ),
        (4, 8)
    );
}

#[test]
fn topics_brokers_groups_and_client_metrics_have_configuration() {
    let list = |resource_types, version| {
        let request = build!(ListConfigResourcesRequest { resource_types });
        let known = answer(&["a"]);
        let response = Conversation::new().converse(&request, version, |command| match command {
            Command::Config(ConfigCommand::List) => ConfigReply::Listed(Ok(vec![
                ConfigResource::Group("g".to_owned()),
                ConfigResource::ClientMetrics("m".to_owned()),
            ]))
            .into(),
            command => known(command),
        });
        let resources = response.config_resources.iter();
        let resources =
            resources.map(|one| (one.resource_type, one.resource_name.as_str().to_owned()));
        (response.error_code, resources.collect::<Vec<_>>())
    };
    // Version 0 knows no types.
    assert_eq!(list(vec![], 0), (0, vec![(16, "m".to_owned())]));
    let all = vec![
        (32, "g".to_owned()),
        (16, "m".to_owned()),
        (2, "a".to_owned()),
        (4, "1".to_owned()),
        (8, "1".to_owned()),
    ];
    assert_eq!(list(vec![], 1), (0, all));
    assert_eq!(list(vec![4], 1), (0, vec![(4, "1".to_owned())]));
    assert_eq!(list(vec![32], 1), (0, vec![(32, "g".to_owned())]));
    assert_eq!(list(vec![3], 1), (35, vec![]));
}
