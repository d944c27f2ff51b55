//! Deduplication by `rmq-id` on one broker.
//!
//! Owns: the tests of what is dropped, of what must not be, and of the table after a start.
//! Never: looks at the table.
//! Invariants: time moves only when a test says so.
//! Source: docs/design/deduplication.md#proof.

mod random;

use std::sync::Arc;
use std::time::Duration;

use api::error::{AppendError, PartitionError};
use api::partition::{Append, AppendIf, Fetch, HeaderFound, Isolation, OffsetQuery, Scrutiny};
use api::transaction::{Identity, Wanted};
use api::{Origin, PartitionCommand};
use broker::CoreMessage;
use bytes::BytesMut;
use model::batch::{BatchBuilder, BatchProducer, Batches, Compression, NewRecord, Records};
use model::ids::{BatchSequence, ProducerEpoch, ProducerId};
use model::offset::Offset;

use crate::ask::{append, fetch, large_batch, offsets};
use crate::delays::{ON, delivered};
use crate::disk::Hold;
use crate::rig::Rig;
use crate::transactions::{begin, end, membership};

pub(crate) const WINDOW: (&str, &str) = ("rapidmq.dedup.window.ms", "10000");
const MS: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

/// Adds a record for each word. `a=1` has the key `a` and the id `1`, `a` is short for `a=a`, and `a=-` has no id.
pub(crate) fn with_ids(mut builder: BatchBuilder, time_ms: i64, words: &str) -> BytesMut {
    for word in words.split(' ') {
        let (key, id) = word.split_once('=').unwrap_or((word, word));
        let header = [(&b"rmq-id"[..], Some(id.as_bytes()))];
        let record = NewRecord {
            headers: if id == "-" { &[] } else { &header },
            ..NewRecord::keyed(time_ms, key.as_bytes(), b"value")
        };
        builder.push(&record).unwrap();
    }
    builder.build()
}

/// Records with a timestamp of 1970.
pub(crate) fn ids(words: &str) -> BytesMut {
    with_ids(BatchBuilder::new(0), 0, words)
}

fn of_producer(producer: Identity, sequence: u32) -> BatchBuilder {
    BatchBuilder::new(0).producer(BatchProducer {
        id: producer.id,
        epoch: producer.epoch,
        base_sequence: Some(BatchSequence::new(sequence)),
    })
}

const IDEMPOTENT: Identity = Identity {
    id: ProducerId::new(1 << 40),
    epoch: ProducerEpoch::new(0),
};

fn sequenced(sequence: u32, words: &str) -> BytesMut {
    with_ids(of_producer(IDEMPOTENT, sequence), 0, words)
}

/// A topic `t` with a window, and a coordinator of transactions.
fn rig(configs: &[(&str, &str)]) -> Rig {
    let mut rig = crate::transactions::rig();
    for (key, value) in [WINDOW].iter().chain(configs) {
        rig.alter("t", key, value);
    }
    rig
}

fn put(rig: &mut Rig, batch: BytesMut) -> u64 {
    rig.append("t", batch).unwrap().base_offset.get()
}

fn send_in(rig: &mut Rig, (producer, sequence): (Identity, u32), words: &str) -> Origin {
    let batch = with_ids(of_producer(producer, sequence).transactional(), 0, words);
    let append = Append {
        transaction: Some(Arc::new(membership())),
        ..append("t", batch)
    };
    rig.send(PartitionCommand::Append(append).into())
}

fn put_in(rig: &mut Rig, place: (Identity, u32), words: &str) {
    let origin = send_in(rig, place, words);
    rig.appended(origin).unwrap().unwrap();
}

