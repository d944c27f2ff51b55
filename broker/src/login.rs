//! Judges logins.
//!
//! Owns: the steps of every mechanism, the budget of guesses, the cache of recent successes.
//! Never: keeps a login between two steps: the front end brings it back in a parcel.
//! Invariants: an unknown name takes the same steps as a known one; long checks are jobs (V4); the
//! last step uses the newest image, so a credential that was changed meanwhile is refused.
//! Source: docs/design/security.md#authentication; docs/design/security.md#authentication; ADR-0025.

mod budget;
mod evidence;
mod recent;
#[cfg(test)]
mod tests;
pub mod tokens;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use api::Secret;
use api::access::{Principal, Proof, Resource};
use api::audit::{AuditEvent, AuditResult};
use api::login::{LoginInput, LoginStep, Mechanism};
use api::session::{Job, Parcel};
use crypto::jwt::{Identity, JwtError};
use crypto::scram::{Challenge, Hash, Hello, Verifier};
use crypto::{Fingerprint, Fingerprints, Stream};
use model::meter::table::ShardMeters;
use model::meter::{ByName, Counter};
use model::time::{Instant, Now};

use self::budget::{Budget, Charge, Guesser};
use self::evidence::Evidence;
use self::recent::Recent;
pub use crate::config::{LoginConfig, Provider};
use crate::metadata::users::hash_of;
use crate::metadata::{Image, User};

/// Time from the check of a proof to its refusal. Kafka's `connection.failed.authentication.delay.ms`.
const REFUSAL_DELAY: Duration = Duration::from_millis(100);
/// How long a proof waits for its turn: half of the time that a connection has to log in.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// A waiting proof asks again after this time, because a right password before it ends the pause early.
const WAIT_STEP: Duration = Duration::from_millis(100);
/// How long a success is remembered, so that a storm of reconnects costs microseconds each.
const CACHE_LIFETIME: Duration = Duration::from_secs(10 * 60);
/// spec: RFC 7628 3.2.2
const INVALID_TOKEN: &str = r#"{"status":"invalid_token"}"#;

/// The logins of the networks that belong to one core.
#[derive(Debug)]
pub struct Logins {
    config: LoginConfig,
    random: Stream,
    fingerprints: Fingerprints,
    budget: Budget,
    cache: Recent<Fingerprint, Proven>,
    failure: Option<AuditEvent>,
}

/// The context of one step.
#[derive(Clone, Copy, Debug)]
pub struct Scene<'a> {
    /// Both clocks.
    pub now: Now,
    /// The client.
    pub address: IpAddr,
    /// Users and tokens.
    pub image: &'a Image,
    /// The login metrics.
    pub meters: &'a ShardMeters,
}

/// One login attempt.
struct Attempt {
    mechanism: Mechanism,
    /// The claimed user or token id.
    name: String,
    /// The name that an OAUTHBEARER client wants to act as.
    actor: Option<String>,
    /// OAUTHBEARER announces a refusal with a challenge.
    is_oauth_sasl: bool,
    /// When it began to wait; later, when its check began.
    since: Instant,
}

/// The result of a successful check.
#[derive(Clone)]
enum Proven {
    /// The client knows the password of the verifier with this fingerprint.
    Local(Fingerprint),
    Foreign(Identity),
}

/// The state that a front end keeps between two steps.
enum Exchange {
    Challenged(Mechanism, Box<Challenge>),
    Waiting(Attempt, Evidence),
    Checked {
        attempt: Attempt,
        charge: Charge,
        key: Fingerprint,
        result: Result<Proven, Reason>,
    },
    Doomed,
}

/// Why a login failed. Only the audit log is told.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum Reason {
    #[error("malformed message")]
    Malformed,
    #[error("wrong user or password")]
    Wrong,
    #[error("the token has expired")]
    Expired,
    #[error("the token's name belongs to a local user")]
    Reserved,
    #[error("the client wants to act as another user")]
    Actor,
    #[error("no identity provider is configured")]
    NoProvider,
    #[error("too many failed logins")]
    Throttled,
    #[error(transparent)]
    Jwt(JwtError),
}

type Check = Box<dyn FnOnce() -> Result<Proven, Reason> + Send>;

