//! Logins and users.
//!
//! Owns: login steps and user administration commands.
//! Never: carries a password in the clear beyond the step that checks it.
//! Invariants: front ends pass tokens on and do not read them; a refusal does not reveal its
//! reason.
//! Source: docs/design/security.md#authentication; docs/design/security.md#authentication.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::access::Principal;
use crate::error::MetadataError;
use crate::session::{Job, Parcel};
use crate::token::{Asker, TokenError, TokenReply, TokenRequest};
use crate::{Route, Secret};

/// A SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mechanism {
    /// User and password in one token; requires a confidential channel.
    Plain,
    /// SCRAM with SHA-256.
    ScramSha256,
    /// SCRAM with SHA-512.
    ScramSha512,
    /// A token of an identity provider, or an access token; requires a confidential channel.
    OAuthBearer,
}

impl Mechanism {
    /// All mechanisms.
    pub const ALL: [Self; 4] = [
        Self::Plain,
        Self::ScramSha256,
        Self::ScramSha512,
        Self::OAuthBearer,
    ];

    /// Whether the client sends the secret itself, so that the connection must be encrypted.
    #[must_use]
    pub const fn needs_tls(self) -> bool {
        matches!(self, Self::Plain | Self::OAuthBearer)
    }

    /// Its name in SASL.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::ScramSha512 => "SCRAM-SHA-512",
            Self::OAuthBearer => "OAUTHBEARER",
        }
    }

    /// The mechanism with this name.
    #[must_use]
    pub fn find(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|one| one.name() == name)
    }
}

/// Login and user commands.
#[derive(Debug)]
pub enum LoginCommand {
    /// One step of a login.  Reply: [`LoginReply::Step`].
    Step {
        /// The address of the client; the same in every step.
        address: IpAddr,
        /// The input to check.
        input: LoginInput,
    },
    /// These users, or all.  Reply: [`LoginReply::Users`].
    Users(Option<Vec<String>>),
    /// Change credentials.  Reply: [`LoginReply::Altered`].
    Alter(Vec<CredentialChange>),
    /// An access token request; made by `LoginCommand::from`.  Reply: [`LoginReply::Tokens`].
    Tokens {
        /// The request.
        request: Box<TokenRequest>,
        /// The guard fills this in. A request without it is refused (V8).
        asker: Option<Asker>,
    },
}

/// The input of one login step.
#[derive(Debug)]
pub enum LoginInput {
    /// The first message of a SASL mechanism.
    Sasl(Mechanism, Secret),
    /// A user's name and password, or the id of an access token and the token.
    Password(String, Secret),
    /// A token of the identity provider, or an access token.
    Bearer(Secret),
    /// The client's answer to [`LoginStep::Challenge`].
    Answer(Parcel, Secret),
    /// The result of [`LoginStep::Work`], or the exchange of [`LoginStep::Wait`].
    Resume(Parcel),
}

/// Replies to login and user commands.
#[derive(Debug)]
pub enum LoginReply {
    /// To `Step`.
    Step(LoginStep),
    /// To `Users`: the existing users, by name.
    Users(Vec<UserView>),
    /// To `Alter`: one result per change.
    Altered(Vec<Result<(), MetadataError>>),
    /// To `Tokens`.
    Tokens(Result<TokenReply, TokenError>),
}

/// The next step of a login.
#[derive(Debug)]
pub enum LoginStep {
    /// The client must answer this challenge.
    Challenge {
        /// For the client.
        token: Secret,
        /// For the next step.
        exchange: Parcel,
    },
    /// The check is slow. The job runs elsewhere, and its result comes back as
    /// [`LoginInput::Resume`].
    Work(Job),
    /// The attempt must wait for its turn. All waits of one login take five seconds at most.
    Wait {
        /// For how long.
        pause: Duration,
        /// Comes back as [`LoginInput::Resume`].
        exchange: Parcel,
    },
    /// The client is logged in.
    Welcome {
        /// The last message of a SASL mechanism.
        token: Secret,
        /// The authenticated principal.
        principal: Arc<Principal>,
        /// How long the login holds; `None` without a limit.
        lifetime: Option<Duration>,
    },
    /// The client is not logged in. The broker has counted and audited that.
    Refused {
        /// Delay of the response, so that timing does not reveal the reason.
        delay: Duration,
        /// Set if the credential was not checked because of too many earlier failures.
        retry_after: Option<Duration>,
    },
    /// The broker cannot check credentials now. The client should try again, and must not be told
    /// that its credential is wrong.
    Unavailable,
}

/// A user, without secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserView {
    /// Name.
    pub name: String,
    /// The mechanisms that have a password, with their iteration counts.
    pub credentials: Vec<(Mechanism, u32)>,
}

/// A change to one user's credential.
#[derive(Clone, PartialEq, Eq)]
pub struct CredentialChange {
    /// The user, which is created if it does not exist.
    pub user: String,
    /// For which mechanism.
    pub mechanism: Mechanism,
    /// `None` removes the credential. Removing the last one removes the user.
    pub credential: Option<Credential>,
}

/// A password that the client has already hashed.
#[derive(Clone, PartialEq, Eq)]
pub struct Credential {
    /// The iteration count.
    pub iterations: u32,
    /// The salt.
    pub salt: Bytes,
    /// The result.
    pub salted_password: Bytes,
}

impl std::fmt::Debug for CredentialChange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CredentialChange")
            .field("user", &self.user)
            .field("mechanism", &self.mechanism)
            .finish_non_exhaustive()
    }
}

/// The /24 or /64 of an address, as a number. One attacker usually has all addresses of such a network.
#[must_use]
pub fn network_of(address: IpAddr) -> u64 {
    match address.to_canonical() {
        // No client has an address in ff00::/8, so the two families never meet.
        IpAddr::V4(address) => 0xff << 56 | u64::from(address.to_bits() >> 8),
        IpAddr::V6(address) => (address.to_bits() >> 64) as u64,
    }
}

impl From<TokenRequest> for LoginCommand {
    fn from(request: TokenRequest) -> Self {
        Self::Tokens {
            request: Box::new(request),
            asker: None,
        }
    }
}

impl LoginCommand {
    /// One core checks all logins of a network, so its count of failures is exact.
    #[must_use]
    pub fn route(&self) -> Route<'_> {
        match self {
            Self::Step { address, .. } => Route::Key(network_of(*address)),
            Self::Users(_) | Self::Alter(_) | Self::Tokens { .. } => Route::Here,
        }
    }

    /// The reply that refuses it as a whole.
    #[must_use]
    pub fn refused(self, error: &MetadataError) -> LoginReply {
        match self {
            Self::Step { .. } => LoginReply::Step(LoginStep::Unavailable),
            Self::Tokens { .. } => LoginReply::Tokens(Err(TokenError::Metadata(error.clone()))),
            Self::Users(_) => LoginReply::Users(Vec::new()),
            Self::Alter(changes) => {
                LoginReply::Altered(changes.iter().map(|_| Err(error.clone())).collect())
            }
        }
    }
}
