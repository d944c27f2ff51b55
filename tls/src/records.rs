//! Drives rustls over buffers that the session owns.
//!
//! Owns: the loop over rustls' states, for handshakes and for application data.
//! Never: keeps a buffer, so an idle connection costs little more than its keys.
//! Invariants: records are decrypted where they were received; after an error only its alert is sent.
//! Source: docs/design/security.md#tls; ADR-0024.

use std::sync::Arc;

use bytes::{Buf as _, BytesMut};
use rustls::server::{ServerConnectionData, UnbufferedServerConnection};
use rustls::unbuffered::{ConnectionState, EncodeError, EncodeTlsData, EncryptError, WriteTraffic};
use rustls::{CommonState, Error, ServerConfig};

/// Plain bytes of one record at most.
pub(crate) const RECORD_BYTES: usize = 16 * 1024;
/// Room for a record's header and tag, and for key updates in front of it.
pub(crate) const OVERHEAD_BYTES: usize = 128;

/// The TLS state of one connection.
pub(crate) struct Records {
    connection: UnbufferedServerConnection,
    has_ended: bool,
}

type Writer<'a> = WriteTraffic<'a, ServerConnectionData>;

impl Records {
    pub(crate) fn new(config: Arc<ServerConfig>) -> Result<Box<Self>, Error> {
        let connection = UnbufferedServerConnection::new(config)?;
        Ok(Box::new(Self {
            connection,
            has_ended: false,
        }))
    }

    pub(crate) fn state(&self) -> &CommonState {
        &self.connection
    }

    /// Takes the whole records off `received`. Their text goes to `take`, and TLS' own answers go to `sealed`.
    pub(crate) fn open(
        &mut self,
        received: &mut BytesMut,
        sealed: &mut BytesMut,
        take: impl FnMut(&[u8]),
    ) -> Result<(), Error> {
        let result = self.open_all(received, sealed, take);
        if result.is_err() {
            self.has_ended = true;
            while self.connection.wants_write()
                && let Ok(ConnectionState::EncodeTlsData(alert)) =
                    self.connection.process_tls_records(received).state
            {
                encode(alert, sealed);
            }
        }
        result
    }

    fn open_all(
        &mut self,
        received: &mut BytesMut,
        sealed: &mut BytesMut,
        mut take: impl FnMut(&[u8]),
    ) -> Result<(), Error> {
        while !self.has_ended {
            let status = self.connection.process_tls_records(received);
            let mut is_done = false;
            match status.state? {
                ConnectionState::ReadTraffic(mut traffic) => {
                    while let Some(record) = traffic.next_record() {
                        take(record?.payload);
                    }
                }
                ConnectionState::EncodeTlsData(record) => encode(record, sealed),
                ConnectionState::TransmitTlsData(records) => records.done(),
                ConnectionState::PeerClosed => {}
                _ => is_done = true,
            }
            let taken = status.discard;
            received.advance(taken);
            if is_done {
                break;
            }
        }
        // rustls leaves a whole record behind only after `close_notify`, or while a handshake message is incomplete.
        // It then keeps offsets into `received`, and would panic in `write`, when the kernel has that buffer.
        if !self.connection.is_handshaking() && has_record(received) {
            let what = "a record follows close_notify, or a key update is split over records";
            return Err(Error::General(what.to_owned()));
        }
        Ok(())
    }

    /// Appends one record with this text to `sealed`; `false` if the connection cannot send any more.
    pub(crate) fn seal(&mut self, text: &[u8], sealed: &mut BytesMut) -> bool {
        assert!(text.len() <= RECORD_BYTES, "the room is for one record");
        self.write(text.len(), sealed, |writer, room| {
            writer.encrypt(text, room)
        })
    }

    /// Appends `close_notify` to `sealed`. Nothing is sent or received afterwards.
    pub(crate) fn close(&mut self, sealed: &mut BytesMut) {
        self.write(0, sealed, |writer, room| writer.queue_close_notify(room));
        self.has_ended = true;
    }

    fn write(
        &mut self,
        bytes: usize,
        sealed: &mut BytesMut,
        write: impl FnOnce(&mut Writer<'_>, &mut [u8]) -> Result<usize, EncryptError>,
    ) -> bool {
        if self.has_ended {
            return false;
        }
        let Ok(ConnectionState::WriteTraffic(mut writer)) =
            self.connection.process_tls_records(&mut []).state
        else {
            return false;
        };
        let start = sealed.len();
        sealed.resize(start + bytes + OVERHEAD_BYTES, 0);
        let written = write(&mut writer, &mut sealed[start..]).ok();
        sealed.truncate(start + written.unwrap_or(0));
        written.is_some()
    }
}

/// Whether the bytes begin with a whole record.
pub(crate) fn has_record(received: &[u8]) -> bool {
    matches!(received, [_, _, _, high, low, body @ ..] if body.len() >= usize::from(u16::from_be_bytes([*high, *low])))
}

fn encode(mut record: EncodeTlsData<'_, ServerConnectionData>, sealed: &mut BytesMut) {
    // rustls tells the size only by refusing less room.
    if let Err(EncodeError::InsufficientSize(size)) = record.encode(&mut []) {
        let start = sealed.len();
        sealed.resize(start + size.required_size, 0);
        let written = record.encode(&mut sealed[start..]);
        assert!(written.is_ok(), "the room is as large as rustls asked");
    }
}
