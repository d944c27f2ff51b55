//! Tests of conditional appends and of the checks of schemas.
//!
//! Owns: what a core does with a condition, and with a table or without one.
//! Never: parses a schema; the program here accepts the payload `good`.
//! Invariants: none.
//! Source: docs/design/schemas.md#conditional-appends, docs/design/schemas.md#checks-at-produce.

use std::sync::Arc;
use std::time::Duration;

use api::error::AppendError;
use api::partition::AppendIf;
use api::schema::{Allowed, Flaw, Known, Payload, Program, Table, TopicSchemas};
use api::{Catalogue, Command, PartitionCommand, PartitionReply, Reply, SurveyCommand};
use bytes::BytesMut;
use model::batch::{BatchBuilder, BatchProducer, Compression, NewRecord};
use model::ids::{BatchSequence, ProducerEpoch, ProducerId, ShardId};
use model::offset::Offset;

use crate::ask::{append, batch, sequenced};
use crate::rig::Rig;

const GOOD: &[u8] = b"\0\0\0\0\x07good";
const OTHER_ID: &[u8] = b"\0\0\0\0\x08good";

#[derive(Debug)]
struct OnlyGood;

impl Program for OnlyGood {
    fn check(&self, payload: Payload<'_>) -> Result<(), Flaw<'_>> {
        (payload.bytes == b"good")
            .then_some(())
            .ok_or(Flaw::new("it is bad").at("field"))
    }
}

fn conditional(batch: BytesMut, end: u64) -> Command {
    PartitionCommand::AppendIf(Box::new(AppendIf {
        append: append("t", batch),
        expects: api::keys::Expects::End(Offset::new(end)),
    }))
    .into()
}

fn offset_in(reply: Reply) -> Result<u64, AppendError> {
    let Reply::Partition(PartitionReply::Appended(appended)) = reply else {
        panic!("{reply:?}")
    };
    appended.map(|appended| appended.base_offset.get())
}

fn checked(configs: &[(&str, &str)]) -> Rig {
    let mut rig = Rig::new();
    rig.create("t", configs);
    rig
}

/// Hands over a table with these ids that was read a moment later.
fn adopt(rig: &mut Rig, ids: &[u8]) {
    let known = |id: &u8| Known {
        id: (*id).into(),
        guid: [*id; 16],
        program: Some(Arc::new(OnlyGood)),
    };
    let allowed = Arc::new(Allowed {
        subjects: "the subject t-value".to_owned(),
        schemas: ids.iter().map(known).collect(),
    });
    let topics = rig.shard().image().checked_topics().into_iter();
    let table = topics.map(|topic| {
        (
            topic.id,
            TopicSchemas {
                rule: topic.rule,
                key: Arc::clone(&allowed),
                value: Arc::clone(&allowed),
            },
        )
    });
    rig.pass(Duration::from_millis(1));
    let (table, read_at) = (Arc::new(Table::from_iter(table)), rig.deadline(0));
    rig.ask(
        SurveyCommand::AdoptSchemas {
            shard: ShardId::new(0),
            table,
            read_at,
        }
        .into(),
    );
}

fn produce(
    rig: &mut Rig,
    mut builder: BatchBuilder,
    records: &[NewRecord<'_>],
) -> Result<u64, AppendError> {
    records
        .iter()
        .for_each(|record| builder.push(record).unwrap());
    offset_in(rig.ask(PartitionCommand::Append(append("t", builder.build())).into()))
}

fn values(rig: &mut Rig, values: &[&[u8]]) -> Result<u64, AppendError> {
    produce(
        rig,
        BatchBuilder::new(1),
        &Vec::from_iter(values.iter().map(|value| NewRecord::value(1, value))),
    )
}

fn refusal(result: Result<u64, AppendError>) -> (String, Vec<u32>) {
    let Err(AppendError::WrongSchema { why, records }) = result else {
        panic!("{result:?}")
    };
    (why, records)
}

#[test]
fn of_two_writers_with_one_condition_the_second_leaves_no_trace() {
    let mut rig = checked(&[]);
    assert_eq!(offset_in(rig.ask(conditional(batch(1, 2), 0))), Ok(0));
    for stale in [0, 3] {
        assert_eq!(
            offset_in(rig.ask(conditional(batch(1, 1), stale))),
            Err(AppendError::Conflict {
                end: Offset::new(2)
            })
        );
    }
    rig.restart();
    assert_eq!(offset_in(rig.ask(conditional(batch(1, 1), 2))), Ok(2));
}

#[test]
fn a_condition_counts_records_that_are_not_durable_yet() {
    let mut rig = checked(&[]);
    rig.disk.hold = crate::disk::Hold::Writes;
    let first = rig.send(conditional(batch(1, 1), 0));
    assert_eq!(
        offset_in(rig.ask(conditional(batch(1, 1), 0))),
        Err(AppendError::Conflict {
            end: Offset::new(1)
        })
    );
    assert!(rig.answer(first).is_none());
    rig.release();
    assert_eq!(offset_in(rig.answer(first).unwrap()), Ok(0));
}

#[test]
fn a_batch_with_a_sequence_takes_no_condition() {
    let refused = offset_in(checked(&[]).ask(conditional(sequenced(1, 1, (1, 0, 0)), 0)));
    assert!(
        matches!(refused, Err(AppendError::InvalidRecord(_))),
        "{refused:?}"
    );
}

#[test]
fn a_core_without_a_table_for_the_rule_asks_for_a_retry() {
    let mut rig = Rig::new();
    adopt(&mut rig, &[7]);
    rig.create("t", &[("confluent.value.schema.validation", "true")]);
    assert_eq!(values(&mut rig, &[GOOD]), Err(AppendError::SchemaPending));
    adopt(&mut rig, &[7]);
    assert_eq!(values(&mut rig, &[GOOD]), Ok(0));
    rig.restart();
    assert_eq!(values(&mut rig, &[GOOD]), Err(AppendError::SchemaPending));
}

#[test]
fn an_unknown_id_is_refused_only_by_a_table_that_was_read_after_it_came() {
    let mut rig = checked(&[("rapidmq.schema.value", "id")]);
    adopt(&mut rig, &[7, 9]);
    for _ in 0..2 {
        assert_eq!(
            values(&mut rig, &[GOOD, OTHER_ID]),
            Err(AppendError::SchemaPending)
        );
        rig.pass(Duration::from_secs(20));
    }
    adopt(&mut rig, &[7, 9]);
    let (why, records) = refusal(values(
        &mut rig,
        &[GOOD, OTHER_ID, b"\0\0\0\0\x06", b"plain", OTHER_ID],
    ));
    assert_eq!(
        why,
        "the value of record 1 has the schema 8, which is not in the subject t-value (allowed ids: 7, 9); register it there"
    );
    assert_eq!(records, [1, 3, 4]);
    rig.pass(Duration::from_secs(3));
    assert_eq!(
        values(&mut rig, &[OTHER_ID]),
        Err(AppendError::SchemaPending)
    );
    adopt(&mut rig, &[7, 8, 9]);
    assert_eq!(values(&mut rig, &[OTHER_ID]), Ok(0));
}

#[test]
fn compressed_keys_and_values_are_walked_and_nulls_pass() {
    let mut rig = checked(&[
        ("rapidmq.schema.key", "full"),
        ("rapidmq.schema.value", "full"),
    ]);
    adopt(&mut rig, &[7]);
    let packed = || BatchBuilder::new(1).compression(Compression::Lz4);
    let fine = [NewRecord::tombstone(1, GOOD), NewRecord::value(1, GOOD)];
    let (why, _) = refusal(produce(
        &mut rig,
        packed(),
        &[fine[0], NewRecord::keyed(1, b"\0\0\0\0\x07bad", GOOD)],
    ));
    assert_eq!(
        why,
        "the key of record 1 does not match its schema 7 at `field`: it is bad"
    );
    assert!(
        refusal(produce(&mut rig, packed(), &[NewRecord::value(1, b"")]))
            .0
            .contains("has no schema id")
    );
    assert_eq!(produce(&mut rig, packed(), &fine), Ok(0));
}

#[test]
fn a_header_may_name_the_schema_and_wins_over_the_prefix() {
    let mut rig = checked(&[("rapidmq.schema.value", "full")]);
    adopt(&mut rig, &[7]);
    let guid = [&[1][..], &[7; 16]].concat();
    let headers = [(&b"__value_schema_id"[..], Some(&guid[..]))];
    let record = |value| NewRecord {
        headers: &headers,
        ..NewRecord::value(1, value)
    };
    assert_eq!(
        produce(&mut rig, BatchBuilder::new(1), &[record(b"good")]),
        Ok(0)
    );
    assert_eq!(
        refusal(produce(&mut rig, BatchBuilder::new(1), &[record(GOOD)])).1,
        [0]
    );
}

#[test]
fn a_second_batch_does_not_overtake_a_deferred_first_and_a_duplicate_is_not_checked_again() {
    let mut rig = checked(&[("rapidmq.schema.value", "id")]);
    let send = |rig: &mut Rig, sequence| {
        let producer = BatchProducer {
            id: ProducerId::new(1),
            epoch: ProducerEpoch::new(0),
            base_sequence: Some(BatchSequence::new(sequence)),
        };
        produce(
            rig,
            BatchBuilder::new(1).producer(producer),
            &[NewRecord::value(1, GOOD)],
        )
    };
    assert_eq!(send(&mut rig, 0), Err(AppendError::SchemaPending));
    adopt(&mut rig, &[7]);
    assert_eq!(send(&mut rig, 1), Err(AppendError::SchemaPending));
    assert_eq!([send(&mut rig, 0), send(&mut rig, 1)], [Ok(0), Ok(1)]);
    adopt(&mut rig, &[]);
    assert_eq!(send(&mut rig, 1), Ok(1));
}

#[test]
fn a_deferred_batch_of_a_forgotten_producer_is_not_overtaken() {
    let mut rig = checked(&[("rapidmq.schema.value", "id")]);
    adopt(&mut rig, &[7]);
    let send = |rig: &mut Rig, sequence, value| {
        let producer = BatchProducer {
            id: ProducerId::new(1),
            epoch: ProducerEpoch::new(0),
            base_sequence: Some(BatchSequence::new(sequence)),
        };
        produce(
            rig,
            BatchBuilder::new(1).producer(producer),
            &[NewRecord::value(1, value)],
        )
    };
    assert_eq!(
        send(&mut rig, 100, OTHER_ID),
        Err(AppendError::SchemaPending)
    );
    assert_eq!(send(&mut rig, 101, GOOD), Err(AppendError::SchemaPending));
    adopt(&mut rig, &[7, 8]);
    assert_eq!(send(&mut rig, 100, OTHER_ID), Ok(0));
    assert_eq!(send(&mut rig, 101, GOOD), Ok(1));
}

#[test]
fn a_checked_batch_may_inflate_to_eight_mebibytes() {
    let mut rig = checked(&[("rapidmq.schema.value", "id")]);
    adopt(&mut rig, &[7]);
    let mut send = |mebibytes: usize| {
        let key = vec![0; mebibytes << 20];
        let mut builder = BatchBuilder::new(1).compression(Compression::Lz4);
        builder.push(&NewRecord::keyed(1, &key, GOOD)).unwrap();
        let mut append = append("t", builder.build());
        append.inspect_bytes_max = model::limits::DECOMPRESSED_BYTES_MAX;
        offset_in(rig.ask(PartitionCommand::Append(append).into()))
    };
    assert!(send(8).is_err());
    assert_eq!(send(7), Ok(0));
}
