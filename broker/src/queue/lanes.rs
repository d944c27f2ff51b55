//! The records of a queue with priorities that were never handed out: one lane for each level.
//!
//! Owns: the sorting of new offsets into lanes, the number of records in each, and counting them again.
//! Never: keeps a run for each record; holds a record that was handed out, for that is in the queue's window.
//! Invariants: an unfinished record is in the queue's window or in the lane of its level, never in both. A lane leaves out
//! an offset only if the log or a mark says that it has no record for it. Its count is no such evidence: another leader's
//! log may have been compacted further.
//! Source: docs/design/priorities.md#lanes, ADR-0055.

use model::limits::priority::{LEVELS_MAX, SPARSE_RUNS_MAX};
use model::offset::Offset;
use model::time::Instant;

use super::Context;
use super::chart::{Chart, Counts};
use super::source::Later;
use super::state::{Queue, joined};
use super::turns::Turns;
use super::window::{Phase, Span, State, Window, length};

/// Sorted offsets after which a queue is written although nobody works, so that the next leader need not sort them again.
const UNWRITTEN_OFFSETS_MAX: u64 = 65_536;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Lanes {
    /// The offsets from this one on are not sorted yet. They are in the queue's window, and are not handed out.
    pub(super) sorted: Offset,
    /// By level, up to the highest that has had a record.
    pub(super) each: Vec<Lane>,
    pub(super) turns: Turns,
    /// Bytes that were sorted since sorting last reached the end.
    pub(super) behind_bytes: usize,
    /// `sorted` in the last write.
    pub(super) written: Offset,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Lane {
    /// An unfinished offset below `sorted` may have a record of this level. Only reading it tells.
    pub(super) window: Window,
    /// How many of them have one. Every offset that cannot be read counts.
    pub(super) waiting: u64,
    pub(super) recount: Option<Recount>,
    /// Bytes that hand-outs have read since one found a record here.
    pub(super) sought_bytes: usize,
}

/// A lane that is counted again: offsets have left it unread, or it has some left although its count is used up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Recount {
    /// Retention has taken what is missing.
    pub(super) is_loss: bool,
    upto: Offset,
    found: u64,
}

impl Lane {
    pub(super) fn new(start: Offset) -> Self {
        Self {
            window: Window::new(start),
            ..Self::default()
        }
    }

    /// The offsets of a span that it has not passed.
    pub(super) fn open_in(&self, span: Span) -> impl Iterator<Item = Span> {
        let runs = self.window.runs_in(span);
        runs.filter_map(|(span, state)| state.is_waiting().then_some(span))
    }

    /// Its ready records below `end`. An offset that it has not passed is work, whatever the count says.
    pub(super) fn ready_below(&self, end: Offset) -> u64 {
        self.readable().max(1).min(self.window.ready_below(end))
    }

    /// The first offsets of a span that may have a record for it.
    pub(super) fn next_possible(&mut self, chart: &Chart, level: u8, within: Span) -> Option<Span> {
        loop {
            let (span, _) = self.window.next_ready(0, within.clone())?;
            let first = chart.first_possible(level, &span);
            debug_assert!(first <= span.end, "only the span is passed");
            self.window.put(span.start..first, State::FINISHED);
            if first < span.end {
                return Some(first..span.end);
            }
        }
    }

    /// Gives the ready offsets of a span another state.
    pub(super) fn put_ready(&mut self, span: Span, state: &State) {
        debug_assert!(
            state.deliveries == 0,
            "a lane has no record that was handed out"
        );
        for (span, _) in self
            .window
            .select(span, |state| state.phase == Phase::Ready)
        {
            self.window.put(span, state.clone());
        }
    }

    /// Counts records that have gone over into the queue's window.
    pub(super) fn count_out(&mut self, span: &Span) {
        debug_assert!(span.start >= self.window.start(), "they were in the lane");
        self.waiting = self.waiting.saturating_sub(length(span));
        if let Some(Recount { upto, found, .. }) = &mut self.recount {
            *found = found.saturating_sub(span.start.min(*upto).distance(span.end.min(*upto)));
        }
    }

    /// Begins to count again.
    pub(super) fn doubt(&mut self) -> &mut Recount {
        let is_loss = self.recount.is_some_and(|recount| recount.is_loss);
        self.recount.insert(Recount {
            is_loss,
            ..Recount::default()
        })
    }

    fn readable(&self) -> u64 {
        self.waiting.saturating_sub(self.window.sums().damaged)
    }

