//! Refused connections whose close is delayed.
//!
//! Owns: their sockets during the throttle time. A client that is closed at once reconnects at
//! once.
//! Never: reads or writes.
//! Invariants: their number is bounded; further ones are closed at once.
//! Source: KIP-612.

use std::collections::BTreeMap;
use std::net::TcpStream;

use model::time::Instant;

#[cfg(test)]
mod tests;

/// Sockets that are held at a time; each is a descriptor.
const HELD_MAX: usize = 1_000;

/// Sockets ordered by closing time.
#[derive(Debug, Default)]
pub(super) struct Held {
    sockets: BTreeMap<(Instant, u64), TcpStream>,
    last: u64,
}

impl Held {
    /// Keeps a socket open until then.
    pub(super) fn hold(&mut self, socket: TcpStream, until: Instant) {
        if self.sockets.len() < HELD_MAX {
            self.last += 1;
            self.sockets.insert((until, self.last), socket);
        }
    }

    /// When the next one is closed.
    pub(super) fn next(&self) -> Option<Instant> {
        let first = self.sockets.first_key_value();
        first.map(|((until, _), _)| *until)
    }

    /// Closes the sockets that are due.
    pub(super) fn close_due(&mut self, now: Instant) {
        while self.next().is_some_and(|until| until <= now) {
            self.sockets.pop_first();
        }
    }
}
