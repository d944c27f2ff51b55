//! Delayed records and schedules as clients see them.
//!
//! Owns: the tests of parking, hiding, publishing, cancelling and holding on one broker.
//! Never: looks at the table of a leader.
//! Invariants: time moves only when a test says so.
//! Source: docs/design/delays.md#proof.

use std::time::Duration;

use api::delay::{DelayCommand, DelayError, DelayWish, Waitlist};
use api::error::{AppendError, DeleteRecordsError};
use api::metadata::{ConfigChange, ConfigOp, ConfigResource};
use api::partition::{Append, DeleteRecords, Fetch, Fetched, Isolation, OffsetQuery, Uncommitted};
use api::{Command, ConfigCommand, ConfigReply, PartitionCommand, PartitionReply, Reply};
use bytes::BytesMut;
use model::batch::{BatchBuilder, BatchProducer, Batches, Compression, NewRecord, Records};
use model::ids::{BatchSequence, ProducerEpoch, ProducerId};
use model::limits::DECOMPRESSED_BYTES_MAX;
use model::offset::Offset;

use crate::ask::{P0, append, fetch, large_batch, named, offsets};
use crate::disk::Hold;
use crate::rig::Rig;

pub(crate) const ON: (&str, &str) = ("rapidmq.headers.enable", "true");
const SECOND: Duration = Duration::from_secs(1);

/// Adds records, each given as its value and one header `name=value`. The value is also the key.
pub(crate) fn with_headers(mut builder: BatchBuilder, records: &[(&str, &str)]) -> BytesMut {
    for (value, header) in records {
        let (name, text) = header.split_once('=').unwrap_or(("plain", ""));
        let record = NewRecord {
            headers: &[(name.as_bytes(), Some(text.as_bytes()))],
            ..NewRecord::keyed(1_700_000_000_000, value.as_bytes(), value.as_bytes())
        };
        builder.push(&record).unwrap();
    }
    builder.build()
}

pub(crate) fn records(records: &[(&str, &str)]) -> BytesMut {
    with_headers(BatchBuilder::new(0), records)
}

/// What a client delivers of an answer to a fetch at `from`, as `value@offset`.
pub(crate) fn delivered(fetched: &Fetched, from: u64) -> Vec<String> {
    let (mut found, mut scratch, mut aborted) = (Vec::new(), Vec::new(), Uncommitted::of(fetched));
    for batch in fetched.records.iter().flat_map(|chunk| Batches::new(chunk)) {
        let (info, bytes) = batch.unwrap();
        if info.is_transactional && aborted.has(&info) {
            continue;
        }
        let all = Records::open(bytes, &info, &mut scratch)
            .unwrap()
            .map(Result::unwrap);
        let wanted = all.filter(|one| one.offset(&info).get() >= from);
        found.extend(wanted.map(|one| {
            format!(
                "{}@{}",
                one.key.unwrap_or(b"").escape_ascii(),
                one.offset(&info)
            )
        }));
    }
    found
}

pub(crate) fn wish(wish: DelayWish) -> PartitionCommand {
    PartitionCommand::Delay(DelayCommand {
        topic: named("t"),
        partition: P0,
        wish,
    })
}

fn rig(configs: &[(&str, &str)]) -> Rig {
    let mut rig = Rig::new();
    rig.create("t", configs);
    rig
}

impl Rig {
    fn put(&mut self, all: &[(&str, &str)]) -> u64 {
        self.append("t", records(all)).unwrap().base_offset.get()
    }

    fn refusal(&mut self, header: &str) -> String {
        match self.append("t", records(&[("a", ""), ("b", header)])) {
            Err(AppendError::InvalidRecord(why)) => why,
            other => panic!("{other:?}"),
        }
    }

    /// Reads from the log start, and must reach the high watermark.
    pub(crate) fn consume(&mut self) -> Vec<String> {
        let mut next = self
            .list("t", OffsetQuery::Earliest)
            .unwrap()
            .offset
            .unwrap()
            .get();
        let mut all = Vec::new();
        loop {
            let fetched = self.fetch(fetch("t", next)).unwrap();
            all.extend(delivered(&fetched, next));
            let Some((_, last)) = offsets(&fetched).pop() else {
                assert_eq!(next, fetched.high_watermark.get());
                return all;
            };
            next = last + 1;
        }
    }

    fn waiting(&mut self) -> Waitlist {
        match self.ask(wish(DelayWish::List(10)).into()) {
            Reply::Partition(PartitionReply::Waiting(list)) => list.unwrap(),
            other => panic!("{other:?}"),
        }
    }

