//! Appending: a validated batch gets its offsets and enters the write buffer.
//!
//! Owns: admission, offset assignment and stamping.
//! Never: starts a write; `close_round` does.
//! Invariants: a refused append changes nothing.
//! Source: docs/design/storage.md#layout.

use bytes::BytesMut;
use model::batch::{BatchInfo, stamp_offset_epoch};
use model::time::Now;

use super::{Appended, Store};
use crate::disk::IoError;
use crate::ids::LogId;
use crate::log::Admit;

/// errno of a store that is stopping (`ESHUTDOWN`).
const ESHUTDOWN: i32 = 108;

/// The errno for bytes that are not a batch (`EINVAL`).
const EINVAL: i32 = 22;

impl Store {
    /// Checks a producer's batch against the log's producer table. Changes nothing. A duplicate may not be
    /// durable yet: the broker waits for the high watermark as for the original.
    #[inline]
    #[must_use]
    pub fn admit(&self, now: Now, id: LogId, info: &BatchInfo) -> Admit {
        if info.producer.is_none() {
            return Admit::Fresh;
        }
        match self.shared.logs.get(&id) {
            Some(log) => log.producers.admit(self.retention.wall_ms(now), info),
            None => Admit::Fresh,
        }
    }

    /// Whether the segments are so far behind that the broker should refuse appends.
    #[must_use]
    pub fn is_overfull(&self) -> bool {
        self.shared.schedule.is_overfull()
    }

    /// Appends one validated and admitted batch. Stamps its base offset and leader epoch in place.
    ///
    /// # Errors
    /// `NoSpace` if the disk is nearly full, `NotFound` for an unknown or deleted log, `Device` once the store is stopping.
    ///
    /// # Panics
    /// If `info` does not describe `batch`.
    pub fn append(
        &mut self,
        now: Now,
        id: LogId,
        mut batch: BytesMut,
        info: &BatchInfo,
    ) -> Result<Appended, IoError> {
        let shared = &mut self.shared;
        if shared.is_stopping {
            return Err(IoError::Device(ESHUTDOWN));
        }
        if shared.space.is_refusing() {
            return Err(IoError::NoSpace);
        }
        let log = shared.logs.get_mut(&id).ok_or(IoError::NotFound)?;
        debug_assert!(!log.is_follower(), "a follower assigns no offsets");
        let base = log.log_end;
        let end = base
            .checked_add(u64::from(info.last_offset_delta) + 1)
            .ok_or(IoError::NoSpace)?;
        if batch.len() != info.bytes as usize {
            return Err(IoError::Device(EINVAL));
        }
        stamp_offset_epoch(&mut batch, base, log.epoch);
        // The log learns about the batch from the stamped bytes, exactly as recovery does.
        let stamped = BatchInfo::parse_header(&batch).map_err(|_| IoError::Device(EINVAL))?;
        let bytes = self.arena.keep(batch);
        let last_offset = stamped.last_offset();
        assert!(
            last_offset.next() == end,
            "header and info agree on the number of offsets"
        );
        let len = bytes.len();
        log.push_batch(self.retention.wall_ms(now), &stamped, bytes);
        shared.schedule.route_append(now.instant, log, len);
        Ok(Appended {
            base_offset: base,
            last_offset,
            bounds: log.bounds(),
        })
    }
}
