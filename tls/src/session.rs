//! A protocol session behind TLS.
//!
//! Owns: the step from handshake to traffic, the login by certificate, and the jobs of both layers.
//! Never: hands a byte to the inner session before the handshake is done.
//! Invariants: every refused client certificate is audited; nothing is sent to a client once its certificate is refused.
//! Source: docs/design/security.md#structure, docs/design/security.md#tls; ADR-0021, ADR-0024.

mod handshake;
#[cfg(test)]
mod tests;
mod traffic;
mod watch;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use api::access::{Principal, Proof};
use api::session::{Job, Parcel};
use api::{
    ChunkSink, CommandSink, Reply, Session, SessionError, SessionFactory, Ticket, TransmitStatus,
};
use bytes::BytesMut;
use model::time::{Instant, Now};

use crate::{Acceptor, Profile, Refusal};
use handshake::{Flight, Handshake, explained};
use traffic::{TURN_BYTES, Traffic};
use watch::{Verified, Watch};

/// Puts TLS around the sessions of a factory.
#[must_use]
pub fn wrap(acceptor: Arc<Acceptor>, profile: Profile, inner: SessionFactory) -> SessionFactory {
    let listener = Arc::new(Listener {
        acceptor,
        profile,
        inner,
    });
    Arc::new(move |context, now: Now| {
        let handshake = Handshake::new(Arc::clone(&listener), context, now.instant);
        Box::new(TlsSession {
            stage: Stage::Handshake(handshake),
            sealed: BytesMut::new(),
            job: None,
        })
    })
}

/// State shared by the connections of one listener.
struct Listener {
    acceptor: Arc<Acceptor>,
    profile: Profile,
    inner: SessionFactory,
}

/// The result of a job.
enum Outcome {
    Flight(Box<Flight>),
    Verdict(Result<Verified, Refusal>),
    Inner(Parcel),
}

enum Stage {
    Handshake(Handshake),
    Open(Traffic),
}

/// TLS of one connection.
struct TlsSession {
    stage: Stage,
    /// Encrypted, to be sent.
    sealed: BytesMut,
    job: Option<Job>,
}

fn refuse(refusal: &Refusal, address: IpAddr, out: &mut CommandSink) -> SessionError {
    out.note(refusal.event(address));
    SessionError::Closed(refusal.to_string())
}

impl TlsSession {
    fn handle_flight(
        &mut self,
        now: Now,
        mut flight: Box<Flight>,
        out: &mut CommandSink,
    ) -> Result<(), SessionError> {
        let Stage::Handshake(handshake) = &mut self.stage else {
            return Ok(());
        };
        self.sealed.unsplit(std::mem::take(&mut flight.sealed));
        let address = handshake.context.peer.ip();
        if let Some(error) = &flight.error {
            return Err(match Refusal::of(error) {
                Some(refusal) => refuse(&refusal, address, out),
                None => explained(error),
            });
        }
        let Some(records) = flight
            .records
            .take_if(|records| !records.state().is_handshaking())
        else {
            handshake.flight = Some(flight);
            return Ok(());
        };
        let client = flight
            .client
            .transpose()
            .map_err(|refusal| refuse(&refusal, address, out))?;
        let (listener, mut context) = (&handshake.listener, handshake.context.clone());
        if let (Some(client), Profile::CertificateLogin) = (&client, listener.profile) {
            context.user = Some(Arc::clone(&client.user));
            out.introduce(Arc::new(Principal::new(
                &client.user,
                address,
                Proof::Certificate,
            )));
        }
        let watch =
            |client| Watch::new(Arc::clone(&listener.acceptor), client, address, now.instant);
        let mut traffic = Traffic {
            records,
            inner: (listener.inner)(context, now),
            watch: client.map(watch),
            begun: flight.received.to_vec(),
            plain: flight.plain,
            unsealed: ChunkSink::default(),
            status: TransmitStatus::Idle,
        };
        let fed = traffic.inner.handle_bytes(now, &mut traffic.plain, out);
        self.stage = Stage::Open(traffic);
        fed
    }
}

impl Session for TlsSession {
    fn handle_bytes(
        &mut self,
        now: Now,
        received: &mut BytesMut,
        out: &mut CommandSink,
    ) -> Result<(), SessionError> {
        match &mut self.stage {
            Stage::Handshake(handshake) => {
                self.job = handshake.take_flight(received)?.or(self.job.take());
                Ok(())
            }
            Stage::Open(open) => open.receive(now, received, &mut self.sealed, out),
        }
    }

