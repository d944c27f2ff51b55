//! Finding the members of a cluster on the local network.
//!
//! Owns: the helper process that speaks mDNS, and the addresses that it reports.
//! Never: reads a packet, or trusts an address; one from here only gets a TLS handshake. It never fails a start.
//! Invariants: a broker on loopback, or without a peer listener, starts no helper; the helper ends with the broker.
//! Source: ADR-0049.
#![expect(
    clippy::disallowed_methods,
    reason = "this shell reads the clock for its deadlines"
)]

mod responder;
mod search;

use std::collections::VecDeque;
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::net::{IpAddr, SocketAddr};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, TryRecvError, bounded};
use model::ids::BrokerId;

pub use responder::run_as_mdns_responder;
pub use search::search;

use crate::mailbox::{Mail, Port};

/// Time between two reports to the control core.
const ROUND: Duration = Duration::from_millis(500);
/// Time without a helper after it found no network. After any other end it returns at once, or a flood would hide this broker.
const PAUSE: Duration = Duration::from_secs(30);
/// Addresses that a member keeps.
const KEPT_MAX: usize = 256;
/// Addresses that wait to be taken from the helper, and that one search tries.
const SIGHTINGS_MAX: usize = 1_024;
/// Bytes of a line of the helper: an id and an address.
const LINE_BYTES_MAX: u64 = 128;

/// The claim that a broker of this cluster is at an address.
type Sighting = (BrokerId, SocketAddr);

/// A member's announcement. It ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Beacon {
    _alive: Sender<()>,
}

/// The task of a helper.
#[derive(Debug)]
pub(crate) struct Task {
    pub(crate) cluster: String,
    /// The broker to announce. Without one the helper only listens.
    pub(crate) broker: Option<BrokerId>,
    /// The address of the peer listener.
    pub(crate) bound: SocketAddr,
}

/// A running helper process. It ends when its standard input does.
struct Responder {
    child: Child,
    sightings: Receiver<Sighting>,
}

impl Beacon {
    /// Announces this broker, and tells the control core where the others claim to be.
    pub(crate) fn start(task: Task, port: Port) -> Option<Self> {
        if task.bound.ip().to_canonical().is_loopback() {
            return None;
        }
        let (alive, ended) = bounded(0);
        let thread = std::thread::Builder::new().name("mdns".to_owned());
        let started = thread.spawn(move || keep_announcing(&task, &port, &ended));
        let started = started.inspect_err(|error| tracing::info!(%error, "mDNS is not available"));
        started.ok().map(|_| Self { _alive: alive })
    }
}

impl Responder {
    fn start(task: &Task) -> io::Result<Self> {
        let broker = task.broker.map(|id| id.to_string()).unwrap_or_default();
        // This name of the program stays valid when an upgrade replaces its file.
        let mut child = Command::new("/proc/self/exe")
            .arg0(responder::NAME)
            .args([&task.cluster, &broker, &task.bound.to_string()])
            .env_clear()
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()?;
        let lines = child.stdout.take();
        let (sender, sightings) = bounded(SIGHTINGS_MAX);
        let helper = Self { child, sightings };
        let thread = std::thread::Builder::new().name("mdns-read".to_owned());
        thread.spawn(move || lines.map(|lines| read(lines, &sender)))?;
        Ok(helper)
    }

    /// The sightings since the last call; `None` once the helper has ended.
    fn take(&self) -> Option<Vec<Sighting>> {
        match self.sightings.try_recv() {
            Ok(first) => {
                let rest = self.sightings.try_iter().take(SIGHTINGS_MAX);
                Some(std::iter::once(first).chain(rest).collect())
            }
            Err(TryRecvError::Empty) => Some(Vec::new()),
            Err(TryRecvError::Disconnected) => None,
        }
    }

    /// Ends it, and returns its exit code.
    fn finish(&mut self) -> Option<u8> {
        // `wait` closes the standard input first.
        u8::try_from(self.child.wait().ok()?.code()?).ok()
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        self.finish();
    }
}

fn keep_announcing(task: &Task, port: &Port, ended: &Receiver<()>) {
    let mut said = None;
    loop {
        let code = Responder::start(task).map(|helper| attend(helper, port, ended));
        let (why, pause) = match code {
            Ok(Some(0)) => (None, Duration::ZERO),
            Ok(Some(responder::FLOODED)) => (
                Some("the network sends too many records".to_owned()),
                Duration::ZERO,
            ),
            Ok(Some(responder::UNAVAILABLE)) => {
                (Some("UDP port 5353 cannot be used".to_owned()), PAUSE)
            }
            Ok(_) => (Some("its helper process has died".to_owned()), ROUND),
            Err(error) => (
                Some(format!("its helper process does not start: {error}")),
                PAUSE,
            ),
        };
        if has_ended(ended, Duration::ZERO) {
            return;
        }
        if why.is_some() && why != said {
            tracing::info!(
                why,
                "mDNS is disturbed; the brokers use the addresses that they know"
            );
        }
        said = why;
        if has_ended(ended, pause) {
            return;
        }
    }
}

/// Reports until the helper or the broker ends. Returns the helper's exit code.
fn attend(mut helper: Responder, port: &Port, ended: &Receiver<()>) -> Option<u8> {
    let mut kept = VecDeque::new();
    while !has_ended(ended, ROUND)
        && let Some(new) = helper.take()
    {
        for sighting in new {
            kept.retain(|other| *other != sighting);
            kept.push_front(sighting);
            kept.truncate(KEPT_MAX);
        }
        if !kept.is_empty() {
            // The last address of each broker wins. They take turns, so a false one does not hide the true one.
            kept.rotate_left(1);
            port.send(Mail::Sighted(kept.iter().copied().collect()));
        }
    }
    helper.finish()
}

fn read(lines: ChildStdout, sightings: &Sender<Sighting>) {
    let (mut lines, mut line) = (BufReader::new(lines), String::new());
    while let Ok(1..) = lines.by_ref().take(LINE_BYTES_MAX).read_line(&mut line) {
        if let Some(sighting) = parse(line.trim_end()) {
            // A full queue drops it.
            sightings.try_send(sighting).ok();
        }
        line.clear();
    }
}

fn parse(line: &str) -> Option<Sighting> {
    let (broker, address) = line.split_once(' ')?;
    let address: SocketAddr = address.parse().ok()?;
    is_usable(address.ip()).then_some((BrokerId::new(broker.parse().ok()?), address))
}

/// A stranger must not point this broker at its own loopback, and a link-local IPv6 address would need a scope.
fn is_usable(ip: IpAddr) -> bool {
    let ip = ip.to_canonical();
    let is_scoped = matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
    !(is_scoped || ip.is_loopback() || ip.is_unspecified() || ip.is_multicast())
}

fn has_ended(ended: &Receiver<()>, wait: Duration) -> bool {
    ended.recv_timeout(wait) != Err(RecvTimeoutError::Timeout)
}
