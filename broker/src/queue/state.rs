//! One queue: the changes of its records' states.
//!
//! Owns: verdicts, the ends of locks, back-off, the operator's changes, and the choice between a snapshot and an update.
//! Never: reads a record, or answers a command.
//! Invariants: every change that must outlive a crash passes through [`Queue::change`]; whatever finishes a record that
//! exists raises a counter (Q3).
//! Source: docs/design/queues.md#states.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use api::queue::{QueueCounters, QueueError, Requeued, Settle, Settlement, Strictness, Verdict};
use model::ids::MetaIndex;
use model::limits::queue::{CORE_RUNS_MAX, DEAD_LETTERS_MAX, RUNS_MAX, WHY_BYTES_MAX};
use model::offset::Offset;
use model::time::{Instant, Now};

use super::board::Shown;
use super::lanes::Lanes;
use super::letters::Mail;
use super::records::{self, Epoch};
use super::waiters::Waiters;
use super::window::{Letter, Lock, Phase, Reason, Span, State, Window, length};
use super::{Context, Settings};
use crate::coordinator::Record;

/// Updates between two snapshots. Each has a key of its own, which compaction keeps.
const UPDATES_MAX: u16 = 256;
/// Unconfirmed writes whose starts are remembered one by one.
const STARTS_MAX: usize = 64;
/// Changes that need no write of their own, at which they get one.
const NOTES_MAX: usize = 1_024;
/// Runs that a queue may have although its core has too many, so that others cannot stop it.
const OWN_RUNS: usize = 64;

#[derive(Debug)]
pub(super) struct Queue {
    pub(super) group: Arc<str>,
    pub(super) window: Window,
    /// The records that were never handed out, if the partition has or had priorities.
    pub(super) lanes: Option<Box<Lanes>>,
    pub(super) counters: QueueCounters,
    pub(super) settings: Settings,
    /// The image that the settings come from.
    pub(super) edition: MetaIndex,
    pub(super) waiters: Waiters,
    pub(super) mail: Mail,
    pub(super) ledger: Ledger,
    pub(super) shown: Shown,
}

/// The place of a queue in the side log.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The number of the board's next write.
    pub(super) next_write: u64,
    /// Nothing is handed out before this write, which holds the start, is durable.
    pub(super) birth: u64,
    /// The highest slot that has a value.
    pub(super) slots: u16,
    pub(super) needs_snapshot: bool,
    /// Whether a change must outlive a crash.
    pub(super) is_due: bool,
    /// Updates since the last snapshot of this leadership; `None` before the first.
    updates: Option<u16>,
    changed: Vec<Span>,
    /// The start in the newest durable write, and in each later one.
    starts: VecDeque<(u64, Offset)>,
}

impl Ledger {
    pub(super) fn is_dirty(&self) -> bool {
        self.needs_snapshot || self.is_due || self.changed.len() >= NOTES_MAX
    }

    /// Notes that a span of the window is about to change. The next write holds it, but this asks for none.
    pub(super) fn note(&mut self, window: &Window, span: &Span) {
        let start = window.start();
        // The finished offsets between a record that comes back and the old start become part of the window.
        let noted = span.start..if span.start < start {
            start.max(span.end)
        } else {
            span.end
        };
        match self.changed.last_mut() {
            _ if self.needs_snapshot => {}
            Some(last) if last.end == noted.start => last.end = noted.end,
            Some(_) | None => self.changed.push(noted),
        }
    }

    /// The start in the newest write.
    pub(super) fn written_start(&self) -> Offset {
        debug_assert!(!self.starts.is_empty(), "the durable start is kept");
        self.starts.back().map_or(Offset::ZERO, |(_, start)| *start)
    }
}

