//! The server side's configuration, which can be replaced while connections are open.
//!
//! Owns: [`Acceptor`]; versions, key exchange and resumption.
//! Never: reads a file; makes a data core wait for a lock.
//! Invariants: a reload replaces everything or nothing; a session with a client certificate is never resumed, so every
//! connection meets the current revocation lists.
//! Source: docs/design/security.md#tls; ADR-0024.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs::{self, Ticketer, kx_group};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::version::{TLS12, TLS13};

use crate::clients::Verifier;
use crate::config::described;
use crate::{Certificate, Identity, Refusal, Rules, TlsError};

/// A version of TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Version {
    /// 1.2, with ECDHE and AEAD only.
    #[default]
    Tls12,
    /// 1.3.
    Tls13,
}

/// The use of hybrid key exchange with ML-KEM.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PostQuantum {
    /// Offered beside the classical groups.
    #[default]
    Preferred,
    /// The only key exchange. It implies TLS 1.3.
    Required,
    /// Not offered.
    Off,
}

/// Settings that stay the same while the process runs.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The oldest version that is accepted.
    pub min_version: Version,
    /// The key exchange.
    pub post_quantum: PostQuantum,
    /// How client certificates become users.
    pub rules: Rules,
}

/// The contents of the files.
#[derive(Clone, Copy, Debug)]
pub struct Material<'a> {
    /// The broker's certificate and key.
    pub identity: Identity<'a>,
    /// The authorities that sign client certificates, as PEM.
    pub client_authority: Option<&'a [u8]>,
    /// Their revocation lists as PEM, or a single one as DER.
    pub revocations: Option<&'a [u8]>,
}

/// The TLS requirements of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Profile {
    /// No client certificate.
    Encrypted,
    /// A client certificate, in addition to the protocol's own login.
    Mutual,
    /// A client certificate, which is the login.
    CertificateLogin,
    /// HTTP/2 or HTTP/1.1, and an optional client certificate if there is a client authority.
    Https,
}

/// The configuration of all TLS listeners of a process.
pub struct Acceptor {
    options: Options,
    current: ArcSwap<Edition>,
}

/// The result of one reading of the files.
struct Edition {
    number: u64,
    certificate: Certificate,
    verifier: Option<Verifier>,
    encrypted: Arc<ServerConfig>,
    mutual: Arc<ServerConfig>,
    https: Arc<ServerConfig>,
}

impl std::fmt::Debug for Acceptor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Acceptor").finish_non_exhaustive()
    }
}

impl Acceptor {
    /// Checks the material at the time `now` since 1970.
    ///
    /// # Errors
    /// A file is malformed, the key does not fit, the chain is out of order or the certificate is not valid now.
    pub fn new(
        options: Options,
        material: &Material<'_>,
        now: Duration,
    ) -> Result<Arc<Self>, TlsError> {
        let current = ArcSwap::from_pointee(Edition::new(&options, material, now)?);
        Ok(Arc::new(Self { options, current }))
    }

    /// Uses new material for the connections to come. Only one thread may call this.
    ///
    /// # Errors
    /// As [`Self::new`], or the certificate no longer covers one of the `advertised` hosts. Nothing changes then.
    pub fn reload(
        &self,
        material: &Material<'_>,
        advertised: &[String],
        now: Duration,
    ) -> Result<(), TlsError> {
        let mut new = Edition::new(&self.options, material, now)?;
        let old = self.current.load();
        let is_lost =
            |host: &&String| old.certificate.covers(host) && !new.certificate.covers(host);
        if let Some(host) = advertised.iter().find(is_lost) {
            return Err(TlsError::Refused(format!(
                "the certificate lacks the advertised name {host}"
            )));
        }
        new.number = old.number + 1;
        self.current.store(Arc::new(new));
        Ok(())
    }

    /// The configuration for one new connection.
    #[must_use]
    pub fn config(&self, profile: Profile) -> Arc<ServerConfig> {
        let current = self.current.load();
        Arc::clone(match profile {
            Profile::Encrypted => &current.encrypted,
            Profile::Mutual | Profile::CertificateLogin => &current.mutual,
            Profile::Https => &current.https,
        })
    }

