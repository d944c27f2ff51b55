//! The other end of a connection, and the logins of its requests.
//!
//! Owns: the TLS handshake, which credential of a request counts, the steps of a login.
//! Never: trusts a header about the client's address; accepts a secret that others could have read
//! in transit.
//! Invariants: every request brings its own credential, because a proxy sends those of many users over one connection.
//! Source: docs/design/security.md#tls, docs/design/security.md#authentication, docs/design/security.md#limits; ADR-0026.

use std::cell::{Cell, OnceCell, RefCell};
use std::io;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use api::access::{ANONYMOUS, Principal, Proof};
use api::audit::AuditResult;
use api::login::{LoginInput, LoginStep, Mechanism};
use api::problem::{BUSY, LOGIN_NEEDED, LOGIN_REFUSED, TLS_NEEDED, TOO_MANY_LOGINS};
use api::{LoginCommand, LoginReply, Problem, Reply};
use hyper::header::{AUTHORIZATION, COOKIE, HeaderMap, ORIGIN};
use model::limits::http::{HANDSHAKE_TIME_MAX, STRANGER_TIME_MAX};
use tokio::net::TcpStream;
use tokio::sync::{Mutex, Notify};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use super::credential;
use super::lobby::site_of;
use super::sessions::{Fingerprint, Scheme};
use super::shares::Claim;
use super::visitor::{Login, Source, Visitor};
use crate::ask::Ask;
use crate::desk::Desk;
use crate::either::either;
use crate::{broker, clock};

/// How often a connection asks again whether its handshake may begin.
const TURN_PAUSE: Duration = Duration::from_millis(50);

/// What a port serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Port {
    All,
    Registry,
}

/// One client connection.
pub(crate) struct Peer {
    pub(crate) desk: Rc<Desk>,
    pub(crate) port: Port,
    address: IpAddr,
    is_encrypted: Cell<bool>,
    /// The sender of the last request that had a login. Until there is one, the connection is in the lobby.
    recent: RefCell<Option<Rc<Visitor>>>,
    /// Its place in the share of its first user.
    claim: Cell<Option<Claim>>,
    evicted: Rc<Notify>,
    /// The sender of requests without a credential: the owner of the certificate, or an anonymous
    /// client if there are no logins.
    owner: OnceCell<Rc<Visitor>>,
    /// The last login by header. The lock lets a connection try one login at a time.
    last: Mutex<Option<(Fingerprint, Rc<Visitor>)>>,
}

impl Peer {
    pub(crate) fn new(desk: &Rc<Desk>, address: IpAddr, port: Port) -> Rc<Self> {
        let peer = Self {
            desk: Rc::clone(desk),
            port,
            address: address.to_canonical(),
            is_encrypted: Cell::new(false),
            recent: RefCell::default(),
            claim: Cell::new(None),
            evicted: Rc::default(),
            owner: OnceCell::new(),
            last: Mutex::new(None),
        };
        peer.take_places(1);
        Rc::new(peer)
    }

    /// Takes more slots in the lobby. The first login frees them all.
    pub(crate) fn take_places(&self, count: usize) {
        let access = &self.desk.access;
        if access.policy.is_enforced {
            for _ in 0..count {
                access
                    .lobby
                    .borrow_mut()
                    .enter(site_of(self.address), &self.evicted);
            }
        }
    }

    /// Waits until the login deadline passes or the login ends. The connection may still finish its
    /// request.
    pub(crate) async fn overdue(&self) {
        self.found_without_login(1).await;
    }

    /// Waits until the connection must close at once.
    pub(crate) async fn expelled(&self) {
        either(self.evicted.notified(), self.found_without_login(2)).await;
    }

    async fn found_without_login(&self, times: u8) {
        if !self.desk.access.policy.is_enforced {
            return std::future::pending().await;
        }
        let mut found = 0;
        while found < times {
            sleep(STRANGER_TIME_MAX).await;
            let holds = self
                .recent
                .borrow()
                .as_ref()
                .is_some_and(|visitor| visitor.check().is_ok());
            found = if holds { 0 } else { found + 1 };
        }
    }

