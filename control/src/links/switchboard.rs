//! The loop of the thread `links`.
//!
//! Owns: the peer listener and every connection that no data core has taken.
//! Never: waits for anything but `poll` and the end of a game day's pause.
//! Invariants: each round serves all members and only a few strangers, so a flood of handshakes cannot hold up heartbeats.
//! Source: docs/design/links.md#the-links-thread, docs/design/links.md#bounds; poll(2).

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use crossbeam_channel::Receiver;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use tls::peer::{Channel, Credentials};

use super::connection::{Connection, Ending, Ends, Stage};
use super::dialer::{Dial, Dialer, connect};
use super::{Event, LinkId, Order, Shared};

/// Bytes of one read.
const READ_BYTES: usize = 64 << 10;
/// Strangers that one round serves. A handshake costs about 0.2 ms.
const STRANGERS_PER_ROUND: usize = 8;
/// Pause after an accept failed, for example for lack of descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Time between two log lines about strangers.
const LOG_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct Switchboard {
    shared: Arc<Shared>,
    credentials: Credentials,
    /// `None` once the stop has begun.
    listener: Option<TcpListener>,
    dialer: Dialer,
    connections: BTreeMap<LinkId, Box<Connection>>,
    last_link: LinkId,
    /// Strangers take turns; this one was served last.
    last_stranger: LinkId,
    accept_from: Instant,
    log_from: Instant,
    buffer: Vec<u8>,
}

impl Switchboard {
    pub(super) fn new(
        shared: Arc<Shared>,
        listener: TcpListener,
        credentials: Credentials,
    ) -> Self {
        Self {
            dialer: Dialer::new(Arc::clone(&shared)),
            shared,
            credentials,
            listener: Some(listener),
            connections: BTreeMap::new(),
            last_link: 0,
            last_stranger: 0,
            accept_from: Instant::now(),
            log_from: Instant::now(),
            buffer: vec![0; READ_BYTES],
        }
    }

    pub(super) fn run(mut self, orders: &Receiver<Order>, bell: &OwnedFd) {
        while self.listener.is_some() || !self.connections.is_empty() {
            let (ready, has_caller) = self.wait(bell);
            for order in orders.try_iter().take(orders.len()) {
                self.handle_order(order);
            }
            self.serve_ready(ready);
            if has_caller {
                self.accept();
            }
            self.expire();
            self.start_dials();
        }
    }

    /// Returns the connections that are ready, and whether the listener is.
    fn wait(&self, bell: &OwnedFd) -> (Vec<(LinkId, PollFlags)>, bool) {
        let now = Instant::now();
        let pause = Some(self.accept_from).filter(|from| now < *from);
        let deadlines = self.connections.values().filter_map(|one| one.until);
        let deadline = deadlines
            .chain(self.dialer.poll_timeout())
            .chain(pause)
            .min();
        let timeout = deadline.and_then(|at| Timespec::try_from(at - now).ok());
        let sockets = self.connections.values();
        let mut all: Vec<_> = sockets
            .map(|one| PollFd::new(&one.socket, one.interest(&self.shared)))
            .collect();
        all.push(PollFd::new(bell, PollFlags::IN));
        let listener = self.listener.as_ref().filter(|_| pause.is_none());
        all.extend(listener.map(|listener| PollFd::new(listener, PollFlags::IN)));
        let polled = poll(&mut all, timeout.as_ref());
        assert!(
            matches!(polled, Ok(_) | Err(Errno::INTR | Errno::NOMEM)),
            "poll: {polled:?}"
        );
        let is_ready = |index: usize| all.get(index).is_some_and(|one| !one.revents().is_empty());
        if is_ready(self.connections.len()) {
            let cleared = rustix::io::read(bell, &mut [0; 8]);
            assert!(cleared.is_ok(), "the event descriptor has one reader");
        }
        let ready = self
            .connections
            .keys()
            .copied()
            .zip(all.iter().map(PollFd::revents));
        let ready = ready.filter(|(_, flags)| !flags.is_empty()).collect();
        (ready, is_ready(self.connections.len() + 1))
    }

