//! Reloads the certificates: on SIGHUP, when the files change, and for `rapidmq certs reload`.
//!
//! Owns: the thread that does it, and both ends of the local socket of that command.
//! Never: reads from that socket: connecting is the request. It works while the certificate has expired.
//! Invariants: a bad file changes nothing and is reported once; only root and the broker's user may ask, as with a signal.
//! Source: docs/design/security.md#tls; ADR-0024.

use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::io::{self, Read as _, Write as _};
use std::net::Ipv4Addr;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::Builder;
use std::time::Duration;

use api::audit::{AuditEvent, AuditResult};
use crossbeam_channel::{Receiver, Sender};
use rustix::net::sockopt::socket_peercred;
use serde::{Deserialize, Serialize};
use tls::Acceptor;

use super::Files;
use crate::clock;

/// How often the files are compared with those in use.
const LOOK_EVERY: Duration = Duration::from_secs(10);
/// Requests that may wait for the thread.
const WAITING_MAX: usize = 16;
/// How long the command waits for its answer.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(30);
/// Bytes of that answer.
const ANSWER_BYTES_MAX: u64 = 64 * 1024;

/// The result of a reload.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Answer {
    /// New connections get this certificate.
    Reloaded(String),
    /// Nothing changed, for this reason.
    Refused(String),
    /// The caller is another user.
    Denied,
}

/// A request, with the connection that waits for its answer if there is one.
type Request = Option<UnixStream>;

/// A handle to the reload thread, for requesting reloads and reading their state.
#[derive(Clone, Debug)]
pub(crate) struct Reloads {
    ask: Sender<Request>,
    asked: Receiver<Request>,
    has_failed: Arc<AtomicBool>,
}

impl Default for Reloads {
    fn default() -> Self {
        let (ask, asked) = crossbeam_channel::bounded(WAITING_MAX);
        Self {
            ask,
            asked,
            has_failed: Arc::default(),
        }
    }
}

impl Reloads {
    /// Asks for a reload and does not wait for it.
    pub(crate) fn request(&self) {
        // A full queue has reloads enough.
        drop(self.ask.try_send(None));
    }

    /// Whether the last reload was refused.
    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Relaxed)
    }
}

/// The state of the thread.
pub(crate) struct Reloader<A> {
    pub(crate) acceptor: Arc<Acceptor>,
    pub(crate) files: Files,
    /// The [`digest`] of the files that are in use.
    pub(crate) in_use: u64,
    /// The hosts that clients of the TLS listeners are told.
    pub(crate) advertised: Vec<String>,
    pub(crate) reloads: Reloads,
    pub(crate) audit: A,
}

/// Tells changed contents from unchanged ones.
pub(crate) fn digest(contents: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    contents.hash(&mut hasher);
    hasher.finish()
}

impl<A: Fn(AuditEvent) + Send + 'static> Reloader<A> {
    /// Starts the threads. They end with the process.
    ///
    /// # Errors
    /// The system gives no thread.
    pub(crate) fn start(self, data_dir: &Path) -> io::Result<()> {
        let certificate = self.acceptor.certificate();
        for host in self
            .advertised
            .iter()
            .filter(|host| !certificate.covers(host))
        {
            tracing::warn!(
                host,
                "the certificate lacks the advertised name, so clients will refuse it; set kafka-advertise to one of its names"
            );
        }
        match address(data_dir).and_then(|address| UnixListener::bind_addr(&address)) {
            Ok(socket) => {
                let ask = self.reloads.ask.clone();
                Builder::new()
                    .name("rapidmq-reload".into())
                    .spawn(move || listen(&socket, &ask))?;
            }
            Err(error) => {
                tracing::warn!(%error, "`rapidmq certs reload` cannot reach this broker; SIGHUP works")
            }
        }
        Builder::new()
            .name("rapidmq-certs".into())
            .spawn(move || self.run())
            .map(drop)
    }

    fn run(mut self) {
        let mut refusal = None;
        loop {
            let request = self.reloads.asked.recv_timeout(LOOK_EVERY).ok();
            // Refused files are tried again at every check: a certificate that is not valid yet
            // becomes valid.
            let in_use = (request.is_none() && refusal.is_none()).then_some(self.in_use);
            let Some(result) = self.reload_unless(in_use).transpose() else {
                continue;
            };
            let before = std::mem::replace(&mut refusal, result.clone().err());
            self.reloads
                .has_failed
                .store(refusal.is_some(), Ordering::Relaxed);
            if request.is_some() || result.is_ok() || before != refusal {
                self.report(&result);
            }
            if let Some(caller) = request.flatten() {
                answer(
                    caller,
                    &result.map_or_else(Answer::Refused, Answer::Reloaded),
                );
            }
        }
    }

    /// Returns a description of the new certificate, or `None` if the files have this digest.
    fn reload_unless(&mut self, unchanged: Option<u64>) -> Result<Option<String>, String> {
        let contents = self.files.read().map_err(|error| error.to_string())?;
        let (found, now) = (digest(&contents), clock::since_epoch());
        if unchanged == Some(found) {
            return Ok(None);
        }
        let reloaded = self
            .acceptor
            .reload(&contents.material(), &self.advertised, now);
        reloaded.map_err(|error| error.to_string())?;
        self.in_use = found;
        let certificate = self.acceptor.certificate();
        Ok(Some(format!(
            "{}, {} days left",
            certificate.subject,
            certificate.days_left(now)
        )))
    }

    fn report(&self, result: &Result<String, String>) {
        let (result, text) = match result {
            Ok(certificate) => {
                tracing::info!(certificate, "certificates reloaded");
                (AuditResult::Allowed, certificate)
            }
            Err(why) => {
                tracing::error!(why, "certificates not reloaded; the old ones stay in use");
                (AuditResult::Failed, why)
            }
        };
        (self.audit)(AuditEvent {
            principal: String::new(),
            address: Ipv4Addr::LOCALHOST.into(),
            action: "RELOAD",
            resource: "certificates".to_owned(),
            result,
            rule: text.clone(),
        });
    }
}

/// Asks the broker of a data directory to reload.
///
/// # Errors
/// No broker with TLS uses the directory, or it does not answer.
pub(crate) fn ask(data_dir: &Path) -> io::Result<Answer> {
    let broker = UnixStream::connect_addr(&address(data_dir)?)?;
    broker.set_read_timeout(Some(ANSWER_TIME_MAX))?;
    Ok(serde_json::from_reader(broker.take(ANSWER_BYTES_MAX))?)
}

/// An abstract name leaves nothing behind in the data directory, and works however long its path is.
fn address(data_dir: &Path) -> io::Result<SocketAddr> {
    let found = data_dir.metadata()?;
    SocketAddr::from_abstract_name(format!("rapidmq/reload/{}/{}", found.dev(), found.ino()))
}

fn listen(socket: &UnixListener, ask: &Sender<Request>) {
    let own = rustix::process::geteuid();
    for caller in socket.incoming() {
        match caller {
            Ok(caller)
                if socket_peercred(&caller)
                    .is_ok_and(|peer| peer.uid == own || peer.uid.is_root()) =>
            {
                drop(ask.send(Some(caller)));
            }
            Ok(caller) => answer(caller, &Answer::Denied),
            // The process is out of descriptors.
            Err(_) => clock::pause(Duration::from_secs(1)),
        }
    }
}

fn answer(mut caller: UnixStream, answer: &Answer) {
    // The caller may be gone. The log has the result too.
    drop(caller.write_all(&serde_json::to_vec(answer).unwrap_or_default()));
}
