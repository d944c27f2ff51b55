//! The controller of one Raft term.
//!
//! Owns: the sessions of brokers, their leases, fencing, and the admission of new processes.
//! Never: grants a lease without recent echoes from the broker and from a majority of the voters.
//! Invariants: there is one contact for each registration; a proposal about a broker is repeated at most once a second.
//! Source: docs/design/controller.md#sessions, docs/design/controller.md#registration.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::ids::{BrokerId, MetaIndex, ShardId};
use model::time::Instant;

use super::context::Context;
use super::election::Elections;
use super::homing::Homing;
use super::message::{Ack, Heartbeat, Message, total_lag};
use super::{Action, LEASE_MAX, Note, Process, RETRY_INTERVAL, SESSION_TIMEOUT, growth};
use crate::metadata::{BrokerEpoch, BrokerState, Registration, ReplicaCommand, Standing};

/// A lease ends at most this long after a reading of the controller's clock that was echoed.
const ECHO_VALIDITY: Duration = Duration::from_millis(2_500);

/// The session of the previous controller. The election timeout of at least one second has passed already.
const PREDECESSOR_SESSION: Duration = Duration::from_millis(1_500);

/// A process that was heard within this time counts as present: four heartbeats.
const PRESENCE: Duration = Duration::from_secs(1);

/// Witnesses of a broken link that fence a broker. One alone may be the cause itself.
const WITNESSES: usize = 2;

const _: () = assert!(ECHO_VALIDITY.as_millis() < SESSION_TIMEOUT.as_millis());

/// The controller's knowledge of one registered process.
#[derive(Debug)]
struct Contact {
    epoch: BrokerEpoch,
    /// The newest heartbeat; empty before the first.
    beat: Heartbeat,
    /// When it arrived, or when this contact began.
    heard: Instant,
    expires: Instant,
    /// A witness came forward after the newest heartbeat.
    is_accused: bool,
    /// Another process that claims the broker id, and since when.
    rival: Option<([u8; 16], Instant)>,
}

#[derive(Debug)]
pub(super) struct Controller {
    contacts: BTreeMap<BrokerId, Contact>,
    /// The newest echo of each voter, registered or not.
    echoes: BTreeMap<BrokerId, Instant>,
    /// The proposals about brokers that were made within the retry interval.
    proposed: Vec<(BrokerId, ReplicaCommand, Instant)>,
    pub(super) elections: Elections,
    homing: Homing,
    /// The image in which the last pass over all partitions found nothing to grow.
    scanned: Option<MetaIndex>,
}

impl Controller {
    pub(super) fn new(context: &Context, predecessor: Option<BrokerId>) -> Self {
        debug_assert_eq!(
            context.quorum.leader,
            Some(context.own.broker),
            "only the leader takes office"
        );
        let mut controller = Self {
            contacts: BTreeMap::new(),
            echoes: BTreeMap::new(),
            proposed: Vec::new(),
            elections: Elections::default(),
            homing: Homing::default(),
            scanned: None,
        };
        controller.handle_image(context);
        if let Some(contact) = predecessor.and_then(|broker| controller.contacts.get_mut(&broker)) {
            contact.expires = context.now.after(PREDECESSOR_SESSION);
        }
        controller
    }

    /// Brokers are not to blame for a time in which the controller did not listen.
    pub(super) fn excuse_pause(&mut self, pause: Duration) {
        if pause >= PRESENCE {
            for contact in self.contacts.values_mut() {
                contact.expires = contact.expires.after(pause);
                contact.heard = contact.heard.after(pause);
            }
            self.elections.excuse_pause(pause);
        }
    }

