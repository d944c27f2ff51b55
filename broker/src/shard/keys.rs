//! The place of key indexes in the shard.
//!
//! Owns: one [`KeyIndex`] per partition that this shard leads and whose topic has `rapidmq.keys.index`; their turns; their
//! memory; the reads and conditional appends that wait for them.
//! Never: runs for another topic, or before a leadership is committed.
//! Invariants: a round does a bounded amount of work. An append follows its verdict at once. Every request is answered once.
//! Source: docs/design/keys.md#turns, ADR-0057.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use api::error::{AppendError, PartitionError, ReadError};
use api::keys::{IndexError, KeyCommand, KeyWish, Version};
use api::partition::{Append, Fetched};
use api::{Origin, PartitionReply};
use bytes::Bytes;
use model::batch::BatchInfo;
use model::limits::keys::{
    CORE_FILTER_BYTES_MAX, CORE_KEYS_MAX, REQUESTS_MAX, ROUND_BYTES_MAX, WAIT_MAX,
};
use model::offset::Offset;
use model::time::{Instant, Now};
use storage::{LogId, ReadBudget, ReadOutcome, Store};

use super::reconcile::Policies;
use super::{Due, Shard};
use crate::deadlines::TimerId;
use crate::delay::{Bounds, Read};
use crate::keys::search::{Reach, Search};
use crate::keys::walk::{Fate, Halt, Log, Turn};
use crate::keys::{Census, KeyIndex, Shape};
use crate::partition::Visible;
use crate::partition::fetch::empty;

/// What a turn or a request costs besides its reads, so that a round serves a bounded number of them.
const TURN_COST_BYTES: usize = 512;

/// The pause after which unfinished work is looked at again: for deadlines, and for a range that is being repaired.
const PAUSE: Duration = Duration::from_millis(100);

/// The partitions of a shard that have a key index.
#[derive(Debug, Default)]
pub(super) struct Keys {
    partitions: BTreeMap<LogId, Box<Indexed>>,
    /// Those that have work, in the order of their turns.
    ready: VecDeque<LogId>,
    /// Whether a timer brings the next round.
    is_armed: bool,
    /// The sum of what the partitions have reported.
    census: Census,
    requests: usize,
}

#[derive(Debug, Default)]
struct Indexed {
    /// `None` until the leadership is committed. Before that the last stable offset may be far too low.
    index: Option<KeyIndex>,
    requests: VecDeque<Request>,
    is_ready: bool,
    /// Whether a fetch waits for the index.
    is_awaited: bool,
    timer: Option<TimerId>,
    census: Census,
}

#[derive(Debug)]
struct Request {
    origin: Origin,
    deadline: Instant,
    job: Job,
}

#[derive(Debug)]
enum Job {
    Get(Search),
    /// From the first offset, once the index has reached the second.
    Snapshot(Offset, Option<Offset>),
    Append(Search, Version, Box<Append>),
}

/// Work that lets an index grow.
type Step = fn(&mut KeyIndex, &mut Turn<'_>) -> Result<(), Halt>;

/// How a request ends.
enum Outcome {
    Read(Fetched),
    Met,
    Conflict(api::keys::Newest),
    Failed(ReadError),
}

/// A partition's log for the time of one turn.
struct StoredLog<'a> {
    store: &'a mut Store,
    now: Now,
    log: LogId,
}

impl Keys {
    /// The index of a partition, once its leadership is committed.
    pub(super) fn index(&self, log: LogId) -> Option<&KeyIndex> {
        self.partitions.get(&log)?.index.as_ref()
    }

    fn has_room(&self) -> bool {
        self.census.keys <= CORE_KEYS_MAX && self.census.filter_bytes <= CORE_FILTER_BYTES_MAX
    }

    /// Takes memory from the largest indexes. Returns whether they may all grow again.
    fn make_room(&mut self) -> bool {
        let mut budget = ROUND_BYTES_MAX;
        while !self.has_room() && budget > 0 {
            let is_crowded = self.census.keys > CORE_KEYS_MAX;
            let largest = self
                .partitions
                .iter_mut()
                .max_by_key(|(_, one)| match is_crowded {
                    true => one.census.keys,
                    false => one.census.filter_bytes,
                });
            let Some((log, Some(index))) = largest.map(|(log, one)| (*log, one.index.as_mut()))
            else {
                model::invariant!("memory belongs to an index");
            };
            if is_crowded {
                index.shed(&mut budget);
            } else if !index.coarsen(&mut budget) {
                // Every filter is as small as it can be.
                return true;
            }
            budget = budget.saturating_sub(self.partitions.len() * 16);
            self.recount(log);
        }
        self.has_room()
    }

