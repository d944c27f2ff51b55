//! Watches the client certificate of an open connection.
//!
//! Owns: when it is verified again: after a reload, and when it expires.
//! Never: verifies on the data core.
//! Invariants: a connection has one verification under way at most.
//! Source: docs/design/security.md#tls.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use api::session::Job;
use model::time::{Instant, Now};
use rustls::pki_types::CertificateDer;

use super::Outcome;
use crate::{Acceptor, Certificate, Refusal};

/// How often a connection looks for a reload. With the 10 s between looks at the files, a revocation takes 15 s.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// The result of a successful verification.
pub(super) struct Verified {
    pub(super) user: Arc<str>,
    edition: u64,
    not_after: Duration,
}

impl Verified {
    pub(super) fn of(acceptor: &Acceptor, chain: &[CertificateDer<'_>]) -> Result<Self, Refusal> {
        // Read first, so that a reload in between causes another verification.
        let edition = acceptor.edition();
        let user = acceptor.identify(chain)?;
        let ends = chain
            .iter()
            .filter_map(|der| Some(Certificate::parse(der)?.not_after));
        Ok(Self {
            user,
            edition,
            not_after: ends.min().unwrap_or_default(),
        })
    }
}

pub(super) struct Watch {
    acceptor: Arc<Acceptor>,
    verified: Verified,
    pub(super) address: IpAddr,
    /// `None` while a verification is under way.
    pub(super) next: Option<Instant>,
}

impl Watch {
    pub(super) fn new(
        acceptor: Arc<Acceptor>,
        verified: Verified,
        address: IpAddr,
        now: Instant,
    ) -> Self {
        Self {
            acceptor,
            verified,
            address,
            next: Some(now.after(LOOK_EVERY)),
        }
    }

    /// The job that verifies the chain again, if that is due.
    pub(super) fn handle_timeout(
        &mut self,
        now: Now,
        chain: &[CertificateDer<'static>],
    ) -> Option<Job> {
        self.next.take_if(|at| *at <= now.instant)?;
        let wall = Duration::from_millis(now.wall.as_millis().unsigned_abs());
        if self.verified.edition == self.acceptor.edition() && wall <= self.verified.not_after {
            self.next = Some(now.instant.after(LOOK_EVERY));
            return None;
        }
        let (acceptor, chain) = (Arc::clone(&self.acceptor), chain.to_vec());
        Some(Job::new(move || {
            Outcome::Verdict(Verified::of(&acceptor, &chain))
        }))
    }

    pub(super) fn confirm(&mut self, verified: Verified, now: Instant) {
        self.verified = verified;
        self.next = Some(now.after(LOOK_EVERY));
    }
}
