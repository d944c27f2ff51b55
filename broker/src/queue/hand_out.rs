//! Choosing and locking the records for one member.
//!
//! Owns: fairness, the size of a hand-out, and the passing of gaps, expired records and damage.
//! Never: waits, or locks an offset whose record is not in the answer.
//! Invariants: the oldest ready record goes first; the bound on locks is never passed; one call reads a bounded amount.
//! Source: docs/design/queues.md#handing-out; KIP-1206.

use std::sync::Arc;

use api::Caller;
use api::queue::{Acquire, AcquireMode, Acquired, AcquiredRange};
use bytes::Bytes;
use model::batch::{BatchInfo, Record, Retained, Stage, retain, stamp_stage};
use model::limits::queue::HAND_OUT_BYTES_MAX;
use model::offset::Offset;

use super::Context;
use super::source::{Fate, Later, Read};
use super::state::{Queue, after_ms};
use super::window::{Lock, Phase, Reason, Span, State, last_of, length};

/// Bytes of the first read. Each further one is twice as large, so a small hand-out looks at little.
const FIRST_READ_BYTES: usize = 16 << 10;
/// Bytes of the largest read.
const READ_BYTES_MAX: usize = 1 << 20;
/// Reads of one call.
const READS_MAX: usize = 24;
/// Bytes that one call reads beyond those that it hands out.
const PASSED_BYTES_MAX: usize = 2 << 20;
/// Decompressed bytes after which one call opens no further batch. A few stored bytes can stand for very many.
const UNPACKED_BYTES_MAX: usize = 16 << 20;
/// A larger batch is cut if less than a quarter of it is handed out.
const CUT_BYTES_MIN: usize = 64 << 10;
/// The pause before an unreadable range is tried again, ms.
const DAMAGE_PAUSE_MS: u64 = 10_000;
/// Offsets that are set aside at once where the extent of the trouble is unknown. Single ones would fill the window.
const UNAVAILABLE_OFFSETS: u64 = 65_536;

/// A hand-out in the making.
struct Hand<'a> {
    acquire: &'a Acquire,
    lock: Arc<Lock>,
    /// Records that the member should get.
    wanted: u64,
    taken: u64,
    /// Bytes that were decompressed for it.
    unpacked: usize,
    is_closed: bool,
    acquired: Acquired,
}

impl Queue {
    /// Locks records. The result is empty only if the queue has nothing for a member now.
    pub(super) fn hand_out(
        &mut self,
        cx: &mut Context<'_>,
        caller: Caller,
        acquire: &Acquire,
    ) -> Result<Acquired, Later> {
        let mut hand = self.open_hand(cx, caller, acquire);
        let later = self.fill(cx, &mut hand).err();
        let Hand {
            acquired, taken, ..
        } = hand;
        debug_assert_eq!(
            acquired.ranges.is_empty(),
            acquired.records.is_empty(),
            "locks come with their records"
        );
        debug_assert!(
            taken == 0 || self.window.sums().locked <= self.settings.locks_max.into(),
            "locks are bounded"
        );
        cx.source.fetched_bytes += acquired.bytes as u64;
        later.filter(|_| taken == 0).map_or(Ok(acquired), Err)
    }

    fn open_hand<'a>(&self, cx: &Context<'_>, caller: Caller, acquire: &'a Acquire) -> Hand<'a> {
        debug_assert!(acquire.records_max > 0, "the command was checked");
        let ms = acquire.lock_ms.unwrap_or(self.settings.lock_ms);
        let share = self
            .window
            .ready_below(self.reach(cx))
            .div_ceil(self.waiters.rivals() + 1);
        Hand {
            acquire,
            lock: Arc::new(Lock {
                until: after_ms(cx.now, ms.into()),
                ms,
                caller,
                member: Arc::clone(&acquire.member),
                client: Arc::clone(&acquire.client),
            }),
            wanted: share.min(acquire.records_max.into()),
            taken: 0,
            unpacked: 0,
            is_closed: false,
            acquired: Acquired {
                lock_ms: ms,
                ..Acquired::default()
            },
        }
    }

    fn fill(&mut self, cx: &mut Context<'_>, hand: &mut Hand<'_>) -> Result<(), Later> {
        let (mut next, mut read, mut step) = (cx.source.visible.log_start, 0, FIRST_READ_BYTES);
        for _ in 0..READS_MAX {
            let Some((ready, _)) = self
                .window
                .next_ready(next..self.reach(cx))
                .filter(|_| self.wants_more(hand))
            else {
                return Ok(());
            };
            if read > hand.acquired.bytes + PASSED_BYTES_MAX {
                break;
            }
            next = ready.start;
            match cx.source.read(cx.now, next, step) {
                Read::Pending => return Err(Later::Event),
                Read::Damaged(end) => next = self.set_aside(cx, next..end.min(ready.end)),
                Read::Unavailable => {
                    let end = next.checked_add(UNAVAILABLE_OFFSETS).unwrap_or(ready.end);
                    next = self.set_aside(cx, next..end.min(ready.end));
                }
                Read::Batches(batches) => {
                    read += batches.iter().map(|(_, batch)| batch.len()).sum::<usize>();
                    next = batches.into_iter().try_fold(next, |from, batch| {
                        let has_time = hand.unpacked < UNPACKED_BYTES_MAX;
                        has_time
                            .then(|| self.offer(cx, hand, from, batch))
                            .ok_or(Later::Turn)
                    })?;
                }
            }
            debug_assert!(next > ready.start, "every read moves on");
            step = READ_BYTES_MAX.min(step * 2);
        }
        Err(Later::Turn)
    }

