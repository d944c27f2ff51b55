//! The loop of one data core.
//!
//! Owns: the order of work in a round, spinning and parking.
//! Never: decides what a command means; the machine does.
//! Invariants: every source is bounded per round; `RoundEnd` comes once per round after all inputs; the
//! time is read once per round; the core parks only after it re-checked every queue.
//! Source: ADR-0001, docs/design/runtime.md#contracts, docs/design/runtime.md#the-pump, docs/performance-method.md#rulers.

use std::collections::VecDeque;
use std::net::{TcpListener, TcpStream};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use api::access::Principal;
use api::quota::Till;
use api::{Caller, Command, CommandSink, Origin, Reply};
use broker::{ControlPort, CoreMessage, Guard, Input, Output, Proposal, Router};
use crossbeam_channel::Sender;
use model::fatal::Fatal;
use model::ids::{ConnectionId, ShardId};
use model::limits::guest::COMMANDS_MAX;
use model::limits::pump::{COMMANDS_AHEAD, COMPLETIONS_MAX, CONTROL_MAX, MESH_MAX};
use model::meter::table::{CoreMeters, PumpMeters};
use model::time::{Instant, Now};

mod alarm;
mod game;
mod guard;
mod park;
mod peers;
#[cfg(test)]
mod tests;

use crate::clock::Clock;
use crate::disk::{DirectDisk, Ended, Written};
use crate::guest::Seat;
use crate::links::{Links, is_link};
use crate::mailbox::{Letter, Mailbox};
use crate::mesh::{Mesh, MeshMessage};
use crate::net::{Net, Turn};
use crate::ring::{Completed, Operation, Ring};
use crate::waker::Waker;
use crate::watchdog::Heartbeat;
use park::Spin;

/// A round this long is reported, because it delayed clients.
const LONG_ROUND: Duration = Duration::from_millis(1);
/// Pause before accepting again after an accept failed, for example for lack of descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How long answers may still be sent after the machine stopped.
const LINGER: Duration = Duration::from_secs(1);

/// A core's report to the main thread.
#[derive(Clone, Debug)]
pub enum Report {
    /// Its orderly stop is complete.
    Stopped(ShardId),
    /// The process must end; `on_fatal` was called.
    Fatal(ShardId, Fatal),
}

/// The pure machine a core runs; [`broker::Shard`] in production.
pub trait Machine {
    /// Announces upcoming commands, so that the machine can prefetch state for the first
    /// [`COMMANDS_AHEAD`].
    fn prefetch<'a>(&self, commands: impl Iterator<Item = &'a Command>) {
        drop(commands);
    }
    /// Feeds one event; runs to completion.
    ///
    /// # Errors
    /// The process must end.
    fn handle(&mut self, now: Now, input: Input) -> Result<(), Fatal>;
    /// Next thing to carry out, oldest first.
    fn poll_output(&mut self) -> Option<Output>;
    /// When `Input::Timeout` is next due.
    fn poll_timeout(&self) -> Option<Instant>;
    /// Registers its metrics with those of its core.
    fn show_meters(&self, core: &mut CoreMeters) {
        let _ = core;
    }
    /// The guard of its core; `None` if every command passes.
    fn guard(&self) -> Option<Rc<Guard>> {
        None
    }
    /// Authorizes a command off the guard's fast path, and returns the part that may go to the
    /// owner.
    fn guard_command(
        &mut self,
        now: Now,
        origin: Origin,
        guest: Option<Arc<Principal>>,
        command: Command,
    ) -> Option<Command> {
        let _ = (now, origin, guest);
        Some(command)
    }
    /// The core's quota accounting, if any.
    fn till(&self) -> Option<Rc<dyn Till>> {
        None
    }
}

impl Machine for broker::Shard {
    fn prefetch<'a>(&self, commands: impl Iterator<Item = &'a Command>) {
        broker::Shard::prefetch(self, commands);
    }

    fn handle(&mut self, now: Now, input: Input) -> Result<(), Fatal> {
        Self::handle(self, now, input)
    }

    fn poll_output(&mut self) -> Option<Output> {
        Self::poll_output(self)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        Self::poll_timeout(self)
    }

    fn show_meters(&self, core: &mut CoreMeters) {
        Self::show_meters(self, core);
    }

    fn guard(&self) -> Option<Rc<Guard>> {
        Self::guard(self)
    }

    fn guard_command(
        &mut self,
        now: Now,
        origin: Origin,
        guest: Option<Arc<Principal>>,
        command: Command,
    ) -> Option<Command> {
        Self::guard_command(self, now, origin, guest, command)
    }

    fn till(&self) -> Option<Rc<dyn Till>> {
        Some(Self::till(self))
    }
}