    /// Runs the TLS handshake with the present certificate; `None` if it fails.
    pub(crate) async fn encrypt(
        &self,
        stream: TcpStream,
        tls: &tls::Acceptor,
    ) -> Option<TlsStream<TcpStream>> {
        let handshake = Box::pin(async {
            let lobby = &self.desk.access.lobby;
            let has_turn = || {
                lobby
                    .borrow_mut()
                    .try_handshake(site_of(self.address), clock::now())
            };
            while !has_turn() {
                sleep(TURN_PAUSE).await;
            }
            TlsAcceptor::from(tls.config(tls::Profile::Https))
                .accept(stream)
                .await
        });
        let stream = timeout(HANDSHAKE_TIME_MAX, handshake).await.ok()?;
        let stream = stream.inspect_err(|error| self.report(error)).ok()?;
        self.is_encrypted.set(true);
        if let Some(chain) = stream.get_ref().1.peer_certificates() {
            let verified = Cell::new((tls.edition(), clock::now()));
            let user = tls
                .identify(chain)
                .inspect_err(|refusal| self.refuse(refusal))
                .ok()?;
            let login = Login::unlimited(Principal::new(&user, self.address, Proof::Certificate));
            let source = Source::Certificate(chain.to_vec(), verified);
            let owner = self
                .owner
                .get_or_init(|| Visitor::new(&self.desk, login, source));
            owner.note("LOGIN", AuditResult::Allowed, "http".to_owned());
        }
        Some(stream)
    }

    fn report(&self, error: &io::Error) {
        let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
        match cause.and_then(tls::Refusal::of) {
            Some(refusal) => self.refuse(&refusal),
            None => {
                tracing::debug!(client = %self.address, %error, "a TLS handshake on the HTTP port failed")
            }
        }
    }

    fn refuse(&self, refusal: &tls::Refusal) {
        self.desk.access.events.push(refusal.event(self.address));
        if self.desk.may_remark() {
            tracing::warn!(client = %self.address, %refusal, "a client certificate was refused on the HTTP port");
        }
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        self.is_encrypted.get()
    }

    /// The scheme that a browser used. A proxy on this machine may have ended its TLS.
    pub(crate) fn scheme(&self, headers: &HeaderMap) -> Scheme {
        let origin = headers.get(ORIGIN);
        match self.is_encrypted()
            || origin.is_some_and(|origin| origin.as_bytes().starts_with(b"https:"))
        {
            true => Scheme::Https,
            false => Scheme::Http,
        }
    }

    /// Checks that secrets may travel on this connection.
    ///
    /// # Errors
    /// The client is on another machine and does not use TLS.
    pub(crate) fn check_privacy(&self) -> Result<(), Problem> {
        if self.is_encrypted() || self.address.is_loopback() || !self.desk.access.policy.is_enforced
        {
            return Ok(());
        }
        Err(Problem::new(
            TLS_NEEDED,
            format!("the request came from {} without TLS", self.address),
        ))
    }

    /// Finds the sender of a request: by `Authorization`, else by cookie, else by certificate.
    ///
    /// # Errors
    /// The request has no valid credential, or the broker cannot check it now.
    pub(crate) async fn identify(&self, headers: &HeaderMap) -> Result<Rc<Visitor>, Problem> {
        if !self.desk.access.policy.is_enforced {
            let login = || Login::unlimited(Principal::new(ANONYMOUS, self.address, Proof::None));
            return Ok(Rc::clone(self.owner.get_or_init(|| {
                Visitor::new(&self.desk, login(), Source::Nowhere)
            })));
        }
        self.check_privacy()?;
        // Users are not known before the cores serve.
        self.desk.cores_as_broker()?;
        let visitor = match headers.get(AUTHORIZATION) {
            Some(value) => Some(self.by_header(value.as_bytes()).await?),
            None => self
                .by_cookie(headers)
                .or_else(|| self.owner.get().cloned()),
        };
        let visitor = visitor.ok_or_else(|| {
            Problem::new(
                LOGIN_NEEDED,
                "the request has no credential, or its session has ended",
            )
        })?;
        visitor.check()?;
        if let Some(share) = &visitor.share
            && self.recent.borrow().is_none()
        {
            self.claim.set(Some(share.connection()?));
        }
        self.leave_lobby();
        self.recent.replace(Some(Rc::clone(&visitor)));
        Ok(visitor)
    }

