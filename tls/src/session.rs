//! A protocol session behind TLS.
//!
//! Owns: the handshake, whose steps are jobs for another thread; the plain bytes of both directions.
//! Never: hands a byte to the inner session before the handshake is done.
//! Invariants: one job at a time, and nothing is taken meanwhile; a turn encrypts a bounded number of bytes.
//! Source: security.md sections 3 and 4; ADR-0021.

#[cfg(test)]
mod tests;

use std::io::{BufRead as _, IoSlice, Write as _};
use std::sync::Arc;
use std::time::Duration;

use api::session::{Job, Parcel};
use api::{
    ChunkSink, CommandSink, ConnectionContext, Reply, Session, SessionError, SessionFactory,
    Ticket, TransmitStatus,
};
use bytes::{BufMut as _, Bytes, BytesMut};
use model::time::{Instant, Now};
use rustls::ServerConnection;

use crate::{Acceptor, Profile};

/// How long a client may take until the handshake is done.
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);
/// Bytes of a handshake from the client at most: certificates with their chain.
const HANDSHAKE_BYTES_MAX: usize = 64 * 1024;
/// Plain bytes that one turn encrypts: about 90 us of work.
const TURN_BYTES: usize = 128 * 1024;
/// What TLS adds to a record of 16 KiB, and to the end of a connection, generously.
const OVERHEAD_BYTES: usize = 1024;
/// First byte of every record of a handshake.
const HANDSHAKE_RECORD: u8 = 22;

/// Puts TLS around the sessions of a factory.
#[must_use]
pub fn wrap(acceptor: Arc<Acceptor>, profile: Profile, inner: SessionFactory) -> SessionFactory {
    Arc::new(move |context, now: Now| {
        Box::new(TlsSession {
            stage: Stage::Handshake(Handshake {
                connection: ServerConnection::new(acceptor.config(profile))
                    .ok()
                    .map(Box::new),
                inner: Arc::clone(&inner),
                context,
                job: None,
                taken: 0,
                until: now.instant.after(HANDSHAKE_MAX),
            }),
            sealed: BytesMut::new(),
        })
    })
}

/// One step of a handshake that was taken.
struct Flight {
    connection: Box<ServerConnection>,
    sealed: Vec<u8>,
    result: Result<(), rustls::Error>,
}

struct Handshake {
    /// `None` while a job has it.
    connection: Option<Box<ServerConnection>>,
    inner: SessionFactory,
    context: ConnectionContext,
    job: Option<Job>,
    /// Bytes of the client so far.
    taken: usize,
    until: Instant,
}

struct Open {
    connection: Box<ServerConnection>,
    inner: Box<dyn Session>,
    /// Received and not taken by the inner session.
    plain: BytesMut,
    /// To be sent.
    clear: ChunkSink,
}

enum Stage {
    Handshake(Handshake),
    Open(Open),
}

/// TLS of one connection.
struct TlsSession {
    stage: Stage,
    /// Encrypted, to be sent.
    sealed: BytesMut,
}

fn broken(error: &rustls::Error) -> SessionError {
    SessionError::Protocol(format!("TLS: {error}"))
}

/// Feeds what was received; plain bytes are appended to `plain`.
fn open_records(
    connection: &mut ServerConnection,
    mut received: &[u8],
    plain: &mut BytesMut,
) -> Result<(), rustls::Error> {
    loop {
        read(connection, &mut received)?;
        connection.process_new_packets()?;
        let mut reader = connection.reader();
        while let Ok(chunk) = reader.fill_buf()
            && !chunk.is_empty()
        {
            plain.extend_from_slice(chunk);
            let taken = chunk.len();
            reader.consume(taken);
        }
        if received.is_empty() {
            return Ok(());
        }
    }
}

/// Takes as many bytes as fit. Behind the client's last word there is nothing to take.
fn read(connection: &mut ServerConnection, received: &mut &[u8]) -> Result<(), rustls::Error> {
    if received.is_empty() {
        return Ok(());
    }
    match connection.read_tls(received) {
        Ok(0) => *received = &[],
        Ok(_) => {}
        Err(error) => return Err(rustls::Error::General(error.to_string())),
    }
    Ok(())
}

