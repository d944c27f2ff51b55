//! The fields of certificates and revocation lists that rustls does not hand out.
//!
//! Owns: [`Certificate`] and the text form of distinguished names.
//! Never: decides whether a certificate is trusted.
//! Invariants: a subject is written as Java writes it, so ACLs from a Kafka cluster name the same users.
//! Source: RFC 5280 sections 4.1 and 5.1; RFC 2253.

use std::time::Duration;

use rustls::pki_types::{CertificateDer, ServerName};
use yasna::tags;

use crate::TlsError;
use crate::config::{described, provider};

/// The attributes that RFC 2253 writes by name. All others are written as numbers.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];
/// The arc of all RSA key types.
const PKCS1: [u64; 6] = [1, 2, 840, 113_549, 1, 1];
/// First byte of the version field, which certificates of version 1 lack.
const VERSION_TAG: u8 = 0xa0;

/// The fields of one certificate.
#[derive(Clone, Debug)]
pub struct Certificate {
    /// The subject, as in RFC 2253.
    pub subject: String,
    /// The issuer, as in RFC 2253.
    pub issuer: String,
    /// DNS names among the subject's alternative names.
    pub dns_names: Vec<String>,
    /// URIs among the subject's alternative names.
    pub uris: Vec<String>,
    /// Start of its validity, since 1970.
    pub not_before: Duration,
    /// End of its validity, since 1970.
    pub not_after: Duration,
    /// Whether the key is an RSA key.
    pub is_rsa: bool,
    public_key: Vec<u8>,
    der: CertificateDer<'static>,
}

impl Certificate {
    /// Reads a certificate; `None` if it is malformed.
    #[must_use]
    pub fn parse(der: &[u8]) -> Option<Self> {
        let signed = fields(fields(der)?.first()?)?;
        let skipped = usize::from(signed.first()?.first() == Some(&VERSION_TAG));
        let [_serial, _algorithm, issuer, validity, subject, key, ..] = signed.get(skipped..)?
        else {
            return None;
        };
        let [not_before, not_after] = exactly(validity)?;
        let [algorithm, public_key] = exactly(key)?;
        let algorithm =
            yasna::parse_der(fields(&algorithm)?.first()?, |one| one.read_oid()).ok()?;
        let der = CertificateDer::from(der);
        let leaf = webpki::EndEntityCert::try_from(&der).ok();
        let dns_names = leaf.iter().flat_map(|leaf| leaf.valid_dns_names());
        let uris = leaf.iter().flat_map(|leaf| leaf.valid_uri_names());
        Some(Self {
            subject: name(subject)?,
            issuer: name(issuer)?,
            dns_names: dns_names.map(str::to_owned).collect(),
            uris: uris.map(str::to_owned).collect(),
            not_before: time(&not_before)?,
            not_after: time(&not_after)?,
            is_rsa: algorithm.components().starts_with(&PKCS1),
            public_key: bits(&public_key)?,
            der: der.clone().into_owned(),
        })
    }

    /// The first certificate of a PEM file.
    ///
    /// # Errors
    /// There is none, or the file is malformed.
    pub fn from_pem(pem: &[u8]) -> Result<Self, TlsError> {
        Ok(described("certificate", pem)?.swap_remove(0))
    }

    /// Whole days from `now`, since 1970, until it expires.
    #[must_use]
    pub fn days_left(&self, now: Duration) -> u64 {
        self.not_after.saturating_sub(now).as_secs() / 86_400
    }

    /// Whether a client that connects to this name or address accepts the certificate's names.
    #[must_use]
    pub fn covers(&self, host: &str) -> bool {
        let leaf = webpki::EndEntityCert::try_from(&self.der).ok();
        let both = leaf.zip(ServerName::try_from(host).ok());
        both.is_some_and(|(leaf, host)| leaf.verify_is_valid_for_subject_name(&host).is_ok())
    }

    /// Whether this certificate's key signed a revocation list.
    pub(crate) fn has_signed(&self, list: &[u8]) -> bool {
        let Some([signed, _algorithm, signature]) = exactly(list) else {
            return false;
        };
        let signature = bits(&signature).unwrap_or_default();
        let mut algorithms = provider().signature_verification_algorithms.all.iter();
        algorithms.any(|one| {
            one.verify_signature(&self.public_key, &signed, &signature)
                .is_ok()
        })
    }
}

fn fields(sequence: &[u8]) -> Option<Vec<Vec<u8>>> {
    yasna::parse_der(sequence, |all| {
        all.collect_sequence_of(|one| one.read_der())
    })
    .ok()
}

fn exactly<const N: usize>(sequence: &[u8]) -> Option<[Vec<u8>; N]> {
    fields(sequence)?.try_into().ok()
}

fn bits(der: &[u8]) -> Option<Vec<u8>> {
    let (bytes, _) = yasna::parse_der(der, |one| one.read_bitvec_bytes()).ok()?;
    Some(bytes)
}

fn time(der: &[u8]) -> Option<Duration> {
    let read = yasna::parse_der(der, |one| match one.lookahead_tag()? {
        tags::TAG_UTCTIME => Ok(*one.read_utctime()?.datetime()),
        _ => Ok(*one.read_generalized_time()?.datetime()),
    });
    let seconds = u64::try_from(read.ok()?.unix_timestamp());
    Some(Duration::from_secs(seconds.unwrap_or(0)))
}

fn name(der: &[u8]) -> Option<String> {
    let mut parts = Vec::new();
    for set in fields(der)?.iter().rev() {
        let members = yasna::parse_der(set, |all| all.collect_set_of(|one| one.read_der())).ok()?;
        let members: Option<Vec<_>> = members.iter().map(|one| attribute(one)).collect();
        parts.push(members?.join("+"));
    }
    Some(parts.join(","))
}

fn attribute(der: &[u8]) -> Option<String> {
    let [kind, value] = exactly(der)?;
    let kind = yasna::parse_der(&kind, |one| one.read_oid())
        .ok()?
        .to_string();
    let keyword = KEYWORDS.iter().find(|(oid, _)| *oid == kind);
    let keyword = keyword.map(|(_, keyword)| *keyword);
    if let Some((keyword, text)) = keyword.zip(text(&value)) {
        return Some(format!("{keyword}={}", escaped(&text)));
    }
    let digits: Vec<_> = value.iter().map(|byte| format!("{byte:02x}")).collect();
    Some(format!("{}=#{}", keyword.unwrap_or(&kind), digits.concat()))
}

fn text(der: &[u8]) -> Option<String> {
    let tagged = yasna::parse_der(der, |one| one.read_tagged_der()).ok()?;
    match tagged.tag() {
        tags::TAG_UTF8STRING
        | tags::TAG_PRINTABLESTRING
        | tags::TAG_IA5STRING
        | tags::TAG_TELETEXSTRING => String::from_utf8(tagged.value().to_vec()).ok(),
        _ => None,
    }
}

fn escaped(value: &str) -> String {
    let inner =
        value.len() - value.trim_start_matches(' ').len()..value.trim_end_matches(' ').len();
    let mut out = String::with_capacity(value.len());
    for (at, one) in value.char_indices() {
        if ",=+<>#;\"\\".contains(one) || !inner.contains(&at) {
            out.push('\\');
        }
        out.push(one);
    }
    out
}
