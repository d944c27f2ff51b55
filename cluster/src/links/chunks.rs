//! A snapshot on a link, in chunks.
//!
//! Owns: cutting, pacing and reassembly.
//! Never: resumes on another link; checks the contents, which carry their own checksum.
//! Invariants: at most `CHUNKS_INFLIGHT_MAX` chunks are unacknowledged, so other frames pass between them.
//! Source: docs/design/metadata.md#control-links.

use bytes::Bytes;
use raft_host::limits::MESSAGE_BYTES_MAX;

use crate::frame::Frame;
use crate::limits::CHUNKS_INFLIGHT_MAX;

#[derive(Debug, Default)]
pub(super) struct Chunks {
    unsent: Bytes,
    is_first: bool,
    inflight: usize,
    received: Vec<u8>,
}

impl Chunks {
    /// Begins to send a message. It replaces an unfinished one.
    pub(super) fn begin(&mut self, message: Bytes) {
        (self.unsent, self.is_first) = (message, true);
    }

    pub(super) fn poll_chunk(&mut self, chunk_bytes: usize) -> Option<Frame> {
        if self.unsent.is_empty() || self.inflight == CHUNKS_INFLIGHT_MAX {
            return None;
        }
        self.inflight += 1;
        let bytes = self.unsent.split_to(chunk_bytes.min(self.unsent.len()));
        Some(Frame::Chunk {
            is_first: std::mem::take(&mut self.is_first),
            is_last: self.unsent.is_empty(),
            bytes,
        })
    }

    /// Counts an acknowledgement. Returns whether the whole message has arrived.
    pub(super) fn handle_taken(&mut self) -> bool {
        self.inflight = self.inflight.saturating_sub(1);
        self.inflight == 0 && self.unsent.is_empty()
    }

    /// Adds a received part. Parts beyond the bound are dropped, so that the checksum fails.
    pub(super) fn push(&mut self, part: &[u8]) {
        if self.received.len() + part.len() <= MESSAGE_BYTES_MAX {
            self.received.extend_from_slice(part);
        }
    }

    pub(super) fn take_received(&mut self) -> Bytes {
        std::mem::take(&mut self.received).into()
    }
}
