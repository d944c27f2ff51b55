//! Queues with several levels of priority.
//!
//! Owns: the tests of order, turns, changes of the configs, and of everything else that a queue does, with levels.
//! Never: looks inside; asks by command and reads replies.
//! Invariants: no clock, no thread, no sleep.
//! Source: docs/design/priorities.md#proof.

use api::error::MetadataError;
use api::metadata::{ConfigChange, ConfigOp};
use api::partition::OffsetQuery;
use api::{Command, ConfigCommand, ConfigReply};
use bytes::BytesMut;
use model::batch::Compression;
use model::priority::{HEADER, LEVELS, RULES, WEIGHTS};

use super::letters::{CONSENT, GROUP, letters};
use super::*;

const THREE: (&str, &str) = (LEVELS, "3");

/// One record for each letter, which is its value. A digit is also its priority.
pub(super) fn spelled(now_ms: i64, letters: &str) -> BatchBuilder {
    let mut builder = BatchBuilder::new(now_ms);
    for letter in letters.as_bytes().chunks(1) {
        let header = [(HEADER.as_bytes(), Some(letter))];
        let record = NewRecord {
            headers: &header[..usize::from(letter[0].is_ascii_digit())],
            ..NewRecord::keyed(now_ms, letter, letter)
        };
        builder.push(&record).unwrap();
    }
    builder
}

fn with_headers(now_ms: i64, headers: &[(&str, &str)]) -> BytesMut {
    let headers = headers.iter();
    let headers: Vec<_> = headers
        .map(|(name, value)| (name.as_bytes(), Some(value.as_bytes())))
        .collect();
    let mut builder = BatchBuilder::new(now_ms);
    let record = NewRecord {
        headers: &headers,
        ..NewRecord::value(now_ms, b"v")
    };
    builder.push(&record).unwrap();
    builder.build()
}

impl Rig {
    pub(super) fn spell(&mut self, letters: &str) {
        let batch = spelled(self.now.wall.as_millis(), letters).build();
        self.append("t", batch).unwrap();
    }

