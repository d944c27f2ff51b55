//! Replays of logs in memory, with a clock that only waits move.
//!
//! Owns: the order, the pace and the counting, against sorted lists.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/replay.md#replay.

use std::time::Duration;

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::batch::{BatchBuilder, BatchInfo, NewRecord, stamp_offset_epoch};
use crate::offset::LeaderEpoch;

const NAMES: [(&str, u32); 3] = [("trades", 0), ("orders", 1), ("orders", 0)];

/// Batches. Each offset of one has a timestamp or is a gap, and a batch may be hidden.
type Shape = Vec<(Vec<Option<i64>>, bool)>;
/// Topic, partition and offset.
type Name = (String, u32, u64);

#[derive(Clone, Debug, Default)]
struct Log {
    batches: Vec<Bytes>,
    /// Offset and timestamp of what a reader gets.
    records: Vec<(u64, i64)>,
    end: u64,
}

impl Log {
    fn of(shape: &Shape) -> Self {
        let mut log = Self::default();
        for (times, is_hidden) in shape {
            log.append(times, (*is_hidden, 1));
        }
        log
    }

    fn append(&mut self, times: &[Option<i64>], (is_hidden, value_bytes): (bool, usize)) {
        let mut builder = BatchBuilder::new(0);
        for (delta, time) in (0..)
            .zip(times)
            .filter_map(|(delta, time)| Some((delta, (*time)?)))
        {
            builder
                .push_at(delta, &NewRecord::value(time, &vec![0; value_bytes]))
                .unwrap();
            self.records
                .extend((!is_hidden).then_some((self.end + u64::from(delta), time)));
        }
        let builder = builder.reaching(u32::try_from(times.len()).unwrap() - 1);
        let mut batch = builder.build();
        // The epoch stands for whatever hides a batch.
        stamp_offset_epoch(
            &mut batch,
            Offset::new(self.end),
            LeaderEpoch::new(is_hidden.into()),
        );
        self.batches.push(batch.freeze());
        self.end += times.len() as u64;
    }

    fn fetch(&self, from: Offset, batches: usize) -> Piece {
        let is_behind = |batch: &&Bytes| BatchInfo::parse(batch).unwrap().end_offset() <= from;
        let chunks = self.batches.iter().skip_while(is_behind).take(batches);
        let is_hidden = |info: &BatchInfo| info.leader_epoch == Some(LeaderEpoch::new(1));
        Piece::new(chunks, Offset::new(self.end), is_hidden).unwrap()
    }
}

struct Rig {
    logs: Vec<Log>,
    replay: Replay<(u32, u64)>,
    now: Instant,
    /// Batches of one fetch.
    batches: usize,
    /// The filter keeps offsets that this divides.
    every: u64,
}

impl Rig {
    fn new(logs: Vec<Log>, speed: &str) -> Self {
        let plan = Plan {
            speed: Speed::parse(speed).unwrap(),
            is_then_live: false,
            budget_bytes: 0,
            time_ms: None,
        };
        let sources = NAMES
            .iter()
            .zip(&logs)
            .map(|((topic, partition), log)| Source {
                topic: (*topic).into(),
                partition: PartitionId::new(*partition),
                from: Offset::ZERO,
                to: Offset::new(log.end),
            });
        Self {
            replay: Replay::new(sources.collect(), plan),
            logs,
            now: Instant::from_nanos(7),
            batches: 2,
            every: 1,
        }
    }

    fn of_times(times: &[i64], speed: &str) -> Self {
        let shape = times.iter().map(|time| (vec![Some(*time)], false));
        Self::new(vec![Log::of(&shape.collect())], speed)
    }

    /// Runs up to the next record, or to the step that stops it.
    fn next(&mut self) -> Result<Name, Step> {
        loop {
            match self.replay.poll(self.now) {
                Step::Read(want) => self.read(&want).unwrap(),
                Step::Wait(due) => {
                    assert!(due > self.now && self.replay.take(self.now).is_none());
                    self.now = due;
                }
                Step::Ready => {
                    let (topic, (partition, offset)) = self.replay.take(self.now).unwrap();
                    return Ok((topic.to_owned(), partition, offset));
                }
                step @ (Step::Paused | Step::Live | Step::Idle | Step::End) => return Err(step),
            }
        }
    }

    fn read(&mut self, want: &Want) -> Result<(), Stalled> {
        let name = (&*want.topic, want.partition.get());
        let log = self
            .logs
            .get(NAMES.iter().position(|own| *own == name).unwrap_or(3))
            .unwrap();
        let opened = want.open(&log.fetch(want.from, self.batches), |record, batch| {
            let offset = record.offset(batch).get();
            offset
                .is_multiple_of(self.every)
                .then_some(((name.1, offset), record.raw.len()))
        });
        self.replay.handle_opened(self.now, opened.unwrap())
    }

    fn rest(&mut self) -> Vec<Name> {
        std::iter::from_fn(|| self.next().ok()).collect()
    }