    pub(super) fn handle_image(&mut self, context: &Context) {
        let image = &context.image;
        self.contacts.retain(|id, contact| {
            image
                .broker(*id)
                .is_some_and(|state| state.registered_at == contact.epoch)
        });
        for state in image.registrations() {
            self.contacts.entry(state.id()).or_insert_with(|| Contact {
                epoch: state.registered_at,
                beat: Heartbeat::default(),
                heard: context.now,
                expires: context.now.after(SESSION_TIMEOUT),
                is_accused: false,
                rival: None,
            });
        }
        self.proposed.retain(|(id, command, _)| {
            image
                .broker(*id)
                .is_none_or(|state| *command != set_standing(state, state.standing, &state.unfit))
        });
        debug_assert_eq!(
            self.contacts.len(),
            image.broker_ids().count(),
            "each registration has a contact"
        );
    }

    pub(super) fn beat(&mut self, context: &mut Context) {
        self.proposed
            .retain(|(.., at)| context.now.since(*at) < RETRY_INTERVAL);
        for broker in Arc::clone(&context.image).broker_ids() {
            self.review(context, broker);
        }
        debug_assert!(
            self.scanned <= Some(context.image.index()),
            "the scanned image is not ahead"
        );
        if self.scanned != Some(context.image.index()) {
            self.elections.scan(context);
            let added = growth::plan(&context.image);
            self.scanned = added.is_empty().then(|| context.image.index());
            if !added.is_empty() {
                context.propose(ReplicaCommand::Grow(added));
            }
        }
        self.elections.beat(context);
        let due = self.homing.plan(context.now, &context.image);
        if !due.is_empty() {
            context.propose(ReplicaCommand::Elect(due));
        }
        self.remove_leavers(context);
    }

    /// A removed broker exits, so the quorum must not need it any more.
    fn remove_leavers(&mut self, context: &mut Context) {
        let image = Arc::clone(&context.image);
        for id in image.leaving() {
            let quorum = &context.quorum;
            let has_vote = quorum.voters.contains(&id) || quorum.outgoing.contains(&id);
            if !has_vote && image.replicas_on(id).next().is_none() {
                debug_assert_ne!(id, context.own.broker, "the controller is a voter");
                self.propose(context, id, ReplicaCommand::Remove(id), Note::Removing(id));
            }
        }
    }

    pub(super) fn handle_heartbeat(
        &mut self,
        context: &mut Context,
        from: BrokerId,
        beat: Heartbeat,
    ) {
        debug_assert_eq!(
            context.quorum.leader,
            Some(context.own.broker),
            "a deposed controller grants no lease"
        );
        if beat.term != context.quorum.term || beat.echo > Some(context.now) {
            return;
        }
        if let Some(echo) = beat.echo.filter(|_| context.quorum.voters.contains(&from)) {
            self.echoes.insert(from, echo);
        }
        let Heartbeat {
            incarnation,
            term,
            sent,
            ..
        } = beat;
        let mut lease = None;
        if context
            .registration(Process {
                broker: from,
                incarnation,
            })
            .is_some()
        {
            self.hear(context, from, beat);
            lease = self
                .lease_for(context, from)
                .map(|length| sent.after(length));
        }
        let leaders = self
            .contacts
            .iter()
            .filter(|(id, _)| context.image.is_active(**id));
        let beats = leaders.map(|(_, contact)| &contact.beat);
        let lag = total_lag(beats.clone().flat_map(|beat| &beat.lag));
        let ack = Ack {
            incarnation,
            term,
            stamp: context.now,
            lease,
            index: context.image.index(),
            lag,
            backlog_bytes: beats
                .map(|beat| beat.backlog_bytes)
                .fold(0, u64::saturating_add),
        };
        context.send(from, Message::Ack(ack));
    }

    pub(super) fn handle_register(&mut self, context: &mut Context, new: Box<Registration>) {
        let id = new.endpoint.id;
        let image = Arc::clone(&context.image);
        let old = image.broker(id);
        if old.map(|old| old.registered_at) != new.replaces {
            return;
        }
        if let Some(old) = old.filter(|old| old.incarnation != new.incarnation)
            && !self.is_gone(context, old)
        {
            return self.challenge(context, id, new.incarnation);
        }
        self.propose(
            context,
            id,
            ReplicaCommand::Register(new),
            Note::Registering(id),
        );
    }