impl Queue {
    pub(super) fn new(
        cx: &Context<'_>,
        group: Arc<str>,
        (window, lanes): (Window, Option<Box<Lanes>>),
        counters: QueueCounters,
    ) -> Self {
        let mut queue = Self {
            settings: (cx.settings)(&group),
            edition: cx.edition,
            group,
            window,
            lanes,
            counters,
            waiters: Waiters::default(),
            mail: Mail::default(),
            ledger: Ledger::default(),
            shown: Shown::beginning_at(counters),
        };
        queue.ledger.starts = VecDeque::from([(0, queue.start())]);
        queue
    }

    /// Takes in all that has happened without a command: new configs, the ends of locks and pauses, and retention.
    pub(super) fn catch_up(&mut self, cx: &mut Context<'_>) {
        if self.edition != cx.edition {
            let settings = (cx.settings)(&self.group);
            if settings.dead_letters != self.settings.dead_letters {
                self.mail.forget_failures();
            }
            (self.settings, self.edition) = (settings, cx.edition);
        }
        while let Some((due, span, state)) = self.window.next_due()
            && due <= cx.now.instant
        {
            let state = state.clone();
            match state.lock() {
                Some(_) => self.release(cx, span, &state, None),
                None => self.window.put(span, state.with(Phase::Ready)),
            }
        }
        // A member may still accept what it holds, and a dead letter can do without its record.
        let deleted = self.window.start()..cx.source.visible.log_start;
        for (span, _) in self.window.select(deleted, State::is_waiting) {
            self.counters.retention_lost += length(&span);
            self.change(span, State::FINISHED);
        }
        self.catch_up_lanes(cx);
    }

    /// The ends of what may be handed out now: of the window, and of the lanes.
    pub(super) fn reaches(&self, cx: &Context<'_>) -> (Offset, Offset) {
        let is_full = self.has_too_many_runs(cx) || self.window.sums().leaving >= DEAD_LETTERS_MAX;
        let lanes_end = match is_full {
            true => Offset::ZERO,
            false => cx.source.visible.upto(self.settings.isolation),
        };
        (self.reach(cx), lanes_end)
    }

    fn reach(&self, cx: &Context<'_>) -> Offset {
        let end = cx.source.visible.upto(self.settings.isolation);
        let (start, leaving) = (self.window.start(), self.window.sums().leaving);
        let runs = self.window.run_count();
        // Millions of records can be ready below the frontier, and each can become a run or a letter.
        if leaving >= 4 * DEAD_LETTERS_MAX {
            end.min(start)
        } else if runs >= 2 * RUNS_MAX
            || runs > OWN_RUNS && cx.core.runs >= 2 * CORE_RUNS_MAX as u64
        {
            let oldest = start.checked_add(self.settings.locks_max.into());
            end.min(self.window.frontier()).min(oldest.unwrap_or(end))
        } else if self.has_too_many_runs(cx) || leaving >= DEAD_LETTERS_MAX {
            end.min(self.window.frontier())
        } else {
            end
        }
    }

    pub(super) fn has_too_many_runs(&self, cx: &Context<'_>) -> bool {
        let runs = self.window.run_count();
        runs >= RUNS_MAX || runs > OWN_RUNS && cx.core.runs >= CORE_RUNS_MAX as u64
    }

    /// Locks that may still be given.
    pub(super) fn room(&self) -> u64 {
        u64::from(self.settings.locks_max).saturating_sub(self.window.sums().locked)
    }

    /// Changes a state, and notes that for the next write.
    pub(super) fn change(&mut self, span: Span, state: State) {
        debug_assert!(state.lock().is_none(), "a lock is never written");
        self.ledger.note(&self.window, &span);
        self.ledger.is_due = true;
        self.window.put(span, state);
    }

