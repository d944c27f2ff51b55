//! A TLS channel in the form that the data cores take.
//!
//! Owns: the adapter, which keeps rustls out of `shards`.
//! Never: buffers bytes itself.
//! Invariants: the channel has passed its hello.
//! Source: docs/design/links.md#data-links.

use broker::handover::LinkCodec;
use bytes::{BufMut as _, Bytes, BytesMut};
use tls::peer::Channel;

#[derive(Debug)]
pub(super) struct TlsCodec(pub(super) Channel);

impl LinkCodec for TlsCodec {
    fn receive(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.0.receive(bytes).map_err(|error| error.to_string())
    }

    fn poll_frame(&mut self) -> Option<Bytes> {
        self.0.poll_frame()
    }

    fn send(&mut self, chunks: Vec<Bytes>) {
        self.0.send(chunks);
    }

    fn queued_bytes(&self) -> usize {
        self.0.queued_bytes()
    }

    fn transmit(&mut self, out: &mut BytesMut) {
        let written = self.0.transmit(&mut out.writer());
        assert!(written.is_ok(), "a growing buffer takes every byte");
    }
}
