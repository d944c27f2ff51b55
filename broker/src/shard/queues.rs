//! The queues of a shard: their loading, their commands and their writes.
//!
//! Owns: the stage of each partition that has or wants a side log, and the commands that wait for its load.
//! Never: knows the rules of a queue; `queue` does. Costs a shard without queues more than one branch when it wakes readers.
//! Invariants: queues are served only while this core leads the partition and its side partition, and has read all of the
//! latter; the changes of a round leave together.
//! Source: docs/design/queues.md#in-the-shard, ADR-0051.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::ControlFlow;
use std::time::Duration;

use api::error::{AppendError, MetadataError, PartitionError};
use api::queue::{QueueError, QueueTopic};
use api::{Command, Origin, QueueCommand, QueueReply, Route};
use model::ids::{PartitionId, TopicPartition};
use model::limits::queue::WAITERS_MAX;
use model::time::{Instant, Now};
use storage::LogId;

use super::queue_heritage::Heritage;
use super::queue_settings::settings_of;
use super::{Due, Output, Phase, Shard};
use crate::coordinator::{Record, WriteId, batch_of};
use crate::deadlines::TimerId;
use crate::metadata::TopicState;
use crate::peer::{PeerOutput, Severity};
use crate::queue::records::Replay;
use crate::queue::{self, Board, Chart, Context, Core, Load, LoadStep, Needs, Source, Write};

#[cfg(test)]
mod tests;

/// The series of the writes to side logs.
pub(super) const SERIES: u64 = 7;
/// How long a command waits for a load or the disk in a cluster, ms: less than an errand may take.
pub(super) const WAIT_IN_CLUSTER_MS: u64 = 4_000;
/// The same on a single broker, where nobody tries again for a guest.
pub(super) const WAIT_ALONE_MS: u64 = 15_000;
/// The pause before a side topic is asked for again.
const PROPOSAL_PAUSE: Duration = Duration::from_millis(500);
/// The pause before a side log that could not be read is read again.
const RELOAD_PAUSE: Duration = Duration::from_secs(10);
/// Bytes after which a batch of the side log is closed.
const BATCH_BYTES: usize = 1 << 20;
/// Steps of loads in one round.
const LOAD_STEPS_MAX: usize = 4;

/// The partitions with queues.
#[derive(Debug, Default)]
pub(super) struct Queues {
    /// Whether there is a seat.
    pub(super) is_active: bool,
    seats: BTreeMap<LogId, Seat>,
    /// The partition of each side log that is being read.
    loading: BTreeMap<LogId, LogId>,
    /// Seats that the next turn serves.
    stirred: BTreeSet<LogId>,
    /// Whether that turn has a timer, or is running.
    has_turn: bool,
    /// The partition and the number of each write in flight.
    writes: BTreeMap<u64, (LogId, u64)>,
    last_write: u64,
    /// The added partitions that have asked for their queues, and are not served yet.
    pub(super) heritages: BTreeMap<LogId, Heritage>,
    pub(super) core: Core,
}

/// A partition that this shard leads, and that has or wants a side log.
#[derive(Debug)]
struct Seat {
    tp: TopicPartition,
    stage: Stage,
    chart: Chart,
    /// Commands that wait for the load, with their deadlines.
    early: VecDeque<(Origin, QueueCommand, Instant)>,
    timer: Option<(Instant, TimerId)>,
}

#[derive(Debug)]
enum Stage {
    /// The side log does not exist, another broker leads it, or the partition's end is not committed yet.
    Waiting,
    Loading(Box<Load>),
    Served(Box<Board>),
    /// The side log could not be read: why, and when it is read again.
    Closed(String, Instant),
}

impl Shard {
    /// What the queues of a partition still need of its log. `None` while that is unknown: another core leads, or the side
    /// log is not read yet.
    #[must_use]
    pub fn queue_needs(&self, tp: TopicPartition) -> Option<Needs> {
        if self.image.side_of(tp).is_none() {
            return Some(Needs::default());
        }
        match &self.queues.seats.get(&self.directory.log_of(tp)?)?.stage {
            Stage::Served(board) => Some(board.needs()),
            Stage::Waiting | Stage::Loading(_) | Stage::Closed(..) => None,
        }
    }

    #[inline(never)]
    pub(super) fn handle_queue_command(&mut self, now: Now, origin: Origin, command: QueueCommand) {
        if command.is_administrative() && !origin.caller.is_broker() {
            let whole = Command::Queue(command.clone());
            if self.is_relayed(&whole) {
                return self.relay(now, origin, whole);
            }
        }
        self.serve_queue_command(now, origin, command);
    }

