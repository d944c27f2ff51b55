//! The sizes and limits of one store.
//!
//! Owns: [`StoreConfig`] and its defaults.
//! Never: reads a configuration file.
//! Invariants: file sizes are multiples of 4096; `Store::open` checks them.
//! Source: docs/design/storage.md#layout.

use model::ids::ShardId;

use crate::io::alarm::{SpaceLimits, StallLimits};

/// Sizes of one store.
#[derive(Clone, Debug)]
pub struct StoreConfig {
    /// Which core.
    pub shard: ShardId,
    /// Bytes of one journal file, multiple of 4096.
    pub journal_bytes: u64,
    /// Bytes of the first journal file of a start: small, so that a start is fast. Multiple of 4096.
    pub journal_first_bytes: u64,
    /// The memory budget of all write buffers together. The journal pauses at twice this size, and appends are refused at
    /// four times.
    pub write_buffer_bytes_max: usize,
    /// The age in milliseconds at which a write buffer is flushed. Until then, its batches pin their journal files.
    pub write_buffer_age_ms: u64,
    /// Bytes of the read cache.
    pub cache_bytes_max: usize,
    /// Segment files open at once.
    pub open_files_max: usize,
    /// Bytes of a fresh manifest file, multiple of 4096.
    pub manifest_bytes: u64,
    /// Smallest and largest zeroed extent of a segment, multiples of 4096.
    pub extent_bytes: (u64, u64),
    /// Levels of free space.
    pub space: SpaceLimits,
    /// The limits on the duration of a write.
    pub stall: StallLimits,
    /// Seed for file uids; differs per start.
    pub seed: u64,
}

impl Default for StoreConfig {
    fn default() -> Self {
        Self {
            shard: ShardId::new(0),
            journal_bytes: 128 << 20,
            journal_first_bytes: 8 << 20,
            write_buffer_bytes_max: 64 << 20,
            write_buffer_age_ms: 60_000,
            cache_bytes_max: 64 << 20,
            open_files_max: 2_000,
            manifest_bytes: 1 << 20,
            extent_bytes: (64 << 10, 128 << 20),
            space: SpaceLimits::default(),
            stall: StallLimits::default(),
            seed: 1,
        }
    }
}
