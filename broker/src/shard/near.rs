//! Consumers that read from a follower in their rack.
//!
//! Owns: the leader's choice of a follower, and the conditions under which a follower serves.
//! Never: lets a follower say that an offset is out of range or has diverged; it sends that consumer to the leader.
//! Invariants: a follower serves only below its own high watermark; it has parked fetches only while it has a stream.
//! Source: docs/design/replication.md#near-reads, KIP-392, ADR-0047.

use std::time::Duration;

use api::Origin;
use api::error::{PartitionError, ReadError};
use api::partition::{Fetch, Rack};
use model::ids::{BrokerId, TopicPartition};
use model::time::Now;
use smallvec::SmallVec;
use storage::LogId;

use super::{Due, Shard};
use crate::metadata::PartitionState;
use crate::partition::fetch::{FetchStep, is_in_log};
use crate::partition::hidden::HiddenRun;
use crate::partition::{Visible, Watermark};
use crate::peer::LinkId;
use crate::peer::channel::Stream;
use crate::peer::message::{Message, Readers, StreamId};

/// How long a leader serves the consumers of a follower that has sent one back. They would otherwise go to and fro without
/// records, for as long as the two disagree.
const SHUNNED_FOR: Duration = Duration::from_secs(5);

impl Shard {
    /// Finds the log from which a consumer with a rack reads here.
    #[inline(never)]
    pub(super) fn locate_near(
        &mut self,
        now: Now,
        origin: Origin,
        fetch: &Fetch,
    ) -> Result<LogId, ReadError> {
        debug_assert!(fetch.rack.is_some(), "other clients know no referral");
        let tp = self.find_partition(&fetch.topic, fetch.partition);
        let tp = tp.filter(|tp| self.image.partition(*tp).is_some());
        if let Some(tp) = tp.filter(|tp| self.directory.log_of(*tp).is_none()) {
            let log = self.replica_log(tp);
            return log.ok_or_else(|| self.way_back(tp, fetch));
        }
        let log = self.locate_leased(now, &fetch.topic, fetch.partition)?;
        let Some(follower) = self.choose_follower(now, log, (origin, fetch)) else {
            return Ok(log);
        };
        self.meters.referred.add(1);
        Err(ReadError::Referred(follower))
    }

    /// Tries a fetch once on a replica that does not lead.
    #[inline(never)]
    pub(super) fn try_near(&mut self, now: Now, log: LogId, fetch: &Fetch) -> FetchStep {
        debug_assert!(fetch.rack.is_some(), "other clients read from the leader");
        let Some(standby) = self.peers.standby.get(&log) else {
            model::invariant!("a fetch is answered when its replica goes");
        };
        let (tp, current) = (standby.tp, standby.follower.epoch());
        let is_near = self.rack_of(self.config.broker.broker) == fetch.rack;
        let bounds = self.servable(now, log).filter(|_| is_near);
        let step = match (bounds, fetch.leader_epoch) {
            (Some(_), Some(got)) if got > current => {
                let error = PartitionError::UnknownLeaderEpoch { got, current };
                return FetchStep::Done(Err(error.into()));
            }
            (Some(_), Some(got)) if got < current => {
                return FetchStep::Done(Err(self.way_back(tp, fetch)));
            }
            (Some(bounds), _) if is_in_log((log, &bounds), &self.store, fetch) => {
                // A parked batch may arrive before the metadata that allows it, so a follower always looks.
                Some(HiddenRun::default().try_read((log, bounds), &mut self.store, now, fetch))
            }
            (Some(_) | None, _) => None,
        };
        match step {
            // The leader may be able to read a range that is damaged here.
            None | Some(FetchStep::Done(Err(_))) => {
                if is_near {
                    self.tell_leader(log, Readers::SentBack);
                }
                FetchStep::Done(Err(self.way_back(tp, fetch)))
            }
            Some(step) => {
                debug_assert!(
                    !matches!(&step, FetchStep::Done(Ok(fetched)) if fetched.diverging.is_some()),
                    "only the leader makes a consumer truncate"
                );
                self.tell_leader(log, Readers::Served);
                step
            }
        }
    }

    /// Sends the waiting consumers of a follower back, because its stream ends.
    pub(super) fn dismiss_readers(&mut self, log: LogId) -> Option<()> {
        let standby = self.peers.standby.get_mut(&log)?;
        let (tp, mut readers) = (standby.tp, standby.readers.take()?);
        debug_assert!(
            standby.stream.is_some(),
            "only a follower with a stream serves"
        );
        while let Some((origin, waiter)) = readers.pop_any_fetch() {
            if let Some(timer) = waiter.timer {
                let due = self.deadlines.cancel(timer);
                debug_assert_eq!(due, Due::Fetch(log, origin), "the timer is this fetch's");
            }
            self.reply_fetched(origin, Err(self.way_back(tp, &waiter.fetch)));
        }
        debug_assert!(readers.is_empty(), "only fetches wait on a follower");
        Some(())
    }

    /// Takes a follower's word about its consumers, unless the stream has ended meanwhile.
    pub(super) fn handle_readers(
        &mut self,
        now: Now,
        (link, id): (LinkId, StreamId),
        readers: Readers,
    ) -> Option<()> {
        let channel = self.peers.channels.get(&link)?;
        let log = *channel.streams.get(&id)?;
        let stream = self
            .directory
            .replicated_mut(log)?
            .stream_of(channel.peer.broker)?;
        debug_assert_eq!(
            (stream.link, stream.id),
            (link, id),
            "a follower has one stream"
        );
        match readers {
            Readers::Served => stream.has_readers = true,
            Readers::SentBack => stream.shunned_until = now.instant.after(SHUNNED_FOR),
        }
        self.send_marks(log);
        Some(())
    }