/// The components of one core.
pub(crate) struct Parts<M> {
    pub(crate) machine: M,
    pub(crate) ring: Ring,
    pub(crate) net: Net,
    pub(crate) disk: DirectDisk,
    pub(crate) mesh: Mesh,
    pub(crate) seat: Seat,
    pub(crate) mailbox: Mailbox,
    pub(crate) waker: Arc<Waker>,
    pub(crate) beat: Arc<Heartbeat>,
    pub(crate) router: Router,
    pub(crate) control: Box<dyn ControlPort>,
    pub(crate) listeners: Vec<TcpListener>,
    pub(crate) clock: Clock,
    pub(crate) busy_poll: Duration,
    pub(crate) reports: Sender<Report>,
    pub(crate) meters: Arc<PumpMeters>,
}

/// The phase of an orderly stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stop {
    /// No stop was requested.
    No,
    /// The machine is flushing.
    Asked,
    /// The machine is done; answers are sent until then at the latest.
    Lingering(Instant),
    /// Reported; other cores may still need this one.
    Reported,
    /// The main thread ordered the loop to exit.
    Leave,
}

/// The loop of one core.
pub(crate) struct Pump<M> {
    guard: Option<Rc<Guard>>,
    machine: M,
    ring: Ring,
    net: Net,
    links: Links,
    disk: DirectDisk,
    mesh: Mesh,
    seat: Seat,
    mailbox: Mailbox,
    waker: Arc<Waker>,
    beat: Arc<Heartbeat>,
    router: Router,
    control: Box<dyn ControlPort>,
    clock: Clock,
    spin: Spin,
    now: Now,
    commands: CommandSink,
    // Not taken by the control core yet, oldest first.
    proposals: VecDeque<Proposal>,
    // By door; none once the stop has begun.
    listeners: Vec<Rc<TcpListener>>,
    // The listeners without an accept in the ring, and when each gets one.
    accepts: Vec<(Instant, usize)>,
    // The machine was fed after this round's `RoundEnd`.
    is_behind: bool,
    // A budget of this round was used up.
    has_more: bool,
    stop: Stop,
    reports: Sender<Report>,
    meters: Arc<PumpMeters>,
    // Start of the busy time not yet counted; `None` while idle.
    works_since: Option<Instant>,
    // Only during a game day.
    slow_disk: Option<Box<game::SlowDisk>>,
}

impl<M: Machine> Pump<M> {
    /// A pump that has not run yet.
    pub(crate) fn new(parts: Parts<M>) -> Self {
        let now = parts.clock.now();
        Self {
            guard: parts.machine.guard(),
            machine: parts.machine,
            ring: parts.ring,
            net: parts.net,
            links: Links::default(),
            disk: parts.disk,
            mesh: parts.mesh,
            seat: parts.seat,
            mailbox: parts.mailbox,
            waker: parts.waker,
            beat: parts.beat,
            router: parts.router,
            control: parts.control,
            clock: parts.clock,
            spin: Spin::new(parts.busy_poll),
            now,
            commands: CommandSink::default(),
            proposals: VecDeque::new(),
            accepts: (0..parts.listeners.len())
                .map(|door| (now.instant, door))
                .collect(),
            listeners: parts.listeners.into_iter().map(Rc::new).collect(),
            is_behind: false,
            has_more: true,
            stop: Stop::No,
            reports: parts.reports,
            meters: parts.meters,
            works_since: None,
            slow_disk: None,
        }
    }

    /// Turns until main says to leave.
    ///
    /// # Errors
    /// The process must end.
    pub(crate) fn run(&mut self) -> Result<(), Fatal> {
        self.ring.start(Operation::Event {
            waker: Arc::clone(&self.waker),
            count: Box::default(),
        })?;
        while self.stop != Stop::Leave {
            self.round()?;
            self.rest()?;
        }
        self.beat.promise(None);
        Ok(())
    }

    fn round(&mut self) -> Result<(), Fatal> {
        self.now = self.clock.now();
        self.beat.promise(Some(self.now.instant));
        self.count_round();
        self.has_more = false;
        self.take_completions()?;
        self.take_mesh()?;
        self.take_mail()?;
        self.take_timers()?;
        self.take_guest()?;
        self.carry_out()?;
        self.is_behind = false;
        self.machine.handle(self.now, Input::RoundEnd)?;
        self.carry_out()?;
        self.links.serve_touched(&mut self.ring)?;
        self.serve_listeners()?;
        self.close_dismissed();
        self.net.serve_touched(self.now.instant, &mut self.ring)?;
        self.tell_ended()?;
        self.push_mesh()?;
        self.advance_stop();
        Ok(())
    }

