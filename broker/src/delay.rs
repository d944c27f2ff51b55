//! Delayed records and schedules of one partition, as its leader publishes them.
//!
//! Owns: [`Timers`], which loads its state from the log, follows the log, and appends the copies that are due.
//! Never: keeps an entry per waiting record; stores anything outside the partition's own log.
//! Invariants: the log alone says which records were published. The table of blocks may say too much, never too little. The
//! hold rises only when every write that justifies it is committed.
//! Source: docs/design/delays.md#passes, ADR-0053.

pub mod arrival;
mod blocks;
mod message;
pub mod note;
mod outbox;
mod pass;
mod progress;
mod requests;
mod scan;
mod schedules;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use api::delay::DelayError;
use api::error::{AppendError, PartitionError};
use api::{Origin, PartitionReply};
use bytes::Bytes;
use model::batch::{BatchInfo, Compression};
use model::meter::table::ShardMeters;
use model::offset::Offset;
use model::time::Instant;

use blocks::Blocks;
use outbox::Outbox;
use pass::Pass;
use progress::{Clock, Progress};
use requests::Request;
use scan::{Checkpoints, Search};
use schedules::Schedules;

/// The longest sleep while something waits. The wall clock may jump meanwhile.
const SLEEP_MAX: Duration = Duration::from_secs(1);

/// The pause after a read or a write has failed.
const STALL: Duration = Duration::from_millis(100);

/// Bytes of one read.
pub const READ_BYTES: usize = 64 << 10;

/// The log of a partition, as its leader has it.
pub trait Log {
    /// Its offsets.
    fn bounds(&self) -> Bounds;
    /// Reads some whole batches that end at or below `upto`, from the one that contains `from`.
    fn read(&mut self, from: Offset, upto: Offset) -> Read;
    /// Whether a batch below the last stable offset belongs to an aborted transaction.
    fn is_aborted(&self, batch: &BatchInfo) -> bool;
    /// Appends a batch, and returns the offset after it.
    ///
    /// # Errors
    /// The log takes nothing now. It is unchanged.
    fn append(&mut self, batch: &[u8]) -> Result<Offset, AppendError>;
}

/// The offsets of a [`Log`], in rising order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The log start.
    pub start: Offset,
    /// The last stable offset.
    pub stable: Offset,
    /// The high watermark.
    pub committed: Offset,
    /// The log end.
    pub end: Offset,
}

/// The outcome of [`Log::read`].
#[derive(Debug)]
pub enum Read {
    /// Whole batches, in pieces. None means that the range holds no record.
    Batches(Vec<Bytes>),
    /// The device is being read.
    Pending,
    /// The offsets up to this one are lost, and no replica can bring them back.
    Lost(Offset),
    /// The offset cannot be read now.
    Unreadable,
}

/// What a topic says about delays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    /// Whether new records may wait. Those that already wait are published either way.
    pub is_enabled: bool,
    /// `rapidmq.delay.max.ms`.
    pub delay_max_ms: i64,
    /// `max.message.bytes`.
    pub batch_bytes_max: usize,
    /// The codec of the copies.
    pub compression: Compression,
    /// Whether copies get the time of their append instead of their due time.
    pub is_log_append_time: bool,
}

/// One call of [`Timers::run`].
pub struct Turn<'a> {
    /// The partition's log.
    pub log: &'a mut dyn Log,
    /// The monotonic clock.
    pub instant: Instant,
    /// The trusted wall clock, ms since 1970.
    pub wall_ms: i64,
    /// Bytes that may still be read.
    pub budget: usize,
    /// Bytes of log between two checkpoints, at least.
    pub checkpoint_bytes: usize,
    /// The meters of the core.
    pub meters: &'a ShardMeters,
}

/// When [`Timers::run`] is to be called again. A higher watermark, a finished read and a request call for it too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// In the next round.
    Again,
    /// Then.
    At(Instant),
    /// Then, because the log could not be read or written.
    Stalled(Instant),
    /// Nothing waits.
    Never,
}

/// What waits in a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Census {
    /// Records.
    pub records: u64,
    /// Schedules.
    pub schedules: u64,
    /// Memory of the schedules, bytes.
    pub schedule_bytes: u64,
}

/// Why a turn ends before its work does.
#[derive(Debug)]
enum Halt {
    Budget,
    /// The device or the replicas have the next word.
    Waiting,
    Unreadable(Offset),
    Unwritable(AppendError),
}

/// The work in hand. After the search, the other steps follow each other in a circle, so that none starves.
#[derive(Debug)]
enum Step {
    /// A new leader reads backwards to the newest checkpoint.
    Search(Box<Search>),
    Rest,
    /// The table follows the log up to this offset.
    Scan(Offset),
    Pass(Box<Pass>),
    /// Requests are answered, and a checkpoint is written if one is due.
    Serve,
}

