//! Signed tokens of an identity provider.
//!
//! Owns: the compact form of a token, and which claims it must have.
//! Never: takes a key, or the address of one, from a token; reads claims before their signature is checked.
//! Invariants: issuer, audience and expiry are required; no error repeats a part of the token.
//! Source: RFC 7515, RFC 7519, RFC 8725; docs/design/security.md#authentication.

mod keys;
#[cfg(test)]
mod tests;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;

pub use keys::{KEY_SET_BYTES_MAX, KeySet, KeySetError};

/// Bytes of a token.
pub const TOKEN_BYTES_MAX: usize = 16 * 1024;
/// How far the clocks of provider and broker may differ.
const LEEWAY_MS: i64 = 30_000;
/// Bytes of a name; with a prefix it must fit into an ACL entry.
const NAME_BYTES_MAX: usize = 200;

/// Why a token is refused. The audit log gets this; the client does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JwtError {
    /// It is too long, or does not consist of header, claims and signature.
    #[error("the token is not a signed JWT of at most 16 KiB")]
    Malformed,
    /// Such as `none`, or HMAC.
    #[error("the token's algorithm is not RS256, PS256, ES256, ES384 or EdDSA")]
    Algorithm,
    /// No key has this id and algorithm.
    #[error("the token's key is not in oauth.keys")]
    UnknownKey,
    /// The key may be known in a moment.
    #[error("oauth.keys is being read")]
    KeysPending,
    /// It was changed, or signed with another key.
    #[error("the token's signature is wrong")]
    Signature,
    /// `iss`.
    #[error("the token's issuer is not oauth.issuer")]
    Issuer,
    /// `aud`.
    #[error("the token's audience is not in oauth.audience")]
    Audience,
    /// `exp`.
    #[error("the token has expired, or has no expiry")]
    Expired,
    /// `nbf`.
    #[error("the token is not valid yet")]
    Early,
    /// The claim is missing, empty, too long, or has control characters.
    #[error("the token has no usable name in oauth.name-claim")]
    Name,
}

/// The operator's requirements for tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rules {
    /// The value of `iss`.
    pub issuer: String,
    /// `aud` must contain one of these.
    pub audiences: Vec<String>,
    /// The claim with the name.
    pub name_claim: String,
    /// The claim with the provider's roles or groups.
    pub roles_claim: String,
    /// Values of that claim, each with the role that it gives here. Other values give nothing.
    pub roles: Vec<(String, String)>,
}

/// The identity in a valid token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The name at the provider.
    pub name: String,
    /// Roles of this broker, sorted.
    pub roles: Vec<String>,
    /// From when on the token is refused, in milliseconds since 1970. The leeway is included.
    pub expires_ms: i64,
}

impl Rules {
    /// Checks signature and claims: up to a millisecond of work.
    ///
    /// # Errors
    /// The token is not valid at `now_ms`.
    pub fn verify(&self, keys: &KeySet, token: &[u8], now_ms: i64) -> Result<Identity, JwtError> {
        self.judge(&payload(keys, token)?, now_ms)
    }

    /// Checks claims whose signature is known to be right.
    ///
    /// # Errors
    /// They are not valid at `now_ms`.
    pub fn judge(&self, claims: &[u8], now_ms: i64) -> Result<Identity, JwtError> {
        let claims = object(claims)?;
        if claims["iss"].as_str() != Some(&self.issuer) {
            return Err(JwtError::Issuer);
        }
        if !self
            .audiences
            .iter()
            .any(|one| contains(&claims["aud"], one))
        {
            return Err(JwtError::Audience);
        }
        let expires_ms = millis(&claims["exp"]).map(|ms| ms.saturating_add(LEEWAY_MS));
        let expires_ms = expires_ms
            .filter(|ms| now_ms < *ms)
            .ok_or(JwtError::Expired)?;
        if let Some(start) = claims.get("nbf")
            && millis(start).is_none_or(|ms| now_ms < ms.saturating_sub(LEEWAY_MS))
        {
            return Err(JwtError::Early);
        }
        let name = claim(&claims, &self.name_claim)
            .as_str()
            .unwrap_or_default();
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) || name.contains(char::is_control) {
            return Err(JwtError::Name);
        }
        Ok(Identity {
            name: name.to_owned(),
            roles: self.roles_in(&claims),
            expires_ms,
        })
    }

    fn roles_in(&self, claims: &Value) -> Vec<String> {
        let given = claim(claims, &self.roles_claim);
        // Only scopes are lists in one string. A group "not admins" must not count as "admins".
        let scopes = given
            .as_str()
            .filter(|_| matches!(&*self.roles_claim, "scope" | "scp"));
        let held = self.roles.iter().filter(|(value, _)| match scopes {
            Some(scopes) => scopes.split(' ').any(|scope| scope == value),
            None => contains(given, value),
        });
        let mut roles: Vec<String> = held.map(|(_, role)| role.clone()).collect();
        roles.sort();
        roles.dedup();
        roles
    }
}

/// The signed content of a token.
fn payload(keys: &KeySet, token: &[u8]) -> Result<Vec<u8>, JwtError> {
    if token.len() > TOKEN_BYTES_MAX {
        return Err(JwtError::Malformed);
    }
    let token = std::str::from_utf8(token).map_err(|_| JwtError::Malformed)?;
    let (signed, signature) = token.rsplit_once('.').ok_or(JwtError::Malformed)?;
    let (header, payload) = signed.split_once('.').ok_or(JwtError::Malformed)?;
    let header = object(&decode(header)?)?;
    // We know no extension, so every critical one is refused.  spec: RFC 7515 4.1.11
    if header.get("crit").is_some() {
        return Err(JwtError::Malformed);
    }
    keys.check(&header, signed, &decode(signature)?)?;
    decode(payload)
}

fn decode(text: &str) -> Result<Vec<u8>, JwtError> {
    URL_SAFE_NO_PAD
        .decode(text)
        .map_err(|_| JwtError::Malformed)
}

fn object(json: &[u8]) -> Result<Value, JwtError> {
    let value = serde_json::from_slice(json).ok();
    value.filter(Value::is_object).ok_or(JwtError::Malformed)
}

/// The claim of this name, which may be a URL; or else the one at this path, such as `realm_access.roles`.
fn claim<'a>(claims: &'a Value, name: &str) -> &'a Value {
    let nested = || name.split('.').fold(claims, |value, step| &value[step]);
    claims.get(name).unwrap_or_else(nested)
}

/// Whether a value is this string, or a list with it.
fn contains(value: &Value, wanted: &str) -> bool {
    let all = value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice);
    all.iter().any(|one| one == wanted)
}

#[expect(
    clippy::cast_possible_truncation,
    reason = "the cast saturates, which suits a date"
)]
fn millis(seconds: &Value) -> Option<i64> {
    seconds.as_f64().map(|seconds| (seconds * 1_000.0) as i64)
}
