//! The interface through which guests, threads other than data cores, send commands.
//!
//! Owns: [`Submit`], and the ids that distinguish guests from connections.
//! Never: blocks, or loses a reply.
//! Invariants: a command that was taken is answered once, unless it has no reply.
//! Source: docs/design/gateway.md#structure.

use std::sync::Arc;

use model::ids::{ConnectionId, ShardId};
use model::time::Instant;

use crate::access::Principal;
use crate::{Caller, Command, Origin, Reply, Ticket};

/// The bit that is set in a guest's connection id and never in a socket's.
const GUEST_BIT: u64 = 1 << 63;

/// The broker's own id, which no connection id reaches.
const BROKER: ConnectionId = ConnectionId::new(1 << 62);

impl Caller {
    /// A guest caller. Its commands pass through the core `home`, like a client's.
    #[must_use]
    pub const fn guest(home: ShardId, number: u64) -> Self {
        Self {
            shard: home,
            connection: ConnectionId::new(number | GUEST_BIT),
        }
    }

    /// A shard that sends commands as the broker.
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

    /// Whether it is a guest.
    #[inline]
    #[must_use]
    pub const fn is_guest(self) -> bool {
        self.connection.get() & GUEST_BIT != 0
    }
}

/// A guest's handle to the data cores.
pub trait Submit: Send {
    /// How many cores there are.
    fn shards(&self) -> u16;

    /// The time by the cores' clock, for commands that name an instant.
    fn now(&self) -> Instant;

    /// Hands a command to the home core of its caller, which authorizes it for `principal`.
    ///
    /// # Errors
    /// Returns the command if the guest's limit on that core is reached. A reply frees a slot.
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
