//! The bytes of errands and answers.
//!
//! Owns: round trips, and the inputs that must be refused.
//! Never: part of the product.
//! Invariants: no clocks, no sleeps, no ports.
//! Source: docs/design/failover.md#errands.

use api::PartitionReply;
use api::error::{AppendError, ReadError};
use api::metadata::TopicKey;
use api::partition::{Acks, Append, Fetched, Scrutiny};
use model::batch::{BatchBuilder, BatchError, BatchInfo, NewRecord};
use model::ids::{BrokerId, PartitionId, ProducerId, ShardId};
use model::offset::Offset;

use super::*;

const ERRAND: Errand = Errand {
    from: PeerCore {
        broker: BrokerId::new(2),
        shard: ShardId::new(1),
    },
    number: (MetaIndex::new(7), 9),
    leader_epoch: LeaderEpoch::new(3),
    wait_ms: 5,
};

fn append() -> Command {
    let mut builder = BatchBuilder::new(1);
    builder.push(&NewRecord::value(1, b"value")).unwrap();
    let batch = builder.build();
    PartitionCommand::Append(Append {
        topic: TopicKey::Name("t".into()),
        partition: PartitionId::new(4),
        acks: Acks::All,
        timeout_ms: 6,
        info: BatchInfo::parse(&batch).unwrap(),
        batch,
        inspect_bytes_max: 8,
        scrutiny: Scrutiny::Records(2),
        transaction: None,
    })
    .into()
}

fn carried(reply: PartitionReply) -> Result<String, DecodeError> {
    Answer::decode(&Answer::Reply(reply.into()).encode()).map(|answer| format!("{answer:?}"))
}

#[test]
fn an_errand_of_version_1_has_these_bytes() {
    let bytes = ERRAND.encode(&GroupCommand::Delete { group: "g".into() }.into());
    let expected: &[&[u8]] = &[
        &[1],
        &[2, 0, 0, 0, 1, 0],
        &7_u64.to_le_bytes(),
        &9_u64.to_le_bytes(),
        &[3, 0, 0, 0, 5, 0, 0, 0],
        &[1, 3, 1, 0, 0, 0, b'g'],
    ];
    assert_eq!(bytes, expected.concat());
}

#[test]
fn an_append_arrives_whole_or_not_at_all() {
    let mut bytes = ERRAND.encode(&append()).to_vec();
    assert_eq!(
        format!("{:?}", Errand::decode(&bytes).unwrap()),
        format!("{:?}", (ERRAND, append()))
    );
    assert!((0..bytes.len()).all(|cut| Errand::decode(&bytes[..cut]).is_err()));
    assert!(Errand::decode(&[&bytes[..], &[0]].concat()).is_err());
    assert!(Errand::decode(&[&[VERSION + 1], &bytes[1..]].concat()).is_err());
    let value = bytes.windows(5).position(|five| five == b"value").unwrap();
    bytes[value] ^= 1;
    assert!(Errand::decode(&bytes).is_err());
}

#[test]
fn fetched_records_keep_their_bounds_and_aborted_transactions() {
    let fetched = Fetched {
        records: vec![Bytes::from("ab"), Bytes::from("c")].into(),
        bytes: 3,
        high_watermark: Offset::new(9),
        last_stable: Offset::new(8),
        log_start: Offset::new(1),
        diverging: None,
        aborted: vec![(ProducerId::new(4), Offset::new(2))],
    };
    let text = format!("{fetched:?}");
    assert!(
        carried(PartitionReply::Fetched(Ok(fetched)))
            .unwrap()
            .contains(&text)
    );
}

#[test]
fn an_offset_beyond_the_range_of_kafka_is_refused() {
    let offset = Offset::new(u64::MAX);
    assert!(carried(PartitionReply::Fetched(Err(ReadError::Damaged { offset }))).is_err());
}

#[test]
fn the_fault_of_a_batch_travels_as_text() {
    let error = AppendError::Batch(BatchError::Inconsistent("count"));
    let text = error.to_string();
    assert!(
        carried(PartitionReply::Appended(Err(error)))
            .unwrap()
            .contains(&text)
    );
}