    /// Makes the count and the offsets agree, and returns the records that this shows to be lost.
    fn tidy(&mut self, sorted: Offset) -> u64 {
        debug_assert!(
            self.window.frontier() <= sorted,
            "a lane passes only what was sorted"
        );
        let offsets = self.window.lag(sorted);
        let lost = self.correct(self.waiting.min(offsets));
        if offsets == 0 {
            self.recount = None;
        } else if self.waiting == 0 {
            self.recount.get_or_insert_default();
        }
        lost
    }

    /// Sets the count, and returns the records that this shows to be lost.
    fn correct(&mut self, count: u64) -> u64 {
        let missing = std::mem::replace(&mut self.waiting, count).saturating_sub(count);
        missing * u64::from(self.recount.is_some_and(|recount| recount.is_loss))
    }

    /// Counts on, up to `end`, and passes the blocks before its first record.
    fn tally(
        &mut self,
        cx: &mut Context<'_>,
        (level, end): (usize, Offset),
        recount: &mut Recount,
    ) -> Result<(), Later> {
        debug_assert!(level < LEVELS_MAX, "a level has a count");
        let mut steps = 0;
        loop {
            let Some(span) = self.open_in(recount.upto..end).next() else {
                return Ok(());
            };
            cx.source.check_turn(steps)?;
            let (upto, counts) = match self.window.next_ready(0, span.clone()) {
                Some(_) => cx.chart.count((cx.now, &mut cx.source), span.clone())?,
                None => (span.end, [length(&span); LEVELS_MAX]),
            };
            debug_assert!(upto > recount.upto, "counting moves on");
            if counts[level] == 0 && span.start == self.window.start() {
                self.window.put(span.start..upto, State::FINISHED);
            }
            (recount.upto, recount.found) = (upto, recount.found + counts[level]);
            steps += 1;
        }
    }
}

impl Lanes {
    pub(super) fn new(sorted: Offset) -> Self {
        Self {
            sorted,
            written: sorted,
            ..Self::default()
        }
    }

    /// Forgets all that is known of the offsets from `end` on; `true` if that was something.
    pub(super) fn cut(&mut self, end: Offset) -> bool {
        let is_cut = end < self.sorted;
        self.sorted = self.sorted.min(end);
        for lane in self.each.iter_mut().filter(|_| is_cut) {
            lane.window.cut(end);
            debug_assert!(
                lane.window.frontier() <= end,
                "nothing above the cut is passed"
            );
            lane.doubt();
        }
        is_cut
    }

    /// Whether a record still waits in its lane. One whose level is unknown may wait in any.
    pub(super) fn holds(&self, offset: Offset, level: Option<u8>) -> bool {
        debug_assert!(offset < Offset::MAX, "the log has this record");
        let span = offset..offset.next().min(self.sorted);
        let mut lanes = (0..).zip(&self.each);
        lanes.any(|(own, lane)| {
            level.is_none_or(|level| level == own) && lane.open_in(span.clone()).next().is_some()
        })
    }

    /// The offsets of a span that some lane has not passed.
    pub(super) fn open_in(&self, span: &Span) -> Vec<Span> {
        let span = span.start..span.end.min(self.sorted);
        joined(
            self.each
                .iter()
                .flat_map(|lane| lane.open_in(span.clone()))
                .collect(),
        )
    }

    /// The records below an offset. What one turn cannot count is taken to be as many as possible.
    pub(super) fn count_below(&mut self, cx: &mut Context<'_>, end: Offset) -> u64 {
        debug_assert!(self.each.len() <= LEVELS_MAX, "a lane has a level");
        let count = |(level, lane): (usize, &mut Lane)| {
            let mut counted = Recount::default();
            if end < self.sorted {
                _ = lane.tally(cx, (level, end), &mut counted);
            }
            let rest = lane.open_in(counted.upto..end.min(self.sorted));
            lane.waiting
                .min(counted.found + rest.map(|span| length(&span)).sum::<u64>())
        };
        self.each.iter_mut().enumerate().map(count).sum()
    }

    /// Takes the offsets up to `end`, with their records.
    fn extend(&mut self, end: Offset, counts: &[u64]) {
        debug_assert!(self.sorted < end, "sorting moves on");
        debug_assert!(counts.len() <= LEVELS_MAX, "a lane has a level");
        let from = std::mem::replace(&mut self.sorted, end);
        let needed = counts
            .iter()
            .rposition(|count| *count > 0)
            .map_or(0, |level| level + 1);
        self.each
            .resize_with(needed.max(self.each.len()), || Lane::new(from));
        for (level, lane) in self.each.iter_mut().enumerate() {
            let has_room =
                lane.window.run_count() < SPARSE_RUNS_MAX || lane.window.frontier() == from;
            match counts.get(level) {
                Some(0) if !has_room => {}
                Some(0) | None => lane.window.put(from..end, State::FINISHED),
                Some(count) => lane.waiting += count,
            }
        }
    }
}

