//! One end of a link: TLS, hello and frames, without a socket.
//!
//! Owns: every byte that was received and not taken, or queued and not sent. A channel can therefore move to another thread at any time.
//! Never: encrypts more than [`TURN_BYTES`] in one call.
//! Invariants: a hello passes only if the certificate proves it; queued frames share TLS records.
//! Source: docs/design/links.md#hello-and-frames; RFC 8446.

use std::io::{self, BufRead as _, IoSlice, Write};
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;
use std::sync::Arc;

use api::ChunkSink;
use bytes::{BufMut as _, Bytes, BytesMut};
use model::ids::BrokerId;
use rustls::{ClientConfig, ClientConnection, Connection, ServerConnection};

use super::credentials::Trust;
use super::{
    Answer, Credentials, FRAME_BYTES_MAX, Fingerprint, Frames, Hello, JOIN_BYTES_MAX, Lane, Name,
    PeerError, Route, VERSIONS,
};

/// Plain bytes that one call encrypts: about 100 us of work.
const TURN_BYTES: usize = 256 << 10;
/// The first bytes of an alert and of a handshake record.
const OPENING_RECORDS: [u8; 2] = [21, 22];

/// The sender of a valid hello.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Caller {
    /// It has no certificate and wants to join.
    Joiner,
    /// It has a certificate of the cluster.
    Member(Name, Lane),
}

/// One end of a link.
pub struct Channel {
    tls: Connection,
    frames: Frames,
    unsealed: ChunkSink,
    prefixes: BytesMut,
    /// The broker that was dialed.
    wanted: Option<BrokerId>,
    /// The protocol versions that this end speaks.
    versions: RangeInclusive<u16>,
    version: u16,
    has_received: bool,
    has_peer_closed: bool,
    owes_close_notify: bool,
}

impl Channel {
    /// Begins a link to another member. [`Self::poll_welcome`] tells when it is open.
    ///
    /// # Errors
    /// The system has no random numbers.
    pub fn dial(own: &Credentials, to: BrokerId, lane: Lane) -> Result<Self, PeerError> {
        let from = own.name().broker;
        let hello = Hello {
            versions: own.versions.clone(),
            cluster: own.name().cluster.clone(),
            route: Some(Route { from, to, lane }),
        };
        Self::greet(Arc::clone(&own.client), &hello)
    }

    /// Begins the connection of a joiner. [`Self::poll_welcome`] tells when it is open.
    ///
    /// # Errors
    /// The system has no random numbers.
    pub fn join(cluster: &str, authority: Fingerprint) -> Result<Self, PeerError> {
        let config = Trust::new(cluster, authority)
            .client()?
            .with_no_client_auth();
        let hello = Hello {
            versions: VERSIONS,
            cluster: cluster.to_owned(),
            route: None,
        };
        Self::greet(Arc::new(config), &hello)
    }

    /// Begins an accepted connection. [`Self::poll_hello`] tells who is calling.
    ///
    /// # Errors
    /// rustls refuses the configuration.
    pub fn accept(own: &Credentials) -> Result<Self, PeerError> {
        let tls = ServerConnection::new(Arc::clone(&own.server))?;
        Ok(Self::new(tls.into(), own.versions.clone()))
    }

    pub(super) fn greet(config: Arc<ClientConfig>, hello: &Hello) -> Result<Self, PeerError> {
        // Host names mean nothing here, and an address keeps rustls from sending one.
        let tls = ClientConnection::new(config, Ipv4Addr::UNSPECIFIED.into())?;
        let mut channel = Self::new(tls.into(), hello.versions.clone());
        channel.wanted = hello.route.map(|route| route.to);
        channel.send(vec![hello.encode()]);
        Ok(channel)
    }

    fn new(mut tls: Connection, versions: RangeInclusive<u16>) -> Self {
        tls.set_buffer_limit(Some(TURN_BYTES));
        Self {
            tls,
            frames: Frames::default(),
            unsealed: ChunkSink::default(),
            prefixes: BytesMut::new(),
            wanted: None,
            versions,
            version: 0,
            has_received: false,
            has_peer_closed: false,
            owes_close_notify: false,
        }
    }

    /// Takes bytes from the socket. Frames that arrived before an error can still be polled.
    ///
    /// # Errors
    /// The link must be closed. An alert may wait to be sent.
    pub fn receive(&mut self, mut bytes: &[u8]) -> Result<(), PeerError> {
        if !self.has_received
            && bytes
                .first()
                .is_some_and(|first| !OPENING_RECORDS.contains(first))
        {
            return Err(PeerError::NotTls);
        }
        while !bytes.is_empty() && !self.has_peer_closed {
            self.has_received = true;
            let read = self.tls.read_tls(&mut bytes);
            read.map_err(|error| rustls::Error::General(error.to_string()))?;
            self.has_peer_closed = self.tls.process_new_packets()?.peer_has_closed();
            let limit = self
                .tls
                .peer_certificates()
                .map_or(JOIN_BYTES_MAX, |_| FRAME_BYTES_MAX);
            let mut reader = self.tls.reader();
            while let Ok(text @ [_, ..]) = reader.fill_buf() {
                let taken = text.len();
                self.frames.push(text, limit)?;
                reader.consume(taken);
            }
        }
        Ok(())
    }

