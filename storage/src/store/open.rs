//! Building a running store from the result of recovery.
//!
//! Owns: `Store::open`.
//! Never: appends to a segment or journal file of an earlier start (I2).
//! Invariants: batches that exist only in old journal files are written again before those files retire.
//! Source: docs/design/recovery.md#steps (steps 6 to 8).

use std::sync::Arc;

use model::prng::Prng;
use model::time::Now;

use super::Store;
use super::stop::StopPhase;
use crate::buffers::arena::Arena;
use crate::cache::BlockCache;
use crate::config::StoreConfig;
use crate::cuts::Cuts;
use crate::format::chain;
use crate::io::FileOp;
use crate::io::outbox::{Outbox, Purpose};
use crate::io::space::FreeSpace;
use crate::io::watchdog::Watchdog;
use crate::journal::Journal;
use crate::log::LogConfig;
use crate::log::state::{Hole, Log, Replica};
use crate::log::table::Logs;
use crate::log::write_buffer::BufferedBatch;
use crate::manifest::{Manifest, ManifestFile};
use crate::read::Reader;
use crate::recovery::recovered::{Recovered, RecoveredLog, RecoveredManifest};
use crate::repairs::Repairs;
use crate::repairs::rebuild::Rebuilds;
use crate::schedule::Schedule;
use crate::scrub::Scrubber;
use crate::segments::Segments;
use crate::segments::compaction::Compactor;
use crate::segments::retention::RetentionCursor;
use crate::shared::Shared;

impl Store {
    /// Builds a store from the result of recovery. A log keeps all its records until the broker configures it with
    /// [`Store::create_log`] or [`Store::configure`].
    ///
    /// # Panics
    /// If the configuration is for another core, or a journal size is not a multiple of 4096.
    #[must_use]
    pub fn open(config: StoreConfig, recovered: Recovered, now: Now) -> Self {
        assert!(
            config.shard == recovered.shard,
            "a store continues with its own core's files"
        );
        // Every start appends to the manifest, so its hash makes the uids new even if the seed repeats.
        let mut prng = Prng::new(config.seed ^ recovered.manifest.last_hash);
        let old_files = recovered.journals.iter();
        let old_files = old_files.map(|file| (file.lineage, file.file, file.number));
        let journal = Journal::new(&config, prng.bytes16(), old_files.collect());
        let mut outbox = Outbox::default();
        let file = manifest_file(&mut outbox, &recovered.manifest);
        let shared = Shared {
            logs: Logs::new(recovered.next_log),
            schedule: Schedule::new(&config),
            outbox,
            manifest: Manifest::new(config.shard, config.manifest_bytes, file),
            cache: BlockCache::new(config.cache_bytes_max),
            space: FreeSpace::new(now, config.space),
            prng,
            meters: Arc::default(),
            is_stopping: false,
        };
        let mut store = Self {
            shared,
            journal,
            segments: Segments::new(&config),
            reader: Reader::default(),
            retention: RetentionCursor::new(now),
            compactor: Compactor::default(),
            cuts: Cuts::default(),
            repairs: Repairs::default(),
            rebuilds: Rebuilds::default(),
            scrubber: Scrubber::new(config.shard),
            watchdog: Watchdog::new(config.stall),
            arena: Arena::default(),
            stop: StopPhase::Running,
        };
        for log in recovered.logs {
            store.adopt_log(now, log);
        }
        store.journal.retire_old_files(&mut store.shared.manifest);
        store.segments.trim_next_recovered(&mut store.shared);
        store
    }

