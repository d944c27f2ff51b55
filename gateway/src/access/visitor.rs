//! The sender of a request.
//!
//! Owns: whether a login still holds, and what its principal may see of the gateway's memory.
//! Never: remembers a verdict: every question goes to the newest metadata.
//! Invariants: a denial does not depend on whether the resource exists (V3); without metadata everything is denied (V8).
//! Source: docs/design/security.md#authentication, docs/design/security.md#authorization; ADR-0026.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::Problem;
use api::access::{Operation, Principal, Proof, Resource};
use api::acl::{ADMIN, CHAOS};
use api::audit::{AuditEvent, AuditResult};
use api::metadata::TopicView;
use api::problem::{BUSY, CONTRADICTION, DENIED, LOGIN_NEEDED};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model::limits::http::{REVOCATION_PAUSE, SESSION_TIME_MAX};
use tokio::time::sleep;

use super::sessions::{Fingerprint, Scheme};
use super::shares::Share;
use crate::cores::Cores;
use crate::desk::Desk;
use crate::either::{Either, either};
use crate::tables::Tables;
use crate::{broker, clock};

/// How often a certificate is verified again although no file changed: it may have expired.
const CERTIFICATE_PAUSE: Duration = Duration::from_secs(10);

/// Characters of a resource in an audit event. A name that came through a socket may have a megabyte.
const RESOURCE_CHARS_MAX: usize = 512;

/// A login that the broker accepted.
#[derive(Clone)]
pub(crate) struct Login {
    pub(super) principal: Arc<Principal>,
    pub(super) until: Option<Instant>,
    /// Which password of the user it was made with.
    pub(super) password: Option<u64>,
}

impl Login {
    pub(super) fn unlimited(principal: Principal) -> Self {
        Self {
            principal: Arc::new(principal),
            until: None,
            password: None,
        }
    }

    fn holds(&self, desk: &Desk) -> bool {
        self.is_known(desk) && self.until.is_none_or(|until| clock::now() < until)
    }

    fn is_known(&self, desk: &Desk) -> bool {
        let principal = &self.principal;
        desk.state.catalogue().is_some_and(|all| {
            all.knows(principal)
                && (principal.proof != Proof::Password
                    || all.password_edition(&principal.user) == self.password)
        })
    }
}

/// How a login came with the request.
pub(super) enum Source {
    /// The broker has no logins, or it asks itself.
    Nowhere,
    /// In `Authorization`.
    Header,
    /// As a cookie.
    Session(Fingerprint),
    /// As a certificate chain, with the edition of the TLS files and the time of its last verification.
    Certificate(Vec<tls::CertificateDer<'static>>, Cell<(u64, Instant)>),
}

/// A principal at the HTTP port.
pub(crate) struct Visitor {
    pub(crate) desk: Rc<Desk>,
    /// `None` on a broker without logins.
    pub(crate) share: Option<Rc<Share>>,
    login: Login,
    source: Source,
}

impl Visitor {
    pub(super) fn new(desk: &Rc<Desk>, login: Login, source: Source) -> Rc<Self> {
        let share = || desk.access.shares.borrow_mut().of(&login.principal.user);
        let share = desk.access.policy.is_enforced.then(share);
        let desk = Rc::clone(desk);
        Rc::new(Self {
            share,
            desk,
            login,
            source,
        })
    }

    /// The gateway itself, for work that no request asked for.
    pub(crate) fn broker(desk: &Rc<Desk>) -> Rc<Self> {
        Self::new(
            desk,
            Login::unlimited(desk.own_principal()),
            Source::Nowhere,
        )
    }

    pub(crate) const fn principal(&self) -> &Arc<Principal> {
        &self.login.principal
    }

    /// Whether rights apply.
    pub(crate) fn is_judged(&self) -> bool {
        self.desk.access.policy.is_enforced && self.principal().proof != Proof::Broker
    }

    /// How long the login holds at most.
    pub(crate) fn time_left(&self) -> Option<Duration> {
        self.login
            .until
            .map(|until| until.saturating_duration_since(clock::now()))
    }

    pub(crate) const fn has_session(&self) -> bool {
        matches!(self.source, Source::Session(_))
    }

    /// Checks that the login still holds.
    ///
    /// # Errors
    /// It has expired or was revoked.
    pub(crate) fn check(&self) -> Result<(), Problem> {
        match !self.is_judged() || self.login.holds(&self.desk) && self.source_holds() {
            true => Ok(()),
            false => Err(Problem::new(
                LOGIN_NEEDED,
                "the login has expired or was revoked",
            )),
        }
    }

    /// Whether the password, token or certificate was withdrawn. The end of a session alone does not count.
    pub(crate) fn is_withdrawn(&self) -> bool {
        self.is_judged()
            && !(self.login.is_known(&self.desk) && (self.has_session() || self.source_holds()))
    }

