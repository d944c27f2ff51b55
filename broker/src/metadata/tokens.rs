//! Access tokens in the image.
//!
//! Owns: [`Token`], the bounds, and when expired tokens are removed.
//! Never: keeps the text of a token.
//! Invariants: the user of every token exists.
//! Source: docs/design/security.md#authentication; ADR-0025.

use api::error::MetadataError;
use api::token::TokenView;
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

use super::{Image, User};

/// Tokens of all users.
const TOKENS_MAX: usize = 100_000;
/// Tokens of one user, so that one user cannot use up the room of all.
pub const USER_TOKENS_MAX: usize = 100;
/// Roles that limit one token.
pub const TOKEN_ROLES_MAX: usize = 32;

/// One access token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    /// The fields that its user may see.
    pub view: TokenView,
    /// The verifiers of its text, as for a password.
    pub verifiers: User,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Tokens {
    by_id: RedBlackTreeMapSync<String, Token>,
    /// User and id.
    by_user: RedBlackTreeSetSync<(String, String)>,
}

impl Tokens {
    fn of<'a>(&'a self, user: &'a str) -> impl Iterator<Item = &'a Token> {
        let from = self.by_user.range((user.to_owned(), String::new())..);
        let own = from.take_while(move |(owner, _)| owner == user);
        own.filter_map(|(_, id)| self.by_id.get(id))
    }

    pub(super) fn remove(&mut self, id: &str) {
        if let Some(token) = self.by_id.get(id) {
            debug_assert_eq!(token.view.id, id, "a token is stored under its id");
            self.by_user
                .remove_mut(&(token.view.user.clone(), id.to_owned()));
            self.by_id.remove_mut(id);
        }
        debug_assert_eq!(
            self.by_id.size(),
            self.by_user.size(),
            "a token leaves both indexes"
        );
    }

    pub(super) fn remove_of(&mut self, user: &str, is_meant: impl Fn(&&Token) -> bool) {
        for token in self.clone().of(user).filter(is_meant) {
            debug_assert_eq!(token.view.user, user, "a token is indexed by its user");
            self.remove(&token.view.id);
        }
    }
}

impl Image {
    /// The token with this id. It may have expired.
    #[must_use]
    pub fn token(&self, id: &str) -> Option<&Token> {
        self.tokens.by_id.get(id)
    }

    /// Every token, by id.
    pub fn tokens(&self) -> impl Iterator<Item = &Token> {
        self.tokens.by_id.values()
    }

    /// The tokens of one user, by id.
    pub fn tokens_of<'a>(&'a self, user: &'a str) -> impl Iterator<Item = &'a Token> {
        self.tokens.of(user)
    }

    /// Expired tokens are removed here, because a new token is the only command that brings a time.
    pub(super) fn create_token(&mut self, token: &Token) -> Result<(), MetadataError> {
        let has_expired = |old: &&Token| old.view.expires_ms <= token.view.created_ms;
        self.tokens.remove_of(&token.view.user, has_expired);
        if self.tokens.by_id.size() >= TOKENS_MAX {
            for old in self.tokens.by_id.clone().values().filter(has_expired) {
                self.tokens.remove(&old.view.id);
            }
        }
        self.put_token(token.clone())
    }

    pub(super) fn put_token(&mut self, token: Token) -> Result<(), MetadataError> {
        let TokenView { id, user, .. } = &token.view;
        self.user(user).ok_or(MetadataError::UnknownCredential)?;
        if self.token(id).is_some() {
            return Err(MetadataError::InvalidRequest(
                "the id of the token is taken".to_owned(),
            ));
        }
        if self.tokens.by_id.size() >= TOKENS_MAX || self.tokens_of(user).count() >= USER_TOKENS_MAX
        {
            let what = format!(
                "a user has at most {USER_TOKENS_MAX} tokens, and all have {TOKENS_MAX}; revoke one"
            );
            return Err(MetadataError::LimitReached(what));
        }
        self.tokens.by_user.insert_mut((user.clone(), id.clone()));
        self.tokens.by_id.insert_mut(id.clone(), token);
        debug_assert_eq!(
            self.tokens.by_id.size(),
            self.tokens.by_user.size(),
            "a token is in both indexes"
        );
        debug_assert!(
            self.tokens.by_id.size() <= TOKENS_MAX,
            "the tokens are bounded"
        );
        Ok(())
    }
}
