//! The place of delayed records in the shard.
//!
//! Owns: one [`Timers`] per partition that this shard leads and whose topic acts on headers; their turns; their holds.
//! Never: runs for another topic, for a mirror, or before a leadership is committed.
//! Invariants: all partitions together read a bounded number of bytes per round. Nothing is deleted before the state is loaded.
//! Source: docs/design/delays.md#the-table, ADR-0053.

use std::collections::{BTreeMap, VecDeque};

use api::delay::{DelayCommand, DelayError, DelayWish, Waitlist};
use api::error::{AppendError, DeleteRecordsError, PartitionError};
use api::{Origin, PartitionReply};
use bytes::BytesMut;
use model::batch::BatchInfo;
use model::ids::TopicId;
use model::limits::delay::{CHECKPOINT_BYTES, CORE_SCHEDULES_BYTES_MAX, ROUND_BYTES_MAX};
use model::offset::Offset;
use model::time::{Instant, Now};
use storage::{LogId, ReadBudget, ReadOutcome, Store};

use super::append::refused;
use super::reconcile::Policies;
use super::{Due, Shard};
use crate::deadlines::TimerId;
use crate::delay::arrival::{Arrival, refuse_waiting};
use crate::delay::{Bounds, Census, Log, Next, READ_BYTES, Read, Timers, Turn};
use crate::metadata::Image;
use crate::partition::hidden::HiddenRun;

/// What a turn costs besides its reads, so that a round serves a bounded number of partitions.
const TURN_COST_BYTES: usize = 1_024;

/// The partitions of a shard in which records may wait.
#[derive(Debug, Default)]
pub(super) struct Delays {
    partitions: BTreeMap<LogId, Box<Delayed>>,
    /// Those that have work, in the order of their turns.
    ready: VecDeque<LogId>,
    /// Whether a timer brings the next round.
    is_armed: bool,
    /// The sum of what the partitions have reported.
    census: Census,
    stalled: u64,
    /// In place of [`CHECKPOINT_BYTES`].
    checkpoint_bytes: Option<usize>,
}

#[derive(Debug)]
struct Delayed {
    timers: Timers,
    timer: Option<TimerId>,
    is_ready: bool,
    census: Census,
    is_stalled: bool,
}

/// A partition's log for the time of one turn.
struct LeadersLog<'a> {
    shard: &'a mut Shard,
    now: Now,
    log: LogId,
}

impl Delays {
    /// Checks a batch whose records have instructions, and parks it if one of them waits.
    #[cold]
    pub(super) fn admit(
        &mut self,
        (store, image, topic): (&Store, &Image, TopicId),
        (now, log): (Now, LogId),
        batch: &mut BytesMut,
        info: &mut BatchInfo,
    ) -> Result<(), AppendError> {
        let topic = image.topic(topic);
        topic.map_or(Ok(()), |topic| topic.check_priorities(batch, info))?;
        let topic = topic.map_or("", |topic| &topic.name);
        let Some(delayed) = self.partitions.get_mut(&log) else {
            return refuse_waiting(topic, batch, info);
        };
        let taken = usize::try_from(self.census.schedule_bytes).unwrap_or(usize::MAX);
        let arrival = Arrival {
            topic,
            offset: store.bounds(log).ok_or(PartitionError::NotLeader)?.log_end,
            instant: now.instant,
            wall_ms: store.trusted_wall_ms(now),
            core_room: CORE_SCHEDULES_BYTES_MAX.saturating_sub(taken),
        };
        delayed.timers.admit(&arrival, batch, info)?;
        *info = BatchInfo::parse_header(batch)?;
        Ok(())
    }

    /// The offset that retention may not pass.
    pub(super) fn hold(&self, log: LogId) -> Offset {
        self.partitions
            .get(&log)
            .map_or(Offset::MAX, |one| one.timers.hold())
    }

    /// Refuses a deletion of records that still wait.
    pub(super) fn check_deletion(
        &self,
        log: LogId,
        before: Offset,
    ) -> Result<(), DeleteRecordsError> {
        let Some(timers) = self.partitions.get(&log).map(|one| &one.timers) else {
            return Ok(());
        };
        match timers.first_waiting() {
            Some(first) if first < before => Err(DeleteRecordsError::Waiting(first)),
            // The leader has not read that far, or a copy is not committed yet. Every client retries after this error.
            _ if timers.hold() < before => {
                Err(DeleteRecordsError::Read(PartitionError::NotLeader.into()))
            }
            _ => Ok(()),
        }
    }
}

impl Shard {
    /// Writes the checkpoints of delayed records after so many bytes of log, so that a short simulation has some.
    pub const fn checkpoint_after(&mut self, bytes: usize) {
        self.delays.checkpoint_bytes = Some(bytes);
    }