    /// The next offset, and the ms that it was waited for.
    fn timed(&mut self) -> (u64, u128) {
        let before = self.now;
        (self.next().unwrap().2, self.now.since(before).as_millis())
    }

    fn pass(&mut self, ms: u64) {
        self.now = self.now.after(Duration::from_millis(ms));
    }

    /// What the specification says, each with its time.
    fn sorted(&self) -> Vec<(i64, Name)> {
        let mut all = Vec::new();
        for ((topic, partition), log) in NAMES.iter().zip(&self.logs) {
            let mut latest = i64::MIN;
            for (offset, time) in &log.records {
                latest = latest.max(*time);
                all.push((latest, ((*topic).to_owned(), *partition, *offset)));
            }
        }
        all.retain(|(_, (.., offset))| offset.is_multiple_of(self.every));
        all.sort();
        all
    }
}

fn shape() -> impl Strategy<Value = Shape> {
    let times = prop::collection::vec(prop::option::weighted(0.7, 0..6_i64), 1..5);
    let batches = prop::collection::vec((times, prop::bool::weighted(0.25)), 0..12);
    // Times rise on the whole, with ties and steps back.
    batches.prop_map(|mut shape: Shape| {
        for (index, (times, _)) in (0..).zip(&mut shape) {
            times
                .iter_mut()
                .flatten()
                .for_each(|time| *time += 2 * index);
        }
        shape
    })
}

fn logs() -> impl Strategy<Value = Vec<Log>> {
    prop::collection::vec(shape().prop_map(|shape| Log::of(&shape)), 3)
}

proptest! {
    #[test]
    fn records_come_in_one_order_and_on_time_however_they_are_fetched(
        logs in logs(), batches in 1..5_usize, every in 1..4_u64, halves in 1..5_u32,
    ) {
        let mut rig = Rig { batches, every, ..Rig::new(logs, &(f64::from(halves) / 2.0).to_string()) };
        let (began, sorted) = (rig.now, rig.sorted());
        for (time, name) in &sorted {
            prop_assert_eq!(&rig.next().unwrap(), name);
            let gap = u64::try_from(time - sorted[0].0).unwrap() * 2_000_000;
            prop_assert_eq!(rig.now.since(began), Duration::from_nanos(gap.div_ceil(halves.into())));
        }
        prop_assert_eq!(rig.next(), Err(Step::End));
    }

    #[test]
    fn a_replay_from_the_positions_of_another_gives_the_rest(logs in logs(), every in 1..4_u64, taken in 0..40_usize) {
        let mut rig = Rig { every, ..Rig::new(logs, "max") };
        let began = rig.now;
        let mut all: Vec<Name> = std::iter::from_fn(|| rig.next().ok()).take(taken).collect();
        let sources = rig.replay.lanes.iter().map(|lane| lane.source.clone());
        rig.replay = Replay::new(sources.collect(), rig.replay.plan);
        all.extend(rig.rest());
        prop_assert_eq!(all, rig.sorted().into_iter().map(|(_, name)| name).collect::<Vec<_>>());
        prop_assert_eq!(rig.now, began);
    }

    #[test]
    fn live_records_follow_history_without_gap_or_duplicate(
        logs in logs(), writes in prop::collection::vec((0..3_usize, 0..4_usize, any::<bool>()), 0..40),
    ) {
        let mut rig = Rig::new(logs, "1");
        rig.replay.plan.is_then_live = true;
        let (history, mut seen) = (rig.sorted(), Vec::new());
        for (log, steps, is_hidden) in writes {
            rig.logs[log].append(&[Some(0), None, Some(1 << 40)], (is_hidden, 1));
            seen.extend((0..steps).filter_map(|_| rig.next().ok()));
        }
        (0..3).for_each(|_| seen.extend(rig.rest()));
        prop_assert_eq!(rig.next(), Err(Step::Idle));
        prop_assert!(rig.now < Instant::from_nanos(1 << 30), "live records are not paced");
        prop_assert!(history.iter().map(|(_, name)| name).eq(&seen[..history.len()]));
        for ((topic, partition), log) in NAMES.iter().zip(&rig.logs) {
            let own = seen.iter().filter(|name| (name.0.as_str(), name.1) == (*topic, *partition));
            prop_assert!(own.map(|name| name.2).eq(log.records.iter().map(|(offset, _)| *offset)));
        }
    }

    #[test]
    fn counting_back_finds_records_and_not_offsets(
        shape in shape(), start in 0..6_u64, open in 0..6_u64, count in 0..14_usize, batches in 1..4_usize,
    ) {
        let log = Log::of(&shape);
        let start = start.min(log.end);
        let stable = log.end.saturating_sub(open).max(start);
        let from = |first: u64| log.records.iter().filter(|(offset, _)| (first..stable).contains(offset)).count();
        let mut counted = Countback::new(Offset::new(start)..Offset::new(log.end), count as u64);
        while let Count::Read(offset) = counted.poll() {
            prop_assert!(offset.get() >= start && from(counted.reached().get()) <= count);
            let piece = Piece { readable_end: Offset::new(stable), ..log.fetch(offset, batches) };
            counted.handle_piece(&piece).unwrap();
        }
        prop_assert!(counted.reached().get() >= start);
        prop_assert_eq!(from(counted.reached().get()), count.min(from(start)));
    }
}

