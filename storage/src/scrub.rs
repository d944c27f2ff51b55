//! The scrub: a slow pass that reads every segment from the device.
//!
//! Owns: the position and the pace of the pass.
//! Never: judges bytes; the reader verifies them and records holes. Has more than one read in flight.
//! Invariants: a pass ends, because it reads each log only up to the end that it had when the pass reached it.
//! Source: docs/design/healing.md#scrub.

use std::num::NonZeroU64;
use std::ops::Bound;
use std::time::Duration;

use model::ids::ShardId;
use model::limits::BLOCK_BYTES;
use model::offset::Offset;
use model::time::Instant;

use crate::format::layout::scrub_path;
use crate::format::scrub::Bookmark;
use crate::ids::LogId;
use crate::io::outbox::Purpose;
use crate::io::{FileOp, IoOutcome};
use crate::log::state::Log;
use crate::read::{Reader, Scrubbed, Sources};
use crate::schedule::StoreEvent;
use crate::shared::Shared;

/// No pause between two reads is longer than the interval divided by this number. That is ten minutes by default.
const PAUSES_MIN: u32 = 1_000;

/// The pause while a read or the load of an index is in flight.
const WAIT: Duration = Duration::from_millis(2);

/// The shortest pause between two passes, so that an empty store does not spin.
const REST_MIN: Duration = Duration::from_millis(100);

/// The shortest time between two writes of the bookmark.
const SAVE_AFTER_MIN: Duration = Duration::from_secs(10);

/// The bounds of the pause after a failed read. An outage of the device costs one block per pause.
const RETRY_AFTER_MIN: Duration = Duration::from_secs(1);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);

/// Logs and holes that one step may pass without a read.
const SKIPS_MAX: usize = 256;

/// The pace of a scrub.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScrubPace {
    /// The time over which a pass is spread.
    pub interval: Duration,
    /// The most bytes per second. After a new hole, the scrub reads at this rate.
    pub rate_max: NonZeroU64,
}

/// The scrub of one store.
#[derive(Debug)]
pub(crate) struct Scrubber {
    shard: ShardId,
    pace: Option<ScrubPace>,
    due: Option<Instant>,
    /// `None` until the file of the last start is read.
    place: Option<Bookmark>,
    is_loading: bool,
    visit: Option<Visit>,
    /// The size of all segments, and the time of that count.
    total: Option<(u64, Instant)>,
    began: Instant,
    /// The count of new holes at the last look.
    holes: u64,
    /// The passes that still run at the highest rate. Bad sectors come in clusters.
    hurried_passes: u8,
}

/// The log that is being read.
#[derive(Clone, Copy, Debug)]
struct Visit {
    log: LogId,
    upto: Offset,
    /// The number of its holes, until a new one is reported.
    holes: Option<usize>,
}

impl Scrubber {
    pub(crate) fn new(shard: ShardId) -> Self {
        Self {
            shard,
            pace: None,
            due: None,
            place: None,
            is_loading: false,
            visit: None,
            total: None,
            began: Instant::ZERO,
            holes: 0,
            hurried_passes: 0,
        }
    }

    pub(crate) fn set_pace(&mut self, now: Instant, pace: Option<ScrubPace>) {
        if std::mem::replace(&mut self.pace, pace) != pace {
            self.due = pace.map(|pace| now.after(pace.interval / PAUSES_MIN));
            self.began = now;
        }
    }

    /// Runs the rest of this pass, and a whole one, at the highest rate.
    pub(crate) fn hurry(&mut self, now: Instant) {
        self.hurried_passes = 2;
        self.due = self.due.map(|due| due.min(now.after(REST_MIN)));
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.due
    }

    pub(crate) fn handle_loaded(&mut self, outcome: &IoOutcome) {
        assert!(self.is_loading, "the bookmark is loaded once");
        self.is_loading = false;
        self.place = Some(match outcome {
            IoOutcome::Bytes(bytes) => Bookmark::decode(bytes).unwrap_or(Bookmark::FIRST),
            _ => Bookmark::FIRST,
        });
    }

    pub(crate) fn handle_timeout(&mut self, reader: &mut Reader, sources: &mut Sources<'_>) {
        let (now, holes) = (sources.now, sources.shared.meters.holes.get());
        let Some(pace) = self.pace else {
            // The scrub is turned off.
            return;
        };
        if std::mem::replace(&mut self.holes, holes) != holes {
            self.hurry(now);
        }
        if self.due.is_some_and(|due| due <= now) {
            let pause = self.step(reader, sources, pace);
            self.due = Some(now.after(pause));
        }
    }

