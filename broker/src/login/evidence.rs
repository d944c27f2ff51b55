//! The credentials that a client presents.
//!
//! Owns: [`Evidence`]; the messages of PLAIN and OAUTHBEARER.
//! Never: verifies them.
//! Invariants: every part is bounded before it is hashed on a data core.
//! Source: RFC 4616, RFC 7628.

use api::Secret;
use api::token::id_of;
use crypto::jwt::TOKEN_BYTES_MAX;
use crypto::scram::Challenge;

/// Bytes of a name and a password together.
const PASSWORD_BYTES_MAX: usize = 4_096;

pub(super) enum Evidence {
    /// A user or the id of an access token, and its password.
    Password(String, Secret),
    /// The final message of SCRAM.
    Scram(Box<Challenge>, Secret),
    /// A token of the identity provider.
    Jwt(Secret),
}

impl Evidence {
    pub(super) fn password(name: String, password: Secret) -> Option<Self> {
        let fits = !name.is_empty() && name.len() + password.expose().len() <= PASSWORD_BYTES_MAX;
        fits.then_some(Self::Password(name, password))
    }

    pub(super) fn bearer(token: Secret) -> Option<Self> {
        match id_of(token.expose()) {
            Some(id) => Self::password(id.to_owned(), token),
            None => (token.expose().len() <= TOKEN_BYTES_MAX).then_some(Self::Jwt(token)),
        }
    }

    /// `\0user\0password`, perhaps with the user before it as well.
    pub(super) fn of_plain(message: &[u8]) -> Option<Self> {
        let mut parts = message.split(|byte| *byte == 0);
        let (actor, user, password) = (parts.next()?, parts.next()?, parts.next()?);
        if parts.next().is_some() || !(actor.is_empty() || actor == user) {
            return None;
        }
        Self::password(
            std::str::from_utf8(user).ok()?.to_owned(),
            Secret::new(password),
        )
    }

    /// `n,,\x01auth=Bearer TOKEN\x01\x01`, and the name that the client wants to act as. Extensions are ignored, as in Kafka.
    pub(super) fn of_oauth(message: &[u8]) -> Option<(Self, Option<String>)> {
        let text = std::str::from_utf8(message)
            .ok()?
            .strip_suffix("\x01\x01")?;
        let (header, pairs) = text.split_once(",\x01")?;
        let actor = match header.split_once(',')? {
            ("n" | "y", "") => None,
            ("n" | "y", actor) => Some(
                actor
                    .strip_prefix("a=")?
                    .replace("=2C", ",")
                    .replace("=3D", "="),
            ),
            _ => return None,
        };
        let value = pairs
            .split('\x01')
            .find_map(|pair| pair.strip_prefix("auth="))?;
        let (_, token) = value
            .split_once(' ')
            .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"))?;
        Some((Self::bearer(Secret::new(token.trim_start()))?, actor))
    }

    /// The user or token that it claims to be. The claims of a JWT are not read before it is checked.
    pub(super) fn name(&self) -> &str {
        match self {
            Self::Password(name, _) => name,
            Self::Scram(challenge, _) => challenge.user(),
            Self::Jwt(_) => "",
        }
    }
}