    pub(super) fn serve_queue_command(&mut self, now: Now, origin: Origin, command: QueueCommand) {
        debug_assert_eq!(
            self.phase,
            Phase::Running,
            "a stopping shard refuses commands"
        );
        let Route::Partition(topic, partition) = command.route() else {
            return self.reply(origin, QueueReply::Topics(Ok(self.queue_topics())));
        };
        // Without a lease, a member's departure must still free its records.
        let is_departure = matches!(command, QueueCommand::Leave { .. });
        let located = match command.has_reply() && !is_departure {
            true => self.locate_leased(now, topic, partition),
            false => self.locate(topic, partition),
        };
        let seated = located
            .map_err(QueueError::from)
            .and_then(|log| self.seat_for(now, log, &command).map(|()| log));
        match seated {
            Ok(log) => self.pass_to_seat(now, log, (origin, command)),
            Err(error) => self.refuse_queue_command(origin, &command, error),
        }
    }

    /// Loads the queues when a leadership begins, so that dead letters and retention need no worker.
    pub(super) fn take_over_queues(&mut self, tp: TopicPartition) {
        let tp = self.image.beside(tp).unwrap_or(tp);
        if let Some(log) = self
            .directory
            .log_of(tp)
            .filter(|_| self.image.side_of(tp).is_some())
        {
            self.open_seat(log, tp);
            self.stir_queues(log);
        }
    }

    /// Unloads the queues when the leadership of a partition or of its side partition has ended.
    pub(super) fn give_up_queues(&mut self, now: Now, ended: TopicPartition) {
        debug_assert!(
            self.directory.log_of(ended).is_none(),
            "no command can follow"
        );
        // The image may have lost both topics already.
        let partner = TopicPartition {
            topic: crate::metadata::partner_id(ended.topic),
            ..ended
        };
        for tp in [ended, partner] {
            let log = self.store.log_of(tp);
            if let Some(log) = log.filter(|log| self.queues.seats.contains_key(log)) {
                self.close_seat(now, log);
                self.take_over_queues(tp);
            }
        }
    }

    /// Notes that a log has new records, a new start, or an answer of the device.
    #[inline(never)]
    pub(super) fn stir_queues(&mut self, log: LogId) {
        let log = self.queues.loading.get(&log).copied().unwrap_or(log);
        let Some(seat) = self.queues.seats.get_mut(&log) else {
            return;
        };
        if let Stage::Served(board) = &mut seat.stage {
            board.stir();
        }
        self.want_turn(log);
    }

    /// Notes that the metadata has changed, or that there is room for an errand again.
    pub(super) fn stir_all_queues(&mut self) {
        let is_idle =
            |seat: &Seat| matches!(&seat.stage, Stage::Served(board) if !board.is_watching());
        let waiting = self.queues.seats.iter().filter(|(_, seat)| !is_idle(seat));
        for log in waiting.map(|(log, _)| *log).collect::<Vec<_>>() {
            self.stir_queues(log);
        }
    }

    /// Makes the levels and rules of a topic hold from the present end of its logs on, before another record comes.
    pub(super) fn adopt_priorities(&mut self, now: Now, topic: &TopicState) {
        if !self.queues.is_active || self.image.side_topic(topic.id).is_none() {
            return;
        }
        debug_assert!(!topic.is_internal, "only a client's topic has queues");
        let scheme = topic.priority_scheme();
        for partition in (0..).map(PartitionId::new).take(topic.partitions.len()) {
            let tp = TopicPartition {
                topic: topic.id,
                partition,
            };
            if let Some(log) = self.directory.log_of(tp)
                && self.with_board(now, log, |board, cx| board.adopt(cx, scheme.clone()))
                    == Some(true)
            {
                self.want_turn(log);
            }
        }
    }

    pub(super) fn expire_queue_timer(&mut self, log: LogId) {
        let timer = self
            .queues
            .seats
            .get_mut(&log)
            .and_then(|seat| seat.timer.take());
        debug_assert!(timer.is_some(), "a seat's timer ends with it");
        self.want_turn(log);
    }

