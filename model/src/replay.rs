//! Replays partitions in one order, at the pace at which they were written.
//!
//! Owns: [`Replay`], the machine that the command line, WebSocket and gRPC share; [`Countback`], which finds the last records.
//! Never: fetches, reads a clock, or moves a group.
//! Invariants: history comes in the order of time, topic, partition and offset, where a record's time is the largest
//! timestamp of its partition so far. That order depends neither on how fetches cut the logs nor on a filter. Live records
//! follow from the offsets at which history ended. A partition holds its share of the budget and one record at most.
//! Source: docs/replay.md#replay, ADR-0059.

mod countback;
mod pace;
mod piece;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

pub use countback::{Count, Countback};
use pace::Pace;
pub use pace::Speed;
use piece::Item;
pub use piece::{Opened, Piece, Want};

use crate::ids::PartitionId;
use crate::limits::replay::{AHEAD_BYTES_MAX, AHEAD_BYTES_MIN, RETRIES_MAX, RETRY_PAUSE};
use crate::offset::Offset;
use crate::time::Instant;

/// The history of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// Its topic.
    pub topic: Arc<str>,
    /// Its number.
    pub partition: PartitionId,
    /// The first offset.
    pub from: Offset,
    /// The offset after the last.
    pub to: Offset,
}

/// How to replay.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// What the original gaps are divided by.
    pub speed: Speed,
    /// Whether new records follow the history.
    pub is_then_live: bool,
    /// Bytes that all partitions together read ahead, within the bounds of each.
    pub budget_bytes: usize,
    /// To continue another replay: its [`Replay::time_ms`]. The sources begin at its [`Replay::positions`].
    pub time_ms: Option<i64>,
}

/// What the shell does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Fetch, open the answer with [`Want::open`], and call [`Replay::handle_opened`].
    Read(Want),
    /// A record is due: [`Replay::take`] gives it.
    Ready,
    /// Nothing happens before this time.
    Wait(Instant),
    /// Nothing happens before an order.
    Paused,
    /// History is over, and new records follow.
    Live,
    /// No partition has news. Wait for records at [`Replay::positions`], or a while.
    Idle,
    /// History is over, and nothing follows.
    End,
}

/// A partition does not give records that it had when the replay began.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}/{} gives no records from offset {} on, although it ended at {}", .0.topic, .0.partition, .0.from, .0.to)]
pub struct Stalled(pub Source);

/// A replay of records that the shell keeps as `T`.
#[derive(Debug)]
pub struct Replay<T> {
    lanes: Vec<Lane<T>>,
    /// The lanes that have more to give, each by the time of its next record, or by a lower bound if it must be read.
    order: BTreeSet<(i64, usize)>,
    plan: Plan,
    pace: Pace,
    phase: Phase,
    held_bytes: usize,
    retries: u32,
    retry_at: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    History,
    /// Each round reads every partition once and merges what came. It cannot wait for a silent one.
    Live {
        has_news: bool,
    },
}

#[derive(Debug)]
struct Lane<T> {
    /// Its `from` is the offset after the last record that was taken.
    source: Source,
    /// The first offset that was not read.
    next: Offset,
    /// The largest timestamp that was read.
    floor_ms: i64,
    queue: VecDeque<Item<T>>,
    fetch_bytes: usize,
}

impl<T> Replay<T> {
    /// A replay of these partitions, in whatever order they are given.
    #[must_use]
    pub fn new(mut sources: Vec<Source>, plan: Plan) -> Self {
        sources.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
        let mut replay = Self {
            lanes: sources.into_iter().map(Lane::new).collect(),
            order: BTreeSet::new(),
            plan,
            pace: Pace::new(plan.speed),
            phase: Phase::History,
            held_bytes: 0,
            retries: 0,
            retry_at: Instant::ZERO,
        };
        replay.begin_history();
        replay
    }

