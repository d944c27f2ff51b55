//! Where a broker is, and how a connection to it is opened.
//!
//! Owns: [`Address`], and the contracts by which the command line adds TLS and a login.
//! Never: knows a certificate or a password.
//! Invariants: a broker that the metadata names is reached in the same way as the first one.
//! Source: docs/performance-method.md#what-is-measured-and-how; ADR-0024.

use std::cmp::Ordering;
use std::fmt;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;

use crate::error::BenchError;
use crate::setup::{connect, resolve};

/// A connection that is ready for requests.
pub trait Transport: Read + Write + Send + fmt::Debug {
    /// The socket underneath.
    fn socket(&self) -> &TcpStream;

    /// Whether a read may give more although the socket has nothing.
    fn holds_input(&self) -> bool {
        false
    }

    /// Whether written bytes wait for a flush.
    fn holds_output(&self) -> bool {
        false
    }
}

impl Transport for TcpStream {
    fn socket(&self) -> &TcpStream {
        self
    }
}

/// Opens connections that need TLS or a login.
pub trait Dial: Send + Sync + fmt::Debug {
    /// Connects to `HOST:PORT`.
    ///
    /// # Errors
    /// The broker cannot be reached or refuses.
    fn dial(&self, address: &str) -> Result<Box<dyn Transport>, BenchError>;
}

/// A broker. Two are equal if they have the same `HOST:PORT`.
#[derive(Clone, Debug)]
pub struct Address {
    /// Not resolved, because a certificate is checked against the name.
    name: Arc<str>,
    dial: Option<Arc<dyn Dial>>,
}

impl Address {
    /// The broker at `HOST:PORT`; plain TCP without `dial`.
    #[must_use]
    pub fn new(name: &str, dial: Option<Arc<dyn Dial>>) -> Self {
        Self {
            name: name.into(),
            dial,
        }
    }

    /// Another broker of the same cluster.
    #[must_use]
    pub fn sibling(&self, name: &str) -> Self {
        Self::new(name, self.dial.clone())
    }

    /// The single brokers of a comma-separated list.
    pub fn each(&self) -> impl Iterator<Item = Self> {
        self.name.split(',').map(|name| self.sibling(name.trim()))
    }

    /// Opens a blocking connection.
    ///
    /// # Errors
    /// The broker cannot be reached or refuses.
    pub fn open(&self) -> Result<Box<dyn Transport>, BenchError> {
        match &self.dial {
            Some(dial) => dial.dial(&self.name),
            None => Ok(Box::new(connect(resolve(&self.name)?)?)),
        }
    }
}

impl From<SocketAddr> for Address {
    fn from(address: SocketAddr) -> Self {
        Self::new(&address.to_string(), None)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl Ord for Address {
    fn cmp(&self, other: &Self) -> Ordering {
        self.name.cmp(&other.name)
    }
}

impl PartialOrd for Address {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Address {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Address {}
