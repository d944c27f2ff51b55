//! The connections to other brokers, as the control core and the data cores see them.
//!
//! Owns: the handle of the thread `links`, and the queues to and from it.
//! Never: blocks a caller, except in [`Links::stop`]; decides when to dial; looks into a frame.
//! Invariants: there is no thread and no descriptor before [`Links::open`]; each dial has one outcome; link ids are never reused.
//! Source: docs/design/links.md#the-links-thread; ADR-0039.
#![expect(
    clippy::disallowed_methods,
    reason = "the shell of the links reads the clock"
)]

mod codec;
mod connection;
mod dialer;
mod join;
mod switchboard;
#[cfg(test)]
mod tests;

use std::io;
use std::net::{SocketAddr, TcpListener, ToSocketAddrs as _};
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use broker::CorePort;
use broker::handover::Handover;
use broker::peer::PeerCore;
use bytes::Bytes;
use crossbeam_channel::{Receiver, Sender};
use model::ids::{BrokerId, ShardId};
use rustix::event::{EventfdFlags, eventfd};
use rustix::process::{Resource, getrlimit};
use tls::peer::{Credentials, Lane};

use dialer::Dial;
pub use join::{JoinLink, LinkError};
use switchboard::Switchboard;

/// Bytes that an event counts besides its frame, so that empty events are bounded too.
const EVENT_BYTES: usize = 256;

const _: () = assert!(broker::peer::FRAME_BYTES_MAX <= tls::peer::FRAME_BYTES_MAX);

/// A control link or the connection of a joiner.
pub type LinkId = u64;

/// A broker whose data cores may have links with ours.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its id.
    pub broker: BrokerId,
    /// The disk id that its certificate must name.
    pub disk: [u8; 16],
    /// Its peer address, as `host:port`.
    pub address: String,
}

/// What the end of a connection says about the other process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// It is probably dead: the connection was refused, reset, or ended without `close_notify`.
    Broken,
    /// Nothing.
    Other,
}

/// News for the control core.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A control link is open. The other end has a certificate of the cluster, but may no longer be a member.
    Opened {
        /// The link.
        link: LinkId,
        /// The broker in the certificate.
        broker: BrokerId,
        /// The disk id in the certificate.
        disk: [u8; 16],
        /// Whether it answers [`Links::dial`].
        is_dialed: bool,
    },
    /// A frame arrived on a control link.
    Frame {
        /// The link.
        link: LinkId,
        /// The frame.
        frame: Bytes,
    },
    /// A control link ended without [`Links::close`].
    Closed {
        /// The link.
        link: LinkId,
        /// The evidence.
        cause: Cause,
    },
    /// [`Links::dial`] led to no link. The failure is already in the log.
    DialFailed {
        /// The broker that was dialed.
        broker: BrokerId,
        /// The evidence.
        cause: Cause,
        /// The reason, for people.
        why: String,
    },
    /// A caller without a certificate sent its only request. No other event names this link.
    Join {
        /// The link for the answer.
        link: LinkId,
        /// The caller's address.
        from: SocketAddr,
        /// The request.
        request: Bytes,
    },
}

impl Event {
    fn bytes(&self) -> usize {
        match self {
            Self::Frame { frame, .. } | Self::Join { request: frame, .. } => {
                EVENT_BYTES + frame.len()
            }
            Self::Opened { .. } | Self::Closed { .. } | Self::DialFailed { .. } => EVENT_BYTES,
        }
    }
}

/// The bounds of the thread, and its resolver.
#[derive(Clone, Copy, Debug)]
struct Settings {
    /// Time from a dial to its welcome. It covers one lost SYN, and ends before the callers dial again after 3 s.
    dial_time: Duration,
    /// Time from an accept to the hello, or to a joiner's request.
    hello_time: Duration,
    /// Time that a joiner may wait for its answer.
    join_time: Duration,
    /// Time for the last frames of a closed link.
    linger_time: Duration,
    /// Accepted connections that have not proved a certificate.
    strangers_max: usize,
    /// Descriptors in use at which no link is opened. Clients stop at 3/4 of the limit, and files keep the last 1/8.
    descriptors_max: u64,
    /// Bytes queued on one control link, beyond which it is closed.
    queued_bytes_max: usize,
    /// Bytes of events that the control core has not taken, at which reading pauses.
    event_bytes_max: usize,
    resolve: fn(&str) -> io::Result<Vec<SocketAddr>>,
}

