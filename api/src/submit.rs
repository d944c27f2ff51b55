//! How a thread beside the data cores asks them.
//!
//! Owns: [`Submit`], and how such a thread's callers are told from connections.
//! Never: blocks: the cores owe this thread nothing, and it must not lose a reply.
//! Invariants: a command that was taken is answered once, unless it has no reply.
//! Source: docs/design/gateway.md#structure.

use std::sync::Arc;

use model::ids::{ConnectionId, ShardId};
use model::time::Instant;

use crate::access::Principal;
use crate::{Caller, Command, Origin, Reply, Ticket};

/// What a connection's number of such a thread has set, and a socket's never.
const GUEST_BIT: u64 = 1 << 63;

/// What no connection's number reaches.
const BROKER: ConnectionId = ConnectionId::new(1 << 62);

impl Caller {
    /// A caller that is no connection of a client: what it asks passes the core `home`, as a client's requests do.
    #[must_use]
    pub const fn guest(home: ShardId, number: u64) -> Self {
        Self {
            shard: home,
            connection: ConnectionId::new(number | GUEST_BIT),
        }
    }

    /// A shard itself: it asks other partitions, as the broker.
    #[must_use]
    pub const fn broker(shard: ShardId) -> Self {
        Self {
            shard,
            connection: BROKER,
        }
    }

    /// Whether it is a shard itself.
    #[inline]
    #[must_use]
    pub const fn is_broker(self) -> bool {
        self.connection.get() == BROKER.get()
    }

    /// Whether it is a thread beside the cores.
    #[inline]
    #[must_use]
    pub const fn is_guest(self) -> bool {
        self.connection.get() & GUEST_BIT != 0
    }
}

/// The data cores, as a thread beside them sees them.
pub trait Submit: Send {
    /// How many cores there are.
    fn shards(&self) -> u16;

    /// The time by the cores' clock, for commands that name an instant.
    fn now(&self) -> Instant;

    /// Hands a command to the home core of its caller, which judges it by the rights of `principal`.
    ///
    /// # Errors
    /// The command comes back if that core has as many of this thread's as it takes; a reply makes room.
    fn submit(
        &mut self,
        origin: Origin,
        principal: Arc<Principal>,
        command: Command,
    ) -> Result<(), Box<Command>>;

    /// The next reply, if there is one.
    fn poll_reply(&mut self) -> Option<(Caller, Ticket, Reply)>;

    /// To be called before waiting for the event descriptor: `false` if replies came meanwhile, otherwise the next one makes
    /// the descriptor readable.
    fn begin_wait(&mut self) -> bool;
}