    fn recount(&mut self, log: LogId) {
        let census = self.index(log).map(KeyIndex::census).unwrap_or_default();
        if let Some(indexed) = self.partitions.get_mut(&log) {
            let old = std::mem::replace(&mut indexed.census, census);
            self.census.replace(old, census);
        }
    }
}

impl Census {
    const fn replace(&mut self, old: Self, new: Self) {
        self.keys = self.keys - old.keys + new.keys;
        self.filter_bytes = self.filter_bytes - old.filter_bytes + new.filter_bytes;
        self.loading = self.loading - old.loading + new.loading;
        self.overflowed = self.overflowed - old.overflowed + new.overflowed;
    }
}

impl Shard {
    /// Applies a topic's settings to a partition that this shard leads. Idempotent.
    pub(super) fn sync_keys(&mut self, log: LogId, policies: &Policies) {
        if !policies.has_key_index {
            return self.end_keys(log, &ReadError::Index(IndexError::Off));
        }
        debug_assert!(self.directory.get(log).is_some(), "only a leader has one");
        if let Entry::Vacant(place) = self.keys.partitions.entry(log) {
            place.insert(Box::default());
            self.log_watchers += 1;
            self.wake_keys(log);
        }
    }

    /// Drops a partition's index, and refuses its requests.
    pub(super) fn end_keys(&mut self, log: LogId, error: &ReadError) {
        let Some(indexed) = self.keys.partitions.remove(&log) else {
            return;
        };
        self.log_watchers -= 1;
        self.keys.ready.retain(|ready| *ready != log);
        self.keys.census.replace(indexed.census, Census::default());
        self.show_keys();
        if let Some(timer) = indexed.timer {
            let due = self.deadlines.cancel(timer);
            debug_assert_eq!(due, Due::Key(log), "the timer is this partition's");
        }
        for request in indexed.requests {
            self.keys.requests -= 1;
            self.refuse_job(request.origin, &request.job, error.clone());
        }
    }

