//! Logs of the coordinators, as they write them.

use std::collections::BTreeSet;

use api::group::consumer::{Beat, Wish};
use api::group::{Commit, GroupCommand, MemberKey, OffsetToCommit, Position};
use api::metadata::TopicKey;
use api::transaction::{Begin, TransactionCommand};
use api::{Caller, Origin, Ticket};
use broker::BrokerConfig;
use broker::coordinator::{Guest, Host, Output, Place, Topics};
use broker::group::{GroupConfig, Groups};
use broker::txn::{Asked, TransactionConfig, Transactions};
use model::ids::{ConnectionId, PartitionId, ProducerId, ShardId, TopicId, TopicPartition};
use model::time::{Instant, Now, Timestamp};
use rapidmq_fuzz::coordinator_log::encode;
use rapidmq_fuzz::group_members::streams_beat;

use crate::Seed;

/// Source, repartition topic, changelog and a join, as edges for [`streams_beat`].
const TOPOLOGY: &[u8] = &[0, 0, 0, 0, 1, 1, 1, 2, 1, 1, 0, 2, 1, 3, 3, 1, 4, 0x11];

struct Catalog;

impl Topics for Catalog {
    fn resolve(&self, key: &TopicKey) -> Option<(String, TopicId, u32)> {
        let name = if let TopicKey::Name(name) = key {
            name
        } else {
            "topic"
        };
        Some((name.to_owned(), TopicId::from_bytes([7; 16]), 1))
    }

    fn keeper_of(&self, _group: &str) -> Option<(String, PartitionId)> {
        None
    }
}

/// The records that a coordinator writes for these commands.
fn written<G: Guest>(mut host: Host<G>, command: G::Command) -> Vec<u8> {
    let partition = TopicPartition {
        topic: TopicId::from_bytes([9; 16]),
        partition: PartitionId::new(0),
    };
    let now = Now {
        instant: Instant::from_nanos(1),
        wall: Timestamp::from_millis(1_700_000_000_000),
    };
    let caller = Caller {
        shard: ShardId::new(0),
        connection: ConnectionId::new(1),
    };
    let ticket = Ticket(1);
    let origin = Origin { caller, ticket };
    host.begin_load(partition);
    host.finish_load(now, partition, &Catalog);
    let place = Place {
        now,
        origin,
        partition,
    };
    host.handle_command(place, command, &Catalog);
    let mut log = Vec::new();
    while let Some(output) = host.poll_output() {
        if let Output::Append { records, .. } = output {
            for record in records {
                let value = record.value.as_deref();
                let flags = u8::from(value.is_none());
                log.extend(encode(flags, &record.key, value.unwrap_or_default()));
            }
        }
    }
    assert!(!log.is_empty(), "the command is written down");
    log
}

pub(crate) fn logs() -> Vec<Seed> {
    let commit = GroupCommand::Commit(Commit {
        key: MemberKey {
            group: "group".to_owned(),
            generation: None,
            member: String::new(),
            instance: None,
        },
        offsets: vec![OffsetToCommit {
            topic: TopicKey::Name("topic".to_owned()),
            partition: PartitionId::new(0),
            position: Position {
                offset: 7,
                leader_epoch: -1,
            },
            metadata: "text".to_owned(),
        }],
        transaction: None,
    });
    let joins = GroupCommand::Beat(Box::new(Beat {
        principal: None,
        group: "group".to_owned(),
        member: "member".to_owned(),
        wish: Wish::Join,
        instance: Some("instance".to_owned()),
        rack: None,
        client_id: "client".to_owned(),
        client_host: "/127.0.0.1".to_owned(),
        rebalance_timeout_ms: Some(60_000),
        topics: Some(BTreeSet::from(["topic".to_owned()])),
        pattern: Some("t.*".to_owned()),
        assignor: Some("range".to_owned()),
        owned: Some(BTreeSet::new()),
    }));
    let begin = TransactionCommand::Begin(Begin {
        id: "payments".to_owned(),
        timeout_ms: 60_000,
        known: None,
    });
    let asked = Asked {
        command: begin,
        fresh: Some(ProducerId::new(5)),
    };
    let mut config = GroupConfig::from(&BrokerConfig::default());
    config.initial_rebalance_delay = std::time::Duration::ZERO;
    let groups = || Groups::new(config.clone(), 1);
    let transactions = Transactions::new(TransactionConfig::default());
    let offset = written(Host::new(groups()), commit);
    let members = written(Host::new(groups()), joins);
    let transaction = written(Host::new(transactions), asked);
    let thread = GroupCommand::StreamsBeat(Box::new(streams_beat(4, TOPOLOGY)));
    vec![
        ("streams".to_owned(), written(Host::new(groups()), thread)),
        ("offset".to_owned(), offset),
        ("members".to_owned(), members),
        ("transaction".to_owned(), transaction),
        ("queue".to_owned(), side_log()),
    ]
}

/// A snapshot and two updates, each with one run.  spec: docs/format.md#side-log-records
fn side_log() -> Vec<u8> {
    let letter = [&[3, 0][..], &[0; 8], b"\x01\x03\0\0\0why\0"].concat();
    let states: [&[u8]; 3] = [&[1, 50, 0, 0, 0], &[2], &letter];
    let record = |(slot, state): (u8, &[u8])| {
        let span = [u64::from(slot) * 2, u64::from(slot) * 2 + 3].map(u64::to_le_bytes);
        let value = [
            &[1][..],
            &[0; 100],
            &[1, 0, 0, 0],
            &span[0],
            &span[1],
            &[1, 0, 0],
            state,
        ];
        encode(0, &[1, 1, 0, 0, 0, b'g', 0, slot, 0], &value.concat())
    };
    (0..).zip(states).flat_map(record).collect()
}

/// Scripts for the target `group_members`.
pub(crate) fn scripts() -> Vec<Seed> {
    let step = |kind: u8, who: u8, bytes: &[u8]| {
        let length = u16::try_from(bytes.len()).expect("short").to_be_bytes();
        [&[kind, who], &length, bytes].concat()
    };
    let topics: &[u8] = b"\0\0\0\x01\0\x05topic";
    let owned = [topics, b"\0\0\0\x01\0\0\0\0"].concat();
    let subscription = [b"\0\x01", topics, &[0; 4], &owned].concat();
    let assignment = [&b"\0\x01"[..], &owned, &[0; 4]].concat();
    let migration = [
        step(0, 0, &subscription),
        step(1, 0, &assignment),
        step(6, 0, b""),
        step(2, 1, b"t[a-z]+(ic|s)?"),
        step(0, 4, &subscription),
        step(1, 0, b""),
        step(7, 0, b""),
        step(2, 0xf9, b""),
        step(8, 60, b""),
    ];
    let streams = [
        step(3, 4, TOPOLOGY),
        step(8, 2, b""),
        step(3, 1, TOPOLOGY),
        step(3, 0x14, b"!"),
        step(7, 0, b""),
        step(3, 0xf4, b""),
        step(3, 6, TOPOLOGY),
        step(4, 0, b""),
        step(8, 60, b""),
        step(0, 0, &subscription),
    ];
    let share = [
        step(10, 0, b""),
        step(9, 1, b"topic other"),
        step(9, 2, b"topic"),
        step(7, 0, b""),
        step(4, 0, b""),
        step(9, 0xf9, b""),
        step(8, 60, b""),
        step(5, 0, b""),
    ];
    vec![
        ("share".to_owned(), share.concat()),
        ("migration".to_owned(), migration.concat()),
        ("streams".to_owned(), streams.concat()),
    ]
}