    /// What to do next.
    pub fn poll(&mut self, now: Instant) -> Step {
        let Some(&(time_ms, lane)) = self.order.first() else {
            return self.end_round(now);
        };
        if self.lanes[lane].queue.is_empty() {
            return match self.retry_at > now {
                true => Step::Wait(self.retry_at),
                false => Step::Read(self.want(lane)),
            };
        }
        match self.pace.due(Some(time_ms).filter(|_| !self.is_live())) {
            None => Step::Paused,
            Some(due) if due > now => Step::Wait(due),
            Some(_) => Step::Ready,
        }
    }

    /// The record that is due, with its topic. `None` unless [`Self::poll`] says [`Step::Ready`].
    pub fn take(&mut self, now: Instant) -> Option<(&str, T)> {
        let &(time_ms, index) = self.order.first()?;
        let due = self.pace.due(Some(time_ms).filter(|_| !self.is_live()));
        due.filter(|due| *due <= now)?;
        let item = self.lanes[index].queue.pop_front()?;
        self.order.pop_first();
        self.pace.handle_taken(now, time_ms);
        self.held_bytes -= item.bytes;
        self.plan.time_ms = Some(time_ms).filter(|_| !self.is_live());
        self.lanes[index].source.from = item.offset.next();
        self.enter(index);
        Some((&self.lanes[index].source.topic, item.record))
    }

    /// Takes the answer to the last [`Step::Read`].
    ///
    /// # Errors
    /// The partition has given nothing for too long.
    ///
    /// # Panics
    /// If that step was not the last thing that happened.
    pub fn handle_opened(&mut self, now: Instant, opened: Opened<T>) -> Result<(), Stalled> {
        let first = self.order.pop_first().map(|(_, lane)| lane);
        assert_eq!(first, Some(opened.lane), "one read is under way at a time");
        let lane = &mut self.lanes[opened.lane];
        assert!(opened.next >= lane.next, "a lane never goes back by itself");
        let has_moved = opened.next > lane.next;
        self.held_bytes += opened.items.iter().map(|item| item.bytes).sum::<usize>();
        (lane.next, lane.floor_ms) = (opened.next, opened.floor_ms);
        (lane.queue, lane.fetch_bytes) = (opened.items, opened.fetch_bytes);
        if has_moved {
            // What came live is history for a later seek.
            lane.source.to = lane.source.to.max(lane.next);
        }
        self.enter(opened.lane);
        if let Phase::Live { has_news } = &mut self.phase {
            *has_news |= has_moved;
        } else if !has_moved {
            // A new leader shows an older end until its followers have answered.
            (self.retries, self.retry_at) = (self.retries + 1, now.after(RETRY_PAUSE));
            let source = &self.lanes[opened.lane].source;
            return match self.retries > RETRIES_MAX {
                true => Err(Stalled(source.clone())),
                false => Ok(()),
            };
        }
        self.retries = 0;
        Ok(())
    }

    /// Stops the replay's clock.
    pub fn pause(&mut self, now: Instant) {
        self.pace.pause(now);
    }

    /// Goes on with what is left of the present gap.
    pub fn resume(&mut self, now: Instant) {
        self.pace.resume(now);
    }

    /// Pauses, and lets one more record pass at once.
    pub fn step(&mut self, now: Instant) {
        self.pace.step(now);
    }

    /// Goes on at these offsets, one for each of [`Self::positions`].
    ///
    /// # Panics
    /// If their number is wrong.
    pub fn seek(&mut self, offsets: &[Offset]) {
        assert_eq!(offsets.len(), self.lanes.len(), "every partition seeks");
        for (lane, offset) in self.lanes.iter_mut().zip(offsets) {
            lane.source.from = *offset;
        }
        self.plan.time_ms = None;
        self.pace.restart();
        self.begin_history();
    }

