//! The queues of one partition.
//!
//! Owns: which queue is served when, the writes to the side log, the answers that wait for them, metrics and alarms.
//! Never: appends; the shard does, and reports back.
//! Invariants: memory changes first, and the side log follows in the same order; an answer waits for the write that holds its
//! change (Q2); after a refused write the next one holds a snapshot of each of its queues.
//! Source: docs/design/queues.md#durability, ADR-0051.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;

use api::queue::{QueueCounters, QueueError};
use api::{Origin, QueueReply};
use bytes::Bytes;
use model::limits::priority::EDITIONS_MAX;
use model::meter::table::ShardMeters;
use model::offset::Offset;
use model::priority::Scheme;
use model::time::{Instant, Now};

use super::records::{self, Replay};
use super::source::Later;
use super::state::{Queue, after_ms};
use super::{Context, Core, Needs, Output};
use crate::coordinator::Record;

/// Queues that one call serves; the others follow with the next.
const SERVED_MAX: usize = 256;
/// The pause after a refused write, ms.
const REWRITE_MS: u64 = 250;
/// How long an answer waits for its write, ms: half of a client's usual timeout.
const ANSWER_MS: u64 = 15_000;
/// How old the metrics of a queue without workers may be, ms.
const RECOUNT_MS: u64 = 1_000;
/// The least time between two alarms of one queue, ms.
const ALARM_MS: u64 = 60_000;

/// The queues of one partition.
#[derive(Debug, Default)]
pub struct Board {
    pub(super) queues: BTreeMap<Arc<str>, Queue>,
    /// Queues that the next calls of `serve` look at.
    touched: BTreeSet<Arc<str>>,
    /// The next turn begins behind this name, so that busy queues cannot starve those that sort later.
    served_last: Arc<str>,
    /// Queues that wait for records, a read or a write.
    watching: BTreeSet<Arc<str>>,
    /// Queues with changes that no write holds.
    dirty: BTreeSet<Arc<str>>,
    timers: BTreeSet<(Instant, Arc<str>)>,
    /// The tombstones of deleted queues, which no write holds yet.
    graves: Vec<Vec<Record>>,
    /// Whether the editions of levels and rules have a change that no write holds.
    has_new_editions: bool,
    /// Answers in the order of their writes.
    pub(super) answers: VecDeque<Answer>,
    /// The number of the last write that was taken.
    written: u64,
    /// The number of the last write that is durable.
    pub(super) committed: u64,
    /// No write is tried before this, unless an answer waits.
    rewrite_at: Option<Instant>,
    /// The log start and the high watermark that all queues have seen.
    seen: (Offset, Offset),
    recount_at: Option<Instant>,
}

/// The changes of one round.
#[derive(Debug)]
pub struct Write {
    /// Its number; later writes have higher ones.
    pub number: u64,
    /// Records in order. Those of one element must be in one batch.
    pub records: Vec<Vec<Record>>,
    groups: BTreeSet<Arc<str>>,
    graves: usize,
    has_editions: bool,
}

#[derive(Debug)]
pub(super) struct Answer {
    write: u64,
    until: Instant,
    origin: Origin,
    reply: QueueReply,
}

/// What the board and the metrics know of one queue.
#[derive(Debug, Default)]
pub(super) struct Shown {
    gauges: [u64; 7],
    counters: QueueCounters,
    due: Option<Instant>,
    quiet_until: Option<Instant>,
}

impl Board {
    /// The queues of a side log. All locks are void.
    #[must_use]
    pub fn open(cx: &mut Context<'_>, replay: Replay) -> Self {
        let mut board = Self {
            has_new_editions: cx.chart.open(replay.editions, cx.source.visible.log_end),
            ..Self::default()
        };
        for (group, (stored, slots)) in replay.groups {
            let Some(mut stored) = stored else { continue };
            let is_cut = stored.window.cut(cx.source.end_of(stored.epoch))
                | stored
                    .lanes
                    .as_mut()
                    .is_some_and(|lanes| lanes.cut(cx.source.end_of(stored.epoch)));
            debug_assert_eq!(
                stored.window.sums().locked,
                0,
                "no lock outlives a leadership"
            );
            let mut queue = Queue::new(
                cx,
                Arc::clone(&group),
                (stored.window, stored.lanes),
                stored.counters,
            );
            (queue.ledger.slots, queue.ledger.needs_snapshot) = (slots, is_cut);
            board.touched.insert(Arc::clone(&group));
            board.queues.insert(group, queue);
        }
        board
    }

