//! PEM files, and the client side's configuration.
//!
//! Owns: [`Identity`], [`TlsError`].
//! Never: reads a file; accepts a certificate without its key.
//! Invariants: TLS 1.2 with forward secrecy is the least; a hybrid key exchange is preferred where the client knows one.
//! Source: docs/design/security.md#tls.

use std::sync::Arc;

use model::text::without_bom;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

use crate::Certificate;

/// Why certificates cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file is malformed.
    #[error("{what}: {why}")]
    Unreadable {
        /// The file.
        what: &'static str,
        /// The reason.
        why: String,
    },
    /// Certificate and key, or the authority, do not fit.
    #[error("certificate and key cannot be used: {0}")]
    Refused(String),
}

impl TlsError {
    pub(crate) fn unreadable<E: ToString>(what: &'static str) -> impl FnOnce(E) -> Self {
        move |error| Self::Unreadable {
            what,
            why: error.to_string(),
        }
    }
}

impl From<rustls::Error> for TlsError {
    fn from(error: rustls::Error) -> Self {
        Self::Refused(match error {
            rustls::Error::InconsistentKeys(_) => {
                "the key belongs to another certificate".to_owned()
            }
            _ => error.to_string(),
        })
    }
}

/// A certificate with its chain, and its private key, as PEM.
#[derive(Clone, Copy)]
pub struct Identity<'a> {
    /// The certificate first, then its issuers.
    pub certificate: &'a [u8],
    /// PKCS#8, SEC1 or PKCS#1.
    pub key: &'a [u8],
}

impl std::fmt::Debug for Identity<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Identity").finish_non_exhaustive()
    }
}

impl Identity<'_> {
    pub(crate) fn chain(&self) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        certificates("certificate", self.certificate)
    }

    pub(crate) fn key(&self) -> Result<PrivateKeyDer<'static>, TlsError> {
        let key = PrivateKeyDer::from_pem_slice(without_bom(self.key)).ok();
        key.ok_or("no unencrypted PEM key in it; `openssl pkey -in FILE` decrypts one")
            .map_err(TlsError::unreadable("private key"))
    }
}

fn certificates(what: &'static str, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let all = CertificateDer::pem_slice_iter(without_bom(pem)).collect::<Result<Vec<_>, _>>();
    // The parser's message may quote a line, and the file may hold a private key (V6).
    let all =
        all.map_err(|_| TlsError::unreadable(what)("the PEM text is malformed or cut off"))?;
    if all.is_empty() {
        let why = "no certificate in it".to_owned();
        return Err(TlsError::Unreadable { what, why });
    }
    Ok(all)
}

/// The certificates of a file; at least one.
pub(crate) fn described(what: &'static str, pem: &[u8]) -> Result<Vec<Certificate>, TlsError> {
    let all = certificates(what, pem)?;
    let all: Option<_> = all.iter().map(|der| Certificate::parse(der)).collect();
    all.ok_or("a certificate in it is malformed")
        .map_err(TlsError::unreadable(what))
}

pub(crate) fn roots(what: &'static str, pem: &[u8]) -> Result<Arc<RootCertStore>, TlsError> {
    let mut store = RootCertStore::empty();
    for one in certificates(what, pem)? {
        store.add(one)?;
    }
    Ok(Arc::new(store))
}

/// The cryptography that rustls uses here.
#[must_use]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

/// A client configuration that trusts `authority` and presents `identity` on request.
///
/// # Errors
/// The certificates or the key are unusable.
pub fn client_config(
    authority: &[u8],
    identity: Option<&Identity<'_>>,
) -> Result<Arc<ClientConfig>, TlsError> {
    let builder = ClientConfig::builder_with_provider(provider());
    let builder = builder.with_safe_default_protocol_versions()?;
    let builder = builder.with_root_certificates(roots("authority of the broker", authority)?);
    let config = match identity {
        Some(identity) => builder.with_client_auth_cert(identity.chain()?, identity.key()?)?,
        None => builder.with_no_client_auth(),
    };
    Ok(Arc::new(config))
}

/// Whether a client's connection failed because the broker wants a certificate, or another one.
#[must_use]
pub fn is_certificate_refused(error: &std::io::Error) -> bool {
    use rustls::AlertDescription::{CertificateRequired, CertificateUnknown};
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
    matches!(
        cause,
        Some(rustls::Error::AlertReceived(
            CertificateRequired | CertificateUnknown
        ))
    )
}
