//! SASL before anything else: a connection that must log in, and renews its login.
//!
//! Owns: which requests are taken without a valid login, both forms of its tokens, its bounds.
//! Never: reads a token; lets a request through to the protocol before a login or after its end.
//! Invariants: one step at a time; answers keep the order of the requests; a renewal keeps mechanism and user.
//! Source: docs/design/security.md#authentication; KIP-43, KIP-152, KIP-368.

#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use api::access::{Principal, Resource};
use api::audit::{AuditEvent, AuditResult};
use api::login::{LoginInput, LoginStep, Mechanism};
use api::session::{Job, Parcel};
use api::{
    ChunkSink, CommandSink, LoginCommand, LoginReply, Reply, Secret, Session, SessionError,
    SessionFactory, Ticket, TransmitStatus,
};
use bytes::{BufMut as _, Bytes, BytesMut};
use model::time::{Instant, Now};
use zeroize::{Zeroize as _, Zeroizing};

use crate::codec::message::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use crate::codec::{self, ResponseHeader, StrBytes, build};
use crate::config::KafkaConfig;
use crate::error_map::Code;
use crate::frame::{self, Header, PREFIX_BYTES, Parsed};
use crate::gather::malformed;
use crate::session::KafkaSession;
use crate::versions::ApiKey;

/// How long a client may take until it is logged in.
const LOGIN_MAX: Duration = Duration::from_secs(10);
/// Bytes of all frames of one login.
const LOGIN_BYTES_MAX: usize = 64 * 1024;
/// Requests of one login: four for versions, a handshake, the steps.
const REQUESTS_MAX: u32 = 8;
/// First version of the handshake after which tokens come in requests.
const FIRST_WITH_REQUESTS: i16 = 1;
/// First version of `SaslAuthenticate` whose response has the lifetime.
const FIRST_WITH_LIFETIME: i16 = 1;
/// Time between two renewals. An earlier one waits.
const RENEWAL_PAUSE: Duration = Duration::from_secs(1);
/// The longest lifetime that a client is told. Some keep milliseconds in 32 bits, which hold 24 days.
const LIFETIME_MAX: Duration = Duration::from_secs(20 * 86_400);
/// How long after the end of a login its parked fetches still get records.
const GRACE: Duration = Duration::from_secs(60);
/// The ticket of every step. No request of the protocol gets this far.
const TICKET: Ticket = Ticket(u64::MAX);
/// The message for every refused login.
const REFUSED: &str = "authentication failed: wrong user or password";
/// The same for OAUTHBEARER.
const TOKEN_REFUSED: &str =
    "authentication failed: invalid token; the broker's audit log has the reason";
const CHANGED: &str = "authentication failed: a renewal must keep the mechanism and the user";

/// Makes sessions that begin with a login by one of these mechanisms.
///
/// # Panics
/// If a bound is zero or above its ceiling in `model::limits`.
#[must_use]
pub fn login_factory(config: KafkaConfig, mechanisms: Vec<Mechanism>) -> SessionFactory {
    config.assert_valid();
    let (config, mechanisms) = (Arc::new(config), Arc::new(mechanisms));
    Arc::new(move |context, now: Now| {
        Box::new(LoginSession {
            address: context.peer.ip(),
            inner: KafkaSession::new(Arc::clone(&config), context),
            mechanisms: Arc::clone(&mechanisms),
            stage: Stage::Idle,
            login: None,
            requests: 0,
            bytes: 0,
            deadline: Some(now.instant.after(LOGIN_MAX)),
        })
    })
}

/// A token that waits for its answer.
struct Turn {
    mechanism: Mechanism,
    /// The header of its `SaslAuthenticate`. Clients before Kafka 1.0 send raw, length-prefixed
    /// tokens.
    header: Option<Header>,
}

/// The stage of a login or renewal.
enum Stage {
    /// None is under way.
    Idle,
    /// The client is to send a token.
    Listening {
        mechanism: Mechanism,
        exchange: Option<Parcel>,
        is_raw: bool,
    },
    /// The broker or a job has the token.
    Judging(Turn),
    /// The broker is asked at this time.
    Waiting(Turn, Instant, LoginInput),
    /// The client is refused at this time, with this text.
    Refused(Turn, Instant, String),
}

