//! The broker's end of a Kafka connection.
//!
//! Owns: the real session and the bytes that it has not read yet.
//! Never: routes a command or delays bytes.
//! Invariants: the session sees its unread bytes again after every reply and timeout, as in the real shell.
//! Source: docs/design/runtime.md#contracts.

use std::net::SocketAddr;
use std::sync::Arc;

use api::{
    Caller, ChunkSink, CommandSink, ConnectionContext, Reply, Session, SessionFactory, Ticket,
    TransmitStatus,
};
use broker::Shard;
use bytes::{Bytes, BytesMut};
use model::time::{Instant, Now};

/// A session with its receive buffer.
pub(crate) struct Served {
    session: Box<dyn Session>,
    received: BytesMut,
}

/// An input of a session.
#[derive(Debug)]
pub(crate) enum Stimulus {
    Bytes(Bytes),
    Reply(Ticket, Reply),
    Timeout,
    Close,
}

/// The effects of one input.
pub(crate) struct Reaction {
    pub(crate) is_open: bool,
    pub(crate) sent: Bytes,
    pub(crate) commands: CommandSink,
}

impl Served {
    /// Accepts a connection on one of `shards` cores.
    pub(crate) fn new(
        factory: &SessionFactory,
        caller: Caller,
        core: &Shard,
        shards: u16,
        now: Now,
    ) -> Self {
        let context = ConnectionContext {
            connection: caller.connection,
            shard: caller.shard,
            shards,
            peer: SocketAddr::from(([127, 0, 0, 1], 40_000)),
            local: SocketAddr::from(([127, 0, 0, 1], 9092)),
            meters: Arc::default(),
            user: None,
            authorizer: None,
            till: Some(core.till()),
        };
        Self {
            session: factory(context, now),
            received: BytesMut::new(),
        }
    }

    pub(crate) fn handle(&mut self, now: Now, stimulus: Stimulus) -> Reaction {
        let Self { session, received } = self;
        let mut commands = CommandSink::default();
        let sink = &mut commands;
        let is_open = match stimulus {
            Stimulus::Bytes(bytes) => {
                received.extend_from_slice(&bytes);
                session.handle_bytes(now, received, sink).is_ok()
            }
            Stimulus::Reply(ticket, reply) => {
                session.handle_reply(now, ticket, reply, sink).is_ok()
                    && session.handle_bytes(now, received, sink).is_ok()
            }
            Stimulus::Timeout => {
                session.poll_timeout().is_none_or(|due| due > now.instant)
                    || (session.handle_timeout(now, sink).is_ok()
                        && session.handle_bytes(now, received, sink).is_ok())
            }
            Stimulus::Close => {
                session.handle_close(now, sink);
                false
            }
        };
        let mut chunks = ChunkSink::default();
        while session.poll_transmit(&mut chunks, 1 << 20) == TransmitStatus::More {}
        let mut sent = BytesMut::with_capacity(chunks.bytes());
        chunks
            .chunks()
            .for_each(|chunk| sent.extend_from_slice(chunk));
        Reaction {
            is_open,
            sent: sent.freeze(),
            commands,
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.session.poll_timeout()
    }
}
