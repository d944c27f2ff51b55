//! Connections of one data core.
//!
//! Owns: every connection accepted by this core, its buffers, its memory reservation and its timers.
//! Never: reads beyond its memory reservation (A9), or keeps a connection that makes no progress.
//! Invariants: a connection has at most one receive and one send in flight; a closed connection is
//! removed at once, and pending operations keep its descriptor open; every session is notified of
//! its close once.
//! Source: ARCHITECTURE.md#produce, docs/design/runtime.md#limits, docs/design/runtime.md#overload.

use std::collections::VecDeque;
use std::net::{SocketAddr, TcpStream};
use std::os::fd::AsRawFd;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use api::access::{ANONYMOUS, Authorizer};
use api::quota::{Quota, Till};
use api::session::Parcel;
use api::{CommandSink, ConnectionContext, Reply, SessionError, Ticket};
use broker::admission::Admission;
use bytes::BytesMut;
use model::fatal::Fatal;
use model::ids::{ConnectionId, ShardId};
use model::limits::CONNECTIONS_PER_SHARD_MAX;
use model::meter::table::CoreMeters;
use model::time::{Instant, Now};

pub(crate) mod connection;
pub(crate) mod farewell;
mod held;
pub(crate) mod jobs;
pub(crate) mod listener;
mod lobby;
pub(crate) mod report;
#[cfg(test)]
mod tests;
pub(crate) mod timers;

use crate::ring::{Message, Ring};
use connection::{Connection, Ending, Memory};
use held::Held;
use jobs::JobSlot;
use listener::Door;
use lobby::{Arrival, Lobby};
use report::Reporter;
use timers::Timers;

/// Network settings of one core.
#[derive(Clone)]
pub(crate) struct NetConfig {
    /// This core.
    pub(crate) shard: ShardId,
    /// The number of cores.
    pub(crate) shards: u16,
    /// One per listener.
    pub(crate) doors: Vec<Door>,
    /// Bytes of requests that may be in memory at a time.
    pub(crate) memory_bytes: usize,
    /// Descriptors of the process that may be in use when a connection comes; the others are for files.
    pub(crate) descriptors_max: u64,
    /// Runs work that is too slow for this core.
    pub(crate) jobs: JobSlot,
    /// This core's metrics.
    pub(crate) meters: CoreMeters,
    /// Quota accounting.
    pub(crate) till: Option<Rc<dyn Till>>,
    /// The guard of this core.
    pub(crate) authorizer: Option<Rc<dyn Authorizer>>,
}

/// The connections of one core.
pub(crate) struct Net {
    config: NetConfig,
    slots: Vec<Slot>,
    free: Vec<u32>,
    count: usize,
    memory: Admission,
    waiting: VecDeque<ConnectionId>,
    dirty: Vec<ConnectionId>,
    hungry: Vec<ConnectionId>,
    timers: Timers,
    reporter: Reporter,
    /// Ended connections whose sessions were not told yet.
    ended: VecDeque<Box<Connection>>,
    held: Held,
    lobby: Lobby<Accepted>,
    is_stopping: bool,
}

/// A socket that has no session yet.
struct Accepted {
    socket: TcpStream,
    peer: SocketAddr,
    local: SocketAddr,
    door: Door,
}

#[derive(Default)]
struct Slot {
    generation: u32,
    connection: Option<Box<Connection>>,
}

impl Net {
    /// No connection yet.
    pub(crate) fn new(config: NetConfig) -> Self {
        let memory = Admission::new(config.memory_bytes);
        let descriptors = usize::try_from(config.descriptors_max).unwrap_or(usize::MAX);
        let slots = CONNECTIONS_PER_SHARD_MAX.min(descriptors / usize::from(config.shards));
        Self {
            config,
            slots: Vec::new(),
            free: Vec::new(),
            count: 0,
            memory,
            waiting: VecDeque::new(),
            dirty: Vec::new(),
            hungry: Vec::new(),
            timers: Timers::default(),
            reporter: Reporter::default(),
            ended: VecDeque::new(),
            held: Held::default(),
            lobby: Lobby::new(slots),
            is_stopping: false,
        }
    }

