//! The contract between a connection's protocol and the shell that moves its bytes.
//!
//! Owns: [`Session`], its sinks and its errors.
//! Never: performs I/O.
//! Invariants: a session answers its requests in the order in which they came (docs/design/kafka.md#connections).
//! Source: docs/design/runtime.md#contracts.

use std::any::Any;
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use model::ids::{ConnectionId, ShardId};
use model::meter::table::DoorMeters;
use model::time::{Instant, Now};

use crate::access::{Authorizer, Principal};
use crate::audit::AuditEvent;
use crate::quota::Till;
use crate::{Command, Reply, Ticket};

/// The context in which a session is created.
#[derive(Clone, Debug)]
pub struct ConnectionContext {
    /// The connection's identity on its shard.
    pub connection: ConnectionId,
    /// The shard that accepted it.
    pub shard: ShardId,
    /// Number of shards of this process, for commands that ask every shard (`Route::Shard`).
    pub shards: u16,
    /// The client's address.
    pub peer: SocketAddr,
    /// The local address the client reached.
    pub local: SocketAddr,
    /// The front end's metrics, shared by the connections of the core.
    pub meters: Arc<DoorMeters>,
    /// The authenticated user, if any.
    pub user: Option<Arc<str>>,
    /// Quota accounting; `None` without quotas.
    pub till: Option<Rc<dyn Till>>,
    /// The guard of its core; `None` where rights are not enforced.
    pub authorizer: Option<Rc<dyn Authorizer>>,
}

/// Makes the session of a new connection. Handed to the shell by the root package.
pub type SessionFactory = Arc<dyn Fn(ConnectionContext, Now) -> Box<dyn Session> + Send + Sync>;

/// Commands a session wants carried out, oldest first.
#[derive(Debug, Default)]
pub struct CommandSink {
    queue: VecDeque<(Ticket, Command)>,
    principal: Option<Arc<Principal>>,
    events: Vec<AuditEvent>,
}

impl CommandSink {
    /// Sets the connection's principal, including for commands already queued.
    pub fn introduce(&mut self, principal: Arc<Principal>) {
        self.principal = Some(principal);
    }

    /// The principal set since the last call.
    #[inline]
    pub fn take_principal(&mut self) -> Option<Arc<Principal>> {
        self.principal.take()
    }

    /// Hands an event to the audit log, if there is one.
    pub fn note(&mut self, event: AuditEvent) {
        self.events.push(event);
    }

    /// The events that were noted since the last call.
    pub fn take_events(&mut self) -> Vec<AuditEvent> {
        std::mem::take(&mut self.events)
    }

    /// Whether a principal or an event waits to be taken.
    #[inline]
    #[must_use]
    pub fn has_news(&self) -> bool {
        self.principal.is_some() || !self.events.is_empty()
    }

    /// Appends a command.
    #[inline]
    pub fn push(&mut self, ticket: Ticket, command: Command) {
        self.queue.push_back((ticket, command));
    }

    /// Takes the oldest command.
    #[inline]
    pub fn pop(&mut self) -> Option<(Ticket, Command)> {
        self.queue.pop_front()
    }

    /// The commands, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &Command> {
        self.queue.iter().map(|(_, command)| command)
    }

    /// Whether nothing is queued.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }
}

/// Chunks to be sent, oldest first; the shell sends them with one vectored write.
#[derive(Debug, Default)]
pub struct ChunkSink {
    queue: VecDeque<Bytes>,
    bytes: usize,
}

impl ChunkSink {
    /// Appends a chunk; empty chunks are dropped.
    #[inline]
    pub fn push(&mut self, chunk: Bytes) {
        if !chunk.is_empty() {
            self.bytes += chunk.len();
            self.queue.push_back(chunk);
        }
    }

    /// Bytes not yet consumed.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The chunks, oldest first.
    pub fn chunks(&self) -> impl Iterator<Item = &Bytes> {
        self.queue.iter()
    }

    /// Removes the first `sent` bytes.
    ///
    /// # Panics
    /// If fewer bytes are queued: the shell reported more than it was given.
    #[inline]
    pub fn consume(&mut self, mut sent: usize) {
        assert!(sent <= self.bytes, "consumed more than was queued");
        self.bytes -= sent;
        if self.bytes == 0 && self.queue.len() > 1 {
            // Usually the socket takes a whole response, and its chunks need no counting.
            return self.queue.clear();
        }
        while sent > 0 {
            let Some(front) = self.queue.front_mut() else {
                return;
            };
            if front.len() > sent {
                bytes::Buf::advance(front, sent);
                return;
            }
            sent -= front.len();
            self.queue.pop_front();
        }
    }
}

/// Work too slow for a data core, such as signing. Another thread runs it.
pub struct Job(Box<dyn FnOnce() -> Parcel + Send>);

impl Job {
    /// Work whose result comes back through [`Session::handle_outcome`].
    pub fn new<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Self {
        Self(Box::new(|| Parcel::new(work())))
    }