    fn hear(&mut self, context: &mut Context, from: BrokerId, beat: Heartbeat) {
        debug_assert!(
            self.contacts.contains_key(&from),
            "the sender is registered"
        );
        let Some(contact) = self
            .contacts
            .get_mut(&from)
            .filter(|contact| contact.beat.sent <= beat.sent)
        else {
            return;
        };
        let accused: Vec<_> = beat
            .down
            .iter()
            .copied()
            .filter(|one| !contact.beat.down.contains(one))
            .collect();
        debug_assert!(
            beat.term == context.quorum.term,
            "an echo of another term is a reading of another clock"
        );
        debug_assert!(
            beat.echo <= Some(context.now),
            "an echo from the future extends no session"
        );
        if let Some(echo) = beat.echo {
            contact.expires = contact.expires.max(echo.after(SESSION_TIMEOUT));
        }
        debug_assert!(contact.heard <= context.now, "a pause is excused only once");
        contact.heard = context.now;
        contact.is_accused = false;
        contact.beat = beat;
        for (broker, epoch) in accused {
            if let Some(suspect) = self
                .contacts
                .get_mut(&broker)
                .filter(|suspect| suspect.epoch == epoch)
            {
                suspect.is_accused = true;
                self.review(context, broker);
            }
        }
        self.review(context, from);
    }

    /// Proposes the standing that a broker should have, if it has another.
    fn review(&mut self, context: &mut Context, id: BrokerId) {
        let image = Arc::clone(&context.image);
        let state = image
            .broker(id)
            .filter(|state| state.profile.is_some() && state.standing != Standing::Stopped);
        let (Some(state), Some(contact)) = (state, self.contacts.get(&id)) else {
            return;
        };
        debug_assert_eq!(
            contact.epoch, state.registered_at,
            "the contact is the registered process"
        );
        debug_assert!(
            contact.expires <= context.now.after(SESSION_TIMEOUT),
            "silence fences a broker within one session"
        );
        let beat = &contact.beat;
        let is_in_touch = beat
            .echo
            .is_some_and(|echo| context.now.since(echo) < SESSION_TIMEOUT - PRESENCE);
        let (standing, unfit, note) = if beat.is_stopping {
            (Standing::Stopped, &[][..], Note::Stopping(id))
        } else if self.is_witnessed_down(context, id) || is_own_predecessor(context, state) {
            (Standing::Fenced, &[][..], Note::Down(id))
        } else if context.now >= contact.expires {
            (Standing::Fenced, &[][..], Note::Silent(id))
        } else if is_in_touch && !contact.is_accused && beat.applied >= state.standing_since {
            (
                Standing::Active,
                &beat.unfit[..],
                Note::Active(id, beat.unfit.clone()),
            )
        } else {
            return;
        };
        debug_assert!(
            standing == Standing::Active || unfit.is_empty(),
            "only an active broker has unfit cores"
        );
        if (standing, unfit) != (state.standing, &state.unfit) {
            self.propose(context, id, set_standing(state, standing, unfit), note);
        }
    }

    fn is_witnessed_down(&self, context: &Context, id: BrokerId) -> bool {
        let Some(suspect) = self.contacts.get(&id).filter(|suspect| suspect.is_accused) else {
            return false;
        };
        let witnesses = self.contacts.values().filter(|witness| {
            context.now.since(witness.heard) < PRESENCE
                && witness.beat.down.contains(&(id, suspect.epoch))
        });
        let others = context
            .image
            .brokers()
            .filter(|other| other.id != id)
            .count();
        witnesses.count() >= others.clamp(1, WITNESSES)
    }

    /// Whether a new process may take the place of a registered one.
    fn is_gone(&self, context: &Context, old: &BrokerState) -> bool {
        debug_assert!(
            self.contacts
                .get(&old.id())
                .is_some_and(|one| one.epoch == old.registered_at),
            "the silence is that of the registered process"
        );
        let is_silent = |contact: &Contact| context.now.since(contact.heard) >= PRESENCE;
        old.standing == Standing::Stopped
            || is_own_predecessor(context, old)
            || self.is_witnessed_down(context, old.id())
            || self.contacts.get(&old.id()).is_none_or(is_silent)
    }

