//! The APIs of transactions: their commands, and the error codes of each version.
//!
//! Owns: one conversation per API and outcome.
//! Never: part of the product.
//! Invariants: no clocks, no sleeps, no ports.
//! Source: docs/design/kafka.md#transactions.

use api::error::{AppendError, GroupError, TransactionError};
use api::group::OffsetToCommit;
use api::metadata::TopicKey;
use api::transaction::{
    End, Enrolment, Identity, TransactionListing, TransactionState, TransactionView, Wanted,
};
use api::{
    Command, CoordinatorCommand, CoordinatorReply, GroupCommand, GroupReply, PartitionCommand,
    PartitionReply, Reply, TransactionCommand, TransactionReply,
};
use kafka_wire::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_wire::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_wire::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use kafka_wire::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, DescribeTransactionsRequest, EndTxnRequest,
    FindCoordinatorRequest, InitProducerIdRequest, ListTransactionsRequest, TxnOffsetCommitRequest,
    WriteTxnMarkersRequest,
};
use kafka_wire_core::Uuid;
use model::batch::Outcome;
use model::ids::{PartitionId, ProducerEpoch, ProducerId, TopicId};
use model::time::Timestamp;

use crate::codec::build;
use crate::conversation::{Conversation, text};

const ME: Identity = Identity {
    id: ProducerId::new(7),
    epoch: ProducerEpoch::new(3),
};

fn done(result: Result<(), TransactionError>) -> Reply {
    TransactionReply::Done(result).into()
}

fn identity(result: Result<Identity, TransactionError>) -> Reply {
    TransactionReply::Identity(result).into()
}

/// Error 90 is for clients that know it.
fn fenced(version: i16, first: i16) -> i16 {
    if version < first { 47 } else { 90 }
}

#[test]
fn coordinators_of_transactions_are_looked_up_as_such() {
    let request = build!(FindCoordinatorRequest {
        key: text("tx"),
        key_type: 1
    });
    let response = Conversation::new().round(&request, 2, |command| {
        assert!(matches!(
            command,
            Command::Coordinator(CoordinatorCommand::FindTransaction { id }) if id == "tx"
        ));
        CoordinatorReply::Found(Err(GroupError::NotAvailable)).into()
    });
    assert_eq!(response.error_code, 15);
}

#[test]
fn a_transactional_producer_begins_at_every_version() {
    for version in 0..=5 {
        let request = build!(InitProducerIdRequest {
            transactional_id: Some(text("tx")),
            transaction_timeout_ms: 9,
        });
        let mut talk = Conversation::new();
        let response = talk.round(&request, version, |command| {
            let Command::Transaction(TransactionCommand::Begin(begin)) = command else {
                panic!("{command:?}")
            };
            assert_eq!(
                (begin.id.as_str(), begin.timeout_ms, begin.known),
                ("tx", 9, None)
            );
            identity(Ok(ME))
        });
        assert_eq!(
            (
                response.error_code,
                response.producer_id,
                response.producer_epoch
            ),
            (0, 7, 3)
        );
        let refused = talk.round(&request, version, |_| {
            identity(Err(TransactionError::Fenced))
        });
        assert_eq!(refused.error_code, fenced(version, 4));
    }
}

#[test]
fn partitions_are_added_together_or_not_at_all() {
    let topic = |name: &str, partitions: &[i32]| {
        build!(AddPartitionsToTxnTopic {
            name: text(name),
            partitions: partitions.to_vec(),
        })
    };
    for version in 0..=3 {
        let request = build!(AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: text("tx"),
            v3_and_below_producer_id: 7,
            v3_and_below_producer_epoch: 3,
            v3_and_below_topics: vec![topic("a", &[0, 1]), topic("b", &[-1])],
        });
        let ask = |reply: Reply| {
            let mut talk = Conversation::new();
            let response = talk.round(&request, version, |command| {
                let Command::Transaction(TransactionCommand::Add(add)) = command else {
                    panic!("{command:?}")
                };
                assert_eq!((add.producer, add.partitions.len()), (ME, 3));
                reply
            });
            let topics = response.results_by_topic_v3_and_below;
            let results = topics.iter().flat_map(|topic| &topic.results_by_partition);
            let codes = results.map(|result| result.partition_error_code);
            codes.collect::<Vec<_>>()
        };
        assert_eq!(ask(done(Ok(()))), [0, 0, 0]);
        let code = fenced(version, 2);
        assert_eq!(ask(done(Err(TransactionError::Fenced))), [code; 3]);
        let missing = vec![("b".to_owned(), PartitionId::new(u32::MAX))];
        assert_eq!(ask(TransactionReply::Missing(missing).into()), [55, 55, 3]);
    }
}

