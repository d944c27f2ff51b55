//! The states of all offsets of a queue, as runs of equal neighbours.
//!
//! Owns: splitting and joining of runs, their indexes and their sums.
//! Never: decides a change of state, or knows a group or a config.
//! Invariants: the runs cover every offset from the start on; neighbours differ; the first run is not finished; the last is
//! untouched and has no end. Everything below the start is finished.
//! Source: docs/design/queues.md#the-window.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use api::Caller;
use model::offset::Offset;
use model::time::Instant;

/// Neighbouring offsets.
pub(super) type Span = Range<Offset>;

/// The state of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct State {
    pub(super) phase: Phase,
    /// How often it was handed out.
    pub(super) deliveries: u16,
    /// An operator has put it back, so it does not expire.
    pub(super) is_revived: bool,
    /// Its priority.
    pub(super) level: u8,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Ready,
    /// It backs off until then.
    Resting(Instant),
    /// It could not be read, and is tried again then.
    Damaged(Instant),
    Locked(Arc<Lock>),
    /// Its dead letter is not durable yet.
    Leaving(Arc<Letter>),
    Finished,
}

/// A lock has an owner and an end, and exists in memory only.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Lock {
    pub(super) until: Instant,
    pub(super) ms: u32,
    pub(super) caller: Caller,
    pub(super) member: Arc<str>,
    pub(super) client: Arc<str>,
}

/// What a dead letter says besides its record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Letter {
    pub(super) reason: Reason,
    /// When the record was given up, ms since 1970, with the number of `write` in the upper 20 bits. It makes the id unique.
    pub(super) at_ms: i64,
    /// The write that makes this state durable.
    pub(super) write: u64,
    pub(super) why: Option<Arc<str>>,
    pub(super) client: Option<Arc<str>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    Rejected,
    Attempts,
    Expired,
}

/// Offsets in each phase but `Ready`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Sums {
    pub(super) resting: u64,
    pub(super) damaged: u64,
    pub(super) locked: u64,
    pub(super) leaving: u64,
    pub(super) finished: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Window {
    /// Each run by its first offset, with its end.
    runs: BTreeMap<Offset, (Offset, State)>,
    /// The ready runs, by level.
    ready: BTreeSet<(u8, Offset)>,
    leaving: BTreeSet<Offset>,
    timed: BTreeSet<(Instant, Offset)>,
    sums: Sums,
}

impl State {
    pub(super) const UNTOUCHED: Self = Self::of(Phase::Ready);
    pub(super) const FINISHED: Self = Self::of(Phase::Finished);

    const fn of(phase: Phase) -> Self {
        Self {
            phase,
            deliveries: 0,
            is_revived: false,
            level: 0,
        }
    }

    /// The same record in another phase.
    pub(super) const fn with(&self, phase: Phase) -> Self {
        Self {
            phase,
            deliveries: self.deliveries,
            is_revived: self.is_revived,
            level: self.level,
        }
    }

    pub(super) const fn lock(&self) -> Option<&Arc<Lock>> {
        match &self.phase {
            Phase::Locked(lock) => Some(lock),
            Phase::Ready
            | Phase::Resting(_)
            | Phase::Damaged(_)
            | Phase::Leaving(_)
            | Phase::Finished => None,
        }
    }

    pub(super) const fn letter(&self) -> Option<&Arc<Letter>> {
        match &self.phase {
            Phase::Leaving(letter) => Some(letter),
            Phase::Ready
            | Phase::Resting(_)
            | Phase::Damaged(_)
            | Phase::Locked(_)
            | Phase::Finished => None,
        }
    }

    /// Whether it waits for a member.
    pub(super) const fn is_waiting(&self) -> bool {
        matches!(
            self.phase,
            Phase::Ready | Phase::Resting(_) | Phase::Damaged(_)
        )
    }
}

pub(super) const fn length(span: &Span) -> u64 {
    span.start.distance(span.end)
}

/// The last offset of a span.
pub(super) fn last_of(span: &Span) -> Offset {
    debug_assert!(span.start < span.end, "an empty span has no last offset");
    Offset::new(span.end.get() - 1)
}