    /// Refuses a claim once the registered process has echoed a later reading of the clock. A heartbeat alone proves
    /// nothing: it may have been under way when its sender was killed.
    fn challenge(&mut self, context: &mut Context, id: BrokerId, claimant: [u8; 16]) {
        debug_assert!(
            self.contacts.contains_key(&id),
            "only a registered process is challenged"
        );
        debug_assert!(
            context
                .registration(Process {
                    broker: id,
                    incarnation: claimant
                })
                .is_none(),
            "a process is not its own rival"
        );
        let Some(contact) = self.contacts.get_mut(&id) else {
            return;
        };
        contact.rival.take_if(|(rival, _)| *rival != claimant);
        let (_, since) = *contact.rival.get_or_insert((claimant, context.now));
        debug_assert!(
            since <= context.now,
            "a live process can echo a later reading"
        );
        if contact.beat.echo > Some(since) {
            context.send(id, Message::Refused(claimant));
        }
    }

    /// The length of the lease that answers a broker's newest heartbeat.
    fn lease_for(&self, context: &Context, id: BrokerId) -> Option<Duration> {
        debug_assert!(
            self.contacts.contains_key(&id),
            "only a registered process gets a lease"
        );
        let is_being_fenced = self.proposed.iter().any(|(broker, command, _)| {
            *broker == id
                && matches!(
                    command,
                    ReplicaCommand::SetStanding {
                        standing: Standing::Fenced,
                        ..
                    }
                )
        });
        if is_being_fenced || !context.image.is_active(id) {
            return None;
        }
        let proven = self
            .contacts
            .get(&id)?
            .beat
            .echo?
            .min(self.confirmed_at(context)?);
        debug_assert!(proven <= context.now, "an echo from the future was dropped");
        let length = proven
            .after(ECHO_VALIDITY)
            .since(context.now)
            .min(LEASE_MAX);
        debug_assert!(
            self.contacts
                .get(&id)
                .is_some_and(|one| length.is_zero() || context.now.after(length) < one.expires),
            "a lease ends before its session"
        );
        (!length.is_zero()).then_some(length)
    }

    /// The latest time at which a majority of the voters still followed this controller.
    fn confirmed_at(&self, context: &Context) -> Option<Instant> {
        let voters = &context.quorum.voters;
        let mut echoes: Vec<Instant> = voters
            .iter()
            .filter_map(|voter| self.echoes.get(voter))
            .copied()
            .collect();
        echoes.sort_unstable();
        debug_assert!(
            echoes.last() <= Some(&context.now),
            "no voter confirms a future time"
        );
        echoes.into_iter().nth_back(voters.len() / 2)
    }

    fn propose(
        &mut self,
        context: &mut Context,
        id: BrokerId,
        command: ReplicaCommand,
        note: Note,
    ) {
        if self
            .proposed
            .iter()
            .any(|(_, earlier, _)| *earlier == command)
        {
            return;
        }
        debug_assert!(
            self.proposed
                .iter()
                .filter(|(broker, ..)| *broker == id)
                .count()
                <= 1,
            "one proposal per broker is remembered"
        );
        self.proposed.retain(|(broker, ..)| *broker != id);
        self.proposed.push((id, command.clone(), context.now));
        context.act(Action::Log(note));
        context.propose(command);
    }
}

/// Whether a registration belongs to the process that had the controller's data directory before.
fn is_own_predecessor(context: &Context, state: &BrokerState) -> bool {
    state.id() == context.own.broker && state.incarnation != context.own.incarnation
}

fn set_standing(state: &BrokerState, standing: Standing, unfit: &[ShardId]) -> ReplicaCommand {
    ReplicaCommand::SetStanding {
        broker: state.id(),
        epoch: state.registered_at,
        standing,
        unfit: unfit.to_vec(),
    }
}
