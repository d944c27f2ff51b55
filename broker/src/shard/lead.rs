//! The followers of the partitions that a shard leads.
//!
//! Owns: their subscriptions and acknowledgements, and the tick of a leadership.
//! Never: refuses a subscription. It waits until the metadata of one end changes, so no back-off delays a failover.
//! Invariants: a stream is known to its link and to its partition, or to neither.
//! Source: docs/design/replication.md#the-leader.

use model::ids::{BrokerId, TopicPartition};
use model::offset::Offset;
use model::time::Now;
use storage::LogId;

use super::Shard;
use super::links::Violation;
use crate::peer::channel::Stream;
use crate::peer::leader::{Progress, Request, Verdict};
use crate::peer::lineage::Stored;
use crate::peer::message::{Feed, Marks, Message, StreamId, Subscribe};
use crate::peer::pace::{Cause, Fitness, Sending};
use crate::peer::{LinkId, PeerCore, Severity};

/// Waiting subscriptions of one shard. This is far above the followers of all partitions that a core can hold.
const PARKED_MAX: usize = 1 << 20;

impl Shard {
    pub(super) fn handle_subscribe(
        &mut self,
        now: Now,
        link: LinkId,
        asked: Subscribe,
    ) -> Result<(), Violation> {
        if self.try_subscription(now, link, &asked).is_none() {
            if self.peers.parked.len() >= PARKED_MAX {
                return Err("too many subscriptions wait for metadata");
            }
            self.peers.parked.insert((asked.tp, link), asked);
        }
        Ok(())
    }

    /// Tries the waiting subscriptions of one partition again, or those of all.
    pub(super) fn retry_subscriptions(&mut self, now: Now, tp: Option<TopicPartition>) {
        let parked = match tp {
            Some(tp) => self
                .peers
                .parked
                .range((tp, LinkId(0))..=(tp, LinkId(u64::MAX))),
            None => self.peers.parked.range(..),
        };
        let parked: Vec<_> = parked.map(|((_, link), asked)| (*link, *asked)).collect();
        for (link, asked) in parked {
            debug_assert!(
                self.peers.channels.contains_key(&link),
                "a subscription ends with its link"
            );
            if self.try_subscription(now, link, &asked).is_some() {
                self.peers.parked.remove(&(asked.tp, link));
            }
        }
    }

    /// Answers a subscription; `None` if it must wait.
    fn try_subscription(&mut self, now: Now, link: LinkId, asked: &Subscribe) -> Option<()> {
        let channel = self.peers.channels.get(&link)?;
        let broker = channel.peer.broker;
        let is_current = self.image.broker(broker)?.registered_at == asked.broker_epoch;
        if !is_current || channel.streams.contains_key(&asked.stream) {
            return None;
        }
        let log = self.directory.log_of(asked.tp)?;
        let leader = &mut self.directory.replicated_mut(log)?.leader;
        let verdict = leader.subscribe(broker, asked, &Stored(&self.store, log))?;
        self.remove_stream(log, broker);
        debug_assert!(
            self.directory.get(log)?.leader_epoch == asked.leader_epoch,
            "a stream belongs to one epoch"
        );
        let channel = self.peers.channels.get_mut(&link)?;
        match verdict {
            Verdict::Accepted => {
                let bounds = self.store.bounds(log)?;
                debug_assert!(asked.end <= bounds.log_end, "an accepted log is a prefix");
                let replicated = self.directory.replicated_mut(log)?;
                replicated
                    .pace
                    .connect(replicated.leader.follower(broker)?, bounds.stored_upto);
                replicated
                    .streams
                    .push(Stream::new(broker, link, asked.stream, asked.end));
                channel.streams.insert(asked.stream, log);
                self.send_marks(log);
            }
            Verdict::Diverging(epoch, end) => {
                channel
                    .outbox
                    .push(Message::Feed(asked.stream, Feed::Diverging(epoch, end)));
            }
            Verdict::StartOver => {
                let origin = self.store.origin(log)?;
                let feed = Feed::StartOver(origin.start, origin.producers);
                channel.outbox.push(Message::Feed(asked.stream, feed));
            }
        }
        // The follower would soon have copied what it lost, and its disk would go unnoticed.
        if self
            .directory
            .replicated_mut(log)?
            .leader
            .try_report_lossy()
        {
            self.send_request(log, Sending::First);
        }
        self.advance_leader(now, log);
        Some(())
    }