/// A login that succeeded.
struct Login {
    principal: Arc<Principal>,
    mechanism: Mechanism,
    ends_at: Instant,
    renewable_at: Instant,
}

/// A connection that must log in.
struct LoginSession {
    inner: KafkaSession,
    address: IpAddr,
    mechanisms: Arc<Vec<Mechanism>>,
    stage: Stage,
    login: Option<Login>,
    /// Requests and their bytes that were taken here since the last success.
    requests: u32,
    bytes: usize,
    /// The deadline of the first login.
    deadline: Option<Instant>,
}

fn closed(why: &str) -> SessionError {
    SessionError::Closed(why.to_owned())
}

impl LoginSession {
    fn is_raw(&self) -> bool {
        matches!(self.stage, Stage::Listening { is_raw: true, .. })
    }

    fn is_busy(&self) -> bool {
        !matches!(self.stage, Stage::Idle | Stage::Listening { .. })
    }

    /// Length, prefix included, of a frame that is taken here.
    fn length(&self, received: &[u8]) -> Result<Option<usize>, SessionError> {
        let room = LOGIN_BYTES_MAX.saturating_sub(self.bytes + PREFIX_BYTES);
        if !self.is_raw() {
            return frame::length(received, room);
        }
        let Some(prefix) = received.first_chunk::<PREFIX_BYTES>() else {
            return Ok(None);
        };
        match usize::try_from(i32::from_be_bytes(*prefix)) {
            Ok(length) if length <= room => Ok(Some(PREFIX_BYTES + length)),
            _ => Err(closed("a token of a login is too long")),
        }
    }

    /// Takes the frame at the front; `false` if it is not whole yet.
    fn take_frame(
        &mut self,
        now: Now,
        received: &mut BytesMut,
        out: &mut CommandSink,
    ) -> Result<bool, SessionError> {
        let length = match self.length(received) {
            Err(_) if self.login.is_some() && !frame::is_sasl(received) => {
                return Err(self.not_logged_in());
            }
            length => length?,
        };
        let Some(total) = length.filter(|total| received.len() >= *total) else {
            return Ok(false);
        };
        let mut frame = received.split_to(total);
        self.requests += 1;
        self.bytes += total;
        let taken = self.dispatch(now, &mut frame, out);
        // The receive buffer lives as long as the connection, and must not keep a password (V6).
        frame.zeroize();
        taken.map(|()| true)
    }

    fn dispatch(
        &mut self,
        now: Now,
        frame: &mut BytesMut,
        out: &mut CommandSink,
    ) -> Result<(), SessionError> {
        if self.requests > REQUESTS_MAX {
            return Err(closed("too many requests before a login"));
        }
        if self.is_raw() {
            return self.judge(now, None, &frame[PREFIX_BYTES..], out);
        }
        let Parsed::Request(header) = frame::parse(frame)? else {
            return self.inner.handle_bytes(now, frame, out);
        };
        match header.api.key {
            ApiKey::ApiVersions => self.inner.handle_bytes(now, frame, out),
            ApiKey::SaslHandshake => self.handshake(&header, &decode(frame, &header)?),
            ApiKey::SaslAuthenticate => {
                let body: SaslAuthenticateRequest = decode(frame, &header)?;
                self.judge(now, Some(header), &body.auth_bytes, out)
            }
            _ => Err(self.not_logged_in()),
        }
    }

    fn not_logged_in(&self) -> SessionError {
        closed(match self.login {
            Some(_) => "the login has expired, and the client did not renew it (KIP-368)",
            None => {
                "the client does not log in, which this listener requires: security.protocol=SASL_SSL"
            }
        })
    }

