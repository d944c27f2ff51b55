//! Sessions of the console.
//!
//! Owns: the open sessions, their bounds, the form of their cookie.
//! Never: keeps the value of a cookie, only its hash; outlives the process.
//! Invariants: one user cannot end the sessions of another by opening many.
//! Source: docs/design/gateway.md#http; RFC 6265bis; ADR-0026.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::Problem;
use api::problem::BUSY;
use model::limits::http::{SESSIONS_MAX, USER_SESSIONS_MAX};

use crate::state::Serving;

/// The SHA-256 of a credential. The time that a comparison of two takes tells nothing about the credential.
pub(crate) type Fingerprint = String;

struct Session<L> {
    user: Arc<str>,
    number: u64,
    login: L,
}

/// Logins by the fingerprint of their cookie.
pub(crate) struct Sessions<L> {
    open: BTreeMap<Fingerprint, Session<L>>,
    opened: u64,
}

impl<L> Default for Sessions<L> {
    fn default() -> Self {
        Self {
            open: BTreeMap::new(),
            opened: 0,
        }
    }
}

impl<L> Sessions<L> {
    /// Opens a session. A user who has too many loses the oldest.
    ///
    /// # Errors
    /// All sessions are in use.
    pub(super) fn open(
        &mut self,
        key: Fingerprint,
        user: Arc<str>,
        login: L,
    ) -> Result<(), Problem> {
        let own = || self.open.iter().filter(|(_, session)| session.user == user);
        let oldest = own()
            .min_by_key(|(_, session)| session.number)
            .map(|(key, _)| key.clone());
        if let Some(oldest) = oldest.filter(|_| own().count() >= USER_SESSIONS_MAX) {
            self.close(&oldest);
        }
        if self.open.len() >= SESSIONS_MAX {
            return Err(Problem::new(
                BUSY,
                format!("{SESSIONS_MAX} sessions are open"),
            ));
        }
        self.opened += 1;
        let number = self.opened;
        self.open.insert(
            key,
            Session {
                user,
                number,
                login,
            },
        );
        Ok(())
    }

    pub(super) fn find_login(&self, key: &Fingerprint) -> Option<&L> {
        self.open.get(key).map(|session| &session.login)
    }

    pub(super) fn close(&mut self, key: &Fingerprint) {
        self.open.remove(key);
    }

    pub(super) fn retain(&mut self, holds: impl Fn(&L) -> bool) {
        self.open.retain(|_, session| holds(&session.login));
    }
}

/// The scheme in the browser's address bar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scheme {
    Http,
    Https,
}

impl Scheme {
    /// Browsers share cookies between the ports of a host, so each broker needs its own name. With the prefix, neither
    /// another host nor a page without TLS can set the cookie.
    pub(super) fn cookie_name(self, serving: &Serving) -> String {
        let prefix = if self == Self::Https { "__Host-" } else { "" };
        format!(
            "{prefix}rapidmq-{}-{}",
            serving.cluster,
            serving.broker.get()
        )
    }

    /// The value of `Set-Cookie`.
    pub(super) fn cookie(self, serving: &Serving, value: &str, seconds: u64) -> String {
        let name = self.cookie_name(serving);
        let secure = if self == Self::Https { "; Secure" } else { "" };
        format!("{name}={value}; Path=/; Max-Age={seconds}; HttpOnly; SameSite=Strict{secure}")
    }
}

#[cfg(test)]
mod tests;
