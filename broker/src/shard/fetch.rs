//! From a fetch command to its answer.
//!
//! Owns: parking, waking and cancelling of fetches; the queue of parked requests to be tried again.
//! Never: decides what is visible; `partition::fetch` does.
//! Invariants: one input causes a bounded number of retries, and one round of searches by time; a fetch that waits for the device is
//! answered by it, whatever its deadline, so that short deadlines cannot starve a reader.
//! Source: docs/design/kafka.md#fetch.

use std::collections::VecDeque;

use api::error::{PartitionError, ReadError};
use api::metadata::TopicKey;
use api::partition::{Fetch, Fetched};
use api::{Origin, PartitionReply};
use model::ids::PartitionId;
use model::time::Now;
use storage::LogId;

use super::directory::Directory;
use super::links::Peers;
use super::{Due, Shard};
use crate::partition::fetch::{FetchStep, empty, try_fetch};
use crate::partition::{FetchNeed, FetchWaiter, Waiters};

/// Parked requests tried again per input; the rest follows with the next input.
const RETRIES_PER_INPUT_MAX: usize = 256;

/// Searches by time per round. One may have to decompress a batch whole, which takes as long as thousands of fetches.
const SEARCHES_PER_ROUND: usize = 1;

/// Parked requests that may be able to go on, oldest wake-up first.
#[derive(Debug)]
pub(super) struct Retries {
    fetches: VecDeque<(LogId, Origin)>,
    /// Each stands for the oldest lookup of a log.
    lookups: VecDeque<LogId>,
    /// Searches by time that this round may still begin.
    searches_left: usize,
}

impl Default for Retries {
    fn default() -> Self {
        Self {
            fetches: VecDeque::new(),
            lookups: VecDeque::new(),
            searches_left: SEARCHES_PER_ROUND,
        }
    }
}

impl Retries {
    pub(super) fn is_empty(&self) -> bool {
        self.fetches.is_empty() && self.lookups.is_empty()
    }

    pub(super) fn push_lookup(&mut self, log: LogId) {
        self.lookups.push_back(log);
    }

    /// A round ended.
    pub(super) fn begin_round(&mut self) {
        self.searches_left = SEARCHES_PER_ROUND;
    }

    /// Takes one of this round's timestamp searches, if one is left and none is queued ahead.
    pub(super) fn may_search(&mut self) -> bool {
        debug_assert!(
            self.searches_left <= SEARCHES_PER_ROUND,
            "unused searches do not add up"
        );
        let may = self.lookups.is_empty() && self.searches_left > 0;
        self.searches_left -= usize::from(may);
        may
    }

    /// The log whose oldest lookup has its turn.
    fn next_lookup(&mut self) -> Option<LogId> {
        self.searches_left.checked_sub(1).and_then(|left| {
            let log = self.lookups.pop_front()?;
            self.searches_left = left;
            Some(log)
        })
    }
}

impl Shard {
    pub(super) fn fetch(&mut self, now: Now, origin: Origin, fetch: Fetch) {
        if fetch.rack.is_some() && self.peers.is_active {
            return match self.locate_near(now, origin, &fetch) {
                Ok(log) => self.advance_fetch(now, log, (origin, fetch)),
                Err(ReadError::Partition(PartitionError::View)) => {
                    self.fetch_view(now, origin, fetch)
                }
                Err(error) => self.reply_fetched(origin, Err(error)),
            };
        }
        match self.locate_leased(now, &fetch.topic, fetch.partition) {
            Ok(log) => self.advance_fetch(now, log, (origin, fetch)),
            Err(error) => self.fetch_unlocated(now, (origin, fetch), error),
        }
    }

    /// A view has no log to locate. Only a backup reads a side log, which no other command can locate.
    #[cold]
    fn fetch_unlocated(
        &mut self,
        now: Now,
        (origin, fetch): (Origin, Fetch),
        error: PartitionError,
    ) {
        if error == PartitionError::View {
            return self.fetch_view(now, origin, fetch);
        }
        let side = self.image.side_for_backup(origin, &fetch);
        match side.and_then(|side| self.directory.log_of(side)) {
            Some(log) => self.advance_fetch(now, log, (origin, fetch)),
            None => self.reply(origin, PartitionReply::Fetched(Err(error.into()))),
        }
    }

