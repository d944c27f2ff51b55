//! Adding batches to a log in memory.
//!
//! Owns: the log end, the chain hash and the routing cursor as batches arrive.
//! Never: starts a write.
//! Invariants: offsets are dense. The state follows from the stamped bytes alone, so recovery computes the same state.
//! Source: docs/design/storage.md#layout.

use bytes::Bytes;
use model::batch::BatchInfo;
use model::offset::Offset;

use super::marker_of;
use super::state::Log;
use super::write_buffer::BufferedBatch;
use crate::format::chain;

impl Log {
    /// Appends a stamped batch.
    pub(crate) fn push_batch(&mut self, wall_ms: i64, info: &BatchInfo, bytes: Bytes) {
        debug_assert!(bytes.len() == info.len(), "the header describes the batch");
        let base = info.base_offset;
        assert!(base == self.log_end, "offsets are dense");
        let epoch = info.leader_epoch.unwrap_or(self.epoch);
        self.chain = chain::extend(self.chain, base, epoch, info);
        self.producers
            .record(wall_ms, (base, info), marker_of(&bytes, info));
        self.log_end = Offset::new(base.get() + u64::from(info.last_offset_delta) + 1);
        self.unrouted_bytes += bytes.len();
        self.unflushed_bytes += bytes.len();
        self.buffer.push(BufferedBatch {
            base,
            last: info.last_offset(),
            epoch,
            max_timestamp: info.max_timestamp,
            chain_after: self.chain,
            bytes,
        });
        debug_assert!(
            self.unrouted_bytes <= self.unflushed_bytes,
            "an unrouted batch is also unflushed"
        );
    }

    /// Moves the routing cursor's hash and byte count to `upto`.
    pub(crate) fn account_route(&mut self, upto: Offset) {
        let (mut bytes, mut chain) = (0, self.routed_chain);
        for batch in self.buffer.iter_range(self.routed_upto, upto) {
            bytes += batch.bytes.len();
            chain = batch.chain_after;
        }
        debug_assert!(bytes > 0, "a route holds at least one whole batch");
        self.routed_chain = chain;
        self.unrouted_bytes -= bytes;
        debug_assert!(
            upto < self.log_end || chain == self.chain,
            "the routing cursor reaches the log's chain hash"
        );
    }

    /// Whether a requested flush still has batches to write.
    pub(crate) fn wants_flush(&self) -> bool {
        debug_assert!(
            self.flush_target <= self.log_end,
            "a flush targets appended batches"
        );
        self.flush_target > self.flushing_upto
    }
}