    fn by_cookie(&self, headers: &HeaderMap) -> Option<Rc<Visitor>> {
        let serving = broker::serving(&self.desk).ok()?;
        let find = |scheme: Scheme| {
            let name = scheme.cookie_name(serving);
            let mut lines = headers.get_all(COOKIE).iter();
            let key = crypto::signature::sha256(
                lines.find_map(|line| credential::cookie(line.as_bytes(), &name))?,
            );
            let login = self.desk.access.sessions.borrow().find_login(&key)?.clone();
            Some((key, login))
        };
        let (key, mut login) =
            find(Scheme::Https).or_else(|| find(Scheme::Http).filter(|_| !self.is_encrypted()))?;
        // ACLs for a host apply to where the request comes from, not to where the session began.
        Arc::make_mut(&mut login.principal).address = self.address;
        Some(Visitor::new(&self.desk, login, Source::Session(key)))
    }

    async fn by_header(&self, value: &[u8]) -> Result<Rc<Visitor>, Problem> {
        let fingerprint = crypto::signature::sha256(value);
        let mut last = self.last.lock().await;
        if let Some((known, visitor)) = &*last
            && *known == fingerprint
            && visitor.check().is_ok()
        {
            return Ok(Rc::clone(visitor));
        }
        let malformed = || {
            Problem::new(
                LOGIN_NEEDED,
                "the Authorization header is neither Basic nor Bearer",
            )
        };
        let login = Box::pin(self.log_in(credential::parse(value).ok_or_else(malformed)?)).await?;
        let visitor = Visitor::new(&self.desk, login, Source::Header);
        visitor.note("LOGIN", AuditResult::Allowed, "http".to_owned());
        *last = Some((fingerprint, Rc::clone(&visitor)));
        Ok(visitor)
    }

    /// The broker checks the credential, slows guessing down and audits failures, as it does for
    /// Kafka clients.
    async fn log_in(&self, mut input: LoginInput) -> Result<Login, Problem> {
        let takes = |mechanism: &Mechanism| {
            *mechanism != Mechanism::OAuthBearer || matches!(input, LoginInput::Bearer(_))
        };
        if !self.desk.access.mechanisms.iter().any(takes) {
            return Err(Problem::new(
                LOGIN_REFUSED,
                "this broker does not accept this kind of credential",
            ));
        }
        let (cores, address) = (self.desk.cores_as_broker()?, self.address);
        // Taken first, so that a password that is replaced during the check gives no lasting login.
        let before = self.desk.state.catalogue();
        loop {
            let Reply::Login(LoginReply::Step(step)) =
                cores.ask(LoginCommand::Step { address, input }).await?
            else {
                return Err(Ask::no_answer());
            };
            input = LoginInput::Resume(match step {
                LoginStep::Work(job) => self.desk.access.compute(|| job.run()).await?,
                LoginStep::Wait { pause, exchange } => {
                    sleep(pause).await;
                    exchange
                }
                LoginStep::Welcome {
                    principal,
                    lifetime,
                    ..
                } => {
                    return Ok(Login {
                        until: lifetime.and_then(|time| clock::now().checked_add(time)),
                        password: before.and_then(|all| all.password_edition(&principal.user)),
                        principal,
                    });
                }
                LoginStep::Refused { delay, retry_after } => {
                    sleep(delay).await;
                    return Err(match retry_after {
                        None => {
                            Problem::new(LOGIN_REFUSED, "the user name, password or token is wrong")
                        }
                        Some(time) => Problem::new(
                            TOO_MANY_LOGINS,
                            format!("try again in {} s", time.as_secs() + 1),
                        ),
                    });
                }
                LoginStep::Unavailable | LoginStep::Challenge { .. } => {
                    return Err(Problem::new(BUSY, "the broker cannot check logins now"));
                }
            });
        }
    }

    fn leave_lobby(&self) {
        if self.recent.borrow().is_none() {
            self.desk.access.lobby.borrow_mut().leave(&self.evicted);
        }
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        self.leave_lobby();
    }
}
