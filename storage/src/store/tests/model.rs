//! A naive model of the logs, and random histories with crashes compared against it.

use std::collections::BTreeMap;

use bytes::Bytes;
use model::batch::{BatchInfo, stamp_offset_epoch};
use model::offset::{LeaderEpoch, Offset};
use model::prng::Prng;

use super::world::{World, batch, partition, small_config, split};
use crate::ids::LogId;
use crate::io::AMPLE_BYTES;
use crate::log::{Durability, LogConfig, ReadOutcome};
use crate::recovery::Severity;
use crate::store::StoreConfig;

/// Age at which records go in every fifth history.
const RETENTION_MS: u64 = 4_000;

/// One log as a list.
#[derive(Default)]
struct ModelLog {
    batches: Vec<Bytes>,
    end: u64,
    log_start: u64,
    /// Offsets below it were reported durable.
    acked: u64,
    /// Log start reported durable, and the largest asked for.
    start_asked: u64,
    config: LogConfig,
    id: Option<LogId>,
}

impl ModelLog {
    /// Whether the log start may be there: by request, by age, or by size.
    fn may_start_at(&self, log_start: u64, now_ms: i64) -> bool {
        if log_start <= self.start_asked || self.config.retention_bytes.is_some() {
            return true;
        }
        let Some(retention_ms) = self.config.retention_ms else {
            return false;
        };
        let infos = self
            .batches
            .iter()
            .map(|batch| BatchInfo::parse_header(batch).unwrap());
        let mut gone = infos.filter(|info| {
            let last = info.last_offset().get();
            last >= self.start_asked && last < log_start
        });
        gone.all(|info| now_ms - info.max_timestamp > i64::try_from(retention_ms).unwrap())
    }
}

struct Game {
    world: Option<World>,
    logs: BTreeMap<u32, ModelLog>,
    prng: Prng,
    epoch: u32,
    seed: u64,
}

fn random_config(prng: &mut Prng) -> LogConfig {
    let durability = if prng.chance(1, 5) {
        Durability::Memory
    } else {
        Durability::Disk
    };
    LogConfig {
        durability,
        segment_bytes: (64 * 1024) << prng.below(4),
        segment_ms: if prng.chance(1, 4) { 10_000 } else { 1 << 40 },
        retention_ms: None,
        retention_bytes: prng.chance(1, 5).then_some(400_000),
        ..LogConfig::default()
    }
}

impl Game {
    fn new(seed: u64) -> Self {
        let mut prng = Prng::new(seed);
        let config = StoreConfig {
            cache_bytes_max: [0, 100_000, 1 << 20][usize::try_from(prng.below(3)).unwrap()],
            write_buffer_bytes_max: 100_000 << prng.below(5),
            ..small_config()
        };
        Self {
            world: Some(World::with(config)),
            logs: BTreeMap::new(),
            prng,
            epoch: 0,
            seed,
        }
    }

    fn world(&mut self) -> &mut World {
        self.world.as_mut().unwrap()
    }

    fn step(&mut self) {
        match self.prng.below(100) {
            0..35 => self.append(),
            35..55 => self.round(),
            55..80 => self.complete(),
            80..83 => self.pass_time(),
            83 => self.change_room(),
            84..93 => self.read(),
            93..95 => self.delete_records(),
            95 => self.delete_log(),
            96 => self.new_epoch(),
            97 => self.settle(),
            98 => self.crash(),
            _ => self.stop(),
        }
        self.observe();
    }

    fn pick(&mut self) -> u32 {
        let number = u32::try_from(self.prng.below(4)).unwrap();
        if !self.logs.contains_key(&number) {
            let mut config = random_config(&mut self.prng);
            // This depends on the seed directly, so that it does not shift the random sequence.
            config.retention_ms = (self.seed % 5 == 4).then_some(RETENTION_MS);
            let id = self.world().log_with(number, config.clone());
            let epoch = LeaderEpoch::new(self.epoch);
            let world = self.world();
            world.store.start_epoch(world.now, id, epoch);
            let log = ModelLog {
                config,
                id: Some(id),
                ..ModelLog::default()
            };
            self.logs.insert(number, log);
        }
        number
    }

    fn append(&mut self) {
        let number = self.pick();
        let count = 1 + usize::try_from(self.prng.below(4)).unwrap();
        let len = match self.prng.below(20) {
            0 => 300_000,
            1..4 => 40_000,
            4..8 => 5_000,
            _ => 50,
        };
        let len = usize::try_from(self.prng.below(len)).unwrap() / count;
        let world = self.world.as_mut().unwrap();
        let log = self.logs.get_mut(&number).unwrap();
        let (bytes, info) = batch(count, len, world.now.wall.as_millis());
        let mut expected = bytes.clone();
        let id = log.id.unwrap();
        let appended = match world.store.append(world.now, id, bytes, &info) {
            Ok(appended) => appended,
            Err(error) => {
                assert!(world.io.capacity < AMPLE_BYTES || world.was_full, "{error}");
                return;
            }
        };
        assert_eq!(appended.base_offset.get(), log.end, "seed {}", self.seed);
        let epoch = LeaderEpoch::new(self.epoch);
        stamp_offset_epoch(&mut expected, appended.base_offset, epoch);
        log.batches.push(expected.freeze());
        log.end = appended.last_offset.get() + 1;
    }