    /// Sets configs of the topic at once. An empty value deletes one.
    pub(super) fn try_alter(&mut self, configs: &[(&str, &str)]) -> Result<(), MetadataError> {
        let change = |(key, value): &(&str, &str)| match *value {
            "" => ((*key).to_owned(), ConfigOp::Delete, None),
            value => ((*key).to_owned(), ConfigOp::Set, Some(value.to_owned())),
        };
        let changes = vec![ConfigChange {
            resource: ConfigResource::Topic("t".to_owned()),
            is_replacement: false,
            changes: configs.iter().map(change).collect(),
        }];
        let validate_only = false;
        match self.ask(Command::Config(ConfigCommand::Alter {
            changes,
            validate_only,
        })) {
            Reply::Config(ConfigReply::Altered(mut each)) => each.remove(0),
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn start_at(&mut self, start: u64) {
        let (queue, start) = (key(), Offset::new(start));
        assert_eq!(
            self.queue(QueueCommand::SetStart { queue, start }),
            QueueReply::Started(Ok(start))
        );
    }

    /// Takes and accepts one hand-out, and gives its offsets.
    fn work(&mut self, records_max: u32) -> Vec<u64> {
        let taken = self.take("a", records_max);
        for (first, last, _) in &taken {
            self.decide("a", (*first, *last), Verdict::Accept);
        }
        taken
            .into_iter()
            .flat_map(|(first, last, _)| first..=last)
            .collect()
    }

    /// The hand-outs that empty the queue.
    fn work_off(&mut self) -> Vec<Vec<u64>> {
        std::iter::repeat_with(|| self.work(99))
            .take_while(|taken| !taken.is_empty())
            .collect()
    }
}

// cloudamqp/lavinmq#434, OptimalBits/bull#1925.
#[test]
fn higher_levels_go_first_and_keep_their_place_over_a_restart() {
    let mut rig = rig(&[THREE], &[]);
    rig.spell("x12x21");
    assert_eq!(rig.work(1), [2]);
    assert_eq!(rig.take("a", 9), [(4, 4, 1)]);
    rig.restart();
    rig.spell("02");
    let view = rig.view();
    assert_eq!(
        (view.ready_by_level, view.ready, view.lag),
        (vec![3, 2, 2], 7, 7)
    );
    assert_eq!(rig.work_off(), [vec![4, 7], vec![1, 5], vec![0, 3, 6]]);
    assert_eq!((rig.view().start.get(), rig.view().lag), (8, 0));
}

#[test]
fn one_hand_out_in_sixteen_goes_to_the_lower_levels_in_turn_and_weights_replace_that() {
    for (weights, shares) in [("", [2, 2, 60]), ("5,2,1", [8, 16, 40])] {
        let mut rig = rig(&[THREE, (WEIGHTS, weights)], &[]);
        rig.spell(&"012".repeat(100));
        let levels: Vec<u64> = (0..64).map(|_| rig.work(1)[0] % 3).collect();
        let share = |level| levels.iter().filter(|one| **one == level).count();
        assert_eq!([0, 1, 2].map(share), shares, "{weights}");
    }
}

#[test]
fn alternating_levels_make_no_run_for_each_record() {
    let mut rig = rig(&[THREE, (WEIGHTS, "1000,1,1")], &[]);
    (0..20).for_each(|_| rig.spell(&"x2".repeat(1_000)));
    let mut urgent = 0;
    while urgent < 20_000 {
        let taken = rig.take("a", 1_000);
        assert!(!taken.is_empty(), "{:?}", rig.view());
        urgent += taken.iter().filter(|(first, ..)| first % 2 == 1).count();
        let (queue, ranges) = (key(), taken.into_iter());
        let ranges = ranges.map(|(first, last, _)| Settlement {
            first: Offset::new(first),
            last: Offset::new(last),
            deliveries: None,
            verdict: Verdict::Accept,
        });
        let (member, strictness) = ("a".into(), Strictness::AllOrNothing);
        rig.queue(QueueCommand::Settle(Settle {
            queue,
            member,
            ranges: ranges.collect(),
            strictness,
        }));
    }
    let view = rig.view();
    assert_eq!(
        (view.ready_by_level, view.hindrance),
        (vec![19_000, 0, 0], None)
    );
    assert!(view.finished.len() < 3, "{:?}", view.finished.len());
}

#[test]
fn an_urgent_record_needs_no_read_of_the_backlog_even_after_a_restart() {
    let mut rig = rig(&[THREE], &[]);
    (0..100).for_each(|_| _ = rig.fill("t", 1_000));
    assert_eq!(rig.work(1), [0]);
    rig.control(CoreMessage::Shutdown);
    rig.restart();
    assert_eq!(rig.view().ready_by_level, [99_999, 0, 0]);
    rig.disk.hold = Hold::Reads;
    let waiting = rig.send(QueueCommand::Acquire(acquire("b", 1)).into());
    rig.pass_ms(1);
    assert!(rig.answer(waiting).is_none(), "the backlog is not cached");
    rig.spell("x1");
    rig.pass_ms(1);
    let Some(QueueReply::Acquired(Ok(acquired))) = rig.answer(waiting).map(of_queue) else {
        panic!("no records")
    };
    assert_eq!(ranges(&acquired), [(100_001, 100_001, 1)]);
}

#[test]
fn workers_wait_for_a_short_search_but_not_for_a_long_one() {
    for (mebibytes, first) in [(4, 8), (80, 0)] {
        let mut rig = rig(&[THREE], &[]);
        let (now, value) = (rig.now.wall.as_millis(), vec![0; 512 << 10]);
        let mut builder = BatchBuilder::new(now).compression(Compression::Zstd);
        builder.push(&NewRecord::value(now, &value)).unwrap();
        let batch = builder.build();
        (0..2 * mebibytes).for_each(|_| _ = rig.append("t", batch.clone()).unwrap());
        rig.spell("2");
        assert_eq!(rig.work(1), [first]);
        assert_eq!(rig.work(1), [2 * mebibytes - first]);
    }
}

// rabbitmq/rabbitmq-server#805: records above the highest priority were dropped.
#[test]
fn a_record_keeps_its_level_when_the_configs_are_raised_lowered_and_removed() {
    let mut rig = rig(&[], &[]);
    rig.take("a", 1);
    rig.spell("u2");
    for (configs, letters) in [
        ([THREE, (RULES, r#"2: value == "u""#)], "xu1"),
        ([(LEVELS, "2"), (RULES, r#"1: value == "x""#)], "xu"),
        ([(LEVELS, ""), (RULES, "")], "x2"),
    ] {
        rig.try_alter(&configs).unwrap();
        rig.spell(letters);
    }
    for _ in 0..2 {
        rig.restart();
        assert_eq!(
            rig.work_off(),
            [vec![3], vec![4, 5], vec![0, 1, 2, 6, 7, 8]]
        );
        assert_eq!(rig.view().ready_by_level, [0; 0]);
        rig.start_at(0);
    }
}

#[test]
fn a_change_waits_while_a_queue_needs_all_the_earlier_ones() {
    let mut rig = rig(&[THREE], &[]);
    rig.spell("x");
    rig.take("slow", 1);
    for count in 1..=64 {
        rig.alter("t", RULES, &format!("1: offset == {count}"));
        rig.spell("x");
    }
    assert!(rig.view().hindrance.unwrap().contains("do not hold yet"));
    assert_eq!(rig.view().ready_by_level, [1, 63, 0]);
    rig.alter("t", RULES, "2: size > 0");
    rig.decide("slow", (0, 0), Verdict::Accept);
    rig.pass_ms(1);
    rig.spell("x");
    assert_eq!(
        (rig.view().ready_by_level, rig.view().hindrance),
        (vec![1, 63, 1], None)
    );
}

// OptimalBits/bull#881, #1755.
#[test]
fn a_record_that_was_delayed_released_or_put_back_keeps_its_priority() {
    let mut rig = rig(&[THREE, ("rapidmq.headers.enable", "true")], &GROUP);
    rig.create("dlq.t", &[CONSENT]);
    let now = rig.now.wall.as_millis();
    rig.append(
        "t",
        with_headers(now, &[("rmq-delay", "10s"), (HEADER, "2")]),
    )
    .unwrap();
    rig.append("t", with_headers(now, &[("rmq-ttl", "1s"), (HEADER, "2")]))
        .unwrap();
    rig.spell("x1x");
    rig.pass_ms(11_000);
    let [(copy, _, 1)] = rig.take("a", 9)[..] else {
        panic!("not the copy alone")
    };
    assert_eq!((copy > 4, rig.view().counters.expired), (true, 1));
    rig.decide(
        "a",
        (copy, copy),
        Verdict::Release {
            after_ms: Some(5_000),
        },
    );
    assert_eq!(rig.take("b", 9), [(3, 3, 1)]);
    rig.restart();
    rig.pass_ms(6_000);
    assert_eq!(rig.take("a", 9), [(copy, copy, 2)]);
    rig.decide("a", (copy, copy), REJECT);
    rig.pass_ms(1);
    assert_eq!(letters(&mut rig).len(), 1);
    rig.restart();
    assert_eq!(
        rig.requeue(&[copy, 4, 1]),
        [Requeued::PutBack, Requeued::Unfinished, Requeued::PutBack]
    );
    assert_eq!(rig.work_off(), [vec![1, copy], vec![3], vec![2, 4]]);
}

#[test]
fn a_drain_keeps_what_a_lower_level_still_needs() {
    let mut rig = rig(&[THREE, ("rapidmq.queue.retention", "drain")], &[]);
    let log_start = |rig: &mut Rig| {
        rig.pass_ms(12_000);
        rig.list("t", OffsetQuery::Earliest)
            .unwrap()
            .offset
            .unwrap()
            .get()
    };
    rig.spell("x2x2");
    assert_eq!((rig.work(9), log_start(&mut rig)), (vec![1, 3], 0));
    assert_eq!((rig.work(9), log_start(&mut rig)), (vec![0, 2], 4));
    assert_eq!(rig.view().counters.retention_lost, 0);
}

#[test]
fn what_retention_and_an_operator_take_is_counted_without_what_was_accepted() {
    let mut rig = rig(&[THREE], &[]);
    rig.spell("x2x2x2x21x");
    assert_eq!(rig.work(9), [1, 3, 5, 7]);
    rig.delete_before(4);
    assert_eq!((rig.view().counters.retention_lost, rig.view().lag), (2, 4));
    rig.start_at(7);
    assert_eq!(rig.view().counters.skipped, 2);
    let (queue, ranges) = (key(), vec![(Offset::new(8), Offset::new(8))]);
    assert_eq!(
        rig.queue(QueueCommand::Finish { queue, ranges }),
        QueueReply::Finished(Ok(1))
    );
    assert_eq!(rig.view().finished, [(Offset::new(8), Offset::new(8))]);
    assert_eq!(rig.work_off(), [[7], [9]]);
}

#[test]
fn unreadable_records_come_back_at_their_own_levels() {
    let mut rig = rig(&[THREE], &[]);
    rig.spell("x2");
    rig.control(CoreMessage::Shutdown);
    rig.restart();
    rig.disk.is_unreadable = true;
    rig.start_at(0);
    rig.spell("x");
    let origin = rig.send(QueueCommand::Acquire(acquire("a", 9)).into());
    rig.pass_ms(9_000);
    let Some(QueueReply::Acquired(Ok(acquired))) = rig.answer(origin).map(of_queue) else {
        panic!("no records")
    };
    let view = rig.view();
    assert_eq!(
        (ranges(&acquired), view.damaged, view.lag, view.ready),
        (vec![(2, 2, 1)], 2, 3, 0)
    );
    rig.decide("a", (2, 2), Verdict::Accept);
    rig.disk.is_unreadable = false;
    rig.restart();
    assert_eq!(rig.work_off(), [[1], [0]]);
    assert_eq!(rig.view().lag, 0);
}

#[test]
fn a_wrong_priority_refuses_its_batch_even_if_that_is_compressed() {
    for (configs, said) in [
        (
            THREE,
            "record 1: header rmq-priority is `3`, and the highest level of topic t is 2; fix: write a lower one, or rapidmq topic alter t --set rapidmq.priority.levels=4",
        ),
        (
            ("rapidmq.headers.enable", "true"),
            "the highest level of topic t is 0",
        ),
    ] {
        let mut rig = rig(&[configs], &[]);
        let batch = spelled(rig.now.wall.as_millis(), "03").compression(Compression::Lz4);
        let why = rig.append("t", batch.build()).unwrap_err().to_string();
        assert!(why.contains(said), "{why}");
        assert_eq!(rig.fill("t", 1), 0);
    }
}

#[test]
fn configs_that_do_not_fit_together_are_refused_with_a_fix() {
    let mut rig = rig(&[THREE, (RULES, "2: size > 1"), (WEIGHTS, "4,2,1")], &[]);
    for wrong in [
        (LEVELS, "2"),
        (LEVELS, "4"),
        (LEVELS, ""),
        (RULES, "2: size >"),
        (WEIGHTS, "4,2,0"),
    ] {
        let why = rig.try_alter(&[wrong]).unwrap_err().to_string();
        assert!(why.contains("fix: "), "{why}");
    }
    assert!(rig.try_alter(&[(LEVELS, "9")]).is_err());
    assert_eq!(
        rig.try_alter(&[(LEVELS, ""), (RULES, ""), (WEIGHTS, "")]),
        Ok(())
    );
}

#[test]
fn a_record_that_is_named_twice_stays_in_its_lane() {
    let mut rig = rig(&[THREE], &[]);
    rig.spell("xx2x2");
    assert_eq!(rig.work(1), [2]);
    rig.spell("2");
    assert_eq!(rig.work(1), [4]);
    assert_eq!(rig.requeue(&[5, 5]), [Requeued::Unfinished; 2]);
    assert_eq!(rig.work_off(), [vec![5], vec![0, 1, 3]]);
}

#[test]
fn a_batch_that_is_judged_in_parts_goes_out_in_order_and_once() {
    let mut rig = rig(&[THREE, (RULES, r#"1: key == "u""#)], &[]);
    rig.spell(&("u".repeat(80) + &"x".repeat(70_000) + "uu"));
    rig.spell("u");
    assert_eq!(rig.take("b", 1), [(0, 0, 1)]);
    assert_eq!(rig.work(60), Vec::from_iter(1..61));
    rig.decide("b", (0, 0), RELEASE);
    assert_eq!(rig.work(3), [0, 61, 62]);
    let rest: Vec<u64> = (0..2).flat_map(|_| rig.work(99)).collect();
    assert_eq!(rest, Vec::from_iter((63..80).chain(70_080..70_083)));
    assert_eq!(rig.view().ready_by_level, [70_000, 0, 0]);
}

#[test]
fn finishing_counts_the_runs_of_every_lane_against_the_bound() {
    let mut rig = rig(&[THREE], &[]);
    rig.spell(&"012".repeat(3_000));
    assert_eq!(rig.work(1), [2]);
    let ranges = (2..3_000).map(|one| (Offset::new(one * 3), Offset::new(one * 3)));
    let (queue, ranges) = (key(), ranges.collect());
    let reply = rig.queue(QueueCommand::Finish { queue, ranges });
    let is_refused = matches!(
        reply,
        QueueReply::Finished(Err(QueueError::LimitReached(_)))
    );
    assert!(is_refused, "{reply:?}");
}
