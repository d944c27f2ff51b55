//! Users and their credentials.
//!
//! Owns: [`User`], and how one changes.
//! Never: stores a password or a password equivalent.
//! Invariants: a user has a credential for at least one mechanism.
//! Source: docs/design/security.md#structure, docs/design/security.md#authentication.

use api::error::MetadataError;
use api::login::{CredentialChange, Mechanism, UserView};
use crypto::scram::{Hash, ITERATIONS_MAX, ITERATIONS_MIN, Verifier};

use super::Image;

/// Users at most.
pub const USERS_MAX: usize = 100_000;
/// Bytes of a name at most.
pub const USER_BYTES_MAX: usize = 255;
/// Bytes of a salt, and of a salted password. Kafka also accepts short ones, which no login can
/// match.
pub(super) const SECRET_BYTES_MAX: usize = 255;

/// One user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct User {
    /// For SCRAM with SHA-256, and for PLAIN if it is alone.
    pub sha256: Option<Verifier>,
    /// For SCRAM with SHA-512, and for PLAIN.
    pub sha512: Option<Verifier>,
}

impl User {
    /// Its verifiers, the strongest first.
    pub fn verifiers(&self) -> impl Iterator<Item = (Hash, &Verifier)> {
        let hashes = [Hash::Sha512, Hash::Sha256].into_iter();
        hashes.filter_map(|hash| Some((hash, self.verifier(hash)?)))
    }

    /// The verifier for this hash.
    #[must_use]
    pub const fn verifier(&self, hash: Hash) -> Option<&Verifier> {
        match hash {
            Hash::Sha256 => self.sha256.as_ref(),
            Hash::Sha512 => self.sha512.as_ref(),
        }
    }
}

/// Sets or removes one verifier of a user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserChange {
    /// The user.
    pub user: String,
    /// The verifier's hash.
    pub hash: Hash,
    /// `None` removes it.
    pub verifier: Option<Verifier>,
}

/// The hash of a mechanism; only SCRAM has one.
#[must_use]
pub const fn hash_of(mechanism: Mechanism) -> Option<Hash> {
    match mechanism {
        Mechanism::Plain | Mechanism::OAuthBearer => None,
        Mechanism::ScramSha256 => Some(Hash::Sha256),
        Mechanism::ScramSha512 => Some(Hash::Sha512),
    }
}

/// Turns an administrator's request into a change.
///
/// # Errors
/// The credential would be easy to guess, or there is nothing to remove.
pub fn plan_user(image: &Image, wanted: &CredentialChange) -> Result<UserChange, MetadataError> {
    let unacceptable = |what: &str| Err(MetadataError::UnacceptableCredential(what.to_owned()));
    let Some(hash) = hash_of(wanted.mechanism) else {
        return unacceptable("only SCRAM has credentials; PLAIN uses them too");
    };
    if wanted.user.is_empty() || wanted.user.len() > USER_BYTES_MAX {
        return unacceptable("a name has 1 to 255 bytes");
    }
    let Some(credential) = &wanted.credential else {
        let known = image
            .user(&wanted.user)
            .and_then(|user| user.verifier(hash));
        known.ok_or(MetadataError::UnknownCredential)?;
        return Ok(UserChange {
            user: wanted.user.clone(),
            hash,
            verifier: None,
        });
    };
    if api::token::id_of(wanted.user.as_bytes()) == Some(&wanted.user) {
        return unacceptable(
            "names of 16 characters that begin with `rmqt` are ids of access tokens",
        );
    }
    if !(ITERATIONS_MIN..=ITERATIONS_MAX).contains(&credential.iterations) {
        return unacceptable("iterations are 4096 to 16384");
    }
    if credential.salt.len().max(credential.salted_password.len()) > SECRET_BYTES_MAX {
        return unacceptable("salt and salted password have 255 bytes at most");
    }
    let (salted, salt) = (&credential.salted_password, &credential.salt);
    Ok(UserChange {
        user: wanted.user.clone(),
        hash,
        verifier: Some(Verifier::of_salted(
            hash,
            salted,
            salt,
            credential.iterations,
        )),
    })
}

impl Image {
    /// A user.
    #[must_use]
    pub fn user(&self, name: &str) -> Option<&User> {
        self.users.get(name)
    }

    /// Every user, by name.
    pub fn users(&self) -> impl Iterator<Item = (&String, &User)> {
        self.users.iter()
    }

    /// These users, or all.
    #[must_use]
    pub fn user_views(&self, names: Option<&[String]>) -> Vec<UserView> {
        let view = |(name, user): (&String, &User)| {
            let both = [
                (Mechanism::ScramSha256, &user.sha256),
                (Mechanism::ScramSha512, &user.sha512),
            ];
            let credentials = both.into_iter().filter_map(|(mechanism, verifier)| {
                Some((mechanism, verifier.as_ref()?.iterations))
            });
            UserView {
                name: name.clone(),
                credentials: credentials.collect(),
            }
        };
        match names {
            None => self.users.iter().map(view).collect(),
            Some(names) => {
                let known = names
                    .iter()
                    .filter_map(|name| self.users.get_key_value(name));
                known.map(view).collect()
            }
        }
    }

    pub(super) fn alter_user(&mut self, change: &UserChange) -> Result<(), MetadataError> {
        let known = self.users.get(&change.user);
        debug_assert!(
            known.is_some() || self.tokens_of(&change.user).next().is_none(),
            "a new user inherits no token"
        );
        if known.is_none() && change.verifier.is_none() {
            return Err(MetadataError::UnknownCredential);
        }
        if known.is_none() && self.users.size() >= USERS_MAX {
            let what = format!("there are {USERS_MAX} users");
            return Err(MetadataError::LimitReached(what));
        }
        let mut user = known.cloned().unwrap_or_default();
        if let Some(old) = user.verifier(change.hash) {
            self.decoys.forget(change.hash, old);
        }
        if let Some(new) = &change.verifier {
            self.learn_verifier(change.hash, new);
        }
        match change.hash {
            Hash::Sha256 => user.sha256.clone_from(&change.verifier),
            Hash::Sha512 => user.sha512.clone_from(&change.verifier),
        }
        if user == User::default() {
            self.users.remove_mut(&change.user);
            // A later user of the same name must not inherit them.
            self.tokens.remove_of(&change.user, |_| true);
        } else {
            self.users.insert_mut(change.user.clone(), user);
        }
        debug_assert!(self.users.size() <= USERS_MAX, "the users are bounded");
        debug_assert!(
            self.user(&change.user)
                .and_then(|user| user.verifier(change.hash))
                == change.verifier.as_ref(),
            "a login finds the new verifier and not the old one"
        );
        Ok(())
    }
}