impl Queue {
    pub(super) fn lane(&self, level: u8) -> Option<&Lane> {
        self.lanes.as_ref()?.each.get(usize::from(level))
    }

    pub(super) fn lane_mut(&mut self, level: u8) -> Option<&mut Lane> {
        self.lanes.as_mut()?.each.get_mut(usize::from(level))
    }

    /// The first offset that may be unfinished.
    pub(super) fn start(&self) -> Offset {
        let starts = self.each_lane().map(|lane| lane.window.start());
        starts.fold(self.window.start(), Offset::min)
    }

    pub(super) fn run_count(&self) -> usize {
        self.window.run_count()
            + self
                .each_lane()
                .map(|lane| lane.window.run_count())
                .sum::<usize>()
    }

    /// Offsets that cannot be read. Several lanes may wait for the same ones.
    pub(super) fn damaged(&self) -> u64 {
        let in_lanes = self
            .each_lane()
            .map(|lane| lane.window.sums().damaged)
            .max();
        self.window.sums().damaged + in_lanes.unwrap_or(0)
    }

    /// Unfinished records below `end`.
    pub(super) fn lag(&self, end: Offset) -> u64 {
        let in_lanes: u64 = self.each_lane().map(Lane::readable).sum();
        self.window.lag(end) - self.window.sums().damaged + in_lanes + self.damaged()
    }

    /// Ready records: those of the window below the first offset, and those of the lanes below the second.
    pub(super) fn ready_below(&self, (end, lanes_end): (Offset, Offset)) -> u64 {
        let lanes_end = self.sorted().min(lanes_end);
        let in_lanes = self.each_lane().map(|lane| lane.ready_below(lanes_end));
        self.window.ready_below(end) + in_lanes.sum::<u64>()
    }

    /// The same for the sorted records of one level. It may stop counting at `enough`.
    pub(super) fn ready_of(
        &self,
        level: u8,
        (end, lanes_end): (Offset, Offset),
        enough: u64,
    ) -> u64 {
        debug_assert!(
            usize::from(level) < LEVELS_MAX,
            "no record has a higher level"
        );
        let in_lane = self
            .lane(level)
            .map(|lane| lane.ready_below(self.sorted().min(lanes_end)));
        self.window.ready_of(level, self.sorted().min(end), enough) + in_lane.unwrap_or(0)
    }

    /// The end of the offsets whose level is known.
    pub(super) fn sorted(&self) -> Offset {
        self.lanes
            .as_ref()
            .map_or(Offset::MAX, |lanes| lanes.sorted)
    }

    /// When a lock or a pause ends next.
    pub(super) fn next_due(&self) -> Option<Instant> {
        let windows = self
            .each_lane()
            .map(|lane| &lane.window)
            .chain([&self.window]);
        windows
            .filter_map(|window| Some(window.next_due()?.0))
            .min()
    }

    /// Takes in the first priorities of the partition, the ends of pauses, and retention.
    pub(super) fn catch_up_lanes(&mut self, cx: &Context<'_>) {
        if self.lanes.is_none() && cx.chart.is_used() {
            self.lanes = Some(Box::new(Lanes::new(self.window.start())));
        }
        let Some(lanes) = &mut self.lanes else { return };
        let log_start = cx.source.visible.log_start;
        if lanes.sorted < log_start {
            lanes.extend(log_start, &[]);
        }
        for lane in &mut lanes.each {
            while let Some((due, span, _)) = lane.window.next_due()
                && due <= cx.now.instant
            {
                lane.window.put(span, State::UNTOUCHED);
                lane.doubt();
            }
            // What is gone cannot be counted, but what is left can.
            if lane.window.start() < log_start {
                lane.window
                    .put(lane.window.start()..log_start, State::FINISHED);
                lane.doubt().is_loss = true;
                self.ledger.is_due = true;
            }
        }
        self.tidy_lanes();
        debug_assert!(self.sorted() >= log_start, "deleted records are not sorted");
    }