    /// Connections now.
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Takes a new connection.
    pub(crate) fn accepted(&mut self, socket: TcpStream, door: usize, now: Now) {
        let Some(door) = self
            .config
            .doors
            .get(door)
            .filter(|_| !self.is_stopping)
            .cloned()
        else {
            return;
        };
        if self.count >= CONNECTIONS_PER_SHARD_MAX {
            return self.refuse("connection limit of this core reached", now);
        }
        // The kernel assigns the lowest free descriptor, so its number shows how many are in use.
        // The broker would have to exit if none were left for the next journal file.
        if u64::try_from(socket.as_raw_fd()).is_ok_and(|used| used >= self.config.descriptors_max) {
            return self.refuse("too many open files: allow more, `ulimit -n`", now);
        }
        let (Ok(peer), Ok(local)) = (socket.peer_addr(), socket.local_addr()) else {
            // The client has already reset the connection.
            return;
        };
        let wait = self.wait_of(peer, now.instant);
        if !wait.is_zero() {
            return self.held.hold(socket, now.instant.after(wait));
        }
        let accepted = Accepted {
            socket,
            peer,
            local,
            door,
        };
        if !accepted.door.has_handshake {
            return self.open(accepted, now);
        }
        match self.lobby.arrive(peer.ip(), accepted, now.instant) {
            Arrival::Begins(accepted) => self.open(accepted, now),
            Arrival::Waits => {}
            Arrival::Refused => self.refuse("too many connections have not logged in yet", now),
        }
    }

    /// Opens the connections whose turn to log in has come.
    pub(crate) fn open_called(&mut self, now: Now) {
        while let Some(accepted) = self.lobby.poll_called() {
            match self.is_stopping || self.count >= CONNECTIONS_PER_SHARD_MAX {
                true => self.lobby.leave(accepted.peer.ip(), now.instant),
                false => self.open(accepted, now),
            }
        }
    }

    fn refuse(&mut self, reason: &str, now: Now) {
        self.config.meters.pump.refused.add(1);
        self.reporter.report(now.instant, None, &reason);
    }

