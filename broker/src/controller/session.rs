//! A broker's session with the controller.
//!
//! Owns: registration, heartbeats, the lease, evidence about other brokers, and the handover before a stop.
//! Never: registers before every core has attested its store.
//! Invariants: a core gets a lease only after the metadata on which the lease rests.
//! Source: docs/design/controller.md#sessions, docs/design/controller.md#registration.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use api::replication::Pulse;
use model::ids::{BrokerId, MetaIndex, ShardId, TopicPartition};
use model::time::Instant;

use super::context::Context;
use super::cores::Cores;
use super::countdown::Countdown;
use super::message::{Ack, Heartbeat, Message, Summaries};
use super::{Action, AgentConfig, LEASE_MAX, Note, Process, Refusal, SESSION_TIMEOUT};
use crate::metadata::{BrokerEpoch, DAMAGE_MAX, Damage, Registration, Routes, Standing, shard_of};
use crate::ports::{LogSummary, Notice};

/// How long a stop waits for the controller. Without a quorum no answer comes.
const HANDOVER_MAX: Duration = Duration::from_secs(2);

/// Unanswered heartbeats after which the broker asks others for routes: the length of a lease.
const STRANDED_BEATS: usize = 8;

/// Leases that wait for metadata. Older ones have expired anyway.
const LEASES_WAITING_MAX: usize = 16;

/// Requests for summaries that the cores have not answered. Further ones displace the oldest.
const REQUESTS_OPEN_MAX: usize = 4_096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Starting,
    Serving,
    /// With the deadline of the handover.
    Stopping(Instant),
    Stopped,
    Refused,
}

#[derive(Debug)]
pub(super) struct Session {
    config: AgentConfig,
    pub(super) cores: Cores,
    phase: Phase,
    /// The epoch and the standing of this process in the image.
    registered: Option<(BrokerEpoch, Standing)>,
    /// The newest acknowledgement of the present controller, and when it arrived.
    ack: Option<(Ack, Instant)>,
    leases: VecDeque<(MetaIndex, Instant)>,
    lease_end: Instant,
    countdown: Countdown,
    /// Heartbeats since the last acknowledgement of any controller.
    unanswered: usize,
    /// The index of the newest routes from another broker.
    borrowed: MetaIndex,
    down: BTreeMap<BrokerId, BrokerEpoch>,
    /// The asking broker and its ticket, by the ticket that a core got.
    requests: BTreeMap<u64, (BrokerId, u64)>,
}

impl Session {
    pub(super) fn new(config: AgentConfig) -> Self {
        Self {
            config,
            cores: Cores::default(),
            phase: Phase::Starting,
            registered: None,
            ack: None,
            leases: VecDeque::new(),
            lease_end: Instant::ZERO,
            countdown: Countdown::default(),
            unanswered: 0,
            borrowed: MetaIndex::default(),
            down: BTreeMap::new(),
            requests: BTreeMap::new(),
        }
    }

    pub(super) fn beat(&mut self, context: &mut Context) {
        if matches!(self.phase, Phase::Starting | Phase::Serving) {
            self.cores.beat(context);
            self.ask_for_routes(context);
        }
        self.finish_handover(context);
        self.call(context);
    }

    pub(super) fn handle_cores_started(&mut self, context: &mut Context) {
        debug_assert!(
            self.registered.is_none(),
            "the cores start before the registration"
        );
        self.cores.start(context, self.config.profile.cores);
    }

    pub(super) fn handle_attested(
        &mut self,
        context: &mut Context,
        shard: ShardId,
        damage: Vec<(TopicPartition, Damage)>,
    ) {
        self.cores.handle_attested(shard, damage);
        self.call(context);
    }

    pub(super) fn handle_new_controller(&mut self, context: &mut Context) {
        self.ack = None;
        self.call(context);
    }

    pub(super) fn handle_image(&mut self, context: &mut Context) {
        let own = context
            .registration(context.own)
            .filter(|own| own.profile.is_some());
        let present = own.map(|own| (own.registered_at, own.standing));
        let before = std::mem::replace(&mut self.registered, present);
        match (before, present) {
            (Some(_), None) => self.refuse(context, Refusal::Replaced(context.own.broker)),
            (None, Some((epoch, _))) => self.cores.tell_all(context, &Notice::Registered(epoch)),
            (Some((old, _)), Some((new, _))) => {
                debug_assert_eq!(old, new, "a process keeps its epoch")
            }
            (None, None) => {}
        }
        self.pass_leases(context);
        self.finish_handover(context);
        if before != present {
            self.call(context);
            if self.phase == Phase::Starting && matches!(present, Some((_, Standing::Active))) {
                self.phase = Phase::Serving;
                context.act(Action::Serving);
            }
        }
    }