    fn handshake(
        &mut self,
        header: &Header,
        body: &SaslHandshakeRequest,
    ) -> Result<(), SessionError> {
        let is_raw = header.version < FIRST_WITH_REQUESTS;
        // Raw tokens could not be told from the requests of a connection that is in use.
        let is_in_order = matches!(self.stage, Stage::Idle) && !(is_raw && self.login.is_some());
        let chosen = match Mechanism::find(body.mechanism.as_str()) {
            _ if !is_in_order => Err((Code::IllegalSaslState, "a handshake came out of order")),
            Some(mechanism) if self.mechanisms.contains(&mechanism) => Ok(mechanism),
            _ => Err((
                Code::UnsupportedSaslMechanism,
                "the client requested a mechanism that this listener does not offer",
            )),
        };
        let names = self.mechanisms.iter().map(|one| StrBytes::from(one.name()));
        let response = build!(SaslHandshakeResponse {
            error_code: chosen
                .map_or_else(|(code, _)| code, |_| Code::None)
                .to_wire(),
            mechanisms: names.collect(),
        });
        self.answer(header, &response)?;
        let mechanism = chosen.map_err(|(_, why)| closed(why))?;
        self.stage = Stage::Listening {
            mechanism,
            exchange: None,
            is_raw,
        };
        Ok(())
    }

    fn judge(
        &mut self,
        now: Now,
        header: Option<Header>,
        token: &[u8],
        out: &mut CommandSink,
    ) -> Result<(), SessionError> {
        let stage = std::mem::replace(&mut self.stage, Stage::Idle);
        let Stage::Listening {
            mechanism,
            exchange,
            ..
        } = stage
        else {
            return self.refuse(
                header,
                Code::IllegalSaslState,
                "a token came before its handshake",
            );
        };
        let input = match exchange {
            None => LoginInput::Sasl(mechanism, Secret::new(token)),
            Some(exchange) => LoginInput::Answer(exchange, Secret::new(token)),
        };
        let turn = Turn { mechanism, header };
        match &self.login {
            Some(login) if login.mechanism != mechanism => return self.refuse_change(turn, out),
            Some(login) if now.instant < login.renewable_at => {
                self.stage = Stage::Waiting(turn, login.renewable_at, input)
            }
            _ => self.ask(turn, input, out),
        }
        Ok(())
    }

    fn ask(&mut self, turn: Turn, input: LoginInput, out: &mut CommandSink) {
        let address = self.address;
        out.push(TICKET, LoginCommand::Step { address, input }.into());
        self.stage = Stage::Judging(turn);
    }

    fn step(&mut self, now: Now, reply: Reply, out: &mut CommandSink) -> Result<(), SessionError> {
        let stage = std::mem::replace(&mut self.stage, Stage::Idle);
        let (Stage::Judging(turn), Reply::Login(LoginReply::Step(step))) = (stage, reply) else {
            return Err(closed("a login got a reply that it did not ask for"));
        };
        self.stage = match step {
            LoginStep::Work(job) => {
                let address = self.address;
                let next = move |result| LoginCommand::Step {
                    address,
                    input: LoginInput::Resume(result),
                };
                self.inner.jobs().push(job, TICKET, next);
                Stage::Judging(turn)
            }
            LoginStep::Wait { pause, exchange } => {
                Stage::Waiting(turn, now.instant.after(pause), LoginInput::Resume(exchange))
            }
            LoginStep::Challenge { token, exchange } => {
                self.send_token(&turn, &token, None)?;
                Stage::Listening {
                    mechanism: turn.mechanism,
                    exchange: Some(exchange),
                    is_raw: turn.header.is_none(),
                }
            }
            LoginStep::Welcome {
                token,
                principal,
                lifetime,
            } => {
                if self
                    .login
                    .as_ref()
                    .is_some_and(|old| old.principal.user != principal.user)
                {
                    return self.refuse_change(turn, out);
                }
                self.send_token(&turn, &token, lifetime)?;
                out.introduce(Arc::clone(&principal));
                self.admit(now.instant, turn.mechanism, principal, lifetime);
                Stage::Idle
            }
            LoginStep::Refused { delay, retry_after } => {
                let text = refusal(turn.mechanism, retry_after);
                Stage::Refused(turn, now.instant.after(delay), text)
            }
            // Clients try again after a closed connection, but not after an error of SASL.
            LoginStep::Unavailable => {
                return Err(closed(
                    "the login cannot be checked now; the client may try again",
                ));
            }
        };
        Ok(())
    }