    fn source_holds(&self) -> bool {
        let access = &self.desk.access;
        match &self.source {
            Source::Nowhere => false,
            Source::Header => true,
            Source::Session(key) => access.sessions.borrow().find_login(key).is_some(),
            Source::Certificate(chain, verified) => access.tls.as_ref().is_some_and(|tls| {
                let (before, now) = (verified.get(), (tls.edition(), clock::now()));
                if before.0 == now.0 && now.1 - before.1 < CERTIFICATE_PAUSE {
                    return true;
                }
                let holds = tls
                    .identify(chain)
                    .is_ok_and(|user| user == self.principal().user);
                verified.set(if holds { now } else { before });
                holds
            }),
        }
    }

    /// Whether the principal has a right. Lists are filtered with this, which is no denial and is not audited.
    pub(crate) fn may(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let policy = &self.desk.access.policy;
        !self.is_judged()
            || self
                .desk
                .state
                .catalogue()
                .is_some_and(|all| all.permits(policy, self.principal(), operation, resource))
    }

    /// Whether the principal acts in the role `chaos`. The roles of an access token limit those of its user.
    pub(crate) fn is_chaos(&self) -> bool {
        let (policy, principal) = (&self.desk.access.policy, self.principal());
        let is_limited = principal.proof == Proof::AccessToken && !principal.roles.is_empty();
        let catalogue = self.desk.state.catalogue();
        let roles = catalogue
            .map(|all| all.roles(policy, principal))
            .unwrap_or_default();
        let is_super = policy
            .super_users
            .iter()
            .any(|user| **user == *principal.user);
        let has_role = is_super || roles.iter().any(|role| role == CHAOS || role == ADMIN);
        let is_in_scope = !is_limited || principal.roles.iter().any(|role| role == CHAOS);
        // The role has this right, unless an entry denies it.
        has_role && is_in_scope && self.may(Operation::AlterConfigs, Resource::Cluster)
    }