    fn count_round(&mut self) {
        self.count_work(self.now.instant);
        self.works_since = Some(self.now.instant);
        self.meters.rounds.add(1);
    }

    /// Counts busy time up to `now` and starts an idle period.
    fn count_work(&mut self, now: Instant) {
        if let Some(since) = self.works_since.take() {
            let worked = now.since(since);
            self.meters.busy.add_time(worked);
            if worked > LONG_ROUND {
                self.meters.long_rounds.record_span(since, now);
            }
        }
    }

    fn take_completions(&mut self) -> Result<(), Fatal> {
        if self.slow_disk.is_some() {
            return self.take_completions_slowly();
        }
        for _ in 0..COMPLETIONS_MAX {
            let Some(completed) = self.ring.complete() else {
                return Ok(());
            };
            self.take_completion(completed)?;
        }
        self.has_more = true;
        Ok(())
    }

    fn take_completion(&mut self, completed: Completed) -> Result<(), Fatal> {
        let now = self.now.instant;
        match completed {
            Completed::Received {
                connection,
                buffer,
                result,
            } => {
                if is_link(connection) {
                    self.links.received(connection, buffer, result);
                    return self.feed_peer_inputs();
                }
                let began = self.begin_work();
                let mut turn = Turn {
                    now: self.now,
                    commands: &mut self.commands,
                };
                self.net.received(connection, buffer, result, &mut turn);
                self.route(connection)?;
                self.end_work(connection, began);
                Ok(())
            }
            Completed::Sent {
                connection,
                message,
                result,
            } => {
                if is_link(connection) {
                    self.links.sent(connection, message, result);
                    return self.feed_peer_inputs();
                }
                self.net.sent(connection, message, result, now);
                Ok(())
            }
            Completed::Written {
                id,
                buffer,
                len,
                started,
                result,
            } => {
                // A write may complete rounds after the clock was read; its duration must not shrink.
                let ended = self.clock.instant();
                let write = Written {
                    id,
                    buffer,
                    len,
                    started,
                };
                let done = self.disk.written(write, result, ended);
                self.feed_io(done)
            }
            Completed::Read { read, result } => {
                match self.disk.read(read, result, (now, &mut self.ring))? {
                    Some(done) => self.feed_io(done),
                    None => Ok(()),
                }
            }
            Completed::Accepted { door, result } => {
                self.accepted(door, result);
                Ok(())
            }
            Completed::Event { waker, count } => self.ring.start(Operation::Event { waker, count }),
            Completed::WakeFailed { peer } => {
                peer.wake_by_event();
                Ok(())
            }
            // Only the file thread fills, on a ring of its own.
            Completed::Woken | Completed::Filled { .. } => Ok(()),
        }
    }

    fn accepted(&mut self, door: usize, result: Result<TcpStream, i32>) {
        let pause = match result {
            Ok(socket) => {
                self.net.accepted(socket, door, self.now);
                Duration::ZERO
            }
            Err(libc::ECANCELED) if self.listeners.is_empty() => return,
            // The client disconnected before the accept.
            Err(libc::ECONNABORTED | libc::EINTR) => Duration::ZERO,
            Err(errno) => {
                tracing::warn!(
                    errno,
                    connections = self.net.count(),
                    "cannot accept; will retry"
                );
                ACCEPT_PAUSE
            }
        };
        self.accepts.push((self.now.instant.after(pause), door));
    }

    fn serve_listeners(&mut self) -> Result<(), Fatal> {
        while let Some(due) = self
            .accepts
            .iter()
            .position(|(at, _)| *at <= self.now.instant)
        {
            let (_, door) = self.accepts.swap_remove(due);
            if let Some(listener) = self.listeners.get(door).cloned() {
                self.ring.start(Operation::Accept { listener, door })?;
            }
        }
        Ok(())
    }

    fn take_mesh(&mut self) -> Result<(), Fatal> {
        for peer in 0..self.mesh.cores() {
            for taken in 0..MESH_MAX {
                if taken % COMMANDS_AHEAD == 0
                    && let Some(waiting) = self.mesh.waiting(peer, COMMANDS_AHEAD)
                {
                    self.machine.prefetch(waiting.commands());
                }
                let Some(message) = self.mesh.receive(peer) else {
                    break;
                };
                self.take_message(message)?;
                self.has_more |= taken + 1 == MESH_MAX;
            }
        }
        Ok(())
    }

