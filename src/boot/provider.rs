//! The keys of the identity provider.
//!
//! Owns: reading them from a file or a URL, and the thread that keeps them fresh.
//! Never: reads during a login; takes an address from a client; follows a redirect.
//! Invariants: a failed read leaves the keys as they were; unauthenticated clients cause one read a
//! minute at most.
//! Source: docs/design/security.md#threats, docs/design/security.md#authentication; ADR-0025.

use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender};
use crypto::jwt::{Identity, JwtError, KEY_SET_BYTES_MAX, KeySet, Rules};
use ureq::Agent;
use ureq::http::Uri;
use ureq::tls::{RootCerts, TlsConfig};

/// Time for one request.
const PATIENCE: Duration = Duration::from_secs(10);
/// Time until a failed read is tried again.
const RETRY: Duration = Duration::from_secs(10);
/// Time between two reads that tokens with unknown keys cause.
const DEMAND_PAUSE_MS: u64 = 60_000;

/// Where the keys are.
#[derive(Debug)]
pub(crate) enum Source {
    /// In a file.
    File(PathBuf),
    /// At an `https` URL, whose certificate one of these authorities signed.
    Url(Uri, RootCerts),
}

impl Source {
    /// Reads the keys.
    ///
    /// # Errors
    /// They cannot be fetched, or they are not a key set.
    pub(crate) fn read(&self) -> io::Result<KeySet> {
        let reader: Box<dyn Read> = match self {
            Self::File(path) => Box::new(File::open(path)?),
            Self::Url(url, roots) => Box::new(get(url, roots.clone())?),
        };
        let mut json = Vec::new();
        reader
            .take(KEY_SET_BYTES_MAX as u64 + 1)
            .read_to_end(&mut json)?;
        KeySet::read(&json).map_err(io::Error::other)
    }
}

fn get(url: &Uri, roots: RootCerts) -> io::Result<impl Read + use<>> {
    let tls = TlsConfig::builder()
        .root_certs(roots)
        .unversioned_rustls_crypto_provider(tls::provider());
    let config = Agent::config_builder()
        .https_only(true)
        .max_redirects(0)
        .timeout_global(Some(PATIENCE))
        .tls_config(tls.build());
    let response = Agent::from(config.build())
        .get(url)
        .call()
        .map_err(ureq::Error::into_io)?;
    if !response.status().is_success() {
        return Err(io::Error::other(format!(
            "the answer is {}, and redirects are not followed",
            response.status()
        )));
    }
    Ok(response.into_body().into_reader())
}

/// An identity provider with its current keys.
#[derive(Debug)]
pub(crate) struct Provider {
    rules: Rules,
    source: Source,
    refresh: Duration,
    /// `None` until the first read succeeds.
    keys: ArcSwapOption<KeySet>,
    edition: AtomicU64,
    demands: (Sender<()>, Receiver<()>),
    demanded_at_ms: AtomicI64,
    /// A read that a token demanded has not ended yet.
    is_pending: AtomicBool,
}

impl Provider {
    /// A provider that reads `source` every `refresh` once it is started.
    pub(crate) fn new(
        rules: Rules,
        source: Source,
        refresh: Duration,
        keys: Option<KeySet>,
    ) -> Self {
        Self {
            rules,
            source,
            refresh,
            keys: ArcSwapOption::from_pointee(keys),
            edition: AtomicU64::new(0),
            demands: crossbeam_channel::bounded(1),
            demanded_at_ms: AtomicI64::new(0),
            is_pending: AtomicBool::new(false),
        }
    }

    /// Starts the thread. The broker does not wait for it: other logins must work while the provider is down.
    ///
    /// # Errors
    /// The system gives no more threads.
    pub(super) fn start(self: &Arc<Self>) -> io::Result<()> {
        let (provider, demands) = (Arc::downgrade(self), self.demands.1.clone());
        let thread = std::thread::Builder::new().name("rapidmq-oauth".into());
        thread
            .spawn(move || keep_fresh(&provider, &demands))
            .map(drop)
    }

    /// Reads the keys; returns the time until the next read.
    fn reload(&self) -> Duration {
        let keys = match self.source.read() {
            Ok(keys) => keys,
            Err(error) => {
                tracing::warn!(%error, "oauth.keys cannot be read; tokens are checked against the last keys, if there are any");
                return self.refresh.min(RETRY);
            }
        };
        if self.keys.load().as_deref() != Some(&keys) {
            let count = keys.count();
            // The keys change first, so that no result of the old ones is cached under the new edition.
            self.keys.store(Some(Arc::new(keys)));
            self.edition.fetch_add(1, Ordering::SeqCst);
            match count {
                0 => tracing::warn!(
                    "oauth.keys has no usable key; every token of the provider is refused"
                ),
                _ => tracing::info!(count, "oauth.keys has new keys"),
            }
        }
        self.refresh
    }

    /// Asks for a read, unless that was done within the last minute.
    fn try_demand(&self, now_ms: i64) -> bool {
        let renew = |last: i64| (last.abs_diff(now_ms) >= DEMAND_PAUSE_MS).then_some(now_ms);
        if self
            .demanded_at_ms
            .fetch_update(Ordering::SeqCst, Ordering::SeqCst, renew)
            .is_err()
        {
            return false;
        }
        self.is_pending.store(true, Ordering::SeqCst);
        self.demands.0.try_send(()).is_ok()
    }
}

/// Ends when the provider is dropped.
fn keep_fresh(provider: &Weak<Provider>, demands: &Receiver<()>) {
    let mut pause = Duration::ZERO;
    loop {
        let is_demanded = demands.recv_timeout(pause) != Err(RecvTimeoutError::Timeout);
        let Some(provider) = provider.upgrade() else {
            return;
        };
        pause = provider.reload();
        if is_demanded {
            provider.is_pending.store(false, Ordering::SeqCst);
        }
    }
}

impl broker::login::Provider for Provider {
    fn edition(&self) -> u64 {
        self.edition.load(Ordering::SeqCst)
    }

    fn verify(&self, token: &[u8], now_ms: i64) -> Result<Identity, JwtError> {
        // Read before the keys: a read that ends in between must not turn into a refusal.
        let was_pending = self.is_pending.load(Ordering::SeqCst);
        let keys = self.keys.load_full().ok_or(JwtError::KeysPending)?;
        match self.rules.verify(&keys, token, now_ms) {
            Err(JwtError::UnknownKey) if was_pending || self.try_demand(now_ms) => {
                Err(JwtError::KeysPending)
            }
            result => result,
        }
    }
}
