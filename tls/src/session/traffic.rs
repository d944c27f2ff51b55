//! The plain bytes of an open connection, in both directions.
//!
//! Owns: the inner session, the frames that it has not taken, and the responses that are not encrypted yet.
//! Never: encrypts more than [`TURN_BYTES`] at a time.
//! Invariants: small responses share a record; large ones are encrypted without a copy.
//! Source: docs/design/security.md#tls.

use api::{ChunkSink, CommandSink, Session, SessionError, TransmitStatus};
use bytes::BytesMut;
use model::time::Now;

use super::handshake::explained;
use super::watch::Watch;
use crate::records::{OVERHEAD_BYTES, RECORD_BYTES, Records};

/// Plain bytes that one turn encrypts or decrypts: about 90 us of work on a slow core.
pub(super) const TURN_BYTES: usize = 128 * 1024;
/// Room that a frame gets for its announced length alone. Beyond that, the room grows with the bytes that arrived.
const ADVANCE_BYTES: usize = 1 << 20;
/// Bytes of TLS' own messages that may wait for a client that provokes them and does not read.
const UNSENT_BYTES_MAX: usize = 64 * 1024;

pub(super) struct Traffic {
    pub(super) records: Box<Records>,
    pub(super) inner: Box<dyn Session>,
    pub(super) watch: Option<Watch>,
    /// The start of a record that came with the last flight.
    pub(super) begun: Vec<u8>,
    pub(super) plain: BytesMut,
    pub(super) unsealed: ChunkSink,
    /// The inner session's last transmit status.
    pub(super) status: TransmitStatus,
}

impl Traffic {
    pub(super) fn receive(
        &mut self,
        now: Now,
        received: &mut BytesMut,
        sealed: &mut BytesMut,
        out: &mut CommandSink,
    ) -> Result<(), SessionError> {
        if !self.begun.is_empty() {
            self.begun.extend_from_slice(received);
            received.clear();
            received.extend_from_slice(&std::mem::take(&mut self.begun));
        }
        let Self {
            records,
            inner,
            plain,
            ..
        } = self;
        let mut fed = Ok(());
        let mut feed = |inner: &mut dyn Session, plain: &mut BytesMut| {
            if fed.is_ok() && !inner.is_full() {
                fed = inner.handle_bytes(now, plain, out);
            }
        };
        let opened = records.open(received, sealed, |text| {
            if !plain.is_empty() && plain.capacity() - plain.len() < text.len() {
                // Whole frames leave first, so that growing copies only the start of the next one.
                feed(&mut **inner, plain);
                let frame = inner.frame_bytes(plain).ok().flatten().unwrap_or(0);
                let rest = frame.saturating_sub(plain.len());
                plain.reserve(rest.min(ADVANCE_BYTES.max(plain.len())) + text.len());
            }
            plain.extend_from_slice(text);
        });
        feed(&mut **inner, plain);
        fed?;
        if sealed.len() > UNSENT_BYTES_MAX {
            return Err(SessionError::Protocol(
                "TLS: the client does not read its alerts".to_owned(),
            ));
        }
        opened.map_err(|error| explained(&error))
    }

    pub(super) fn transmit(&mut self, sealed: &mut BytesMut) -> TransmitStatus {
        if self.status != TransmitStatus::Close {
            self.status = match self.unsealed.bytes() < TURN_BYTES {
                true => self.inner.poll_transmit(&mut self.unsealed, TURN_BYTES),
                false => TransmitStatus::More,
            };
        }
        let mut rest = self.unsealed.bytes().min(TURN_BYTES);
        sealed.reserve(rest + rest.div_ceil(RECORD_BYTES) * OVERHEAD_BYTES);
        while rest > 0 {
            let bytes = rest.min(RECORD_BYTES);
            if !self.seal(bytes, sealed) {
                return TransmitStatus::Close;
            }
            self.unsealed.consume(bytes);
            rest -= bytes;
        }
        if self.unsealed.bytes() > 0 {
            return TransmitStatus::More;
        }
        if self.status == TransmitStatus::Close {
            self.records.close(sealed);
        }
        self.status
    }

    /// Seals the first `bytes` of the responses as one record.
    fn seal(&mut self, bytes: usize, sealed: &mut BytesMut) -> bool {
        if let Some(text) = self
            .unsealed
            .chunks()
            .next()
            .and_then(|first| first.get(..bytes))
        {
            return self.records.seal(text, sealed);
        }
        let mut text = Vec::with_capacity(bytes);
        for chunk in self.unsealed.chunks() {
            text.extend_from_slice(chunk.get(..bytes - text.len()).unwrap_or(chunk));
            if text.len() == bytes {
                break;
            }
        }
        self.records.seal(&text, sealed)
    }
}