    fn admit(
        &mut self,
        now: Instant,
        mechanism: Mechanism,
        principal: Arc<Principal>,
        lifetime: Option<Duration>,
    ) {
        // A renewal must not wipe out the connection's quota debt.
        let renewable_at = if self.login.is_some() {
            now.after(RENEWAL_PAUSE)
        } else {
            self.inner.name_user(&principal.user);
            now
        };
        let ends_at = now.after(lifetime.unwrap_or(Duration::MAX));
        self.login = Some(Login {
            principal,
            mechanism,
            ends_at,
            renewable_at,
        });
        (self.requests, self.bytes, self.deadline) = (0, 0, None);
    }

    fn refuse_change(&mut self, turn: Turn, out: &mut CommandSink) -> Result<(), SessionError> {
        if let Some(Login { principal, .. }) = &self.login {
            out.note(AuditEvent {
                principal: principal.to_string(),
                address: principal.address,
                action: "LOGIN",
                resource: Resource::Cluster.to_string(),
                result: AuditResult::Denied,
                rule: "renewal with another mechanism or user".to_owned(),
            });
        }
        self.refuse(turn.header, Code::SaslAuthenticationFailed, CHANGED)
    }

    /// Tells the client, if its form of tokens has room for that, and ends the connection.
    fn refuse(
        &mut self,
        header: Option<Header>,
        code: Code,
        text: &str,
    ) -> Result<(), SessionError> {
        if let Some(header) = header {
            let response = build!(SaslAuthenticateResponse {
                error_code: code.to_wire(),
                error_message: Some(StrBytes::from(text)),
            });
            self.answer(&header, &response)?;
        }
        Err(closed(text))
    }

    fn send_token(
        &mut self,
        turn: &Turn,
        token: &Secret,
        lifetime: Option<Duration>,
    ) -> Result<(), SessionError> {
        let token = token.expose();
        let Some(header) = &turn.header else {
            let mut frame = BytesMut::with_capacity(PREFIX_BYTES + token.len());
            frame.put_i32(i32::try_from(token.len()).unwrap_or(i32::MAX));
            frame.put_slice(token);
            self.inner.send_frame(frame.freeze());
            return Ok(());
        };
        let told = lifetime.filter(|_| header.version >= FIRST_WITH_LIFETIME);
        let told = told.map_or(0, |lifetime| lifetime.min(LIFETIME_MAX).as_millis());
        let response = build!(SaslAuthenticateResponse {
            auth_bytes: Bytes::copy_from_slice(token),
            session_lifetime_ms: i64::try_from(told).unwrap_or(i64::MAX),
        });
        self.answer(header, &response)
    }

    fn answer<T>(&mut self, header: &Header, body: &T) -> Result<(), SessionError>
    where
        T: kafka_wire::KafkaResponse + kafka_wire::KafkaMessage,
    {
        let own = ResponseHeader {
            correlation: header.correlation,
            is_tagged: header.api.has_tagged_response_header(header.version),
        };
        let frame = codec::encode(own, body, header.version);
        self.inner
            .send_frame(frame.map_err(|error| closed(&error.to_string()))?);
        Ok(())
    }

    fn wake(&mut self, now: Instant, out: &mut CommandSink) -> Result<(), SessionError> {
        match std::mem::replace(&mut self.stage, Stage::Idle) {
            Stage::Refused(turn, at, text) if at <= now => {
                return self.refuse(turn.header, Code::SaslAuthenticationFailed, &text);
            }
            _ if self.deadline.take_if(|deadline| *deadline <= now).is_some() => {
                return Err(closed(&format!(
                    "no login within {} s",
                    LOGIN_MAX.as_secs()
                )));
            }
            Stage::Waiting(turn, at, input) if at <= now => self.ask(turn, input, out),
            stage => self.stage = stage,
        }
        Ok(())
    }
}

