//! The token of an invitation.
//!
//! Owns: its text form.
//! Never: repeats the text in an error, because a damaged token may still hold the secret.
//! Invariants: a token names at least one address, and holds no private key.
//! Source: ADR-0038.

use api::Secret;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model::time::Timestamp;
use model::wire::{DecodeError, Reader};

use super::{Kind, read_address, seal, unseal};

const PREFIX: &str = "rmq1.";

/// Everything that a new broker needs to find its cluster and to trust it.
#[derive(Clone, Debug)]
pub struct Token {
    /// The cluster's id.
    pub cluster: [u8; 16],
    /// SHA-256 of the certificate of the cluster's authority.
    pub authority: [u8; 32],
    /// [`Self::SECRET_BYTES`] random bytes that admit one broker.
    pub secret: Secret,
    /// Only for messages; the cluster judges by its own record.
    pub expires: Timestamp,
    /// Peer addresses to try, in order.
    pub addresses: Vec<String>,
}

/// Why a text is not a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The prefix is missing.
    #[error("it does not begin with `{PREFIX}`")]
    Foreign,
    /// The checksum or the encoding is wrong.
    #[error("it was cut short or changed")]
    Damaged,
    /// The version is unknown.
    #[error("a newer release made it")]
    Newer,
}

impl Token {
    /// Length of the secret.
    pub const SECRET_BYTES: usize = 32;
    /// Addresses in a token: as many as the largest quorum has voters.
    pub const ADDRESSES_MAX: usize = 5;

    /// The text for `--join`.
    #[must_use]
    pub fn encode(&self) -> Secret {
        let bytes = Secret::new(seal(Kind::Token, |out| {
            out.raw(&self.cluster)
                .raw(&self.authority)
                .raw(self.secret.expose());
            out.i64(self.expires.as_millis())
                .count(self.addresses.len());
            for address in &self.addresses {
                out.text(address);
            }
        }));
        let mut text = PREFIX.to_owned();
        URL_SAFE_NO_PAD.encode_string(bytes.expose(), &mut text);
        Secret::new(text)
    }

    /// Reads a token. White space is ignored, because terminals and mail wrap long lines.
    ///
    /// # Errors
    /// See [`TokenError`].
    pub fn decode(text: &[u8]) -> Result<Self, TokenError> {
        let text = Secret::new(Vec::from_iter(
            text.iter()
                .copied()
                .filter(|byte| !byte.is_ascii_whitespace()),
        ));
        let rest = text
            .expose()
            .strip_prefix(PREFIX.as_bytes())
            .ok_or(TokenError::Foreign)?;
        let bytes = Secret::new(
            URL_SAFE_NO_PAD
                .decode(rest)
                .map_err(|_| TokenError::Damaged)?,
        );
        match unseal(Kind::Token, bytes.expose(), Self::read) {
            Ok(token) if !token.addresses.is_empty() => Ok(token),
            Err(DecodeError::UnknownMandatory { .. }) => Err(TokenError::Newer),
            Ok(_) | Err(_) => Err(TokenError::Damaged),
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            cluster: reader.array()?,
            authority: reader.array()?,
            secret: Secret::new(reader.raw(Self::SECRET_BYTES)?),
            expires: Timestamp::from_millis(reader.i64()?),
            addresses: (0..reader.count(1, Self::ADDRESSES_MAX)?)
                .map(|_| read_address(reader))
                .collect::<Result<_, _>>()?,
        })
    }
}