    fn take_message(&mut self, message: MeshMessage) -> Result<(), Fatal> {
        match message {
            MeshMessage::Command { origin, command } => self
                .machine
                .handle(self.now, Input::Command { origin, command }),
            MeshMessage::Reply { origin, reply } => self.reply_home(origin, reply),
        }
    }

    fn take_mail(&mut self) -> Result<(), Fatal> {
        for _ in 0..CONTROL_MAX {
            match self.mailbox.try_receive() {
                None => return Ok(()),
                Some(Letter::Control(message)) => self.take_control(message)?,
                Some(Letter::Link(handover)) => {
                    self.links.adopt(handover);
                    self.feed_peer_inputs()?;
                }
                Some(Letter::File(done)) => {
                    let ended = self.disk.file_done(*done);
                    self.feed_io(ended)?;
                }
                Some(Letter::Parcel(connection, outcome)) => {
                    let mut turn = Turn {
                        now: self.now,
                        commands: &mut self.commands,
                    };
                    self.net.outcome(connection, outcome, &mut turn);
                    self.route(connection)?;
                }
                Some(Letter::Audit(event)) => {
                    self.commands.note(*event);
                    // The id matters only for a principal, and none was introduced.
                    self.take_news(ConnectionId::new(0));
                }
                Some(Letter::Inflict(fault, lifted)) => self.inflict(fault, &lifted),
                Some(Letter::Lift) => self.lift()?,
                Some(Letter::Leave) => self.stop = Stop::Leave,
            }
        }
        self.has_more = true;
        Ok(())
    }

    fn take_control(&mut self, message: CoreMessage) -> Result<(), Fatal> {
        match &message {
            CoreMessage::Delta { image, .. } => self.router.replace_image(Arc::clone(image)),
            CoreMessage::Shutdown => self.begin_stop()?,
            CoreMessage::Proposed { .. }
            | CoreMessage::Invited { .. }
            | CoreMessage::Quorum { .. }
            | CoreMessage::Notice(_) => {}
        }
        self.machine.handle(self.now, Input::Control(message))
    }

    fn begin_stop(&mut self) -> Result<(), Fatal> {
        if self.stop == Stop::No {
            self.stop = Stop::Asked;
            self.listeners.clear();
            self.accepts.clear();
            self.ring.cancel_accepts()?;
        }
        Ok(())
    }

    fn take_timers(&mut self) -> Result<(), Fatal> {
        while let Some(ended) = self.disk.poll_ready() {
            self.feed_io(ended)?;
        }
        if self
            .machine
            .poll_timeout()
            .is_some_and(|at| at <= self.now.instant)
        {
            self.machine.handle(self.now, Input::Timeout)?;
        }
        while let Some(connection) = self.net.poll_hungry() {
            let mut turn = Turn {
                now: self.now,
                commands: &mut self.commands,
            };
            self.net.feed_backlog(connection, &mut turn);
            self.route(connection)?;
        }
        self.net.open_called(self.now);
        self.net.close_held(self.now.instant);
        while let Some(connection) = self.net.poll_due(self.now.instant) {
            let mut turn = Turn {
                now: self.now,
                commands: &mut self.commands,
            };
            self.net.handle_timeout(connection, &mut turn);
            self.route(connection)?;
        }
        while let Some(proposal) = self.proposals.pop_front() {
            if let Err(proposal) = self.control.propose(proposal) {
                self.proposals.push_front(*proposal);
                break;
            }
        }
        Ok(())
    }

    /// Lets sessions that closed in this round cancel their parked commands.
    fn tell_ended(&mut self) -> Result<(), Fatal> {
        loop {
            let mut turn = Turn {
                now: self.now,
                commands: &mut self.commands,
            };
            let Some(connection) = self.net.poll_ended(&mut turn) else {
                return Ok(());
            };
            self.route(connection)?;
            if let Some(guard) = &self.guard {
                guard.leave(connection);
            }
        }
    }

    /// Handles guest commands last, and only a few while clients exhaust a budget.
    fn take_guest(&mut self) -> Result<(), Fatal> {
        let most = if self.has_more { 1 } else { COMMANDS_MAX };
        for _ in 0..most {
            let Some((origin, principal, command)) = self.seat.take_command() else {
                return Ok(());
            };
            self.admit(origin, Some(principal), command)?;
        }
        self.has_more |= self.seat.has_commands();
        Ok(())
    }

    fn feed_io(&mut self, (id, outcome): Ended) -> Result<(), Fatal> {
        self.machine.handle(self.now, Input::Io { id, outcome })
    }