    /// The user of the chain that a client proved in its handshake. This verifies signatures: not for a data core.
    ///
    /// # Errors
    /// The current authorities, revocation lists, clock or rules refuse it.
    pub fn identify(&self, chain: &[CertificateDer<'_>]) -> Result<Arc<str>, Refusal> {
        let current = self.current.load_full();
        let both = current.verifier.as_ref().zip(chain.split_first());
        let (verifier, (leaf, intermediates)) = both.ok_or_else(Refusal::missing)?;
        verifier.identify(leaf, intermediates, UnixTime::now())
    }

    /// The number of reloads so far. Open connections must be identified again when it changes.
    #[must_use]
    pub fn edition(&self) -> u64 {
        self.current.load().number
    }

    /// Whether client certificates can be verified.
    #[must_use]
    pub fn has_client_authority(&self) -> bool {
        self.current.load().verifier.is_some()
    }

    /// The certificate that new connections get.
    #[must_use]
    pub fn certificate(&self) -> Certificate {
        self.current.load().certificate.clone()
    }
}

impl Edition {
    fn new(options: &Options, material: &Material<'_>, now: Duration) -> Result<Self, TlsError> {
        let verifier =
            |authority| Verifier::new(authority, material.revocations, options.rules.clone());
        let verifier = material.client_authority.map(verifier).transpose()?;
        let config = |verifier| server_config(options, &material.identity, verifier);
        let mut https = config(verifier.as_ref().map(Verifier::optional))?;
        // HTTP/2 is for gRPC, whose clients offer nothing else.
        https.alpn_protocols = vec![b"http/1.1".to_vec(), b"h2".to_vec()];
        Ok(Self {
            number: 0,
            certificate: checked_leaf(material.identity.certificate, now)?,
            encrypted: Arc::new(config(None)?),
            mutual: Arc::new(config(verifier.clone())?),
            https: Arc::new(https),
            verifier,
        })
    }
}

fn checked_leaf(pem: &[u8], now: Duration) -> Result<Certificate, TlsError> {
    let mut chain = described("certificate", pem)?;
    let refused = |why| Err(TlsError::Refused(why));
    for (one, next) in chain.iter().zip(chain.iter().skip(1)) {
        if one.issuer != next.subject {
            return refused(format!(
                "{} is not followed by its issuer {}",
                one.subject, one.issuer
            ));
        }
    }
    let leaf = chain.swap_remove(0);
    if now > leaf.not_after {
        return refused(format!("the certificate {} has expired", leaf.subject));
    }
    if now < leaf.not_before {
        return refused(format!("the certificate {} is not valid yet", leaf.subject));
    }
    Ok(leaf)
}

fn server_config(
    options: &Options,
    identity: &Identity<'_>,
    verifier: Option<Verifier>,
) -> Result<ServerConfig, TlsError> {
    let hybrid = vec![kx_group::X25519MLKEM768, kx_group::SECP256R1MLKEM768];
    let classical = vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
    let mut provider = aws_lc_rs::default_provider();
    provider.kx_groups = match options.post_quantum {
        PostQuantum::Preferred => [hybrid, classical].concat(),
        PostQuantum::Required => hybrid,
        PostQuantum::Off => classical,
    };
    let versions = match (options.min_version, options.post_quantum) {
        (Version::Tls13, _) | (_, PostQuantum::Required) => &[&TLS13][..],
        (Version::Tls12, _) => &[&TLS13, &TLS12],
    };
    let builder =
        ServerConfig::builder_with_provider(Arc::new(provider)).with_protocol_versions(versions)?;
    let may_resume = verifier.is_none();
    let builder = match verifier {
        Some(verifier) => builder.with_client_cert_verifier(Arc::new(verifier)),
        None => builder.with_no_client_auth(),
    };
    let mut config = builder.with_single_cert(identity.chain()?, identity.key()?)?;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = usize::from(may_resume);
    if may_resume {
        config.ticketer = Ticketer::new()?;
    }
    Ok(config)
}