    /// Sorts the offsets that have become visible.
    pub(super) fn sort(&mut self, cx: &mut Context<'_>) -> Result<(), Later> {
        let Some(lanes) = &mut self.lanes else {
            return Ok(());
        };
        let (end, mut steps) = (cx.source.visible.upto(self.settings.isolation), 0);
        while lanes.sorted < end {
            let (from, (levels, edition_end)) = (lanes.sorted, cx.chart.levels_at(lanes.sorted));
            let edition = from..end.min(edition_end);
            // Offsets with one level stay in the window, and so do those that an operator has touched.
            let span = match self
                .window
                .runs_in(edition.clone())
                .next()
                .filter(|_| levels > 1)
            {
                Some((span, state)) if span.start == from && *state == State::UNTOUCHED => Ok(span),
                Some((span, _)) if span.start == from => Err(span.end),
                Some((span, _)) => Err(span.start),
                None => Err(edition.end),
            };
            let span = match span {
                Ok(span) => span,
                Err(passed) => {
                    lanes.extend(passed, &[]);
                    continue;
                }
            };
            cx.source.check_turn(steps)?;
            let before = cx.source.sorted_bytes;
            let (upto, counts): (_, Counts) = cx.chart.count((cx.now, &mut cx.source), span)?;
            debug_assert!(upto <= edition.end, "a block has one scheme");
            lanes.extend(upto, &counts[..levels.into()]);
            self.ledger.note(&self.window, &(from..upto));
            self.window.put(from..upto, State::FINISHED);
            lanes.behind_bytes += cx.source.sorted_bytes - before;
            steps += 1;
        }
        lanes.behind_bytes = 0;
        Ok(())
    }

    /// Sorts, counts the lanes that are in doubt, and asks for a write if no worker will.
    pub(super) fn sort_and_count(&mut self, cx: &mut Context<'_>) -> Option<Later> {
        let mut later = self.sort(cx).err();
        let lanes = self.lanes.as_mut()?;
        let mut lost = 0;
        for (level, lane) in lanes.each.iter_mut().enumerate() {
            let Some(mut recount) = lane.recount else {
                continue;
            };
            let outcome = lane.tally(cx, (level, lanes.sorted), &mut recount);
            lane.recount = Some(recount);
            if outcome.is_ok() {
                lost += lane.correct(recount.found);
                lane.recount = None;
            }
            later = later.max(outcome.err());
        }
        let is_far = lanes.written.min(lanes.sorted).distance(lanes.sorted) > UNWRITTEN_OFFSETS_MAX;
        self.count_lost(lost);
        self.tidy_lanes();
        // Retention goes by the start in the side log.
        let has_moved =
            self.window.sums().locked == 0 && self.start() > self.ledger.written_start();
        self.ledger.is_due |= is_far || has_moved;
        debug_assert!(
            later.is_some() || self.sorted() >= cx.source.visible.upto(self.settings.isolation),
            "all is sorted"
        );
        later
    }

    /// Accepts the records of a span that wait in lanes. Returns the offsets that may have had one.
    pub(super) fn finish_in_lanes(&mut self, span: &Span) -> u64 {
        let Some(lanes) = &mut self.lanes else {
            return 0;
        };
        let (mut count, before) = (0, lanes.each.iter().map(|lane| lane.waiting).sum::<u64>());
        for span in lanes.open_in(span) {
            let runs = self.window.runs_in(span.clone());
            let elsewhere = runs.filter(|(_, state)| state.phase != Phase::Finished);
            count += length(&span) - elsewhere.map(|(span, _)| length(&span)).sum::<u64>();
            for lane in &mut lanes.each {
                lane.window.put(span.clone(), State::FINISHED);
                lane.doubt();
            }
            self.ledger.is_due = true;
        }
        self.tidy_lanes();
        count.min(before)
    }

    pub(super) fn tidy_lanes(&mut self) {
        let Some(lanes) = &mut self.lanes else { return };
        debug_assert!(lanes.each.len() <= LEVELS_MAX, "a lane has a level");
        let lost = lanes
            .each
            .iter_mut()
            .map(|lane| lane.tidy(lanes.sorted))
            .sum();
        self.count_lost(lost);
    }

    fn count_lost(&mut self, lost: u64) {
        debug_assert!(self.lanes.is_some(), "the window counts its own losses");
        self.counters.retention_lost += lost;
        self.ledger.is_due |= lost > 0;
    }

    fn each_lane(&self) -> impl Iterator<Item = &Lane> {
        self.lanes.iter().flat_map(|lanes| &lanes.each)
    }
}