impl Default for Settings {
    fn default() -> Self {
        let descriptors = getrlimit(Resource::Nofile).maximum.unwrap_or(u64::MAX);
        Self {
            dial_time: Duration::from_secs(2),
            hello_time: Duration::from_secs(5),
            join_time: Duration::from_secs(60),
            linger_time: Duration::from_secs(1),
            strangers_max: (descriptors / 16).min(256) as usize,
            descriptors_max: descriptors / 8 * 7,
            queued_bytes_max: 64 << 20,
            event_bytes_max: 16 << 20,
            resolve: |address| address.to_socket_addrs().map(Vec::from_iter),
        }
    }
}

/// A request to the thread. The thread blocks only while its callers pause too, so these do not pile up.
enum Order {
    Dial(Dial),
    Resolved(String, io::Result<Vec<SocketAddr>>),
    Send(LinkId, Bytes),
    Close(LinkId),
    /// Shared state has changed.
    Look,
    /// Stand still until the sender is gone.
    Pause(Receiver<()>),
    Stop,
}

/// The way to the running thread.
struct Thread {
    orders: Sender<Order>,
    bell: Arc<OwnedFd>,
    /// Disconnects when the thread has closed its sockets.
    ended: Receiver<()>,
}

/// The state that the handles share with the thread.
struct Shared {
    settings: Settings,
    thread: OnceLock<Thread>,
    cores: OnceLock<Vec<Arc<dyn CorePort>>>,
    members: ArcSwap<Vec<Member>>,
    events: (Sender<Event>, Receiver<Event>),
    event_bytes: AtomicUsize,
    wake: Box<dyn Fn() + Send + Sync>,
}

impl Shared {
    /// Returns whether a thread runs to take the order.
    fn order(&self, order: Order) -> bool {
        self.thread.get().is_some_and(|thread| {
            thread.orders.send(order).is_ok()
                && rustix::io::write(&thread.bell, &1_u64.to_ne_bytes()).is_ok()
        })
    }

    fn emit(&self, event: Event) {
        self.event_bytes.fetch_add(event.bytes(), Ordering::SeqCst);
        drop(self.events.0.send(event));
        (self.wake)();
    }

    /// Whether the control core is too far behind with its events.
    fn is_congested(&self) -> bool {
        self.event_bytes.load(Ordering::SeqCst) >= self.settings.event_bytes_max
    }

    fn member(&self, broker: BrokerId) -> Option<Member> {
        self.members
            .load()
            .iter()
            .find(|member| member.broker == broker)
            .cloned()
    }

    fn core(&self, shard: ShardId) -> Option<&Arc<dyn CorePort>> {
        self.cores.get()?.get(usize::from(shard.get()))
    }

    fn report_failed_dial(&self, dial: &Dial, cause: Cause, why: String) {
        let broker = dial.broker;
        match dial.lane {
            Lane::Control => self.emit(Event::DialFailed { broker, cause, why }),
            Lane::Data { from, to: shard } => {
                if let Some(core) = self.core(from) {
                    core.try_hand_over(Handover {
                        broker,
                        shard,
                        is_dialed: true,
                        link: None,
                    });
                }
            }
        }
    }
}

/// Ends the thread when the last handle is dropped.
struct Owner(Arc<Shared>);

impl Drop for Owner {
    fn drop(&mut self) {
        self.0.order(Order::Stop);
    }
}

/// The handle of the links; cheap to clone.
#[derive(Clone)]
pub struct Links(Arc<Owner>);

impl std::fmt::Debug for Links {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Links(..)")
    }
}

impl Links {
    /// Makes a handle. `wake` is called after each event was queued, and must not block.
    pub fn new(wake: impl Fn() + Send + Sync + 'static) -> Self {
        Self::with_settings(Settings::default(), Box::new(wake))
    }

    fn with_settings(settings: Settings, wake: Box<dyn Fn() + Send + Sync>) -> Self {
        Self(Arc::new(Owner(Arc::new(Shared {
            settings,
            thread: OnceLock::new(),
            cores: OnceLock::new(),
            members: ArcSwap::default(),
            events: crossbeam_channel::unbounded(),
            event_bytes: AtomicUsize::new(0),
            wake,
        }))))
    }

