//! Logins and rights on the HTTP port.
//!
//! Owns: the order of the checks: connection, credential, login, rights.
//! Never: checks a password or evaluates an ACL itself; the broker does both (V2).
//! Invariants: an operation reaches the cores and the gateway's memory only through a [`Visitor`].
//! Source: docs/design/security.md#authentication, docs/design/security.md#authorization, docs/design/security.md#limits; ADR-0026.

mod auditing;
pub(crate) mod credential;
mod lobby;
mod needs;
mod peer;
pub(crate) mod sessions;
mod shares;
mod visitor;

use std::cell::RefCell;
use std::sync::Arc;

use api::Problem;
use api::access::Policy;
use api::login::Mechanism;
use api::problem::BUSY;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

pub(crate) use auditing::forward;
pub(crate) use needs::{Needs, On};
pub(crate) use peer::{Peer, Port};
pub(crate) use visitor::Visitor;

/// The login state of the HTTP thread.
pub(crate) struct Access {
    pub(crate) policy: Policy,
    pub(crate) tls: Option<Arc<tls::Acceptor>>,
    pub(crate) sessions: RefCell<sessions::Sessions<visitor::Login>>,
    mechanisms: Vec<Mechanism>,
    shares: RefCell<shares::Shares>,
    lobby: RefCell<lobby::Lobby>,
    events: auditing::Queue,
    /// One password is hashed at a time, so that unauthenticated clients cannot occupy every helper
    /// thread.
    hashing: Arc<Semaphore>,
}

impl Access {
    pub(crate) fn new(
        policy: Policy,
        tls: Option<Arc<tls::Acceptor>>,
        mechanisms: Vec<Mechanism>,
    ) -> Self {
        Self {
            policy,
            tls,
            mechanisms,
            sessions: RefCell::default(),
            shares: RefCell::default(),
            lobby: RefCell::default(),
            events: auditing::Queue::default(),
            hashing: Arc::new(Semaphore::new(1)),
        }
    }

    /// Audits an event that no visitor of this broker caused.
    pub(crate) fn record(&self, event: api::audit::AuditEvent) {
        if self.policy.is_enforced {
            self.events.push(event);
        }
    }

    /// Hashes a password or checks a signature on a helper thread.
    ///
    /// # Errors
    /// The broker stops.
    pub(crate) async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Problem> {
        let turn = Arc::clone(&self.hashing).acquire_owned().await;
        // The permit moves into the job, which continues after its client has left.
        let done = spawn_blocking(move || {
            let _turn = turn;
            work()
        });
        done.await
            .map_err(|_| Problem::new(BUSY, "the broker stops"))
    }
}