    /// Applies the verdicts of a member. Returns the indexes of the ranges that it does not hold.
    pub(super) fn settle(
        &mut self,
        cx: &mut Context<'_>,
        settle: &Settle,
    ) -> Result<Vec<u32>, QueueError> {
        if !self.settings.may_renew
            && settle
                .ranges
                .iter()
                .any(|one| one.verdict == Verdict::Renew)
        {
            let what = format!(
                "group {} may not renew locks; fix: set its share.renew.acknowledge.enable to true",
                self.group
            );
            return Err(QueueError::Invalid(what));
        }
        let unheld: Vec<_> = settle
            .ranges
            .iter()
            .map(|one| self.first_unheld(&settle.member, one))
            .collect();
        if let (Strictness::AllOrNothing, Some(offset)) =
            (settle.strictness, unheld.iter().flatten().next())
        {
            return Err(QueueError::NotHeld(*offset));
        }
        for (one, _) in settle
            .ranges
            .iter()
            .zip(&unheld)
            .filter(|(_, unheld)| unheld.is_none())
        {
            for (span, state) in self.window.select(one.first..one.last.next(), |_| true) {
                self.apply(cx, span, &state, &one.verdict);
            }
        }
        Ok((0..)
            .zip(unheld)
            .filter_map(|(index, unheld)| unheld.map(|_| index))
            .collect())
    }

    /// Releases the records whose locks pass a test.
    pub(super) fn release_all(&mut self, cx: &mut Context<'_>, is_over: impl Fn(&Lock) -> bool) {
        let all = self.window.start()..self.window.frontier();
        for (span, state) in self
            .window
            .select(all, |state| state.lock().is_some_and(|lock| is_over(lock)))
        {
            self.release(cx, span, &state, None);
        }
    }

    /// Takes records out of the queue, by way of the dead-letter topic if it takes them.
    pub(super) fn give_up(
        &mut self,
        now: Now,
        (span, state): (Span, &State),
        reason: Reason,
        why: Option<&Arc<str>>,
    ) {
        debug_assert_eq!(
            state.lock().is_none(),
            reason == Reason::Expired,
            "a held record does not expire"
        );
        *match reason {
            Reason::Rejected => &mut self.counters.rejected,
            Reason::Attempts => &mut self.counters.exhausted,
            Reason::Expired => &mut self.counters.expired,
        } += length(&span);
        let letters = self.settings.dead_letters.as_ref();
        if !letters.is_some_and(|letters| reason != Reason::Expired || letters.takes_expired) {
            return self.change(span, State::FINISHED);
        }
        // The records in hand may exceed the bound a hundred times. Their texts may not.
        let has_room = self.window.sums().leaving < 4 * DEAD_LETTERS_MAX;
        let letter = Letter {
            reason,
            // A record that was put back may die again while the clock shows the same time.
            at_ms: now.wall.as_millis() ^ (self.ledger.next_write << 44).cast_signed(),
            write: self.ledger.next_write,
            why: why.filter(|_| has_room).map(shortened),
            client: state
                .lock()
                .filter(|_| has_room)
                .map(|lock| shortened(&lock.client)),
        };
        self.change(span, state.with(Phase::Leaving(Arc::new(letter))));
    }

    /// Begins anew at an offset. All locks are void.
    pub(super) fn restart_at(&mut self, cx: &mut Context<'_>, start: Offset) {
        let lanes = self.lanes.take();
        self.counters.skipped += lanes.map_or(0, |mut lanes| lanes.count_below(cx, start));
        let passed = self.window.runs_in(self.window.start()..start);
        let passed = passed.filter(|(_, state)| state.phase != Phase::Finished);
        self.counters.skipped += passed.map(|(span, _)| length(&span)).sum::<u64>();
        // A dead letter is never dropped, wherever the queue goes on.
        let letters: Vec<_> = self
            .window
            .leaving()
            .map(|(span, state)| (span, state.clone()))
            .collect();
        self.window = Window::new(start);
        for (span, state) in letters {
            self.counters.skipped -= length(&(span.start.min(start)..span.end.min(start)));
            self.window.put(span, state);
        }
        self.ledger.needs_snapshot = true;
        self.ledger.birth = self.ledger.next_write;
        debug_assert_eq!(
            self.window.sums().locked,
            0,
            "no lock outlives the old window"
        );
    }