fn seal(connection: &mut ServerConnection, out: &mut impl std::io::Write) {
    while connection.wants_write() {
        // Memory takes everything.
        if connection.write_tls(out).is_err() {
            return;
        }
    }
}

impl Handshake {
    fn take(&mut self, received: &mut BytesMut) -> Result<(), SessionError> {
        let Some(first) = received.first() else {
            return Ok(());
        };
        if self.taken == 0 && *first != HANDSHAKE_RECORD {
            let what =
                "the client does not speak TLS, which this listener wants: security.protocol=SSL";
            return Err(SessionError::Protocol(what.to_owned()));
        }
        let Some(mut connection) = self.connection.take() else {
            return Ok(());
        };
        self.taken += received.len();
        if self.taken > HANDSHAKE_BYTES_MAX {
            let what = "TLS: the handshake takes too many bytes";
            return Err(SessionError::Protocol(what.to_owned()));
        }
        let flight = received.split().freeze();
        self.job = Some(Job::new(move || {
            let mut rest = &flight[..];
            let mut result = Ok(());
            while !rest.is_empty() && result.is_ok() {
                result = read(&mut connection, &mut rest)
                    .and_then(|()| connection.process_new_packets().map(drop));
            }
            let mut sealed = Vec::new();
            seal(&mut connection, &mut sealed);
            Flight {
                connection,
                sealed,
                result,
            }
        }));
        Ok(())
    }
}

impl Open {
    fn feed(&mut self, now: Now, out: &mut CommandSink) -> Result<(), SessionError> {
        if self.inner.is_full() {
            return Ok(());
        }
        self.inner.handle_bytes(now, &mut self.plain, out)
    }

    /// Encrypts what the inner session has to say.
    fn transmit(&mut self, sealed: &mut BytesMut) -> TransmitStatus {
        let status = self.inner.poll_transmit(&mut self.clear, TURN_BYTES);
        let bytes = self.clear.bytes();
        if bytes > 0 {
            sealed.reserve(bytes + bytes / 16 + OVERHEAD_BYTES);
        }
        while self.clear.bytes() > 0 {
            let chunks = self.clear.chunks().take(64);
            let slices: Vec<IoSlice<'_>> = chunks.map(|chunk| IoSlice::new(chunk)).collect();
            let Ok(taken) = self.connection.writer().write_vectored(&slices) else {
                return TransmitStatus::Close;
            };
            self.clear.consume(taken);
            seal(&mut self.connection, &mut sealed.writer());
        }
        if status == TransmitStatus::Close {
            self.connection.send_close_notify();
        }
        seal(&mut self.connection, &mut sealed.writer());
        status
    }
}

impl TlsSession {
    /// A step of the handshake was taken.
    fn step(
        &mut self,
        now: Now,
        flight: Flight,
        out: &mut CommandSink,
    ) -> Result<(), SessionError> {
        let Stage::Handshake(handshake) = &mut self.stage else {
            return Ok(());
        };
        self.sealed.extend_from_slice(&flight.sealed);
        flight.result.map_err(|error| broken(&error))?;
        let mut connection = flight.connection;
        if connection.is_handshaking() {
            handshake.connection = Some(connection);
            return Ok(());
        }
        // What is said at once goes out at once: the shell bounds it.
        connection.set_buffer_limit(None);
        let inner = (handshake.inner)(handshake.context.clone(), now);
        let mut open = Open {
            connection,
            inner,
            plain: BytesMut::new(),
            clear: ChunkSink::default(),
        };
        // The client may have begun to talk with its last flight.
        let early = open_records(&mut open.connection, &[], &mut open.plain);
        let fed = early.map_err(|error| broken(&error));
        let fed = fed.and_then(|()| open.feed(now, out));
        self.stage = Stage::Open(open);
        fed
    }
}

