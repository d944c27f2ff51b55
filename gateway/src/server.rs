//! Accepting connections.
//!
//! Owns: the thread's loop, and the grace period of connections at a stop.
//! Never: ends because of a client or a lack of descriptors.
//! Invariants: new clients are answered until the process ends, also during a stop.
//! Source: docs/design/gateway.md#structure, docs/design/gateway.md#http.

use std::net::IpAddr;
use std::rc::Rc;
use std::sync::mpsc::Sender;
use std::time::Duration;

use model::limits::http::UNREAD_TIME_MAX;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{oneshot, watch};
use tokio::task::spawn_local;
use tokio::time::sleep;

use crate::access::{self, Peer, Port};
use crate::connection;
use crate::desk::Desk;
use crate::either::either;
use crate::state::Phase;
use crate::{alerts, benchmarks, game, history, mirrors, opening, replication, switchboard};

/// Pause after the system refused a connection, mostly for lack of descriptors.
const REFUSED_PAUSE: Duration = Duration::from_millis(100);

/// Requests that have begun, of connections from before a stop.
pub(crate) type Begun = watch::Sender<usize>;

/// The bound sockets.
pub(crate) struct Listeners {
    pub(crate) all: TcpListener,
    pub(crate) registry: Option<TcpListener>,
}

/// Serves until the other end of `left` is gone; says on `is_idle` when a stop need not wait for requests any more.
pub(crate) async fn serve(
    listeners: Listeners,
    desk: Rc<Desk>,
    left: oneshot::Receiver<()>,
    is_idle: Sender<()>,
) {
    let begun = Rc::new(Begun::new(0));
    spawn_local(history::keep(Rc::clone(&desk)));
    spawn_local(access::forward(Rc::clone(&desk)));
    spawn_local(alerts::keep(Rc::clone(&desk)));
    spawn_local(mirrors::keep(Rc::clone(&desk)));
    spawn_local(benchmarks::tidy(Rc::clone(&desk)));
    spawn_local(crate::schemas::keep(Rc::clone(&desk)));
    spawn_local(switchboard::keep(Rc::clone(&desk)));
    spawn_local(replication::watch::keep(Rc::clone(&desk)));
    spawn_local(replication::bulletin::keep(Rc::clone(&desk)));
    spawn_local(game::keep(Rc::clone(&desk)));
    spawn_local(see_off(Rc::clone(&desk), Rc::clone(&begun), is_idle));
    if let Some(listener) = listeners.registry {
        spawn_local(accept(
            listener,
            Port::Registry,
            Rc::clone(&desk),
            Rc::clone(&begun),
        ));
    }
    either(accept(listeners.all, Port::All, desk, begun), left).await;
}

async fn accept(listener: TcpListener, port: Port, desk: Rc<Desk>, begun: Rc<Begun>) {
    loop {
        match listener.accept().await {
            Ok((stream, client)) => seat(stream, (client.ip(), port), &desk, &begun),
            Err(error) => {
                if desk.may_remark() {
                    tracing::warn!(%error, "an HTTP connection could not be accepted");
                }
                sleep(REFUSED_PAUSE).await;
            }
        }
    }
}

fn seat(stream: TcpStream, (client, port): (IpAddr, Port), desk: &Rc<Desk>, begun: &Rc<Begun>) {
    // The kernel closes what a client leaves unread, whatever the answer's state is here.
    let unread_ms = u32::try_from(UNREAD_TIME_MAX.as_millis()).unwrap_or(u32::MAX);
    rustix::net::sockopt::set_tcp_user_timeout(&stream, unread_ms).ok();
    match desk.admit() {
        Ok(seat) => {
            let (peer, begun) = (Peer::new(desk, client, port), Rc::clone(begun));
            spawn_local(async move {
                either(
                    Box::pin(connection::converse(stream, &peer, &begun)),
                    peer.expelled(),
                )
                .await;
                drop(seat);
            });
        }
        Err(problem) => opening::refuse_at_once(stream, &problem),
    }
}

/// Waits for a stop and then for requests that have begun.
async fn see_off(desk: Rc<Desk>, begun: Rc<Begun>, is_idle: Sender<()>) {
    let mut phases = desk.state.phases();
    // The state lives as long as the desk.
    drop(phases.wait_for(|phase| *phase == Phase::Stopping).await);
    desk.benchmarks.end();
    let mut counts = begun.subscribe();
    // Each of them ends in time by itself.
    counts.wait_for(|count| *count == 0).await.ok();
    // There is no receiver if the broker did not start.
    is_idle.send(()).ok();
}