impl Attempt {
    fn new(scene: Scene<'_>, mechanism: Mechanism) -> Self {
        Self {
            mechanism,
            name: String::new(),
            actor: None,
            is_oauth_sasl: false,
            since: scene.now.instant,
        }
    }

    fn count(&self, counters: &ByName<Counter>) {
        if let Some(counter) = counters.cell(self.mechanism as usize, self.mechanism.name()) {
            counter.add(1);
        }
    }
}

impl Logins {
    /// Nonces, tokens and keys are drawn from `seed`.
    #[must_use]
    pub fn new(config: LoginConfig, seed: &[u8; 32]) -> Self {
        let mut random = Stream::new(seed);
        Self {
            config,
            fingerprints: Fingerprints::new(&random.draw()),
            random,
            budget: Budget::new(),
            cache: Recent::new(CACHE_LIFETIME),
            failure: None,
        }
    }

    /// Takes one step of a login.
    pub fn step(&mut self, scene: Scene<'_>, input: LoginInput) -> LoginStep {
        let (mechanism, evidence) = match input {
            LoginInput::Sasl(mechanism, message) => {
                return self.begin_sasl(scene, mechanism, message.expose());
            }
            LoginInput::Resume(exchange) => return self.resume(scene, exchange, Secret::default()),
            LoginInput::Answer(exchange, message) => return self.resume(scene, exchange, message),
            LoginInput::Password(name, password) => {
                (Mechanism::Plain, Evidence::password(name, password))
            }
            LoginInput::Bearer(token) => (Mechanism::OAuthBearer, Evidence::bearer(token)),
        };
        self.begin(scene, Attempt::new(scene, mechanism), evidence)
    }

    /// The failure of the last step, for the audit log.
    pub fn poll_failure(&mut self) -> Option<AuditEvent> {
        self.failure.take()
    }

    fn begin_sasl(&mut self, scene: Scene<'_>, mechanism: Mechanism, message: &[u8]) -> LoginStep {
        let mut attempt = Attempt::new(scene, mechanism);
        if mechanism == Mechanism::Plain {
            return self.begin(scene, attempt, Evidence::of_plain(message));
        }
        let Some(hash) = hash_of(mechanism) else {
            let (evidence, actor) = Evidence::of_oauth(message).unzip();
            (attempt.actor, attempt.is_oauth_sasl) = (actor.flatten(), evidence.is_some());
            return self.begin(scene, attempt, evidence);
        };
        let Ok(hello) = Hello::read(message) else {
            return self.refuse(scene, &attempt, Reason::Malformed);
        };
        // The decoy is made for every name, so that known ones are not answered faster.
        let decoy = scene.image.decoy(hash, &hello.user);
        let known = account(scene.image, &hello.user).and_then(|user| user.verifier(hash));
        let verifier = known.unwrap_or(&decoy).clone();
        let challenge = Challenge::new(hash, hello, verifier, &self.random.draw());
        LoginStep::Challenge {
            token: Secret::new(challenge.message()),
            exchange: Parcel::new(Exchange::Challenged(mechanism, Box::new(challenge))),
        }
    }

    fn begin(
        &mut self,
        scene: Scene<'_>,
        mut attempt: Attempt,
        evidence: Option<Evidence>,
    ) -> LoginStep {
        debug_assert!(attempt.name.is_empty(), "an attempt begins once");
        let Some(evidence) = evidence else {
            return self.refuse(scene, &attempt, Reason::Malformed);
        };
        evidence.name().clone_into(&mut attempt.name);
        self.take_turn(scene, attempt, evidence)
    }

    fn resume(&mut self, scene: Scene<'_>, exchange: Parcel, message: Secret) -> LoginStep {
        match exchange.take() {
            Some(Exchange::Challenged(mechanism, challenge)) => {
                debug_assert!(
                    hash_of(mechanism).is_some(),
                    "only SCRAM continues after a challenge"
                );
                let evidence = Evidence::Scram(challenge, message);
                self.begin(scene, Attempt::new(scene, mechanism), Some(evidence))
            }
            Some(Exchange::Waiting(attempt, evidence)) => self.take_turn(scene, attempt, evidence),
            Some(Exchange::Checked {
                attempt,
                charge,
                key,
                result,
            }) => {
                if let Ok(proven) = &result {
                    self.cache.put(scene.now.instant, key, proven.clone());
                }
                self.decide_charged(scene, &attempt, &charge, result)
            }
            Some(Exchange::Doomed) | None => LoginStep::Refused {
                delay: REFUSAL_DELAY,
                retry_after: None,
            },
        }
    }

