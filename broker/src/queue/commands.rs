//! From a queue command to its answer.
//!
//! Owns: the checks of a command, the creation of a queue, and its description.
//! Never: changes anything for a command that it refuses.
//! Invariants: a change is answered when it is durable; a command that is given back has had no effect.
//! Source: docs/design/queues.md#commands.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::error::PartitionError;
use api::queue::{QueueCounters, QueueError, QueueView, Requeued, Settle, Strictness, Verdict};
use api::{Origin, QueueCommand, QueueReply};
use model::limits::priority::LEVELS_MAX;
use model::limits::queue::{
    LOCK_MS_MAX, NAME_BYTES_MAX, QUEUES_MAX, RANGES_MAX, RUNS_MAX, WAITERS_MAX,
};
use model::offset::Offset;

use super::source::Later;
use super::state::{Queue, joined};
use super::window::{Phase, Window, last_of};
use super::{Board, Context};

/// Queues of one core at which a new one is refused: a few hundred MiB.
const CORE_QUEUES_MAX: u64 = 200_000;

/// Why a command is not carried out now.
enum Stop {
    Refused(QueueError),
    Later(Later),
}

impl Board {
    /// Whether a command creates its queue.
    #[must_use]
    pub const fn is_created_by(command: &QueueCommand) -> bool {
        matches!(
            command,
            QueueCommand::Acquire(_)
                | QueueCommand::AwaitWork { .. }
                | QueueCommand::SetStart { .. }
                | QueueCommand::Finish { .. }
        )
    }

    /// Checks what can be checked without any state.
    ///
    /// # Errors
    /// The command is malformed.
    pub fn check(command: &QueueCommand) -> Result<(), QueueError> {
        let require = |holds: bool, rule: &str| {
            holds
                .then_some(())
                .ok_or_else(|| QueueError::Invalid(rule.to_owned()))
        };
        let is_name = |name: &str| (1..=NAME_BYTES_MAX).contains(&name.len());
        let too_many = "a command names at most 100,000 ranges; fix: send several";
        require(
            command.queue().is_none_or(|queue| is_name(&queue.group)),
            "a group id has 1 to 1,024 bytes",
        )?;
        match command {
            QueueCommand::Acquire(acquire) => {
                require(is_name(&acquire.member), "a member id has 1 to 1,024 bytes")?;
                require(
                    acquire.records_max > 0,
                    "a worker asks for at least one record",
                )?;
                require(
                    acquire
                        .lock_ms
                        .is_none_or(|ms| (1..=LOCK_MS_MAX).contains(&ms)),
                    "a lock lasts from 1 ms to 12 hours",
                )
            }
            QueueCommand::Settle(Settle { ranges, .. }) => {
                require(ranges.len() <= RANGES_MAX, too_many)?;
                let is_ordered = ranges.iter().all(|one| one.first <= one.last)
                    && ranges.is_sorted_by(|a, b| a.last < b.first);
                require(is_ordered, "the ranges must rise and may not overlap")
            }
            QueueCommand::Requeue { offsets, .. } => require(offsets.len() <= RANGES_MAX, too_many),
            QueueCommand::Finish { ranges, .. } => {
                require(ranges.len() <= RANGES_MAX, too_many)?;
                require(
                    ranges.iter().all(|(first, last)| first <= last),
                    "a range may not end before it begins",
                )
            }
            QueueCommand::AwaitWork { .. }
            | QueueCommand::CancelWait { .. }
            | QueueCommand::Leave { .. }
            | QueueCommand::Disconnect(_)
            | QueueCommand::Describe(_)
            | QueueCommand::List { .. }
            | QueueCommand::Topics
            | QueueCommand::SetStart { .. }
            | QueueCommand::Delete(_) => Ok(()),
        }
    }

    /// Carries out a command that has passed [`Self::check`]. It is given back while the start of its new queue or the levels of
    /// its records are looked up, with `true` if no event of the store will announce the result.
    pub fn handle(
        &mut self,
        cx: &mut Context<'_>,
        origin: Origin,
        command: QueueCommand,
    ) -> Option<(QueueCommand, bool)> {
        debug_assert!(
            Self::check(&command).is_ok(),
            "the shard checks a command before it waits"
        );
        match self.prepare(cx, &command) {
            Ok(()) => self.carry_out(cx, origin, command),
            Err(Stop::Refused(error)) => cx.core.reply(origin, command.refused(error)?),
            Err(Stop::Later(later)) => return Some((command, later == Later::Turn)),
        }
        None
    }