    pub(super) fn handle_ack(&mut self, context: &mut Context, from: BrokerId, ack: Ack) {
        let is_of_controller =
            (Some(from), ack.term) == (context.quorum.leader, context.quorum.term);
        if !is_of_controller || ack.incarnation != context.own.incarnation {
            return;
        }
        self.unanswered = 0;
        self.countdown.note(context.now, ack.backlog_bytes);
        if let Some(end) = ack.lease {
            if self.leases.len() == LEASES_WAITING_MAX {
                self.leases.pop_front();
            }
            self.leases
                .push_back((ack.index, end.min(context.now.after(LEASE_MAX))));
            self.pass_leases(context);
        }
        // The controller counts a session from the first echo.
        if self.ack.replace((ack, context.now)).is_none() {
            self.call(context);
        }
    }

    pub(super) fn handle_refused(&mut self, context: &mut Context, incarnation: [u8; 16]) {
        if incarnation == context.own.incarnation && self.registered.is_none() {
            self.refuse(context, Refusal::Alive(context.own.broker));
        }
    }

    pub(super) fn handle_peer_down(&mut self, context: &mut Context, broker: BrokerId) {
        if let Some(epoch) = context
            .image
            .broker(broker)
            .map(|state| state.registered_at)
            && self.down.insert(broker, epoch) != Some(epoch)
        {
            for shard in self.cores.responsive() {
                context.act(Action::Notify(shard, Notice::Down(broker, epoch)));
            }
            self.call(context);
        }
    }

    pub(super) fn handle_peer_up(&mut self, context: &mut Context, process: Process) {
        // A link to a new process says nothing in favour of the registered one.
        let is_retracted =
            context.registration(process).is_some() && self.down.remove(&process.broker).is_some();
        if is_retracted || context.quorum.leader == Some(process.broker) {
            self.call(context);
        }
    }

    pub(super) fn handle_stop(&mut self, context: &mut Context) {
        if matches!(self.phase, Phase::Starting | Phase::Serving) {
            self.phase = Phase::Stopping(context.now.after(HANDOVER_MAX));
            self.finish_handover(context);
            self.call(context);
        }
    }

    pub(super) fn handle_summarize(
        &mut self,
        context: &mut Context,
        asker: (BrokerId, u64),
        partitions: &[TopicPartition],
    ) {
        if self.phase != Phase::Serving {
            return;
        }
        debug_assert!(
            self.registered.is_some(),
            "a summary is given under a broker epoch"
        );
        for shard in self.cores.responsive() {
            let is_here = |tp: &TopicPartition| {
                shard_of(tp.topic, tp.partition, self.config.profile.cores) == shard
            };
            let partitions: Vec<_> = partitions.iter().copied().filter(is_here).collect();
            if partitions.is_empty() {
                continue;
            }
            if self.requests.len() == REQUESTS_OPEN_MAX {
                self.requests.pop_first();
            }
            let ticket = context.next_ticket();
            debug_assert!(
                self.requests
                    .last_key_value()
                    .is_none_or(|(last, _)| *last < ticket),
                "tickets rise, so the first request is the oldest"
            );
            self.requests.insert(ticket, asker);
            context.act(Action::Notify(
                shard,
                Notice::Summarize { ticket, partitions },
            ));
        }
        debug_assert!(
            self.requests.len() <= REQUESTS_OPEN_MAX,
            "the open requests are bounded"
        );
    }

    pub(super) fn handle_summaries(
        &mut self,
        context: &mut Context,
        ticket: u64,
        logs: Vec<LogSummary>,
    ) {
        if let (Some((asker, ticket)), Some((epoch, _))) =
            (self.requests.remove(&ticket), self.registered)
        {
            context.send(
                asker,
                Message::Summaries(Summaries {
                    ticket,
                    epoch,
                    logs,
                }),
            );
        }
    }

    pub(super) fn handle_routes(&mut self, context: &mut Context, routes: Routes) {
        if self.phase == Phase::Serving && routes.index > self.borrowed.max(context.image.index()) {
            self.borrowed = routes.index;
            let notice = Notice::Routes(Arc::new(routes));
            self.cores
                .responsive()
                .for_each(|shard| context.act(Action::Notify(shard, notice.clone())));
        }
    }

    pub(super) fn pulse(&self, context: &Context) -> Pulse {
        let ack = self
            .ack
            .as_ref()
            .filter(|(_, at)| context.now.since(*at) < SESSION_TIMEOUT);
        debug_assert!(
            ack.is_none() || context.quorum.leader.is_some(),
            "an acknowledgement is dropped with its controller"
        );
        Pulse {
            controller: ack.and(context.quorum.leader),
            voters: context.quorum.voters.clone(),
            unreachable: self.evidence(context).map(|(broker, _)| broker).collect(),
            lag: ack.map_or_else(|| self.cores.lag(), |(ack, _)| ack.lag.clone()),
            backlog_bytes: ack.map_or(0, |(ack, _)| ack.backlog_bytes),
            time_left: ack.and_then(|_| self.countdown.time_left()),
        }
    }

    /// Asks the other brokers in turn. Clients that only know this broker would otherwise never find the new leaders.
    fn ask_for_routes(&mut self, context: &mut Context) {
        self.unanswered += 1;
        if self.phase != Phase::Serving || self.unanswered < STRANDED_BEATS {
            return;
        }
        debug_assert!(self.registered.is_some(), "a serving broker is registered");
        let others: Vec<_> = context
            .image
            .broker_ids()
            .filter(|id| *id != context.own.broker)
            .collect();
        if let Some(turn) = self.unanswered.checked_rem(others.len()) {
            context.send(
                others[turn],
                Message::Stranded(self.borrowed.max(context.image.index())),
            );
        }
    }

