//! The metadata quorum and features.
//!
//! Owns: the responses to tools that manage Kafka's controllers.
//! Never: part of the product.
//! Invariants: no clocks, no sleeps, no ports.
//! Source: KIP-595, KIP-584; answers of Apache Kafka 4.4.

use api::cluster::{QuorumMember, QuorumView};
use api::error::MetadataError;
use api::metadata::BrokerEndpoint;
use api::{ClusterCommand, ClusterReply, Command, Reply};
use kafka_wire::describe_quorum_request::{PartitionData, TopicData};
use kafka_wire::update_features_request::FeatureUpdateKey;
use kafka_wire::{DescribeQuorumRequest, UpdateFeaturesRequest};
use model::ids::BrokerId;

use crate::codec::build;
use crate::conversation::{Conversation, text};

fn asked(topics: &[(&str, &[i32])]) -> DescribeQuorumRequest {
    let partition = |index: &i32| {
        build!(PartitionData {
            partition_index: *index
        })
    };
    let topics = topics.iter().map(|(name, partitions)| {
        build!(TopicData {
            topic_name: text(name),
            partitions: partitions.iter().map(partition).collect(),
        })
    });
    build!(DescribeQuorumRequest {
        topics: topics.collect()
    })
}

fn answer(command: Command, leader: Option<u32>) -> Reply {
    assert!(matches!(command, Command::Cluster(ClusterCommand::Quorum)));
    let member = |id, log_end| QuorumMember {
        broker: BrokerId::new(id),
        log_end,
        heard_ms_ago: (id < 3).then_some(42 - log_end),
        caught_up_ms_ago: (id < 3).then_some(10 * (42 - log_end)),
    };
    let view = QuorumView {
        leader: leader.map(BrokerId::new),
        term: 5,
        committed: 41,
        voters: vec![member(1, 42), member(2, 40)],
        observers: vec![member(3, 7)],
    };
    let endpoint = |id| BrokerEndpoint {
        id: BrokerId::new(id),
        host: format!("b{id}"),
        port: 9_092,
        rack: None,
        listeners: Vec::new(),
    };
    ClusterReply::Quorum(Ok((view, vec![endpoint(1), endpoint(3)]))).into()
}

#[test]
fn the_quorum_is_described_at_every_version() {
    let request = asked(&[("__cluster_metadata", &[0])]);
    for version in 0..=2 {
        let mut conversation = Conversation::new();
        let response = conversation.round(&request, version, |command| answer(command, Some(1)));
        assert_eq!(response.error_code, 0);
        let [topic] = response.topics.as_slice() else {
            panic!("{response:?}")
        };
        assert_eq!(topic.topic_name.as_str(), "__cluster_metadata");
        let partition = &topic.partitions[0];
        let head = (
            partition.leader_id,
            partition.leader_epoch,
            partition.high_watermark,
        );
        assert_eq!((partition.error_code, head), (0, (1, 5, 41)));
        let seen = |member: &kafka_wire::describe_quorum_response::ReplicaState| {
            let times = (member.last_fetch_timestamp, member.last_caught_up_timestamp);
            (member.replica_id, member.log_end_offset, times)
        };
        let ago = |ms: i64| {
            if version == 0 {
                -1
            } else {
                1_700_000_000_000 - ms
            }
        };
        let voters: Vec<_> = partition.current_voters.iter().map(seen).collect();
        assert_eq!(
            voters,
            [(1, 42, (ago(0), ago(0))), (2, 40, (ago(2), ago(20)))]
        );
        let observers: Vec<_> = partition.observers.iter().map(seen).collect();
        assert_eq!(observers, [(3, 7, (-1, -1))]);
        let nodes = response.nodes.iter().map(|node| {
            let listener = &node.listeners[0];
            (node.node_id, listener.host.as_str(), listener.port)
        });
        let expected: &[_] = match version {
            2 => &[(1, "b1", 9_092)],
            _ => &[],
        };
        assert_eq!(nodes.collect::<Vec<_>>(), expected);
    }
}