impl Window {
    pub(super) fn new(start: Offset) -> Self {
        assert!(start < Offset::MAX, "the last run is never empty");
        let mut window = Self::default();
        window.insert(start..Offset::MAX, State::UNTOUCHED);
        window
    }

    /// The first offset that is not finished.
    pub(super) fn start(&self) -> Offset {
        debug_assert!(!self.runs.is_empty(), "the last run stays");
        self.runs
            .first_key_value()
            .map_or(Offset::MAX, |(first, _)| *first)
    }

    /// No offset from this one on was touched.
    pub(super) fn frontier(&self) -> Offset {
        self.runs
            .last_key_value()
            .map_or(Offset::MAX, |(first, _)| *first)
    }

    pub(super) fn run_count(&self) -> usize {
        self.runs.len()
    }

    pub(super) const fn sums(&self) -> Sums {
        self.sums
    }

    /// Offsets below `end` that are not finished.
    pub(super) fn lag(&self, end: Offset) -> u64 {
        let end = end.max(self.frontier());
        self.start().distance(end) - self.sums.finished
    }

    /// Ready offsets below `end`.
    pub(super) fn ready_below(&self, end: Offset) -> u64 {
        let Sums {
            resting,
            damaged,
            locked,
            leaving,
            ..
        } = self.sums;
        // The last stable offset may be below records that were touched under another isolation level.
        let above = self
            .runs_in(end..self.frontier())
            .filter(|(_, state)| state.phase == Phase::Ready);
        self.lag(end)
            - resting
            - damaged
            - locked
            - leaving
            - above.map(|(span, _)| length(&span)).sum::<u64>()
    }

    /// Ready offsets of one level below `end`. It may stop counting at `enough`.
    pub(super) fn ready_of(&self, level: u8, end: Offset, enough: u64) -> u64 {
        let mut count = 0;
        for (_, first) in self.ready.range((level, Offset::ZERO)..(level, end)) {
            let run = self.run(*first);
            debug_assert!(run.is_some(), "the index follows the runs");
            count += run.map_or(0, |(span, _)| first.distance(span.end.min(end)));
            if count >= enough {
                break;
            }
        }
        count
    }

    /// The runs within a span, cut at its ends. Offsets below the start are left out.
    pub(super) fn runs_in(&self, span: Span) -> impl Iterator<Item = (Span, &State)> {
        let first = self.runs.range(..=span.start).next_back();
        let runs = self
            .runs
            .range(first.map_or(span.start, |(first, _)| *first)..);
        runs.map(move |(first, (end, state))| {
            ((*first).max(span.start)..(*end).min(span.end), state)
        })
        .take_while(|(span, _)| span.start < span.end)
    }

    /// Copies of those runs that pass a test, for a caller that changes them.
    pub(super) fn select(&self, span: Span, wants: impl Fn(&State) -> bool) -> Vec<(Span, State)> {
        let wanted = self.runs_in(span).filter(|(_, state)| wants(state));
        wanted.map(|(span, state)| (span, state.clone())).collect()
    }

    /// The first ready offsets of one level within a span.
    pub(super) fn next_ready(&self, level: u8, within: Span) -> Option<(Span, State)> {
        let from = (level, within.start);
        let before = self.ready.range((level, Offset::ZERO)..=from).next_back();
        let firsts = before
            .into_iter()
            .chain(self.ready.range(from..(level, Offset::MAX)));
        let mut runs = firsts.filter_map(|(_, first)| Some((*first, self.runs.get(first)?)));
        let (first, (end, state)) = runs.find(|(_, (end, _))| *end > within.start)?;
        debug_assert_eq!(state.phase, Phase::Ready, "the index follows the runs");
        let span = first.max(within.start)..(*end).min(within.end);
        (span.start < span.end).then(|| (span, state.clone()))
    }

    /// The runs whose dead letters wait, oldest offset first.
    pub(super) fn leaving(&self) -> impl Iterator<Item = (Span, &State)> {
        self.leaving.iter().filter_map(|first| self.run(*first))
    }

    /// The run whose lock or pause ends first, and when.
    pub(super) fn next_due(&self) -> Option<(Instant, Span, &State)> {
        let (due, first) = self.timed.first()?;
        debug_assert!(self.runs.contains_key(first), "the index follows the runs");
        self.run(*first).map(|(span, state)| (*due, span, state))
    }