    /// Adds the partitions that a topic has got since the start. They are read from offset 0, once the replay is live.
    pub fn grow(&mut self, topic: &str, partitions: u32) {
        let known = self.positions().filter(|(own, ..)| *own == topic).count();
        for partition in (0..partitions).skip(known) {
            self.lanes.push(Lane::new(Source {
                topic: topic.into(),
                partition: PartitionId::new(partition),
                from: Offset::ZERO,
                to: Offset::ZERO,
            }));
        }
    }

    /// For each partition, an offset below which everything was taken or passed by, and above which nothing was taken.
    pub fn positions(&self) -> impl Iterator<Item = (&str, PartitionId, Offset)> {
        let sources = self.lanes.iter().map(|lane| &lane.source);
        sources.map(|source| (&*source.topic, source.partition, source.from))
    }

    /// The time of the last record that was taken, if it was history.
    #[must_use]
    pub const fn time_ms(&self) -> Option<i64> {
        self.plan.time_ms
    }

    /// Whether its clock stands.
    #[must_use]
    pub const fn is_paused(&self) -> bool {
        self.pace.is_paused()
    }

    /// Whether history is over.
    #[must_use]
    pub fn is_live(&self) -> bool {
        self.phase != Phase::History
    }

    /// The bytes that it may read ahead, or holds if large records make that more.
    #[must_use]
    pub fn claimed_bytes(&self) -> usize {
        self.held_bytes.max(self.share_bytes() * self.lanes.len())
    }

    fn share_bytes(&self) -> usize {
        (self.plan.budget_bytes / self.lanes.len().max(1)).clamp(AHEAD_BYTES_MIN, AHEAD_BYTES_MAX)
    }

    fn begin_history(&mut self) {
        (self.phase, self.held_bytes) = (Phase::History, 0);
        self.order.clear();
        for index in 0..self.lanes.len() {
            let lane = &mut self.lanes[index];
            (lane.next, lane.queue) = (lane.source.from, VecDeque::new());
            // Nothing that is left lies before the last record taken, so this one time restores the order of all lanes.
            lane.floor_ms = self.plan.time_ms.unwrap_or(i64::MIN);
            self.enter(index);
        }
    }

    /// Puts a lane into the order, if it has more to give in this round.
    fn enter(&mut self, index: usize) {
        let (is_live, lane) = (self.is_live(), &mut self.lanes[index]);
        if let Some(item) = lane.queue.front() {
            self.order.insert((item.time_ms, index));
            return;
        }
        lane.queue = VecDeque::new();
        if !is_live && lane.next < lane.source.to {
            self.order.insert((lane.floor_ms, index));
        } else {
            // Only now: records that a filter passed by may have raised the time of those behind them.
            lane.source.from = lane.next;
        }
    }

    fn end_round(&mut self, now: Instant) -> Step {
        if !self.plan.is_then_live || self.lanes.is_empty() {
            return Step::End;
        }
        if self.phase == (Phase::Live { has_news: false }) {
            self.phase = Phase::Live { has_news: true };
            return Step::Idle;
        }
        let was_live = self.is_live();
        self.phase = Phase::Live { has_news: false };
        self.order = (0..self.lanes.len()).map(|lane| (i64::MIN, lane)).collect();
        if was_live { self.poll(now) } else { Step::Live }
    }

    fn want(&self, index: usize) -> Want {
        let (lane, keep_bytes) = (&self.lanes[index], self.share_bytes());
        Want {
            topic: Arc::clone(&lane.source.topic),
            partition: lane.source.partition,
            from: lane.next,
            to: if self.is_live() {
                Offset::MAX
            } else {
                lane.source.to
            },
            fetch_bytes: lane.fetch_bytes.min(keep_bytes),
            keep_bytes,
            floor_ms: lane.floor_ms,
            lane: index,
        }
    }
}

impl<T> Lane<T> {
    const fn new(source: Source) -> Self {
        Self {
            next: source.from,
            source,
            floor_ms: i64::MIN,
            queue: VecDeque::new(),
            fetch_bytes: AHEAD_BYTES_MAX,
        }
    }
}
