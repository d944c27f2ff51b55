//! Starting and ending the HTTP thread.
//!
//! Owns: the thread `rapidmq-gateway`, its runtime and its priority.
//! Never: ends the broker because it could not start.
//! Invariants: the thread is gone when [`Gateway`] is.
//! Source: docs/design/gateway.md#structure.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;

use api::Operator;
use api::access::Policy;
use api::login::Mechanism;
use model::limits::http::STOP_TIME_MAX;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;
use tokio::task::LocalSet;

use crate::desk::Desk;
use crate::health::Limits;
use crate::schemas::SchemaMode;
use crate::server::{self, Listeners};
use crate::state::State;

/// The thread's niceness. It must yield when there are as many data cores as CPUs.
const NICE: i32 = 10;
/// Threads for slow work, such as searches. They exit when idle.
const HELPERS_MAX: usize = 2;
/// Their niceness.
const HELPER_NICE: i32 = 19;

/// Settings of the gateway.
pub struct GatewayConfig {
    /// The bound socket.
    pub listener: TcpListener,
    /// A further socket, which serves only the schema registry.
    pub schema_listener: Option<TcpListener>,
    /// Whether this broker writes `_schemas`.
    pub schema_mode: SchemaMode,
    /// Accepted host names besides `localhost` and those of the brokers.
    pub hosts: Vec<String>,
    /// The certificate of the broker; with it the port also speaks TLS.
    pub tls: Option<Arc<tls::Acceptor>>,
    /// Whether logins are required, and the super users.
    pub policy: Policy,
    /// The mechanisms for Kafka clients. If they exclude passwords, so does HTTP.
    pub mechanisms: Vec<Mechanism>,
    /// When a core that is late counts as unfit or stuck.
    pub limits: Limits,
    /// Version of the broker.
    pub version: &'static str,
    /// The cluster's label in the console.
    pub label: Label,
    /// Address of a collector of traces (OTLP over HTTP).
    pub traces_to: Option<String>,
    /// Bytes per second that one search may read; 0 for no limit.
    pub search_rate: u64,
    /// Process-wide state.
    pub operator: Arc<dyn Operator>,
}

/// The label that identifies a cluster to users.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Label {
    /// Its name; its id without one.
    pub name: String,
    /// A colour beside the name, or nothing.
    pub colour: String,
    /// Whether deletions require typing the name.
    pub is_production: bool,
}

impl std::fmt::Debug for GatewayConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("GatewayConfig")
            .field("listener", &self.listener)
            .field("hosts", &self.hosts)
            .finish_non_exhaustive()
    }
}

/// The running gateway. Dropping it ends its thread.
#[derive(Debug)]
pub struct Gateway {
    address: SocketAddr,
    state: Arc<State>,
    idle: Receiver<()>,
    leave: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Gateway {
    /// Starts the thread, which answers from now on.
    ///
    /// # Errors
    /// The thread or its runtime cannot be created.
    pub fn start(config: GatewayConfig) -> io::Result<Self> {
        let address = config.listener.local_addr()?;
        let runtime = Builder::new_current_thread()
            .enable_all()
            .thread_name("rapidmq-helper")
            .max_blocking_threads(HELPERS_MAX)
            .on_thread_start(yield_to_all)
            .build()?;
        let adopt = |listener: &TcpListener| {
            let _entered = runtime.enter();
            listener.set_nonblocking(true)?;
            tokio::net::TcpListener::from_std(listener.try_clone()?)
        };
        let listeners = Listeners {
            all: adopt(&config.listener)?,
            registry: config.schema_listener.as_ref().map(adopt).transpose()?,
        };
        let state = Arc::new(State::default());
        let (leave, left) = oneshot::channel();
        let (is_idle, idle) = channel();
        let shared = Arc::clone(&state);
        let thread = std::thread::Builder::new()
            .name("rapidmq-gateway".to_owned())
            .spawn(move || {
                run(
                    &runtime,
                    listeners,
                    Desk::new(config, shared),
                    left,
                    is_idle,
                )
            })?;
        Ok(Self {
            address,
            state,
            idle,
            leave: Some(leave),
            thread: Some(thread),
        })
    }

    /// The bound address.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Its view of the broker's state.
    #[must_use]
    pub const fn state(&self) -> &Arc<State> {
        &self.state
    }

    /// A stop begins: `/health/ready` fails from now on. Waits for requests that have begun, at
    /// most a second; later requests are still answered.
    pub fn begin_stop(&self) {
        self.state.stop();
        // The thread reports in time unless it is starved of CPU.
        self.idle.recv_timeout(STOP_TIME_MAX * 2).ok();
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        drop(self.leave.take());
        if let Some(thread) = self.thread.take() {
            // A panic in it was logged already.
            drop(thread.join());
        }
    }
}

/// Gives a helper thread a low priority.
fn yield_to_all() {
    rustix::process::setpriority_process(None, HELPER_NICE).ok();
}

fn run(
    runtime: &Runtime,
    listeners: Listeners,
    desk: Desk,
    left: oneshot::Receiver<()>,
    is_idle: Sender<()>,
) {
    // On Linux this affects only the calling thread. If it is refused, the priority stays
    // unchanged.
    if let Err(error) = rustix::process::setpriority_process(None, NICE) {
        tracing::debug!(%error, "the HTTP thread keeps the default priority");
    }
    let desk = Rc::new(desk);
    LocalSet::new().block_on(runtime, server::serve(listeners, desk, left, is_idle));
}
