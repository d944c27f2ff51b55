//! The TLS configurations of a broker and of a joiner.
//!
//! Owns: the decision whether a certificate belongs to the cluster.
//! Never: resumes a session; trusts a host name, a clock or the system's authorities.
//! Invariants: only TLS 1.3 with the hybrid key exchange is offered and accepted.
//! Source: docs/design/links.md#certificates; RFC 8446.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WantsClientCert, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::aws_lc_rs::{cipher_suite, default_provider, kx_group};
use rustls::crypto::{CryptoProvider, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, DistinguishedName, Error,
    PeerIncompatible, RootCertStore, ServerConfig, SignatureScheme,
};

use super::{Key, Name};
use crate::TlsError;

/// The SHA-256 of an authority's certificate.
pub type Fingerprint = [u8; 32];

/// The SHA-256 of some bytes.
#[must_use]
pub fn fingerprint(bytes: &[u8]) -> Fingerprint {
    // rustls offers its hashes only as parts of cipher suites.
    let Some(suite) = cipher_suite::TLS13_AES_128_GCM_SHA256.tls13() else {
        model::invariant!("the suite belongs to TLS 1.3")
    };
    let mut hash = Fingerprint::default();
    hash.copy_from_slice(suite.common.hash_provider.hash(bytes).as_ref());
    hash
}

/// A broker's certificate and its issuer, in DER.
#[derive(Clone, Copy, Debug)]
pub struct Chain<'a> {
    /// The certificate of the cluster's authority.
    pub authority: &'a [u8],
    /// The broker's certificate.
    pub certificate: &'a [u8],
}

/// Everything that a broker needs to dial and to accept links.
#[derive(Clone, Debug)]
pub struct Credentials {
    name: Name,
    fingerprint: Fingerprint,
    pub(super) client: Arc<ClientConfig>,
    pub(super) server: Arc<ServerConfig>,
    pub(super) versions: RangeInclusive<u16>,
}

impl Credentials {
    /// Checks a broker's certificate as its peers will.
    ///
    /// # Errors
    /// The authority, the certificate and the key do not belong together.
    pub fn new(chain: Chain<'_>, key: &Key) -> Result<Self, TlsError> {
        let name = Name::of_certificate(chain.certificate).ok_or("it names no broker");
        let name = name.map_err(TlsError::unreadable("peer certificate"))?;
        let fingerprint = fingerprint(chain.authority);
        let trust = Trust::new(&name.cluster, fingerprint);
        let chain =
            [chain.certificate, chain.authority].map(|der| CertificateDer::from(der.to_vec()));
        trust.verify(&chain[0], &chain[1..])?;
        let key = || PrivatePkcs8KeyDer::from(key.der().to_vec()).into();
        let mut client = trust
            .client()?
            .with_client_auth_cert(chain.to_vec(), key())?;
        client.resumption = Resumption::disabled();
        let mut server = ServerConfig::builder_with_provider(Arc::clone(&trust.provider))
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(trust)
            .with_single_cert(chain.to_vec(), key())?;
        server.send_tls13_tickets = 0;
        Ok(Self {
            name,
            fingerprint,
            client: Arc::new(client),
            server: Arc::new(server),
            versions: super::VERSIONS,
        })
    }

    /// Offers the protocol versions of another release.
    #[must_use]
    pub fn with_versions(self, versions: RangeInclusive<u16>) -> Self {
        Self { versions, ..self }
    }

    /// The name in the certificate.
    #[must_use]
    pub fn name(&self) -> &Name {
        &self.name
    }

    /// The fingerprint of the authority.
    #[must_use]
    pub fn fingerprint(&self) -> Fingerprint {
        self.fingerprint
    }
}

/// Accepts the certificates of one cluster. Both ends send the authority along, because a joiner knows only its hash.
#[derive(Debug)]
pub(super) struct Trust {
    cluster: String,
    authority: Fingerprint,
    provider: Arc<CryptoProvider>,
}

impl Trust {
    pub(super) fn new(cluster: &str, authority: Fingerprint) -> Arc<Self> {
        let provider = Arc::new(CryptoProvider {
            cipher_suites: vec![cipher_suite::TLS13_AES_256_GCM_SHA384],
            kx_groups: vec![kx_group::X25519MLKEM768],
            ..default_provider()
        });
        Arc::new(Self {
            cluster: cluster.to_owned(),
            authority,
            provider,
        })
    }

    pub(super) fn client(
        self: &Arc<Self>,
    ) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, Error> {
        let builder = ClientConfig::builder_with_provider(Arc::clone(&self.provider));
        let builder = builder.with_protocol_versions(&[&TLS13])?.dangerous();
        Ok(builder.with_custom_certificate_verifier(Arc::clone(self) as _))
    }

    /// Every broker both dials and accepts, so one check serves both roles.
    fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
    ) -> Result<(), Error> {
        let pinned = issuers
            .first()
            .filter(|der| fingerprint(der) == self.authority);
        let mut roots = RootCertStore::empty();
        roots.add(pinned.ok_or(CertificateError::UnknownIssuer)?.clone())?;
        // A wrong clock must not split the cluster (A11).
        let always = UnixTime::since_unix_epoch(Duration::ZERO);
        let algorithms = self.provider.signature_verification_algorithms.all;
        let parsed = ParsedCertificate::try_from(leaf)?;
        verify_server_cert_signed_by_trust_anchor(&parsed, &roots, &[], always, algorithms)?;
        match Name::of_certificate(leaf) {
            Some(name) if name.cluster == self.cluster => Ok(()),
            _ => Err(CertificateError::UnknownIssuer.into()),
        }
    }
}

/// The methods that rustls demands alike of both verifiers.
macro_rules! signature_checks {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(PeerIncompatible::Tls12NotOffered.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            leaf: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = &self.provider.signature_verification_algorithms;
            verify_tls13_signature(message, leaf, signature, algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }
    };
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(leaf, issuers)
            .map(|()| ServerCertVerified::assertion())
    }

    signature_checks!();
}

impl ClientCertVerifier for Trust {
    // A joiner has no certificate. `Channel::poll_hello` confines it.
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(leaf, issuers)
            .map(|()| ClientCertVerified::assertion())
    }

    signature_checks!();
}
