//! The bound of a core, which a test through commands would need minutes to reach.
//!
//! Owns: the test that counts the queues of a core up to its limit.
//! Never: writes a side log.
//! Invariants: none.
//! Source: docs/design/queues.md#proof.

use std::sync::Arc;

use api::metadata::TopicKey;
use api::queue::QueueKey;
use api::{Caller, Reply, Ticket};
use model::ids::{BrokerId, MetaIndex, PartitionId, ShardId, TopicId};
use model::offset::Offset;
use storage::disk::MemoryDisk;
use storage::recovery::recover;
use storage::{Store, StoreConfig};

use super::*;
use crate::metadata::{Image, MetadataCommand, StateMachine, TopicSpec};
use crate::{BrokerConfig, ShardConfig};

const TP: TopicPartition = TopicPartition {
    topic: TopicId::from_bytes([7; 16]),
    partition: PartitionId::new(0),
};

fn shard_that_leads() -> Shard {
    let (shard, own) = (ShardId::new(0), BrokerId::new(1));
    let registration = MetadataCommand::RegisterBroker {
        broker: own,
        incarnation: [1; 16],
        host: "localhost".to_owned(),
        port: 9092,
        rack: None,
        is_clean: true,
    };
    let creation = MetadataCommand::CreateTopics(vec![TopicSpec {
        name: "t".to_owned(),
        id: TP.topic,
        is_internal: false,
        assignment: vec![vec![own]],
        configs: Vec::new(),
    }]);
    let mut image = Image::default();
    for (index, command) in (1..).zip([registration, creation]) {
        image = StateMachine::apply(&image, MetaIndex::new(index), &command).0;
    }
    let recovered = recover(&mut MemoryDisk::new(), shard, 0).unwrap();
    let store = Store::open(StoreConfig::default(), recovered, Now::default());
    let config = ShardConfig {
        shard,
        shards: 1,
        broker: Arc::new(BrokerConfig::default()),
        seed: 1,
        secret: [1; 32],
    };
    Shard::new(config, store, Arc::new(image), Now::default())
}

#[test]
fn a_core_refuses_more_than_200000_queues_until_one_is_deleted() {
    let (mut shard, mut board) = (shard_that_leads(), Board::default());
    let log = shard.directory.log_of(TP).unwrap();
    shard.queues.core.queues = 199_999;
    let mut refusal = |command| {
        let origin = Origin {
            caller: Caller::guest(ShardId::new(0), 1),
            ticket: Ticket(1),
        };
        shard.with_stage(Now::default(), log, |_, cx| {
            board.handle(cx, origin, command);
            board.serve(cx);
        });
        shard.outputs.drain(..).find_map(|output| match output {
            Output::Reply {
                reply: Reply::Queue(reply),
                ..
            } => reply.error().map(ToString::to_string),
            _ => None,
        })
    };
    let key = |group: &str| QueueKey {
        group: group.into(),
        topic: TopicKey::Id(TP.topic),
        partition: TP.partition,
    };
    let start = |group| QueueCommand::SetStart {
        queue: key(group),
        start: Offset::ZERO,
    };
    assert_eq!(refusal(start("last")), None);
    assert!(refusal(start("extra")).is_some_and(|why| why.contains("core has 200000 queues")));
    assert_eq!(refusal(start("last")), None, "an existing queue goes on");
    assert_eq!(refusal(QueueCommand::Delete(key("last"))), None);
    assert_eq!(refusal(start("extra")), None);
}
