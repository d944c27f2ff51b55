//! Prefetching the state of logs into the CPU cache.
//!
//! Owns: the choice of the fields to prefetch.
//! Never: changes state; the caller decides when prefetching pays.
//! Invariants: prefetching affects only speed.
//! Source: docs/performance.md#all-numbers (P15); `docs/investigations/2026-11-ten-thousand-partitions.md`.

use super::Store;
use crate::ids::LogId;
use crate::log::state::Log;

impl Store {
    /// Loads the memory that the next append or fetch on these logs needs. With thousands of logs most accesses miss the
    /// CPU cache, and overlapping the misses is faster.
    pub fn prefetch(&self, ids: &[LogId]) {
        let logs = || ids.iter().filter_map(|id| self.shared.logs.get(id));
        // Memory behind the log's pointers needs a second pass, because its addresses come from the first.
        let near = logs().fold(0, |seen, log| seen ^ log.touch());
        let far = logs().fold(0, |seen, log| seen ^ log.touch_behind());
        std::hint::black_box(near ^ far);
    }
}

impl Log {
    /// Reads one field from each part of the log that an append uses.
    fn touch(&self) -> u64 {
        let counts = self.routes.len() ^ self.segments.len() ^ self.journal_refs.len();
        let bytes = self.buffer.bytes() ^ self.unflushed_bytes;
        let offsets = self.log_start.get() ^ self.log_end.get() ^ self.segment_upto.get();
        let rest = self.config.segment_ms ^ self.gate ^ u64::from(self.epoch.get());
        (counts ^ bytes) as u64 ^ offsets ^ rest ^ u64::from(self.listed.is_dirty)
    }

    /// Reads the newest entry of each list, next to which the next append writes.
    fn touch_behind(&self) -> u64 {
        let held = self.journal_refs.back().map_or(0, |held| held.upto.get());
        let route = self.routes.back().map_or(0, |route| route.upto.get());
        self.buffer.touch_newest() ^ held ^ route
    }
}
