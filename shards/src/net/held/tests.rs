//! Tests of refused connections.
//!
//! Owns: real sockets, because the tests observe their close.
//! Never: sleeps; time is passed in.
//! Invariants: port 0.
//! Source: KIP-612.

use std::io::{ErrorKind, Read};
use std::net::TcpListener;

use super::*;

fn at(milliseconds: u64) -> Instant {
    Instant::from_nanos(milliseconds * 1_000_000)
}

/// A client and the broker's end of its connection.
fn pair(listener: &TcpListener) -> (TcpStream, TcpStream) {
    let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    (client, listener.accept().unwrap().0)
}

#[test]
fn a_client_that_was_turned_away_hears_of_its_end_when_its_wait_is_over() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (mut late, socket) = pair(&listener);
    let mut held = Held::default();
    assert_eq!(held.next(), None);
    held.hold(socket, at(900));
    let (mut early, socket) = pair(&listener);
    held.hold(socket, at(500));
    assert_eq!(held.next(), Some(at(500)));
    held.close_due(at(500));
    assert_eq!(held.next(), Some(at(900)));
    assert_eq!(early.read(&mut [0]).unwrap(), 0);
    late.set_nonblocking(true).unwrap();
    let waits = late.read(&mut [0]).unwrap_err();
    assert_eq!(waits.kind(), ErrorKind::WouldBlock);
    late.set_nonblocking(false).unwrap();
    held.close_due(at(900));
    assert_eq!(late.read(&mut [0]).unwrap(), 0);
}