    /// Checks the hello once it has arrived. The caller then calls [`Self::welcome`] or [`Self::refuse`].
    ///
    /// # Errors
    /// The link must be refused.
    pub fn poll_hello(&mut self, own: &Name) -> Result<Option<Caller>, PeerError> {
        let Some(frame) = self.frames.pop() else {
            return Ok(None);
        };
        let hello = Hello::decode(&frame).ok_or(PeerError::Malformed)?;
        self.version = hello
            .common_version(self.versions.clone())
            .ok_or_else(|| self.mismatch(hello.versions))?;
        if hello.cluster != own.cluster {
            return Err(PeerError::OtherCluster);
        }
        match (hello.route, self.peer_name()) {
            (None, None) => Ok(Some(Caller::Joiner)),
            (Some(route), Some(name)) if route.from == name.broker => {
                require_broker(route.to, own)?;
                Ok(Some(Caller::Member(name, route.lane)))
            }
            _ => Err(PeerError::Unproven),
        }
    }

    /// Accepts the hello.
    pub fn welcome(&mut self) {
        assert!(self.versions.contains(&self.version), "a hello was checked");
        self.send(vec![Answer::Welcome(self.version).encode()]);
    }

    /// Refuses the hello.
    pub fn refuse(&mut self, why: String) {
        self.send(vec![Answer::Refused(why).encode()]);
    }

    /// The name of the other end, once it has accepted the hello.
    ///
    /// # Errors
    /// It refused, or it is another broker than the one that was dialed.
    pub fn poll_welcome(&mut self) -> Result<Option<Name>, PeerError> {
        let Some(frame) = self.frames.pop() else {
            return Ok(None);
        };
        let name = self.peer_name().ok_or(PeerError::Unproven)?;
        require_broker(self.wanted.unwrap_or(name.broker), &name)?;
        match Answer::decode(&frame).ok_or(PeerError::Malformed)? {
            Answer::Welcome(version) if self.versions.contains(&version) => {
                self.version = version;
                Ok(Some(name))
            }
            Answer::Welcome(version) => Err(self.mismatch(version..=version)),
            Answer::Refused(why) => Err(PeerError::Refused(why)),
        }
    }

    /// The newest protocol version that both ends speak; zero before the hello.
    #[must_use]
    pub const fn version(&self) -> u16 {
        self.version
    }

    fn mismatch(&self, theirs: RangeInclusive<u16>) -> PeerError {
        let own = self.versions.clone();
        PeerError::Versions { theirs, own }
    }

    fn peer_name(&self) -> Option<Name> {
        Name::of_certificate(self.tls.peer_certificates()?.first()?)
    }

    /// The next frame of an open link.
    pub fn poll_frame(&mut self) -> Option<Bytes> {
        self.frames.pop()
    }

    /// Queues one frame without copying its chunks.
    ///
    /// # Panics
    /// If the frame is longer than [`FRAME_BYTES_MAX`].
    pub fn send(&mut self, chunks: Vec<Bytes>) {
        let bytes: usize = chunks.iter().map(Bytes::len).sum();
        assert!(
            bytes <= FRAME_BYTES_MAX,
            "a frame of {bytes} bytes is too large"
        );
        self.prefixes
            .put_u32(u32::try_from(bytes).unwrap_or(u32::MAX));
        self.unsealed.push(self.prefixes.split().freeze());
        chunks
            .into_iter()
            .for_each(|chunk| self.unsealed.push(chunk));
    }

    /// Bytes of frames that are queued and not yet encrypted.
    #[must_use]
    pub fn queued_bytes(&self) -> usize {
        self.unsealed.bytes()
    }

    /// Ends the link deliberately, after the queued frames.
    pub fn close(&mut self) {
        // A stranger gets no alert: the Java client would read it as a length of 350 MB (KAFKA-4090).
        self.owes_close_notify = !self.tls.is_handshaking();
    }

    /// Whether the other end has closed the link deliberately.
    #[must_use]
    pub fn has_peer_closed(&self) -> bool {
        self.has_peer_closed
    }

    /// Whether [`Self::transmit`] has bytes to write.
    #[must_use]
    pub fn has_output(&self) -> bool {
        self.tls.wants_write() || self.can_seal() || self.owes_close_notify
    }

    fn can_seal(&self) -> bool {
        self.unsealed.bytes() > 0 && !self.tls.is_handshaking()
    }

    /// Encrypts one turn's worth of frames and writes it.
    ///
    /// # Errors
    /// The error of `out`. After `WouldBlock` the next call continues.
    pub fn transmit(&mut self, out: &mut dyn Write) -> io::Result<()> {
        if self.can_seal() {
            let mut room = TURN_BYTES;
            let turn = self.unsealed.chunks().map_while(|chunk| {
                let bytes = chunk.len().min(room);
                room -= bytes;
                (bytes > 0).then(|| IoSlice::new(&chunk[..bytes]))
            });
            let sealed = self
                .tls
                .writer()
                .write_vectored(&turn.collect::<Vec<_>>())?;
            self.unsealed.consume(sealed);
        }
        if self.unsealed.bytes() == 0 && std::mem::take(&mut self.owes_close_notify) {
            self.tls.send_close_notify();
        }
        while self.tls.wants_write() {
            if self.tls.write_tls(out)? == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
        }
        Ok(())
    }
}

impl std::fmt::Debug for Channel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Channel(..)")
    }
}

fn require_broker(wanted: BrokerId, name: &Name) -> Result<(), PeerError> {
    match name.broker {
        found if found == wanted => Ok(()),
        found => Err(PeerError::OtherBroker { wanted, found }),
    }
}
