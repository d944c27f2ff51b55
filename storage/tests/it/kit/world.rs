//! A store over a disk in memory, driven by hand.
//!
//! Owns: time, and when each I/O ends.
//! Never: judges a result.
//! Invariants: an I/O that is pending has not touched the disk.
//! Source: docs/design/storage.md#device-contract, docs/design/testing.md#simulation.

use std::collections::VecDeque;

use model::ids::ShardId;
use model::offset::Offset;
use model::prng::Prng;
use model::time::{Instant, Now, Timestamp};
use storage::disk::MemoryDisk;
use storage::io::MemoryIo;
use storage::recovery::Recovered;
use storage::store::StoreEvent;
use storage::{Io, LogId, ReadBudget, ReadOutcome, Store, StoreConfig};

/// Wall clock at the start of every test, ms.
pub(crate) const EPOCH_MS: i64 = 1_700_000_000_000;
/// The only core.
pub(crate) const SHARD: ShardId = ShardId::new(0);

/// Sizes so small that a few appends make several files.
pub(crate) fn config(seed: u64) -> StoreConfig {
    StoreConfig {
        shard: SHARD,
        journal_bytes: 96 * 1024,
        journal_first_bytes: 64 * 1024,
        write_buffer_bytes_max: 96 * 1024,
        write_buffer_age_ms: 5_000,
        cache_bytes_max: 0,
        open_files_max: 8,
        manifest_bytes: 32 * 1024,
        extent_bytes: (32 * 1024, 256 * 1024),
        seed,
        ..StoreConfig::default()
    }
}

/// The start of every test.
pub(crate) fn start() -> Now {
    Now {
        instant: Instant::from_nanos(1_000_000_000),
        wall: Timestamp::from_millis(EPOCH_MS),
    }
}

pub(crate) struct World {
    pub(crate) store: Store,
    pub(crate) disk: MemoryDisk,
    pub(crate) now: Now,
    pub(crate) pending: VecDeque<Io>,
    pub(crate) io: MemoryIo,
    /// Whether every stored record is committed at once.
    pub(crate) commits: bool,
}

impl World {
    pub(crate) fn open(disk: MemoryDisk, recovered: Recovered, (seed, now): (u64, Now)) -> Self {
        let mut world = Self {
            store: Store::open(config(seed), recovered, now),
            disk,
            now,
            pending: VecDeque::new(),
            io: MemoryIo::default(),
            commits: true,
        };
        world.round();
        world
    }

    /// Collects the store's I/O.
    pub(crate) fn round(&mut self) {
        self.store.close_round(self.now);
        while let Some(io) = self.store.poll_io() {
            self.pending.push_back(io);
        }
        // Readers see every stored record, as in a broker with one replica.
        while let Some(event) = self.store.poll_event() {
            let StoreEvent::Advanced(id) = event else {
                continue;
            };
            if let Some(bounds) = self.store.bounds(id).filter(|_| self.commits) {
                self.store.commit(id, bounds.stored_upto);
            }
        }
    }

    /// Carries out one of the pending operations.
    pub(crate) fn complete(&mut self, prng: &mut Prng) {
        let at = usize::try_from(prng.below(self.pending.len().max(1) as u64)).unwrap();
        if let Some(io) = self.pending.remove(at) {
            self.perform(io);
        }
    }

    /// Runs until nothing is pending.
    pub(crate) fn settle(&mut self) {
        for _ in 0..100_000 {
            self.round();
            let Some(io) = self.pending.pop_front() else {
                return;
            };
            self.perform(io);
        }
        panic!("the store does not come to rest");
    }

    pub(crate) fn advance_ms(&mut self, ms: u64) {
        self.now.instant = Instant::from_nanos(self.now.instant.as_nanos() + ms * 1_000_000);
        self.now.wall = self.now.wall.plus_millis(i64::try_from(ms).unwrap());
        self.store.handle_timeout(self.now).unwrap();
    }

    /// Lets timers run until everything acknowledged has its mark.
    pub(crate) fn come_to_rest(&mut self) {
        for _ in 0..4 {
            self.settle();
            self.advance_ms(6);
        }
        self.settle();
    }

    /// Reads at an offset, waiting for the device as often as needed.
    pub(crate) fn read(&mut self, id: LogId, from: u64) -> ReadOutcome {
        let upto = self.store.bounds(id).unwrap().stored_upto;
        let budget = ReadBudget {
            bytes_max: 32 * 1024,
            at_least_one: true,
        };
        for _ in 0..1_000 {
            let outcome = self
                .store
                .read(self.now, id, Offset::new(from), upto, budget);
            if outcome != ReadOutcome::Pending {
                return outcome;
            }
            self.settle();
            self.advance_ms(1);
        }
        panic!("a read never ends");
    }

    /// Loses power.
    pub(crate) fn lose_power(mut self, prng: &mut Prng) -> MemoryDisk {
        self.cut_power(prng);
        self.disk
    }

    /// Leaves the disk as a power cut does. The store must not be used afterwards.
    pub(crate) fn cut_power(&mut self, prng: &mut Prng) {
        self.io
            .lose_power(&mut self.disk, self.pending.drain(..), prng);
    }

    pub(crate) fn perform(&mut self, io: Io) {
        let (id, outcome) = self.io.perform(&mut self.disk, io);
        self.store.handle_io(self.now, id, outcome).unwrap();
    }
}