    /// No credential is checked during a pause. Accepting a correct one would confirm an attacker's
    /// guess.
    fn take_turn(
        &mut self,
        scene: Scene<'_>,
        mut attempt: Attempt,
        evidence: Evidence,
    ) -> LoginStep {
        debug_assert!(
            attempt.name == evidence.name(),
            "the name that is charged is the one that is checked"
        );
        debug_assert_eq!(
            matches!(evidence, Evidence::Scram(..)),
            hash_of(attempt.mechanism).is_some(),
            "the evidence fits the mechanism"
        );
        let now = scene.now.instant;
        // A JWT counts as its own name, so a client with a stale one holds up only itself.
        let name = match &evidence {
            Evidence::Jwt(token) => self.fingerprints.of(&[b"jwt", token.expose()]),
            Evidence::Password(..) | Evidence::Scram(..) => {
                self.fingerprints.of(&[attempt.name.as_bytes()])
            }
        };
        let guesser = Guesser {
            is_jwt: matches!(evidence, Evidence::Jwt(_)),
            address: scene.address.to_canonical(),
            name,
        };
        let pause = self.budget.pause(now, &guesser);
        if pause.is_zero() {
            attempt.since = now;
            return self.check(scene, attempt, guesser, evidence);
        }
        if now.since(attempt.since) + pause <= WAIT_MAX {
            let exchange = Parcel::new(Exchange::Waiting(attempt, evidence));
            return LoginStep::Wait {
                pause: pause.min(WAIT_STEP),
                exchange,
            };
        }
        attempt.count(&scene.meters.logins_throttled);
        self.note(scene, &attempt, Reason::Throttled);
        // Kafka clients give up for good after a refusal. A client without a failed attempt is only
        // disconnected.
        match self.budget.has_failed(now, &guesser) {
            true => LoginStep::Refused {
                delay: REFUSAL_DELAY,
                retry_after: Some(pause),
            },
            false => LoginStep::Unavailable,
        }
    }

    fn check(
        &mut self,
        scene: Scene<'_>,
        attempt: Attempt,
        guesser: Guesser,
        evidence: Evidence,
    ) -> LoginStep {
        debug_assert!(
            self.budget.pause(scene.now.instant, &guesser).is_zero(),
            "no credential is checked during a pause"
        );
        debug_assert_eq!(
            attempt.since, scene.now.instant,
            "the delay of a refusal counts from the check"
        );
        debug_assert_eq!(
            guesser.is_jwt,
            matches!(evidence, Evidence::Jwt(_)),
            "only a JWT bypasses the budget of its network"
        );
        let (key, check) = match evidence {
            Evidence::Scram(challenge, message) => {
                let proven = Proven::Local(self.stamp(challenge.verifier()));
                let result = challenge
                    .finish(message.expose())
                    .map_err(|_| Reason::Wrong);
                let result = result.map(|(last, _)| (proven, Secret::new(last)));
                return self.decide(scene, &attempt, guesser, result);
            }
            Evidence::Password(name, password) => self.plan_password(scene.image, &name, password),
            Evidence::Jwt(token) => {
                let Some(provider) = self.config.provider.clone() else {
                    return self.decide(scene, &attempt, guesser, Err(Reason::NoProvider));
                };
                let key = self
                    .fingerprints
                    .of(&[&provider.edition().to_be_bytes(), &guesser.name]);
                let now_ms = scene.now.wall.as_millis();
                let check: Check = Box::new(move || {
                    provider
                        .verify(token.expose(), now_ms)
                        .map(Proven::Foreign)
                        .map_err(Reason::Jwt)
                });
                (key, check)
            }
        };
        if let Some(proven) = self.cache.get(scene.now.instant, &key).cloned() {
            return self.decide(scene, &attempt, guesser, Ok((proven, Secret::default())));
        }
        let charge = self.budget.charge(scene.now.instant, guesser);
        LoginStep::Work(Job::new(move || Exchange::Checked {
            attempt,
            charge,
            key,
            result: check(),
        }))
    }

