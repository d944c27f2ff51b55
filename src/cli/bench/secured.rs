//! Connections of a benchmark with TLS or a login.
//!
//! Owns: TLS over a socket that may be non-blocking.
//! Never: logs in by itself; the client of the other verbs does, before the measurement.
//! Invariants: bytes that wait inside TLS are reported, because the poller cannot see them.
//! Source: ADR-0024.

use std::io::{self, BufReader, Read, Write};
use std::net::TcpStream;

use rapidmq_perf::address::{Dial, Transport};
use rapidmq_perf::error::BenchError;

use crate::cli::client::{Access, Connection, Stream};

/// Bytes of one receive. rustls alone would ask the kernel for 4 KiB at a time.
const RECEIVE_BYTES: usize = 128 * 1024;

impl Dial for Access {
    fn dial(&self, address: &str) -> Result<Box<dyn Transport>, BenchError> {
        let connection = Connection::open(address, self)
            .map_err(|failure| BenchError::Dial(Box::new(failure)))?;
        Ok(match connection.into_stream() {
            Stream::Plain(socket) => Box::new(socket),
            Stream::Tls(stream) => Box::new(Encrypted {
                tls: stream.conn,
                socket: BufReader::with_capacity(RECEIVE_BYTES, stream.sock),
            }),
        })
    }
}

#[derive(Debug)]
struct Encrypted {
    tls: tls::ClientConnection,
    socket: BufReader<TcpStream>,
}

impl Read for Encrypted {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        while self.tls.wants_read() && self.tls.read_tls(&mut self.socket)? > 0 {
            self.tls.process_new_packets().map_err(io::Error::other)?;
        }
        self.tls.reader().read(bytes)
    }
}

impl Write for Encrypted {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.flush()?;
        self.tls.writer().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        while self.tls.wants_write() {
            self.tls.write_tls(self.socket.get_mut())?;
        }
        Ok(())
    }
}

impl Transport for Encrypted {
    fn socket(&self) -> &TcpStream {
        self.socket.get_ref()
    }

    fn holds_input(&self) -> bool {
        !self.tls.wants_read() || !self.socket.buffer().is_empty()
    }

    fn holds_output(&self) -> bool {
        self.tls.wants_write()
    }
}