    /// Sends a heartbeat, and the registration while it is missing.
    fn call(&self, context: &mut Context) {
        let Some(controller) = context
            .quorum
            .leader
            .filter(|_| self.phase != Phase::Refused)
        else {
            return;
        };
        debug_assert!(
            self.ack
                .as_ref()
                .is_none_or(|(ack, _)| ack.term == context.quorum.term),
            "only a stamp of this term is echoed"
        );
        // An unregistered voter sends heartbeats too: its echo confirms the controller.
        debug_assert!(
            self.ack
                .as_ref()
                .is_none_or(|(ack, _)| ack.incarnation == context.own.incarnation),
            "only a stamp for this process is echoed"
        );
        let beat = Heartbeat {
            incarnation: context.own.incarnation,
            term: context.quorum.term,
            sent: context.now,
            echo: self.ack.as_ref().map(|(ack, _)| ack.stamp),
            applied: context.image.index(),
            is_stopping: matches!(self.phase, Phase::Stopping(_) | Phase::Stopped)
                && has_heir(context),
            unfit: self.cores.unfit(),
            down: self.evidence(context).collect(),
            lag: self.cores.lag(),
            backlog_bytes: self.cores.backlog_bytes(),
        };
        context.send(controller, Message::Heartbeat(beat));
        if self.phase == Phase::Starting
            && self.registered.is_none()
            && let Some(damage) = self.cores.damage()
        {
            let registration = self.registration(context, damage);
            context.send(controller, Message::Register(Box::new(registration)));
        }
    }

    fn registration(
        &self,
        context: &Context,
        mut damage: Vec<(TopicPartition, Damage)>,
    ) -> Registration {
        debug_assert!(
            damage.is_sorted_by_key(|(_, damage)| *damage),
            "holes are cut off before losses"
        );
        debug_assert_eq!(
            self.phase,
            Phase::Starting,
            "an attestation describes the disk at the start"
        );
        debug_assert!(
            self.registered.is_none(),
            "a process does not replace its own registration"
        );
        debug_assert_eq!(
            self.config.incarnation, context.own.incarnation,
            "the registration and the heartbeats name the same process"
        );
        let is_all_lossy = matches!(damage.get(DAMAGE_MAX), Some((_, Damage::Lossy)));
        damage.truncate(DAMAGE_MAX);
        Registration {
            endpoint: self.config.endpoint.clone(),
            incarnation: self.config.incarnation,
            replaces: context
                .image
                .broker(context.own.broker)
                .map(|old| old.registered_at),
            profile: self.config.profile.clone(),
            is_clean: self.config.is_clean,
            is_all_lossy,
            damage,
        }
    }

    /// The registered processes whose link is down.
    fn evidence(&self, context: &Context) -> impl Iterator<Item = (BrokerId, BrokerEpoch)> {
        let registered = context
            .image
            .registrations()
            .map(|state| (state.id(), state.registered_at));
        registered.filter(|(broker, epoch)| self.down.get(broker) == Some(epoch))
    }

    fn pass_leases(&mut self, context: &mut Context) {
        debug_assert!(
            self.leases.len() <= LEASES_WAITING_MAX,
            "the waiting leases are bounded"
        );
        let before = self.lease_end;
        while let Some((_, end)) = self
            .leases
            .pop_front_if(|(index, _)| *index <= context.image.index())
        {
            self.lease_end = self.lease_end.max(end);
        }
        debug_assert!(
            self.lease_end <= context.now.after(LEASE_MAX),
            "no lease is longer than the maximum"
        );
        if self.lease_end > before && self.phase != Phase::Stopped {
            for shard in self.cores.responsive() {
                context.act(Action::Notify(shard, Notice::Lease(self.lease_end)));
            }
        }
    }

    fn finish_handover(&mut self, context: &mut Context) {
        let Phase::Stopping(deadline) = self.phase else {
            return;
        };
        debug_assert!(
            deadline <= context.now.after(HANDOVER_MAX),
            "the handover is bounded"
        );
        if matches!(self.registered, Some((_, Standing::Active))) && has_heir(context) {
            if context.now < deadline {
                return;
            }
            context.act(Action::Log(Note::NoHandover));
        }
        self.phase = Phase::Stopped;
        context.act(Action::HandedOver);
    }

    fn refuse(&mut self, context: &mut Context, refusal: Refusal) {
        debug_assert!(
            self.registered.is_none(),
            "the registered process is never refused"
        );
        if matches!(self.phase, Phase::Starting | Phase::Serving) {
            self.phase = Phase::Refused;
            context.act(Action::Refused(refusal));
        }
    }
}

/// Whether another broker could take over.
fn has_heir(context: &Context) -> bool {
    context
        .image
        .brokers()
        .any(|other| other.id != context.own.broker)
}