    fn cancel_at(&mut self, offset: u64) -> Result<(), DelayError> {
        match self.ask(wish(DelayWish::Cancel(Offset::new(offset))).into()) {
            Reply::Partition(PartitionReply::Cancelled(result)) => result,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn purge(&mut self) -> Result<Offset, DeleteRecordsError> {
        let deletion = DeleteRecords {
            topic: named("t"),
            partition: P0,
            before: None,
        };
        match self.ask(PartitionCommand::DeleteRecords(deletion).into()) {
            Reply::Partition(PartitionReply::RecordsDeleted(result)) => result,
            other => panic!("{other:?}"),
        }
    }

    /// Replaces all configs of the topic; `false` if that is refused.
    fn replace_configs(&mut self, configs: &[(&str, &str)]) -> bool {
        let set =
            |(key, value): &(&str, &str)| (key.to_string(), ConfigOp::Set, Some(value.to_string()));
        let changes = vec![ConfigChange {
            resource: ConfigResource::Topic("t".to_owned()),
            is_replacement: true,
            changes: configs.iter().map(set).collect(),
        }];
        let validate_only = false;
        match self.ask(Command::Config(ConfigCommand::Alter {
            changes,
            validate_only,
        })) {
            Reply::Config(ConfigReply::Altered(each)) => each[0].is_ok(),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_mixed_batch_shows_its_delayed_records_when_they_are_due_and_not_before() {
    let kinds = [
        (Compression::None, ("message.timestamp.type", "CreateTime")),
        (
            Compression::Zstd,
            ("message.timestamp.type", "LogAppendTime"),
        ),
        (Compression::Gzip, ("compression.type", "lz4")),
        (Compression::Snappy, ("rapidmq.durability", "memory")),
    ];
    for (codec, config) in kinds {
        let mut rig = rig(&[ON, config]);
        let all = [
            ("late", "rmq-delay=2s"),
            ("now", ""),
            ("soon", "rmq-delay=1000"),
        ];
        let batch = with_headers(BatchBuilder::new(0).compression(codec), &all);
        rig.append("t", batch).unwrap();
        rig.pass(SECOND - Duration::from_millis(1));
        assert_eq!(rig.consume(), ["now@1"], "{config:?}");
        rig.pass(Duration::from_millis(1));
        assert_eq!(rig.consume(), ["now@1", "soon@3"], "{config:?}");
        rig.pass(SECOND);
        assert_eq!(rig.consume(), ["now@1", "soon@3", "late@4"], "{config:?}");
        let meters = rig.meters().shard;
        assert_eq!(
            (meters.delayed_published.get(), meters.delayed_waiting.get()),
            (2, 0)
        );
    }
}

#[test]
fn a_wrong_instruction_is_refused_with_record_header_and_fix() {
    let mut off = rig(&[]);
    assert_eq!(
        off.refusal("rmq-delay=1s"),
        "record 1: topic t ignores rmq-delay; fix: rapidmq topic alter t --set rapidmq.headers.enable=true"
    );
    assert_eq!(off.put(&[("a", "rmq-ttl=whatever")]), 0);
    let mut on = rig(&[ON]);
    let wrong = [
        ("rmq-delay=soon", "rmq-delay is `soon`"),
        ("rmq-ttl=-1", "rmq-ttl is `-1`"),
        ("rmq-delay=8d", "rapidmq.delay.max.ms"),
        ("rmq-delay=4294967297", "rapidmq.delay.max.ms"),
        ("rmq-delay=9223372036854775807", "rapidmq.delay.max.ms"),
        ("rmq-deliver-at=1800000000", "not seconds"),
        ("rmq-schedule=61 * * * *", "minutes from 0 to 59"),
    ];
    for (header, named) in wrong {
        let why = on.refusal(header);
        assert!(
            why.starts_with("record 1: ") && why.contains(named) && why.contains("; fix: "),
            "{why}"
        );
    }
    assert_eq!(on.put(&[("a", "")]), 0);
}

#[test]
fn the_retry_of_an_idempotent_producer_waits_once() {
    let mut rig = rig(&[ON]);
    let producer = BatchProducer {
        id: ProducerId::new(1),
        epoch: ProducerEpoch::new(0),
        base_sequence: Some(BatchSequence::new(0)),
    };
    for _ in 0..3 {
        let batch = with_headers(
            BatchBuilder::new(0).producer(producer),
            &[("a", "rmq-delay=1s")],
        );
        assert_eq!(rig.append("t", batch).unwrap().base_offset, Offset::ZERO);
        rig.pass(SECOND / 2);
        rig.restart();
    }
    rig.pass(SECOND * 5);
    assert_eq!(rig.consume(), ["a@1"]);
}

#[test]
fn a_reader_crosses_a_long_hidden_range_in_bounded_steps_and_a_backup_gets_it_whole() {
    let mut rig = rig(&[ON, ("segment.bytes", "262144")]);
    let filler = "x".repeat(20_000);
    for _ in 0..60 {
        rig.put(&[(&filler, "rmq-delay=1h")]);
    }
    rig.put(&[("end", "")]);
    rig.restart();
    let first = rig.fetch(fetch("t", 1)).unwrap();
    assert!(matches!(offsets(&first)[..], [(0, last)] if last < 59));
    assert_eq!(rig.consume(), ["end@60"]);
    let stored = Fetch {
        isolation: Isolation::Stored,
        ..fetch("t", 0)
    };
    assert_eq!(offsets(&rig.fetch(stored).unwrap())[0], (0, 0));
    let found = rig.list("t", OffsetQuery::AtTimestamp(0)).unwrap();
    assert_eq!(found.offset, Some(Offset::new(60)));
}

#[test]
fn copies_that_a_crash_took_are_made_again_and_no_others() {
    let mut rig = rig(&[ON]);
    rig.put(&[("a", "rmq-delay=1s"), ("b", "rmq-delay=2s")]);
    rig.pass(SECOND);
    rig.disk.hold = Hold::Writes;
    rig.pass(SECOND);
    assert_eq!(rig.consume(), ["a@2"]);
    for _ in 0..2 {
        rig.restart();
        assert_eq!(rig.consume(), ["a@2", "b@3"]);
    }
}

#[test]
fn records_stay_hidden_and_are_published_after_the_switch_is_gone() {
    let mut rig = rig(&[]);
    rig.put(&[("old", "")]);
    assert!(!rig.replace_configs(&[ON, ("cleanup.policy", "compact")]));
    assert!(rig.replace_configs(&[ON]));
    rig.put(&[("a", "rmq-delay=1s")]);
    assert!(rig.replace_configs(&[]));
    assert!(!rig.replace_configs(&[("cleanup.policy", "compact")]));
    rig.restart();
    assert_eq!(rig.consume(), ["old@0"]);
    assert!(rig.refusal("rmq-delay=1s").contains("ignores rmq-delay"));
    rig.pass(SECOND);
    assert_eq!(rig.consume(), ["old@0", "a@2"]);
}

#[test]
fn a_cancellation_is_answered_when_it_is_durable_and_says_when_it_is_too_late() {
    let mut rig = rig(&[ON]);
    rig.put(&[
        ("a", "rmq-delay=1s"),
        ("b", "rmq-delay=9s"),
        ("c", ""),
        ("d", "rmq-delay=5s"),
    ]);
    rig.pass(SECOND);
    let listed =
        |rig: &mut Rig| Vec::from_iter(rig.waiting().first.iter().map(|one| one.offset.get()));
    assert_eq!(listed(&mut rig), [3, 1]);
    assert_eq!(rig.cancel_at(0), Err(DelayError::TooLate(Offset::ZERO)));
    for offset in [2, 4, 99] {
        assert_eq!(
            rig.cancel_at(offset),
            Err(DelayError::NotWaiting(Offset::new(offset)))
        );
    }
    rig.disk.hold = Hold::Writes;
    let origin = rig.send(wish(DelayWish::Cancel(Offset::new(1))).into());
    assert!(rig.answer(origin).is_none());
    rig.release();
    assert!(matches!(
        rig.answer(origin),
        Some(Reply::Partition(PartitionReply::Cancelled(Ok(()))))
    ));
    rig.restart();
    assert_eq!((listed(&mut rig), rig.cancel_at(1)), (vec![3], Ok(())));
    rig.pass(SECOND * 10);
    assert_eq!(rig.consume(), ["c@2", "a@4", "d@7"]);
}

#[test]
fn retention_and_deletion_stop_at_what_waits() {
    let mut rig = rig(&[ON, ("segment.bytes", "65536"), ("retention.ms", "1000")]);
    let fill = |rig: &mut Rig| {
        for _ in 0..4 {
            rig.append("t", large_batch(rig.now.wall.as_millis(), 40_000))
                .unwrap();
        }
    };
    let start = |rig: &mut Rig| {
        rig.list("t", OffsetQuery::Earliest)
            .unwrap()
            .offset
            .unwrap()
            .get()
    };
    fill(&mut rig);
    rig.put(&[("a", "rmq-delay=1m")]);
    fill(&mut rig);
    rig.pass(SECOND * 20);
    rig.restart_with(Hold::Reads);
    rig.pass(SECOND * 3);
    rig.release();
    rig.pass(SECOND * 36);
    assert_eq!(start(&mut rig), 4);
    assert_eq!(
        rig.purge(),
        Err(DeleteRecordsError::Waiting(Offset::new(4)))
    );
    rig.pass(SECOND);
    assert_eq!(rig.consume().last().unwrap(), "a@9");
    rig.pass(SECOND * 5);
    assert!(start(&mut rig) >= 9);
    assert_eq!(rig.purge(), Ok(Offset::new(10)));
}

#[test]
fn a_schedule_outlives_the_retention_of_its_record() {
    let mut rig = rig(&[ON, ("retention.ms", "60000"), ("segment.ms", "60000")]);
    rig.put(&[("tick", "rmq-schedule=@every 1m")]);
    rig.put(&[("tick", "rmq-schedule=*/10 * * * *")]);
    rig.pass(SECOND * 4_000);
    assert!(rig.list("t", OffsetQuery::Earliest).unwrap().offset > Some(Offset::new(2)));
    assert_eq!(rig.meters().shard.delayed_published.get(), 7);
    rig.restart();
    let list = rig.waiting();
    let schedules: Vec<_> = list
        .first
        .iter()
        .map(|one| (one.offset.get(), one.schedule.as_deref()))
        .collect();
    assert_eq!(schedules, [(1, Some("*/10 * * * *"))]);
    assert_eq!(rig.cancel_at(1), Ok(()));
    rig.restart();
    assert_eq!(rig.waiting(), Waitlist::default());
    assert!(rig.purge().is_ok());
}

#[test]
fn a_partition_refuses_the_schedule_beyond_its_limit_and_still_takes_a_replacement() {
    let mut rig = rig(&[ON]);
    let keys: Vec<String> = (0..10_000).map(|key| key.to_string()).collect();
    let all: Vec<_> = keys
        .iter()
        .map(|key| (key.as_str(), "rmq-schedule=@every 1h"))
        .collect();
    rig.put(&all);
    assert!(
        rig.refusal("rmq-schedule=@every 1h")
            .contains("has 10000 with")
    );
    rig.put(&[("7", "rmq-schedule=@every 2h")]);
    assert_eq!(rig.waiting().schedules, 10_000);
}

#[test]
fn a_queue_gets_a_delayed_record_when_it_is_due_and_a_drain_keeps_it_until_then() {
    let mut rig = rig(&[ON, ("rapidmq.queue.retention", "drain")]);
    rig.configure("share.auto.offset.reset", "earliest");
    rig.put(&[("a", "rmq-delay=20s")]);
    assert_eq!(rig.take("worker", 9), []);
    rig.pass(SECOND * 19);
    assert_eq!(rig.take("worker", 9), []);
    rig.pass(SECOND * 2);
    assert_eq!(rig.take("worker", 9), [(1, 1, 1)]);
}

#[test]
fn schedules_that_a_full_disk_refused_take_no_room() {
    let mut rig = rig(&[ON]);
    let large = "x".repeat(30_000);
    let batch = records(&[(&large, "rmq-schedule=@every 1h")]);
    rig.disk.free = 1 << 30;
    rig.pass(11 * SECOND);
    for _ in 0..100 {
        assert_eq!(rig.append("t", batch.clone()), Err(AppendError::DiskFull));
    }
    rig.disk.free = 1 << 40;
    rig.pass(11 * SECOND);
    rig.append("t", batch).unwrap();
    assert_eq!(rig.waiting().schedules, 1);
}

#[test]
fn a_small_batch_whose_copies_would_take_much_memory_is_refused() {
    let mut headers = vec![(&b""[..], None); 60_000];
    headers.push((b"rmq-delay", Some(&b"1s"[..])));
    let record = NewRecord {
        headers: &headers,
        ..NewRecord::value(0, b"")
    };
    let mut builder = BatchBuilder::new(0).compression(Compression::Zstd);
    (0..20).for_each(|_| builder.push(&record).unwrap());
    let append = Append {
        inspect_bytes_max: DECOMPRESSED_BYTES_MAX,
        ..append("t", builder.build())
    };
    let mut rig = rig(&[ON]);
    let origin = rig.send(PartitionCommand::Append(append).into());
    let refused = rig.appended(origin).unwrap();
    assert!(
        matches!(&refused, Err(AppendError::InvalidRecord(why)) if why.starts_with("record 17: the waiting records")),
        "{refused:?}"
    );
}