    fn adopt_log(&mut self, now: Now, recovered: RecoveredLog) {
        let id = recovered.id;
        let mut log = Box::new(Log::new(id, recovered.tp, keep_everything()));
        log.adopt_offsets(&recovered);
        log.epochs = recovered.epochs;
        log.producers = recovered.producers;
        log.producers.transactions_mut().trim(recovered.log_start);
        log.cut = recovered.cut;
        if recovered.replica.is_replicated {
            log.replica = Some(Replica::new(recovered.replica));
            log.committed_upto = recovered.replica.floor;
            log.producers
                .transactions_mut()
                .reveal_markers(recovered.replica.floor);
        }
        log.snapshots.extend(recovered.snapshot_upto);
        // The snapshot may be older than the newest compaction.
        let clean = recovered.segments.iter();
        log.forget_aborted_below(clean.filter_map(|one| one.clean_upto).max());
        log.unflushed_since = now.instant;
        log.adopt_tail(recovered.tail);
        self.journal.carry_log(&log);
        self.shared.schedule.add_recovered_log(&mut log);
        self.shared.logs.insert(log);
        self.segments.adopt_segments(
            &mut self.shared.logs,
            now,
            id,
            (&recovered.segments, &recovered.missing),
        );
    }
}

impl Log {
    fn adopt_offsets(&mut self, recovered: &RecoveredLog) {
        let tail_start = recovered.tail_start();
        assert!(
            tail_start <= recovered.log_end,
            "a tail ends at the log end"
        );
        self.log_start = recovered.log_start;
        self.log_start_wanted = recovered.log_start;
        self.stored_upto = recovered.log_end;
        self.flushed_upto = recovered.log_end;
        self.log_end = recovered.log_end;
        self.epoch = recovered.epoch;
        self.chain = recovered.chain;
        self.written_upto = tail_start;
        self.routed_upto = tail_start;
        self.routed_chain = recovered.tail_chain_before;
        self.flushing_upto = tail_start;
        self.flushing_chain = recovered.tail_chain_before;
        self.segment_upto = tail_start;
        let holes = recovered.holes.iter();
        self.holes = holes
            .map(|hole| Hole {
                from: hole.start,
                upto: hole.end,
            })
            .collect();
        self.mending.is_blind = !self.holes.is_empty();
    }

    fn adopt_tail(&mut self, tail: Vec<(bytes::Bytes, model::batch::BatchInfo)>) {
        let mut chain = self.flushing_chain;
        for (bytes, info) in tail {
            chain = chain::extend_stamped(chain, &info);
            self.unflushed_bytes += bytes.len();
            self.unrouted_bytes += bytes.len();
            self.buffer.push(BufferedBatch {
                base: info.base_offset,
                last: info.last_offset(),
                epoch: info.leader_epoch.unwrap_or(self.epoch),
                max_timestamp: info.max_timestamp,
                chain_after: chain,
                bytes,
            });
        }
        assert!(
            chain == self.chain || self.buffer.is_empty(),
            "the tail leads to the log's hash"
        );
        debug_assert!(
            self.buffer
                .newest()
                .is_none_or(|batch| batch.last.next() == self.log_end),
            "the next append continues the recovered tail"
        );
    }
}

/// The manifest file that recovery began, which the shell opens first of all.
fn manifest_file(outbox: &mut Outbox, recovered: &RecoveredManifest) -> ManifestFile {
    assert!(
        recovered.next_seq > 1,
        "recovery has written at least one group (I8)"
    );
    let key = outbox.file_key();
    let path = recovered.path.clone();
    outbox.file(Purpose::ManifestOpen, FileOp::Open { file: key, path });
    ManifestFile {
        key,
        uid: recovered.uid,
        generation: recovered.generation,
        len: recovered.file_len,
        position: recovered.position,
        next_seq: recovered.next_seq,
        durable_seq: recovered.next_seq.saturating_sub(1),
        // No mark covers the last group that recovery wrote.
        record_seq: recovered.next_seq.saturating_sub(1),
        marked_seq: recovered.next_seq.saturating_sub(2),
        prev_hash: recovered.last_hash,
    }
}

/// The configuration of a log until the broker sets one. It deletes nothing.
fn keep_everything() -> LogConfig {
    LogConfig {
        retention_ms: None,
        retention_bytes: None,
        is_delete_policy: false,
        ..LogConfig::default()
    }
}