    #[cold]
    #[expect(
        clippy::boxed_local,
        reason = "the dispatch of all commands frees nothing"
    )]
    pub(super) fn handle_key_command(
        &mut self,
        now: Now,
        origin: Origin,
        command: Box<KeyCommand>,
    ) {
        let job = match command.wish {
            KeyWish::One(key) => Job::Get(Search::new(key, Reach::Committed)),
            KeyWish::Snapshot(from) => Job::Snapshot(from, None),
        };
        match self.locate_leased(now, &command.topic, command.partition) {
            Ok(log) => self.enqueue(now, log, origin, job),
            Err(error) => self.refuse_job(origin, &job, error.into()),
        }
    }

    /// Appends a batch if a key has this version when the index has searched the whole log.
    pub(super) fn append_if_key(
        &mut self,
        now: Now,
        (log, origin): (LogId, Origin),
        (key, version): (Bytes, Version),
        append: Append,
    ) {
        debug_assert!(append.info.producer.is_none(), "it cannot be held back");
        let search = Search::new(key, Reach::Appended);
        self.enqueue(
            now,
            log,
            origin,
            Job::Append(search, version, append.into()),
        );
    }

    /// Wakes the parked fetches of a partition when its index has come further.
    pub(super) fn await_index(&mut self, log: LogId) {
        if let Some(indexed) = self.keys.partitions.get_mut(&log) {
            indexed.is_awaited = true;
        }
    }

    /// Gives a partition a turn in the next round.
    pub(super) fn wake_keys(&mut self, log: LogId) {
        if let Some(indexed) = self.keys.partitions.get_mut(&log)
            && !std::mem::replace(&mut indexed.is_ready, true)
        {
            self.keys.ready.push_back(log);
            self.arm_keys();
        }
    }

    pub(super) fn expire_key_timer(&mut self, log: LogId) {
        let indexed = self.keys.partitions.get_mut(&log);
        let timer = indexed.and_then(|indexed| indexed.timer.take());
        debug_assert!(timer.is_some(), "only a partition with a timer expires");
        self.wake_keys(log);
    }

    /// Gives the ready partitions their turns. It follows the other timers, so that its own timer fires in the next round.
    pub(super) fn run_keys(&mut self, now: Now) {
        debug_assert!(self.keys.is_armed, "its timer has fired");
        let (has_room, mut spent) = (self.keys.make_room(), 0);
        let growth = if has_room { ROUND_BYTES_MAX } else { 0 };
        for _ in 0..self.keys.ready.len() {
            let Some(log) = self.keys.ready.pop_front_if(|_| spent < ROUND_BYTES_MAX) else {
                break;
            };
            spent += TURN_COST_BYTES + self.take_key_turn(now, log, growth);
        }
        self.show_keys();
        self.keys.is_armed = false;
        if !self.keys.ready.is_empty() || !has_room {
            self.arm_keys();
        }
    }

    fn arm_keys(&mut self) {
        if !std::mem::replace(&mut self.keys.is_armed, true) {
            self.deadlines.insert(Instant::ZERO, Due::Keys);
        }
    }

    fn enqueue(&mut self, now: Now, log: LogId, origin: Origin, job: Job) {
        let Some(indexed) = self.keys.partitions.get_mut(&log) else {
            return self.refuse_job(origin, &job, ReadError::Index(IndexError::Off));
        };
        if self.keys.requests >= REQUESTS_MAX {
            return self.refuse_job(origin, &job, PartitionError::Busy.into());
        }
        indexed.requests.push_back(Request {
            origin,
            deadline: now.instant.after(WAIT_MAX),
            job,
        });
        self.keys.requests += 1;
        self.wake_keys(log);
    }

    /// Following, loading and requests each have a budget, so that none starves the others. That of the first two is `growth`.
    /// Returns what they have spent.
    fn take_key_turn(&mut self, now: Now, log: LogId, growth: usize) -> usize {
        debug_assert!(
            self.phase == super::Phase::Running,
            "a stopping shard has no index"
        );
        self.begin_index(log);
        let before = self.keys.index(log).and_then(KeyIndex::indexed_upto);
        let (mut spent, mut halts) = (0, Vec::new());
        let steps: [Step; 2] = [
            |index, turn| index.trim(turn).and_then(|()| index.follow(turn)),
            KeyIndex::load,
        ];
        for step in steps {
            let mut budget = growth;
            let done = self.with_index(now, log, &mut budget, step);
            halts.extend(done.and_then(Result::err));
            spent += growth - budget;
        }
        let mut budget = ROUND_BYTES_MAX;
        self.serve_keys(now, log, &mut budget);
        self.keys.recount(log);
        let has_moved = before != self.keys.index(log).and_then(KeyIndex::indexed_upto);
        let Some(indexed) = self.keys.partitions.get_mut(&log) else {
            model::invariant!("a leadership does not end during a turn");
        };
        if indexed.timer.is_none() && !(halts.is_empty() && indexed.requests.is_empty()) {
            let at = now.instant.after(PAUSE);
            indexed.timer = Some(self.deadlines.insert(at, Due::Key(log)));
        }
        if has_moved && std::mem::take(&mut indexed.is_awaited) {
            self.wake_readers(log);
        }
        if budget == 0 || halts.contains(&Halt::Budget) {
            self.wake_keys(log);
        }
        spent + (ROUND_BYTES_MAX - budget)
    }

    fn begin_index(&mut self, log: LogId) {
        let (Some(indexed), Some(partition)) =
            (self.keys.partitions.get_mut(&log), self.directory.get(log))
        else {
            model::invariant!("a partition that ends is not ready");
        };
        indexed.is_ready = false;
        if indexed.index.is_none() && partition.is_epoch_committed() {
            let stable = partition.visible(&self.store).map(|one| one.last_stable);
            let secret = &self.config.secret;
            indexed.index = stable.map(|stable| KeyIndex::new(secret, stable, Shape::default()));
        }
    }

    /// Works on an index, if it has begun.
    fn with_index<T>(
        &mut self,
        now: Now,
        log: LogId,
        budget: &mut usize,
        work: impl FnOnce(&mut KeyIndex, &mut Turn<'_>) -> T,
    ) -> Option<T> {
        let visible = self.visible(log)?;
        let index = self.keys.partitions.get_mut(&log)?.index.as_mut()?;
        let store = &mut self.store;
        let mut turn = Turn {
            log: &mut StoredLog { store, now, log },
            bounds: Bounds {
                start: visible.log_start,
                stable: visible.last_stable,
                committed: visible.high_watermark,
                end: visible.log_end,
            },
            budget: *budget,
        };
        let result = work(index, &mut turn);
        debug_assert!(turn.budget <= *budget, "work is never refunded");
        *budget = turn.budget;
        Some(result)
    }

    /// Tries each request once. One that must wait goes to the back, and holds up no other.
    fn serve_keys(&mut self, now: Now, log: LogId, budget: &mut usize) {
        let waiting = |keys: &Keys| keys.partitions.get(&log).map(|one| one.requests.len());
        for _ in 0..waiting(&self.keys).unwrap_or(0) {
            let (Some(visible), Some(indexed)) =
                (self.visible(log), self.keys.partitions.get_mut(&log))
            else {
                return;
            };
            let Some(mut request) = indexed.requests.pop_front_if(|_| *budget > 0) else {
                return;
            };
            let before = *budget;
            let work =
                |index: &mut KeyIndex, turn: &mut Turn<'_>| request.job.run(index, turn, &visible);
            let outcome = self.with_index(now, log, budget, work).flatten();
            self.meters.key_lookup_work.add((before - *budget) as u64);
            *budget = budget.saturating_sub(TURN_COST_BYTES);
            let behind = Outcome::Failed(ReadError::Index(IndexError::Behind));
            match outcome.or((request.deadline <= now.instant).then_some(behind)) {
                Some(outcome) => self.conclude(now, log, request, outcome),
                None => {
                    let indexed = self.keys.partitions.entry(log).or_default();
                    indexed.requests.push_back(request);
                }
            }
        }
    }

    fn conclude(&mut self, now: Now, log: LogId, request: Request, outcome: Outcome) {
        let Request { origin, job, .. } = request;
        self.keys.requests -= 1;
        self.meters.key_lookups.add(1);
        match (outcome, job) {
            (Outcome::Failed(error), job) => self.refuse_job(origin, &job, error),
            (Outcome::Read(fetched), _) => {
                self.meters.fetched.add(fetched.bytes as u64);
                let refusal = PartitionReply::Fetched(Err(PartitionError::NotLeader.into()));
                let reply = PartitionReply::Fetched(Ok(fetched));
                self.reply_as_leader(now, (log, origin), reply.into(), refusal.into());
            }
            (Outcome::Conflict(newest), _) => {
                self.meters.conflicts.add(1);
                self.refuse_append(origin, AppendError::KeyConflict { newest });
            }
            // It would wait for the ids, and its condition would not.
            (Outcome::Met, Job::Append(..)) if self.duplicates.is_loading(log) => {
                self.refuse_append(origin, PartitionError::Busy.into());
            }
            (Outcome::Met, Job::Append(.., append)) => self.append(now, origin, *append),
            (Outcome::Met, Job::Get(_) | Job::Snapshot(..)) => {
                model::invariant!("only an append has a condition");
            }
        }
    }

    fn refuse_job(&mut self, origin: Origin, job: &Job, error: ReadError) {
        let Job::Append(..) = job else {
            return self.reply_fetched(origin, Err(error));
        };
        let error = if let ReadError::Partition(error) = error {
            error.into()
        } else if let ReadError::Index(error) = error {
            AppendError::Index(error)
        } else {
            PartitionError::Storage(error.to_string()).into()
        };
        self.refuse_append(origin, error);
    }

    fn show_keys(&self) {
        let census = &self.keys.census;
        debug_assert!(
            census.loading <= self.keys.partitions.len(),
            "an index that has ended is not counted"
        );
        self.meters.index_keys.set_size(census.keys);
        self.meters.index_filters.set_size(census.filter_bytes);
        self.meters.index_loading.set_size(census.loading);
        self.meters.index_overflowed.set_size(census.overflowed);
    }
}