    fn round(&mut self) {
        self.world().round();
    }

    fn complete(&mut self) {
        let pending = self.world().pending.len() as u64;
        for _ in 0..1 + self.prng.below(3) {
            if pending > 0 {
                let index = usize::try_from(self.prng.below(pending)).unwrap();
                let world = self.world();
                if index < world.pending.len() {
                    world.complete(index);
                }
            }
        }
    }

    /// The device becomes full, or has room again.
    fn change_room(&mut self) {
        let is_full = self.prng.chance(1, 2);
        self.world().io.capacity = if is_full { 0 } else { AMPLE_BYTES };
        self.world().was_full |= is_full;
    }

    fn pass_time(&mut self) {
        let ms = [1, 6, 20, 700, 3_000][usize::try_from(self.prng.below(5)).unwrap()];
        self.world().advance_ms(ms);
        self.world().round();
    }

    fn settle(&mut self) {
        self.world().settle();
    }

    /// Reads from a random offset and compares the result with the model.
    fn read(&mut self) {
        let number = self.pick();
        let log = &self.logs[&number];
        let (id, log_start) = (log.id.unwrap(), log.log_start);
        let visible = self.world().visible(id);
        if visible <= log_start {
            return;
        }
        let from = log_start + self.prng.below(visible - log_start);
        let bytes_max = usize::try_from(self.prng.below(200_000)).unwrap();
        let outcome = self.world().read(id, from, bytes_max);
        self.check_read(number, from, outcome);
    }

    fn check_read(&mut self, number: u32, from: u64, outcome: ReadOutcome) -> u64 {
        let log = &self.logs[&number];
        let records = match outcome {
            ReadOutcome::Pending => return from,
            ReadOutcome::Ready { records, .. } => records,
            ReadOutcome::Damaged(at) => panic!("seed {}: damaged at {at}", self.seed),
        };
        let mut next = from;
        for found in split(&records) {
            let info = BatchInfo::parse(&found).unwrap();
            let at = log.batches.partition_point(|batch| {
                BatchInfo::parse_header(batch).unwrap().last_offset().get() < next
            });
            assert_eq!(
                found, log.batches[at],
                "seed {}: partition {number} at {next}",
                self.seed
            );
            next = info.last_offset().get() + 1;
        }
        next
    }

    fn delete_records(&mut self) {
        let number = self.pick();
        let before = self.prng.below(self.logs[&number].end + 1);
        let log = self.logs.get_mut(&number).unwrap();
        let world = self.world.as_mut().unwrap();
        let before = before.min(world.visible(log.id.unwrap()));
        log.start_asked = log.start_asked.max(before);
        world
            .store
            .delete_records(world.now, log.id.unwrap(), Offset::new(before));
    }

    fn delete_log(&mut self) {
        let number = self.pick();
        if !self.prng.chance(1, 3) {
            return;
        }
        let log = self.logs.remove(&number).unwrap();
        let world = self.world();
        world.store.delete_log(world.now, log.id.unwrap());
        // Only a durable deletion is final, and a full manifest needs room for it.
        let capacity = std::mem::replace(&mut world.io.capacity, AMPLE_BYTES);
        world.pass_ms(3_000);
        self.world().io.capacity = capacity;
    }

    fn new_epoch(&mut self) {
        self.epoch += 1;
        let epoch = LeaderEpoch::new(self.epoch);
        let world = self.world.as_mut().unwrap();
        for log in self.logs.values() {
            world.store.start_epoch(world.now, log.id.unwrap(), epoch);
        }
    }

    /// The store must agree with the model at any time.
    fn observe(&mut self) {
        let world = self.world.as_mut().unwrap();
        for (number, log) in &mut self.logs {
            let bounds = world.store.bounds(log.id.unwrap()).unwrap();
            assert_eq!(
                bounds.log_end.get(),
                log.end,
                "seed {} partition {number}",
                self.seed
            );
            assert!(
                bounds.flushed_upto.get() >= log.acked,
                "durable offsets do not go back"
            );
            assert!(
                bounds.log_start.get() >= log.log_start,
                "the log start does not go back"
            );
            assert!(
                log.may_start_at(bounds.log_start.get(), world.now.wall.as_millis()),
                "seed {} partition {number}: records are gone that nobody deleted",
                self.seed
            );
            assert!(bounds.log_start <= bounds.stored_upto);
            assert!(bounds.stored_upto <= bounds.log_end);
            assert!(bounds.flushed_upto <= bounds.stored_upto);
            log.acked = bounds.flushed_upto.get();
            log.log_start = bounds.log_start.get();
        }
    }

