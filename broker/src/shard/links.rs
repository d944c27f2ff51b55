//! The links of a shard to the cores of other brokers.
//!
//! Owns: dialing, the dispatch of messages, requests between cores, the tick and the end of a round.
//! Never: runs on a broker without peers.
//! Invariants: every request gets one answer or is reported lost; a stream ends with its link.
//! Source: docs/design/replication.md#links.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use model::ids::{ProducerEpoch, ProducerId, TopicPartition};
use model::table::Table;
use model::time::{Instant, Now};
use storage::LogId;

use super::follow::Standby;
use super::inherited::Inherited;
use super::reports::Reports;
use super::{Due, Output, Phase, Shard};
use crate::deadlines::TimerId;
use crate::metadata::BrokerEpoch;
use crate::peer::channel::{Channel, SILENCE_TICKS_MAX};
use crate::peer::message::{Frame, Message, PAYLOAD_BYTES_MAX, Subscribe};
use crate::peer::pace::TICK;
use crate::peer::ration::Ration;
use crate::peer::throttle::Throttle;
use crate::peer::{Asker, FlowLimits, LinkId, PeerCore, PeerInput, PeerOutput, Severity};

/// Unanswered requests to one core.
const ASKS_MAX: usize = 1_024;

/// The pause after a failed dial or a closed link.
const REDIAL_TICKS: usize = 2;

/// A message that the protocol does not allow. It closes the link.
pub(super) type Violation = &'static str;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Dial {
    #[default]
    Idle,
    /// With the ticks until it is given up.
    Dialing(usize),
    /// With the ticks until the next attempt.
    Pausing(usize),
    Open(LinkId),
}

/// The way to a core that this one follows or asks.
#[derive(Debug, Default)]
pub(super) struct Route {
    dial: Dial,
    /// Logs that want to subscribe.
    pub(super) logs: BTreeSet<LogId>,
    /// Requests that wait for the link.
    asks: Vec<(u64, Bytes)>,
}

/// The recent refusals of one producer's batches.
#[derive(Clone, Copy, Debug)]
pub(super) struct Refusal {
    /// When they are forgotten.
    pub(super) until: Instant,
    /// Whether one of the batches had sequence zero.
    pub(super) has_first: bool,
}

/// Everything that a shard keeps for replication, apart from its led partitions.
#[derive(Debug, Default)]
pub(super) struct Peers {
    /// Whether this shard ever had a replicated partition or a link. A single broker tests only this.
    pub(super) is_active: bool,
    /// The registration of this process.
    pub(super) epoch: Option<BrokerEpoch>,
    /// The end of the controller's lease.
    pub(super) lease: Instant,
    pub(super) confirmations: super::confirm::Confirmations,
    pub(super) flow: FlowLimits,
    pub(super) ration: Ration,
    /// The link that last sent catch-up.
    pub(super) last_rationed: Option<LinkId>,
    pub(super) throttle: Throttle,
    pub(super) channels: BTreeMap<LinkId, Channel>,
    pub(super) routes: BTreeMap<PeerCore, Route>,
    /// Subscriptions that wait until the metadata of both ends agrees.
    pub(super) parked: BTreeMap<(TopicPartition, LinkId), Subscribe>,
    /// The replicas that do not lead.
    pub(super) standby: Table<LogId, Box<Standby>>,
    pub(super) standby_logs: BTreeMap<TopicPartition, LogId>,
    /// Elected replicas whose writes have not ended yet.
    pub(super) elected: BTreeSet<LogId>,
    /// Replicas that are about to lead.
    pub(super) heirs: BTreeMap<LogId, super::succession::Heir>,
    /// Followers that may have progress to report.
    pub(super) unacked: Vec<LogId>,
    /// Led partitions that are not at rest.
    pub(super) watched: Vec<LogId>,
    pub(super) last_stream: u64,
    pub(super) reports: Reports,
    pub(super) healing: super::heal::Healing,
    /// Producers with a recently refused batch for some partition.
    pub(super) refusals: BTreeMap<(ProducerId, ProducerEpoch), Refusal>,
    pub(super) inherited: Inherited,
    lost_asks: Vec<u64>,
    /// The timer that asks for another round, and its time.
    next_round: Option<(TimerId, Instant)>,
}

impl Shard {
    /// Replaces the default limits on replication traffic.
    ///
    /// # Panics
    /// If a limit is zero.
    pub fn limit_flow(&mut self, flow: FlowLimits) {
        let least = flow
            .window_bytes
            .min(flow.shared_window_bytes)
            .min(flow.read_bytes);
        assert!(least > 0, "records can flow");
        assert!(flow.gain_bytes_per_s > 0, "a catch-up ends");
        self.peers.flow = flow;
    }