    fn handle_order(&mut self, order: Order) {
        match order {
            Order::Dial(dial) => self.dialer.add(dial),
            Order::Resolved(address, found) => self.dialer.handle_resolved(&address, &found),
            Order::Send(link, frame) => self.send(link, frame),
            Order::Close(link) => self.close(link),
            Order::Look => {}
            Order::Pause(lifted) => lifted.iter().for_each(drop),
            Order::Stop => {
                self.listener = None;
                self.connections.retain(|_, one| {
                    matches!(one.stage, Stage::Open | Stage::Asked | Stage::Closing)
                });
                self.select(|_| true)
                    .into_iter()
                    .for_each(|link| self.close(link));
            }
        }
    }

    fn select(&self, is_wanted: impl Fn(&Connection) -> bool) -> Vec<LinkId> {
        self.connections
            .values()
            .filter(|one| is_wanted(one))
            .map(|one| one.link)
            .collect()
    }

    /// A connection that the control core knows and has not closed.
    fn find_usable(&mut self, link: LinkId) -> Option<&mut Connection> {
        let connection = self.connections.get_mut(&link)?;
        matches!(connection.stage, Stage::Open | Stage::Asked).then_some(connection)
    }

    fn send(&mut self, link: LinkId, frame: Bytes) {
        let bytes_max = self.shared.settings.queued_bytes_max;
        match self.find_usable(link) {
            Some(one) if one.channel.queued_bytes() <= bytes_max => one.channel.send(vec![frame]),
            Some(_) => self.end(link, Ending::other("the other end does not read")),
            None => {}
        }
    }

    fn close(&mut self, link: LinkId) {
        let until = Instant::now() + self.shared.settings.linger_time;
        if let Some(connection) = self.find_usable(link) {
            (connection.stage, connection.until) = (Stage::Closing, Some(until));
            connection.channel.close();
        }
    }

    fn serve_ready(&mut self, ready: Vec<(LinkId, PollFlags)>) {
        let is_stranger = |link: &LinkId| {
            self.connections
                .get(link)
                .is_some_and(|one| one.is_stranger)
        };
        let (mut strangers, members): (Vec<_>, Vec<_>) =
            ready.into_iter().partition(|(link, _)| is_stranger(link));
        strangers.sort_by_key(|(link, _)| *link <= self.last_stranger);
        strangers.truncate(STRANGERS_PER_ROUND);
        self.last_stranger = strangers.last().map_or(0, |(link, _)| *link);
        for (link, flags) in members.into_iter().chain(strangers) {
            match self.serve(link, flags) {
                Ok(None) => {}
                Ok(Some(ends)) => {
                    if let Some(connection) = self.connections.remove(&link) {
                        connection.hand_over(&self.shared, ends);
                    }
                }
                Err(ending) => self.end(link, ending),
            }
        }
    }

    fn serve(&mut self, link: LinkId, flags: PollFlags) -> Result<Option<Ends>, Ending> {
        let Some(connection) = self.connections.get_mut(&link) else {
            return Ok(None);
        };
        if flags != PollFlags::OUT {
            connection.read(&mut self.buffer)?;
            if let Some(ends) = connection.advance(&self.shared, self.credentials.name())? {
                return Ok(Some(ends));
            }
        }
        connection.write().map(|()| None)
    }

    /// Reports the end of a connection, which then lingers if it has a refusal or an alert to send.
    fn end(&mut self, link: LinkId, ending: Ending) {
        let Some(mut connection) = self.connections.remove(&link) else {
            return;
        };
        let (Ending { cause, why }, remote) = (ending, connection.remote);
        match std::mem::replace(&mut connection.stage, Stage::Closing) {
            Stage::Closing => return,
            Stage::Dialing(dial) => self.dialer.fail(dial, cause, why),
            Stage::Open => {
                tracing::debug!(%remote, why, "a control link ended");
                self.shared.emit(Event::Closed { link, cause });
            }
            // A port scan or a health check sends nothing.
            _ if connection.received_bytes == 0 => {}
            Stage::Accepted | Stage::Joining | Stage::Asked => self.log_refusal(remote, &why),
        }
        connection.channel.close();
        if connection.received_bytes > 0 && connection.channel.has_output() {
            connection.until = Some(Instant::now() + self.shared.settings.linger_time);
            self.connections.insert(link, connection);
        }
    }