    fn wants_more(&self, hand: &Hand<'_>) -> bool {
        !hand.is_closed && hand.taken < hand.wanted && self.room() > 0
    }

    /// Deals with the ready offsets from `from` to the end of a batch, and returns that end.
    fn offer(
        &mut self,
        cx: &Context<'_>,
        hand: &mut Hand<'_>,
        from: Offset,
        (info, batch): (BatchInfo, Bytes),
    ) -> Offset {
        let (reach, end) = (self.reach(cx), info.end_offset());
        if !self.wants_more(hand) || self.window.next_ready(from..end.min(reach)).is_none() {
            return end;
        }
        let bytes_max = HAND_OUT_BYTES_MAX.min(hand.acquire.bytes_max as usize);
        if hand.taken > 0 && hand.acquired.bytes + batch.len() > bytes_max {
            hand.is_closed = true;
            return end;
        }
        let before = hand.taken;
        let fates = cx
            .source
            .fates(cx.now, (&info, &batch), &self.settings, &mut hand.unpacked);
        for (span, fate) in [(from..info.base_offset, Fate::Gap)]
            .into_iter()
            .chain(fates)
        {
            let mut rest = span.start.max(from)..span.end.min(reach);
            while let Some((span, state)) = self
                .window
                .next_ready(rest.clone())
                .filter(|_| !hand.is_closed)
            {
                rest.start = span.end;
                match fate {
                    Fate::Gap => self.change(span, State::FINISHED),
                    Fate::Expired if !state.is_revived => {
                        self.give_up(cx.now, (span, &state), Reason::Expired, None)
                    }
                    Fate::Expired | Fate::Live => self.take(hand, span, &state),
                }
            }
        }
        if hand.taken > before {
            let (taken, mut scratch) = (hand.taken - before, Vec::new());
            let batch = cut(&info, batch, taken, &hand.acquired.ranges, &mut scratch);
            hand.unpacked += scratch.len();
            hand.acquired.bytes += batch.len();
            hand.acquired.records.push(batch);
        }
        end
    }

    /// Locks the beginning of a ready span.
    fn take(&mut self, hand: &mut Hand<'_>, span: Span, state: &State) {
        debug_assert_eq!(
            state.phase,
            Phase::Ready,
            "one member at most holds a record (Q1)"
        );
        let company = self.company(state.deliveries, length(&span).min(hand.wanted));
        let most = match (company, hand.acquire.mode) {
            (Some(_), _) if hand.taken > 0 => 0,
            (Some(company), _) => company,
            (None, AcquireMode::RecordLimit) => hand.wanted - hand.taken,
            (None, AcquireMode::BatchOptimized) => u64::MAX,
        };
        let count = most.min(length(&span)).min(self.room());
        hand.is_closed = company.is_some() || count < length(&span);
        if count == 0 {
            return;
        }
        let span = span.start..Offset::new(span.start.get() + count);
        let (first, last, deliveries) = (
            span.start,
            last_of(&span),
            state.deliveries.saturating_add(1),
        );
        self.window.put(
            span,
            State {
                deliveries,
                ..state.with(Phase::Locked(Arc::clone(&hand.lock)))
            },
        );
        hand.taken += count;
        match hand.acquired.ranges.last_mut() {
            Some(range) if range.last.next() == first && range.deliveries == deliveries => {
                range.last = last
            }
            Some(_) | None => hand.acquired.ranges.push(AcquiredRange {
                first,
                last,
                deliveries,
            }),
        }
    }

    /// How many of `count` records travel together, if they have used half of their deliveries. One poisonous record must
    /// not use up the deliveries of its neighbours.
    fn company(&self, deliveries: u16, count: u64) -> Option<u64> {
        let most = self.settings.deliveries_max;
        debug_assert!(most >= 2, "a first delivery is not the last");
        let halvings = u32::from(deliveries.checked_sub(most.div_ceil(2))?) + 1;
        let is_last = deliveries >= most - 1;
        Some(if is_last {
            1
        } else {
            count.checked_shr(halvings).unwrap_or(0).max(1)
        })
    }

    /// Passes unreadable offsets by for a while, and returns their end.
    fn set_aside(&mut self, cx: &Context<'_>, span: Span) -> Offset {
        debug_assert!(!span.is_empty(), "damage has an extent");
        let (end, phase) = (span.end, Phase::Damaged(after_ms(cx.now, DAMAGE_PAUSE_MS)));
        for (span, state) in self
            .window
            .select(span, |state| state.phase == Phase::Ready)
        {
            self.window.put(span, state.with(phase.clone()));
        }
        end
    }
}

/// The batch as the member gets it. Ten workers do not download a large batch ten times, and nobody gets a parked record.
fn cut(
    info: &BatchInfo,
    batch: Bytes,
    taken: u64,
    ranges: &[AcquiredRange],
    scratch: &mut Vec<u8>,
) -> Bytes {
    debug_assert!(ranges.is_sorted_by(|a, b| a.last < b.first), "ranges rise");
    let is_parked = info.stage == Stage::Parked;
    if !is_parked && (batch.len() <= CUT_BYTES_MIN || taken * 4 >= info.records.into()) {
        return batch;
    }
    let is_taken = |record: &Record<'_>| {
        let offset = record.offset(info);
        ranges
            .get(ranges.partition_point(|range| range.last < offset))
            .is_some_and(|range| range.first <= offset)
    };
    match retain(&batch, info, scratch, is_taken) {
        Ok(Retained::Some(mut kept)) => {
            if is_parked {
                stamp_stage(&mut kept, Stage::Ordinary);
            }
            kept.freeze()
        }
        Ok(Retained::All | Retained::None) | Err(_) => batch,
    }
}
