//! Free space on the device, and the logs that wait for it.
//!
//! Owns: the current level, the polling interval and the waiting logs.
//! Never: loses acknowledged data: the journal and the manifest are preallocated (I10).
//! Invariants: appends are accepted again as soon as the device reports enough space.
//! Source: docs/design/storage.md#disk-failures, ADR-0011.

use std::time::Duration;

use model::meter::table::StoreMeters;
use model::time::{Instant, Now};

use super::alarm::{Alarm, SpaceLevel, SpaceLimits};
use super::outbox::{Outbox, Purpose};
use super::{FileOp, IoOutcome};
use crate::ids::LogId;

/// The polling interval while space is ample or low.
const POLL_IDLE: Duration = Duration::from_secs(10);

/// The polling interval while space is scarce.
const POLL_SHORT: Duration = Duration::from_secs(2);

/// Free bytes below which an allocation that failed is not tried again.
const RETRY_FREE_BYTES: u64 = 256 * 1024;

/// The last known free space of the device.
#[derive(Debug)]
pub(crate) struct FreeSpace {
    limits: SpaceLimits,
    /// The level in the last report.
    level: SpaceLevel,
    /// Bytes free for this process, as last reported.
    free: u64,
    /// Whether an allocation failed and no later report showed free space.
    has_failed: bool,
    is_polling: bool,
    next_poll: Instant,
    parked: Vec<LogId>,
}

impl FreeSpace {
    pub(crate) fn new(now: Now, limits: SpaceLimits) -> Self {
        Self {
            limits,
            level: SpaceLevel::Ample,
            free: 0,
            has_failed: false,
            is_polling: false,
            next_poll: now.instant,
            parked: Vec::new(),
        }
    }

    /// Whether appends are refused.
    pub(crate) fn is_refusing(&self) -> bool {
        self.level >= SpaceLevel::Full || self.has_failed
    }

    /// Whether retention should run more often and preallocation should be minimal.
    pub(crate) fn is_reclaiming(&self) -> bool {
        self.level >= SpaceLevel::Scarce || self.has_failed
    }

    /// Bytes free for this process, as last reported; zero before.
    pub(crate) fn free(&self) -> u64 {
        self.free
    }

    /// Whether files may be created or extended. This holds even below the limits, because accepted batches need space.
    pub(crate) fn may_allocate(&self) -> bool {
        !self.has_failed
    }

    /// When the next poll is due.
    pub(crate) fn next_poll(&self) -> Option<Instant> {
        (!self.is_polling).then_some(self.next_poll)
    }

    /// Stops allocations after one failed, until a report shows free space.
    pub(crate) fn note_failure(&mut self, now: Instant) {
        self.has_failed = true;
        self.next_poll = self.next_poll.min(now.after(POLL_SHORT));
    }

    /// Parks a log until allocations are allowed again.
    pub(crate) fn park_log(&mut self, id: LogId) {
        assert!(
            self.has_failed,
            "a log waits for space only after a failed allocation"
        );
        if !self.parked.contains(&id) {
            self.parked.push(id);
        }
    }

    /// Returns the parked logs if allocations are allowed again.
    pub(crate) fn release_parked(&mut self) -> Vec<LogId> {
        if self.has_failed {
            Vec::new()
        } else {
            std::mem::take(&mut self.parked)
        }
    }

    /// Asks the device for its free space if a poll is due.
    pub(crate) fn handle_timeout(&mut self, outbox: &mut Outbox, now: Instant) {
        if self.next_poll().is_some_and(|due| due <= now) {
            self.is_polling = true;
            outbox.file(Purpose::Space, FileOp::Space);
        }
    }

    /// Handles the result of a poll. Returns an alarm if the level changed.
    pub(crate) fn handle_report(
        &mut self,
        meters: &StoreMeters,
        now: Instant,
        outcome: &IoOutcome,
    ) -> Option<Alarm> {
        assert!(self.is_polling, "a report answers a poll");
        self.is_polling = false;
        let IoOutcome::Space { free, total } = *outcome else {
            // The query may fail. The old level holds until the next one.
            self.next_poll = now.after(POLL_SHORT);
            return None;
        };
        self.free = free;
        self.has_failed = self.has_failed && free < RETRY_FREE_BYTES;
        let level = match self.has_failed {
            true => SpaceLevel::Full,
            false => self.limits.level(free, total),
        };
        self.next_poll = now.after(match level {
            SpaceLevel::Ample | SpaceLevel::Low => POLL_IDLE,
            SpaceLevel::Scarce | SpaceLevel::Full => POLL_SHORT,
        });
        meters.free.set(free);
        meters.total.set(total);
        meters.level.set(level as u64);
        let before = std::mem::replace(&mut self.level, level);
        (level != before).then_some(Alarm::Space { level, free, total })
    }
}