/// What a reader of committed records gets, as `key@offset`.
fn committed(rig: &mut Rig) -> Vec<String> {
    let start = rig.list("t", OffsetQuery::Earliest).unwrap().offset;
    let (mut next, mut all) = (start.unwrap().get(), Vec::new());
    loop {
        let wanted = Fetch {
            isolation: Isolation::ReadCommitted,
            ..fetch("t", next)
        };
        let fetched = rig.fetch(wanted).unwrap();
        all.extend(delivered(&fetched, next));
        let Some((_, last)) = offsets(&fetched).pop() else {
            assert_eq!(next, fetched.last_stable.get());
            return all;
        };
        next = last + 1;
    }
}

/// Restarts with the log on the device only, and holds the reads back.
fn restart_cold(rig: &mut Rig) {
    rig.control(CoreMessage::Shutdown);
    rig.restart_with(Hold::Reads);
}

#[test]
fn a_repeated_id_is_answered_with_its_first_offset_until_its_window_ends() {
    let mut rig = rig(&[]);
    put(&mut rig, ids("x=- a b"));
    rig.pass(9_999 * MS);
    let again = rig.append("t", ids("b")).unwrap();
    assert_eq!(
        (again.base_offset.get(), again.header),
        (2, HeaderFound::Repeated)
    );
    rig.pass(MS);
    assert_eq!(put(&mut rig, ids("b")), 3);
    assert_eq!(rig.meters().shard.duplicates.get(), 1);
    rig.pass(12 * SECOND);
    assert_eq!(rig.meters().shard.dedup_ids.get(), 0);
}

#[test]
fn a_mixed_batch_keeps_its_new_records_at_their_offsets() {
    for (codec, config) in [
        (
            Compression::None,
            ("message.timestamp.type", "LogAppendTime"),
        ),
        (Compression::Zstd, ("cleanup.policy", "compact")),
        (Compression::Gzip, ("compression.type", "lz4")),
        (Compression::Snappy, ON),
    ] {
        let mut rig = rig(&[config]);
        put(&mut rig, ids("a"));
        let mixed = with_ids(
            BatchBuilder::new(0).compression(codec),
            0,
            "a b x=- x=- b c a",
        );
        assert_eq!(put(&mut rig, mixed), 1);
        assert_eq!(
            rig.consume(),
            ["a@0", "b@2", "x@3", "x@4", "c@6"],
            "{codec:?}"
        );
        // A reader that has the last record gets a carrier over the gap, and not the same batch again.
        assert_eq!(offsets(&rig.fetch(fetch("t", 7)).unwrap()), [(6, 7)]);
    }
}

#[test]
fn a_sequence_goes_on_over_duplicates_and_their_batches_may_be_retried() {
    let mut rig = rig(&[]);
    put(&mut rig, ids("a b"));
    for _ in 0..3 {
        assert_eq!(put(&mut rig, sequenced(0, "a c b")), 2);
        assert_eq!(put(&mut rig, sequenced(3, "a b")), 5);
        rig.restart();
    }
    rig.alter("t", WINDOW.0, "0");
    rig.restart();
    assert_eq!(rig.consume(), ["a@0", "b@1", "c@3"]);
    assert_eq!(offsets(&rig.fetch(fetch("t", 6)).unwrap()), [(5, 6)]);
    assert_eq!(put(&mut rig, sequenced(5, "a")), 7);
    assert_eq!(rig.consume(), ["a@0", "b@1", "c@3", "a@7"]);
    rig.configure("share.auto.offset.reset", "earliest");
    assert_eq!(rig.take("worker", 9), [(0, 1, 1), (3, 3, 1), (7, 7, 1)]);
}

#[test]
fn a_duplicate_is_answered_only_when_its_first_copy_is_durable() {
    let mut rig = rig(&[]);
    rig.disk.hold = Hold::Writes;
    let both = [(); 2].map(|()| rig.send_append("t", ids("a")));
    assert_eq!(both.map(|one| rig.appended(one)), [None, None]);
    rig.restart();
    assert_eq!(put(&mut rig, ids("again=a")), 0);
    assert_eq!(rig.consume(), ["again@0"]);
}