    /// Runs the job.
    #[must_use]
    pub fn run(self) -> Parcel {
        (self.0)()
    }
}

impl std::fmt::Debug for Job {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Job")
    }
}

/// An opaque value that only its creator reads: a [`Job`] result, or state between two login steps.
#[derive(Debug)]
pub struct Parcel(Box<dyn Any + Send>);

impl Parcel {
    /// Wraps a value.
    pub fn new<T: Send + 'static>(content: T) -> Self {
        Self(Box::new(content))
    }

    /// Borrows the content if it has this type.
    #[must_use]
    pub fn peek<T: 'static>(&self) -> Option<&T> {
        self.0.downcast_ref()
    }

    /// Returns the content if it has this type.
    #[must_use]
    pub fn take<T: 'static>(self) -> Option<T> {
        self.0.downcast().ok().map(|result| *result)
    }
}

/// Whether a session has more to say right now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransmitStatus {
    /// Nothing more until another event.
    Idle,
    /// The sink's budget was reached; call again after sending.
    More,
    /// Send what is queued, then close the connection.
    Close,
}

/// Why a connection must be closed; logged once, by the shell.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SessionError {
    /// The bytes are not this protocol.
    #[error("protocol violation: {0}")]
    Protocol(String),
    /// A frame longer than allowed.
    #[error("frame of {bytes} bytes is over the limit of {limit}")]
    FrameTooLarge {
        /// Announced length.
        bytes: u64,
        /// The bound.
        limit: u64,
    },
    /// The protocol asks for closing (for example a failed produce with acks=0).
    #[error("closed by protocol: {0}")]
    Closed(String),
}

/// A connection's protocol: bytes and replies in, commands and chunks out. Sans-I/O.
pub trait Session {
    /// Takes whole frames off the front of `received` and turns them into commands.
    ///
    /// Incomplete frames stay in `received`. May leave whole frames there while too many requests are
    /// unanswered ([`Self::is_full`]); the shell calls again after replies.
    ///
    /// # Errors
    /// The connection is to be closed after what is already queued was sent.
    fn handle_bytes(
        &mut self,
        now: Now,
        received: &mut BytesMut,
        out: &mut CommandSink,
    ) -> Result<(), SessionError>;

    /// Feeds the reply to an earlier command; may produce further commands.
    ///
    /// # Errors
    /// The connection is to be closed after what is already queued was sent.
    fn handle_reply(
        &mut self,
        now: Now,
        ticket: Ticket,
        reply: Reply,
        out: &mut CommandSink,
    ) -> Result<(), SessionError>;

    /// To be called when [`Self::poll_timeout`] is due.
    ///
    /// # Errors
    /// The connection is to be closed.
    fn handle_timeout(&mut self, now: Now, out: &mut CommandSink) -> Result<(), SessionError>;

    /// The client has disconnected. The session may cancel its parked commands to free their slots.
    fn handle_close(&mut self, now: Now, out: &mut CommandSink) {
        let _ = (now, out);
    }

    /// Reports core time spent on this connection. Called only while a request-time quota is set.
    fn handle_work(&mut self, worked: Duration) {
        let _ = worked;
    }

    /// Work that must be done elsewhere before the session goes on. Each layer has one at a time.
    fn poll_job(&mut self) -> Option<Job> {
        None
    }

    /// Feeds the result of the last job; may produce commands.
    ///
    /// # Errors
    /// The connection is to be closed after what is already queued was sent.
    fn handle_outcome(
        &mut self,
        now: Now,
        outcome: Parcel,
        out: &mut CommandSink,
    ) -> Result<(), SessionError> {
        let _ = (now, outcome, out);
        Ok(())
    }

    /// Moves finished responses, in request order, into `out`, until about `budget` bytes are queued there.
    fn poll_transmit(&mut self, out: &mut ChunkSink, budget: usize) -> TransmitStatus;

    /// When [`Self::handle_timeout`] is next due.
    fn poll_timeout(&self) -> Option<Instant>;

    /// Total length (prefix included) of the frame at the front of `received`, once its length is known,
    /// so that the shell reserves memory before it reads the body (A9).
    ///
    /// # Errors
    /// The announced length is impossible or over the limit.
    fn frame_bytes(&self, received: &[u8]) -> Result<Option<usize>, SessionError>;

    /// Buffer space that the next receive needs to complete a frame of this length.
    fn receive_bytes(&self, received: &[u8], frame: Option<usize>) -> usize {
        frame.unwrap_or(0).saturating_sub(received.len())
    }

    /// Whether so many requests are unanswered that the shell must stop reading this connection.
    fn is_full(&self) -> bool;

    /// Whether the handshake or the first login is still under way. The shell does not ask again once it is over.
    fn is_logging_in(&self) -> bool {
        false
    }

    /// Bytes of request frames taken but not yet answered; the shell keeps that much memory reserved.
    fn bytes_in_flight(&self) -> usize;
}