    /// Answers a parked fetch with the available data. An already answered one is ignored.
    pub(super) fn cancel_fetch(
        &mut self,
        now: Now,
        origin: Origin,
        (topic, partition): &(TopicKey, PartitionId),
    ) {
        let Some(log) = self
            .find_partition(topic, *partition)
            .and_then(|tp| self.replica_log(tp))
        else {
            return self.cancel_view_fetch(origin);
        };
        let Some(waiter) = self.take_fetch(log, origin) else {
            return;
        };
        debug_assert_eq!(
            waiter.fetch.partition, *partition,
            "a fetch is parked on its own partition"
        );
        let step = match self.directory.get(log) {
            Some(partition) => try_fetch(partition, &mut self.store, now, &waiter.fetch),
            None => self.try_near(now, log, &waiter.fetch),
        };
        let result = match step {
            FetchStep::Done(result) => result,
            FetchStep::Wait(_, bounds) => Ok(empty(&bounds)),
        };
        self.reply_fetched(origin, result);
    }

    pub(super) fn expire_fetch(&mut self, now: Now, log: LogId, origin: Origin) {
        let waiters = waiters_of(&mut self.directory, &mut self.peers, log);
        let Some(waiter) = waiters.and_then(|waiters| waiters.take_fetch(origin)) else {
            return;
        };
        debug_assert_eq!(waiter.need, FetchNeed::Data, "a disk read has no deadline");
        debug_assert!(
            waiter
                .fetch
                .wait_until
                .is_some_and(|until| until <= now.instant),
            "a fetch never expires early"
        );
        debug_assert!(waiter.timer.is_some(), "only a fetch with a timer expires");
        let fetch = Fetch {
            wait_until: None,
            ..waiter.fetch
        };
        self.advance_fetch(now, log, (origin, fetch));
    }

    /// Queues the fetches that wait for a higher watermark.
    pub(super) fn wake_readers(&mut self, log: LogId) {
        self.queue_fetches(log, |need| need == FetchNeed::Data);
        if self.log_watchers > 0 {
            self.wake_watchers(log);
        }
    }

    /// Gives a turn to the machines that follow a log.
    #[inline(never)]
    fn wake_watchers(&mut self, log: LogId) {
        self.wake_delays(log);
        self.wake_keys(log);
        self.wake_views(log);
    }

    /// Queues every fetch: its range or epoch may not be right any more.
    pub(super) fn wake_all_readers(&mut self, log: LogId) {
        self.queue_fetches(log, |_| true);
        self.wake_views(log);
    }

    /// Queues the requests that waited for a disk read.
    pub(super) fn handle_readable(&mut self, log: LogId) {
        self.queue_fetches(log, |need| need == FetchNeed::Device);
        self.queue_lookups(log);
        self.resume_streams(log);
        self.wake_watchers(log);
        self.wake_ids(log);
        self.groups.handle_readable(log);
        self.transactions.handle_readable(log);
    }

    /// Tries a bounded number of queued requests again.
    #[inline(never)]
    pub(super) fn retry_parked(&mut self, now: Now) {
        for _ in 0..RETRIES_PER_INPUT_MAX {
            let Some((log, origin)) = self.retries.fetches.pop_front() else {
                break;
            };
            self.retry_fetch(now, log, origin);
        }
        while let Some(log) = self.retries.next_lookup() {
            self.retry_lookup(now, log);
        }
    }

    fn queue_fetches(&mut self, log: LogId, wakes: impl Fn(FetchNeed) -> bool) {
        if self.queues.is_active {
            self.stir_queues(log);
        }
        let Some(waiters) = waiters_of(&mut self.directory, &mut self.peers, log) else {
            return;
        };
        let retries = &mut self.retries;
        waiters.queue_fetches(wakes, |origin| retries.fetches.push_back((log, origin)));
    }