    /// Begins the queues of an added partition at its log start.
    pub fn inherit(&mut self, cx: &mut Context<'_>, groups: Vec<String>) {
        debug_assert!(self.queues.is_empty(), "the side log was empty");
        let start = cx.source.visible.log_start;
        for group in groups.into_iter().collect::<BTreeSet<_>>() {
            self.create(cx, &group.into(), start);
        }
    }

    /// Checks the bounds, and creates the queue.
    fn prepare(&mut self, cx: &mut Context<'_>, command: &QueueCommand) -> Result<(), Stop> {
        let Some(group) = command
            .queue()
            .filter(|_| command.has_reply() && !matches!(command, QueueCommand::Leave { .. }))
            .map(|queue| &queue.group)
        else {
            return Ok(());
        };
        let is_worker = matches!(
            command,
            QueueCommand::Acquire(_) | QueueCommand::AwaitWork { .. }
        );
        let busy = Stop::Refused(PartitionError::Busy.into());
        if self.answers.len() >= WAITERS_MAX {
            return Err(busy);
        }
        let settings = match self.touch(cx, group) {
            Some(queue) if is_worker && queue.waiters.count() >= WAITERS_MAX => return Err(busy),
            Some(queue) if is_worker => return refuse_loop(cx, group, &queue.settings),
            Some(queue) if matches!(command, QueueCommand::Delete(_)) => {
                return keep_letters(cx, queue);
            }
            None if Self::is_created_by(command) => (cx.settings)(group),
            Some(_) => return look_up_levels(cx, command),
            None => return Ok(()),
        };
        if self.queues.len() >= QUEUES_MAX {
            let what = format!(
                "the partition has {QUEUES_MAX} queues; fix: delete those that nobody uses"
            );
            return Err(Stop::Refused(QueueError::LimitReached(what)));
        }
        if cx.core.queues >= CORE_QUEUES_MAX {
            let what = format!(
                "the partition's core has {CORE_QUEUES_MAX} queues; fix: delete those that nobody uses"
            );
            return Err(Stop::Refused(QueueError::LimitReached(what)));
        }
        let start = if is_worker {
            refuse_loop(cx, group, &settings)?;
            cx.source
                .first_offset(cx.now, &settings)
                .map_err(Stop::Later)?
        } else if let QueueCommand::SetStart { start, .. } = command {
            within_log(cx, *start)
        } else {
            cx.source.visible.log_start
        };
        self.create(cx, group, start);
        Ok(())
    }

    fn create(&mut self, cx: &mut Context<'_>, group: &Arc<str>, start: Offset) {
        let queue = Queue::new(
            cx,
            Arc::clone(group),
            (Window::new(start), None),
            QueueCounters::default(),
        );
        let replaced = self.queues.insert(Arc::clone(group), queue);
        assert!(replaced.is_none(), "a group has one queue on a partition");
        if let Some(queue) = self.touch(cx, group) {
            queue.restart_at(cx, start);
        }
    }

    fn carry_out(&mut self, cx: &mut Context<'_>, origin: Origin, command: QueueCommand) {
        let Some(group) = command.queue().map(|queue| Arc::clone(&queue.group)) else {
            debug_assert!(
                matches!(command, QueueCommand::List { .. }),
                "the shard knows the topics"
            );
            let views = self.queues.values().map(|queue| queue.view(cx)).collect();
            return cx.core.reply(origin, QueueReply::Listed(Ok(views)));
        };
        // A renewal changes nothing durable, and must not wait for the writes of others.
        let is_change = !matches!(&command, QueueCommand::Settle(one) if one.ranges.iter().all(|one| one.verdict == Verdict::Renew))
            && !matches!(
                command,
                QueueCommand::Describe(_) | QueueCommand::Leave { .. }
            );
        let committed = self.committed;
        let reply = match command {
            QueueCommand::Delete(_) => Some(QueueReply::Deleted(Ok(self.remove(cx, &group)))),
            command => match self.touch(cx, &group) {
                Some(queue) => queue.handle(cx, (origin, command), committed),
                None => without_queue(&command),
            },
        };
        match reply {
            Some(reply) if is_change && reply.error().is_none() => {
                self.answer_when_durable(cx, &group, (origin, reply))
            }
            Some(reply) => cx.core.reply(origin, reply),
            None => {}
        }
    }
}

