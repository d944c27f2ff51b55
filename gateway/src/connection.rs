//! One connection of a client.
//!
//! Owns: its time limits, its end at a stop.
//! Never: reads more of a request than its bound.
//! Invariants: a silent or slow client keeps its slot for at most ten seconds.
//! Source: docs/design/gateway.md#http.

use std::convert::Infallible;
use std::pin::pin;
use std::rc::Rc;

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use model::limits::http::{HEAD_BYTES_MAX, HEAD_TIME_MAX, STOP_TIME_MAX};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::access::{Peer, Port};
use crate::either::{Either, either};
use crate::grpc;
use crate::opening::{self, Opening};
use crate::server::Begun;
use crate::state::Phase;
use crate::{routes, socket};

/// Bytes of a request head that are read before the connection is dropped. Below this, the client
/// gets an error response.
const BUFFER_BYTES: usize = 4 * HEAD_BYTES_MAX;

/// The bytes of a connection, with or without TLS.
pub(crate) trait Wire: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Wire for T {}

/// A connection whose protocol is known.
enum Opened {
    Http(Box<dyn Wire>),
    Grpc(Box<dyn Wire>),
}

/// Answers a client until it disconnects, is too slow, or the broker stops.
pub(crate) async fn converse(stream: TcpStream, peer: &Rc<Peer>, begun: &Begun) {
    let mut phases = peer.desk.state.phases();
    let is_from_before = *phases.borrow() != Phase::Stopping;
    let stopping = async {
        match is_from_before {
            true => drop(phases.wait_for(|phase| *phase == Phase::Stopping).await),
            false => std::future::pending().await,
        }
    };
    let stream = match either(open(stream, peer), stopping).await {
        Either::First(Some(Opened::Http(stream))) => stream,
        Either::First(Some(Opened::Grpc(_))) if peer.port == Port::Registry => return,
        Either::First(Some(Opened::Grpc(stream))) => {
            let stopped = async { drop(phases.wait_for(|phase| *phase == Phase::Stopping).await) };
            either(Box::pin(grpc::converse(stream, peer)), stopped).await;
            return;
        }
        Either::First(None) | Either::Second(()) => return,
    };
    let _counted = is_from_before.then(|| Counted::new(begun));
    let service = service_fn(|request| async {
        Ok::<_, Infallible>(routes::answer(peer, request, socket::open).await)
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIME_MAX)
        .max_buf_size(BUFFER_BYTES)
        .keep_alive(is_from_before)
        .serve_connection(TokioIo::new(stream), service)
        .with_upgrades();
    let mut connection = pin!(connection);
    if !is_from_before {
        // Its errors are the client's.
        return drop(connection.await);
    }
    let mut stopping =
        pin!(async { drop(phases.wait_for(|phase| *phase == Phase::Stopping).await) });
    let Either::Second(end) = either(
        connection.as_mut(),
        either(stopping.as_mut(), peer.overdue()),
    )
    .await
    else {
        return;
    };
    connection.as_mut().graceful_shutdown();
    if end == Either::Second(())
        && let Either::First(_) = either(connection.as_mut(), stopping).await
    {
        return;
    }
    if timeout(STOP_TIME_MAX, connection).await.is_err() {
        tracing::info!("the stop interrupted a running HTTP request");
    }
}

async fn open(stream: TcpStream, peer: &Peer) -> Option<Opened> {
    let first = timeout(HEAD_TIME_MAX, opening::read(&stream)).await;
    let first = first.ok()?.ok()?;
    // TLS and HTTP/2 send small messages of their own, whose acknowledgement must not hold up what follows.
    stream.set_nodelay(first != Opening::Http).ok();
    let protocol = match (first, &peer.desk.access.tls) {
        (Opening::Http, _) => return Some(Opened::Http(Box::new(stream))),
        (Opening::Http2, _) => return Some(Opened::Grpc(Box::new(stream))),
        (Opening::Tls, Some(tls)) => {
            let stream = Box::new(Box::pin(peer.encrypt(stream, tls)).await?);
            // HTTP/1.1 is preferred, so only gRPC clients, which offer nothing else, get HTTP/2.
            return Some(match stream.get_ref().1.alpn_protocol() {
                Some(b"h2") => Opened::Grpc(stream),
                _ => Opened::Http(stream),
            });
        }
        (Opening::Tls, None) => "TLS",
        (Opening::Other(protocol), _) => protocol,
    };
    opening::refuse(stream, protocol, &peer.desk).await;
    None
}

/// Counts a request as running while this value lives.
struct Counted<'a>(&'a Begun);

impl<'a> Counted<'a> {
    fn new(begun: &'a Begun) -> Self {
        begun.send_modify(|count| *count += 1);
        Self(begun)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}
