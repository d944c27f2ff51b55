//! mDNS packets, which any machine of the local network may send.
//!
//! Owns: the call of the library's parser, which runs in the broker's helper process.
//! Never: opens a socket.
//! Invariants: no panic.
//! Source: docs/design/testing.md#fuzzing, ADR-0049.

/// The input is one packet.
///
/// # Panics
/// If an invariant is violated.
pub fn run(data: &[u8]) {
    mdns_sd::fuzz_api::parse_packet(data);
}