#[test]
fn a_pause_keeps_the_rest_of_its_gap() {
    let mut rig = Rig::of_times(&[0, 1_000, 3_000], "10");
    assert_eq!(rig.timed(), (0, 0));
    rig.pass(30);
    rig.replay.pause(rig.now);
    rig.pass(5_000);
    assert_eq!(rig.next(), Err(Step::Paused));
    rig.replay.resume(rig.now);
    assert_eq!([rig.timed(), rig.timed()], [(1, 70), (2, 200)]);
}

#[test]
fn a_step_gives_one_record_at_once_and_the_next_gap_is_whole() {
    let mut rig = Rig::of_times(&[0, 1_000, 3_000, 7_000], "1");
    rig.timed();
    rig.replay.step(rig.now);
    rig.replay.step(rig.now);
    rig.pass(50);
    assert_eq!([rig.timed(), rig.timed()], [(1, 0), (2, 0)]);
    assert_eq!(rig.next(), Err(Step::Paused));
    rig.pass(9_000);
    rig.replay.resume(rig.now);
    assert_eq!(rig.timed(), (3, 4_000));
}

#[test]
fn a_late_record_delays_no_later_one() {
    let mut rig = Rig::of_times(&[-1, 5_000, 5_100, 5_200], "1");
    assert_eq!([rig.timed(), rig.timed()], [(0, 0), (1, 0)]);
    rig.pass(150);
    assert_eq!([rig.timed(), rig.timed()], [(2, 0), (3, 50)]);
}

#[test]
fn a_seek_begins_at_once_and_paces_what_came_live() {
    let mut rig = Rig::of_times(&[0, 1_000, 3_000], "1");
    rig.replay.plan.is_then_live = true;
    rig.timed();
    rig.replay.seek(&[Offset::new(2)]);
    assert_eq!((rig.timed(), rig.next()), ((2, 0), Err(Step::Live)));
    rig.logs[0].append(&[Some(7_000)], (false, 1));
    assert_eq!(rig.timed(), (3, 0));
    rig.replay.seek(&[Offset::new(1)]);
    assert_eq!(
        [rig.timed(), rig.timed(), rig.timed()],
        [(1, 0), (2, 2_000), (3, 4_000)]
    );
    assert_eq!(rig.next(), Err(Step::Live));
}

#[test]
fn a_new_partition_is_read_from_its_start() {
    let mut rig = Rig::new(vec![Log::default(); 3], "1");
    rig.replay.plan.is_then_live = true;
    assert_eq!([rig.next(), rig.next()], [Err(Step::Live), Err(Step::Idle)]);
    rig.logs.push(Log::of(&vec![(vec![Some(0)], false)]));
    rig.replay.grow("orders", 3);
    assert_eq!(rig.rest(), [("orders".to_owned(), 2, 0)]);
}

#[test]
fn a_large_batch_is_held_in_parts() {
    let mut log = Log::default();
    log.append(&[Some(0); 200], (false, 1_000));
    let mut rig = Rig::new(vec![log], "max");
    for offset in 0..200 {
        assert_eq!(rig.timed(), (offset, 0));
        assert!(rig.replay.held_bytes <= AHEAD_BYTES_MIN);
    }
    assert_eq!((rig.next(), rig.replay.held_bytes), (Err(Step::End), 0));
}

#[test]
fn a_partition_that_lost_its_end_is_asked_for_a_while_and_then_named() {
    let mut rig = Rig::of_times(&[0], "max");
    rig.logs[0] = Log::default();
    let stalled = loop {
        let read = match rig.replay.poll(rig.now) {
            Step::Read(want) => rig.read(&want),
            step => {
                assert_eq!(step, Step::Wait(rig.now.after(RETRY_PAUSE)));
                rig.now = rig.now.after(RETRY_PAUSE);
                continue;
            }
        };
        if let Err(stalled) = read {
            break stalled;
        }
    };
    assert_eq!(rig.now.since(Instant::ZERO).as_secs(), 30);
    assert!(
        stalled
            .to_string()
            .starts_with("trades/0 gives no records from offset 0")
    );
}

#[test]
fn a_speed_is_a_bounded_number_or_max() {
    assert_eq!(Speed::parse("10x"), Speed::parse("10"));
    for wrong in ["0", "-1", "NaN", "inf", "1e7", "fast", ""] {
        assert_eq!(Speed::parse(wrong), None, "{wrong}");
    }
}
