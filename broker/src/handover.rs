//! A data link on its way from the thread that opened it to the data core that runs it.
//!
//! Owns: the types that both shells must agree on.
//! Never: reaches a shard, which sees only [`crate::peer::PeerInput`].
//! Invariants: the codec holds every byte that was read from the socket and not yet delivered.
//! Source: docs/design/links.md#data-links.

use std::fmt::Debug;
use std::os::fd::OwnedFd;

use bytes::{Bytes, BytesMut};
use model::ids::{BrokerId, ShardId};

/// The outcome of a dial, or an accepted link.
#[derive(Debug)]
pub struct Handover {
    /// The broker at the other end.
    pub broker: BrokerId,
    /// Its core.
    pub shard: ShardId,
    /// Whether the receiving core asked for the link.
    pub is_dialed: bool,
    /// The connected, blocking TCP socket and its codec; `None` if the dial failed.
    pub link: Option<(OwnedFd, Box<dyn LinkCodec>)>,
}

/// The encryption and framing of an authenticated link.
pub trait LinkCodec: Debug + Send {
    /// Takes bytes from the socket.
    ///
    /// # Errors
    /// The link must be closed for this reason.
    fn receive(&mut self, bytes: &[u8]) -> Result<(), String>;
    /// The next whole frame.
    fn poll_frame(&mut self) -> Option<Bytes>;
    /// Queues one frame.
    fn send(&mut self, chunks: Vec<Bytes>);
    /// Bytes of queued frames.
    fn queued_bytes(&self) -> usize;
    /// Appends the next bytes for the socket, if there are any. The work of one call is bounded.
    fn transmit(&mut self, out: &mut BytesMut);
}
