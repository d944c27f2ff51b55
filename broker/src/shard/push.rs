//! Sending records to followers.
//!
//! Owns: the order and the amount of what each link carries in a round.
//! Never: copies a batch; visits a partition that has nothing to send.
//! Invariants: live records go first and have credit of their own; streams of one class take turns.
//! Source: docs/design/replication.md#flow-control.

use model::ids::BrokerId;
use model::offset::Offset;
use model::time::{Instant, Now};
use smallvec::SmallVec;
use storage::{LogId, ReplicaRead};

use super::Shard;
use crate::peer::LinkId;
use crate::peer::channel::{Channel, Class};
use crate::peer::message::{Feed, Message, StreamId};
use crate::peer::pace::Sending;

/// Reads in one turn of a stream that catches up. A long turn uses what the store has read ahead.
const CATCH_UP_TURN_READS: usize = 32;

/// A round and a window of catch-up grow by this multiple of the live traffic, so that they never hold it below the producers' rate.
const CATCH_UP_LEAD: usize = 2;

impl Shard {
    /// Notes a client's batch, which makes catch-up step back.
    pub(super) fn note_append(&mut self, now: Now, log: LogId, bytes: usize) {
        debug_assert!(self.peers.is_active, "a single broker has no catch-up");
        self.peers.ration.note_append(now.instant);
        let replicated = self.directory.replicated_mut(log);
        for stream in replicated.into_iter().flat_map(|one| &mut one.streams) {
            stream.owed_bytes = stream.owed_bytes.saturating_add(bytes);
        }
    }

    /// Queues the streams of a partition that have records to send.
    pub(super) fn queue_streams(&mut self, log: LogId, log_end: Offset) {
        let Some(replicated) = self.directory.replicated_mut(log) else {
            return;
        };
        for stream in &mut replicated.streams {
            assert!(stream.sent_upto <= log_end, "a leader never truncates");
            let Some(follower) = replicated.leader.follower(stream.broker) else {
                continue;
            };
            let class = match replicated.leader.is_counted(follower) {
                true => Class::Live,
                false => Class::CatchUp,
            };
            if stream.sent_upto < log_end
                && stream.queued.replace(class) != Some(class)
                && let Some(channel) = self.peers.channels.get_mut(&stream.link)
            {
                stream.turn_bytes = 0;
                match class {
                    Class::Live => channel.live.ready.push_back(stream.id),
                    // A follower that has reached the log end stays there, and can join while others copy their backlog.
                    Class::CatchUp => channel.catch_up.ready.push_front(stream.id),
                }
            }
        }
    }

    /// Resumes the streams that waited for a read of this log.
    pub(super) fn resume_streams(&mut self, log: LogId) {
        for stream in self
            .directory
            .replicated(log)
            .into_iter()
            .flat_map(|one| &one.streams)
        {
            if let (Some(class), Some(channel)) =
                (stream.queued, self.peers.channels.get_mut(&stream.link))
            {
                channel.lane(class).resume(stream.id);
            }
        }
    }

    /// Fills the frames of this round. Returns when another round could send more.
    pub(super) fn push_records(&mut self, now: Now) -> Option<Instant> {
        let flow = self.peers.flow;
        let has_work = |channel: &Channel| {
            !(channel.live.ready.is_empty() && channel.catch_up.ready.is_empty())
        };
        let busy = self
            .peers
            .channels
            .iter()
            .filter(|(_, channel)| has_work(channel));
        let mut links: SmallVec<[LinkId; 16]> = busy.map(|(link, _)| *link).collect();
        let mut live_bytes = 0;
        for link in &links {
            live_bytes += self.push_lane(now, *link, Class::Live, flow.window_bytes);
        }
        let budget = flow.read_bytes + CATCH_UP_LEAD * live_bytes;
        // The links share one ration, so they take turns at being first.
        let served = links.partition_point(|link| Some(*link) <= self.peers.last_rationed);
        links.rotate_left(served);
        for link in links {
            if self.push_lane(now, link, Class::CatchUp, budget) > 0 {
                self.peers.last_rationed = Some(link);
            }
        }
        let is_ready = |class| {
            self.peers
                .channels
                .values()
                .any(|one| self.can_send(one, class))
        };
        let catch_up_at =
            || is_ready(Class::CatchUp).then(|| self.peers.ration.opens_at().max(now.instant));
        is_ready(Class::Live)
            .then_some(now.instant)
            .or_else(catch_up_at)
    }

    fn can_send(&self, channel: &Channel, class: Class) -> bool {
        let flow = &self.peers.flow;
        match class {
            Class::Live => channel.live.can_send(flow.window_bytes),
            Class::CatchUp if !channel.catch_up.can_send(flow.window_bytes) => false,
            Class::CatchUp if !channel.live.is_busy() => true,
            Class::CatchUp => {
                // Live records queue behind these bytes, in the socket and on the follower's disk.
                let live: usize = self
                    .peers
                    .channels
                    .values()
                    .map(|one| one.live.in_flight)
                    .sum();
                channel
                    .catch_up
                    .can_send(flow.shared_window_bytes + CATCH_UP_LEAD * live)
            }
        }
    }