impl Session for TlsSession {
    fn handle_bytes(
        &mut self,
        now: Now,
        received: &mut BytesMut,
        out: &mut CommandSink,
    ) -> Result<(), SessionError> {
        match &mut self.stage {
            Stage::Handshake(handshake) => handshake.take(received),
            Stage::Open(open) => {
                let read = open_records(&mut open.connection, received, &mut open.plain);
                received.clear();
                // What came before a broken record is still answered.
                open.feed(now, out)?;
                read.map_err(|error| broken(&error))
            }
        }
    }

    fn handle_reply(
        &mut self,
        now: Now,
        ticket: Ticket,
        reply: Reply,
        out: &mut CommandSink,
    ) -> Result<(), SessionError> {
        match &mut self.stage {
            Stage::Handshake(_) => Ok(()),
            Stage::Open(open) => open.inner.handle_reply(now, ticket, reply, out),
        }
    }

    fn handle_timeout(&mut self, now: Now, out: &mut CommandSink) -> Result<(), SessionError> {
        match &mut self.stage {
            Stage::Handshake(handshake) if handshake.until <= now.instant => {
                let what = format!("no TLS handshake within {} s", HANDSHAKE_MAX.as_secs());
                Err(SessionError::Closed(what))
            }
            Stage::Handshake(_) => Ok(()),
            Stage::Open(open) => open.inner.handle_timeout(now, out),
        }
    }

    fn handle_close(&mut self, now: Now, out: &mut CommandSink) {
        if let Stage::Open(open) = &mut self.stage {
            open.inner.handle_close(now, out);
        }
    }

    fn poll_job(&mut self) -> Option<Job> {
        match &mut self.stage {
            Stage::Handshake(handshake) => handshake.job.take(),
            Stage::Open(open) => open.inner.poll_job(),
        }
    }

    fn handle_outcome(
        &mut self,
        now: Now,
        outcome: Parcel,
        out: &mut CommandSink,
    ) -> Result<(), SessionError> {
        match &mut self.stage {
            Stage::Open(open) => open.inner.handle_outcome(now, outcome, out),
            Stage::Handshake(_) => match outcome.take::<Flight>() {
                Some(flight) => self.step(now, flight, out),
                None => Ok(()),
            },
        }
    }

    fn handle_work(&mut self, worked: Duration) {
        if let Stage::Open(open) = &mut self.stage {
            open.inner.handle_work(worked);
        }
    }

    fn poll_transmit(&mut self, out: &mut ChunkSink, budget: usize) -> TransmitStatus {
        let status = match &mut self.stage {
            Stage::Open(open) if out.bytes() < budget => open.transmit(&mut self.sealed),
            Stage::Open(_) => TransmitStatus::More,
            Stage::Handshake(_) => TransmitStatus::Idle,
        };
        if !self.sealed.is_empty() {
            let sealed: Bytes = self.sealed.split().freeze();
            out.push(sealed);
        }
        status
    }

    fn poll_timeout(&self) -> Option<Instant> {
        match &self.stage {
            Stage::Handshake(handshake) => Some(handshake.until),
            Stage::Open(open) => open.inner.poll_timeout(),
        }
    }

    fn frame_bytes(&self, _received: &[u8]) -> Result<Option<usize>, SessionError> {
        match &self.stage {
            Stage::Handshake(_) => Ok(None),
            Stage::Open(open) => open.inner.frame_bytes(&open.plain),
        }
    }

    // Records are opened as they come: the frame grows elsewhere.
    fn receive_bytes(&self, _received: &[u8], _frame: Option<usize>) -> usize {
        0
    }

    fn is_full(&self) -> bool {
        match &self.stage {
            Stage::Handshake(handshake) => handshake.connection.is_none(),
            Stage::Open(open) => open.inner.is_full(),
        }
    }

    fn bytes_in_flight(&self) -> usize {
        match &self.stage {
            Stage::Handshake(_) => 0,
            Stage::Open(open) => open.inner.bytes_in_flight(),
        }
    }
}
