//! Prefetching for upcoming commands.
//!
//! Owns: the partition count at which prefetching pays off, and its depth.
//! Never: changes anything, answers anything.
//! Invariants: none; leaving it out costs time only.
//! Source: docs/performance.md#all-numbers (P15); `docs/investigations/2026-11-ten-thousand-partitions.md`.

use api::{Command, PartitionCommand};
use model::limits::pump::COMMANDS_AHEAD;
use smallvec::SmallVec;
use storage::LogId;

use super::Shard;

/// The partition count at which their state no longer fits the CPU cache. An append touches about 2
/// KiB per partition, and a core's private cache holds 512 KiB or more.
const WORTH_FROM: usize = 256;

impl Shard {
    /// Prefetches partition state for the first [`COMMANDS_AHEAD`] commands, so that their cache
    /// misses overlap. Call it before handling them.
    pub fn prefetch<'a>(&self, commands: impl Iterator<Item = &'a Command>) {
        if self.directory.len() < WORTH_FROM {
            return;
        }
        let mut logs = SmallVec::<[LogId; COMMANDS_AHEAD]>::new();
        for command in commands.take(COMMANDS_AHEAD) {
            let (topic, partition) = match command {
                Command::Partition(PartitionCommand::Append(append)) => {
                    (&append.topic, append.partition)
                }
                Command::Partition(PartitionCommand::Fetch(fetch)) => {
                    (&fetch.topic, fetch.partition)
                }
                _ => continue,
            };
            logs.extend(self.locate(topic, partition));
        }
        debug_assert!(!logs.spilled(), "prefetching does not allocate");
        let partitions = logs.iter().filter_map(|log| self.directory.get(*log));
        std::hint::black_box(partitions.fold(0, |seen, partition| seen ^ partition.touch()));
        self.store.prefetch(&logs);
    }
}