    /// The key of a password in the cache, and its long check.
    fn plan_password(&self, image: &Image, name: &str, password: Secret) -> (Fingerprint, Check) {
        let decoy = image.decoy(Hash::Sha512, name);
        let known = account(image, name).and_then(|user| user.verifiers().next());
        let (hash, verifier) = known.unwrap_or((Hash::Sha512, &decoy));
        let (stamp, verifier) = (self.stamp(verifier), verifier.clone());
        let key = self.fingerprints.of(&[&stamp, password.expose()]);
        let check = move || match verifier.accepts(hash, password.expose()) {
            true => Ok(Proven::Local(stamp)),
            false => Err(Reason::Wrong),
        };
        (key, Box::new(check))
    }

    fn stamp(&self, verifier: &Verifier) -> Fingerprint {
        self.fingerprints.of(&[&verifier.stored_key])
    }

    /// The verdict on a proof that needed no job. Only a wrong one touches the budget.
    fn decide(
        &mut self,
        scene: Scene<'_>,
        attempt: &Attempt,
        guesser: Guesser,
        result: Result<(Proven, Secret), Reason>,
    ) -> LoginStep {
        let welcome = result.and_then(|proof| self.welcome(scene, attempt, guesser, proof));
        welcome.unwrap_or_else(|reason| {
            let charge = self.budget.charge(scene.now.instant, guesser);
            self.decide_charged(scene, attempt, &charge, Err(reason))
        })
    }

    /// The verdict on a proof that was charged.
    fn decide_charged(
        &mut self,
        scene: Scene<'_>,
        attempt: &Attempt,
        charge: &Charge,
        result: Result<Proven, Reason>,
    ) -> LoginStep {
        let proof = result.map(|proven| (proven, Secret::default()));
        let step = match proof.and_then(|proof| self.welcome(scene, attempt, charge.guesser, proof))
        {
            Ok(welcome) => welcome,
            Err(Reason::Jwt(JwtError::KeysPending)) => LoginStep::Unavailable,
            Err(reason) => {
                self.budget.confirm(scene.now.instant, charge);
                return self.refuse(scene, attempt, reason);
            }
        };
        self.budget.refund(scene.now.instant, charge);
        step
    }

    fn welcome(
        &mut self,
        scene: Scene<'_>,
        attempt: &Attempt,
        guesser: Guesser,
        (proven, token): (Proven, Secret),
    ) -> Result<LoginStep, Reason> {
        debug_assert_eq!(
            guesser.is_jwt,
            matches!(proven, Proven::Foreign(_)),
            "passwords and JWTs never share a cached success"
        );
        debug_assert!(
            attempt.actor.is_none() || attempt.is_oauth_sasl,
            "only OAUTHBEARER names an actor"
        );
        let (principal, name) = match &proven {
            Proven::Local(stamp) => (self.local(scene, &attempt.name, stamp)?, &attempt.name),
            Proven::Foreign(identity) => (self.foreign(scene, identity)?, &identity.name),
        };
        if attempt
            .actor
            .as_ref()
            .is_some_and(|actor| actor != name && **actor != *principal.user)
        {
            return Err(Reason::Actor);
        }
        let left = principal.expires_ms.map(|ms| {
            let left = ms.saturating_sub(scene.now.wall.as_millis());
            Duration::from_millis(u64::try_from(left).unwrap_or(0))
        });
        if left == Some(Duration::ZERO) {
            return Err(Reason::Expired);
        }
        debug_assert!(
            principal.proof != Proof::Broker,
            "no login gives the broker's own rights (V9)"
        );
        debug_assert!(
            scene.image.knows(&principal),
            "the guard accepts the login by the same image"
        );
        debug_assert!(
            principal.proof == Proof::Password || left.is_some(),
            "a session ends with its token"
        );
        debug_assert_eq!(
            principal.verifier.is_some(),
            principal.proof == Proof::Password,
            "a later change of the password can be noticed"
        );
        self.budget.trust(scene.now.instant, guesser);
        attempt.count(&scene.meters.logins);
        Ok(LoginStep::Welcome {
            token,
            principal: Arc::new(principal),
            lifetime: left.into_iter().chain(self.config.session_max).min(),
        })
    }