    /// Serves every seat that has work. The shell fires timers after the commands of a round, so this comes once for all.
    pub(super) fn serve_queues(&mut self, now: Now) {
        debug_assert!(self.queues.has_turn, "a turn is asked for once");
        // What is left over belongs to the next round.
        let next_round = now.instant.after(Duration::from_nanos(1));
        let mut load_steps = LOAD_STEPS_MAX;
        while self.phase == Phase::Running
            && let Some(log) = self.queues.stirred.pop_first()
        {
            let due = self.serve_seat(now, log, &mut load_steps);
            self.set_queue_timer(log, due.map(|due| due.max(next_round)));
        }
        self.queues.has_turn = false;
    }

    pub(super) fn handle_queues_written(&mut self, now: Now, write: WriteId) {
        debug_assert_eq!(write.series(), SERIES, "the write is a side log's");
        // It is gone if the leadership has ended.
        let Some((log, number)) = self.queues.writes.remove(&write.0) else {
            return;
        };
        if let Some(Stage::Served(board)) =
            self.queues.seats.get_mut(&log).map(|seat| &mut seat.stage)
        {
            board.handle_written(&mut self.queues.core, number);
        }
        self.carry_out_queue_outputs(now, log);
        self.stir_queues(log);
    }

    /// Writes the last changes and answers all waiters, just before the shard stops.
    pub(super) fn finish_queues(&mut self, now: Now) {
        for log in self.queues.seats.keys().copied().collect::<Vec<_>>() {
            let gone = PartitionError::NotLeader.into();
            self.refuse_early(log, |_, _, _| true, &gone);
            self.with_board(now, log, |board, cx| {
                board.refuse_waiters(cx.core, &gone);
                board.serve(cx);
            });
            self.write_queues(now, log);
        }
    }

    /// Answers the commands whose writes did not become durable before the stop.
    pub(super) fn abandon_queues(&mut self, now: Now) {
        debug_assert!(
            self.store.is_shut_down(),
            "writes in flight get their real outcome first"
        );
        while let Some(log) = self.queues.seats.keys().next() {
            self.close_seat(now, *log);
        }
    }

