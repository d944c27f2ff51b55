//! Random histories of one partition, judged by what its log holds in the end.
//!
//! Owns: a log in memory that loses its uncommitted end, and the model: each record waits, and then appears once.
//! Never: looks at the machine's state to judge it.
//! Invariants: the same seed gives the same history.
//! Source: docs/design/delays.md#proof.

use std::collections::BTreeSet;

use api::delay::DelayWish;
use api::{Caller, Ticket};
use bytes::BytesMut;
use model::batch::parked::wait_of;
use model::batch::{
    BatchBuilder, BatchProducer, Marker, NewRecord, Outcome, Records, Stage, stamp_offset_epoch,
};
use model::ids::{BatchSequence, ConnectionId, ProducerEpoch, ProducerId, ShardId};
use model::instructions::{Schedule, Wait};
use model::limits::delay::{BLOCK_BYTES, BLOCKS_MAX, CHECKPOINT_BYTES, ROUND_BYTES_MAX};
use model::offset::LeaderEpoch;
use model::prng::Prng;

use super::arrival::Arrival;
use super::blocks::Block;
use super::note::Note;
use super::*;

const SEEDS: u64 = 400;
const STEPS: usize = 300;
const START_MS: i64 = 1_700_000_000_000;
const WRITER: ProducerId = ProducerId::new(7);
const POLICY: Policy = Policy {
    is_enabled: true,
    delay_max_ms: 1 << 30,
    batch_bytes_max: 400,
    compression: Compression::None,
    is_log_append_time: false,
};

/// It keeps the batches below its start for the judge, and shows them to nobody else.
struct MemoryLog {
    batches: Vec<Stored>,
    start: Offset,
    committed: Offset,
    prng: Prng,
    /// Whether reads wait and writes fail now and then.
    is_moody: bool,
    /// Whether every write fails.
    is_full: bool,
    /// No clock has shown a later time.
    latest_ms: i64,
    reads: usize,
}

impl MemoryLog {
    fn end(&self) -> Offset {
        self.batches
            .last()
            .map_or(Offset::ZERO, |(info, _)| info.end_offset())
    }

    fn push(&mut self, mut batch: BytesMut) {
        stamp_offset_epoch(&mut batch, self.end(), LeaderEpoch::ZERO);
        self.batches
            .push((BatchInfo::parse(&batch).unwrap(), batch.freeze()));
    }

    fn from(&self, offset: Offset) -> &[Stored] {
        &self.batches[self
            .batches
            .partition_point(|(info, _)| info.end_offset() <= offset)..]
    }

    /// The end of some batch between the high watermark and the log end.
    fn somewhere_uncommitted(&mut self) -> Offset {
        let draw = usize::try_from(self.prng.next_u64()).unwrap();
        let ends = self.from(self.committed);
        let chosen = ends.get(draw % (ends.len() + 1));
        chosen.map_or(self.committed, |(info, _)| info.end_offset())
    }
}

impl Log for MemoryLog {
    fn bounds(&self) -> Bounds {
        let committed = self.batches.len() - self.from(self.committed).len();
        let infos = self.batches[..committed].iter().rev().map(|(info, _)| info);
        let open = infos
            .take_while(|info| !info.is_control)
            .filter(|info| info.is_transactional);
        Bounds {
            start: self.start,
            stable: open
                .last()
                .map_or(self.committed, |first| first.base_offset),
            committed: self.committed,
            end: self.end(),
        }
    }

    fn read(&mut self, from: Offset, upto: Offset) -> Read {
        assert!(from >= self.start);
        self.reads += 1;
        let draw = usize::try_from(self.prng.next_u64()).unwrap();
        if self.is_moody && draw.is_multiple_of(11) {
            return Read::Pending;
        }
        let whole = self
            .from(from)
            .iter()
            .take_while(|(info, _)| info.end_offset() <= upto);
        Read::Batches(
            whole
                .take(1 + draw % 4)
                .map(|(_, bytes)| bytes.clone())
                .collect(),
        )
    }