    /// Gives a span one state. The start moves up over finished offsets, and down to unfinished ones.
    pub(super) fn put(&mut self, span: Span, state: State) {
        assert!(span.end < Offset::MAX, "the last run stays untouched");
        debug_assert!(
            state.phase != Phase::Finished || state == State::FINISHED,
            "finished runs always join"
        );
        if span.start >= span.end {
            return;
        }
        let start = self.start();
        if span.start < start {
            self.insert(span.start..start, State::FINISHED);
        }
        self.split(span.start);
        self.split(span.end);
        while let Some((first, _)) = self.runs.range(span.clone()).next() {
            self.remove(*first);
        }
        let before = self.runs.range(..span.start).next_back();
        let before = before
            .filter(|(_, (_, other))| *other == state)
            .map(|(first, _)| *first);
        let first = before
            .inspect(|first| _ = self.remove(*first))
            .unwrap_or(span.start);
        let joins_next = self
            .runs
            .get(&span.end)
            .is_some_and(|(_, other)| *other == state);
        let after = joins_next.then(|| self.remove(span.end)).flatten();
        self.insert(first..after.map_or(span.end, |(end, _)| end), state);
        while let Some((
            first,
            (
                _,
                State {
                    phase: Phase::Finished,
                    ..
                },
            ),
        )) = self.runs.first_key_value()
        {
            self.remove(*first);
        }
    }

    /// Forgets all that is known of the offsets from `end` on; `true` if that was something.
    pub(super) fn cut(&mut self, end: Offset) -> bool {
        let frontier = self.frontier();
        self.put(end..frontier, State::UNTOUCHED);
        debug_assert!(self.frontier() <= end, "nothing above the cut is touched");
        end < frontier
    }

    fn run(&self, first: Offset) -> Option<(Span, &State)> {
        self.runs
            .get(&first)
            .map(|(end, state)| (first..*end, state))
    }

    fn split(&mut self, at: Offset) {
        let around = self.runs.range(..at).next_back();
        let first = around
            .filter(|(_, (end, _))| *end > at)
            .map(|(first, _)| *first);
        if let Some((first, (end, state))) =
            first.and_then(|first| Some((first, self.remove(first)?)))
        {
            debug_assert!(first < at, "both parts have offsets");
            self.insert(first..at, state.clone());
            self.insert(at..end, state);
        }
    }

    fn insert(&mut self, span: Span, state: State) {
        debug_assert!(span.start < span.end, "a run has offsets");
        let (first, count) = (span.start, length(&span));
        let (sum, due) = self.sums.place_of(&state.phase);
        sum.into_iter().for_each(|sum| *sum += count);
        self.timed.extend(due.map(|due| (due, first)));
        self.ready
            .extend((state.phase == Phase::Ready).then_some((state.level, first)));
        self.leaving.extend(state.letter().map(|_| first));
        let replaced = self.runs.insert(first, (span.end, state));
        assert!(replaced.is_none(), "a record is in one state (Q1)");
    }

    fn remove(&mut self, first: Offset) -> Option<(Offset, State)> {
        let (end, state) = self.runs.remove(&first)?;
        let (sum, due) = self.sums.place_of(&state.phase);
        sum.into_iter().for_each(|sum| *sum -= first.distance(end));
        if let Some(due) = due {
            let was_timed = self.timed.remove(&(due, first));
            debug_assert!(was_timed, "the index follows the runs");
        }
        self.ready.remove(&(state.level, first));
        self.leaving.remove(&first);
        Some((end, state))
    }
}

impl Sums {
    /// The sum that counts a phase, and the end of that phase.
    fn place_of(&mut self, phase: &Phase) -> (Option<&mut u64>, Option<Instant>) {
        match phase {
            Phase::Ready => (None, None),
            Phase::Resting(until) => (Some(&mut self.resting), Some(*until)),
            Phase::Damaged(until) => (Some(&mut self.damaged), Some(*until)),
            Phase::Locked(lock) => (Some(&mut self.locked), Some(lock.until)),
            Phase::Leaving(_) => (Some(&mut self.leaving), None),
            Phase::Finished => (Some(&mut self.finished), None),
        }
    }
}