// Pulsar 5218: a write that had failed made its retry a duplicate.
#[test]
fn a_refused_batch_leaves_no_id_behind() {
    let mut rig = rig(&[]);
    let free = std::mem::replace(&mut rig.disk.free, 0);
    rig.pass(20 * SECOND);
    assert_eq!(rig.append("t", ids("a")), Err(AppendError::DiskFull));
    rig.disk.free = free;
    rig.alter("t", WINDOW.0, "3600000");
    rig.pass(20 * SECOND);
    for wrong in [String::new(), "x".repeat(129)] {
        let why = rig.append("t", ids(&format!("b c={wrong}"))).unwrap_err();
        assert!(
            why.to_string().starts_with("record 1: header rmq-id has"),
            "{why}"
        );
    }
    rig.alter("t", "rapidmq.priority.levels", "2");
    for wrong in ["rmq-delay=1s", "rmq-priority=9"] {
        let batch = crate::delays::records(&[("c", "rmq-id=c"), ("d", wrong)]);
        assert!(rig.append("t", batch).is_err(), "{wrong}");
    }
    rig.disk.free = 0;
    rig.pass(20 * SECOND);
    assert_eq!(rig.append("t", ids("e")), Err(AppendError::DiskFull));
    rig.disk.free = free;
    rig.pass(20 * SECOND);
    rig.fill("t", 1);
    put(&mut rig, ids("a b c e"));
    assert_eq!(rig.consume()[1..], ["a@1", "b@2", "c@3", "e@4"]);
}

#[test]
fn a_copy_in_a_transaction_counts_for_that_transaction_and_after_its_commit() {
    for has_restarts in [false, true] {
        let mut rig = rig(&[]);
        let step = |rig: &mut Rig| has_restarts.then(|| rig.restart());
        let first = begin(&mut rig);
        put_in(&mut rig, (first, 0), "lost=a lost=b");
        step(&mut rig);
        put(&mut rig, ids("a"));
        let second = end(&mut rig, first, Wanted::Abort).unwrap();
        step(&mut rig);
        put_in(&mut rig, (second, 0), "twice=a");
        put_in(&mut rig, (second, 1), "b");
        step(&mut rig);
        put_in(&mut rig, (second, 2), "twice=b");
        end(&mut rig, second, Wanted::Commit).unwrap();
        step(&mut rig);
        assert_eq!(put(&mut rig, ids("twice=b")), 5);
        assert_eq!(committed(&mut rig), ["a@2", "b@5"]);
    }
}

#[test]
fn an_aborted_copy_does_not_count_after_the_log_has_forgotten_the_abort() {
    let mut rig = rig(&[]);
    let producer = begin(&mut rig);
    put_in(&mut rig, (producer, 0), "lost=a");
    end(&mut rig, producer, Wanted::Abort).unwrap();
    assert_eq!(rig.purge(), Ok(Offset::new(2)));
    put(&mut rig, ids("a"));
    assert_eq!(committed(&mut rig), ["a@2"]);
}

#[test]
fn a_parked_record_has_its_id_from_its_arrival_and_its_copy_is_no_duplicate() {
    let mut rig = rig(&[ON]);
    let waiting = |key: &[u8], name: &[u8], value: &[u8]| {
        let mut builder = BatchBuilder::new(0);
        let headers = [(&b"rmq-id"[..], Some(key)), (name, Some(value))];
        let record = NewRecord {
            headers: &headers,
            ..NewRecord::keyed(0, key, b"value")
        };
        builder.push(&record).unwrap();
        builder.build()
    };
    for _ in 0..2 {
        assert_eq!(put(&mut rig, waiting(b"a", b"rmq-delay", b"8s")), 0);
        rig.restart();
    }
    rig.pass(12 * SECOND);
    rig.restart();
    put(&mut rig, ids("a"));
    assert_eq!(rig.consume(), ["a@1", "a@2"]);
    put(&mut rig, waiting(b"s", b"rmq-schedule", b"@every 1s"));
    rig.pass(1_500 * MS);
    let fetched = rig.fetch(fetch("t", 4)).unwrap();
    let (info, batch) = Batches::new(&fetched.records[0]).next().unwrap().unwrap();
    let mut scratch = Vec::new();
    let copy = Records::open(batch, &info, &mut scratch).unwrap().next();
    let mut names = copy.unwrap().unwrap().headers.map(|(name, _)| name);
    assert!(
        names.all(|name| name != b"rmq-id"),
        "occurrences share no id"
    );
}