impl Job {
    /// `None` if it must wait.
    fn run(
        &mut self,
        index: &mut KeyIndex,
        turn: &mut Turn<'_>,
        visible: &Visible,
    ) -> Option<Outcome> {
        debug_assert_eq!(turn.bounds.end, visible.log_end, "the bounds are fresh");
        let read = |batches: Vec<Bytes>, last_stable| {
            Outcome::Read(Fetched {
                bytes: batches.iter().map(Bytes::len).sum(),
                records: batches.into(),
                last_stable,
                ..empty(visible)
            })
        };
        let outcome = match self {
            Self::Get(search) => search
                .run(index, turn)
                .map(|found| read(Vec::from_iter(found.batch), visible.last_stable)),
            Self::Append(search, version, _) => {
                let found = search.run(index, turn);
                found.map(|found| match version.is_met_by(found.newest) {
                    true => Outcome::Met,
                    false => Outcome::Conflict(found.newest),
                })
            }
            Self::Snapshot(from, _) if !(visible.log_start..=visible.log_end).contains(from) => {
                Ok(Outcome::Failed(ReadError::OutOfRange {
                    offset: *from,
                    log_start: visible.log_start,
                    log_end: visible.log_end,
                }))
            }
            // The gateway has few readers, so it must not wait here for a whole load.
            Self::Snapshot(..) if index.indexed_upto().is_none() => {
                Ok(Outcome::Failed(ReadError::Index(IndexError::Behind)))
            }
            Self::Snapshot(from, needed) => {
                let needed = *needed.get_or_insert(visible.last_stable);
                let upto = index.indexed_upto().filter(|_| index.is_ready(needed))?;
                index
                    .snapshot(turn, *from)
                    .map(|batches| read(batches, upto))
            }
        };
        match outcome {
            Ok(outcome) => Some(outcome),
            Err(Halt::Budget | Halt::Waiting) => None,
            Err(Halt::Unreadable(offset) | Halt::Lost(offset, _)) => {
                Some(Outcome::Failed(ReadError::Damaged { offset }))
            }
            Err(Halt::TooLarge(offset)) => {
                let why = format!(
                    "only a Kafka client can read the large record {offset}; fix: write its key again, or delete it"
                );
                Some(Outcome::Failed(PartitionError::Storage(why).into()))
            }
        }
    }
}