    fn log_refusal(&mut self, remote: SocketAddr, why: &str) {
        let now = Instant::now();
        if self.log_from <= now {
            self.log_from = now + LOG_PAUSE;
            tracing::info!(%remote, why, "a connection to the peer port was closed");
        }
    }

    /// Accepts one connection per round. Each stranger thus has many turns before newer ones can displace it.
    fn accept(&mut self) {
        match self.listener.as_ref().map(TcpListener::accept) {
            Some(Ok((socket, remote))) => {
                self.make_room();
                let until = Instant::now() + self.shared.settings.hello_time;
                if let Err(ending) = self.insert(socket, remote, Stage::Accepted, until) {
                    self.log_refusal(remote, &ending.why);
                }
            }
            Some(Err(error))
                if !matches!(
                    error.kind(),
                    ErrorKind::WouldBlock | ErrorKind::ConnectionAborted
                ) =>
            {
                tracing::debug!(%error, "cannot accept on the peer port; will retry");
                self.accept_from = Instant::now() + ACCEPT_PAUSE;
            }
            Some(Err(_)) | None => {}
        }
    }

    /// Drops the oldest stranger of the host that has the most. Refusing the newest would let idle sockets lock members out.
    fn make_room(&mut self) {
        let strangers = || self.connections.values().filter(|one| one.is_stranger);
        if strangers().count() < self.shared.settings.strangers_max {
            return;
        }
        let mut hosts = BTreeMap::new();
        for one in strangers() {
            hosts
                .entry(one.remote.ip())
                .or_insert((0_usize, Reverse(one.link)))
                .0 += 1;
        }
        if let Some((_, Reverse(link))) = hosts.into_values().max()
            && let Some(dropped) = self.connections.remove(&link)
        {
            self.log_refusal(
                dropped.remote,
                "too many connections have not authenticated",
            );
        }
    }

    fn insert(
        &mut self,
        socket: TcpStream,
        remote: SocketAddr,
        stage: Stage,
        until: Instant,
    ) -> Result<(), Ending> {
        // The kernel assigns the lowest free descriptor, so its number shows how many are in use.
        if u64::from(socket.as_raw_fd().cast_unsigned()) >= self.shared.settings.descriptors_max {
            return Err(Ending::other(
                "too many open files: allow more, `ulimit -n`",
            ));
        }
        socket.set_nonblocking(true)?;
        socket.set_nodelay(true)?;
        let channel = match &stage {
            Stage::Dialing(dial) => Channel::dial(&self.credentials, dial.broker, dial.lane)?,
            _ => Channel::accept(&self.credentials)?,
        };
        self.last_link += 1;
        let connection = Connection {
            link: self.last_link,
            socket,
            remote,
            channel,
            is_stranger: matches!(stage, Stage::Accepted),
            stage,
            until: Some(until),
            received_bytes: 0,
        };
        self.connections
            .insert(self.last_link, Box::new(connection));
        Ok(())
    }

    fn expire(&mut self) {
        let now = Instant::now();
        for link in self.select(|one| one.until.is_some_and(|until| until <= now)) {
            self.end(link, Ending::other("it did not answer in time"));
        }
    }

    /// Repeats, because a dial that fails at once gives its turn to the next address or dial.
    fn start_dials(&mut self) {
        loop {
            let busy = self
                .connections
                .values()
                .filter_map(|one| match &one.stage {
                    Stage::Dialing(dial) => Some(dial.broker),
                    _ => None,
                });
            let ready = self.dialer.poll_ready(Instant::now(), busy.collect());
            if ready.is_empty() || self.listener.is_none() {
                return;
            }
            for mut dial in ready {
                if let Err(ending) = self.start_dial(&mut dial) {
                    self.dialer.fail(dial, ending.cause, ending.why);
                }
            }
        }
    }

    fn start_dial(&mut self, dial: &mut Dial) -> Result<(), Ending> {
        let shares = u32::try_from(dial.candidates.len()).unwrap_or(u32::MAX);
        let remote = dial
            .candidates
            .pop_front()
            .ok_or_else(|| Ending::other("it has no address"))?;
        // A silent address must leave time for the others.
        let now = Instant::now();
        let until = now + (dial.until - now) / shares;
        self.insert(
            connect(remote)?,
            remote,
            Stage::Dialing(dial.clone()),
            until,
        )
    }
}