    pub(super) fn handle_ack(
        &mut self,
        now: Now,
        link: LinkId,
        id: StreamId,
        marks: Marks,
    ) -> Result<(), Violation> {
        // The stream may have ended while the acknowledgement travelled.
        if let Some(channel) = self.peers.channels.get_mut(&link)
            && let Some(log) = channel.streams.get(&id).copied()
            && let Some(replicated) = self.directory.replicated_mut(log)
            && let Some(stream) = replicated.stream_of(channel.peer.broker)
        {
            debug_assert_eq!(
                (stream.link, stream.id),
                (link, id),
                "a follower has one stream"
            );
            if marks.stored > stream.sent_upto {
                return Err("it acknowledged records that were not sent");
            }
            stream.refund(channel, marks.stored);
            replicated
                .leader
                .acknowledge(channel.peer.broker, id, marks);
            self.advance_leader(now, log);
        }
        Ok(())
    }

    pub(super) fn handle_leave(
        &mut self,
        now: Now,
        link: LinkId,
        id: StreamId,
        tp: TopicPartition,
    ) {
        self.peers.parked.remove(&(tp, link));
        if let Some(channel) = self.peers.channels.get(&link)
            && let Some(log) = channel.streams.get(&id)
        {
            self.end_stream(now, *log, channel.peer.broker);
        }
    }

    pub(super) fn end_stream(&mut self, now: Now, log: LogId, broker: BrokerId) {
        self.remove_stream(log, broker);
        if let Some(replicated) = self.directory.replicated_mut(log) {
            replicated.leader.disconnect(broker);
            self.advance_leader(now, log);
        }
    }

    fn remove_stream(&mut self, log: LogId, broker: BrokerId) {
        if let Some(replicated) = self.directory.replicated_mut(log)
            && let Some(at) = replicated
                .streams
                .iter()
                .position(|one| one.broker == broker)
        {
            let stream = replicated.streams.swap_remove(at);
            self.release_stream(stream);
        }
    }

    pub(super) fn release_stream(&mut self, mut stream: Stream) {
        if let Some(channel) = self.peers.channels.get_mut(&stream.link) {
            stream.refund(channel, Offset::MAX);
            let listed = channel.streams.remove(&stream.id);
            debug_assert!(listed.is_some(), "the link knows its streams");
            debug_assert!(
                !channel.streams.is_empty()
                    || channel.live.in_flight + channel.catch_up.in_flight == 0,
                "a link without streams has all its credit"
            );
        }
    }

    /// Tells the followers the marks that they do not know yet.
    pub(super) fn send_marks(&mut self, log: LogId) {
        let (Some(replicated), Some(bounds)) =
            (self.directory.replicated_mut(log), self.store.bounds(log))
        else {
            return;
        };
        let marks = Marks {
            stored: replicated.leader.high(),
            start: bounds.log_start,
            cleaned: replicated.cleaned,
            purged: self.store.purged_upto(log),
            ..Marks::default()
        };
        debug_assert!(
            marks.start <= marks.stored,
            "only committed records are deleted"
        );
        for stream in &mut replicated.streams {
            if stream.told.replace(marks) != Some(marks)
                && let Some(channel) = self.peers.channels.get_mut(&stream.link)
            {
                channel
                    .outbox
                    .push(Message::Feed(stream.id, Feed::Marks(marks)));
            }
        }
    }