    fn retry_fetch(&mut self, now: Now, log: LogId, origin: Origin) {
        // Gone if it was cancelled, expired or its partition deleted after it was queued.
        if let Some(waiter) = self.take_fetch(log, origin) {
            self.advance_fetch(now, log, (origin, waiter.fetch));
        }
    }

    fn take_fetch(&mut self, log: LogId, origin: Origin) -> Option<FetchWaiter> {
        let waiter = waiters_of(&mut self.directory, &mut self.peers, log)?.take_fetch(origin)?;
        debug_assert_eq!(
            waiter.timer.is_some(),
            waiter.need == FetchNeed::Data,
            "exactly the fetches that wait for data have a timer"
        );
        if let Some(timer) = waiter.timer {
            let due = self.deadlines.cancel(timer);
            debug_assert_eq!(due, Due::Fetch(log, origin), "the timer is this fetch's");
        }
        Some(waiter)
    }

    fn advance_fetch(&mut self, now: Now, log: LogId, (origin, fetch): (Origin, Fetch)) {
        debug_assert_eq!(
            self.phase,
            super::Phase::Running,
            "a stopping shard has no fetches"
        );
        let step = match self.directory.get_mut(log) {
            Some(partition) => {
                let step = try_fetch(partition, &mut self.store, now, &fetch);
                if let FetchStep::Done(Ok(fetched)) = &step {
                    partition.traffic.fetched_bytes += fetched.bytes as u64;
                }
                step
            }
            None => {
                let step = self.try_near(now, log, &fetch);
                if let FetchStep::Done(Ok(fetched)) = &step {
                    self.meters.fetched_near.add(fetched.bytes as u64);
                }
                step
            }
        };
        let (need, bounds) = match step {
            FetchStep::Done(result) => {
                if let Ok(fetched) = &result {
                    debug_assert_eq!(
                        fetched.records.iter().map(bytes::Bytes::len).sum::<usize>(),
                        fetched.bytes,
                        "the length matches the records"
                    );
                    debug_assert!(
                        fetched.diverging.is_none() || fetched.bytes == 0,
                        "a diverged consumer gets no records"
                    );
                    self.meters.fetched.add(fetched.bytes as u64);
                }
                return self.reply_fetched(origin, result);
            }
            FetchStep::Wait(need, bounds) => (need, bounds),
        };
        let deadline = fetch.wait_until.filter(|until| *until > now.instant);
        let timer = match (need, deadline) {
            (FetchNeed::Device, _) => None,
            (FetchNeed::Data, Some(_)) => deadline,
            (FetchNeed::Data, None) => return self.reply_fetched(origin, Ok(empty(&bounds))),
        };
        let waiters = waiters_of(&mut self.directory, &mut self.peers, log);
        let Some(waiters) = waiters.filter(|waiters| waiters.has_room_for_fetch(origin)) else {
            return self.reply_fetched(origin, Err(PartitionError::Busy.into()));
        };
        assert!(
            !waiters.has_fetch(origin),
            "a ticket is used once while unanswered"
        );
        let timer = timer.map(|until| self.deadlines.insert(until, Due::Fetch(log, origin)));
        waiters.park_fetch(
            origin,
            FetchWaiter {
                fetch,
                timer,
                need,
                is_queued: false,
            },
        );
    }

    pub(super) fn reply_fetched(&mut self, origin: Origin, result: Result<Fetched, ReadError>) {
        self.reply(origin, PartitionReply::Fetched(result));
    }
}

/// The parked requests of a leader, or of a follower that serves consumers.
fn waiters_of<'a>(
    directory: &'a mut Directory,
    peers: &'a mut Peers,
    log: LogId,
) -> Option<&'a mut Waiters> {
    match directory.get_mut(log) {
        Some(partition) => Some(&mut partition.waiters),
        None => peers.standby.get_mut(&log)?.readers.as_deref_mut(),
    }
}