    /// Makes the topic's levels and rules hold for all later records; `true` if they are new.
    pub fn adopt(&mut self, cx: &mut Context<'_>, scheme: Scheme) -> bool {
        let was_postponed = cx.chart.postponed.take().is_some();
        if cx.chart.is_current(&scheme) {
            return false;
        }
        // Until the first queue comes, no record has had a level.
        let from = match self.queues.is_empty() && !cx.chart.is_used() {
            true => Offset::ZERO,
            false => cx.source.visible.log_end,
        };
        debug_assert!(
            self.queues
                .values()
                .all(|queue| queue.window.frontier() <= from),
            "no queue has touched a later record"
        );
        let needed = self.needs().unfinished.unwrap_or(Offset::MAX);
        let is_adopted = cx.chart.adopt(scheme, from, needed);
        self.has_new_editions |= is_adopted;
        if is_adopted || !was_postponed {
            self.touched.extend(self.queues.keys().cloned());
        }
        true
    }

    /// Whether a queue waits for anything. The others need not hear of new metadata.
    #[must_use]
    pub fn is_watching(&self) -> bool {
        !self.watching.is_empty()
    }

    /// Notes that the log, the side log or the metadata may have changed.
    pub fn stir(&mut self) {
        self.touched.extend(self.watching.iter().cloned());
    }

    /// Does a bounded part of the work that no command asks for: timers, waiters and dead letters.
    pub fn serve(&mut self, cx: &mut Context<'_>) {
        let now = cx.now.instant;
        let seen = (
            cx.source.visible.log_start,
            cx.source.visible.high_watermark,
        );
        if let Some(scheme) = cx.chart.postponed.clone() {
            self.adopt(cx, scheme);
        }
        if self.seen != seen && !self.queues.is_empty() {
            self.recount_at.get_or_insert(after_ms(cx.now, RECOUNT_MS));
        }
        if self.recount_at.take_if(|at| *at <= now).is_some() {
            self.seen = seen;
            let starts = self.queues.values().map(Queue::start);
            cx.chart.forget_below(starts.min().unwrap_or(Offset::MAX));
            self.touched.extend(self.queues.keys().cloned());
        }
        let due = self.timers.iter().take_while(|(at, _)| *at <= now);
        self.touched.extend(due.map(|(_, group)| Arc::clone(group)));
        let behind = self
            .touched
            .range::<str, _>((Excluded(&*self.served_last), Unbounded));
        let before = self
            .touched
            .range::<str, _>((Unbounded, Included(&*self.served_last)));
        let turn: Vec<_> = behind.chain(before).take(SERVED_MAX).cloned().collect();
        for group in turn {
            self.touched.remove(&group);
            self.served_last = Arc::clone(&group);
            self.serve_queue(cx, group);
        }
        while let Some(late) = self.answers.pop_front_if(|answer| answer.until <= now) {
            late.fail(cx.core, "the replicas did not store it in time");
        }
    }

    /// When [`Self::serve`] has work again; in the past if it has now.
    #[must_use]
    pub fn due(&self) -> Option<Instant> {
        let left_over = (!self.touched.is_empty()).then_some(Instant::ZERO);
        let timer = self.timers.first().map(|(at, _)| *at);
        let answer = self.answers.front().map(|answer| answer.until);
        [left_over, timer, answer, self.rewrite_at, self.recount_at]
            .into_iter()
            .flatten()
            .min()
    }