    /// The core that leads a partition.
    pub(super) fn leader_core(&self, tp: TopicPartition) -> Option<PeerCore> {
        let broker = self.image.partition(tp)?.leader?;
        let shard = self.image.core_of(broker, tp)?;
        Some(PeerCore { broker, shard })
    }

    /// Sends a request to another broker. `handle_peer_answer` follows once, after this call has returned.
    pub(super) fn ask_peer(&mut self, now: Now, peer: PeerCore, ticket: u64, payload: Bytes) {
        self.activate_peers(now);
        if self.phase != Phase::Running || payload.len() > PAYLOAD_BYTES_MAX {
            return self.peers.lost_asks.push(ticket);
        }
        let link = self.link_to(peer);
        let queued = &mut self.peers.routes.entry(peer).or_default().asks;
        match link.and_then(|link| self.peers.channels.get_mut(&link)) {
            Some(channel) if channel.asks.len() < ASKS_MAX => {
                let is_new = channel.asks.insert(ticket);
                debug_assert!(is_new, "a ticket is used once while unanswered");
                channel.outbox.push(Message::Ask(ticket, payload));
            }
            None if queued.len() < ASKS_MAX => queued.push((ticket, payload)),
            Some(_) | None => self.peers.lost_asks.push(ticket),
        }
    }

    /// Answers another broker's request, if its link is still open.
    pub(super) fn answer_peer(&mut self, asker: Asker, payload: Bytes) {
        if let Some(channel) = self.peers.channels.get_mut(&asker.link)
            && channel.asks.remove(&asker.ticket)
        {
            channel.outbox.push(Message::Answer(asker.ticket, payload));
        }
    }

    /// The open link to a core. If there is none, dials as soon as that is allowed.
    pub(super) fn link_to(&mut self, peer: PeerCore) -> Option<LinkId> {
        debug_assert_ne!(
            peer.broker, self.config.broker.broker,
            "a link leads to another broker"
        );
        debug_assert!(self.peers.is_active, "ticks watch over a dial");
        let route = self.peers.routes.entry(peer).or_default();
        match route.dial {
            Dial::Open(link) => return Some(link),
            Dial::Dialing(_) | Dial::Pausing(_) => {}
            Dial::Idle => {
                route.dial = Dial::Dialing(SILENCE_TICKS_MAX);
                self.outputs.push_back(Output::Peer(PeerOutput::Dial(peer)));
            }
        }
        None
    }

    pub(super) fn activate_peers(&mut self, now: Now) {
        if !std::mem::replace(&mut self.peers.is_active, true) {
            self.deadlines
                .insert(now.instant.after(TICK), Due::PeerTick);
        }
    }

    #[inline(never)]
    pub(super) fn handle_peer(&mut self, now: Now, input: PeerInput) {
        match input {
            PeerInput::Opened {
                link,
                peer,
                is_dialed,
            } => {
                let is_surplus = is_dialed && matches!(self.dial_of(peer), Dial::Open(_));
                if is_surplus || self.phase != Phase::Running {
                    return self
                        .outputs
                        .push_back(Output::Peer(PeerOutput::Close(link)));
                }
                self.activate_peers(now);
                let old = self
                    .peers
                    .channels
                    .insert(link, Channel::new(peer, now.instant));
                assert!(old.is_none(), "a link id is used once");
                if is_dialed {
                    self.peers.routes.entry(peer).or_default().dial = Dial::Open(link);
                    self.serve_route(now, peer);
                }
            }
            PeerInput::Frame { link, frame } => {
                if let Err(why) = self.handle_frame(now, link, &frame) {
                    self.close_link(now, link, &why);
                }
            }
            PeerInput::Closed { link } => self.forget_link(now, link),
            PeerInput::DialFailed { peer } => {
                if matches!(self.dial_of(peer), Dial::Dialing(_)) {
                    self.pause_route(peer);
                }
            }
        }
    }

    fn handle_frame(&mut self, now: Now, link: LinkId, frame: &Bytes) -> Result<(), String> {
        let Some(channel) = self.peers.channels.get_mut(&link) else {
            return Ok(());
        };
        debug_assert_eq!(self.phase, Phase::Running, "a stopping shard has no links");
        channel.expect_frame(0);
        for message in Frame::open(frame) {
            self.handle_message(now, link, message.map_err(|error| error.to_string())?)?;
        }
        Ok(())
    }

