//! Access tokens: credentials for scripts that expire and can be revoked one by one.
//!
//! Owns: token requests, and the form of their ids.
//! Never: shows a token again after it was made.
//! Invariants: a token begins with its id.
//! Source: docs/design/security.md#authentication; ADR-0025.

use std::sync::Arc;
use std::time::Duration;

use crate::Secret;
use crate::access::Principal;
use crate::error::MetadataError;
use crate::session::{Job, Parcel};

/// How every token begins, so that scanners for leaked secrets can find it.
pub const PREFIX: &str = "rmqt";
/// Characters of an id, the prefix included.
pub const ID_CHARS: usize = 16;
/// Characters of a token: its id and 160 secret bits. A multiple of four, because Kafka's API carries it as decoded base64.
pub const TOKEN_CHARS: usize = 48;

/// The id at the start of a token, if the text has that form.
#[must_use]
pub fn id_of(token: &[u8]) -> Option<&str> {
    let id = std::str::from_utf8(token.get(..ID_CHARS)?).ok()?;
    let is_id = id.starts_with(PREFIX) && id.bytes().all(|byte| byte.is_ascii_alphanumeric());
    is_id.then_some(id)
}

/// Token requests.
#[derive(Debug)]
pub enum TokenRequest {
    /// Make a token.  Reply: [`TokenReply::Work`].
    Create(NewToken),
    /// Store the result of that work.  Reply: [`TokenReply::Created`].
    Store(Parcel),
    /// The asker's tokens; an administrator gets all.  Reply: [`TokenReply::Listed`].
    List,
    /// Remove the token with this id.  Reply: [`TokenReply::Revoked`].
    Revoke(String),
}

/// A token that is to be made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewToken {
    /// The user that it acts as; `None` for the asker.
    pub user: Option<String>,
    /// If there are any, the token may do only what both its user and these roles may.
    pub roles: Vec<String>,
    /// Its lifetime; `None` for 30 days. It is capped at a year and at the expiry of the caller's
    /// own credential.
    pub lifetime: Option<Duration>,
}

/// The caller, as identified by the guard.
#[derive(Clone, Debug)]
pub struct Asker {
    /// The principal of the connection.
    pub principal: Arc<Principal>,
    /// Whether it may manage the tokens of other users.
    pub is_admin: bool,
}

/// Replies to token requests.
#[derive(Debug)]
pub enum TokenReply {
    /// Hashing is slow. The job runs elsewhere, and its result comes back as
    /// [`TokenRequest::Store`].
    Work(Job),
    /// The token is stored. Its text, which is ASCII, is shown only here.
    Created(Box<TokenView>, Secret),
    /// The tokens that have not expired.
    Listed(Vec<TokenView>),
    /// The token is gone.
    Revoked,
}

/// A token without its secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenView {
    /// Its first characters.
    pub id: String,
    /// The user that it acts as.
    pub user: String,
    /// The user that made it.
    pub creator: String,
    /// The roles that limit it.
    pub roles: Vec<String>,
    /// When it was made, in milliseconds since 1970.
    pub created_ms: i64,
    /// When it expires, in milliseconds since 1970.
    pub expires_ms: i64,
}

/// Why a request about tokens failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The connection has no login, or a token tries to manage tokens.
    #[error("tokens are managed after a login, and not with another access token")]
    WrongLogin,
    /// The token would belong to another user.
    #[error(
        "a token is made by its own user after a login with the password, or by an administrator"
    )]
    Denied,
    /// Tokens belong to users that have a password.
    #[error("a token acts as a user of this broker, and there is no such user")]
    UnknownUser,
    /// There is no such token, or it belongs to another user (V3).
    #[error("there is no such token")]
    UnknownToken,
    /// The request is invalid, a limit is reached, or the change was not committed.
    #[error(transparent)]
    Metadata(#[from] MetadataError),
}