#[test]
fn a_group_is_added_by_its_name() {
    let request = build!(AddOffsetsToTxnRequest {
        transactional_id: text("tx"),
        producer_id: 7,
        producer_epoch: 3,
        group_id: text("g"),
    });
    let response = Conversation::new().round(&request, 4, |command| {
        assert!(matches!(
            command,
            Command::Transaction(TransactionCommand::AddGroup { group, producer: ME, .. }) if group == "g"
        ));
        done(Err(TransactionError::Ending))
    });
    assert_eq!(response.error_code, 51);
    let nobody = build!(AddOffsetsToTxnRequest { producer_id: -1 });
    assert_eq!(Conversation::new().local(&nobody, 4).error_code, 49);
}

#[test]
fn the_end_names_the_next_epoch_from_version_5_on() {
    for version in 0..=5 {
        let request = build!(EndTxnRequest {
            transactional_id: text("tx"),
            producer_id: 7,
            producer_epoch: 3,
            committed: true,
        });
        let mut talk = Conversation::new();
        let response = talk.round(&request, version, |command| {
            let Command::Transaction(TransactionCommand::End(end)) = command else {
                panic!("{command:?}")
            };
            let enrolment = match version {
                5 => Enrolment::Implicit,
                _ => Enrolment::Explicit,
            };
            let expected = End {
                id: "tx".to_owned(),
                producer: ME,
                wanted: Wanted::Commit,
                enrolment,
            };
            assert_eq!(end, expected);
            identity(Ok(ME))
        });
        let next = if version == 5 { (7, 3) } else { (-1, -1) };
        assert_eq!((response.producer_id, response.producer_epoch), next);
        let refused = talk.round(&request, version, |_| {
            identity(Err(TransactionError::Fenced))
        });
        assert_eq!(refused.error_code, fenced(version, 2));
    }
}

#[test]
fn offsets_of_a_transaction_go_to_their_group_with_its_name() {
    let partition = |partition_index| {
        build!(TxnOffsetCommitRequestPartition {
            partition_index,
            committed_offset: 5,
        })
    };
    for version in 0..=6 {
        let request = build!(TxnOffsetCommitRequest {
            transactional_id: text("tx"),
            group_id: text("g"),
            producer_id: 7,
            producer_epoch: 3,
            topics: vec![build!(TxnOffsetCommitRequestTopic {
                name: text("t"),
                topic_id: Uuid::from_bytes([5; 16]),
                partitions: vec![partition(0), partition(-1)],
            })],
        });
        let ask = |error: GroupError| {
            let response = Conversation::new().round(&request, version, |command| {
                let Command::Group(GroupCommand::Commit(commit)) = command else {
                    panic!("{command:?}")
                };
                let (membership, producer) = commit.transaction.expect("a transaction");
                assert_eq!((membership.id.as_str(), producer), ("tx", ME));
                assert_eq!(commit.key.generation, None);
                let topic = match version {
                    6 => TopicKey::Id(TopicId::from_bytes([5; 16])),
                    _ => TopicKey::Name("t".to_owned()),
                };
                assert_eq!(commit.offsets[0].topic, topic);
                let each = |one: OffsetToCommit| (one.topic, one.partition, Err(error));
                let results = commit.offsets.into_iter().map(each);
                GroupReply::OffsetsCommitted(results.collect()).into()
            });
            let results = response.topics[0].partitions.iter();
            results.map(|one| one.error_code).collect::<Vec<_>>()
        };
        let not_member = if version < 4 { 48 } else { 120 };
        for (error, code) in [
            (TransactionError::NotMember, not_member),
            (TransactionError::Fenced, 47),
            (TransactionError::Ending, 14),
            (TransactionError::NotCoordinator, 14),
        ] {
            assert_eq!(ask(error.into()), [code, 3], "{error:?} v{version}");
        }
        let not_found = if version < 6 { 22 } else { 69 };
        assert_eq!(ask(GroupError::NotFound), [not_found, 3]);
        let stale = if version < 6 { 22 } else { 113 };
        assert_eq!(ask(GroupError::StaleEpoch), [stale, 3]);
    }
}

fn listing(id: &str, state: TransactionState) -> TransactionListing {
    TransactionListing {
        id: id.to_owned(),
        producer: ME,
        state,
        started: Some(Timestamp::from_millis(1_699_999_990_000)),
    }
}

