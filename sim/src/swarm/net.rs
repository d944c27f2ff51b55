//! The connections between threads, and the events of a cluster.
//!
//! Owns: links, their delays, and the paths that stand still.
//! Never: loses, repeats or changes a frame of an open link. TLS turns each of these into a reset.
//! Invariants: the packets of one direction of a link keep their order; nothing else does.
//! Source: docs/design/testing.md#faults.

use std::time::Duration;

use bytes::Bytes;
use cluster::{Ending, Lane};
use model::ids::{BrokerId, ShardId};
use model::prng::Prng;
use model::time::Instant;
use storage::IoId;

use super::plan::pick;
use crate::schedule::Schedule;
use crate::served::Stimulus;

/// Nodes of the largest cluster.
pub(super) const NODES_MAX: usize = 5;
/// The machine of all clients. Each client is one of its threads.
pub(super) const CLIENTS: usize = NODES_MAX;
/// The nodes take turns at these racks.
pub(super) const RACKS: [&str; 3] = ["a", "b", "c"];
/// Data cores of the largest node. A core's thread has the number of its shard.
pub(super) const CORES_MAX: usize = 3;
/// The thread of the control core.
pub(super) const CONTROL: usize = CORES_MAX;

/// A thread of one process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Address {
    pub(super) node: usize,
    /// The number of the process on its machine.
    pub(super) life: u64,
    pub(super) thread: usize,
}

/// The purpose of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Plane {
    Control,
    Data,
    Client,
}

/// One end of a link: twice the link's number, plus one for the side that accepted it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Socket(pub(super) u64);

#[derive(Debug)]
pub(super) struct End {
    pub(super) plane: Plane,
    pub(super) owner: Address,
    pub(super) is_open: bool,
    /// Whether the owner must drop the bytes that it has not read.
    pub(super) is_aborted: bool,
    last_arrival: Instant,
}

#[derive(Debug)]
pub(super) enum Packet {
    Frame(Bytes),
    Close(Ending),
}

/// An entry of a thread's inbox.
#[derive(Debug)]
pub(super) enum Mail {
    Node(cluster::Input),
    Shard(broker::Input),
    Session(Socket, Stimulus),
}

#[derive(Debug)]
pub(super) enum Event {
    Arrive(Socket, Packet),
    /// A dial reaches a thread of the present process of a node, or gives up at the deadline.
    Dial {
        from: Address,
        to: (usize, usize),
        deadline: Instant,
    },
    Post(Address, Box<Mail>),
    Wake(Address),
    Io(Address, IoId),
    Written(Address, Lane),
    /// A machine without a process starts one, or asks to join.
    Start(usize),
}

pub(super) struct Net {
    pub(super) events: Schedule<Event>,
    pub(super) prng: Prng,
    ends: Vec<End>,
    /// By plane, sender and receiver.
    blocked_until: [[[Instant; NODES_MAX + 1]; NODES_MAX + 1]; 3],
    latency_us: u64,
}

pub(super) fn broker_of(node: usize) -> BrokerId {
    BrokerId::new(u32::try_from(node + 1).unwrap_or(0))
}

pub(super) fn node_of(broker: BrokerId) -> usize {
    broker.get() as usize - 1
}

impl Address {
    pub(super) fn shard(self) -> ShardId {
        ShardId::new(u16::try_from(self.thread).unwrap_or(0))
    }

    pub(super) fn on(self, thread: impl Into<usize>) -> Self {
        Self {
            thread: thread.into(),
            ..self
        }
    }
}

impl std::fmt::Display for Address {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (self.node, self.thread) {
            (CLIENTS, client) => write!(out, "client {client}"),
            (node, CONTROL) => write!(out, "n{}", node + 1),
            (node, core) => write!(out, "n{}.{core}", node + 1),
        }
    }
}

impl Socket {
    pub(super) fn other(self) -> Self {
        Self(self.0 ^ 1)
    }
}

impl Net {
    pub(super) fn new(mut prng: Prng) -> Self {
        Self {
            events: Schedule::new(),
            latency_us: pick(&mut prng, &[100, 300, 1_000, 5_000]),
            prng,
            ends: Vec::new(),
            blocked_until: Default::default(),
        }
    }

    pub(super) fn now(&self) -> Instant {
        self.events.instant()
    }

    pub(super) fn after_ms(&self, ms: u64) -> Instant {
        self.now().after(Duration::from_millis(ms))
    }

    /// A random instant within the next `us` microseconds.
    pub(super) fn within_us(&mut self, us: u64) -> Instant {
        self.now()
            .after(Duration::from_nanos(1 + self.prng.below(us * 1_000)))
    }

    pub(super) fn end(&mut self, socket: Socket) -> &mut End {
        &mut self.ends[usize::try_from(socket.0).unwrap_or(usize::MAX)]
    }

    /// Returns the socket of `from`.
    pub(super) fn open(&mut self, plane: Plane, [from, to]: [Address; 2]) -> Socket {
        let end = |owner| End {
            plane,
            owner,
            is_open: true,
            is_aborted: false,
            last_arrival: Instant::ZERO,
        };
        self.ends.extend([end(from), end(to)]);
        Socket(self.ends.len() as u64 - 2)
    }

    pub(super) fn send(&mut self, from: Socket, packet: Packet) {
        let End {
            plane,
            owner,
            is_open,
            ..
        } = *self.end(from);
        if !is_open {
            return;
        }
        self.end(from).is_open = matches!(packet, Packet::Frame(_));
        let to = self.end(from.other()).owner;
        let at = self.arrival(plane, [owner.node, to.node]);
        let last = &mut self.end(from.other()).last_arrival;
        *last = at.max(*last);
        let at = *last;
        self.events.push(at, Event::Arrive(from.other(), packet));
    }

    /// When a packet that is sent now arrives.
    pub(super) fn arrival(&mut self, plane: Plane, [from, to]: [usize; 2]) -> Instant {
        let blocked_until = self.blocked_until[plane as usize][from][to];
        // After a cut, each connection resumes at its own retransmission.
        let spread_us = if blocked_until > self.now() {
            50_000
        } else {
            self.latency_us
        };
        blocked_until
            .max(self.now())
            .after(Duration::from_micros(10 + self.prng.below(spread_us)))
    }

    pub(super) fn block(&mut self, plane: Plane, [from, to]: [usize; 2], until: Instant) {
        let blocked = &mut self.blocked_until[plane as usize][from][to];
        *blocked = until.max(*blocked);
    }

    /// Opens every path. Links that still hold packets back are reset.
    pub(super) fn unblock(&mut self) {
        self.blocked_until = Default::default();
        let soon = self.after_ms(100);
        for socket in self.sockets(|end| end.last_arrival > soon) {
            self.reset(socket);
        }
    }

    /// Breaks a link. Packets in flight may be lost.
    pub(super) fn reset(&mut self, socket: Socket) {
        for socket in [socket, socket.other()] {
            let at = self.within_us(self.latency_us);
            self.events
                .push(at, Event::Arrive(socket, Packet::Close(Ending::Reset)));
        }
    }

    /// The open sockets that match.
    pub(super) fn sockets(&self, is_wanted: impl Fn(&End) -> bool) -> Vec<Socket> {
        let ends = (0..).map(Socket).zip(&self.ends);
        ends.filter(|(_, end)| end.is_open && is_wanted(end))
            .map(|(socket, _)| socket)
            .collect()
    }
}
