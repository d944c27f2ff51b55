//! Cuts the decrypted stream of a link into frames.
//!
//! Owns: the frame that is arriving, and the whole frames that were not taken yet.
//! Never: allocates for a length above the limit.
//! Invariants: each frame has an allocation of exactly its size, so keeping it keeps nothing else alive.
//! Source: docs/design/links.md#hello-and-frames.

use std::collections::VecDeque;

use bytes::Bytes;

use super::PeerError;

/// Bytes of a member's frame: the largest batch, and the other messages of its round.
pub const FRAME_BYTES_MAX: usize = 128 << 20;
/// Bytes of a frame from a connection without a certificate.
pub const JOIN_BYTES_MAX: usize = 64 << 10;
/// Bytes of the big-endian length in front of each frame.
const PREFIX_BYTES: usize = 4;

/// The receiving half of the framing.
#[derive(Debug, Default)]
pub struct Frames {
    prefix: Vec<u8>,
    body: Vec<u8>,
    whole: VecDeque<Bytes>,
}

impl Frames {
    /// Takes the next piece of the stream.
    ///
    /// # Errors
    /// A frame is longer than `limit`. The stream cannot continue.
    pub fn push(&mut self, mut text: &[u8], limit: usize) -> Result<(), PeerError> {
        loop {
            fill(&mut self.prefix, PREFIX_BYTES, &mut text);
            let Some(prefix) = self.prefix.first_chunk() else {
                return Ok(());
            };
            let bytes = u32::from_be_bytes(*prefix) as usize;
            if bytes > limit {
                return Err(PeerError::TooLarge { bytes, limit });
            }
            fill(&mut self.body, bytes, &mut text);
            if self.body.len() < bytes {
                return Ok(());
            }
            self.whole.push_back(std::mem::take(&mut self.body).into());
            self.prefix.clear();
        }
    }

    /// The oldest whole frame.
    pub fn pop(&mut self) -> Option<Bytes> {
        self.whole.pop_front()
    }
}

/// Moves bytes from `text` to `part` until that has `bytes`.
fn fill(part: &mut Vec<u8>, bytes: usize, text: &mut &[u8]) {
    let missing = bytes - part.len();
    let (taken, rest) = text.split_at(missing.min(text.len()));
    part.reserve_exact(missing);
    part.extend_from_slice(taken);
    *text = rest;
}