    /// Sends the commands a connection just made to their owners.
    fn route(&mut self, connection: ConnectionId) -> Result<(), Fatal> {
        if self.commands.has_news() {
            self.take_news(connection);
        }
        while !self.commands.is_empty() {
            self.machine.prefetch(self.commands.iter());
            for _ in 0..COMMANDS_AHEAD {
                let Some((ticket, command)) = self.commands.pop() else {
                    break;
                };
                let origin = Origin {
                    caller: Caller {
                        shard: self.router.me(),
                        connection,
                    },
                    ticket,
                };
                self.admit(origin, None, command)?;
            }
        }
        Ok(())
    }

    fn send_to_owner(&mut self, origin: Origin, command: Command) -> Result<(), Fatal> {
        let owner = self.router.owner(&command);
        if owner == self.router.me() {
            self.machine
                .handle(self.now, Input::Command { origin, command })?;
            self.is_behind = true;
        } else {
            self.mesh
                .send(owner, MeshMessage::Command { origin, command });
        }
        Ok(())
    }

    fn reply_home(&mut self, origin: Origin, mut reply: Reply) -> Result<(), Fatal> {
        if let Some(guard) = &self.guard {
            guard.review(self.now, origin, &mut reply);
        }
        if origin.caller.is_guest() {
            self.seat.reply(origin, reply);
            return Ok(());
        }
        if origin.caller.is_broker() {
            let ticket = origin.ticket;
            self.is_behind = true;
            return self
                .machine
                .handle(self.now, Input::Answered { ticket, reply });
        }
        let connection = origin.caller.connection;
        let began = self.begin_work();
        let mut turn = Turn {
            now: self.now,
            commands: &mut self.commands,
        };
        self.net.reply(connection, origin.ticket, reply, &mut turn);
        self.route(connection)?;
        self.end_work(connection, began);
        Ok(())
    }

    /// Reads the clock if a request-time quota is set.
    #[inline]
    fn begin_work(&self) -> Option<Instant> {
        self.net.charges_work().then(|| self.clock.instant())
    }

    #[inline]
    fn end_work(&mut self, connection: ConnectionId, began: Option<Instant>) {
        if let Some(began) = began {
            let worked = self.clock.instant().since(began);
            self.net.worked(connection, worked);
        }
    }

    fn carry_out(&mut self) -> Result<(), Fatal> {
        while let Some(output) = self.machine.poll_output() {
            match output {
                Output::Reply { origin, reply } if origin.caller.shard == self.router.me() => {
                    self.reply_home(origin, reply)?;
                }
                Output::Reply { origin, reply } => {
                    self.mesh
                        .send(origin.caller.shard, MeshMessage::Reply { origin, reply });
                }
                Output::Ask { origin, command } => self.send_to_owner(origin, *command)?,
                Output::Io(io) => self.disk.start(io, self.now.instant, &mut self.ring)?,
                Output::Propose(proposal) => self.propose(proposal),
                Output::Applied(index) => self.control.applied(self.router.me(), index),
                Output::Alarm(alarm) => alarm::report(self.router.me(), &alarm),
                Output::Peer(output) => self.act_on_link(output)?,
                Output::Stopped => self.machine_stopped(),
            }
        }
        Ok(())
    }

    fn propose(&mut self, proposal: Proposal) {
        if !self.proposals.is_empty() {
            self.proposals.push_back(proposal);
        } else if let Err(proposal) = self.control.propose(proposal) {
            self.proposals.push_back(*proposal);
        }
    }

    fn push_mesh(&mut self) -> Result<(), Fatal> {
        let Self {
            mesh, ring, seat, ..
        } = self;
        let mut outcome = Ok(());
        let mut wake = |peer: &Arc<Waker>| {
            let peer = Arc::clone(peer);
            if let Err(fatal) = ring.start(Operation::Wake { peer }) {
                outcome = Err(fatal);
            }
        };
        mesh.flush(&mut wake);
        if let Some(guest) = seat.claim_wakeup() {
            wake(&guest);
        }
        outcome
    }

    fn machine_stopped(&mut self) {
        if matches!(self.stop, Stop::No | Stop::Asked) {
            self.stop = Stop::Lingering(self.now.instant.after(LINGER));
            self.net.begin_stop();
        }
    }

    fn advance_stop(&mut self) {
        let Stop::Lingering(until) = self.stop else {
            return;
        };
        if self.net.count() == 0 || until <= self.now.instant {
            self.stop = Stop::Reported;
            // The main thread may have exited; the report is then not needed.
            drop(self.reports.send(Report::Stopped(self.router.me())));
        }
    }
}