impl Queue {
    /// Returns the reply, unless the command waits in the queue or has none.
    fn handle(
        &mut self,
        cx: &mut Context<'_>,
        (origin, command): (Origin, QueueCommand),
        committed: u64,
    ) -> Option<QueueReply> {
        match command {
            QueueCommand::Acquire(acquire) => self.admit(cx, (origin, acquire), committed),
            QueueCommand::AwaitWork { until, .. } => self.waiters.park(origin, until),
            QueueCommand::CancelWait { ticket, .. } => {
                self.waiters
                    .dismiss_idle(cx.core, |other, _| other == Origin { ticket, ..origin });
            }
            QueueCommand::Disconnect(_) => {
                self.waiters
                    .dismiss_idle(cx.core, |other, _| other.caller == origin.caller);
                self.waiters
                    .dismiss_takers(cx.core, |other, _| other.caller == origin.caller);
                self.release_all(cx, |lock| lock.caller == origin.caller);
            }
            QueueCommand::Leave { member, .. } => {
                self.waiters
                    .dismiss_takers(cx.core, |_, acquire| acquire.member == member);
                self.release_all(cx, |lock| lock.member == member);
                return Some(QueueReply::Left(Ok(())));
            }
            QueueCommand::Settle(settle) => {
                return Some(QueueReply::Settled(self.settle(cx, &settle)));
            }
            QueueCommand::Describe(_) => {
                self.sort_and_count(cx);
                return Some(QueueReply::Described(Ok(Some(Box::new(self.describe(cx))))));
            }
            QueueCommand::SetStart { start, .. } => {
                let start = within_log(cx, start);
                self.restart_at(cx, start);
                return Some(QueueReply::Started(Ok(start)));
            }
            QueueCommand::Requeue { offsets, .. } => {
                return Some(QueueReply::Requeued(self.requeue_all(cx, &offsets)));
            }
            QueueCommand::Finish { ranges, .. } => {
                return Some(QueueReply::Finished(self.finish_all(cx, &ranges)));
            }
            QueueCommand::Delete(_) | QueueCommand::List { .. } | QueueCommand::Topics => {
                model::invariant!("the board answers for all its queues");
            }
        }
        None
    }

    fn requeue_all(
        &mut self,
        cx: &mut Context<'_>,
        offsets: &[Offset],
    ) -> Result<Vec<Requeued>, QueueError> {
        let scattered = offsets.chunk_by(|a, b| a.get().checked_add(1) == Some(b.get()));
        let room = self.check_room(scattered.count(), 1);
        let done = room.map(|()| Vec::from_iter(offsets.iter().map(|one| self.requeue(cx, *one))));
        cx.chart.forget_levels(offsets);
        done
    }

    fn finish_all(
        &mut self,
        cx: &Context<'_>,
        ranges: &[(Offset, Offset)],
    ) -> Result<u64, QueueError> {
        // A range that begins where the queue does makes the window smaller, so a full window can be emptied.
        let scattered = ranges.chunk_by(|a, b| a.1.get().checked_add(1) == Some(b.0.get()));
        self.check_room(
            scattered
                .filter(|run| run.iter().all(|(first, _)| *first > self.start()))
                .count(),
            1 + self.lanes.as_ref().map_or(0, |lanes| lanes.each.len()),
        )?;
        let end = cx.source.visible.high_watermark;
        Ok(ranges
            .iter()
            .map(|(first, last)| self.finish(*first..end.min(end.min(*last).next())))
            .sum())
    }

    /// Each range of an operator can add two runs to each window that it changes: the queue's, and those of the lanes.
    fn check_room(&self, ranges: usize, windows: usize) -> Result<(), QueueError> {
        debug_assert!(ranges <= RANGES_MAX, "the command was checked");
        if ranges > 0 && self.run_count() + 2 * ranges * windows > RUNS_MAX {
            let what = format!(
                "queue {} would have more than {RUNS_MAX} scattered ranges; fix: name fewer, and let the workers finish them first",
                self.group
            );
            return Err(QueueError::LimitReached(what));
        }
        Ok(())
    }

    fn describe(&self, cx: &Context<'_>) -> QueueView {
        let all = Offset::ZERO..Offset::MAX;
        let runs = self.window.runs_in(all.clone());
        let mut open: Vec<_> = runs
            .filter_map(|(span, state)| (state.phase != Phase::Finished).then_some(span))
            .collect();
        open.extend(self.lanes.iter().flat_map(|lanes| lanes.open_in(&all)));
        let open = joined(open);
        let between = open.iter().zip(open.iter().skip(1));
        QueueView {
            finished: between
                .map(|(before, after)| (before.end, last_of(&(before.end..after.start))))
                .collect(),
            ..self.view(cx)
        }
    }

