//! The first bytes of a connection, and clients that came to the wrong port.
//!
//! Owns: telling HTTP from TLS and from Kafka's protocol; the line that such a client and the log get.
//! Never: takes bytes from the connection of a client that speaks HTTP.
//! Invariants: none.
//! Source: RFC 8446 section 5.1, Kafka's request header, docs/design/interface.md#errors.

use std::io;
use std::time::Duration;

use api::Problem;
use api::problem::NOT_HTTP;
use model::limits::http::HEAD_TIME_MAX;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::answer;
use crate::desk::Desk;

/// The protocol that a connection starts with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Opening {
    Http,
    /// HTTP/2 without TLS, as gRPC speaks it.
    Http2,
    Tls,
    Other(&'static str),
}

/// No HTTP/1 method starts with these bytes.
const HTTP2: &[u8] = b"PRI";

/// First byte of a TLS record that begins a handshake.
const TLS_HANDSHAKE: u8 = 0x16;

impl Opening {
    /// Classifies by the first byte: a Kafka request begins with its length, which is below 2^29.
    pub(crate) const fn of(first: u8) -> Self {
        match first {
            TLS_HANDSHAKE => Self::Tls,
            0..=0x1f if first != b'\r' && first != b'\n' => Self::Other("Kafka's protocol"),
            _ => Self::Http,
        }
    }
}

/// Peeks at the first byte.
pub(crate) async fn read(stream: &TcpStream) -> io::Result<Opening> {
    let mut first = [0; HTTP2.len()];
    loop {
        let begun = match stream.peek(&mut first).await? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            count => first.get(..count).unwrap_or_default(),
        };
        if begun == HTTP2 {
            return Ok(Opening::Http2);
        }
        if !HTTP2.starts_with(begun) {
            return Ok(Opening::of(first[0]));
        }
        // POST starts with the same letter; the next one decides.
        sleep(Duration::from_millis(1)).await;
    }
}

/// Refuses a client that speaks another protocol, and logs it.
pub(crate) async fn refuse(stream: TcpStream, protocol: &'static str, desk: &Desk) {
    let kafka = desk.state.serving().map(|serving| serving.kafka.as_str());
    if desk.may_remark() {
        let client = stream.peer_addr().map(|address| address.to_string());
        tracing::warn!(
            client = client.unwrap_or_default(),
            kafka,
            "a client speaks {protocol} on the HTTP port"
        );
    }
    let detail = format!(
        "{protocol} on the HTTP port; Kafka clients connect to {}",
        kafka
            .filter(|_| !desk.access.policy.is_enforced)
            .unwrap_or("the address of kafka-listen")
    );
    if let Ok(Ok(())) = timeout(HEAD_TIME_MAX, stream.writable()).await {
        refuse_at_once(stream, &Problem::new(NOT_HTTP, detail));
    }
}

/// Answers with `problem` as far as that goes without waiting.
pub(crate) fn refuse_at_once(stream: TcpStream, problem: &Problem) {
    let Ok(mut stream) = stream.into_std() else {
        return;
    };
    // With unread input, closing would reset the connection and drop the response.
    let mut unread = [0; 4_096];
    drop(io::Read::read(&mut stream, &mut unread));
    drop(io::Write::write(
        &mut stream,
        answer::in_one_piece(problem).as_bytes(),
    ));
}