    /// Makes a record available again.
    pub(super) fn requeue(&mut self, cx: &Context<'_>, offset: Offset) -> Requeued {
        let level = cx.chart.level_of(offset);
        if !cx.source.keeps(offset) {
            return Requeued::Gone;
        }
        let span = offset..offset.next();
        // A tool may see a dead letter before the queue hears that it is durable.
        let is_out = |state: &State| state.phase == Phase::Finished || state.letter().is_some();
        if !self
            .window
            .runs_in(span.clone())
            .all(|(_, state)| is_out(state))
            || self
                .lanes
                .as_ref()
                .is_some_and(|lanes| lanes.holds(offset, level))
        {
            return Requeued::Unfinished;
        }
        self.counters.requeued += 1;
        self.change(
            span,
            State {
                is_revived: true,
                level: level.unwrap_or(0),
                ..State::UNTOUCHED
            },
        );
        debug_assert!(
            self.window.start() <= offset,
            "the window holds the record again"
        );
        Requeued::PutBack
    }

    /// Accepts the records of a span that wait for a member, and returns their number.
    pub(super) fn finish(&mut self, span: Span) -> u64 {
        let before = self.counters.accepted;
        self.counters.accepted += self.finish_in_lanes(&span);
        for (span, _) in self.window.select(span, State::is_waiting) {
            self.counters.accepted += length(&span);
            self.change(span, State::FINISHED);
        }
        self.counters.accepted - before
    }

    /// The record that makes the present state durable.
    pub(super) fn take_record(&mut self, now: Now, epoch: Epoch, committed: u64) -> Record {
        let (start, window, ledger) = (self.start(), &self.window, &mut self.ledger);
        debug_assert!(ledger.is_dirty(), "only a change is written");
        ledger.is_due = false;
        self.lanes
            .iter_mut()
            .for_each(|lanes| lanes.written = lanes.sorted);
        let changed = joined(std::mem::take(&mut ledger.changed));
        let update: Vec<_> = changed
            .into_iter()
            .flat_map(|span| window.runs_in(span))
            .collect();
        let is_snapshot =
            std::mem::take(&mut ledger.needs_snapshot) || window.run_count() <= update.len() + 4;
        let slot = ledger
            .updates
            .filter(|count| *count < UPDATES_MAX && !is_snapshot)
            .map_or(0, |count| count + 1);
        let runs = match slot {
            0 => window.runs_in(window.start()..window.frontier()).collect(),
            _ => update,
        };
        (ledger.updates, ledger.slots) = (Some(slot), ledger.slots.max(slot));
        while ledger
            .starts
            .get(1)
            .is_some_and(|(write, _)| *write <= committed)
        {
            ledger.starts.pop_front();
        }
        // A refused write is repeated under a higher number. Of many such, the lowest start is enough.
        if ledger.starts.len() > STARTS_MAX
            && let Some(((_, newer), (_, older))) =
                ledger.starts.pop_back().zip(ledger.starts.back_mut())
        {
            *older = newer.min(*older);
        }
        ledger.starts.push_back((ledger.next_write, start));
        Record {
            key: records::key(&self.group, slot),
            value: Some(records::value(
                now,
                (epoch, window.start()),
                &self.counters,
                (&runs, self.lanes.as_deref()),
            )),
        }
    }

    /// The lowest offset that the queue may hand out, now or after a crash.
    pub(super) fn needed(&self, committed: u64) -> Offset {
        let starts = &self.ledger.starts;
        debug_assert!(
            starts.iter().is_sorted_by_key(|(write, _)| *write),
            "writes are in order"
        );
        let durable = starts.iter().rposition(|(write, _)| *write <= committed);
        let possible = starts.iter().skip(durable.unwrap_or(0));
        possible
            .map(|(_, start)| *start)
            .fold(self.start(), Offset::min)
    }

