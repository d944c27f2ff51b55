//! The public keys of an identity provider.
//!
//! Owns: [`KeySet`], and which algorithms each key is used with.
//! Never: uses a symmetric key, or a key that is meant for encryption.
//! Invariants: the type of a key decides its algorithms; a token only chooses among those.
//! Source: RFC 7517, RFC 7518, RFC 8037.

use aws_lc_rs::signature::{
    self, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm,
};
use serde_json::Value;

use super::{JwtError, contains, decode};

/// Bytes of a key set. Those of large providers have 20 KiB.
pub const KEY_SET_BYTES_MAX: usize = 1024 * 1024;
/// Keys that are tried for one token. It bounds the work for a token that names no key.
const TRIES_MAX: usize = 4;
/// Bytes of an RSA modulus: 2,048 to 8,192 bits.
const MODULUS_BYTES: std::ops::RangeInclusive<usize> = 256..=1_024;
const ALGORITHMS: [&str; 5] = ["RS256", "PS256", "ES256", "ES384", "EdDSA"];

/// Why a key set cannot be used. No error repeats a part of it: the file may be another one than was meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeySetError {
    /// It is too long, or not a key set.
    #[error("it is not a JSON object of at most 1 MiB with a list `keys`")]
    Malformed,
}

/// The usable keys of a JWKS document.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeySet(Vec<Key>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Key {
    id: Option<String>,
    algorithms: Vec<&'static str>,
    public: Public,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Public {
    Rsa { n: Vec<u8>, e: Vec<u8> },
    P256(Vec<u8>),
    P384(Vec<u8>),
    Ed25519(Vec<u8>),
}

impl KeySet {
    /// Reads a JWKS document. Keys of other types or purposes are left out.  spec: RFC 7517 5
    ///
    /// # Errors
    /// It is not such a document.
    pub fn read(json: &[u8]) -> Result<Self, KeySetError> {
        if json.len() > KEY_SET_BYTES_MAX {
            return Err(KeySetError::Malformed);
        }
        let set: Value = serde_json::from_slice(json).map_err(|_| KeySetError::Malformed)?;
        let keys = set["keys"].as_array().ok_or(KeySetError::Malformed)?;
        Ok(Self(keys.iter().filter_map(Key::read).collect()))
    }

    /// The number of usable keys.
    #[must_use]
    pub fn count(&self) -> usize {
        self.0.len()
    }

    pub(super) fn check(
        &self,
        header: &Value,
        signed: &str,
        signature: &[u8],
    ) -> Result<(), JwtError> {
        let algorithm = ALGORITHMS.into_iter().find(|one| header["alg"] == *one);
        let algorithm = algorithm.ok_or(JwtError::Algorithm)?;
        let id = header["kid"].as_str();
        let fits = |key: &&Key| {
            key.algorithms.contains(&algorithm) && (id.is_none() || key.id.as_deref() == id)
        };
        let mut keys = self.0.iter().filter(fits).take(TRIES_MAX).peekable();
        keys.peek().ok_or(JwtError::UnknownKey)?;
        match keys.any(|key| key.accepts(algorithm, signed, signature)) {
            true => Ok(()),
            false => Err(JwtError::Signature),
        }
    }
}

impl Key {
    fn read(key: &Value) -> Option<Self> {
        let allows = |field, wanted| key.get(field).is_none_or(|value| contains(value, wanted));
        // Some providers pad the text, or write numbers with more or fewer leading zeros than the standard says.
        let bytes = |field: &str| decode(key[field].as_str()?.trim_end_matches('=')).ok();
        let number = |field| -> Option<Vec<u8>> {
            Some(
                bytes(field)?
                    .into_iter()
                    .skip_while(|byte| *byte == 0)
                    .collect(),
            )
        };
        let point = |size: usize| {
            let wide =
                |number: Vec<u8>| Some([vec![0; size.checked_sub(number.len())?], number].concat());
            Some([vec![4], wide(number("x")?)?, wide(number("y")?)?].concat())
        };
        let (mut algorithms, public) = match (key["kty"].as_str()?, key["crv"].as_str()) {
            ("RSA", _) => {
                let n = number("n").filter(|n| MODULUS_BYTES.contains(&n.len()))?;
                (vec!["RS256", "PS256"], Public::Rsa { n, e: number("e")? })
            }
            ("EC", Some("P-256")) => (vec!["ES256"], Public::P256(point(32)?)),
            ("EC", Some("P-384")) => (vec!["ES384"], Public::P384(point(48)?)),
            ("OKP", Some("Ed25519")) => (vec!["EdDSA"], Public::Ed25519(bytes("x")?)),
            _ => return None,
        };
        algorithms.retain(|one| allows("alg", *one));
        let is_usable =
            !algorithms.is_empty() && allows("use", "sig") && allows("key_ops", "verify");
        is_usable.then(|| Self {
            id: key["kid"].as_str().map(str::to_owned),
            algorithms,
            public,
        })
    }

    fn accepts(&self, algorithm: &str, signed: &str, signature: &[u8]) -> bool {
        let (scheme, point): (&'static dyn VerificationAlgorithm, _) = match &self.public {
            Public::Rsa { n, e } => {
                let padding = match algorithm {
                    "PS256" => &signature::RSA_PSS_2048_8192_SHA256,
                    _ => &signature::RSA_PKCS1_2048_8192_SHA256,
                };
                let key = RsaPublicKeyComponents { n, e };
                return key.verify(padding, signed.as_bytes(), signature).is_ok();
            }
            Public::P256(point) => (&signature::ECDSA_P256_SHA256_FIXED, point),
            Public::P384(point) => (&signature::ECDSA_P384_SHA384_FIXED, point),
            Public::Ed25519(point) => (&signature::ED25519, point),
        };
        let key = UnparsedPublicKey::new(scheme, point);
        key.verify(signed.as_bytes(), signature).is_ok()
    }
}
