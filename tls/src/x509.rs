//! The fields of certificates and revocation lists that rustls does not hand out.
//!
//! Owns: [`Certificate`] and the text form of distinguished names.
//! Never: decides whether a certificate is trusted; panics, because it reads untrusted
//! certificates.
//! Invariants: a subject is written as Java writes it, so ACLs from a Kafka cluster name the same users.
//! Source: RFC 5280 sections 4.1 and 5.1; RFC 2253.
#![warn(clippy::indexing_slicing)]

#[cfg(test)]
mod tests;

use std::time::Duration;

use rustls::pki_types::{CertificateDer, ServerName};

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
const PKCS1: &str = "1.2.840.113549.1.1.";
/// First byte of the version field, which certificates of version 1 lack.
const VERSION_TAG: u8 = 0xa0;
const UTC_TIME: u8 = 23;
const GENERALIZED_TIME: u8 = 24;
/// The tags of UTF8String, PrintableString, TeletexString and IA5String.
const STRINGS: [u8; 4] = [12, 19, 20, 22];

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
    pub(crate) public_key: Vec<u8>,
    der: CertificateDer<'static>,
}

impl Certificate {
    /// Reads a certificate; `None` if it is malformed.
    #[must_use]
    pub fn parse(der: &[u8]) -> Option<Self> {
        let [signed, ..] = signed_parts(der)?;
        let signed = values(signed.content)?;
        let skipped = usize::from(signed.first()?.tag == VERSION_TAG);
        let [_serial, _algorithm, issuer, validity, subject, key] =
            *signed.get(skipped..)?.first_chunk()?;
        let [not_before, not_after] = exactly(validity.content)?;
        let [algorithm, public_key] = exactly(key.content)?;
        let algorithm = oid(*values(algorithm.content)?.first()?)?;
        let der = CertificateDer::from(der);
        let leaf = webpki::EndEntityCert::try_from(&der).ok();
        let dns_names = leaf.iter().flat_map(|leaf| leaf.valid_dns_names());
        let uris = leaf.iter().flat_map(|leaf| leaf.valid_uri_names());
        Some(Self {
            subject: name(subject)?,
            issuer: name(issuer)?,
            dns_names: dns_names.map(str::to_owned).collect(),
            uris: uris.map(str::to_owned).collect(),
            not_before: time(not_before)?,
            not_after: time(not_after)?,
            is_rsa: algorithm.starts_with(PKCS1),
            public_key: bits(public_key).to_vec(),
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

    /// Whether this certificate's key signed a revocation list or a certificate.
    pub(crate) fn has_signed(&self, list: &[u8]) -> bool {
        let Some([signed, _algorithm, signature]) = signed_parts(list) else {
            return false;
        };
        let mut algorithms = provider().signature_verification_algorithms.all.iter();
        algorithms.any(|one| {
            one.verify_signature(&self.public_key, signed.whole, bits(signature))
                .is_ok()
        })
    }
}

/// One value of DER.
#[derive(Clone, Copy)]
struct Value<'a> {
    tag: u8,
    content: &'a [u8],
    /// With tag and length.
    whole: &'a [u8],
}

/// The values that follow each other in these bytes.
fn values(mut der: &[u8]) -> Option<Vec<Value<'_>>> {
    let mut all = Vec::new();
    while !der.is_empty() {
        let (&[tag, first], rest) = der.split_first_chunk()?;
        let (digits, rest) = match first {
            ..=0x7f => (std::slice::from_ref(&first), rest),
            0x81..=0x84 => rest.split_at_checked(usize::from(first - 0x80))?,
            _ => return None,
        };
        let length = digits
            .iter()
            .fold(0, |sum, one| sum << 8 | usize::from(*one));
        let (content, rest) = rest.split_at_checked(length)?;
        let whole = der.get(..der.len() - rest.len())?;
        all.push(Value {
            tag,
            content,
            whole,
        });
        der = rest;
    }
    Some(all)
}

fn exactly<const N: usize>(der: &[u8]) -> Option<[Value<'_>; N]> {
    values(der)?.try_into().ok()
}

/// Content, algorithm and signature of a certificate or a revocation list.
fn signed_parts(der: &[u8]) -> Option<[Value<'_>; 3]> {
    let [outer] = exactly(der)?;
    exactly(outer.content)
}

/// The first byte of a bit string counts unused bits, which keys and signatures do not have.
fn bits(value: Value<'_>) -> &[u8] {
    value.content.get(1..).unwrap_or_default()
}

fn oid(value: Value<'_>) -> Option<String> {
    let mut arcs = value
        .content
        .split_inclusive(|byte| *byte < 0x80)
        .map(|arc| {
            // A padded or unfinished arc would be a second spelling of another identifier.
            let is_canonical = *arc.first()? != 0x80 && *arc.last()? < 0x80;
            let add = |sum: u128, byte: &u8| Some(sum.checked_mul(128)? | u128::from(byte & 0x7f));
            arc.iter().try_fold(0, add).filter(|_| is_canonical)
        });
    let both = arcs.next()??;
    let first = (both / 40).min(2);
    let rest: Option<String> = arcs.map(|arc| Some(format!(".{}", arc?))).collect();
    Some(format!("{first}.{}{}", both - first * 40, rest?))
}

fn time(value: Value<'_>) -> Option<Duration> {
    let pairs = value
        .content
        .strip_suffix(b"Z")?
        .chunks(2)
        .map(|pair| match pair {
            [tens @ b'0'..=b'9', ones @ b'0'..=b'9'] => {
                Some(i64::from((tens - b'0') * 10 + (ones - b'0')))
            }
            _ => None,
        });
    let pairs: Vec<i64> = pairs.collect::<Option<_>>()?;
    let (year, &[month, day, hour, minute, second]) = pairs.split_last_chunk()?;
    let year = match (value.tag, year) {
        (UTC_TIME, [year]) => 1950 + (year + 50) % 100,
        (GENERALIZED_TIME, [century, year]) => century * 100 + year,
        _ => return None,
    };
    // Years are counted from March, so that a leap day is the last day of its year. 1970 begins on day 719,469.
    let (year, month) = (year - i64::from(month < 3), (month + 9) % 12);
    let days =
        year * 365 + year / 4 - year / 100 + year / 400 + (month * 153 + 2) / 5 + day - 719_469;
    let seconds = ((days * 24 + hour) * 60 + minute) * 60 + second;
    Some(Duration::from_secs(seconds.try_into().unwrap_or(0)))
}

fn name(value: Value<'_>) -> Option<String> {
    let mut parts = Vec::new();
    for set in values(value.content)?.iter().rev() {
        let members: Option<Vec<_>> = values(set.content)?.into_iter().map(attribute).collect();
        parts.push(members?.join("+"));
    }
    Some(parts.join(","))
}

fn attribute(pair: Value<'_>) -> Option<String> {
    let [kind, value] = exactly(pair.content)?;
    let kind = oid(kind)?;
    let keyword = KEYWORDS.iter().find(|(oid, _)| *oid == kind);
    let keyword = keyword.map(|(_, keyword)| *keyword);
    let text = str::from_utf8(value.content)
        .ok()
        .filter(|_| STRINGS.contains(&value.tag));
    if let Some((keyword, text)) = keyword.zip(text) {
        return Some(format!("{keyword}={}", escaped(text)));
    }
    let digits: Vec<_> = value
        .whole
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect();
    Some(format!("{}=#{}", keyword.unwrap_or(&kind), digits.concat()))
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
