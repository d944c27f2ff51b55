//! Frames that a faulty broker may send to a data core.
//!
//! Owns: the promises of the replication codec about arbitrary bytes.
//! Never: runs a shard.
//! Invariants: no panic; a decoded message encodes to bytes that decode to the same message.
//! Source: docs/design/replication.md#messages, docs/design/testing.md#fuzzing.

use broker::peer::message::{Frame, Outbox};
use bytes::Bytes;

/// Decodes the input as one frame.
///
/// # Panics
/// If a message does not round-trip.
pub fn run(data: &[u8]) {
    let mut outbox = Outbox::default();
    for message in Frame::open(&Bytes::copy_from_slice(data)).flatten() {
        outbox.push(message.clone());
        // An announcement precedes a large message.
        let chunks = std::iter::from_fn(|| outbox.poll_frame()).last();
        let frame = Bytes::from(chunks.unwrap_or_default().concat());
        assert_eq!(Frame::open(&frame).collect::<Vec<_>>(), [Ok(message)]);
    }
}