impl Log for StoredLog<'_> {
    fn read(&mut self, from: Offset, bytes_max: usize) -> Read {
        let budget = ReadBudget {
            bytes_max,
            at_least_one: true,
        };
        match self
            .store
            .read(self.now, self.log, from, Offset::MAX, budget)
        {
            // The read has met only emptied batches, and has ended at the hidden range. The log has more behind that.
            ReadOutcome::Ready { bytes: 0, .. } if self.store.hides_above(self.log, from) => {
                Read::Unreadable
            }
            ReadOutcome::Ready { records, .. } => Read::Batches(records.into_vec()),
            ReadOutcome::Pending => Read::Pending,
            // Another replica may repair the range.
            ReadOutcome::Damaged(_) if self.store.is_replicated(self.log) => Read::Unreadable,
            ReadOutcome::Damaged(at) => {
                let hole = self.store.holes(self.log).find(|hole| hole.contains(&at));
                hole.map_or(Read::Unreadable, |hole| Read::Lost(hole.end))
            }
        }
    }

    fn fate(&self, batch: &BatchInfo) -> Fate {
        debug_assert!(!batch.is_control, "a marker has no fate");
        let Some(writer) = batch.producer.filter(|_| batch.is_transactional) else {
            return Fate::Kept;
        };
        let (store, base) = (&*self.store, batch.base_offset);
        let known = store.producer(self.log, writer.id);
        let open = known.and_then(|known| known.transaction);
        if open.is_some_and(|first| first <= base) {
            return Fate::Undecided;
        }
        let aborted = store.aborted_in(self.log, base, base.next());
        match aborted.iter().any(|one| one.producer == writer.id) {
            true => Fate::Aborted,
            false => Fate::Kept,
        }
    }
}