    fn open(&mut self, accepted: Accepted, now: Now) {
        let Accepted {
            socket,
            peer,
            local,
            door,
        } = accepted;
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push(Slot::default());
            u32::try_from(self.slots.len() - 1).unwrap_or(u32::MAX)
        });
        let Some(slot) = self.slots.get_mut(index as usize) else {
            return;
        };
        // The two highest bits are for callers that are no connections: guests, and the broker itself (V9).
        slot.generation = (slot.generation + 1) & (u32::MAX >> 2);
        let id = ConnectionId::new(u64::from(slot.generation) << 32 | u64::from(index));
        let context = ConnectionContext {
            connection: id,
            shard: self.config.shard,
            shards: self.config.shards,
            peer,
            local,
            meters: Arc::clone(&self.config.meters.door),
            user: door.is_anonymous.then(|| ANONYMOUS.into()),
            till: self.config.till.clone(),
            authorizer: self.config.authorizer.clone(),
        };
        let session = (door.factory)(context, now);
        let mut connection = Connection::new(id, socket, peer, session, now.instant);
        connection.enter(&door, now.instant);
        slot.connection = Some(Box::new(connection));
        self.count += 1;
        self.touch(id);
    }

    /// How long to hold a connection that exceeds its address's rate before closing it; zero if it
    /// is admitted.
    fn wait_of(&self, peer: SocketAddr, now: Instant) -> Duration {
        let till = self.config.till.as_ref().filter(|till| till.edition() > 0);
        let wait = till.map_or(Duration::ZERO, |till| till.admit(now, peer.ip()));
        if !wait.is_zero() {
            let quota = (Quota::Connections.number(), Quota::Connections.name());
            self.config.meters.door.count_wait(quota, wait);
        }
        wait
    }

    /// Closes connections that were refused and have waited long enough.
    pub(crate) fn close_held(&mut self, now: Instant) {
        self.held.close_due(now);
    }

    /// Whether any request-time quota is set.
    #[inline]
    pub(crate) fn charges_work(&self) -> bool {
        let till = self.config.till.as_ref();
        till.is_some_and(|till| till.charges_work())
    }

    /// Charges core time to a connection.
    pub(crate) fn worked(&mut self, id: ConnectionId, worked: Duration) {
        if let Some(connection) = self.find_connection(id) {
            connection.worked(worked);
        }
    }

    fn find_connection(&mut self, id: ConnectionId) -> Option<&mut Connection> {
        let index = usize::try_from(id.get() & u64::from(u32::MAX)).ok()?;
        let connection = self.slots.get_mut(index)?.connection.as_deref_mut()?;
        (connection.id() == id).then_some(connection)
    }

    fn touch(&mut self, id: ConnectionId) {
        if self.find_connection(id).is_some_and(Connection::mark_dirty) {
            self.dirty.push(id);
        }
    }

    /// Takes the end of a receive.
    pub(crate) fn received(
        &mut self,
        id: ConnectionId,
        buffer: BytesMut,
        result: Result<usize, i32>,
        turn: &mut Turn<'_>,
    ) {
        let Some(connection) = self.find_connection(id) else {
            return;
        };
        match connection.received(buffer, result, turn) {
            Ok(()) => self.touch(id),
            Err(ending) => self.close(id, &ending, turn.now.instant),
        }
    }

    /// Takes the end of a send.
    pub(crate) fn sent(
        &mut self,
        id: ConnectionId,
        message: Box<Message>,
        result: Result<usize, i32>,
        now: Instant,
    ) {
        let Some(connection) = self.find_connection(id) else {
            return;
        };
        match connection.sent(message, result, now) {
            Ok(()) => self.touch(id),
            Err(ending) => self.close(id, &ending, now),
        }
    }

    /// Feeds a reply to its connection, if that still exists.
    pub(crate) fn reply(
        &mut self,
        id: ConnectionId,
        ticket: Ticket,
        reply: Reply,
        turn: &mut Turn<'_>,
    ) {
        let Some(connection) = self.find_connection(id) else {
            return;
        };
        connection.reply(ticket, reply, turn);
        self.touch(id);
    }

    /// Feeds the result of a connection's job, if that still exists.
    pub(crate) fn outcome(&mut self, id: ConnectionId, outcome: Parcel, turn: &mut Turn<'_>) {
        if let Some(connection) = self.find_connection(id) {
            connection.outcome(outcome, turn);
            self.touch(id);
        }
    }

    /// The next connection whose timer is due.
    pub(crate) fn poll_due(&mut self, now: Instant) -> Option<ConnectionId> {
        while let Some((at, id)) = self.timers.pop_due(now) {
            if self
                .find_connection(id)
                .is_some_and(|connection| connection.disarm(at))
            {
                return Some(id);
            }
        }
        None
    }

    /// Lets a connection look at the time.
    pub(crate) fn handle_timeout(&mut self, id: ConnectionId, turn: &mut Turn<'_>) {
        let Some(connection) = self.find_connection(id) else {
            return;
        };
        match connection.handle_timeout(turn) {
            Ok(()) => self.touch(id),
            Err(ending) => self.close(id, &ending, turn.now.instant),
        }
    }

    /// The next connection that has room for requests it received earlier.
    pub(crate) fn poll_hungry(&mut self) -> Option<ConnectionId> {
        self.hungry.pop()
    }

    /// Whether [`Self::poll_hungry`] or [`Self::open_called`] has something.
    pub(crate) fn has_hungry(&self) -> bool {
        !self.hungry.is_empty() || self.lobby.has_called()
    }

    /// Hands a connection's waiting requests to its session.
    pub(crate) fn feed_backlog(&mut self, id: ConnectionId, turn: &mut Turn<'_>) {
        if let Some(connection) = self.find_connection(id) {
            connection.feed_backlog(turn);
            self.touch(id);
        }
    }

    /// When the next timer is due.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let timers = [self.timers.next(), self.held.next()];
        timers.into_iter().flatten().min()
    }

    /// Stops accepting, and closes each connection once its queued responses are sent.
    pub(crate) fn begin_stop(&mut self) {
        self.is_stopping = true;
        for index in 0..self.slots.len() {
            let connection = self
                .slots
                .get_mut(index)
                .and_then(|slot| slot.connection.as_mut());
            if let Some(connection) = connection {
                connection.stop();
                let id = connection.id();
                self.touch(id);
            }
        }
    }

    /// Starts the pending sends, receives and timers of touched connections.
    ///
    /// # Errors
    /// The ring refuses submissions altogether.
    pub(crate) fn serve_touched(&mut self, now: Instant, ring: &mut Ring) -> Result<(), Fatal> {
        while let Some(id) = self.dirty.pop() {
            if let Some(connection) = self.find_connection(id) {
                connection.clear_dirty();
            }
            self.serve(id, now, ring)?;
        }
        self.serve_waiting(now, ring)?;
        let meters = &self.config.meters.pump;
        meters.connections.set_size(self.count);
        meters.request_memory.set_size(self.memory.used());
        Ok(())
    }

    fn serve(&mut self, id: ConnectionId, now: Instant, ring: &mut Ring) -> Result<(), Fatal> {
        let index = usize::try_from(id.get() & u64::from(u32::MAX)).unwrap_or(usize::MAX);
        let Some(slot) = self.slots.get_mut(index) else {
            return Ok(());
        };
        let Some(connection) = slot.connection.as_deref_mut().filter(|c| c.id() == id) else {
            return Ok(());
        };
        connection.start_job(&mut self.config.jobs, now);
        if connection.has_just_logged_in() && connection.leave_lobby() {
            self.lobby.leave(connection.peer().ip(), now);
        }
        match connection.serve(now, &mut self.memory, ring)? {
            Ok(next) => {
                if next.memory == Memory::Short && connection.mark_waiting() {
                    self.waiting.push_back(id);
                }
                for at in next.timers.into_iter().flatten() {
                    self.timers.arm(at, id);
                }
                if next.is_hungry {
                    self.hungry.push(id);
                }
            }
            Err(ending) => self.close(id, &ending, now),
        }
        Ok(())
    }

    /// Lets connections that wait for memory try again, oldest first, until one must wait on.
    fn serve_waiting(&mut self, now: Instant, ring: &mut Ring) -> Result<(), Fatal> {
        for _ in 0..self.waiting.len() {
            let Some(id) = self.waiting.pop_front() else {
                return Ok(());
            };
            let Some(connection) = self.find_connection(id) else {
                continue;
            };
            connection.clear_waiting();
            self.serve(id, now, ring)?;
            if self.waiting.back() == Some(&id) {
                self.waiting.rotate_right(1);
                return Ok(());
            }
        }
        Ok(())
    }

    /// Ends a connection at once.
    pub(crate) fn dismiss(&mut self, id: ConnectionId, reason: &str, now: Instant) {
        self.close(
            id,
            &Ending::Session(SessionError::Closed(reason.to_owned())),
            now,
        );
    }

    fn close(&mut self, id: ConnectionId, ending: &Ending, now: Instant) {
        let index = u32::try_from(id.get() & u64::from(u32::MAX)).unwrap_or(u32::MAX);
        let Some(slot) = self.slots.get_mut(index as usize) else {
            return;
        };
        let Some(mut connection) = slot.connection.take_if(|connection| connection.id() == id)
        else {
            return;
        };
        self.free.push(index);
        self.count -= 1;
        if connection.leave_lobby() {
            self.lobby.leave(connection.peer().ip(), now);
        }
        self.memory.release(connection.reserved());
        if let Some(reason) = ending.reason() {
            self.reporter.report(now, Some(connection.peer()), &reason);
        }
        connection.shut_down();
        self.ended.push_back(connection);
    }

    /// Notifies the session of the next closed connection. Returns that connection's id, for the
    /// commands that the session emits.
    pub(crate) fn poll_ended(&mut self, turn: &mut Turn<'_>) -> Option<ConnectionId> {
        let mut connection = self.ended.pop_front()?;
        connection.abandon(turn);
        Some(connection.id())
    }
}

impl Drop for Net {
    fn drop(&mut self) {
        for connection in self
            .slots
            .iter_mut()
            .filter_map(|slot| slot.connection.take())
        {
            connection.shut_down();
        }
    }
}

/// The context in which a connection handles one event.
#[derive(Debug)]
pub(crate) struct Turn<'a> {
    /// The time of this round.
    pub(crate) now: Now,
    /// Commands to be routed.
    pub(crate) commands: &'a mut CommandSink,
}

impl std::fmt::Debug for Net {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Net")
            .field("count", &self.count)
            .finish_non_exhaustive()
    }
}

/// Omits the session factory.
impl std::fmt::Debug for NetConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NetConfig")
            .field("shard", &self.shard)
            .finish_non_exhaustive()
    }
}