    fn handle_message(
        &mut self,
        now: Now,
        link: LinkId,
        message: Message,
    ) -> Result<(), Violation> {
        let Some(channel) = self.peers.channels.get_mut(&link) else {
            return Ok(());
        };
        let route = self.peers.routes.get(&channel.peer);
        let is_dialed = route.is_some_and(|route| route.dial == Dial::Open(link));
        match (is_dialed, message) {
            (_, Message::Beat(clock, echo)) => channel.handle_beat(now.instant, clock, echo),
            (_, Message::Expect(bytes)) => channel.expect_frame(bytes as usize),
            (true, Message::Feed(stream, feed)) => {
                if let Some(log) = channel.streams.get(&stream).copied() {
                    self.handle_feed(now, log, feed);
                }
            }
            (true, Message::Answer(ticket, payload)) => {
                if !channel.asks.remove(&ticket) {
                    return Err("it answered a request that is not open");
                }
                self.handle_peer_answer(now, ticket, Some(payload));
            }
            (false, Message::Ask(ticket, payload)) => {
                if channel.asks.len() >= ASKS_MAX || !channel.asks.insert(ticket) {
                    return Err("it sent too many requests, or one twice");
                }
                self.handle_peer_ask(now, Asker { link, ticket }, &payload);
            }
            (false, Message::Pull(ticket, pull)) => self.serve_pull(now, (link, ticket), pull, 0),
            (true, Message::Pulled(ticket, answer)) => self.handle_pulled((link, ticket), answer),
            (false, Message::Subscribe(asked)) => self.handle_subscribe(now, link, asked)?,
            (false, Message::Ack(stream, marks)) => self.handle_ack(now, link, stream, marks)?,
            (false, Message::Leave(stream, tp)) => self.handle_leave(now, link, stream, tp),
            (false, Message::Readers(stream, readers)) => {
                self.handle_readers(now, (link, stream), readers);
            }
            (true, Message::Relieve(stream)) => {
                if let Some(log) = channel.streams.get(&stream).copied() {
                    self.handle_relieve(now, log);
                }
            }
            (
                false,
                Message::Feed(..) | Message::Answer(..) | Message::Relieve(_) | Message::Pulled(..),
            )
            | (true, Message::Pull(..))
            | (
                true,
                Message::Ask(..)
                | Message::Subscribe(_)
                | Message::Ack(..)
                | Message::Leave(..)
                | Message::Readers(..),
            ) => {
                return Err("it sent a message in the wrong direction");
            }
        }
        Ok(())
    }

    /// The links that a core has dialed to this one.
    pub(super) fn links_from(&self, peer: PeerCore) -> impl Iterator<Item = &Channel> {
        debug_assert_ne!(
            peer.broker, self.config.broker.broker,
            "a link comes from another broker"
        );
        let own = self.dial_of(peer);
        self.peers
            .channels
            .iter()
            .filter(move |(link, one)| one.peer == peer && own != Dial::Open(**link))
            .map(|(_, channel)| channel)
    }

    fn dial_of(&self, peer: PeerCore) -> Dial {
        self.peers
            .routes
            .get(&peer)
            .map_or(Dial::Idle, |route| route.dial)
    }

    /// Sends what waits for a core, or dials it.
    fn serve_route(&mut self, now: Now, peer: PeerCore) {
        let route = self.peers.routes.entry(peer).or_default();
        if route.logs.is_empty() && route.asks.is_empty() || self.link_to(peer).is_none() {
            return;
        }
        let route = self.peers.routes.entry(peer).or_default();
        let (logs, asks) = (
            std::mem::take(&mut route.logs),
            std::mem::take(&mut route.asks),
        );
        debug_assert!(asks.len() <= ASKS_MAX, "queued requests are bounded");
        for log in logs {
            self.subscribe(log);
        }
        for (ticket, payload) in asks {
            self.ask_peer(now, peer, ticket, payload);
        }
    }

    fn pause_route(&mut self, peer: PeerCore) {
        debug_assert!(
            !matches!(self.dial_of(peer), Dial::Open(link) if self.peers.channels.contains_key(&link)),
            "a dialed link keeps its route"
        );
        let route = self.peers.routes.entry(peer).or_default();
        route.dial = Dial::Pausing(REDIAL_TICKS);
        self.peers
            .lost_asks
            .extend(route.asks.drain(..).map(|(ticket, _)| ticket));
    }

    fn close_link(&mut self, now: Now, link: LinkId, why: &str) {
        if let Some(PeerCore { broker, shard }) = self.peers.channels.get(&link).map(|one| one.peer)
        {
            let text =
                format!("closed a replication link to core {shard} of broker {broker}: {why}");
            self.notify(Severity::Warning, text);
        }
        self.outputs
            .push_back(Output::Peer(PeerOutput::Close(link)));
        self.forget_link(now, link);
    }

