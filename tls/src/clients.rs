//! Verification of client certificates.
//!
//! Owns: the verifier that handshakes use, and [`Refusal`].
//! Never: accepts a certificate whose revocation status is unknown while there are revocation lists (V8).
//! Invariants: a certificate without a user fails the handshake, so the client gets an alert.
//! Source: docs/design/security.md#tls; RFC 5280.

use std::net::IpAddr;
use std::sync::Arc;

use api::audit::{AuditEvent, AuditResult};
use model::text::without_bom;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, OtherError, SignatureScheme,
};

use crate::config::{described, provider, roots};
use crate::{Certificate, Rules, TlsError};

const AUTHORITY: &str = "client authority";
const LISTS: &str = "revocation list";
/// Characters of a subject that go into a log line. An unauthenticated client chooses them.
const SUBJECT_CHARS_MAX: usize = 200;

/// Why a client's certificate was refused.
#[derive(Clone, Debug, thiserror::Error)]
#[error("client certificate {subject:?} refused: {why}")]
pub struct Refusal {
    /// Claimed, not proven; empty without a readable certificate.
    subject: String,
    why: String,
}

impl Refusal {
    /// The refusal that ended a handshake, if it ended for that reason.
    #[must_use]
    pub fn of(error: &rustls::Error) -> Option<Self> {
        match error {
            rustls::Error::InvalidCertificate(CertificateError::Other(other)) => {
                other.0.downcast_ref().cloned()
            }
            rustls::Error::InvalidCertificate(_) | rustls::Error::NoCertificatesPresented => {
                Some(Self::new(None, explained(error)))
            }
            _ => None,
        }
    }

    /// The entry for the audit log.
    #[must_use]
    pub fn event(&self, address: IpAddr) -> AuditEvent {
        AuditEvent {
            principal: String::new(),
            address: address.to_canonical(),
            action: "LOGIN",
            resource: format!("certificate:{}", self.subject),
            result: AuditResult::Denied,
            rule: self.why.clone(),
        }
    }

    pub(crate) fn missing() -> Self {
        Self::new(None, explained(&rustls::Error::NoCertificatesPresented))
    }

    fn new(certificate: Option<&Certificate>, why: String) -> Self {
        let subject = certificate.map_or("", |certificate| &certificate.subject);
        let subject = subject.chars().take(SUBJECT_CHARS_MAX).collect();
        Self { subject, why }
    }
}

fn explained(error: &rustls::Error) -> String {
    use CertificateError as Bad;
    let why = match error {
        rustls::Error::NoCertificatesPresented => {
            "the client sent none that tls.client-authority signed"
        }
        rustls::Error::InvalidCertificate(bad) => match bad {
            Bad::UnknownIssuer => "unknown authority",
            Bad::BadSignature => "unknown authority or wrong signature",
            Bad::Expired | Bad::ExpiredContext { .. } => "expired",
            Bad::NotValidYet | Bad::NotValidYetContext { .. } => "not valid yet",
            Bad::Revoked => "revoked",
            Bad::UnknownRevocationStatus => "tls.crl lacks the list of an authority in its chain",
            Bad::InvalidPurpose | Bad::InvalidPurposeContext { .. } => {
                "its extended key usage lacks clientAuth"
            }
            _ => return error.to_string(),
        },
        _ => return error.to_string(),
    };
    why.to_owned()
}

/// WebPKI verification, followed by the principal rules.
#[derive(Clone, Debug)]
pub(crate) struct Verifier {
    trust: Arc<dyn ClientCertVerifier>,
    rules: Rules,
    is_mandatory: bool,
}

impl Verifier {
    /// A verifier that requires a certificate.
    pub(crate) fn new(
        authority: &[u8],
        lists: Option<&[u8]>,
        rules: Rules,
    ) -> Result<Self, TlsError> {
        let lists = lists
            .map(|lists| revocation_lists(lists, authority))
            .transpose()?;
        let trust =
            WebPkiClientVerifier::builder_with_provider(roots(AUTHORITY, authority)?, provider());
        let trust = trust.with_crls(lists.unwrap_or_default()).build();
        Ok(Self {
            trust: trust.map_err(TlsError::unreadable(LISTS))?,
            rules,
            is_mandatory: true,
        })
    }

    /// The same verifier, for clients that may log in otherwise.
    pub(crate) fn optional(&self) -> Self {
        Self {
            is_mandatory: false,
            ..self.clone()
        }
    }

    pub(crate) fn identify(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<Arc<str>, Refusal> {
        let certificate = Certificate::parse(leaf);
        let refusal = |why| Refusal::new(certificate.as_ref(), why);
        let verified = self.trust.verify_client_cert(leaf, intermediates, now);
        verified.map_err(|error| refusal(explained(&error)))?;
        let user = certificate.as_ref().and_then(|one| self.rules.user(one));
        user.map(Arc::from)
            .ok_or_else(|| refusal("tls.principal-rules maps it to no user".to_owned()))
    }
}

/// A missing or foreign list would lock all clients out, and an old list could hide a newer one.
fn revocation_lists(
    file: &[u8],
    authority: &[u8],
) -> Result<Vec<CertificateRevocationListDer<'static>>, TlsError> {
    let lists: Result<Vec<_>, _> =
        CertificateRevocationListDer::pem_slice_iter(without_bom(file)).collect();
    let mut lists = lists.map_err(TlsError::unreadable(LISTS))?;
    if lists.is_empty() {
        // Authorities publish their lists as DER.
        lists.push(file.to_vec().into());
    }
    for one in described(AUTHORITY, authority)? {
        let count = lists.iter().filter(|list| one.has_signed(list)).count();
        if count != 1 {
            let why = format!(
                "{count} lists are signed by {}, and exactly one must be",
                one.subject
            );
            return Err(TlsError::Unreadable { what: LISTS, why });
        }
    }
    Ok(lists)
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.trust.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        match self.identify(leaf, intermediates, now) {
            Ok(_) => Ok(ClientCertVerified::assertion()),
            Err(refusal) => Err(CertificateError::Other(OtherError(Arc::new(refusal))).into()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.trust.verify_tls12_signature(message, leaf, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.trust.verify_tls13_signature(message, leaf, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.supported_verify_schemes()
    }
}