    /// Takes all changes. The shard reports the outcome with [`Self::handle_written`] or [`Self::handle_refused`].
    pub fn take_write(&mut self, cx: &Context<'_>) -> Option<Write> {
        self.rewrite_at.take_if(|at| *at <= cx.now.instant);
        // A queue whose turn has not come yet counts on this write too.
        let is_changed = |group: &&Arc<str>| {
            self.queues
                .get(*group)
                .is_some_and(|queue| queue.ledger.is_dirty())
        };
        self.dirty
            .extend(self.touched.iter().filter(is_changed).cloned());
        let is_awaited = self
            .answers
            .back()
            .is_some_and(|answer| answer.write > self.written);
        if !self.is_dirty() || self.rewrite_at.is_some() && !is_awaited {
            return None;
        }
        self.written += 1;
        let (groups, mut records) = (
            std::mem::take(&mut self.dirty),
            std::mem::take(&mut self.graves),
        );
        let (graves, epoch) = (records.len(), cx.source.epoch());
        // They come before the queues that have counted by them, and behind those that are gone.
        let has_editions = std::mem::take(&mut self.has_new_editions);
        records.extend(has_editions.then(|| {
            vec![Record {
                key: Bytes::from_static(records::EDITIONS_KEY),
                value: Some(records::editions(&cx.chart.editions)),
            }]
        }));
        for group in &groups {
            let Some(queue) = self.queues.get_mut(group) else {
                model::invariant!("a deleted queue has no changes");
            };
            queue.ledger.next_write = self.written;
            records.push(vec![queue.take_record(cx.now, epoch, self.committed)]);
        }
        Some(Write {
            number: self.written,
            records,
            groups,
            graves,
            has_editions,
        })
    }

    /// A write is durable, and so are all before it.
    pub fn handle_written(&mut self, core: &mut Core, number: u64) {
        assert!(
            number <= self.written,
            "only a write that was taken is reported"
        );
        debug_assert!(number > self.committed, "writes become durable in order");
        self.committed = number;
        while let Some(answer) = self.answers.pop_front_if(|answer| answer.write <= number) {
            core.reply(answer.origin, answer.reply);
        }
    }

    /// A write is not in the log, or only a part of it. Its changes stay in memory and are written again.
    pub fn handle_refused(&mut self, (now, core): (Now, &mut Core), mut write: Write, why: &str) {
        assert_eq!(write.number, self.written, "a refusal is reported at once");
        debug_assert!(!self.is_dirty(), "nothing has changed since");
        write.records.truncate(write.graves);
        (self.graves, self.has_new_editions) = (write.records, write.has_editions);
        for group in &write.groups {
            if let Some(queue) = self.queues.get_mut(group) {
                queue.ledger.needs_snapshot = true;
            }
        }
        self.dirty = write.groups;
        self.rewrite_at = Some(after_ms(now, REWRITE_MS));
        while let Some(answer) = self
            .answers
            .pop_back_if(|answer| answer.write == write.number)
        {
            answer.fail(core, why);
        }
    }

    /// Takes the outcome of an [`Output::Mail`]; an error says why, and the fix.
    pub fn handle_mailed(
        &mut self,
        cx: &mut Context<'_>,
        (group, errand): (&str, u64),
        outcome: Result<(), String>,
    ) {
        if let Some(queue) = self.touch(cx, group) {
            queue.handle_mailed(cx, errand, outcome);
        }
    }

    /// What retention should keep.
    #[must_use]
    pub fn needs(&self) -> Needs {
        let letters = self
            .queues
            .values()
            .filter_map(|queue| queue.window.leaving().next());
        Needs {
            unfinished: self
                .queues
                .values()
                .map(|queue| queue.needed(self.committed))
                .min(),
            unfinished_in_memory: self.queues.values().map(Queue::start).min(),
            dead_letter: letters.map(|(span, _)| span.start).min(),
        }
    }

    /// Answers the commands that wait for anything but a write.
    pub fn refuse_waiters(&mut self, core: &mut Core, error: &QueueError) {
        for queue in self.queues.values_mut() {
            queue.waiters.refuse_all(core, error);
        }
    }

    /// Answers every command, because the leadership has ended.
    pub fn close(mut self, core: &mut Core, meters: &ShardMeters, error: &QueueError) {
        self.refuse_waiters(core, error);
        for queue in self.queues.values_mut() {
            queue.shown.update(core, meters, ([0; 7], queue.counters));
        }
        for answer in self.answers {
            answer.fail(core, "the leader has changed");
        }
    }

