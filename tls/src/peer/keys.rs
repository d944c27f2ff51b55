//! The authority of a cluster, and the keys and names of its brokers.
//!
//! Owns: the content of the certificates.
//! Never: shows a private key.
//! Invariants: a certificate has one name, and a name has one spelling.
//! Source: docs/design/links.md#certificates; RFC 8410.

use std::fmt;

use model::ids::BrokerId;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ED25519, PublicKeyData, SanType, SignatureAlgorithm,
};

use crate::{Certificate, TlsError};

/// An Ed25519 public key.
pub type PublicKey = [u8; 32];

/// The identity that a broker's certificate proves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Name {
    /// The cluster id.
    pub cluster: String,
    /// The broker.
    pub broker: BrokerId,
    /// The id of its data directory. A replaced disk has another.
    pub disk: [u8; 16],
}

impl Name {
    /// Reads the text form.
    #[must_use]
    pub fn parse(uri: &str) -> Option<Self> {
        let (rest, disk) = uri.strip_prefix("rapidmq://")?.rsplit_once("/disk/")?;
        let (cluster, broker) = rest.rsplit_once("/broker/")?;
        let name = Self {
            cluster: cluster.to_owned(),
            broker: BrokerId::new(broker.parse().ok()?),
            disk: u128::from_str_radix(disk, 16).ok()?.to_be_bytes(),
        };
        (name.to_string() == uri).then_some(name)
    }

    pub(super) fn of_certificate(der: &[u8]) -> Option<Self> {
        match Certificate::parse(der)?.uris.as_slice() {
            [uri] => Self::parse(uri),
            _ => None,
        }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (cluster, broker, disk) = (&self.cluster, self.broker, u128::from_be_bytes(self.disk));
        write!(f, "rapidmq://{cluster}/broker/{broker}/disk/{disk:032x}")
    }
}

/// An Ed25519 private key.
pub struct Key(KeyPair);

impl Key {
    /// Draws a new key.
    ///
    /// # Errors
    /// The system has no random numbers.
    pub fn generate() -> Result<Self, TlsError> {
        Ok(Self(KeyPair::generate_for(&PKCS_ED25519)?))
    }

    /// Reads the bytes of [`Self::der`].
    ///
    /// # Errors
    /// They are not an Ed25519 key.
    pub fn from_der(der: &[u8]) -> Result<Self, TlsError> {
        let pair = KeyPair::from_pkcs8_der_and_sign_algo(&der.into(), &PKCS_ED25519);
        pair.map(Self).map_err(TlsError::unreadable("private key"))
    }

    /// The key in PKCS#8.
    #[must_use]
    pub fn der(&self) -> &[u8] {
        self.0.serialized_der()
    }

    /// Its public half.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        let mut public = PublicKey::default();
        public.copy_from_slice(self.0.public_key_raw());
        public
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(..)")
    }
}

/// The certificate authority of one cluster.
#[derive(Debug)]
pub struct Authority {
    certificate: Vec<u8>,
    key: Key,
}

impl Authority {
    /// Makes a new authority.
    ///
    /// # Errors
    /// The system has no random numbers.
    pub fn generate() -> Result<Self, TlsError> {
        let key = Key::generate()?;
        let certificate = authority_fields().self_signed(&key.0)?.der().to_vec();
        Ok(Self { certificate, key })
    }

    /// Restores an authority.
    ///
    /// # Errors
    /// The certificate is damaged or belongs to another key.
    pub fn from_der(certificate: &[u8], key: Key) -> Result<Self, TlsError> {
        let is_own =
            |read: Certificate| read.public_key == key.public() && read.has_signed(certificate);
        if !Certificate::parse(certificate).is_some_and(is_own) {
            let why = "the cluster's certificate is damaged or belongs to another key";
            return Err(TlsError::Refused(why.to_owned()));
        }
        let certificate = certificate.to_vec();
        Ok(Self { certificate, key })
    }

    /// Its certificate in DER.
    #[must_use]
    pub fn certificate(&self) -> &[u8] {
        &self.certificate
    }

    /// Its key.
    #[must_use]
    pub fn key(&self) -> &Key {
        &self.key
    }

    /// Issues a broker's certificate, in DER.
    ///
    /// # Errors
    /// The cluster id is not ASCII.
    pub fn sign(&self, name: &Name, key: &PublicKey) -> Result<Vec<u8>, TlsError> {
        let mut fields = common_fields(&format!("RapidMQ broker {}", name.broker));
        fields.subject_alt_names = vec![SanType::URI(name.to_string().try_into()?)];
        fields.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        fields.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        let issuer = Issuer::new(authority_fields(), &self.key.0);
        Ok(fields.signed_by(&Subject(key), &issuer)?.der().to_vec())
    }
}

struct Subject<'a>(&'a PublicKey);

impl PublicKeyData for Subject<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ED25519
    }
}

/// The name must never change: new certificates name the stored authority by it.
fn authority_fields() -> CertificateParams {
    let mut fields = common_fields("RapidMQ cluster authority");
    fields.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    fields.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    fields
}

fn common_fields(subject: &str) -> CertificateParams {
    let mut fields = CertificateParams::default();
    fields.distinguished_name.push(DnType::CommonName, subject);
    fields.not_before = rcgen::date_time_ymd(1970, 1, 1);
    fields.not_after = rcgen::date_time_ymd(9999, 12, 31);
    fields
}