    /// Returns the bytes that were sent.
    fn push_lane(&mut self, now: Now, link: LinkId, class: Class, budget: usize) -> usize {
        let mut sent = 0;
        // A read returns a little less than it may, and the remainder is not worth another.
        while sent <= budget.saturating_sub(self.peers.flow.read_bytes / 2)
            && (class == Class::Live || self.peers.ration.opens_at() <= now.instant)
            && self
                .peers
                .channels
                .get(&link)
                .is_some_and(|channel| self.can_send(channel, class))
            && let Some(channel) = self.peers.channels.get_mut(&link)
            && let Some(id) = channel.lane(class).ready.pop_front()
        {
            sent += self.push_stream(now, link, id, class).unwrap_or(0);
        }
        sent
    }

    /// Sends one read of a log, unless the stream has ended or changed its class since it was queued.
    fn push_stream(&mut self, now: Now, link: LinkId, id: StreamId, class: Class) -> Option<usize> {
        let read_bytes = self.peers.flow.read_bytes;
        let allowed = self
            .throttled_bytes(now, (link, id), class)?
            .min(read_bytes);
        let channel = self.peers.channels.get_mut(&link)?;
        let (log, broker) = (*channel.streams.get(&id)?, channel.peer.broker);
        let replicated = self.directory.replicated_mut(log)?;
        let (high, has_producers) = (replicated.leader.high(), !replicated.for_leader.is_empty());
        let stream = replicated
            .stream_of(broker)
            .filter(|one| one.queued == Some(class))?;
        debug_assert_eq!(
            (stream.link, stream.id),
            (link, id),
            "a follower has one stream"
        );
        let from = stream.sent_upto;
        let (records, bytes, upto) = match self.store.read_for_replica(now, log, from, allowed) {
            ReplicaRead::Ready {
                records,
                bytes,
                upto,
            } if bytes > 0 => (records, bytes, upto),
            ReplicaRead::Pending => {
                channel.lane(class).reading.push(id);
                return None;
            }
            obstacle => {
                // If the stream does not end, the next tick queues it again.
                stream.queued = None;
                self.pass_obstacle(now, log, broker, &obstacle);
                return None;
            }
        };
        debug_assert!(
            bytes == records.iter().map(bytes::Bytes::len).sum::<usize>(),
            "the credit matches the records"
        );
        channel.outbox.push_append(id, (from, high), &records);
        let gained = stream.charge(channel, class, upto, bytes);
        if class == Class::CatchUp {
            let rate = self.peers.flow.gain_bytes_per_s;
            self.peers.ration.charge(now.instant, gained, rate);
        }
        if let Some(told) = &mut stream.told {
            debug_assert!(told.stored <= high, "the watermark only rises");
            told.stored = high;
        }
        let (lane, has_more) = (channel.lane(class), upto < self.store.bounds(log)?.log_end);
        if has_more || class == Class::Live {
            lane.mark_busy();
        }
        if !has_more {
            // Duplicates and refused batches were counted too.
            (stream.queued, stream.owed_bytes) = (None, 0);
        } else if class == Class::CatchUp && stream.turn_bytes < CATCH_UP_TURN_READS * read_bytes {
            lane.ready.push_front(id);
        } else {
            stream.turn_bytes = 0;
            lane.ready.push_back(id);
        }
        if has_producers {
            self.answer_producers(now, log);
        }
        self.charge_throttle(log, broker, class, bytes);
        Some(bytes)
    }

    /// Ends a stream whose next records are gone, and tells the follower where to go on.
    fn pass_obstacle(
        &mut self,
        now: Now,
        log: LogId,
        broker: BrokerId,
        read: &ReplicaRead,
    ) -> Option<()> {
        let feed = match read {
            ReplicaRead::BelowStart => {
                let origin = self.store.origin(log)?;
                Feed::StartOver(origin.start, origin.producers)
            }
            ReplicaRead::Gap(gap) if !self.has_intact_successor(log)? => {
                Feed::Gap(gap.epoch, gap.upto)
            }
            ReplicaRead::Gap(_) => return self.yield_to_eligible(log, broker),
            ReplicaRead::Unavailable | ReplicaRead::Ready { .. } | ReplicaRead::Pending => {
                return None;
            }
        };
        let stream = self.directory.replicated_mut(log)?.stream_of(broker)?;
        let channel = self.peers.channels.get_mut(&stream.link)?;
        debug_assert!(
            !matches!(feed, Feed::StartOver(to, _) | Feed::Gap(_, to) if to <= stream.sent_upto),
            "the follower moves forward"
        );
        channel.outbox.push(Message::Feed(stream.id, feed));
        self.end_stream(now, log, broker);
        Some(())
    }

    /// Whether an intact replica will replace this leader because of its hole. The hole must not spread meanwhile.
    fn has_intact_successor(&self, log: LogId) -> Option<bool> {
        let record = self.image.partition(self.directory.get(log)?.tp)?;
        let mut others = record
            .isr
            .iter()
            .chain(&record.elr)
            .filter(|one| Some(**one) != record.leader);
        let is_intact = |one: &BrokerId| !record.holed.contains(one);
        Some(self.store.summary(log)?.health.is_holed && others.any(is_intact))
    }

    fn yield_to_eligible(&mut self, log: LogId, broker: BrokerId) -> Option<()> {
        let replicated = self.directory.replicated_mut(log)?;
        let hole = replicated.stream_of(broker)?.sent_upto;
        let is_yielding = self.image.is_active(broker) && replicated.leader.try_yield(broker, hole);
        is_yielding.then(|| self.send_request(log, Sending::First))?
    }
}