#[test]
fn a_new_leader_goes_by_the_arrival_and_not_by_a_timestamp_of_the_past() {
    let mut rig = rig(&[]);
    put(&mut rig, ids("old"));
    rig.pass(6 * SECOND);
    put(&mut rig, with_ids(BatchBuilder::new(-1), -1, "timeless"));
    rig.fill("t", 1);
    rig.pass(5 * SECOND);
    rig.restart();
    assert_eq!(put(&mut rig, ids("timeless")), 1);
    assert_eq!(put(&mut rig, ids("old")), 3);
    rig.pass(5 * SECOND);
    assert_eq!(put(&mut rig, ids("timeless")), 4);
}

#[test]
fn a_running_leader_ignores_the_wall_clock() {
    let mut rig = rig(&[]);
    put(&mut rig, ids("a"));
    rig.now.wall = rig.now.wall.plus_millis(86_400_000);
    assert_eq!(put(&mut rig, ids("a")), 0);
    rig.now.wall = rig.now.wall.minus_millis(2 * 86_400_000);
    rig.pass(10 * SECOND);
    assert_eq!(put(&mut rig, ids("a")), 1);
}

#[test]
fn a_window_that_is_set_or_raised_covers_the_records_before_it() {
    let mut rig = crate::transactions::rig();
    let now = rig.now.wall.as_millis();
    put(&mut rig, with_ids(BatchBuilder::new(now), now, "a a=-"));
    rig.alter("t", WINDOW.0, WINDOW.1);
    assert_eq!(put(&mut rig, ids("a")), 0);
    rig.pass(20 * SECOND);
    rig.alter("t", WINDOW.0, "60000");
    assert_eq!(put(&mut rig, ids("a")), 0);
    rig.alter("t", WINDOW.0, "15000");
    assert_eq!(put(&mut rig, ids("a")), 2);
}

#[test]
fn appends_wait_in_their_order_while_the_ids_are_read() {
    let mut rig = rig(&[]);
    let producer = begin(&mut rig);
    put(&mut rig, ids("a"));
    for _ in 0..4 {
        let time = rig.now.wall.as_millis();
        put(&mut rig, large_batch(time, 300_000));
    }
    put(&mut rig, ids("b"));
    restart_cold(&mut rig);
    let early = [sequenced(0, "a c"), sequenced(2, "x=-"), ids("b")];
    let early = early.map(|batch| rig.send_append("t", batch));
    let joined = send_in(&mut rig, (producer, 0), "c");
    let (append, expects) = (
        append("t", ids("d")),
        api::keys::Expects::End(Offset::new(6)),
    );
    let conditional =
        rig.send(PartitionCommand::AppendIf(Box::new(AppendIf { append, expects })).into());
    assert_eq!(
        rig.appended(conditional),
        Some(Err(PartitionError::Busy.into()))
    );
    assert_eq!(early.map(|one| rig.appended(one)), [None, None, None]);
    rig.release();
    let answers = early.map(|one| rig.appended(one).unwrap().unwrap().base_offset.get());
    assert_eq!(answers, [6, 8, 5]);
    assert!(rig.appended(joined).is_some());
    assert_eq!(committed(&mut rig)[5..], ["b@5", "c@7", "x@8"]);
}

