//! The handshake of one connection.
//!
//! Owns: its bounds, and the jobs that compute its flights.
//! Never: computes on the data core (V4).
//! Invariants: a job starts only when a whole record is there; nothing is read while it runs.
//! Source: docs/design/security.md#structure, docs/design/security.md#tls, docs/design/security.md#limits.

use std::sync::Arc;
use std::time::Duration;

use api::session::Job;
use api::{ConnectionContext, SessionError};
use bytes::BytesMut;
use model::time::Instant;
use rustls::{Error, PeerIncompatible};

use super::watch::Verified;
use super::{Listener, Outcome};
use crate::records::{Records, has_record};
use crate::{Profile, Refusal};

/// How long a client may take for the handshake.
pub(super) const TIME_MAX: Duration = Duration::from_secs(5);
/// Bytes that a client may send until then: enough for a long chain of certificates.
pub(super) const BYTES_MAX: usize = 64 * 1024;
/// First byte of a client's hello.
const HANDSHAKE_RECORD: u8 = 22;

pub(super) struct Handshake {
    pub(super) listener: Arc<Listener>,
    pub(super) context: ConnectionContext,
    pub(super) until: Instant,
    /// `None` while a job has it.
    pub(super) flight: Option<Box<Flight>>,
    taken: usize,
}

/// The state that travels between the core and the job thread.
#[derive(Default)]
pub(super) struct Flight {
    /// `None` before the first job.
    pub(super) records: Option<Box<Records>>,
    pub(super) received: BytesMut,
    pub(super) sealed: BytesMut,
    /// Requests that came with the last flight.
    pub(super) plain: BytesMut,
    pub(super) client: Option<Result<Verified, Refusal>>,
    pub(super) error: Option<Error>,
}

impl Handshake {
    pub(super) fn new(listener: Arc<Listener>, context: ConnectionContext, now: Instant) -> Self {
        Self {
            listener,
            context,
            until: now.after(TIME_MAX),
            flight: Some(Box::default()),
            taken: 0,
        }
    }

    /// Consumes received bytes and returns a job if there is work to do.
    pub(super) fn take_flight(
        &mut self,
        received: &mut BytesMut,
    ) -> Result<Option<Job>, SessionError> {
        let (Some(first), Some(flight)) = (received.first(), &mut self.flight) else {
            return Ok(None);
        };
        // No alert is sent: the Java client would read it as the length of a response and allocate 350 MB (KAFKA-4090).
        if self.taken == 0 && *first != HANDSHAKE_RECORD {
            let what = "the client does not speak TLS, which this listener requires: set security.protocol=SSL or SASL_SSL";
            return Err(SessionError::Protocol(what.to_owned()));
        }
        self.taken += received.len();
        if self.taken > BYTES_MAX {
            let what = format!("TLS: the handshake is longer than {BYTES_MAX} bytes");
            return Err(SessionError::Protocol(what));
        }
        flight.received.extend_from_slice(received);
        received.clear();
        let ready = self.flight.take_if(|flight| has_record(&flight.received));
        let listener = Arc::clone(&self.listener);
        Ok(ready.map(|mut flight| {
            Job::new(move || {
                flight.error = flight.compute(&listener).err();
                Outcome::Flight(flight)
            })
        }))
    }
}

impl Flight {
    fn compute(&mut self, listener: &Listener) -> Result<(), Error> {
        let records = match &mut self.records {
            Some(records) => records,
            none => none.insert(Records::new(listener.acceptor.config(listener.profile))?),
        };
        records.open(&mut self.received, &mut self.sealed, |text| {
            self.plain.extend_from_slice(text)
        })?;
        let state = records.state();
        if !state.is_handshaking()
            && matches!(
                listener.profile,
                Profile::Mutual | Profile::CertificateLogin
            )
        {
            let chain = state.peer_certificates().unwrap_or_default();
            self.client = Some(Verified::of(&listener.acceptor, chain));
        }
        Ok(())
    }
}

/// The line for the log, with the setting that caused the error if there is one.
pub(super) fn explained(error: &Error) -> SessionError {
    use PeerIncompatible as Lacks;
    let hint = match error {
        Error::PeerIncompatible(Lacks::NoKxGroupsInCommon) => {
            "; the client has no key exchange that tls.post-quantum allows"
        }
        Error::PeerIncompatible(
            Lacks::Tls12NotOffered
            | Lacks::Tls12NotOfferedOrEnabled
            | Lacks::SupportedVersionsExtensionRequired
            | Lacks::SignatureAlgorithmsExtensionRequired,
        ) => "; the client's TLS version is older than tls.min-version or tls.post-quantum allows",
        Error::AlertReceived(_) => {
            "; check that the client trusts the broker's certificate for this host name"
        }
        _ => "",
    };
    SessionError::Protocol(format!("TLS: {error}{hint}"))
}