    fn shared(&self) -> &Arc<Shared> {
        &self.0.0
    }

    /// Starts the thread, which accepts on `listener`.
    ///
    /// # Errors
    /// The system lacks a thread or a descriptor. The call may be repeated.
    ///
    /// # Panics
    /// If the links are already open.
    pub fn open(&self, listener: TcpListener, credentials: Credentials) -> io::Result<()> {
        listener.set_nonblocking(true)?;
        let bell = Arc::new(eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?);
        let (orders, inbox) = crossbeam_channel::unbounded();
        let (alive, ended) = crossbeam_channel::bounded(0);
        let thread = Thread {
            orders,
            bell: Arc::clone(&bell),
            ended,
        };
        let shared = Arc::clone(self.shared());
        std::thread::Builder::new()
            .name("links".to_owned())
            .spawn(move || {
                // The answer to an event must find the way here.
                shared.thread.wait();
                Switchboard::new(shared, listener, credentials).run(&inbox, &bell);
                drop((inbox, alive));
            })?;
        assert!(
            self.shared().thread.set(thread).is_ok(),
            "links are opened once"
        );
        Ok(())
    }

    /// Names the data cores, in shard order. Data links are refused until then.
    ///
    /// # Panics
    /// On a second call.
    pub fn attach(&self, cores: Vec<Arc<dyn CorePort>>) {
        assert!(
            self.shared().cores.set(cores).is_ok(),
            "cores are attached once"
        );
        self.shared().order(Order::Look);
    }

    /// Replaces the list of brokers with which data links are opened.
    pub fn set_members(&self, members: Vec<Member>) {
        self.shared().members.store(Arc::new(members));
    }

    /// Dials a control link. [`Event::Opened`] or [`Event::DialFailed`] follows.
    pub fn dial(&self, broker: BrokerId, address: &str) {
        self.start_dial(broker, Lane::Control, address.to_owned());
    }

    /// Dials a data link. The core `from` gets the outcome as a [`Handover`].
    pub fn dial_core(&self, from: ShardId, peer: PeerCore) {
        let address = self
            .shared()
            .member(peer.broker)
            .map(|member| member.address);
        self.start_dial(
            peer.broker,
            Lane::Data {
                from,
                to: peer.shard,
            },
            address.unwrap_or_default(),
        );
    }

    fn start_dial(&self, broker: BrokerId, lane: Lane, address: String) {
        let shared = self.shared();
        let dial = Dial::new(
            broker,
            lane,
            address,
            Instant::now() + shared.settings.dial_time,
        );
        if !shared.order(Order::Dial(dial.clone())) {
            shared.report_failed_dial(
                &dial,
                Cause::Other,
                "the peer listener is not open".to_owned(),
            );
        }
    }

    /// Queues a frame. A closed link drops it.
    pub fn send(&self, link: LinkId, frame: Bytes) {
        self.shared().order(Order::Send(link, frame));
    }

    /// Closes a link after its queued frames. Events that were already queued still name it.
    pub fn close(&self, link: LinkId) {
        self.shared().order(Order::Close(link));
    }

    /// Makes the thread stand still until the sender of `lifted` is gone.
    pub fn pause(&self, lifted: Receiver<()>) {
        self.shared().order(Order::Pause(lifted));
    }

    /// The oldest event.
    #[must_use]
    pub fn poll_event(&self) -> Option<Event> {
        let shared = self.shared();
        let event = shared.events.1.try_recv().ok()?;
        let before = shared
            .event_bytes
            .fetch_sub(event.bytes(), Ordering::SeqCst);
        if before >= shared.settings.event_bytes_max {
            shared.order(Order::Look);
        }
        Some(event)
    }

    /// Whether an event waits.
    #[must_use]
    pub fn has_events(&self) -> bool {
        !self.shared().events.1.is_empty()
    }

    /// Closes the listener and all control links, and waits up to a second for their last frames.
    pub fn stop(&self) {
        self.shared().order(Order::Stop);
        if let Some(thread) = self.shared().thread.get() {
            thread.ended.iter().for_each(drop);
        }
    }
}