    fn handle_reply(
        &mut self,
        now: Now,
        ticket: Ticket,
        reply: Reply,
        out: &mut CommandSink,
    ) -> Result<(), SessionError> {
        match &mut self.stage {
            Stage::Handshake(_) => Ok(()),
            Stage::Open(open) => open.inner.handle_reply(now, ticket, reply, out),
        }
    }

    fn handle_timeout(&mut self, now: Now, out: &mut CommandSink) -> Result<(), SessionError> {
        match &mut self.stage {
            Stage::Handshake(handshake) if handshake.until <= now.instant => {
                let seconds = handshake::TIME_MAX.as_secs();
                Err(SessionError::Closed(format!(
                    "no TLS handshake within {seconds} s"
                )))
            }
            Stage::Handshake(_) => Ok(()),
            Stage::Open(open) => {
                if let Some(watch) = &mut open.watch {
                    let chain = open.records.state().peer_certificates().unwrap_or_default();
                    self.job = watch.handle_timeout(now, chain).or(self.job.take());
                }
                match open.inner.poll_timeout() {
                    Some(at) if at <= now.instant => open.inner.handle_timeout(now, out),
                    _ => Ok(()),
                }
            }
        }
    }

    fn handle_close(&mut self, now: Now, out: &mut CommandSink) {
        if let Stage::Open(open) = &mut self.stage {
            open.inner.handle_close(now, out);
        }
    }

    fn poll_job(&mut self) -> Option<Job> {
        let (None, Stage::Open(open)) = (&self.job, &mut self.stage) else {
            return self.job.take();
        };
        let job = open.inner.poll_job()?;
        Some(Job::new(|| Outcome::Inner(job.run())))
    }

    fn handle_outcome(
        &mut self,
        now: Now,
        outcome: Parcel,
        out: &mut CommandSink,
    ) -> Result<(), SessionError> {
        match (outcome.take(), &mut self.stage) {
            (Some(Outcome::Flight(flight)), _) => self.handle_flight(now, flight, out),
            (Some(Outcome::Inner(outcome)), Stage::Open(open)) => {
                open.inner.handle_outcome(now, outcome, out)
            }
            (
                Some(Outcome::Verdict(verdict)),
                Stage::Open(Traffic {
                    watch: Some(watch),
                    records,
                    ..
                }),
            ) => {
                let verified = verdict.map_err(|refusal| {
                    records.close(&mut self.sealed);
                    refuse(&refusal, watch.address, out)
                })?;
                watch.confirm(verified, now.instant);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn handle_work(&mut self, worked: Duration) {
        if let Stage::Open(open) = &mut self.stage {
            open.inner.handle_work(worked);
        }
    }

    fn poll_transmit(&mut self, out: &mut ChunkSink, budget: usize) -> TransmitStatus {
        let status = match &mut self.stage {
            Stage::Open(open) if out.bytes() < budget => open.transmit(&mut self.sealed),
            Stage::Open(_) => TransmitStatus::More,
            Stage::Handshake(_) => TransmitStatus::Idle,
        };
        if !self.sealed.is_empty() {
            out.push(self.sealed.split().freeze());
        }
        status
    }

    fn poll_timeout(&self) -> Option<Instant> {
        match &self.stage {
            Stage::Handshake(handshake) => Some(handshake.until),
            Stage::Open(open) => {
                let watch = open.watch.as_ref().and_then(|watch| watch.next);
                open.inner.poll_timeout().into_iter().chain(watch).min()
            }
        }
    }

    fn frame_bytes(&self, _received: &[u8]) -> Result<Option<usize>, SessionError> {
        match &self.stage {
            Stage::Handshake(_) => Ok(None),
            Stage::Open(open) => open.inner.frame_bytes(&open.plain),
        }
    }

    // The frame grows in the plain buffer, so a receive needs room for a few records only.
    fn receive_bytes(&self, _received: &[u8], frame: Option<usize>) -> usize {
        frame.unwrap_or(0).min(TURN_BYTES)
    }

    fn is_full(&self) -> bool {
        match &self.stage {
            Stage::Handshake(handshake) => handshake.flight.is_none(),
            Stage::Open(open) => open.inner.is_full(),
        }
    }

    fn is_logging_in(&self) -> bool {
        match &self.stage {
            Stage::Handshake(_) => true,
            Stage::Open(open) => open.inner.is_logging_in(),
        }
    }

    fn bytes_in_flight(&self) -> usize {
        match &self.stage {
            Stage::Handshake(_) => 0,
            Stage::Open(open) => open.inner.bytes_in_flight(),
        }
    }
}