    /// The follower that should serve this fetch instead of the leader.
    fn choose_follower(
        &self,
        now: Now,
        log: LogId,
        (origin, fetch): (Origin, &Fetch),
    ) -> Option<BrokerId> {
        if self.rack_of(self.config.broker.broker) == fetch.rack {
            return None;
        }
        let partition = self.directory.get(log)?;
        let (tp, record) = (partition.tp, self.image.partition(partition.tp)?);
        debug_assert_eq!(
            record.leader,
            Some(self.config.broker.broker),
            "only the leader chooses"
        );
        let streams = partition.replicated.as_ref()?.streams.iter();
        let near = streams.filter(|one| {
            self.rack_of(one.broker) == fetch.rack && self.is_worth_reading(now, (tp, record), one)
        });
        let near: SmallVec<[BrokerId; 4]> = near.map(|one| one.broker).collect();
        let turn = origin
            .caller
            .connection
            .get()
            .wrapping_add(tp.partition.get().into());
        let chosen = *near.get(usize::try_from(turn.checked_rem(near.len() as u64)?).ok()?)?;
        // Every error is the leader's to give.
        partition.check_epoch(fetch.leader_epoch).ok()?;
        let bounds = partition.visible(&self.store)?;
        let is_copied =
            fetch.offset <= bounds.high_watermark && is_in_log((log, &bounds), &self.store, fetch);
        is_copied.then_some(chosen)
    }

    fn is_worth_reading(
        &self,
        now: Now,
        (tp, record): (TopicPartition, &PartitionState),
        stream: &Stream,
    ) -> bool {
        let channel = self.peers.channels.get(&stream.link);
        debug_assert!(channel.is_some(), "a stream ends with its link");
        self.image.may_take_over(stream.broker, tp)
            && !record.removing.contains(&stream.broker)
            && now.instant >= stream.shunned_until
            && channel.is_some_and(|channel| channel.is_prompt(now.instant))
            && self.has_our_listeners(stream.broker)
    }

    /// A client is not told of a broker that lacks its listener, and would ask the leader again for ever.
    fn has_our_listeners(&self, broker: BrokerId) -> bool {
        let listeners = |broker| {
            self.image
                .broker(broker)
                .map_or(&[][..], |one| &one.endpoint.listeners)
        };
        let (ours, theirs) = (listeners(self.config.broker.broker), listeners(broker));
        theirs.is_empty()
            || ours
                .iter()
                .all(|own| theirs.iter().any(|one| one.name == own.name))
    }

    /// What a follower may show; `None` unless it has recent evidence that it is in sync.
    fn servable(&self, now: Now, log: LogId) -> Option<Visible> {
        let standby = self.peers.standby.get(&log)?;
        let (leader, bounds) = (standby.follower.leader_marks()?, self.store.bounds(log)?);
        debug_assert!(
            !self.store.is_cutting(log),
            "a log has no stream during a cut"
        );
        let (own, record) = (self.config.broker.broker, self.image.partition(standby.tp)?);
        // The watermark passes no member of the ISR. That tells a follower the truth even if its metadata is old.
        let is_in_sync = record.isr.contains(&own) && leader.stored <= bounds.stored_upto;
        let has_lease = self
            .peers
            .channels
            .get(&standby.stream?.0)?
            .has_lease(now.instant);
        // Without the controller, this follower would not hear that its leader was deposed, and the link would stay alive.
        let is_informed = now.instant < self.peers.lease;
        if !is_in_sync || !has_lease || !is_informed || record.holed.contains(&own) {
            return None;
        }
        let mut watermark = Watermark::default();
        watermark.raise(self.store.committed_upto(log)?);
        let mut visible = watermark.visible(&bounds);
        // The leader's log start takes a write to become this log's.
        visible.log_start = visible
            .log_start
            .max(leader.start.min(visible.high_watermark));
        visible.last_stable = visible.last_stable.max(visible.log_start);
        Some(visible)
    }

    fn tell_leader(&mut self, log: LogId, readers: Readers) -> Option<()> {
        let standby = self.peers.standby.get_mut(&log)?;
        let (link, stream) = standby.stream?;
        if readers == Readers::Served && standby.readers.is_some() {
            return None;
        }
        if readers == Readers::Served {
            standby.readers = Some(Box::default());
        }
        let channel = self.peers.channels.get_mut(&link)?;
        debug_assert_eq!(
            channel.streams.get(&stream),
            Some(&log),
            "the link knows its streams"
        );
        channel.outbox.push(Message::Readers(stream, readers));
        Some(())
    }

    /// The answer that brings a consumer to the leader. After an error, some clients ask the same follower again for as long as
    /// the leader stays. All of them follow a referral.
    fn way_back(&self, tp: TopicPartition, fetch: &Fetch) -> ReadError {
        debug_assert!(fetch.rack.is_some(), "other clients know no referral");
        match (self.not_leader(tp), fetch.leader_epoch) {
            // The consumer knows better who leads.
            (PartitionError::LedBy(leader), Some(known)) if known > leader.epoch => {
                ReadError::OffsetNotAvailable
            }
            (PartitionError::LedBy(leader), known)
                if known.is_none_or(|known| known == leader.epoch) =>
            {
                ReadError::Referred(leader.endpoint.id)
            }
            (error, _) => error.into(),
        }
    }

    fn rack_of(&self, broker: BrokerId) -> Option<Rack> {
        Rack::named(self.image.rack(broker)?.as_bytes())
    }
}