    /// Brings a queue up to date for a change, and has it served afterwards.
    pub(super) fn touch(&mut self, cx: &mut Context<'_>, group: &str) -> Option<&mut Queue> {
        let queue = self.queues.get_mut(group)?;
        queue.ledger.next_write = self.written + 1;
        queue.catch_up(cx);
        self.touched.insert(Arc::clone(&queue.group));
        Some(queue)
    }

    /// Answers when the present state of a group's queue, or its absence, is durable.
    pub(super) fn answer_when_durable(
        &mut self,
        cx: &mut Context<'_>,
        group: &str,
        (origin, reply): (Origin, QueueReply),
    ) {
        if let Some(queue) = self
            .queues
            .get(group)
            .filter(|queue| queue.ledger.is_dirty())
        {
            self.dirty.insert(Arc::clone(&queue.group));
        }
        let write = self.written + u64::from(self.is_dirty());
        if write <= self.committed {
            return cx.core.reply(origin, reply);
        }
        debug_assert!(
            self.answers.back().is_none_or(|last| last.write <= write),
            "answers are in order"
        );
        self.answers.push_back(Answer {
            write,
            until: after_ms(cx.now, ANSWER_MS),
            origin,
            reply,
        });
    }

    /// Forgets a queue; `false` if there is none. Its waiting members come again, and create it anew.
    pub(super) fn remove(&mut self, cx: &mut Context<'_>, group: &str) -> bool {
        let Some(mut queue) = self.queues.remove(group) else {
            return false;
        };
        let dropped = queue.window.sums().leaving;
        if dropped > 0 {
            let (topic, partition) = (cx.source.name, cx.source.tp.partition);
            cx.core.outputs.push(Output::Alarm(format!(
                "queue {group} of {topic}/{partition} was deleted with {dropped} dead letters that were never written"
            )));
        }
        queue.waiters.dismiss_idle(cx.core, |_, _| true);
        queue.waiters.dismiss_takers(cx.core, |_, _| true);
        debug_assert_eq!(queue.waiters.count(), 0, "every waiter was answered");
        queue
            .shown
            .update(cx.core, cx.meters, ([0; 7], queue.counters));
        if let Some(due) = queue.shown.due {
            self.timers.remove(&(due, Arc::clone(&queue.group)));
        }
        self.watching.remove(group);
        self.dirty.remove(group);
        let tombstone = |slot| Record {
            key: records::key(group, slot),
            value: None,
        };
        self.graves
            .push((0..=queue.ledger.slots).map(tombstone).collect());
        true
    }

    fn is_dirty(&self) -> bool {
        !self.dirty.is_empty() || !self.graves.is_empty() || self.has_new_editions
    }

    fn serve_queue(&mut self, cx: &mut Context<'_>, group: Arc<str>) {
        let Some(queue) = self.queues.get_mut(&group) else {
            return;
        };
        queue.ledger.next_write = self.written + 1;
        queue.catch_up(cx);
        let taking = queue.serve_takers(cx, self.committed);
        let sorting = queue.sort_and_count(cx);
        queue.send_letters(cx, self.committed);
        queue.wake(cx);
        queue.show(cx);
        let due = [queue.next_due(), queue.waiters.due(), queue.mail.retry_at]
            .into_iter()
            .flatten()
            .min();
        if due != queue.shown.due {
            if let Some(old) = std::mem::replace(&mut queue.shown.due, due) {
                let was_set = self.timers.remove(&(old, Arc::clone(&group)));
                debug_assert!(was_set, "a queue knows its timer");
            }
            self.timers.extend(due.map(|due| (due, Arc::clone(&group))));
        }
        self.dirty
            .extend(queue.ledger.is_dirty().then(|| Arc::clone(&group)));
        self.touched
            .extend((taking.max(sorting) == Some(Later::Turn)).then(|| Arc::clone(&group)));
        match queue.waiters.count() > 0 || queue.window.sums().leaving > 0 || sorting.is_some() {
            true => self.watching.insert(group),
            false => self.watching.remove(&group),
        };
    }
}

