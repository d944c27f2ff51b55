//! Choosing and locking the records for one member.
//!
//! Owns: fairness, the size of a hand-out, and the passing of gaps, expired records and damage.
//! Never: waits, or locks an offset whose record is not in the answer.
//! Invariants: a hand-out has one level, whose oldest ready record goes first; the bound on locks is never passed; one call
//! reads a bounded amount.
//! Source: docs/design/queues.md#handing-out, docs/design/priorities.md#turns; KIP-1206.

use std::collections::VecDeque;
use std::sync::Arc;

use api::Caller;
use api::queue::{Acquire, AcquireMode, Acquired, AcquiredRange};
use bytes::Bytes;
use model::batch::{BatchInfo, Record, Retained, Stage, retain, stamp_stage};
use model::limits::priority::{LEVELS_MAX, SEARCH_BYTES_MAX};
use model::limits::queue::HAND_OUT_BYTES_MAX;
use model::offset::Offset;

use super::Context;
use super::source::{Fate, Later, Read, UNAVAILABLE_OFFSETS};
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
/// Records of its level that a hand-out judges beyond those that it wants, because some may have expired.
const SPARE_RECORDS: u64 = 32;
/// The pause before an unreadable range is tried again, ms.
const DAMAGE_PAUSE_MS: u64 = 10_000;

