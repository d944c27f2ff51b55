//! Replicated logs: single cases, and random histories against a list of batches.
//!
//! Owns: [`Node`], one store with one replicated log.
//! Never: runs the replication protocol; the tests play the leader.
//! Invariants: deterministic.
//! Source: docs/design/storage.md#replicas, docs/design/recovery.md#replicas.

mod cases;
mod model;

use ::model::batch::{
    BatchBuilder, BatchInfo, BatchProducer, Marker, NewRecord, Outcome, stamp_offset_epoch,
};
use ::model::ids::{BatchSequence, ProducerEpoch, ProducerId};
use ::model::offset::{LeaderEpoch, Offset};
use ::model::prng::Prng;
use bytes::{Bytes, BytesMut};
use storage::disk::MemoryDisk;
use storage::log::LogBounds;
use storage::recovery::{Finding, Severity, open_or_format, recover};
use storage::{Compaction, LogConfig, LogId, LogSummary, Refusal, ReplicaRead, Role};

use crate::kit::judge::now;
use crate::kit::scene::{REQUEST, partition};
use crate::kit::world::{SHARD, World};

/// An epoch above all that the tests use.
const LEADER: LeaderEpoch = LeaderEpoch::new(1 << 20);

struct Node {
    world: World,
    id: LogId,
    config: LogConfig,
    /// The damage that the last start reported.
    damage: Vec<Finding>,
}

fn plain() -> LogConfig {
    LogConfig {
        segment_bytes: 160 << 10,
        retention_ms: None,
        ..LogConfig::default()
    }
}

fn compacted() -> LogConfig {
    let compaction = Compaction {
        min_lag_ms: 0,
        max_lag_ms: 1_000,
        dirty_ppm: 0,
        tombstones_ms: 0,
    };
    LogConfig {
        compaction: Some(compaction),
        is_delete_policy: false,
        ..plain()
    }
}

fn at(offset: u64) -> Offset {
    Offset::new(offset)
}

fn info(batch: &[u8]) -> BatchInfo {
    BatchInfo::parse_header(batch).unwrap()
}

fn anonymous() -> BatchBuilder {
    BatchBuilder::new(0)
}

fn producer(id: u64, sequence: u32) -> BatchBuilder {
    anonymous().producer(BatchProducer {
        id: ProducerId::new(id),
        epoch: ProducerEpoch::new(0),
        base_sequence: Some(BatchSequence::new(sequence)),
    })
}

/// A batch of two records with one key. The length of each value is also its timestamp.
fn pair(mut builder: BatchBuilder, key: u8, len: u16) -> BytesMut {
    let value = vec![key; len.into()];
    for _ in 0..2 {
        builder
            .push(&NewRecord::keyed(len.into(), &[key], &value))
            .unwrap();
    }
    builder.build()
}

fn marker(id: u64, outcome: Outcome) -> BytesMut {
    Marker {
        outcome,
        coordinator_epoch: 0,
    }
    .build(ProducerId::new(id), ProducerEpoch::new(0), 0)
}

fn stamped(mut batch: BytesMut, base: Offset, epoch: u32) -> Bytes {
    stamp_offset_epoch(&mut batch, base, LeaderEpoch::new(epoch));
    batch.freeze()
}

impl Node {
    fn new(config: LogConfig) -> Self {
        let mut disk = MemoryDisk::new();
        open_or_format(&mut disk, REQUEST).unwrap();
        let mut node = Self::open(disk, config);
        node.world.store.set_role(node.id, Role::Follower);
        node.world.come_to_rest();
        node
    }

    fn open(mut disk: MemoryDisk, config: LogConfig) -> Self {
        let mut recovered = recover(&mut disk, SHARD, now().wall.as_millis()).unwrap();
        let mut damage = std::mem::take(&mut recovered.report.findings);
        damage.retain(|finding| finding.severity == Severity::Damage);
        let before = recovered.logs.first().map(|log| log.summary());
        let mut world = World::open(disk, recovered, (1, now()));
        world.commits = false;
        let id = world
            .store
            .create_log(world.now, partition(0), config.clone());
        assert!(before.is_none() || before == world.store.summary(id));
        Self {
            world,
            id,
            config,
            damage,
        }
    }