    fn is_aborted(&self, batch: &BatchInfo) -> bool {
        let mut later = self.from(batch.base_offset).iter();
        let marker = later.find_map(|(info, bytes)| Marker::read(bytes, info).unwrap());
        batch.is_transactional && marker.is_some_and(|one| one.outcome == Outcome::Aborted)
    }

    fn append(&mut self, batch: &[u8]) -> Result<Offset, AppendError> {
        if self.is_full || self.is_moody && self.prng.next_u64().is_multiple_of(7) {
            return Err(AppendError::DiskFull);
        }
        self.push(batch.into());
        let (info, bytes) = self.batches.last().unwrap();
        assert!(info.max_timestamp <= self.latest_ms, "a copy came early");
        if let Note::Mark(progress) = Note::read(bytes, info).unwrap() {
            assert!(
                progress.next <= self.bounds().stable,
                "an undecided record was copied"
            );
        }
        Ok(self.end())
    }
}

struct History {
    log: MemoryLog,
    timers: Timers,
    prng: Prng,
    meters: ShardMeters,
    elapsed_ms: u64,
    skew_ms: i64,
    /// The cancellations that were confirmed.
    confirmed: BTreeSet<Offset>,
    lists: Vec<api::delay::Waitlist>,
}

impl History {
    fn new(seed: u64) -> Self {
        Self {
            log: MemoryLog {
                batches: Vec::new(),
                start: Offset::ZERO,
                committed: Offset::ZERO,
                prng: Prng::new(!seed),
                is_moody: true,
                is_full: false,
                latest_ms: START_MS,
                reads: 0,
            },
            timers: Timers::new(POLICY),
            prng: Prng::new(seed),
            meters: ShardMeters::default(),
            elapsed_ms: 0,
            skew_ms: 0,
            confirmed: BTreeSet::new(),
            lists: Vec::new(),
        }
    }

    fn draw(&mut self, below: u64) -> u64 {
        self.prng.next_u64() % below
    }

    fn clocks(&self) -> (Instant, i64) {
        let wall_ms = START_MS + self.elapsed_ms.cast_signed() + self.skew_ms;
        (Instant::from_nanos(self.elapsed_ms * 1_000_000), wall_ms)
    }

    fn pass(&mut self, ms: u64) {
        self.elapsed_ms += ms;
        self.log.latest_ms = self.clocks().1.max(self.log.latest_ms + ms.cast_signed());
    }

    fn step(&mut self) {
        match self.draw(24) {
            0..=4 => self.produce_some(),
            5 => self.end_transaction(),
            6..=8 => self.log.committed = self.log.somewhere_uncommitted(),
            9..=11 => {
                let ms = self.draw(900);
                self.pass(ms);
            }
            12 => {
                self.skew_ms = self.draw(8_000).cast_signed() - 4_000;
                self.pass(0);
            }
            13 => self.elect(),
            14 | 15 => {
                let offset = self.log.end().get().saturating_sub(self.draw(25));
                self.ask(DelayWish::Cancel(Offset::new(offset)), offset);
            }
            16 => {
                let most = self.timers.hold().min(self.log.bounds().stable);
                let start = Offset::new(most.get().saturating_sub(self.draw(3)));
                self.log.start = self.log.start.max(start);
            }
            17 => self.timers.checkpoints.bytes_since += CHECKPOINT_BYTES,
            _ => {
                let budget = 1 + usize::try_from(self.draw(4_000)).unwrap();
                self.run(budget);
            }
        }
    }

