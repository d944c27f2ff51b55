//! Tests of the order of dials.
//!
//! Owns: the trust in an address from mDNS.
//! Never: opens a socket.
//! Invariants: none.
//! Source: ADR-0049.

use super::{DIAL_WAIT_MAX, Instant, Peer, SIGHTED_DOUBT};

#[test]
fn sighted_address_is_dialed_last_and_casts_doubt_for_a_while() {
    let mut peer = Peer {
        address: Some("named".to_owned()),
        sighted: Some("sighted".to_owned()),
        ..Peer::default()
    };
    let mut now = Instant::from_nanos(0);
    for (address, is_trusted) in [("named", true), ("sighted", false), ("named", false)] {
        assert_eq!(peer.poll_dial(now).as_deref(), Some(address));
        assert_eq!(peer.is_dial_trusted, is_trusted);
        assert_eq!(peer.is_in_doubt(now), !is_trusted);
        now = now.after(DIAL_WAIT_MAX);
    }
    assert!(!peer.is_in_doubt(now.after(SIGHTED_DOUBT)));
}