    fn crash(&mut self) {
        let world = self.world.take().unwrap();
        let (world, report) = world.restart(&mut self.prng);
        let damage: Vec<_> = report
            .findings
            .iter()
            .filter(|f| f.severity == Severity::Damage)
            .collect();
        assert!(damage.is_empty(), "seed {}: {damage:?}", self.seed);
        self.world = Some(world);
        self.reconnect();
    }

    fn stop(&mut self) {
        if !self.prng.chance(1, 2) {
            return;
        }
        let world = self.world();
        world.io.capacity = AMPLE_BYTES;
        world.pass_ms(5_000);
        world.store.begin_shutdown(world.now);
        world.settle();
        assert!(
            self.world.as_ref().unwrap().store.is_shut_down(),
            "seed {}: stop does not end",
            self.seed
        );
        for log in self.logs.values_mut() {
            log.acked = log.end;
        }
        self.crash();
    }

    /// Finds the logs after a start, checks their contents and begins a new epoch.
    fn reconnect(&mut self) {
        self.epoch += 1;
        let numbers: Vec<u32> = self.logs.keys().copied().collect();
        for number in numbers {
            let log = self.logs.get_mut(&number).unwrap();
            let world = self.world.as_mut().unwrap();
            let known = world
                .store
                .logs()
                .into_iter()
                .find(|(_, tp)| *tp == partition(number));
            let id = world.log_with(number, log.config.clone());
            assert!(
                known.is_some() || log.acked == 0,
                "seed {}: a log is gone",
                self.seed
            );
            log.id = Some(id);
            let bounds = world.store.bounds(id).unwrap();
            let end = bounds.log_end.get();
            assert!(
                end >= log.acked,
                "seed {}: {end} is below {}",
                self.seed,
                log.acked
            );
            assert!(
                end <= log.end,
                "seed {} partition {number}: {end} is more than {}",
                self.seed,
                log.end
            );
            assert!(
                bounds.log_start.get() >= log.log_start,
                "seed {}",
                self.seed
            );
            log.batches
                .retain(|batch| BatchInfo::parse_header(batch).unwrap().last_offset().get() < end);
            log.end = end;
            log.log_start = bounds.log_start.get();
            let last = log
                .batches
                .last()
                .map(|b| BatchInfo::parse_header(b).unwrap().last_offset());
            // Deleted records of a memory-durable log need not have reached the device.
            let is_all_deleted = end == log.log_start;
            let is_boundary = is_all_deleted || last.is_none_or(|last| last.get() + 1 == end);
            assert!(is_boundary, "seed {}: a batch was cut", self.seed);
            world
                .store
                .start_epoch(world.now, id, LeaderEpoch::new(self.epoch));
        }
    }

    /// With time and room, everything that was accepted gets to the device.
    fn everything_is_durable(&mut self) {
        self.observe();
        for (number, log) in &self.logs {
            assert_eq!(log.acked, log.end, "seed {} partition {number}", self.seed);
        }
    }

    /// Reads every log from start to end.
    fn read_everything(&mut self) {
        let numbers: Vec<u32> = self.logs.keys().copied().collect();
        for number in numbers {
            let (id, mut next) = (self.logs[&number].id.unwrap(), self.logs[&number].log_start);
            while next < self.world().visible(id) {
                let outcome = self.world().read_wait(id, next, 50_000);
                let reached = self.check_read(number, next, outcome);
                assert!(reached > next, "seed {}: no progress at {next}", self.seed);
                next = reached;
            }
        }
    }
}

fn play(seed: u64, steps: u32) {
    let mut game = Game::new(seed);
    for _ in 0..steps {
        game.step();
    }
    game.world().io.capacity = AMPLE_BYTES;
    game.world().pass_ms(5_000);
    game.settle();
    game.observe();
    game.everything_is_durable();
    game.read_everything();
    game.crash();
    game.everything_is_durable();
    game.read_everything();
}

/// Seeds and steps that found something once.
const KNOWN: [(u64, u32); 1] = [
    // A log start behind batches that an earlier start had cut.
    (27_611, 400),
];

#[test]
fn histories_that_once_failed_keep_every_acknowledged_batch() {
    for (seed, steps) in KNOWN {
        play(seed, steps);
    }
}

#[test]
fn random_histories_with_crashes_keep_every_acknowledged_batch() {
    for seed in 0..40 {
        play(seed, 400);
    }
}
