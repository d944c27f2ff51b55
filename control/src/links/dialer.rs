//! Dials that have no socket yet: they wait for a name or for their turn.
//!
//! Owns: those dials, the threads that resolve names, and the log of failures.
//! Never: blocks; remembers an IP address, because a broker may return with another.
//! Invariants: one lookup runs per address; a slow name or broker delays no other.
//! Source: docs/design/links.md#the-links-thread; getaddrinfo(3), connect(2).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

use model::ids::BrokerId;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with, sockopt};
use tls::peer::Lane;

use super::{Cause, Order, Shared};

/// Lookups at a time. Each has a thread, because the system's resolver blocks.
const LOOKUPS_MAX: usize = 256;
/// Handshakes with one broker at which data links wait. The cores of a large machine would overrun its bound on strangers.
const HANDSHAKES_MAX: usize = 8;
/// Time before the same failure is logged again.
const REPEAT_TIME: Duration = Duration::from_secs(60);

/// One attempt to open a link.
#[derive(Clone, Debug)]
pub(super) struct Dial {
    pub(super) broker: BrokerId,
    pub(super) lane: Lane,
    pub(super) until: Instant,
    address: String,
    /// The IP addresses that were not tried yet.
    pub(super) candidates: VecDeque<SocketAddr>,
    /// `Broken` while every address has refused.
    cause: Cause,
}

impl Dial {
    pub(super) fn new(broker: BrokerId, lane: Lane, address: String, until: Instant) -> Self {
        let candidates = address.parse().into_iter().collect();
        Self {
            broker,
            lane,
            until,
            address,
            candidates,
            cause: Cause::Broken,
        }
    }
}

pub(super) struct Dialer {
    shared: Arc<Shared>,
    waiting: Vec<Dial>,
    lookups: BTreeSet<String>,
    /// The failures that were logged recently.
    logged: BTreeMap<(BrokerId, String), Instant>,
}

impl Dialer {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            waiting: Vec::new(),
            lookups: BTreeSet::new(),
            logged: BTreeMap::new(),
        }
    }

    pub(super) fn add(&mut self, dial: Dial) {
        if dial.candidates.is_empty()
            && let Err(error) = self.start_lookup(&dial.address)
        {
            return self.fail(dial, Cause::Other, error.to_string());
        }
        self.waiting.push(dial);
    }

    fn start_lookup(&mut self, address: &str) -> io::Result<()> {
        if address.is_empty() {
            return Err(io::Error::other("its peer address is not known yet"));
        }
        if self.lookups.contains(address) {
            return Ok(());
        }
        if self.lookups.len() >= LOOKUPS_MAX {
            return Err(io::Error::other("too many name lookups are unanswered"));
        }
        let (shared, name) = (Arc::clone(&self.shared), address.to_owned());
        std::thread::Builder::new()
            .name("links-lookup".to_owned())
            .spawn(move || {
                let found = (shared.settings.resolve)(&name);
                shared.order(Order::Resolved(name, found));
            })?;
        self.lookups.insert(address.to_owned());
        Ok(())
    }

    pub(super) fn handle_resolved(&mut self, address: &str, found: &io::Result<Vec<SocketAddr>>) {
        self.lookups.remove(address);
        for mut dial in self.extract(|dial| dial.address == address && dial.candidates.is_empty()) {
            match found {
                Ok(found) => {
                    dial.candidates.extend(found);
                    self.waiting.push(dial);
                }
                Err(error) => self.fail(dial, Cause::Other, error.to_string()),
            }
        }
    }

    /// Gives up the overdue dials, and returns those whose turn has come. `busy` has the broker of each handshake under way.
    pub(super) fn poll_ready(&mut self, now: Instant, mut busy: Vec<BrokerId>) -> Vec<Dial> {
        for mut dial in self.extract(|dial| dial.until <= now) {
            let why = match std::mem::take(&mut dial.candidates).is_empty() {
                true => "its name was not resolved in time",
                false => "it did not answer in time",
            };
            self.fail(dial, Cause::Other, why.to_owned());
        }
        let is_attached = self.shared.cores.get().is_some();
        self.extract(|dial| {
            let handshakes = busy.iter().filter(|broker| **broker == dial.broker).count();
            let has_turn =
                dial.lane == Lane::Control || (is_attached && handshakes < HANDSHAKES_MAX);
            let is_ready = has_turn && !dial.candidates.is_empty();
            busy.extend(is_ready.then_some(dial.broker));
            is_ready
        })
    }

    fn extract(&mut self, is_wanted: impl FnMut(&mut Dial) -> bool) -> Vec<Dial> {
        self.waiting.extract_if(.., is_wanted).collect()
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.waiting.iter().map(|dial| dial.until).min()
    }

    /// Moves on to the dial's next IP address, or reports its failure.
    pub(super) fn fail(&mut self, mut dial: Dial, cause: Cause, why: String) {
        if cause == Cause::Other {
            dial.cause = cause;
        }
        if !dial.candidates.is_empty() {
            return self.waiting.push(dial);
        }
        let now = Instant::now();
        self.logged.retain(|_, at| now < *at + REPEAT_TIME);
        self.logged.entry((dial.broker, why.clone())).or_insert_with(|| {
            tracing::info!(broker = %dial.broker, address = dial.address, why, "cannot connect to a broker; will retry");
            now
        });
        self.shared.report_failed_dial(&dial, dial.cause, why);
    }
}

/// Starts to connect. The first read or write tells the outcome.
pub(super) fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let family = if address.is_ipv4() {
        AddressFamily::INET
    } else {
        AddressFamily::INET6
    };
    let socket = socket_with(
        family,
        SocketType::STREAM,
        SocketFlags::CLOEXEC | SocketFlags::NONBLOCK,
        None,
    )?;
    // The kernel may pick the port of a stopped broker on this host, which must be able to bind it again.
    sockopt::set_socket_reuseaddr(&socket, true)?;
    match rustix::net::connect(&socket, &address) {
        Ok(()) | Err(Errno::INPROGRESS) => Ok(socket.into()),
        Err(errno) => Err(errno.into()),
    }
}