fn refusal(mechanism: Mechanism, retry_after: Option<Duration>) -> String {
    match retry_after {
        Some(pause) => format!(
            "authentication failed: too many failed logins from this address; try again in {} s",
            pause.as_millis().div_ceil(1_000)
        ),
        None if mechanism == Mechanism::OAuthBearer => TOKEN_REFUSED.to_owned(),
        None => REFUSED.to_owned(),
    }
}

/// Decodes from a copy that zeroes itself.
fn decode<T: kafka_wire::KafkaRequest>(frame: &[u8], header: &Header) -> Result<T, SessionError> {
    let body = Zeroizing::new(frame.get(header.body..).unwrap_or_default().to_vec());
    codec::decode(Bytes::from_owner(body), header.api, header.version)
        .map_err(|error| malformed(header.api, header.version, &error))
}

impl Session for LoginSession {
    fn handle_bytes(
        &mut self,
        now: Now,
        received: &mut BytesMut,
        out: &mut CommandSink,
    ) -> Result<(), SessionError> {
        while !self.is_busy() {
            // Requests between the steps of a renewal are served too, under the old login.
            if self
                .login
                .as_ref()
                .is_some_and(|login| now.instant < login.ends_at)
            {
                self.inner.handle_bytes(now, received, out)?;
                if !frame::is_sasl(received) {
                    break;
                }
            }
            if self.inner.is_full() {
                break;
            }
            match self.take_frame(now, received, out) {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) => return self.inner.end(error),
            }
        }
        Ok(())
    }

    fn handle_reply(
        &mut self,
        now: Now,
        ticket: Ticket,
        reply: Reply,
        out: &mut CommandSink,
    ) -> Result<(), SessionError> {
        if ticket == TICKET {
            return self
                .step(now, reply, out)
                .or_else(|error| self.inner.end(error));
        }
        // Long polls that were sent in advance must not prolong a login.
        if let Some(login) = &self.login
            && login.ends_at <= now.instant
            && now.instant.since(login.ends_at) > GRACE
            && matches!(reply, Reply::Partition(_))
        {
            return Err(self.not_logged_in());
        }
        self.inner.handle_reply(now, ticket, reply, out)
    }

    fn handle_timeout(&mut self, now: Now, out: &mut CommandSink) -> Result<(), SessionError> {
        self.wake(now.instant, out)
            .or_else(|error| self.inner.end(error))?;
        self.inner.handle_timeout(now, out)
    }

    fn handle_close(&mut self, now: Now, out: &mut CommandSink) {
        self.inner.handle_close(now, out);
    }

    fn poll_job(&mut self) -> Option<Job> {
        self.inner.poll_job()
    }

    fn handle_outcome(
        &mut self,
        now: Now,
        outcome: Parcel,
        out: &mut CommandSink,
    ) -> Result<(), SessionError> {
        self.inner.handle_outcome(now, outcome, out)
    }

    fn poll_transmit(&mut self, out: &mut ChunkSink, budget: usize) -> TransmitStatus {
        self.inner.poll_transmit(out, budget)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let own = match self.stage {
            Stage::Waiting(_, at, _) | Stage::Refused(_, at, _) => at,
            _ => match self.deadline {
                Some(deadline) => deadline,
                None => return self.inner.poll_timeout(),
            },
        };
        Some(
            self.inner
                .poll_timeout()
                .map_or(own, |inner| inner.min(own)),
        )
    }

    fn frame_bytes(&self, received: &[u8]) -> Result<Option<usize>, SessionError> {
        match self.login {
            Some(_) => self.inner.frame_bytes(received),
            None => self.length(received),
        }
    }

    fn is_full(&self) -> bool {
        self.is_busy() || self.inner.is_full()
    }

    fn is_logging_in(&self) -> bool {
        self.login.is_none()
    }

    fn handle_work(&mut self, worked: Duration) {
        self.inner.handle_work(worked);
    }

    fn bytes_in_flight(&self) -> usize {
        self.inner.bytes_in_flight()
    }
}