    /// The names of the operations that the principal may do, so that a page offers only these.
    pub(crate) fn allowed(&self, resource: Resource<'_>) -> Vec<&'static str> {
        let allowed = resource
            .kind()
            .operations()
            .iter()
            .filter(|operation| self.may(**operation, resource));
        allowed.map(|operation| operation.name()).collect()
    }

    /// Requires a login that holds, and a right.
    ///
    /// # Errors
    /// One of them is missing.
    pub(crate) fn require(
        &self,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<(), Problem> {
        self.check()?;
        match self.may(operation, resource) {
            true => Ok(()),
            false => Err(self.deny(operation, resource)),
        }
    }

    /// Audits a denial and gives the answer to it.
    pub(super) fn deny(&self, operation: Operation, resource: Resource<'_>) -> Problem {
        let (access, principal) = (&self.desk.access, self.principal());
        let verdict = self
            .desk
            .state
            .catalogue()
            .map(|all| all.why(&access.policy, principal, operation, resource));
        access.events.push(AuditEvent {
            result: AuditResult::Denied,
            rule: verdict.unwrap_or_default(),
            ..self.event(operation.name(), resource.to_string())
        });
        Problem::new(
            DENIED,
            format!("{principal} may not {operation} {resource}"),
        )
    }

    /// Does `work` for as long as `judge` agrees. This ends streams and waits after a revocation.
    ///
    /// # Errors
    /// The errors of `judge` and of `work`.
    pub(crate) async fn watching<T>(
        &self,
        judge: impl Fn() -> Result<(), Problem>,
        work: impl Future<Output = Result<T, Problem>>,
    ) -> Result<T, Problem> {
        match either(work, self.revoked(judge)).await {
            Either::First(done) => done,
            Either::Second(problem) => Err(problem),
        }
    }

    /// Does `work` for as long as the login holds and has a right on a topic.
    ///
    /// # Errors
    /// One of them is gone, or the work failed.
    pub(crate) async fn while_allowed<T>(
        &self,
        operation: Operation,
        topic: &str,
        work: impl Future<Output = Result<T, Problem>>,
    ) -> Result<T, Problem> {
        self.watching(|| self.require(operation, Resource::Topic(topic)), work)
            .await
    }

    /// Waits until `judge` disagrees.
    pub(crate) async fn revoked(&self, judge: impl Fn() -> Result<(), Problem>) -> Problem {
        while self.is_judged() {
            sleep(REVOCATION_PAUSE).await;
            if let Err(problem) = judge() {
                return problem;
            }
        }
        std::future::pending().await
    }

    /// The data cores, asked under this principal.
    ///
    /// # Errors
    /// The broker does not serve yet.
    pub(crate) fn cores(&self) -> Result<Rc<Cores>, Problem> {
        Ok(self
            .desk
            .cores_as_broker()?
            .acting_as(Arc::clone(self.principal())))
    }

    /// The topics and views that the principal may describe, by name.
    pub(crate) fn topics(&self) -> Vec<TopicView> {
        let mut topics = self.desk.topics();
        topics.append(&mut self.desk.views());
        topics.sort_by(|one, next| one.name.cmp(&next.name));
        topics.retain(|topic| self.may(Operation::Describe, Resource::Topic(&topic.name)));
        topics
    }

    /// A recent survey, as the principal may see it.
    ///
    /// # Errors
    /// The cores do not answer.
    pub(crate) async fn tables(&self) -> Result<Rc<Tables>, Problem> {
        Ok(self.filter(self.desk.tables().await?))
    }

    /// A new survey, for a change that is based on it.
    ///
    /// # Errors
    /// The cores do not answer.
    pub(crate) async fn tables_now(&self) -> Result<Rc<Tables>, Problem> {
        self.desk.forget_tables();
        self.tables().await
    }

    /// A survey without the groups and commits that the principal may not describe.
    pub(crate) fn filter(&self, tables: Rc<Tables>) -> Rc<Tables> {
        match self.is_judged() {
            true => Rc::new(tables.only(|resource| self.may(Operation::Describe, resource))),
            false => tables,
        }
    }

    /// Whether the principal may see a series of the history.
    pub(crate) fn sees_series(&self, series: &str) -> bool {
        let sees = |resource: Resource<'_>| self.may(Operation::Describe, resource);
        let (kind, rest) = series.split_once('/').unwrap_or_default();
        let name = rest.rsplit_once('/').map_or(rest, |(name, _)| name);
        match kind {
            "topics" => sees(Resource::Topic(name)),
            "groups" => {
                // The lag of a group is a sum over its topics.
                let tables = self.desk.known_tables();
                let group = tables
                    .as_ref()
                    .and_then(|tables| tables.groups().ok()?.get(name));
                sees(Resource::Group(name))
                    && group.is_none_or(|group| {
                        group.topics().all(|topic| sees(Resource::Topic(topic)))
                    })
            }
            "queues" => name.split_once('/').is_some_and(|(topic, group)| {
                sees(Resource::Topic(topic)) && sees(Resource::Group(group))
            }),
            _ => sees(Resource::Cluster),
        }
    }

    /// Opens a session for this login; gives its cookie.
    ///
    /// # Errors
    /// The request had no password or token, or all sessions are in use.
    pub(crate) fn open_session(&self, scheme: Scheme) -> Result<String, Problem> {
        // A cookie that could get a new one would never expire.
        if !matches!(self.source, Source::Header) {
            let detail = "a session needs a password or token in the Authorization header";
            return Err(Problem::new(CONTRADICTION, detail));
        }
        let mut random = [0; 32];
        let drawn = rustls::crypto::aws_lc_rs::default_provider()
            .secure_random
            .fill(&mut random);
        drawn.map_err(|_| Problem::new(BUSY, "the system cannot provide random bytes"))?;
        let value = URL_SAFE_NO_PAD.encode(random);
        let time = self
            .time_left()
            .unwrap_or(SESSION_TIME_MAX)
            .min(SESSION_TIME_MAX);
        let login = Login {
            until: Some(clock::now() + time),
            ..self.login.clone()
        };
        let mut sessions = self.desk.access.sessions.borrow_mut();
        sessions.retain(|login| login.holds(&self.desk));
        sessions.open(
            crypto::signature::sha256(value.as_bytes()),
            Arc::clone(&self.principal().user),
            login,
        )?;
        Ok(scheme.cookie(broker::serving(&self.desk)?, &value, time.as_secs()))
    }

    /// Ends the session, if there is one; gives the cookie that makes the browser forget it.
    ///
    /// # Errors
    /// The broker does not serve yet.
    pub(crate) fn close_session(&self, scheme: Scheme) -> Result<String, Problem> {
        if let Source::Session(key) = &self.source {
            self.desk.access.sessions.borrow_mut().close(key);
            self.note("LOGOUT", AuditResult::Allowed, "http".to_owned());
        }
        Ok(scheme.cookie(broker::serving(&self.desk)?, "", 0))
    }

    /// Audits an action that the guard does not see.
    pub(crate) fn note(&self, action: &'static str, result: AuditResult, resource: String) {
        if self.is_judged() {
            self.desk.access.events.push(AuditEvent {
                result,
                ..self.event(action, resource)
            });
        }
    }

    /// How the principal proved its name.
    pub(crate) fn proof(&self) -> &'static str {
        match self.principal().proof {
            Proof::None | Proof::Broker => "none",
            Proof::Password => "password",
            Proof::Certificate => "certificate",
            Proof::Bearer => "bearer token",
            Proof::AccessToken => "access token",
        }
    }

    fn event(&self, action: &'static str, resource: String) -> AuditEvent {
        AuditEvent {
            principal: self.principal().to_string(),
            address: self.principal().address,
            action,
            resource: resource.chars().take(RESOURCE_CHARS_MAX).collect(),
            result: AuditResult::Allowed,
            rule: self.proof().to_owned(),
        }
    }
}