    /// Starts the next read. Returns the pause after it.
    fn step(
        &mut self,
        reader: &mut Reader,
        sources: &mut Sources<'_>,
        pace: ScrubPace,
    ) -> Duration {
        debug_assert!(!sources.shared.is_stopping, "a stop starts no read");
        if self.place.is_none() || reader.is_scrubbing() {
            self.load(sources.shared);
            return WAIT;
        }
        let retry_after = (pace.interval / PAUSES_MIN).clamp(RETRY_AFTER_MIN, RETRY_AFTER_MAX);
        if let Some(left) = reader.retry_scrub(sources, retry_after) {
            return left.max(WAIT);
        }
        let save_after = (pace.interval / PAUSES_MIN).max(SAVE_AFTER_MIN);
        if self
            .total
            .is_none_or(|(_, at)| sources.now.since(at) >= save_after)
        {
            self.save(sources.shared, sources.now);
        }
        for _ in 0..SKIPS_MAX {
            let Some((log, place)) = self.next_place(sources.shared) else {
                // No log is left.
                return self.end_pass(sources.shared, sources.now, pace);
            };
            let (offset, bytes) = match reader.scrub_block(sources, log, place.offset) {
                Scrubbed::Waiting => break,
                Scrubbed::Passed { upto, bytes } => (upto, bytes),
            };
            assert!(
                offset > place.offset || offset == Offset::MAX,
                "a pass moves forward"
            );
            self.place = Some(Bookmark { offset, ..place });
            if bytes > 0 {
                sources.shared.meters.scrubbed.add(bytes);
                return self.pause_after(bytes, pace);
            }
        }
        WAIT
    }

    fn load(&mut self, shared: &mut Shared) {
        if self.place.is_none() && !std::mem::replace(&mut self.is_loading, true) {
            let (path, len_max) = (scrub_path(self.shard), BLOCK_BYTES as u64);
            shared
                .outbox
                .file(Purpose::ScrubBookmark, FileOp::Load { path, len_max });
        }
    }

    /// Writes the bookmark, and counts the bytes again because the logs grow.
    fn save(&mut self, shared: &mut Shared, now: Instant) {
        let total = shared.logs.values().map(Log::segment_bytes).sum();
        // The first call has nothing new to write.
        if let (Some(_), Some(place)) = (self.total.replace((total, now)), self.place) {
            let (path, contents) = (scrub_path(self.shard), place.encode().into());
            shared
                .outbox
                .file(Purpose::Derived, FileOp::Replace { path, contents });
        }
    }

    /// The log to read and the place in it, or `None` at the end of the pass.
    fn next_place(&mut self, shared: &mut Shared) -> Option<(LogId, Bookmark)> {
        let place = self.place?;
        let mut from = Bound::Included(place.tp);
        if let Some(visit) = &mut self.visit {
            let log = shared.logs.get(&visit.log);
            // The hole of a replicated log has its own event.
            let is_new = |before: &mut usize| {
                log.is_some_and(|log| log.replica.is_none() && log.holes.len() > *before)
            };
            if visit.holes.take_if(is_new).is_some() {
                shared.schedule.emit_event(StoreEvent::Holed(visit.log));
            }
            if place.offset < visit.upto && log.is_some() {
                return Some((visit.log, place));
            }
            from = Bound::Excluded(place.tp);
        }
        let mut later = shared.logs.by_partition().range((from, Bound::Unbounded));
        let log = shared.logs.live(*later.next()?.1);
        self.visit = Some(Visit {
            log: log.id,
            upto: log.segment_upto,
            holes: Some(log.holes.len()),
        });
        let (tp, offset) = (log.partition, Offset::ZERO);
        self.place = Some(if tp == place.tp {
            place
        } else {
            Bookmark { tp, offset }
        });
        Some((log.id, self.place?))
    }

    fn end_pass(&mut self, shared: &mut Shared, now: Instant, pace: ScrubPace) -> Duration {
        (self.place, self.visit) = (Some(Bookmark::FIRST), None);
        shared.meters.scrubs.add(1);
        self.hurried_passes = self.hurried_passes.saturating_sub(1);
        let rest = match self.hurried_passes {
            0 => pace
                .interval
                .saturating_sub(now.since(self.began))
                .max(REST_MIN),
            _ => REST_MIN,
        };
        if rest > SAVE_AFTER_MIN {
            self.save(shared, now);
        }
        self.began = now.after(rest);
        rest
    }

    fn pause_after(&self, bytes: u64, pace: ScrubPace) -> Duration {
        debug_assert!(bytes > 0, "only a read is followed by a pause");
        let share = |time: Duration, whole: u64| {
            let nanos = time.as_nanos().saturating_mul(bytes.into()) / u128::from(whole.max(1));
            Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
        };
        let least = share(Duration::from_secs(1), pace.rate_max.get());
        let even = share(pace.interval, self.total.map_or(0, |(total, _)| total));
        match self.hurried_passes {
            0 => even.min(pace.interval / PAUSES_MIN).max(least),
            _ => least,
        }
    }
}