    pub(super) fn tick_leader(&mut self, now: Now, log: LogId) -> Option<()> {
        debug_assert!(
            self.phase == super::Phase::Running,
            "a leader that closed its links blames no follower"
        );
        let (tp, bounds) = (self.directory.get(log)?.tp, self.store.bounds(log)?);
        let cause = self.cause_of_lag(now, tp, log);
        let replicated = self.directory.replicated_mut(log)?;
        replicated.pace.cause = cause.unwrap_or_default();
        debug_assert!(replicated.is_watched, "a partition is listed once");
        let fitness = |follower: &Progress| {
            let registered = self
                .image
                .broker(follower.broker)
                .map(|one| one.registered_at);
            let is_fit = registered == Some(follower.broker_epoch())
                && self.image.is_fit(follower.broker, tp);
            let mut channels = self.peers.channels.values();
            let is_busy =
                channels.any(|one| one.peer.broker == follower.broker && one.catch_up.is_busy());
            match (is_fit, is_busy) {
                (false, _) => Fitness::Unfit,
                (true, true) => Fitness::Busy,
                (true, false) => Fitness::Fit,
            }
        };
        let sending = replicated
            .pace
            .tick(&mut replicated.leader, &bounds, fitness);
        if sending != Sending::No {
            self.send_request(log, sending);
        }
        self.advance_leader(now, log);
        self.expire_producers(now, log);
        self.send_marks(log);
        let (replicated, bounds) = (self.directory.replicated_mut(log)?, self.store.bounds(log)?);
        replicated.is_watched = !replicated.for_all.is_empty()
            || !replicated.pace.is_at_rest(&replicated.leader, &bounds);
        self.peers
            .watched
            .extend(replicated.is_watched.then_some(log));
        Some(())
    }

    /// The cause that the links of all members agree on, if all of them lag.
    fn cause_of_lag(&self, now: Now, tp: TopicPartition, log: LogId) -> Option<Cause> {
        let replicated = self.directory.replicated(log)?;
        let followers = replicated.leader.followers().iter();
        let mut members = followers.filter(|one| one.is_in_sync).map(|one| one.broker);
        if members.clone().any(|one| replicated.pace.lag(one) == 0) {
            return None;
        }
        let channel_of = |broker| {
            let stream = replicated.streams.iter().find(|one| one.broker == broker)?;
            debug_assert!(
                self.peers.channels.contains_key(&stream.link),
                "a stream ends with its link"
            );
            self.peers.channels.get(&stream.link)
        };
        let window = self.peers.flow.window_bytes;
        let is_saturated =
            |broker| channel_of(broker).is_some_and(|one| one.live.is_saturated(window));
        if members.clone().all(is_saturated) {
            return Some(Cause::Load);
        }
        let is_at_fault = |broker| match channel_of(broker) {
            // With nothing in flight, the leader may be unable to read its log.
            Some(channel) => channel.is_prompt(now.instant) && channel.live.in_flight > 0,
            None => self.image.core_of(broker, tp).is_some_and(|shard| {
                self.links_from(PeerCore { broker, shard })
                    .any(|one| one.is_prompt(now.instant))
            }),
        };
        members.all(is_at_fault).then_some(Cause::Followers)
    }

    pub(super) fn send_request(&mut self, log: LogId, sending: Sending) -> Option<()> {
        debug_assert!(self.is_registered(), "only a registered process leads");
        let partition = self.directory.get(log)?;
        let (tp, leader) = (partition.tp, &partition.replicated.as_ref()?.leader);
        debug_assert!(leader.request().is_some(), "there is a request to send");
        let (request, change) = (leader.request()?, leader.change(self.peers.epoch?)?);
        self.request_change(tp, change);
        if sending == Sending::First {
            let (severity, text) = describe(request);
            self.notify_about(tp, severity, &text);
        }
        Some(())
    }
}

/// The line for the operator's log.
fn describe(request: Request) -> (Severity, String) {
    match request {
        Request::Expand(broker, _) => (
            Severity::Info,
            format!("broker {broker} has caught up; asking to add it to the in-sync replicas"),
        ),
        Request::Shrink(broker) => (
            Severity::Warning,
            format!(
                "broker {broker} does not acknowledge in time; asking to remove it from the in-sync replicas"
            ),
        ),
        Request::Lossy(broker) => (
            Severity::Error,
            format!(
                "broker {broker} has lost records that it acknowledged, and copies them again; check that its disk honours flushes"
            ),
        ),
        Request::Yield => (
            Severity::Warning,
            "this leader cannot read some uncommitted records; it leaves the in-sync replicas and drops them".to_owned(),
        ),
        Request::Resign => (
            Severity::Warning,
            "no follower acknowledges in time; asking for another leader".to_owned(),
        ),
    }
}