    fn produce_some(&mut self) {
        let mut builder = BatchBuilder::new(START_MS);
        if self.draw(5) == 0 {
            builder = builder.transactional().producer(BatchProducer {
                id: WRITER,
                epoch: ProducerEpoch::new(0),
                base_sequence: Some(BatchSequence::new(0)),
            });
        }
        for _ in 0..=self.draw(4) {
            let (name, text) = match self.draw(12) {
                0 => ("rmq-schedule", format!("@every {}s", 1 + self.draw(3))),
                1 | 2 => ("other", String::new()),
                3 => ("rmq-deliver-at", (self.clocks().1 + 999).to_string()),
                _ => ("rmq-delay", self.draw(5_000).to_string()),
            };
            let record = NewRecord {
                timestamp_ms: START_MS,
                key: Some(&self.draw(3).to_be_bytes()),
                value: (self.draw(4) > 0).then_some(b"value"),
                headers: &[(name.as_bytes(), Some(text.as_bytes()))],
            };
            builder.push(&record).unwrap();
        }
        self.produce(builder.build());
    }

    fn produce(&mut self, mut batch: BytesMut) {
        let (info, (instant, wall_ms)) = (BatchInfo::parse(&batch).unwrap(), self.clocks());
        let arrival = Arrival {
            topic: "t",
            offset: self.log.end(),
            instant,
            wall_ms,
            core_room: usize::MAX,
        };
        self.timers.admit(&arrival, &mut batch, &info).unwrap();
        self.log.push(batch);
    }

    fn end_transaction(&mut self) {
        let marker = Marker {
            outcome: [Outcome::Committed, Outcome::Aborted][usize::from(self.draw(2) == 0)],
            coordinator_epoch: 0,
        };
        self.log
            .push(marker.build(WRITER, ProducerEpoch::new(0), START_MS));
    }

    /// The new leader has some of the uncommitted batches, and commits them before it begins.
    fn elect(&mut self) {
        let end = self.log.somewhere_uncommitted();
        self.log
            .batches
            .retain(|(info, _)| info.end_offset() <= end);
        self.log.committed = end;
        self.timers = Timers::new(POLICY);
    }

    fn ask(&mut self, wish: DelayWish, ticket: u64) {
        let origin = Origin {
            caller: Caller {
                shard: ShardId::new(0),
                connection: ConnectionId::new(1),
            },
            ticket: Ticket(ticket),
        };
        self.timers
            .handle_request(origin, wish, self.log.bounds().stable);
    }

    fn run(&mut self, budget: usize) -> Next {
        let (instant, wall_ms) = self.clocks();
        let next = self.timers.run(&mut Turn {
            log: &mut self.log,
            instant,
            wall_ms,
            budget,
            checkpoint_bytes: CHECKPOINT_BYTES,
            meters: &self.meters,
        });
        while let Some((origin, reply)) = self.timers.poll_reply() {
            if let PartitionReply::Cancelled(Ok(())) = reply {
                self.confirmed.insert(Offset::new(origin.ticket.0));
            } else if let PartitionReply::Waiting(list) = reply {
                self.lists.push(list.unwrap());
            }
        }
        next
    }

    /// Lets everything happen that is due.
    fn settle(&mut self) -> Next {
        self.log.is_moody = false;
        for _ in 0..10_000 {
            self.log.committed = self.log.end();
            match self.run(8_000) {
                Next::Again => {}
                next => return next,
            }
        }
        panic!("the partition never comes to rest");
    }
}

/// What a log says about one waiting record.
#[derive(Debug)]
struct Fate {
    wait: Wait,
    arrival_ms: i64,
    /// It was aborted, cancelled, replaced or ended.
    is_void: bool,
    /// The timestamps of its copies, each with the occurrences that it stands for.
    copies: Vec<(i64, i64)>,
}