    fn ready_by_level(&self, cx: &Context<'_>, end: Offset) -> Vec<u64> {
        let levels = (0..).take(self.lanes.as_ref().map_or(0, |_| LEVELS_MAX));
        let mut ready: Vec<_> = levels
            .map(|level| self.ready_of(level, (end, end), u64::MAX))
            .collect();
        let used = ready
            .iter()
            .rposition(|count| *count > 0)
            .map_or(0, |level| level + 1);
        let shown = used.max(cx.chart.levels_at(Offset::MAX).0.into());
        debug_assert!(shown <= LEVELS_MAX, "the config was checked");
        ready.truncate(if shown > 1 { shown } else { 0 });
        ready
    }

    fn view(&self, cx: &Context<'_>) -> QueueView {
        let (window, sums) = (&self.window, self.window.sums());
        let end = cx.source.visible.upto(self.settings.isolation);
        let runs = window.runs_in(window.start()..window.frontier());
        let holders: BTreeSet<_> = runs
            .filter_map(|(_, state)| Some(&state.lock()?.member))
            .collect();
        debug_assert_eq!(
            holders.is_empty(),
            sums.locked == 0,
            "every lock has an owner"
        );
        QueueView {
            group: self.group.to_string(),
            start: self.start(),
            end,
            leader_epoch: cx.source.visible.leader_epoch,
            lag: self.lag(end),
            ready: self.ready_below((end, end)),
            ready_by_level: self.ready_by_level(cx, end),
            locked: sums.locked,
            backing_off: sums.resting,
            dead_letters_waiting: sums.leaving,
            damaged: self.damaged(),
            holders: u32::try_from(holders.len()).unwrap_or(u32::MAX),
            waiters: u32::try_from(self.waiters.count()).unwrap_or(u32::MAX),
            counters: self.counters,
            hindrance: self.hindrance(cx),
            finished: Vec::new(),
        }
    }
}

fn without_queue(command: &QueueCommand) -> Option<QueueReply> {
    debug_assert!(!Board::is_created_by(command), "the queue was created");
    match command {
        QueueCommand::Settle(settle) => Some(QueueReply::Settled(
            match (settle.strictness, settle.ranges.first()) {
                (Strictness::AllOrNothing, Some(one)) => Err(QueueError::NotHeld(one.first)),
                (Strictness::AllOrNothing | Strictness::EachRange, _) => {
                    Ok((0..).take(settle.ranges.len()).collect())
                }
            },
        )),
        QueueCommand::Leave { .. } => Some(QueueReply::Left(Ok(()))),
        QueueCommand::Describe(_) => Some(QueueReply::Described(Ok(None))),
        other => other.refused(QueueError::UnknownQueue),
    }
}

/// A record that is put back needs its level.
fn look_up_levels(cx: &mut Context<'_>, command: &QueueCommand) -> Result<(), Stop> {
    let QueueCommand::Requeue { offsets, .. } = command else {
        return Ok(());
    };
    cx.chart
        .look_up((cx.now, &mut cx.source), offsets)
        .map_err(Stop::Later)
}

/// A dead letter that fails in turn would come back to the same queue for ever.
fn refuse_loop(cx: &Context<'_>, group: &str, settings: &super::Settings) -> Result<(), Stop> {
    let topic = cx.source.name;
    if settings
        .dead_letters
        .as_ref()
        .is_some_and(|letters| letters.topic == topic)
    {
        let what = format!(
            "group {group} may not read {topic}, which takes its dead letters; fix: read it with another group"
        );
        return Err(Stop::Refused(QueueError::Invalid(what)));
    }
    Ok(())
}

/// A deletion drops dead letters only if their group no longer wants any.
fn keep_letters(cx: &Context<'_>, queue: &Queue) -> Result<(), Stop> {
    let (group, waiting) = (&queue.group, queue.window.sums().leaving);
    let Some(letters) = queue.settings.dead_letters.as_ref().filter(|_| waiting > 0) else {
        return Ok(());
    };
    let what = format!(
        "{waiting} dead letters of {group} from {}/{} are not written yet; fix: let topic {} take them, or unset the group's errors.deadletterqueue.topic.name to drop them",
        cx.source.name, cx.source.tp.partition, letters.topic
    );
    Err(Stop::Refused(QueueError::LimitReached(what)))
}

fn within_log(cx: &Context<'_>, offset: Offset) -> Offset {
    offset
        .min(cx.source.visible.high_watermark)
        .max(cx.source.visible.log_start)
}