    fn first_unheld(&self, member: &str, one: &Settlement) -> Option<Offset> {
        debug_assert!(one.first <= one.last, "the ranges were checked");
        if one.first < self.window.start() || one.first >= self.window.frontier() {
            return Some(one.first);
        }
        let is_held = |state: &State| {
            state.lock().is_some_and(|lock| *lock.member == *member)
                && one.deliveries.is_none_or(|count| count == state.deliveries)
        };
        let mut runs = self
            .window
            .runs_in(one.first..one.last.min(self.window.frontier()).next());
        runs.find(|(_, state)| !is_held(state))
            .map(|(span, _)| span.start)
    }

    fn apply(&mut self, cx: &mut Context<'_>, span: Span, state: &State, verdict: &Verdict) {
        let Some(lock) = state.lock() else {
            model::invariant!("only a held record is settled (Q1)");
        };
        match verdict {
            // Gaps are never handed out, so a client that names one is done with a record.
            Verdict::Accept | Verdict::Gap => {
                self.counters.accepted += length(&span);
                self.change(span, State::FINISHED);
            }
            Verdict::Release { after_ms } => self.release(cx, span, state, *after_ms),
            Verdict::Reject { why } => {
                self.give_up(cx.now, (span, state), Reason::Rejected, why.as_ref())
            }
            Verdict::Unsent => {
                let mut before = state.with(Phase::Ready);
                before.deliveries -= 1;
                self.change(span, before);
            }
            Verdict::Renew => {
                let until = after_ms(cx.now, lock.ms.into());
                let lock = Arc::new(Lock {
                    until,
                    ..Lock::clone(lock)
                });
                self.window.put(span, state.with(Phase::Locked(lock)));
            }
        }
    }

    fn release(&mut self, cx: &mut Context<'_>, span: Span, state: &State, pause_ms: Option<u32>) {
        debug_assert!(state.lock().is_some(), "only a held record is released");
        if state.deliveries >= self.settings.deliveries_max {
            return self.give_up(cx.now, (span, state), Reason::Attempts, None);
        }
        self.counters.released += length(&span);
        let phase = match pause_ms.map_or_else(|| self.backoff_ms(cx, state.deliveries), u64::from)
        {
            0 => Phase::Ready,
            ms => Phase::Resting(after_ms(cx.now, ms)),
        };
        self.change(span, state.with(phase));
    }

    /// The pause doubles with each delivery. It is up to a fifth longer, or shorter where it would pass the maximum, so that
    /// records that fail together do not come back together.
    fn backoff_ms(&self, cx: &mut Context<'_>, deliveries: u16) -> u64 {
        debug_assert!(deliveries > 0, "a pause follows a delivery");
        let most = u64::from(self.settings.backoff_ms_max);
        let pause = (u64::from(self.settings.backoff_ms) << (deliveries - 1).min(31)).min(most);
        match cx.prng.below(pause / 5 + 1) {
            spread if pause + spread <= most => pause + spread,
            spread => pause - spread,
        }
    }
}

pub(super) fn after_ms(now: Now, ms: u64) -> Instant {
    now.instant.after(Duration::from_millis(ms))
}

fn shortened(text: &Arc<str>) -> Arc<str> {
    match text.get(..text.floor_char_boundary(WHY_BYTES_MAX)) {
        Some(head) if head.len() < text.len() => head.into(),
        Some(_) | None => Arc::clone(text),
    }
}

/// The same offsets as rising spans that do not touch.
pub(super) fn joined(mut spans: Vec<Span>) -> Vec<Span> {
    spans.sort_unstable_by_key(|span| span.start);
    spans.dedup_by(|next, last| {
        let touches = next.start <= last.end;
        last.end = if touches {
            last.end.max(next.end)
        } else {
            last.end
        };
        touches
    });
    debug_assert!(
        spans.is_sorted_by(|a, b| a.end < b.start),
        "no offset is written twice"
    );
    spans
}