fn fates(log: &MemoryLog) -> BTreeMap<Offset, Fate> {
    let (mut fates, mut keys) = (BTreeMap::<Offset, Fate>::new(), BTreeMap::new());
    let mut scratch = Vec::new();
    for (info, bytes) in &log.batches {
        if let Some(Note::Cancellation(offset, _)) = Note::read(bytes, info) {
            fates.get_mut(&offset).unwrap().is_void = true;
        }
        for record in Records::open(bytes, info, &mut scratch)
            .unwrap()
            .map(Result::unwrap)
        {
            let number = |wanted: &str| {
                let (_, value) = { record.headers }.find(|(name, _)| *name == wanted.as_bytes())?;
                str::from_utf8(value?).unwrap().parse::<u64>().ok()
            };
            if info.stage == Stage::Published {
                let fate = fates
                    .get_mut(&Offset::new(number("rmq-parked-at").unwrap()))
                    .unwrap();
                let is_schedule = matches!(fate.wait, Wait::Repeating(_));
                assert!(!fate.is_void || is_schedule, "{fate:?} was published");
                let occurrences = 1 + number("rmq-missed").unwrap_or(0).cast_signed();
                fate.copies.push((record.timestamp(info), occurrences));
            }
            let Some(wait) = wait_of(&record, info) else {
                continue;
            };
            let mut is_void = log.is_aborted(info);
            if let (Wait::Repeating(_), false) = (wait, is_void) {
                if let Some(older) = keys.insert(record.key.unwrap().to_vec(), record.offset(info))
                {
                    fates.get_mut(&older).unwrap().is_void = true;
                }
                is_void = record.value.is_none();
            }
            let fate = Fate {
                wait,
                arrival_ms: info.max_timestamp,
                is_void,
                copies: Vec::new(),
            };
            fates.insert(record.offset(info), fate);
        }
    }
    fates
}

/// Returns the number of copies.
fn check(seed: u64) -> usize {
    let mut history = History::new(seed);
    (0..STEPS).for_each(|_| history.step());
    history.end_transaction();
    history.settle();
    let calm_ms = history.log.latest_ms;
    history.pass(60_000);
    history.elect();
    history.settle();
    let (fates, now_ms) = (fates(&history.log), history.clocks().1);
    for (offset, fate) in &fates {
        let about = format!("seed {seed}, offset {offset}: {fate:?}");
        assert!(
            fate.is_void || !history.confirmed.contains(offset),
            "{about}"
        );
        match fate.wait {
            Wait::Until(_) if fate.is_void => assert_eq!(fate.copies, [], "{about}"),
            Wait::Until(due_ms) => assert_eq!(fate.copies, [(due_ms, 1)], "{about}"),
            Wait::Repeating(Schedule::Every(period)) => {
                let mut last_ms = fate.arrival_ms;
                for (time_ms, occurrences) in &fate.copies {
                    last_ms += occurrences * period;
                    assert_eq!(*time_ms, last_ms, "{about}");
                }
                match fate.is_void {
                    true => assert!(last_ms <= calm_ms, "{about}"),
                    false => assert!(now_ms - last_ms < period, "{about}"),
                }
            }
            Wait::Repeating(Schedule::Cron(_)) => panic!("{about}"),
        }
    }
    assert_eq!(history.timers.census().records, 0, "seed {seed}");
    fates.values().map(|fate| fate.copies.len()).sum()
}

#[test]
fn every_record_and_occurrence_is_published_once_whatever_fails() {
    let copies: usize = (0..SEEDS).map(check).sum();
    assert!(copies as u64 > SEEDS * 50, "{copies}");
}

fn delayed(delay_ms: u64) -> BytesMut {
    let (mut builder, delay) = (BatchBuilder::new(START_MS), delay_ms.to_string());
    let record = NewRecord {
        headers: &[(b"rmq-delay", Some(delay.as_bytes()))],
        ..NewRecord::value(START_MS, &[0; 300])
    };
    builder.push(&record).unwrap();
    builder.build()
}

#[test]
fn a_new_leader_reads_only_what_follows_the_checkpoint() {
    let mut history = History::new(1);
    (0..2_000).for_each(|_| history.produce(delayed(9_000)));
    history.timers.checkpoints.bytes_since = CHECKPOINT_BYTES;
    history.settle();
    history.elect();
    history.log.reads = 0;
    history.settle();
    assert!(history.log.reads < 30, "{}", history.log.reads);
    assert_eq!(history.timers.census().records, 2_000);
    assert_eq!(history.timers.hold(), Offset::ZERO);
    history.pass(9_000);
    assert_eq!(history.settle(), Next::Never);
    assert_eq!(history.timers.hold(), history.log.end());
}

