//! Reading the ids of the last window from the log.
//!
//! Owns: where that reading begins, and the arrival that it assumes for each batch.
//! Never: waits long for a range that cannot be read; a forgotten id costs a duplicate, and waiting stops every producer.
//! Invariants: it reads to the log end, beyond the watermark, because this leader will commit all of it. No id is taken for
//! older than it is.
//! Source: docs/design/deduplication.md#a-new-leader.

use std::time::Duration;

use model::batch::{BatchInfo, Records, Stage};
use model::limits::dedup::{LOAD_BYTES_MAX, STAMP_SLACK_MS};
use model::offset::Offset;
use model::time::{Instant, Now};
use storage::{LogId, ReadBudget, ReadOutcome, Store, TimeLookup};

use super::{Entry, Ids, id_of, is_aborted, millis};

/// Bytes of one read.
const READ_BYTES: usize = 64 << 10;

/// How long an offset may be unreadable without a hole, as at the end of a repair.
const STALL_MAX: Duration = Duration::from_secs(5);

const UNREADABLE: &str =
    "a part of the window cannot be read; fix: look for storage errors in the log";

/// The reading of one log.
#[derive(Debug)]
pub struct Load {
    /// The monotonic and the wall clock at its start, ms.
    began_ms: (i64, i64),
    /// `None` until the first batch of the window is found.
    next: Option<Offset>,
    stalled_since: Option<Instant>,
    /// Why a part of the window was not read, and the fix.
    pub gap: Option<&'static str>,
}

/// What follows a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// It has read so many bytes, and can go on.
    Read(usize),
    /// The device has the next word.
    Waiting,
    /// The table is complete.
    Done,
}

impl Load {
    /// Begins now.
    #[must_use]
    pub fn new(store: &Store, now: Now) -> Self {
        Self {
            began_ms: (millis(now.instant), store.trusted_wall_ms(now)),
            next: None,
            stalled_since: None,
            gap: None,
        }
    }

    /// Does one search or one read.
    pub fn step(&mut self, ids: &mut Ids, (store, log): (&mut Store, LogId), now: Now) -> Step {
        let Some(bounds) = store.bounds(log) else {
            model::invariant!("a leader has a log");
        };
        let Some(next) = self.next else {
            return self.seek(ids.window_ms, (store, log), now, bounds.log_end);
        };
        let (from, end) = (next.max(bounds.log_start), bounds.log_end);
        if from >= end {
            return Step::Done;
        }
        let budget = ReadBudget {
            bytes_max: READ_BYTES,
            at_least_one: true,
        };
        let pieces = match store.read(now, log, from, end, budget) {
            ReadOutcome::Ready { records, .. } => records,
            ReadOutcome::Pending => return Step::Waiting,
            ReadOutcome::Damaged(at) => return self.pass_damage((store, log), now, at..end),
        };
        let (mut reached, mut bytes) = (end, 0);
        for piece in &pieces {
            let mut rest: &[u8] = piece;
            while let Ok(info) = BatchInfo::parse_header(rest)
                && let Some((batch, later)) = rest.split_at_checked(info.len())
            {
                bytes += batch.len() + self.take(ids, (store, log), (batch, &info));
                (reached, rest) = (info.end_offset(), later);
            }
        }
        assert!(reached > from, "a read moves forward");
        (self.next, self.stalled_since) = (Some(reached), None);
        Step::Read(bytes)
    }

    fn seek(
        &mut self,
        window_ms: i64,
        (store, log): (&mut Store, LogId),
        now: Now,
        end: Offset,
    ) -> Step {
        debug_assert!(self.next.is_none(), "the window is found once");
        let since = self.began_ms.1.saturating_sub(window_ms + STAMP_SLACK_MS);
        let mut first = match store.find_batch_since(now, log, since.max(0)) {
            TimeLookup::Found(offset, _) | TimeLookup::Damaged(offset) => offset,
            TimeLookup::NotFound => end,
            TimeLookup::Pending => return Step::Waiting,
            TimeLookup::Yielded => return Step::Read(usize::MAX),
        };
        // The search passes holes by, and the last one may have held the start of the window.
        if store.holes(log).any(|hole| hole.end == first) {
            self.gap = Some(UNREADABLE);
        }
        let is_far = |offset| store.bytes_from(log, offset) > Some(LOAD_BYTES_MAX);
        if is_far(first) {
            let mut near = end;
            while first.distance(near) > 1 {
                let middle = Offset::new(first.get().midpoint(near.get()));
                *if is_far(middle) {
                    &mut first
                } else {
                    &mut near
                } = middle;
            }
            self.gap = Some(
                "the window holds more than the 1 GiB that a new leader reads; fix: lower rapidmq.dedup.window.ms, or use more partitions",
            );
        }
        self.next = Some(first);
        Step::Read(0)
    }

    fn pass_damage(
        &mut self,
        (store, log): (&Store, LogId),
        now: Now,
        rest: std::ops::Range<Offset>,
    ) -> Step {
        debug_assert!(!rest.is_empty(), "the damage lies in the log");
        let hole = store.holes(log).find(|hole| hole.contains(&rest.start));
        let since = *self.stalled_since.get_or_insert(now.instant);
        if hole.is_none() && now.instant < since.after(STALL_MAX) {
            return Step::Waiting;
        }
        (self.next, self.stalled_since) = (Some(hole.unwrap_or(rest).end), None);
        self.gap = Some(UNREADABLE);
        Step::Read(0)
    }

    /// Adds the ids of a stored batch. Returns the bytes that it has decompressed.
    fn take(
        &self,
        ids: &mut Ids,
        (store, log): (&Store, LogId),
        (batch, info): (&[u8], &BatchInfo),
    ) -> usize {
        debug_assert_eq!(info.len(), batch.len(), "the header describes this batch");
        let (instant_ms, wall_ms) = self.began_ms;
        let latest_ms = info.max_timestamp.saturating_add(STAMP_SLACK_MS);
        let age_ms = wall_ms.saturating_sub(latest_ms).max(0);
        // A published copy carries the id of its parked record, which has had its window.
        let is_produced = matches!(info.stage, Stage::Ordinary | Stage::Parked) && !info.is_control;
        let writer = info.producer.filter(|_| info.is_transactional);
        let is_void = |id| is_aborted((store, log), id, info.base_offset);
        if age_ms >= ids.window_ms || !is_produced || writer.is_some_and(|one| is_void(one.id)) {
            return 0;
        }
        let mut scratch = Vec::new();
        let records = Records::open(batch, info, &mut scratch)
            .into_iter()
            .flatten();
        for record in records.map_while(Result::ok) {
            if let Some(id) = id_of(&record) {
                let entry = Entry::of(record.offset(info), info, instant_ms - age_ms);
                ids.insert(ids.hash(id), entry);
            }
        }
        scratch.len()
    }
}
