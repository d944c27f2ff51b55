//! The proof that a new broker's peer address leads to it.
//!
//! Owns: both ends of the call. The new broker has no certificate yet, so it sends the nonce of its request.
//! Never: sends a byte to the address, which the holder of a token chooses.
//! Invariants: every wait on a socket has a timeout.
//! Source: ADR-0038.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream, ToSocketAddrs as _};
use std::time::Duration;

use cluster::joining::{JoinRequest, Rejection};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// Timeout of the connection and of the nonce. It outlasts one lost SYN.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Addresses of a name that are tried.
const ADDRESSES_MAX: usize = 3;

/// How long [`answer`] waits for a call: 20 ms.
const SLICE: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 20_000_000,
};

/// Calls the broker that sent `request` over a connection `from` this address. Blocks.
pub(crate) fn call(request: &JoinRequest, from: SocketAddr) -> Result<(), Rejection> {
    let address = &request.address;
    let unreachable = |error: io::Error| {
        Rejection::new(
            format!("the cluster cannot reach this broker at {address}: {error}"),
            "give an address that the other brokers reach with --peer-advertise HOST:PORT, and open that port in the firewall",
        )
    };
    let is_local = |address: SocketAddr| address.ip().to_canonical().is_loopback();
    let mut last = io::Error::other("the name has no address");
    for target in address
        .to_socket_addrs()
        .map_err(unreachable)?
        .take(ADDRESSES_MAX)
    {
        if is_local(target) && !is_local(from) {
            return Err(Rejection::new(
                format!(
                    "this broker offers the loopback address {address}, but it connects from {}",
                    from.ip()
                ),
                format!(
                    "listen on an address that other machines reach, for example --kafka-listen {}; the peer listener follows it",
                    SocketAddr::new(from.ip().to_canonical(), 9092)
                ),
            ));
        }
        match expect_nonce(target, request.nonce) {
            Ok(()) => return Ok(()),
            Err(error) => last = error,
        }
    }
    Err(unreachable(last))
}

fn expect_nonce(target: SocketAddr, nonce: [u8; 16]) -> io::Result<()> {
    let mut stream = TcpStream::connect_timeout(&target, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let mut received = [0; 16];
    match stream.read_exact(&mut received) {
        Ok(()) if received == nonce => Ok(()),
        Ok(()) | Err(_) => Err(io::Error::other("another program or broker listens there")),
    }
}

/// Answers one call, if it comes within a short time. The listener does not block.
pub(crate) fn answer(listener: &TcpListener, nonce: [u8; 16]) {
    if poll(&mut [PollFd::new(listener, PollFlags::IN)], Some(&SLICE)).is_ok()
        && let Ok((mut stream, _)) = listener.accept()
    {
        // A failure comes back as the cluster's rejection.
        drop(stream.write_all(&nonce));
    }
}