    /// Calls the board of a partition, if it is served, and carries out what it asks for.
    pub(super) fn with_board<T>(
        &mut self,
        now: Now,
        log: LogId,
        call: impl FnOnce(&mut Board, &mut Context<'_>) -> T,
    ) -> Option<T> {
        let result = self.with_stage(now, log, |stage, cx| match stage? {
            Stage::Served(board) => Some(call(board, cx)),
            Stage::Waiting | Stage::Loading(_) | Stage::Closed(..) => None,
        });
        result.flatten()
    }

    fn with_stage<T>(
        &mut self,
        now: Now,
        log: LogId,
        call: impl FnOnce(Option<&mut Stage>, &mut Context<'_>) -> T,
    ) -> Option<T> {
        let partition = self.directory.get_mut(log)?;
        let (image, config, tp) = (&*self.image, &*self.config.broker, partition.tp);
        let (topic, visible) = (image.topic(tp.topic)?, partition.visible(&self.store)?);
        let mut no_chart = Chart::default();
        let (stage, chart) = match self.queues.seats.get_mut(&log) {
            Some(seat) => (Some(&mut seat.stage), &mut seat.chart),
            None => (None, &mut no_chart),
        };
        let mut cx = Context {
            now,
            source: Source {
                store: &mut self.store,
                log,
                tp,
                name: &topic.name,
                visible,
                fetched_bytes: 0,
                sorted_bytes: 0,
            },
            chart,
            settings: &|group| settings_of(image, config, group, (topic, tp.partition)),
            edition: image.index(),
            prng: &mut self.prng,
            meters: &self.meters,
            core: &mut self.queues.core,
        };
        let result = call(stage, &mut cx);
        partition.traffic.fetched_bytes += cx.source.fetched_bytes;
        self.meters.fetched.add(cx.source.fetched_bytes);
        self.carry_out_queue_outputs(now, log);
        Some(result)
    }

    fn queue_topics(&self) -> Vec<QueueTopic> {
        let topics = self
            .image
            .topics()
            .filter(|topic| self.image.side_topic(topic.id).is_some());
        let mut topics: Vec<_> = topics
            .map(|topic| QueueTopic {
                name: topic.name.clone(),
                id: topic.id,
                partitions: u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX),
            })
            .collect();
        topics.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        topics
    }

    /// Checks a command, and asks for the side log if it is the first to need one.
    fn seat_for(&mut self, now: Now, log: LogId, command: &QueueCommand) -> Result<(), QueueError> {
        Board::check(command)?;
        let tp = self.directory.get(log).ok_or(PartitionError::NotLeader)?.tp;
        match self.queues.seats.get(&log) {
            Some(Seat {
                stage: Stage::Closed(why, _),
                ..
            }) => Err(PartitionError::Storage(why.clone()).into()),
            Some(seat) if seat.early.len() >= WAITERS_MAX && command.has_reply() => {
                Err(PartitionError::Busy.into())
            }
            None if Board::is_created_by(command) || self.image.side_of(tp).is_some() => {
                self.make_side_topic(now, tp.topic)
                    .map_err(|error| match error {
                        MetadataError::LimitReached(why) => QueueError::LimitReached(format!(
                            "there is no room for a side log: {why}"
                        )),
                        other => {
                            QueueError::Invalid(format!("the topic cannot have queues: {other}"))
                        }
                    })?;
                self.open_seat(log, tp);
                Ok(())
            }
            Some(_) | None => Ok(()),
        }
    }

    fn open_seat(&mut self, log: LogId, tp: TopicPartition) {
        debug_assert_eq!(
            self.directory.log_of(tp),
            Some(log),
            "the partition is led here"
        );
        let seat = || Seat {
            tp,
            stage: Stage::Waiting,
            chart: Chart::default(),
            early: VecDeque::new(),
            timer: None,
        };
        self.queues.seats.entry(log).or_insert_with(seat);
        self.queues.is_active = true;
    }

    fn close_seat(&mut self, now: Now, log: LogId) {
        self.set_queue_timer(log, None);
        let Some(seat) = self.queues.seats.remove(&log) else {
            return;
        };
        let error = QueueError::from(match self.image.partition(seat.tp) {
            Some(_) => self.not_leader(seat.tp),
            None => PartitionError::UnknownTopicOrPartition,
        });
        for (origin, command, _) in &seat.early {
            self.refuse_queue_command(*origin, command, error.clone());
        }
        match seat.stage {
            Stage::Served(board) => board.close(&mut self.queues.core, &self.meters, &error),
            Stage::Loading(_) => self.queues.loading.retain(|_, of| *of != log),
            Stage::Waiting | Stage::Closed(..) => {}
        }
        self.queues.writes.retain(|_, (of, _)| *of != log);
        self.queues.heritages.remove(&log);
        self.queues.is_active = !self.queues.seats.is_empty();
        self.carry_out_queue_outputs(now, log);
    }

    fn pass_to_seat(&mut self, now: Now, log: LogId, (origin, command): (Origin, QueueCommand)) {
        let Some(seat) = self.queues.seats.get(&log) else {
            debug_assert!(!Board::is_created_by(&command), "a queue needs a seat");
            self.with_stage(now, log, |_, cx| {
                Board::default().handle(cx, origin, command)
            });
            return;
        };
        let is_free = seat.early.is_empty() && matches!(seat.stage, Stage::Served(_));
        self.want_turn(log);
        if let QueueCommand::CancelWait { ticket, .. } = command {
            self.refuse_early(
                log,
                |other, _, _| other == Origin { ticket, ..origin },
                &QueueError::Loading,
            );
        } else if let QueueCommand::Disconnect(queue) = &command {
            let is_gone = |other: Origin, early: &QueueCommand, _| {
                other.caller == origin.caller && early.queue() == Some(queue)
            };
            self.refuse_early(log, is_gone, &QueueError::Loading);
        }
        let waiting = match is_free || !command.has_reply() {
            true => self
                .with_board(now, log, |board, cx| board.handle(cx, origin, command))
                .flatten()
                .map(|(back, _)| back),
            false => Some(command),
        };
        if let Some((command, seat)) = waiting.zip(self.queues.seats.get_mut(&log)) {
            let until = match command {
                QueueCommand::AwaitWork { until, .. } => until,
                _ if self.image.is_clustered() => {
                    now.instant.after(Duration::from_millis(WAIT_IN_CLUSTER_MS))
                }
                _ => now.instant.after(Duration::from_millis(WAIT_ALONE_MS)),
            };
            seat.early.push_back((origin, command, until));
        }
    }

    /// Asks for a turn of [`Self::serve_queues`].
    pub(super) fn want_turn(&mut self, log: LogId) {
        self.queues.stirred.insert(log);
        if !std::mem::replace(&mut self.queues.has_turn, true) {
            self.deadlines.insert(Instant::ZERO, Due::Queues);
        }
    }

    /// Returns when the seat has work again.
    fn serve_seat(&mut self, now: Now, log: LogId, load_steps: &mut usize) -> Option<Instant> {
        let seat = self.queues.seats.get(&log)?;
        let heritage = match seat.stage {
            Stage::Waiting => self.await_heritage(now, log, seat.tp),
            Stage::Loading(_) | Stage::Served(_) | Stage::Closed(..) => ControlFlow::Continue(()),
        };
        let load_due = heritage
            .break_value()
            .unwrap_or_else(|| self.load_queues(now, log, load_steps));
        let mut again = None;
        while let Some(seat) = self
            .queues
            .seats
            .get_mut(&log)
            .filter(|seat| matches!(seat.stage, Stage::Served(_)))
            && let Some((origin, command, until)) = seat.early.pop_front()
        {
            if let Some((command, is_due)) = self
                .with_board(now, log, |board, cx| board.handle(cx, origin, command))
                .flatten()
            {
                self.queues
                    .seats
                    .get_mut(&log)?
                    .early
                    .push_front((origin, command, until));
                again = is_due.then_some(now.instant);
                break;
            }
        }
        self.refuse_early(
            log,
            |_, _, until| until <= now.instant,
            &QueueError::Loading,
        );
        self.with_board(now, log, Board::serve);
        self.write_queues(now, log);
        let seat = self.queues.seats.get(&log)?;
        let board_due = match &seat.stage {
            Stage::Served(board) => board.due(),
            Stage::Waiting | Stage::Loading(_) | Stage::Closed(..) => None,
        };
        let deadlines = seat.early.iter().map(|(.., until)| *until);
        deadlines
            .chain(load_due)
            .chain(again)
            .chain(board_due)
            .min()
    }

    /// Takes a seat towards being served. Returns when to go on, if no event will say so.
    fn load_queues(&mut self, now: Now, log: LogId, steps: &mut usize) -> Option<Instant> {
        let seat = self.queues.seats.get_mut(&log)?;
        let tp = seat.tp;
        match &seat.stage {
            Stage::Served(_) => return None,
            Stage::Closed(_, until) if *until > now.instant => return Some(*until),
            Stage::Loading(_) => {}
            Stage::Waiting | Stage::Closed(..) => {
                let Some(side) = self.image.side_of(tp) else {
                    let is_asked =
                        !seat.early.is_empty() && self.make_side_topic(now, tp.topic).is_ok();
                    return is_asked.then(|| now.instant.after(PROPOSAL_PAUSE));
                };
                // Until then, the high watermark may be below records that the last leader handed out.
                let side = self.directory.log_of(side).filter(|_| {
                    self.directory
                        .get(log)
                        .is_some_and(|led| led.is_epoch_committed())
                })?;
                seat.stage = Stage::Loading(Box::new(Load::new(&self.store, side)));
                self.queues.loading.insert(side, log);
            }
        }
        let Stage::Loading(load) = &mut seat.stage else {
            model::invariant!("every other stage has returned");
        };
        let stage = loop {
            let Some(left) = steps.checked_sub(1) else {
                return Some(now.instant);
            };
            match load.step(now, &mut self.store) {
                LoadStep::Going => *steps = left,
                LoadStep::Waiting => return None,
                LoadStep::Complete(replay) => {
                    break Stage::Served(self.open_board(now, log, replay)?);
                }
                LoadStep::Failed(why) => {
                    let name = self
                        .image
                        .topic(tp.topic)
                        .map(|topic| topic.name.as_str())
                        .unwrap_or_default();
                    let why = format!(
                        "the queues of {name}/{} are closed, and its retention rests: {why}; fix: `rapidmq check` names the damage",
                        tp.partition
                    );
                    self.outputs.push_back(Output::Peer(PeerOutput::Notice(
                        Severity::Error,
                        why.clone(),
                    )));
                    break Stage::Closed(why, now.instant.after(RELOAD_PAUSE));
                }
            }
        };
        self.queues.loading.retain(|_, of| *of != log);
        self.queues.seats.get_mut(&log)?.stage = stage;
        self.load_queues(now, log, steps)
    }

    fn open_board(&mut self, now: Now, log: LogId, replay: Replay) -> Option<Box<Board>> {
        let heritage = self.queues.heritages.remove(&log);
        let topic = self.image.topic(self.directory.get(log)?.tp.topic)?;
        let scheme = topic.priority_scheme();
        self.with_stage(now, log, |_, cx| {
            let mut board = Box::new(Board::open(cx, replay));
            board.adopt(cx, scheme);
            if let Some(Heritage::Known(groups)) = heritage {
                board.inherit(cx, groups);
            }
            board
        })
    }

    fn write_queues(&mut self, now: Now, log: LogId) {
        let Some(write) = self
            .with_board(now, log, |board, cx| board.take_write(cx))
            .flatten()
        else {
            return;
        };
        if let Err(error) = self.append_to_side_log(now, log, &write) {
            self.with_board(now, log, |board, cx| {
                board.handle_refused((now, cx.core), write, &error.to_string())
            });
        }
    }

    fn append_to_side_log(
        &mut self,
        now: Now,
        log: LogId,
        write: &Write,
    ) -> Result<(), AppendError> {
        debug_assert!(!write.records.is_empty(), "a write has a change");
        let side = self
            .directory
            .get(log)
            .and_then(|led| self.image.side_of(led.tp));
        let side = side
            .and_then(|side| self.directory.log_of(side))
            .ok_or(PartitionError::NotLeader)?;
        let size =
            |record: &Record| record.key.len() + record.value.as_ref().map_or(0, bytes::Bytes::len);
        let (mut records, mut bytes) = (Vec::new(), 0);
        for (count, more) in (1..).zip(&write.records) {
            bytes += more.iter().map(size).sum::<usize>();
            records.extend(more.iter().cloned());
            let is_last = count == write.records.len();
            if !is_last && bytes < BATCH_BYTES {
                continue;
            }
            let batch =
                batch_of(now, &std::mem::take(&mut records), None).ok_or(PartitionError::Busy)?;
            bytes = 0;
            self.queues.last_write += 1;
            let serial = WriteId::of(SERIES, self.queues.last_write).0;
            self.queues
                .writes
                .extend(is_last.then_some((serial, (log, write.number))));
            self.append_internal(now, side, batch, serial)
                .inspect_err(|_| _ = self.queues.writes.remove(&serial))?;
        }
        Ok(())
    }

    fn set_queue_timer(&mut self, log: LogId, due: Option<Instant>) {
        let Some(seat) = self
            .queues
            .seats
            .get_mut(&log)
            .filter(|seat| seat.timer.map(|(at, _)| at) != due)
        else {
            return;
        };
        if let Some((_, timer)) = seat.timer {
            let cancelled = self.deadlines.cancel(timer);
            debug_assert_eq!(cancelled, Due::Queue(log), "the timer is this seat's");
        }
        seat.timer = due.map(|at| (at, self.deadlines.insert(at, Due::Queue(log))));
    }

    /// Ends the commands that wait for the load and pass a test. A wait for work that ends so has simply found none.
    fn refuse_early(
        &mut self,
        log: LogId,
        is_over: impl Fn(Origin, &QueueCommand, Instant) -> bool,
        error: &QueueError,
    ) {
        let Some(seat) = self
            .queues
            .seats
            .get_mut(&log)
            .filter(|seat| !seat.early.is_empty())
        else {
            return;
        };
        let (over, rest): (VecDeque<_>, _) = seat
            .early
            .drain(..)
            .partition(|(origin, command, until)| is_over(*origin, command, *until));
        seat.early = rest;
        for (origin, command, _) in over {
            debug_assert!(command.has_reply(), "a cancellation never waits");
            match command {
                QueueCommand::AwaitWork { .. } if *error == QueueError::Loading => {
                    self.reply(origin, QueueReply::Woken(Ok(false)))
                }
                command => self.refuse_queue_command(origin, &command, error.clone()),
            }
        }
    }

    fn refuse_queue_command(&mut self, origin: Origin, command: &QueueCommand, error: QueueError) {
        if let Some(reply) = command.refused(error) {
            self.reply(origin, reply);
        }
    }

    fn carry_out_queue_outputs(&mut self, now: Now, log: LogId) {
        let mut outputs = std::mem::take(&mut self.queues.core.outputs);
        for output in outputs.drain(..) {
            match output {
                queue::Output::Reply(origin, reply) => self.reply(origin, reply),
                queue::Output::Mail {
                    group,
                    errand,
                    target,
                    batch,
                } => self.mail_dead_letters(now, (log, group, errand), target, batch),
                queue::Output::CreateTopic(name) => self.create_dead_letter_topic(now, log, name),
                queue::Output::Alarm(text) => self
                    .outputs
                    .push_back(Output::Peer(PeerOutput::Notice(Severity::Error, text))),
            }
        }
        debug_assert!(
            self.queues.core.outputs.is_empty(),
            "no action calls a board"
        );
        self.queues.core.outputs = outputs;
    }
}