#[test]
fn a_list_names_the_soonest_of_many_blocks() {
    let mut history = History::new(2);
    // 389 and 1,000 have no common factor, so every delay occurs once.
    (0..1_000).for_each(|at| history.produce(delayed(1_000 + at * 389 % 1_000)));
    history.settle();
    history.ask(DelayWish::List(5), 0);
    history.settle();
    let list = history.lists.pop().unwrap();
    let due: Vec<i64> = list.first.iter().map(|one| one.due_ms - START_MS).collect();
    assert_eq!((due, list.records), ((1_000..1_005).collect(), 1_000));
}

#[test]
fn the_table_stays_bounded_and_forgets_no_record() {
    let (mut blocks, count) = (Blocks::default(), 5 * BLOCKS_MAX as u64);
    for at in 0..count {
        let block = Block {
            from: Offset::new(at),
            upto: Offset::new(at + 1),
            due_ms: (at % 97).cast_signed(),
            records: 1,
        };
        blocks.follow(BLOCK_BYTES, block);
    }
    assert!(blocks.all().len() <= BLOCKS_MAX);
    for block in blocks.all() {
        let earliest = (block.from.get()..block.upto.get()).map(|at| at % 97).min();
        assert_eq!(Some(block.due_ms.cast_unsigned()), earliest);
    }
    assert_eq!(
        blocks.all().iter().map(|one| one.records).sum::<u64>(),
        count
    );
}

#[test]
fn a_delay_neither_ends_early_nor_hangs_after_the_clock_went_back() {
    let mut history = History::new(3);
    history.produce(delayed(1));
    history.pass(1);
    history.settle();
    history.skew_ms = -86_400_000;
    history.elect();
    history.settle();
    history.produce(delayed(1_000));
    history.pass(999);
    history.settle();
    assert_eq!(history.timers.census().records, 1);
    history.pass(1_001);
    assert_eq!(history.settle(), Next::Never);
}

/// A batch with a schedule for each key. Without a value it ends them.
fn scheduled(keys: std::ops::Range<u64>, value: Option<&[u8]>) -> BytesMut {
    let mut builder = BatchBuilder::new(START_MS);
    for key in keys {
        let record = NewRecord {
            timestamp_ms: START_MS,
            key: Some(&key.to_be_bytes()),
            value,
            headers: &[(b"rmq-schedule", Some(b"@every 1s"))],
        };
        builder.push(&record).unwrap();
    }
    builder.build()
}

#[test]
fn a_record_is_held_while_the_log_refuses_its_copy() {
    let mut history = History::new(4);
    history.produce(delayed(1));
    history.settle();
    history.pass(1);
    history.log.is_full = true;
    assert!(matches!(history.settle(), Next::Stalled(_)));
    assert_eq!(history.timers.hold(), Offset::ZERO);
}

#[test]
fn a_checkpoint_does_not_revive_a_schedule_whose_end_was_deleted() {
    let mut history = History::new(5);
    history.produce(scheduled(0..1, Some(b"value")));
    history.settle();
    // The end is not committed yet, so the checkpoint behind it still has the schedule.
    history.produce(scheduled(0..1, None));
    let checkpoint = history.log.end();
    history.timers.checkpoints.bytes_since = CHECKPOINT_BYTES;
    history.run(8_000);
    assert!(history.log.end() > checkpoint);
    history.settle();
    history.log.start = history.timers.hold().min(checkpoint);
    history.elect();
    history.settle();
    assert_eq!(history.timers.census().schedules, 0);
}

#[test]
fn lists_that_read_nothing_are_spread_over_several_rounds() {
    let mut history = History::new(6);
    history.produce(scheduled(0..5_000, Some(b"value")));
    history.settle();
    (0..10).for_each(|ticket| history.ask(DelayWish::List(1), ticket));
    assert_eq!(history.run(ROUND_BYTES_MAX), Next::Again);
    assert!(history.lists.len() < 3, "{}", history.lists.len());
    history.settle();
    assert_eq!(history.lists.len(), 10);
}