#[test]
fn transactions_are_listed_by_state_producer_age_and_name() {
    let ask = |request: &ListTransactionsRequest| {
        let response = Conversation::new().converse(request, 2, |command| {
            let Command::Coordinator(CoordinatorCommand::ListTransactions { shard }) = command
            else {
                panic!("{command:?}")
            };
            let listed = match shard.get() {
                0 => vec![listing("b", TransactionState::Ongoing)],
                1 => vec![listing("a", TransactionState::Empty)],
                _ => Vec::new(),
            };
            CoordinatorReply::Transactions(Ok(listed)).into()
        });
        let found = response.transaction_states.iter();
        let found = found.map(|one| one.transactional_id.as_str().to_owned());
        (response.error_code, found.collect::<Vec<_>>())
    };
    let found = |ids: &[&str]| (0, ids.iter().map(|id| (*id).to_owned()).collect::<Vec<_>>());
    let any = || {
        build!(ListTransactionsRequest {
            duration_filter: -1
        })
    };
    assert_eq!(ask(&any()), found(&["a", "b"]));
    let mut wanted = any();
    wanted.state_filters = vec![text("Ongoing"), text("Odd")];
    assert_eq!(ask(&wanted), found(&["b"]));
    wanted = any();
    wanted.producer_id_filters = vec![8];
    assert_eq!(ask(&wanted), found(&[]));
    for (duration, ids) in [(9_999, vec!["a", "b"]), (10_000, vec![])] {
        wanted = any();
        wanted.duration_filter = duration;
        assert_eq!(ask(&wanted), found(&ids));
    }
    wanted = any();
    wanted.transactional_id_pattern = Some(text("[a-z]"));
    assert_eq!(ask(&wanted), found(&["a", "b"]));
    wanted.transactional_id_pattern = Some(text("b|c"));
    assert_eq!(ask(&wanted), found(&["b"]));
    wanted.transactional_id_pattern = Some(text("["));
    assert_eq!(Conversation::new().local(&wanted, 2).error_code, 128);
    wanted = any();
    wanted.state_filters = vec![text("Odd")];
    let response = Conversation::new().local(&wanted, 2);
    assert_eq!(response.unknown_state_filters, [text("Odd")]);
}

#[test]
fn a_transaction_is_described_with_its_partitions() {
    let request = build!(DescribeTransactionsRequest {
        transactional_ids: vec![text("a"), text("b")]
    });
    let response = Conversation::new().converse(&request, 0, |command| {
        let Command::Transaction(TransactionCommand::Describe { id }) = command else {
            panic!("{command:?}")
        };
        let part = |topic: &str, partition| (topic.to_owned(), PartitionId::new(partition));
        TransactionReply::Described(match id.as_str() {
            "a" => Ok(TransactionView {
                listing: listing("a", TransactionState::PrepareAbort),
                timeout_ms: 60_000,
                partitions: vec![part("t", 0), part("t", 2), part("u", 1)],
            }),
            _ => Err(TransactionError::UnknownId),
        })
        .into()
    });
    let [known, unknown] = &response.transaction_states[..] else {
        panic!("{response:?}")
    };
    assert_eq!(unknown.error_code, 105);
    assert_eq!(known.transaction_state, text("PrepareAbort"));
    assert_eq!(known.topics[0].partitions, [0, 2]);
    assert_eq!(known.topics[1].partitions, [1]);
}

#[test]
fn an_operator_ends_a_transaction_partition_by_partition() {
    for version in 1..=2 {
        let request = build!(WriteTxnMarkersRequest {
            markers: vec![build!(WritableTxnMarker {
                producer_id: 7,
                producer_epoch: 3,
                coordinator_epoch: 9,
                topics: vec![build!(WritableTxnMarkerTopic {
                    name: text("t"),
                    partition_indexes: vec![0, 1, -1],
                })],
            })]
        });
        let response = Conversation::new().converse(&request, version, |command| {
            let Command::Partition(PartitionCommand::EndTransaction(end)) = command else {
                panic!("{command:?}")
            };
            assert_eq!((end.producer, end.outcome), (ME, Outcome::Aborted));
            PartitionReply::TransactionEnded(match end.partition.get() {
                0 => Ok(()),
                _ => Err(AppendError::ProducerFenced),
            })
            .into()
        });
        let results = response.markers[0].topics[0].partitions.iter();
        let codes: Vec<_> = results.map(|one| one.error_code).collect();
        assert_eq!(codes, [0, 47, 42]);
    }
}