    /// Applies a topic's settings to a partition that this shard leads. Idempotent.
    pub(super) fn sync_delays(&mut self, log: LogId, policies: &Policies) {
        let Some(policy) = policies.delays else {
            return;
        };
        if let Some(delayed) = self.delays.partitions.get_mut(&log) {
            return delayed.timers.configure(policy);
        }
        let Some(partition) = self.directory.get_mut(log) else {
            return;
        };
        let was_off = partition.hidden.replace(HiddenRun::default()).is_none();
        if policies.is_mirrored {
            // Nothing waits in a mirror, which copies what consumers see.
            return;
        }
        let stable = partition.visible(&self.store).map(|one| one.last_stable);
        let timers = match (stable.filter(|_| was_off), self.store.extent(log)) {
            (Some(stable), Some(extent)) => Timers::fresh(
                policy,
                stable,
                usize::try_from(extent.bytes).unwrap_or(usize::MAX),
            ),
            _ => Timers::new(policy),
        };
        let delayed = Delayed {
            timers,
            timer: None,
            is_ready: false,
            census: Census::default(),
            is_stalled: false,
        };
        self.delays.partitions.insert(log, Box::new(delayed));
        self.log_watchers += 1;
        self.wake_delays(log);
    }

    /// Ends the work for a partition.
    pub(super) fn end_delays(&mut self, log: LogId, error: &PartitionError) {
        let Some(mut delayed) = self.delays.partitions.remove(&log) else {
            return;
        };
        self.log_watchers -= 1;
        delayed.timers.abandon(error);
        self.delays.ready.retain(|ready| *ready != log);
        self.report_delays(&mut delayed, Census::default(), Next::Never);
        debug_assert!(delayed.timer.is_none(), "no timer outlives its partition");
    }

    #[cold]
    pub(super) fn handle_delay_command(
        &mut self,
        now: Now,
        origin: Origin,
        command: &DelayCommand,
    ) {
        let log = match self.locate_leased(now, &command.topic, command.partition) {
            Ok(log) => log,
            Err(error) => return self.reply(origin, command.wish.refused(error.into())),
        };
        let stable = self
            .visible(log)
            .map_or(Offset::ZERO, |one| one.last_stable);
        let reply = match (self.delays.partitions.get_mut(&log), command.wish) {
            (Some(delayed), wish) => {
                delayed.timers.handle_request(origin, wish, stable);
                return self.wake_delays(log);
            }
            (None, DelayWish::List(_)) => PartitionReply::Waiting(Ok(Waitlist::default())),
            (None, wish @ DelayWish::Cancel(offset)) => {
                wish.refused(DelayError::NotWaiting(offset))
            }
        };
        self.reply(origin, reply);
    }

    /// Gives a partition a turn in the next round.
    #[inline(never)]
    pub(super) fn wake_delays(&mut self, log: LogId) {
        if let Some(delayed) = self.delays.partitions.get_mut(&log)
            && !std::mem::replace(&mut delayed.is_ready, true)
        {
            self.delays.ready.push_back(log);
            self.arm_delays();
        }
    }

    pub(super) fn expire_delay(&mut self, log: LogId) {
        let delayed = self.delays.partitions.get_mut(&log);
        let timer = delayed.and_then(|delayed| delayed.timer.take());
        debug_assert!(timer.is_some(), "only a partition with a timer expires");
        self.wake_delays(log);
    }

    /// Gives the ready partitions their turns. It follows the other timers, so that its own timer fires in the next round.
    pub(super) fn run_delays(&mut self, now: Now) {
        debug_assert!(self.delays.is_armed, "its timer has fired");
        let mut budget = ROUND_BYTES_MAX;
        for _ in 0..self.delays.ready.len() {
            let Some(log) = self.delays.ready.pop_front_if(|_| budget > 0) else {
                break;
            };
            budget = self
                .take_turn(now, log, budget)
                .saturating_sub(TURN_COST_BYTES);
        }
        self.delays.is_armed = false;
        if !self.delays.ready.is_empty() {
            self.arm_delays();
        }
    }

    fn arm_delays(&mut self) {
        debug_assert!(!self.delays.ready.is_empty(), "a round has work");
        if !std::mem::replace(&mut self.delays.is_armed, true) {
            self.deadlines.insert(Instant::ZERO, Due::Delays);
        }
    }