/// The delayed records and schedules of one partition, for the time of one leadership.
#[derive(Debug)]
pub struct Timers {
    policy: Policy,
    step: Step,
    is_loaded: bool,
    progress: Progress,
    clock: Clock,
    /// Every record below it that still waits is in `blocks` or `schedules`.
    scanned: Offset,
    blocks: Blocks,
    schedules: Schedules,
    /// The due times of cancelled records, by offset.
    cancelled: BTreeMap<Offset, i64>,
    checkpoints: Checkpoints,
    outbox: Outbox,
    requests: VecDeque<Request>,
    replies: VecDeque<(Origin, PartitionReply)>,
}

impl Timers {
    /// For a log in which anything may wait.
    #[must_use]
    pub fn new(policy: Policy) -> Self {
        Self {
            policy,
            step: Step::Search(Box::default()),
            is_loaded: false,
            progress: Progress::default(),
            clock: Clock::default(),
            scanned: Offset::ZERO,
            blocks: Blocks::default(),
            schedules: Schedules::default(),
            cancelled: BTreeMap::new(),
            checkpoints: Checkpoints::default(),
            outbox: Outbox::default(),
            requests: VecDeque::new(),
            replies: VecDeque::new(),
        }
    }

    /// For a log of `bytes` that has never held a parked batch. It need not be read.
    #[must_use]
    pub fn fresh(policy: Policy, stable: Offset, bytes: usize) -> Self {
        let mut timers = Self::new(policy);
        (timers.step, timers.scanned) = (Step::Rest, stable);
        timers.checkpoints.bytes_since = bytes;
        timers
    }

    /// Takes the topic's new settings.
    pub const fn configure(&mut self, policy: Policy) {
        self.policy = policy;
    }

    /// Does a bounded amount of work. The caller waits until its leadership is committed.
    pub fn run(&mut self, turn: &mut Turn<'_>) -> Next {
        let before = turn.log.bounds();
        debug_assert!(before.stable <= before.committed, "stable is committed");
        debug_assert!(
            before.committed <= before.end,
            "the watermark is in the log"
        );
        debug_assert!(turn.budget > 0, "a turn can read");
        self.outbox.settle(before.committed, &mut self.replies);
        let worked = self.outbox.flush(turn).and_then(|()| self.work(turn));
        let sent = self.outbox.flush(turn);
        if self.is_loaded {
            self.outbox.propose_hold(self.needed_from());
        }
        match sent.and(worked) {
            Err(Halt::Unreadable(offset)) => {
                let why = format!("offset {offset} cannot be read");
                self.stall(turn, &DelayError::Stalled(why))
            }
            Err(Halt::Unwritable(error)) => self.stall(turn, &refusal(error)),
            // A write may be committed at once, and then nothing else would wake this partition.
            Ok(()) | Err(Halt::Waiting) if turn.log.bounds() != before => Next::Again,
            Err(Halt::Budget) => Next::Again,
            Err(Halt::Waiting) if !matches!(self.step, Step::Rest) || !self.outbox.is_sent() => {
                Next::At(turn.instant.after(SLEEP_MAX))
            }
            Ok(()) | Err(Halt::Waiting) => self.next_wake(turn),
        }
    }

    /// The next answer to a request.
    pub fn poll_reply(&mut self) -> Option<(Origin, PartitionReply)> {
        self.replies.pop_front()
    }

    /// Answers every request, because the leadership ends.
    pub fn abandon(&mut self, error: &PartitionError) {
        let error = DelayError::from(error.clone());
        self.refuse_requests(&error);
        self.outbox.abandon(&error, &mut self.replies);
        debug_assert!(self.requests.is_empty(), "every request has its reply");
    }

    /// The log start may not pass this offset.
    #[must_use]
    pub fn hold(&self) -> Offset {
        self.outbox.hold()
    }

    /// The first offset that a waiting record or a schedule needs. Above the hold and below this, a deletion is only early.
    #[must_use]
    pub fn first_waiting(&self) -> Option<Offset> {
        let pinned = self
            .checkpoints
            .pinned
            .filter(|_| !self.schedules.is_empty());
        let schedule = pinned.or_else(|| self.schedules.first());
        let first = self.blocks.first().into_iter().chain(schedule).min();
        first.filter(|_| self.is_loaded)
    }

    /// How much waits.
    #[must_use]
    pub fn census(&self) -> Census {
        Census {
            records: self.blocks.records(),
            schedules: self.schedules.len() as u64,
            schedule_bytes: self.schedules.bytes() as u64,
        }
    }