#[test]
fn only_the_metadata_log_has_a_quorum() {
    for topics in [
        &[("__cluster_metadata", &[1_i32][..])][..],
        &[("__cluster_metadata", &[0, 1])],
        &[("orders", &[0])],
        &[("__cluster_metadata", &[0]), ("orders", &[0])],
    ] {
        let response = Conversation::new().local(&asked(topics), 2);
        assert_eq!(response.error_code, 0);
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        let codes: Vec<_> = partitions.map(|partition| partition.error_code).collect();
        let count = topics.iter().map(|(_, partitions)| partitions.len()).sum();
        assert_eq!(codes, vec![3; count], "{topics:?}");
    }
}

#[test]
fn a_quorum_without_leader_or_answer_is_an_error_for_all() {
    let request = asked(&[("__cluster_metadata", &[0])]);
    let response = Conversation::new().round(&request, 2, |command| answer(command, None));
    assert_eq!((response.error_code, response.topics.len()), (5, 0));
    let response = Conversation::new().round(&request, 2, |_| {
        ClusterReply::Quorum(Err(MetadataError::TimedOut)).into()
    });
    assert_eq!((response.error_code, response.topics.len()), (7, 0));
}

#[test]
fn features_stay_at_their_level_and_say_why() {
    let cases = [
        (("transaction.version", 2, 1), 0),
        (("transaction.version", 2, 2), 0),
        (("transaction.version", 2, 3), 0),
        (("transaction.version", 1, 1), 95),
        (("transaction.version", 1, 2), 95),
        (("transaction.version", 0, 3), 95),
        (("transaction.version", 3, 1), 95),
        (("transaction.version", -1, 1), 95),
        (("transaction.version", 2, 0), 95),
        (("transaction.version", 2, 4), 95),
        (("metadata.version", 20, 1), 95),
        (("", 0, 1), 95),
    ];
    for ((name, level, kind), code) in cases {
        for version in 1..=2 {
            let update = build!(FeatureUpdateKey {
                feature: text(name),
                max_version_level: level,
                upgrade_type: kind,
            });
            let request = build!(UpdateFeaturesRequest {
                feature_updates: vec![update],
                validate_only: true,
            });
            let response = Conversation::new().local(&request, version);
            let case = format!("{name} {level} {kind} v{version}");
            assert_eq!(response.error_code, code, "{case}");
            assert_eq!(response.error_message.is_some(), code != 0, "{case}");
            let results = usize::from(code == 0 && version < 2);
            assert_eq!(response.results.len(), results, "{case}");
        }
    }
}

#[test]
fn the_level_of_the_cluster_is_raised_by_the_broker_and_a_refusal_says_why() {
    let update = build!(FeatureUpdateKey {
        feature: text("rapidmq.version"),
        max_version_level: 2,
    });
    let mut request = build!(UpdateFeaturesRequest {
        feature_updates: vec![update.clone()],
        validate_only: true,
    });
    let lacking = MetadataError::InvalidRequest("broker 3 lacks it".to_owned());
    for (outcome, code) in [
        (Ok(()), 0),
        (Err(lacking), 95),
        (Err(MetadataError::TimedOut), 7),
    ] {
        let response = Conversation::new().round(&request, 1, |command| {
            let Command::Cluster(ClusterCommand::RaiseLevel(raise)) = command else {
                panic!("{command:?}");
            };
            assert_eq!((raise.level, raise.is_dry_run), (2, true));
            ClusterReply::LevelRaised(outcome.clone()).into()
        });
        assert_eq!(response.error_code, code);
        assert_eq!(response.results.len(), usize::from(code == 0));
    }
    request.feature_updates.push(update);
    assert_eq!(Conversation::new().local(&request, 1).error_code, 95);
}

#[test]
fn one_feature_that_is_refused_refuses_all() {
    let update = |name, level| {
        build!(FeatureUpdateKey {
            feature: text(name),
            max_version_level: level,
        })
    };
    let request = build!(UpdateFeaturesRequest {
        feature_updates: vec![update("transaction.version", 2), update("nonsense", 1)],
    });
    let response = Conversation::new().local(&request, 0);
    assert_eq!((response.error_code, response.results.len()), (95, 0));
    let message = response.error_message.expect("a reason");
    assert!(message.contains("\"nonsense\""), "{message:?}");
}