    /// Returns the budget that is left.
    fn take_turn(&mut self, now: Now, log: LogId, budget: usize) -> usize {
        let Some(mut delayed) = self.delays.partitions.remove(&log) else {
            model::invariant!("a partition that ends is not ready");
        };
        delayed.is_ready = false;
        let is_committed = self
            .directory
            .get(log)
            .is_some_and(|one| one.is_epoch_committed());
        let (meters, wall_ms) = (self.meters.clone(), self.store.trusted_wall_ms(now));
        debug_assert!(
            self.phase == super::Phase::Running,
            "a stopping shard publishes nothing"
        );
        let mut turn = Turn {
            checkpoint_bytes: self.delays.checkpoint_bytes.unwrap_or(CHECKPOINT_BYTES),
            log: &mut LeadersLog {
                shard: self,
                now,
                log,
            },
            instant: now.instant,
            wall_ms,
            budget,
            meters: &meters,
        };
        let next = match is_committed {
            true => delayed.timers.run(&mut turn),
            // The watermark wakes the partition.
            false => Next::Never,
        };
        let left = turn.budget;
        let census = delayed.timers.census();
        self.report_delays(&mut delayed, census, next);
        if let Next::At(at) | Next::Stalled(at) = next {
            debug_assert!(at > now.instant, "a timer does not spin");
            delayed.timer = Some(self.deadlines.insert(at, Due::Delay(log)));
        }
        self.delays.partitions.insert(log, delayed);
        if next == Next::Again {
            self.wake_delays(log);
        }
        left
    }

    /// Sends a partition's replies, cancels its timer, and brings the meters up to date.
    fn report_delays(&mut self, delayed: &mut Delayed, census: Census, next: Next) {
        while let Some((origin, reply)) = delayed.timers.poll_reply() {
            self.reply(origin, reply);
        }
        if let Some(timer) = delayed.timer.take() {
            let due = self.deadlines.cancel(timer);
            debug_assert!(
                matches!(due, Due::Delay(_)),
                "the timer is this partition's"
            );
        }
        let (sum, old) = (
            &mut self.delays.census,
            std::mem::replace(&mut delayed.census, census),
        );
        sum.records = sum.records - old.records + census.records;
        sum.schedules = sum.schedules - old.schedules + census.schedules;
        sum.schedule_bytes = sum.schedule_bytes - old.schedule_bytes + census.schedule_bytes;
        self.delays.stalled -= u64::from(delayed.is_stalled);
        delayed.is_stalled = matches!(next, Next::Stalled(_));
        self.delays.stalled += u64::from(delayed.is_stalled);
        self.meters.delayed_waiting.set(sum.records);
        self.meters.schedules.set(sum.schedules);
        self.meters.delayed_stalled.set(self.delays.stalled);
    }
}

impl Log for LeadersLog<'_> {
    fn bounds(&self) -> Bounds {
        let Some(visible) = self.shard.visible(self.log) else {
            model::invariant!("a leadership does not end during a turn");
        };
        Bounds {
            start: visible.log_start,
            stable: visible.last_stable,
            committed: visible.high_watermark,
            end: visible.log_end,
        }
    }

    fn read(&mut self, from: Offset, upto: Offset) -> Read {
        let budget = ReadBudget {
            bytes_max: READ_BYTES,
            at_least_one: true,
        };
        match self
            .shard
            .store
            .read(self.now, self.log, from, upto, budget)
        {
            ReadOutcome::Ready { records, .. } => Read::Batches(records.into_vec()),
            ReadOutcome::Pending => Read::Pending,
            // Another replica may repair the range. A lost mark would make records appear twice.
            ReadOutcome::Damaged(_) if self.shard.store.is_replicated(self.log) => Read::Unreadable,
            ReadOutcome::Damaged(at) => {
                let hole = self
                    .shard
                    .store
                    .holes(self.log)
                    .find(|hole| hole.contains(&at));
                hole.map_or(Read::Unreadable, |hole| Read::Lost(hole.end))
            }
        }
    }

    fn is_aborted(&self, batch: &BatchInfo) -> bool {
        let Some(producer) = batch.producer.filter(|_| batch.is_transactional) else {
            return false;
        };
        debug_assert!(
            batch.end_offset() <= self.bounds().end,
            "the batch is in this log"
        );
        let (store, base) = (&self.shard.store, batch.base_offset);
        let aborted = store.aborted_in(self.log, base, base.next());
        aborted.iter().any(|one| one.producer == producer.id)
    }

    fn append(&mut self, batch: &[u8]) -> Result<Offset, AppendError> {
        let (info, shard) = (BatchInfo::parse_header(batch)?, &mut *self.shard);
        debug_assert!(
            info.producer.is_none(),
            "the leader's batches have no sequence"
        );
        shard.check_writable(self.now, self.log)?;
        if shard.store.is_overfull() {
            return Err(PartitionError::Busy.into());
        }
        let appended = shard.store.append(self.now, self.log, batch.into(), &info);
        let end = appended.map_err(refused)?.last_offset.next();
        shard.handle_advanced(self.now, self.log);
        Ok(end)
    }
}