    fn local(
        &self,
        scene: Scene<'_>,
        name: &str,
        stamp: &Fingerprint,
    ) -> Result<Principal, Reason> {
        let mut current = account(scene.image, name)
            .into_iter()
            .flat_map(User::verifiers);
        let used = current.find(|(_, verifier)| self.stamp(verifier) == *stamp);
        let (_, used) = used.ok_or(Reason::Wrong)?;
        Ok(match scene.image.token(name) {
            None => Principal {
                verifier: Some(number_of(used)),
                ..Principal::new(name, scene.address, Proof::Password)
            },
            Some(token) => Principal {
                roles: token.view.roles.clone(),
                token: Some(name.to_owned()),
                expires_ms: Some(token.view.expires_ms),
                ..Principal::new(&token.view.user, scene.address, Proof::AccessToken)
            },
        })
    }

    /// Users can often choose their name at a provider. It must not grant the rights of a local
    /// user.
    fn foreign(&self, scene: Scene<'_>, identity: &Identity) -> Result<Principal, Reason> {
        let name = format!("{}{}", self.config.name_prefix, identity.name);
        if scene.image.user(&name).is_some() || self.config.reserved_names.contains(&name) {
            return Err(Reason::Reserved);
        }
        Ok(Principal {
            roles: identity.roles.clone(),
            expires_ms: Some(identity.expires_ms),
            ..Principal::new(&name, scene.address, Proof::Bearer)
        })
    }

    fn refuse(&mut self, scene: Scene<'_>, attempt: &Attempt, reason: Reason) -> LoginStep {
        debug_assert_ne!(
            reason,
            Reason::Throttled,
            "a throttled attempt is not counted as failed"
        );
        debug_assert_ne!(
            reason,
            Reason::Jwt(JwtError::KeysPending),
            "missing keys are not the client's failure"
        );
        attempt.count(&scene.meters.logins_failed);
        self.note(scene, attempt, reason);
        if attempt.is_oauth_sasl {
            debug_assert!(
                attempt.mechanism == Mechanism::OAuthBearer,
                "only OAUTHBEARER refuses with a challenge"
            );
            return LoginStep::Challenge {
                token: Secret::new(INVALID_TOKEN),
                exchange: Parcel::new(Exchange::Doomed),
            };
        }
        // The delay includes the check, whose length depends on the user's hash and iterations.
        let delay = attempt.since.after(REFUSAL_DELAY).since(scene.now.instant);
        LoginStep::Refused {
            delay,
            retry_after: None,
        }
    }

    /// An unknown name is not recorded: it may be a password that was typed into the wrong field (V6).
    fn note(&mut self, scene: Scene<'_>, attempt: &Attempt, reason: Reason) {
        let token = scene.image.token(&attempt.name).map(|token| &token.view);
        let user = token.map_or(&attempt.name, |token| &token.user);
        let principal = scene.image.user(user).map(|_| format!("User:{user}"));
        debug_assert!(
            token.is_none() || principal.is_some(),
            "the user of every token exists"
        );
        self.failure = Some(AuditEvent {
            principal: principal.unwrap_or_default(),
            address: scene.address.to_canonical(),
            action: "LOGIN",
            resource: audited_resource(token.map(|token| &*token.id)),
            result: AuditResult::Denied,
            rule: format!("{}: {reason}", attempt.mechanism.name()),
        });
    }
}

/// Whether the password that a principal logged in with was replaced since.
pub(crate) fn has_old_password(image: &Image, principal: &Principal) -> bool {
    let mut current = image
        .user(&principal.user)
        .into_iter()
        .flat_map(User::verifiers);
    principal
        .verifier
        .is_some_and(|used| current.all(|(_, one)| number_of(one) != used))
}

/// Unlike a stamp, it is the same on every core.
fn number_of(verifier: &Verifier) -> u64 {
    let fingerprint = Fingerprints::new(&verifier.server_key).of(&[b"verifier"]);
    (u128::from_be_bytes(fingerprint) >> 64) as u64
}

/// The resource of a login in the audit log. It names an access token, so that its uses can be found after a leak.
pub(crate) fn audited_resource(token: Option<&str>) -> String {
    token.map_or_else(|| Resource::Cluster.to_string(), |id| format!("token:{id}"))
}

/// The verifiers of the access token or the user of this name.
fn account<'a>(image: &'a Image, name: &str) -> Option<&'a User> {
    let token = image.token(name).map(|token| &token.verifiers);
    token.or_else(|| image.user(name))
}
