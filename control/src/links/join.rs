//! The connection of a node that has no certificate yet.
//!
//! Owns: one blocking socket to a member of the cluster.
//! Never: sends a request before the member has proved the pinned authority.
//! Invariants: every wait for the member has a deadline, which trickling bytes do not extend.
//! Source: docs/design/links.md#joiners.

use std::io::{self, ErrorKind, Read as _};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tls::peer::{Channel, Fingerprint, PeerError};

/// Why a joiner's connection failed.
#[derive(Debug, thiserror::Error)]
pub enum LinkError {
    /// The member is unreachable or silent, or closed the connection.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The other end is not a member of the cluster, or refused.
    #[error(transparent)]
    Peer(#[from] PeerError),
}

/// A joiner's connection to a member.
#[derive(Debug)]
pub struct JoinLink {
    socket: TcpStream,
    channel: Channel,
}

impl JoinLink {
    /// Connects and checks the member's certificate. `timeout` applies to each IP address, and to the handshake.
    ///
    /// # Errors
    /// See [`LinkError`].
    pub fn connect(
        address: &str,
        cluster: &str,
        authority: Fingerprint,
        timeout: Duration,
    ) -> Result<Self, LinkError> {
        let mut socket = Err(ErrorKind::AddrNotAvailable.into());
        for candidate in address.to_socket_addrs()? {
            socket = socket.or_else(|_: io::Error| TcpStream::connect_timeout(&candidate, timeout));
        }
        let socket = socket?;
        socket.set_nodelay(true)?;
        socket.set_write_timeout(Some(timeout))?;
        let mut link = Self {
            socket,
            channel: Channel::join(cluster, authority)?,
        };
        let until = Instant::now() + timeout;
        while link.channel.poll_welcome()?.is_none() {
            link.flush()?;
            link.read(until)?;
        }
        Ok(link)
    }

    /// Sends the request. A second one ends the connection.
    ///
    /// # Errors
    /// See [`LinkError`].
    pub fn send(&mut self, request: Bytes) -> Result<(), LinkError> {
        self.channel.send(vec![request]);
        Ok(self.flush()?)
    }

    /// Waits for the next frame.
    ///
    /// # Errors
    /// See [`LinkError`].
    pub fn receive(&mut self, timeout: Duration) -> Result<Bytes, LinkError> {
        let until = Instant::now() + timeout;
        loop {
            match self.channel.poll_frame() {
                Some(frame) => return Ok(frame),
                None => self.read(until)?,
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        while self.channel.has_output() {
            self.channel.transmit(&mut self.socket)?;
        }
        Ok(())
    }

    fn read(&mut self, until: Instant) -> Result<(), LinkError> {
        let left = until - Instant::now();
        if left.is_zero() {
            return Err(io::Error::new(ErrorKind::TimedOut, "it did not answer in time").into());
        }
        self.socket.set_read_timeout(Some(left))?;
        let mut buffer = [0; 16 << 10];
        match self.socket.read(&mut buffer) {
            Ok(0) => {
                Err(io::Error::new(ErrorKind::UnexpectedEof, "it closed the connection").into())
            }
            Ok(bytes) => Ok(self.channel.receive(&buffer[..bytes])?),
            Err(error)
                if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) =>
            {
                Ok(())
            }
            Err(error) => Err(error.into()),
        }
    }
}