    /// Loses power. The node must be opened again.
    fn image(&mut self, prng: &mut Prng) -> MemoryDisk {
        self.world.cut_power(prng);
        std::mem::take(&mut self.world.disk)
    }

    fn restart(&mut self) {
        *self = Self::open(self.image(&mut Prng::new(0)), self.config.clone());
    }

    fn stop(&mut self) {
        self.world.store.begin_shutdown(self.world.now);
        self.world.come_to_rest();
        assert!(self.world.store.is_shut_down());
    }

    /// Lets flushes, retention and compaction run.
    fn idle(&mut self) {
        for _ in 0..6 {
            self.world.settle();
            self.world.advance_ms(5_100);
        }
        self.world.come_to_rest();
    }

    fn bounds(&self) -> LogBounds {
        self.world.store.bounds(self.id).unwrap()
    }

    fn summary(&self) -> LogSummary {
        self.world.store.summary(self.id).unwrap()
    }

    fn offer(&mut self, batches: &Bytes) -> Result<LogBounds, Refusal> {
        self.world
            .store
            .append_replicated(self.world.now, self.id, batches, LEADER)
    }

    fn push(&mut self, batch: BytesMut, epoch: u32) -> Bytes {
        let batch = stamped(batch, self.bounds().log_end, epoch);
        self.offer(&batch).unwrap();
        batch
    }

    fn commit_all(&mut self) {
        self.world.settle();
        self.world.store.commit(self.id, self.bounds().stored_upto);
    }

    fn read(&mut self, from: Offset) -> ReplicaRead {
        for _ in 0..100 {
            match self
                .world
                .store
                .read_for_replica(self.world.now, self.id, from, 20_000)
            {
                ReplicaRead::Pending => self.world.come_to_rest(),
                outcome => return outcome,
            }
        }
        panic!("a read never ends");
    }

    /// Every readable batch. The offsets must be dense outside of holes.
    fn batches(&mut self) -> Vec<Bytes> {
        let (mut next, mut found) = (self.bounds().log_start, Vec::new());
        while next < self.bounds().log_end {
            let records = match self.read(next) {
                ReplicaRead::Ready { records, .. } => records,
                ReplicaRead::Gap(gap) => {
                    next = gap.upto;
                    continue;
                }
                other => panic!("{other:?} at {next}"),
            };
            assert!(!records.is_empty());
            for mut rest in records {
                while !rest.is_empty() {
                    let info = BatchInfo::parse(&rest).unwrap();
                    assert!(
                        info.base_offset == next || (found.is_empty() && info.base_offset < next)
                    );
                    next = info.end_offset();
                    found.push(rest.split_to(info.len()));
                }
            }
        }
        found
    }

    /// Copies the rest of a leader's log.
    fn follow(&mut self, leader: &mut Self) {
        while self.bounds().log_end < leader.bounds().log_end {
            let store = &mut self.world.store;
            match leader.read(store.bounds(self.id).unwrap().log_end) {
                ReplicaRead::Ready { records, upto, .. } => {
                    assert_eq!(self.offer(&records.concat().into()).unwrap().log_end, upto)
                }
                ReplicaRead::Gap(gap) => store.skip_gap(self.id, gap).unwrap(),
                ReplicaRead::BelowStart => store
                    .start_over(self.id, &leader.world.store.origin(leader.id).unwrap())
                    .unwrap(),
                other => panic!("{other:?}"),
            }
            self.world.settle();
        }
    }

    fn files(&self, ending: &str) -> Vec<String> {
        let paths = self.world.disk.files().into_iter().map(|(path, _)| path);
        paths.filter(|path| path.ends_with(ending)).collect()
    }
}
