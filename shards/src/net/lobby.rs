//! The connections of one core that have not logged in yet.
//!
//! Owns: their share of the slots, and the queue of each address.
//! Never: reads from a connection that waits.
//! Invariants: an address has a queue only while it has [`PER_ADDRESS_MAX`] logins under way; one
//! address cannot lock out another (V4).
//! Source: docs/design/security.md#limits.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use model::time::Instant;

/// Logins of one address that a core works on at a time.
const PER_ADDRESS_MAX: usize = 32;
/// How long handshake and login may take together, and how long a connection may have waited for its turn.
pub(super) const LOGIN_MAX: Duration = Duration::from_secs(10);

/// The fate of a new connection.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Arrival<T> {
    /// It may begin; [`Lobby::leave`] must follow.
    Begins(T),
    /// It waits, and comes back through [`Lobby::poll_called`].
    Waits,
    /// There is no room.
    Refused,
}

/// `T` is a connection, which is closed by dropping it.
#[derive(Debug)]
pub(super) struct Lobby<T> {
    room: usize,
    /// Connections that log in or wait.
    count: usize,
    under_way: BTreeMap<IpAddr, usize>,
    /// No queue is empty. There are few, because each implies [`PER_ADDRESS_MAX`] active logins.
    queues: BTreeMap<IpAddr, VecDeque<(Instant, T)>>,
    called: VecDeque<T>,
}

impl<T> Lobby<T> {
    /// The lobby of a core that can hold `slots` connections.
    pub(super) fn new(slots: usize) -> Self {
        Self {
            room: slots.div_ceil(4),
            count: 0,
            under_way: BTreeMap::new(),
            queues: BTreeMap::new(),
            called: VecDeque::new(),
        }
    }

    pub(super) fn arrive(&mut self, address: IpAddr, connection: T, now: Instant) -> Arrival<T> {
        let address = owner(address);
        if self.count >= self.room && !self.try_displace(address) {
            return Arrival::Refused;
        }
        self.count += 1;
        let under_way = self.under_way.entry(address).or_default();
        // With few descriptors the lobby is small, and one address must still leave half of it.
        if *under_way < PER_ADDRESS_MAX.min(self.room.div_ceil(2)) {
            *under_way += 1;
            return Arrival::Begins(connection);
        }
        self.queues
            .entry(address)
            .or_default()
            .push_back((now, connection));
        Arrival::Waits
    }

    /// A connection has logged in or ended. The next one of its address takes its place.
    pub(super) fn leave(&mut self, address: IpAddr, now: Instant) {
        let address = owner(address);
        self.count -= 1;
        while let Some((since, connection)) = self.dequeue(address, VecDeque::pop_front) {
            if now.since(since) < LOGIN_MAX {
                return self.called.push_back(connection);
            }
            self.count -= 1;
        }
        if let Some(under_way @ 2..) = self.under_way.remove(&address) {
            self.under_way.insert(address, under_way - 1);
        }
    }

    /// The next connection whose turn has come; [`Self::leave`] must follow.
    pub(super) fn poll_called(&mut self) -> Option<T> {
        self.called.pop_front()
    }

    pub(super) fn has_called(&self) -> bool {
        !self.called.is_empty()
    }

    /// Closes the last connection of the longest queue, if that is longer than the newcomer's.
    fn try_displace(&mut self, newcomer: IpAddr) -> bool {
        let own = self.queues.get(&newcomer).map_or(0, VecDeque::len);
        let longest = self
            .queues
            .iter()
            .map(|(address, queue)| (queue.len(), *address))
            .max();
        let Some((_, address)) = longest.filter(|(length, _)| *length > own) else {
            return false;
        };
        self.dequeue(address, VecDeque::pop_back);
        self.count -= 1;
        true
    }

    fn dequeue(
        &mut self,
        address: IpAddr,
        end: impl FnOnce(&mut VecDeque<(Instant, T)>) -> Option<(Instant, T)>,
    ) -> Option<(Instant, T)> {
        let queue = self.queues.get_mut(&address)?;
        let taken = end(queue);
        if queue.is_empty() {
            self.queues.remove(&address);
        }
        taken
    }
}

/// An IPv6 host can use every address of its /64.
fn owner(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
        address @ IpAddr::V4(_) => address,
    }
}
