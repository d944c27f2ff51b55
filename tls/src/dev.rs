//! Certificates to try TLS with, without an authority of one's own.
//!
//! Owns: a small authority, a certificate of the broker and one of a client.
//! Never: writes a file; keeps the authority's key.
//! Invariants: they are valid for the days and the names that were given.
//! Source: docs/design/security.md#tls (`certs dev`).

use std::sync::Arc;
use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};

use crate::{Acceptor, Identity, Material, Options, TlsError};

/// How long the certificates are valid by default.
pub const DAYS: u16 = 30;

/// Everything as PEM.
pub struct Certificates {
    /// The authority that clients and broker trust.
    pub authority: String,
    /// The broker's certificate.
    pub server: String,
    /// Its private key.
    pub server_key: String,
    /// A client's certificate.
    pub client: String,
    /// Its private key.
    pub client_key: String,
}

impl std::fmt::Debug for Certificates {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Certificates").finish_non_exhaustive()
    }
}

impl Certificates {
    /// The broker's certificate, with the authority as that of its clients.
    #[must_use]
    pub fn material(&self) -> Material<'_> {
        Material {
            identity: Identity {
                certificate: self.server.as_bytes(),
                key: self.server_key.as_bytes(),
            },
            client_authority: Some(self.authority.as_bytes()),
            revocations: None,
        }
    }

    /// An acceptor with [`Self::material`] and the default options.
    ///
    /// # Errors
    /// The certificates are not valid at `now`.
    pub fn acceptor(&self, now: Duration) -> Result<Arc<Acceptor>, TlsError> {
        Acceptor::new(Options::default(), &self.material(), now)
    }
}

impl From<rcgen::Error> for TlsError {
    fn from(error: rcgen::Error) -> Self {
        Self::Refused(error.to_string())
    }
}

/// Creates certificates for a broker with these names or addresses, valid from `now` (since 1970).
///
/// # Errors
/// A name cannot stand in a certificate.
pub fn certificates(names: Vec<String>, now: Duration) -> Result<Certificates, TlsError> {
    certificates_valid_for(DAYS, names, now)
}

/// As [`certificates`], with another validity.
///
/// # Errors
/// A name is not valid in a certificate.
pub fn certificates_valid_for(
    days: u16,
    names: Vec<String>,
    now: Duration,
) -> Result<Certificates, TlsError> {
    let mut authority = named("RapidMQ development authority", Vec::new(), now, days)?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let key = KeyPair::generate()?;
    let own = authority.self_signed(&key)?.pem();
    let issuer = Issuer::new(authority, key);
    let signed = |name: &str, names: Vec<String>, purpose| {
        let mut params = named(name, names, now, days)?;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        // Strict verifiers, such as that of Python 3.13, require it.
        params.use_authority_key_identifier_extension = true;
        params.extended_key_usages = vec![purpose];
        let key = KeyPair::generate()?;
        let certificate = params.signed_by(&key, &issuer)?;
        Ok::<_, TlsError>((certificate.pem(), key.serialize_pem()))
    };
    let (server, server_key) = signed("broker", names, ExtendedKeyUsagePurpose::ServerAuth)?;
    let (client, client_key) = signed("client", Vec::new(), ExtendedKeyUsagePurpose::ClientAuth)?;
    Ok(Certificates {
        authority: own,
        server,
        server_key,
        client,
        client_key,
    })
}

fn named(
    name: &str,
    names: Vec<String>,
    now: Duration,
    days: u16,
) -> Result<CertificateParams, TlsError> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name.push(DnType::CommonName, name);
    let day = Duration::from_secs(24 * 60 * 60);
    let at = |since: Duration| {
        let seconds = i64::try_from(since.as_secs()).unwrap_or(i64::MAX);
        rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(seconds.unsigned_abs())
    };
    // Clocks differ; a certificate of this minute must be good already.
    params.not_before = at(now.saturating_sub(day));
    params.not_after = at(now + day * u32::from(days));
    Ok(params)
}