    fn work(&mut self, turn: &mut Turn<'_>) -> Result<(), Halt> {
        debug_assert!(self.outbox.is_sent(), "memory is not ahead of the log");
        loop {
            self.step = match std::mem::replace(&mut self.step, Step::Rest) {
                Step::Search(mut search) => match search.run(turn) {
                    Ok(()) => self.restore(turn, *search),
                    Err(halt) => return self.pause(Step::Search(search), halt),
                },
                Step::Rest => Step::Scan(turn.log.bounds().stable),
                Step::Scan(upto) => match self.scan(turn, upto) {
                    Ok(()) => self.begin_pass(turn).map_or(Step::Serve, Step::Pass),
                    Err(halt) => return self.pause(Step::Scan(upto), halt),
                },
                Step::Pass(mut pass) => match self.publish(turn, &mut pass) {
                    Ok(()) => Step::Serve,
                    Err(halt) => return self.pause(Step::Pass(pass), halt),
                },
                Step::Serve => {
                    debug_assert!(
                        !self.progress.is_running(),
                        "requests are served between passes"
                    );
                    self.is_loaded = true;
                    if let Err(halt) = self.outbox.flush(turn) {
                        return self.pause(Step::Serve, halt);
                    }
                    self.write_checkpoint(turn);
                    return self.serve(turn);
                }
            };
        }
    }

    fn pause(&mut self, step: Step, halt: Halt) -> Result<(), Halt> {
        debug_assert!(matches!(self.step, Step::Rest), "one step is in hand");
        self.step = step;
        Err(halt)
    }

    fn stall(&mut self, turn: &Turn<'_>, error: &DelayError) -> Next {
        self.refuse_requests(error);
        Next::Stalled(turn.instant.after(STALL))
    }

    fn next_wake(&mut self, turn: &Turn<'_>) -> Next {
        debug_assert!(matches!(self.step, Step::Rest), "no work is in hand");
        if self.scanned < turn.log.bounds().stable {
            return Next::Again;
        }
        let due = self.earliest();
        if due == i64::MAX && self.requests.is_empty() {
            return Next::Never;
        }
        let left = due.saturating_sub(self.clock.read(turn.instant, turn.wall_ms));
        match u64::try_from(left) {
            Ok(0) | Err(_) => Next::Again,
            Ok(left) => Next::At(
                turn.instant
                    .after(SLEEP_MAX.min(Duration::from_millis(left))),
            ),
        }
    }

    fn earliest(&self) -> i64 {
        self.blocks.earliest().min(self.schedules.earliest())
    }

    /// The first offset that a new leader would need, once everything that was written is committed.
    fn needed_from(&self) -> Offset {
        debug_assert!(self.is_loaded, "a state that is half read holds everything");
        debug_assert!(
            self.checkpoints.pinned <= Some(self.scanned),
            "a checkpoint lies behind the scan"
        );
        let schedule = self.checkpoints.pinned.or_else(|| self.schedules.first());
        let needed = self.blocks.first().into_iter().chain(schedule);
        needed.fold(self.scanned, Offset::min)
    }

    /// Whether a record that is due then has been published or cancelled.
    fn is_over(&self, offset: Offset, due_ms: i64) -> bool {
        self.progress.is_done(offset, due_ms) || self.cancelled.contains_key(&offset)
    }
}

impl Turn<'_> {
    /// The next batches of a range, and the offset after them.
    fn read(&mut self, from: Offset, upto: Offset) -> Result<(Vec<Stored>, Offset), Halt> {
        debug_assert!(from < upto, "the range holds an offset");
        if self.budget == 0 {
            return Err(Halt::Budget);
        }
        // Deleted offsets hold nothing that waits.
        let from = from.max(self.log.bounds().start);
        if from >= upto {
            return Ok((Vec::new(), upto));
        }
        let pieces = match self.log.read(from, upto) {
            Read::Batches(pieces) => pieces,
            Read::Pending => return Err(Halt::Waiting),
            Read::Lost(end) => return Ok((Vec::new(), end.min(upto))),
            Read::Unreadable => return Err(Halt::Unreadable(from)),
        };
        let mut batches = Vec::new();
        for mut piece in pieces {
            self.spend(piece.len());
            while !piece.is_empty() {
                let info = BatchInfo::parse_header(&piece).ok();
                let info = info.filter(|info| info.len() <= piece.len());
                let info = info.ok_or(Halt::Unreadable(from))?;
                batches.push((info, piece.split_to(info.len())));
            }
        }
        let next = batches.last().map_or(upto, |(info, _)| info.end_offset());
        assert!(next > from, "a read moves forward");
        Ok((batches, next))
    }

    /// Even a tiny read costs some work.
    fn spend(&mut self, bytes: usize) {
        self.budget = self.budget.saturating_sub(bytes.max(256));
    }
}

/// A batch of the log.
type Stored = (BatchInfo, Bytes);

fn refusal(error: AppendError) -> DelayError {
    if let AppendError::Partition(error) = error {
        return error.into();
    }
    DelayError::Stalled(error.to_string())
}
