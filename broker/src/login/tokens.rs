//! Making, listing and revoking access tokens.
//!
//! Owns: permissions on tokens, and the text of a token.
//! Never: lets a token make another, which would outlive its revocation.
//! Invariants: a token does not outlast the credential of its creator; other users' tokens look as if they did not exist (V3).
//! Source: docs/design/security.md#authentication; ADR-0025.

use std::time::Duration;

use api::Secret;
use api::access::Proof;
use api::error::MetadataError;
use api::session::{Job, Parcel};
use api::token::{
    Asker, ID_CHARS, NewToken, PREFIX, TOKEN_CHARS, TokenError, TokenReply, TokenRequest, TokenView,
};
use crypto::scram::{Hash, Verifier};
use model::time::Timestamp;

use super::Logins;
use crate::metadata::tokens::{TOKEN_ROLES_MAX, Token};
use crate::metadata::users::USER_BYTES_MAX;
use crate::metadata::{Image, MetadataCommand, User};

const LIFETIME: Duration = Duration::from_secs(30 * 86_400);
const LIFETIME_MAX: Duration = Duration::from_secs(366 * 86_400);
const ALPHABET: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz234567";

/// The answer to a request, and the change that must be committed before it is given.
pub type TokenPlan = (TokenReply, Option<MetadataCommand>);

/// A token that is not stored yet, and its text.
type Minted = (Box<Token>, Secret);

impl Logins {
    /// Decides a request about tokens.
    ///
    /// # Errors
    /// The caller may not do this, or the request is invalid.
    pub fn plan_tokens(
        &mut self,
        now: Timestamp,
        image: &Image,
        asker: &Asker,
        request: TokenRequest,
    ) -> Result<TokenPlan, TokenError> {
        if matches!(asker.principal.proof, Proof::None | Proof::AccessToken) {
            return Err(TokenError::WrongLogin);
        }
        match request {
            TokenRequest::Create(new) => {
                let view = describe(now, image, asker, new)?;
                debug_assert!(
                    asker
                        .principal
                        .expires_ms
                        .is_none_or(|end| view.expires_ms <= end),
                    "a token does not outlast the credential of its creator"
                );
                Ok((TokenReply::Work(self.mint(view)), None))
            }
            TokenRequest::Store(minted) => {
                let minted = minted.take::<Minted>();
                let minted = minted.filter(|(token, _)| manages(asker, &token.view.user));
                let (token, text) = minted.ok_or(TokenError::Denied)?;
                debug_assert!(
                    api::token::id_of(text.expose()) == Some(token.view.id.as_str()),
                    "a login finds the token by its text"
                );
                debug_assert_eq!(
                    token.verifiers.verifiers().count(),
                    2,
                    "a token works with both hashes"
                );
                let reply = TokenReply::Created(Box::new(token.view.clone()), text);
                Ok((reply, Some(MetadataCommand::CreateToken(token))))
            }
            TokenRequest::List => {
                let view = |Token { view, .. }: &Token| {
                    (now.as_millis() < view.expires_ms && manages(asker, &view.user))
                        .then(|| view.clone())
                };
                let views = match asker.is_admin {
                    true => image.tokens().filter_map(view).collect(),
                    false => image
                        .tokens_of(&asker.principal.user)
                        .filter_map(view)
                        .collect(),
                };
                Ok((TokenReply::Listed(views), None))
            }
            TokenRequest::Revoke(id) => {
                let token = image
                    .token(&id)
                    .filter(|token| manages(asker, &token.view.user));
                token.ok_or(TokenError::UnknownToken)?;
                Ok((TokenReply::Revoked, Some(MetadataCommand::RevokeToken(id))))
            }
        }
    }

    /// Generates the token. The job hashes it like a password, so that every SCRAM client can log
    /// in with it.
    fn mint(&mut self, mut view: TokenView) -> Job {
        debug_assert!(view.id.is_empty(), "the id comes from the text");
        debug_assert!(
            view.creator.len() <= USER_BYTES_MAX,
            "the decoder accepts the creator"
        );
        debug_assert!(
            view.roles.len() <= crate::metadata::acls::ROLES_PER_USER_MAX,
            "every role of a token counts in a decision"
        );
        let [first, second, salt_256, salt_512] = std::array::from_fn(|_| self.random.draw());
        let drawn = first
            .into_iter()
            .chain(second)
            .map(|byte| ALPHABET[usize::from(byte) % ALPHABET.len()]);
        let text: Vec<u8> = PREFIX.bytes().chain(drawn).take(TOKEN_CHARS).collect();
        debug_assert_eq!(text.len(), TOKEN_CHARS, "enough random bytes were drawn");
        view.id = text
            .iter()
            .take(ID_CHARS)
            .copied()
            .map(char::from)
            .collect();
        let text = Secret::new(text);
        Job::new(move || {
            let verifiers = User {
                sha256: Some(Verifier::of_password(
                    Hash::Sha256,
                    text.expose(),
                    &salt_256,
                )),
                sha512: Some(Verifier::of_password(
                    Hash::Sha512,
                    text.expose(),
                    &salt_512,
                )),
            };
            (Box::new(Token { view, verifiers }), text)
        })
    }
}

/// The token that a job has made.
pub(crate) fn minted(parcel: &Parcel) -> Option<&TokenView> {
    parcel.peek::<Minted>().map(|(token, _)| &token.view)
}

/// Whether the caller may create, see and revoke the tokens of a user.
pub(crate) fn manages(asker: &Asker, user: &str) -> bool {
    match asker.principal.proof {
        Proof::Password => asker.is_admin || *asker.principal.user == *user,
        // A certificate with the user's name is not enough: its holder would keep the token after its revocation.
        Proof::Certificate | Proof::Bearer | Proof::Broker => asker.is_admin,
        Proof::None | Proof::AccessToken => false,
    }
}

/// Everything about a new token but its id.
fn describe(
    now: Timestamp,
    image: &Image,
    asker: &Asker,
    new: NewToken,
) -> Result<TokenView, TokenError> {
    debug_assert!(
        asker.principal.proof != Proof::AccessToken,
        "a token makes no other token"
    );
    let creator = &*asker.principal.user;
    let user = new.user.unwrap_or_else(|| creator.to_owned());
    if !manages(asker, &user) {
        return Err(TokenError::Denied);
    }
    image.user(&user).ok_or(TokenError::UnknownUser)?;
    let is_name = |role: &String| {
        (1..=USER_BYTES_MAX).contains(&role.len()) && !role.contains(char::is_control)
    };
    if new.roles.len() > TOKEN_ROLES_MAX || !new.roles.iter().all(is_name) {
        let what = format!(
            "a token has at most {TOKEN_ROLES_MAX} roles, each of 1 to {USER_BYTES_MAX} printable bytes"
        );
        return Err(MetadataError::InvalidRequest(what).into());
    }
    let lifetime = new.lifetime.unwrap_or(LIFETIME).min(LIFETIME_MAX);
    let wanted = now.plus_millis(i64::try_from(lifetime.as_millis()).unwrap_or(0));
    Ok(TokenView {
        id: String::new(),
        user,
        // The name in a certificate may be longer than a user's.
        creator: creator[..creator.floor_char_boundary(USER_BYTES_MAX)].to_owned(),
        roles: new.roles,
        created_ms: now.as_millis(),
        expires_ms: wanted
            .as_millis()
            .min(asker.principal.expires_ms.unwrap_or(i64::MAX)),
    })
}