#[test]
fn appends_that_wait_for_the_ids_are_answered_when_the_topic_or_the_broker_goes() {
    for is_stop in [false, true] {
        let mut rig = rig(&[]);
        put(&mut rig, ids("a"));
        restart_cold(&mut rig);
        let early = rig.send_append("t", ids("b"));
        assert_eq!(rig.appended(early), None);
        match is_stop {
            true => rig.control(CoreMessage::Shutdown),
            false => rig.delete_topic(crate::ask::named("t")).unwrap(),
        }
        assert!(matches!(
            rig.appended(early),
            Some(Err(AppendError::Partition(_)))
        ));
    }
}

#[test]
fn a_window_that_cannot_be_read_is_forgotten_with_a_warning() {
    let mut rig = rig(&[]);
    put(&mut rig, ids("a"));
    restart_cold(&mut rig);
    let early = rig.send_append("t", ids("a"));
    rig.disk.is_unreadable = true;
    rig.release();
    rig.pass(9 * SECOND);
    assert_eq!(rig.appended(early).unwrap().unwrap().base_offset.get(), 1);
    assert!(
        rig.notices
            .iter()
            .any(|line| line.contains("t/0: older ids are forgotten"))
    );
}

#[test]
fn a_writer_that_needs_every_offset_gets_no_thinned_batch() {
    let mut rig = rig(&[]);
    put(&mut rig, ids("a b c"));
    let mut exact = |words| {
        let scrutiny = Scrutiny::Exact;
        let command = PartitionCommand::Append(Append {
            scrutiny,
            ..append("t", ids(words))
        });
        let origin = rig.send(command.into());
        rig.appended(origin)
            .unwrap()
            .map(|one| one.base_offset.get())
    };
    for words in ["a d", "d a", "a c", "d d", "a x=-"] {
        assert_eq!(exact(words), Err(AppendError::PartlyRepeated), "{words}");
    }
    assert_eq!([exact("b c"), exact("d e")], [Ok(1), Ok(3)]);
}

#[test]
fn compaction_and_a_drain_leave_the_window_to_the_next_leader() {
    for config in [
        ("cleanup.policy", "compact"),
        ("rapidmq.queue.retention", "drain"),
    ] {
        let rules = [("segment.ms", "1000"), ("min.cleanable.dirty.ratio", "0")];
        let mut rig = rig(&[config, rules[0], rules[1], (WINDOW.0, "120000")]);
        rig.configure("share.auto.offset.reset", "earliest");
        for words in ["k=1", "k=2", "k=3"] {
            put(&mut rig, ids(words));
            rig.pass(3 * SECOND);
        }
        rig.take("a", 9);
        rig.decide("a", (0, 2), api::queue::Verdict::Accept);
        rig.pass(60 * SECOND);
        rig.restart();
        assert_eq!(put(&mut rig, ids("k=1")), 0, "{config:?}");
        rig.pass(120 * SECOND);
        assert!(!rig.consume().contains(&"k@0".to_owned()), "{config:?}");
    }
}

#[test]
fn a_full_core_shortens_its_largest_window_and_says_so() {
    let mut rig = rig(&[(WINDOW.0, "3600000")]);
    put(&mut rig, ids("quiet"));
    // The last id of each begins a generation that has its full size at once.
    let words: Vec<_> = (0..57_345).map(|number| format!("={number}")).collect();
    let flood = ids(&words.join(" "));
    for number in 0..13 {
        let name = format!("busy{number}");
        rig.create(
            &name,
            &[(WINDOW.0, "3600000"), ("max.message.bytes", "4000000")],
        );
        rig.append(&name, flood.clone()).unwrap();
        assert_eq!(rig.notices.is_empty(), number < 12, "{number}");
    }
    assert!(rig.notices[0].contains("for only 0 of 3600000 ms, because the core has no room"));
    assert_eq!(rig.meters().shard.dedup_forgotten.get(), 2 * 57_344);
    assert_eq!(put(&mut rig, ids("quiet")), 0);
}
