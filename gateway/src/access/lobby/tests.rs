//! Tests of connections before login.
//!
//! Owns: their cases.
//! Never: part of the product.
//! Invariants: no socket is opened.
//! Source: ADR-0026.

use futures_util::FutureExt as _;

use super::*;

fn check(network: fn(usize) -> u64, expected: [usize; 2]) {
    let mut lobby = Lobby::default();
    let all: Vec<Rc<Notify>> = (0..STRANGERS_MAX + 2).map(|_| Rc::default()).collect();
    for (number, connection) in all.iter().enumerate() {
        lobby.enter(network(number), connection);
    }
    let closed = (0..all.len()).filter(|number| all[*number].notified().now_or_never().is_some());
    assert_eq!(closed.collect::<Vec<_>>(), expected);
    for connection in &all {
        lobby.leave(connection);
    }
    assert!(lobby.waiting.is_empty());
}

#[test]
fn a_flood_displaces_only_its_own_oldest_connections() {
    check(|number| u64::from(number > 0), [1, 2]);
}

#[test]
fn a_flood_from_many_networks_does_not_displace_a_new_browser() {
    check(|number| number.min(STRANGERS_MAX - 4) as u64, [0, 1]);
}

#[test]
fn a_network_that_floods_handshakes_slows_only_itself() {
    let (mut lobby, now) = (Lobby::default(), crate::clock::now());
    assert_eq!(
        (0..1_000).filter(|_| lobby.try_handshake(1, now)).count(),
        200
    );
    assert!(lobby.try_handshake(2, now));
    assert!(lobby.try_handshake(1, now + HANDSHAKE_PAUSE));
}