/// A hand-out in the making.
struct Hand<'a> {
    acquire: &'a Acquire,
    lock: Arc<Lock>,
    level: u8,
    /// Records that the member should get.
    wanted: u64,
    taken: u64,
    /// Bytes that were read for it.
    read: usize,
    /// Bytes that were decompressed for it, and the work of rules.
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
        let later = match self.lanes {
            None => self.fill(cx, &mut hand).err(),
            Some(_) => self.fill_by_level(cx, &mut hand),
        };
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
            .ready_below(self.reaches(cx))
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
            level: 0,
            wanted: share.min(acquire.records_max.into()),
            taken: 0,
            read: 0,
            unpacked: 0,
            is_closed: false,
            acquired: Acquired {
                lock_ms: ms,
                ..Acquired::default()
            },
        }
    }

    /// Fills a hand from the level whose turn it is. A client works in the order of offsets, so a second level would overtake
    /// the first. A search that has gone on for long does not keep the workers idle.
    fn fill_by_level(&mut self, cx: &mut Context<'_>, hand: &mut Hand<'_>) -> Option<Later> {
        let mut later = self.sort(cx).err();
        let (turns, behind_bytes) = self
            .lanes
            .as_ref()
            .map(|lanes| (lanes.turns, lanes.behind_bytes))?;
        if later.is_some() && behind_bytes < SEARCH_BYTES_MAX {
            return later;
        }
        debug_assert_eq!(hand.taken, 0, "a hand-out has one level");
        let (reaches, workers) = (self.reaches(cx), self.waiters.rivals() + 1);
        let most = u64::from(hand.acquire.records_max);
        let levels = (0..).take(LEVELS_MAX);
        let mut busy: Vec<u8> = levels
            .filter(|level| self.ready_of(*level, reaches, 1) > 0)
            .collect();
        while let Some((level, next)) = turns.next(&busy, &self.settings.weights) {
            let share = self
                .ready_of(level, reaches, most * workers)
                .div_ceil(workers);
            (hand.level, hand.wanted, hand.read) = (level, share.min(most), 0);
            let unpacked = hand.unpacked;
            let stop = self.fill(cx, hand).err();
            self.tidy_lanes();
            let is_searching = stop.is_some() && hand.taken == 0;
            let sought = self.lane_mut(level).map_or(0, |lane| {
                let sought = lane.sought_bytes + hand.read + hand.unpacked - unpacked;
                lane.sought_bytes = if is_searching { sought } else { 0 };
                lane.sought_bytes
            });
            if hand.taken > 0 {
                self.lanes.as_mut()?.turns = next;
                return None;
            }
            later = later.max(stop);
            if is_searching && sought < SEARCH_BYTES_MAX {
                break;
            }
            debug_assert!(busy.contains(&level), "each level is tried once");
            busy.retain(|other| *other != level);
            // A search must leave something for the levels below it to decompress.
            hand.unpacked = 0;
        }
        later
    }

    fn fill(&mut self, cx: &mut Context<'_>, hand: &mut Hand<'_>) -> Result<(), Later> {
        let (mut next, mut step) = (cx.source.visible.log_start, FIRST_READ_BYTES);
        for _ in 0..READS_MAX {
            let Some(ready) = self.next_wanted(cx, hand, next) else {
                return Ok(());
            };
            if hand.read > hand.acquired.bytes + PASSED_BYTES_MAX {
                break;
            }
            next = ready.start;
            match cx.source.read(cx.now, next, step) {
                Read::Pending => return Err(Later::Event),
                Read::Damaged(end) => {
                    next = self.set_aside(cx, hand.level, next..end.min(ready.end))
                }
                Read::Unavailable => {
                    let end = next.checked_add(UNAVAILABLE_OFFSETS).unwrap_or(ready.end);
                    next = self.set_aside(cx, hand.level, next..end.min(ready.end));
                }
                Read::Batches(batches) => {
                    hand.read += batches.iter().map(|(_, batch)| batch.len()).sum::<usize>();
                    next = self.offer_all(cx, hand, next, batches)?;
                }
            }
            debug_assert!(next > ready.start, "every read moves on");
            step = READ_BYTES_MAX.min(step * 2);
        }
        Err(Later::Turn)
    }

    /// The first offsets from `from` on that may have a record for a hand: in the window, or in the lane of its level.
    fn next_wanted(&mut self, cx: &Context<'_>, hand: &Hand<'_>, from: Offset) -> Option<Span> {
        if !self.wants_more(hand) {
            return None;
        }
        let (level, (reach, lane_reach)) = (hand.level, self.sorted_reaches(cx));
        let touched = self
            .window
            .next_ready(level, from..reach)
            .map(|(span, _)| span);
        let lane = self.lane_mut(level);
        let fresh = lane.and_then(|lane| lane.next_possible(cx.chart, level, from..lane_reach));
        touched
            .into_iter()
            .chain(fresh)
            .min_by_key(|span| span.start)
    }

    fn sorted_reaches(&self, cx: &Context<'_>) -> (Offset, Offset) {
        let (reach, lane_reach) = self.reaches(cx);
        (reach.min(self.sorted()), lane_reach.min(self.sorted()))
    }

    fn wants_more(&self, hand: &Hand<'_>) -> bool {
        !hand.is_closed && hand.taken < hand.wanted && self.room() > 0
    }

    /// Offers batches that follow each other, and returns the offset that it reaches.
    fn offer_all(
        &mut self,
        cx: &Context<'_>,
        hand: &mut Hand<'_>,
        mut next: Offset,
        batches: impl IntoIterator<Item = (BatchInfo, Bytes)>,
    ) -> Result<Offset, Later> {
        for (info, batch) in batches {
            if hand.unpacked >= UNPACKED_BYTES_MAX {
                return Err(Later::Turn);
            }
            next = self.offer(cx, hand, next, (info, batch));
            if next < info.end_offset() {
                break;
            }
        }
        Ok(next)
    }

    /// Deals with the ready offsets from `from` to the end of a batch, or as far as it has judged them, and returns that end.
    fn offer(
        &mut self,
        cx: &Context<'_>,
        hand: &mut Hand<'_>,
        from: Offset,
        (info, batch): (BatchInfo, Bytes),
    ) -> Offset {
        let (level, mut end, (reach, lane_reach)) =
            (hand.level, info.end_offset(), self.sorted_reaches(cx));
        let mut in_lane = from..end.min(lane_reach);
        let has_touched = self
            .window
            .next_ready(level, from..end.min(reach))
            .is_some();
        let has_fresh = self.first_in_lane(level, &in_lane).is_some();
        if !self.wants_more(hand) || !has_touched && !has_fresh {
            return end;
        }
        let bytes_max = HAND_OUT_BYTES_MAX.min(hand.acquire.bytes_max as usize);
        if hand.taken > 0 && hand.acquired.bytes + batch.len() > bytes_max {
            hand.is_closed = true;
            return end;
        }
        let before = hand.taken;
        let (mut fresh, judged) = self.fresh_in(cx, hand, (&info, &batch), &in_lane);
        if judged < in_lane.end {
            (in_lane.end, end) = (judged, judged);
        }
        if has_touched || !fresh.is_empty() {
            let fates =
                cx.source
                    .fates(cx.now, (&info, &batch), &self.settings, &mut hand.unpacked);
            for (span, fate) in [(from..info.base_offset, Fate::Gap)]
                .into_iter()
                .chain(fates)
            {
                let span = span.start.max(from)..span.end;
                self.deal(cx, hand, (span, fate), (reach.min(end), &mut fresh));
            }
        }
        if let Some(lane) = self.lane_mut(level).filter(|_| has_fresh) {
            let passed = from..fresh.front().map_or(in_lane.end, |next| next.start);
            lane.put_ready(passed, &State::FINISHED);
            self.tidy_lanes();
        }
        if hand.taken > before {
            let (taken, mut scratch) = (hand.taken - before, Vec::new());
            let batch = cut(&info, batch, taken, &hand.acquired.ranges, &mut scratch);
            hand.unpacked += scratch.len();
            hand.acquired.bytes += batch.len();
            hand.acquired.records.push(batch);
            // A batch is in a hand once.
            hand.is_closed |= end < info.end_offset();
        }
        end
    }

    fn first_in_lane(&self, level: u8, within: &Span) -> Option<Offset> {
        let (ready, _) = self.lane(level)?.window.next_ready(0, within.clone())?;
        Some(ready.start)
    }

    /// The first ready records that a batch has in the lane of a hand, and the offset up to which these are all.
    fn fresh_in(
        &self,
        cx: &Context<'_>,
        hand: &mut Hand<'_>,
        batch: (&BatchInfo, &[u8]),
        within: &Span,
    ) -> (VecDeque<Span>, Offset) {
        let level = hand.level;
        let Some((lane, first)) = self.lane(level).zip(self.first_in_lane(level, within)) else {
            return (VecDeque::new(), within.end);
        };
        let most = match hand.acquire.mode {
            AcquireMode::RecordLimit => self.room().min(hand.wanted - hand.taken),
            AcquireMode::BatchOptimized => self.room(),
        };
        let (within, enough) = (
            (cx.source.tp.partition, first..within.end),
            Some((level, most + SPARE_RECORDS)),
        );
        let (sorted, end) = cx
            .chart
            .levels_in(batch, within, enough, &mut hand.unpacked);
        let own = sorted.into_iter().filter(|(_, other)| *other == level);
        let runs = own.flat_map(|(span, _)| lane.window.runs_in(span));
        let ready = runs.filter_map(|(span, state)| (state.phase == Phase::Ready).then_some(span));
        (ready.collect(), end)
    }

    /// Deals with some offsets of one fate, in order: the window's ready ones below `reach`, and the `fresh` records of the lane.
    fn deal(
        &mut self,
        cx: &Context<'_>,
        hand: &mut Hand<'_>,
        (mut rest, fate): (Span, Fate),
        (reach, fresh): (Offset, &mut VecDeque<Span>),
    ) {
        while !hand.is_closed {
            let touched = self
                .window
                .next_ready(hand.level, rest.start..rest.end.min(reach));
            let first = touched.as_ref().map_or(rest.end, |(span, _)| span.start);
            let own = fresh.front_mut().filter(|own| own.start < first);
            let (span, state) = match (&own, touched) {
                (Some(own), _) => {
                    let span = own.start..own.end.min(rest.end);
                    debug_assert!(
                        self.window
                            .runs_in(span.clone())
                            .all(|(_, state)| state.phase == Phase::Finished),
                        "a record is in one state (Q1)"
                    );
                    // A write that has the lane without these records must have them in the window.
                    self.ledger.note(&self.window, &span);
                    (
                        span,
                        State {
                            level: hand.level,
                            ..State::UNTOUCHED
                        },
                    )
                }
                (None, Some(touched)) => touched,
                (None, None) => return,
            };
            rest.start = span.end;
            match fate {
                Fate::Gap => self.change(span.clone(), State::FINISHED),
                Fate::Expired if !state.is_revived => {
                    self.give_up(cx.now, (span.clone(), &state), Reason::Expired, None)
                }
                Fate::Expired | Fate::Live => rest.start = self.take(hand, span.clone(), &state),
            }
            if let Some((own, lane)) = own.zip(self.lane_mut(hand.level)) {
                lane.count_out(&(span.start..rest.start));
                own.start = rest.start;
                fresh.pop_front_if(|own| own.is_empty());
            }
        }
    }

    /// Locks the beginning of a ready span, and returns the end of what it has locked.
    fn take(&mut self, hand: &mut Hand<'_>, span: Span, state: &State) -> Offset {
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
            return span.start;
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
        last.next()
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
    fn set_aside(&mut self, cx: &Context<'_>, level: u8, span: Span) -> Offset {
        debug_assert!(!span.is_empty(), "damage has an extent");
        let (end, phase) = (span.end, Phase::Damaged(after_ms(cx.now, DAMAGE_PAUSE_MS)));
        if let Some(lane) = self.lane_mut(level) {
            lane.put_ready(span.clone(), &State::UNTOUCHED.with(phase.clone()));
            lane.doubt();
        }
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