impl Queue {
    /// Why the queue is held up, and the fix.
    pub(super) fn hindrance(&self, cx: &Context<'_>) -> Option<String> {
        let (group, damaged) = (&self.group, self.damaged());
        let place = || format!("{}/{}", cx.source.name, cx.source.tp.partition);
        if let Some(trouble) = &self.mail.trouble {
            Some(format!(
                "dead letters of {group} from {} wait: {trouble}",
                place()
            ))
        } else if self.has_too_many_runs(cx) {
            Some(format!(
                "queue {group} takes no new records of {}: too many scattered records are unfinished, the oldest at offset {}; fix: settle them, or shorten the back-off",
                place(),
                self.window.start()
            ))
        } else if cx.chart.postponed.is_some() && self.start() < cx.chart.editions.get(1)?.0 {
            Some(format!(
                "the new priorities of {} do not hold yet: queue {group} has unfinished records from {EDITIONS_MAX} changes ago, at offset {}; fix: let its workers finish them, or move its start",
                place(),
                self.start()
            ))
        } else {
            (damaged > 0).then(|| {
                format!("queue {group} cannot read {} records of {}, and tries again later; fix: `rapidmq check` names the damage", damaged, place())
            })
        }
    }

    fn show(&mut self, cx: &mut Context<'_>) {
        let (sums, hindrance) = (self.window.sums(), self.hindrance(cx));
        let end = cx.source.visible.upto(self.settings.isolation);
        let (ready, runs) = (self.ready_below((end, end)), self.run_count() as u64);
        let gauges = [
            runs,
            1,
            ready,
            sums.locked,
            sums.resting,
            sums.leaving,
            hindrance.is_some().into(),
        ];
        let lost = self.counters.retention_lost - self.shown.counters.retention_lost;
        self.shown
            .update(cx.core, cx.meters, (gauges, self.counters));
        let loss = (lost > 0).then(|| {
            let (group, topic, partition) = (&self.group, cx.source.name, cx.source.tp.partition);
            format!("{lost} records of {topic}/{partition} were deleted before queue {group} had finished them; fix: add workers, or rapidmq topic alter {topic} --set rapidmq.queue.retention=hold")
        });
        if let Some(text) = hindrance.or(loss).filter(|_| {
            self.shown
                .quiet_until
                .is_none_or(|until| until <= cx.now.instant)
        }) {
            self.shown.quiet_until = Some(after_ms(cx.now, ALARM_MS));
            cx.core.outputs.push(Output::Alarm(text));
        }
    }
}

impl Shown {
    /// The metrics count what happens from now on.
    pub(super) fn beginning_at(counters: QueueCounters) -> Self {
        Self {
            counters,
            ..Self::default()
        }
    }

    fn update(
        &mut self,
        core: &mut Core,
        meters: &ShardMeters,
        (gauges, counters): ([u64; 7], QueueCounters),
    ) {
        let ([runs_before, before @ ..], [runs, values @ ..]) =
            (std::mem::replace(&mut self.gauges, gauges), gauges);
        debug_assert!(
            core.runs >= runs_before,
            "the core counts this queue's runs"
        );
        core.runs = core.runs + runs - runs_before;
        core.queues = core.queues + values[0] - before[0];
        let cells = [
            &meters.queues,
            &meters.queue_ready,
            &meters.queue_locked,
            &meters.queue_delayed,
            &meters.dead_letters_waiting,
            &meters.queues_held_up,
        ];
        for (cell, (value, before)) in cells.into_iter().zip(values.into_iter().zip(before)) {
            cell.set(cell.get().wrapping_add(value).wrapping_sub(before));
        }
        let (new, old) = (counters, std::mem::replace(&mut self.counters, counters));
        meters.queue_accepted.add(new.accepted - old.accepted);
        meters.queue_released.add(new.released - old.released);
        meters.queue_rejected.add(new.rejected - old.rejected);
        meters.queue_exhausted.add(new.exhausted - old.exhausted);
        meters.queue_expired.add(new.expired - old.expired);
        meters
            .queue_retention_lost
            .add(new.retention_lost - old.retention_lost);
        meters
            .dead_letters_written
            .add(new.dead_lettered - old.dead_lettered);
    }
}

impl Answer {
    fn fail(self, core: &mut Core, why: &str) {
        debug_assert!(self.reply.error().is_none(), "a refusal waits for no write");
        core.reply(
            self.origin,
            self.reply.failed(QueueError::Unconfirmed(why.to_owned())),
        );
    }
}