    fn forget_link(&mut self, now: Now, link: LinkId) {
        let Some(channel) = self.peers.channels.remove(&link) else {
            return;
        };
        if self.dial_of(channel.peer) == Dial::Open(link) {
            self.pause_route(channel.peer);
            self.peers.lost_asks.extend(channel.asks);
            for log in channel.streams.into_values() {
                self.subscribe_later(log);
            }
        } else {
            self.peers.parked.retain(|(_, on), _| *on != link);
            for log in channel.streams.into_values() {
                self.end_stream(now, log, channel.peer.broker);
            }
        }
    }

    /// Closes all links at the start of the orderly stop. Leaderships were handed over before.
    pub(super) fn stop_links(&mut self, now: Now) {
        debug_assert_eq!(self.phase, Phase::Stopping, "no link opens after this");
        self.release_confirmed(now);
        while let Some(link) = self.peers.channels.keys().next().copied() {
            self.outputs
                .push_back(Output::Peer(PeerOutput::Close(link)));
            self.forget_link(now, link);
        }
        for peer in self.peers.routes.keys().copied().collect::<Vec<_>>() {
            self.pause_route(peer);
        }
        debug_assert!(
            self.peers.parked.is_empty(),
            "a subscription ends with its link"
        );
        self.peers.elected.clear();
        self.dismiss_heirs();
        self.report_lost_asks(now);
    }

    fn report_lost_asks(&mut self, now: Now) {
        for ticket in std::mem::take(&mut self.peers.lost_asks) {
            self.handle_peer_answer(now, ticket, None);
        }
    }

    pub(super) fn tick_peers(&mut self, now: Now) {
        debug_assert!(self.peers.is_active, "a single broker has no ticks");
        if self.phase != Phase::Running {
            return;
        }
        self.deadlines
            .insert(now.instant.after(TICK), Due::PeerTick);
        let channels = self.peers.channels.iter_mut();
        let silent =
            channels.filter_map(|(link, channel)| (!channel.tick(now.instant)).then_some(*link));
        for link in silent.collect::<Vec<_>>() {
            self.close_link(now, link, "it was silent for 3 s");
        }
        for peer in self.peers.routes.keys().copied().collect::<Vec<_>>() {
            let dial = &mut self.peers.routes.entry(peer).or_default().dial;
            match dial {
                Dial::Dialing(1) => self.pause_route(peer),
                Dial::Pausing(1) => *dial = Dial::Idle,
                Dial::Dialing(ticks) | Dial::Pausing(ticks) => *ticks -= 1,
                Dial::Idle | Dial::Open(_) => {}
            }
            self.serve_route(now, peer);
        }
        // A leadership that ended and began again since the last tick is listed twice.
        self.peers.watched.sort_unstable();
        self.peers.watched.dedup();
        for log in std::mem::take(&mut self.peers.watched) {
            self.tick_leader(now, log);
        }
        self.peers
            .refusals
            .retain(|_, refusal| now.instant < refusal.until);
        self.peers.inherited.forget_old(now);
        self.tick_reports();
        self.tick_healing(now);
    }

    /// Sends the frames of this round. The store's writes of the same records follow them.
    #[inline(never)]
    pub(super) fn close_peer_round(&mut self, now: Now) {
        debug_assert!(
            self.peers.standby.len() == self.peers.standby_logs.len(),
            "every standby is indexed"
        );
        self.report_lost_asks(now);
        self.advance_heirs(now);
        self.start_elected(now);
        self.react(now);
        self.release_confirmed(now);
        let more_at = self.push_records(now);
        self.send_acks();
        self.send_requests();
        for (link, channel) in &mut self.peers.channels {
            while let Some(chunks) = channel.outbox.poll_frame() {
                let link = *link;
                self.outputs
                    .push_back(Output::Peer(PeerOutput::Send { link, chunks }));
            }
        }
        if let Some(at) = more_at {
            if let Some((later, _)) = self.peers.next_round.take_if(|(_, due)| *due > at) {
                self.deadlines.cancel(later);
            }
            let timer = || (self.deadlines.insert(at, Due::PeerRound), at);
            self.peers.next_round.get_or_insert_with(timer);
        }
    }

    pub(super) fn begin_peer_round(&mut self) {
        debug_assert!(self.peers.is_active, "the end of the round sends the rest");
        let timer = self.peers.next_round.take();
        debug_assert!(timer.is_some(), "a round is asked for once");
    }
}
