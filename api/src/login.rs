//! Logins and users.
//!
//! Owns: the steps of a login, and what an administrator can ask about users.
//! Never: carries a password in the clear beyond the step that checks it.
//! Invariants: front ends pass tokens on and do not read them; a refusal says nothing of its reason.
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

/// How somebody proves who he is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mechanism {
    /// User and password in one token; only where nobody else can read it.
    Plain,
    /// SCRAM with SHA-256.
    ScramSha256,
    /// SCRAM with SHA-512.
    ScramSha512,
    /// A token of an identity provider, or an access token; only where nobody else can read it.
    OAuthBearer,
}

impl Mechanism {
    /// Every one.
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

    /// The one of this name.
    #[must_use]
    pub fn find(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|one| one.name() == name)
    }
}

/// What can be asked.
#[derive(Debug)]
pub enum LoginCommand {
    /// One step of a login.  Reply: [`LoginReply::Step`].
    Step {
        /// The address of the client; the same in every step.
        address: IpAddr,
        /// What is to be judged.
        input: LoginInput,
    },
    /// These users, or all.  Reply: [`LoginReply::Users`].
    Users(Option<Vec<String>>),
    /// Change credentials.  Reply: [`LoginReply::Altered`].
    Alter(Vec<CredentialChange>),
    /// About access tokens; made by `LoginCommand::from`.  Reply: [`LoginReply::Tokens`].
    Tokens {
        /// What is asked.
        request: Box<TokenRequest>,
        /// The guard fills this in. A request without it is refused (V8).
        asker: Option<Asker>,
    },
}

/// What a front end brings to one step of a login.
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

/// What is answered.
#[derive(Debug)]
pub enum LoginReply {
    /// To `Step`.
    Step(LoginStep),
    /// To `Users`: those that there are, by name.
    Users(Vec<UserView>),
    /// To `Alter`: one result per change.
    Altered(Vec<Result<(), MetadataError>>),
    /// To `Tokens`.
    Tokens(Result<TokenReply, TokenError>),
}

/// How a login goes on.
#[derive(Debug)]
pub enum LoginStep {
    /// The client is to answer this.
    Challenge {
        /// For the client.
        token: Secret,
        /// For the next step.
        exchange: Parcel,
    },
    /// The check takes long. The job runs elsewhere, and its result comes back as [`LoginInput::Resume`].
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
        /// Who the client is.
        principal: Arc<Principal>,
        /// How long the login holds; `None` without a limit.
        lifetime: Option<Duration>,
    },
    /// The client is not logged in. The broker has counted and audited that.
    Refused {
        /// The answer is held back this long, so that its time does not tell the reason.
        delay: Duration,
        /// Set if the proof was not looked at, because too many wrong ones came before it.
        retry_after: Option<Duration>,
    },
    /// The broker cannot judge now. The client should try again, and must not be told that its proof is wrong.
    Unavailable,
}

/// A user, as far as anybody may know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserView {
    /// Name.
    pub name: String,
    /// For which mechanisms there is a password, and how often it was hashed.
    pub credentials: Vec<(Mechanism, u32)>,
}

/// Changes what one user logs in with.
#[derive(Clone, PartialEq, Eq)]
pub struct CredentialChange {
    /// Who. One that is unknown is made.
    pub user: String,
    /// For which mechanism.
    pub mechanism: Mechanism,
    /// `None` removes it, and the user with the last one.
    pub credential: Option<Credential>,
}

/// A password that was hashed by whoever chose it.
#[derive(Clone, PartialEq, Eq)]
pub struct Credential {
    /// How often.
    pub iterations: u32,
    /// With what.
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
    /// One core judges all logins of a network, so its count of wrong guesses is exact.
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
