//! Connections that have not logged in yet.
//!
//! Owns: their share of the connections, and the pace of their TLS handshakes.
//! Never: refuses a newcomer, because then a flood would lock all clients out.
//! Invariants: at most `STRANGERS_MAX` wait; beyond that the oldest of a crowded network is closed, or else the oldest of all.
//! Source: docs/design/security.md#limits (V4).

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};

use model::limits::http::STRANGERS_MAX;
use tokio::sync::Notify;

/// The slot count at which a network is crowded: more than a browser or a few gRPC clients take.
const CROWD: usize = 16;
/// A network may begin one handshake in this time. One with an RSA key keeps the thread busy for 1.5 ms.
const HANDSHAKE_PAUSE: Duration = Duration::from_millis(5);
/// How far a network may be ahead of that pace: 200 handshakes.
const BURST: Duration = Duration::from_secs(1);

/// The /24 or /48 of an address. One site usually has all of it.
pub(super) fn site_of(address: IpAddr) -> u64 {
    api::login::network_of(address) >> if address.is_ipv6() { 16 } else { 0 }
}

#[derive(Default)]
pub(super) struct Lobby {
    /// Connections with their networks, oldest first. A connection is notified when it must close.
    waiting: VecDeque<(u64, Rc<Notify>)>,
    /// Until when each network has used up its handshakes.
    paced: BTreeMap<u64, Instant>,
}

impl Lobby {
    pub(super) fn enter(&mut self, network: u64, connection: &Rc<Notify>) {
        if self.waiting.len() >= STRANGERS_MAX {
            self.evict();
        }
        self.waiting.push_back((network, Rc::clone(connection)));
    }

    /// The connection has logged in or is closed.
    pub(super) fn leave(&mut self, connection: &Rc<Notify>) {
        self.waiting
            .retain(|(_, other)| !Rc::ptr_eq(other, connection));
    }

    /// Whether the network may begin a handshake now.
    pub(super) fn try_handshake(&mut self, network: u64, now: Instant) -> bool {
        self.paced.retain(|_, until| *until > now);
        let until = self.paced.entry(network).or_insert(now);
        let is_due = *until < now + BURST;
        if is_due {
            *until += HANDSHAKE_PAUSE;
        }
        is_due
    }

    fn evict(&mut self) {
        let mut counts = BTreeMap::<u64, usize>::new();
        for (network, _) in &self.waiting {
            *counts.entry(*network).or_default() += 1;
        }
        let most = counts.values().max().filter(|most| **most > CROWD);
        let crowded = self
            .waiting
            .iter()
            .position(|(network, _)| counts.get(network) == most);
        if let Some((_, oldest)) = self.waiting.remove(crowded.unwrap_or(0)) {
            oldest.notify_one();
        }
    }
}

#[cfg(test)]
mod tests;
