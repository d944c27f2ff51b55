//! Bytes of users, their changes and their tokens.
//!
//! Owns: verifiers on disk.
//! Never: trusts a length.
//! Invariants: every value round-trips.
//! Source: docs/format.md#versions; docs/design/security.md#structure.

use api::token::TokenView;
use crypto::scram::{Hash, Verifier};
use model::wire::{DecodeError, Reader, Writer};

use super::super::Image;
use super::super::tokens::Token;
use super::super::users::{SECRET_BYTES_MAX, USER_BYTES_MAX, USERS_MAX, User, UserChange};
use super::{put_list, take_list};

fn put_verifier(out: &mut Writer, verifier: Option<&Verifier>) {
    out.flag(verifier.is_some());
    let Some(verifier) = verifier else {
        return;
    };
    out.u32(verifier.iterations);
    for part in [&verifier.salt, &verifier.stored_key, &verifier.server_key] {
        out.bytes(part);
    }
}

fn take_verifier(from: &mut Reader<'_>) -> Result<Option<Verifier>, DecodeError> {
    if !from.flag()? {
        return Ok(None);
    }
    let iterations = from.u32()?;
    let mut part = || from.bytes(SECRET_BYTES_MAX).map(<[u8]>::to_vec);
    Ok(Some(Verifier {
        iterations,
        salt: part()?,
        stored_key: part()?,
        server_key: part()?,
    }))
}

pub(super) fn put_user_change(out: &mut Writer, change: &UserChange) {
    out.text(&change.user);
    out.u8(match change.hash {
        Hash::Sha256 => 0,
        Hash::Sha512 => 1,
    });
    put_verifier(out, change.verifier.as_ref());
}

pub(super) fn take_user_change(from: &mut Reader<'_>) -> Result<UserChange, DecodeError> {
    let user = from.text(USER_BYTES_MAX)?.to_owned();
    let hash = match from.u8()? {
        0 => Hash::Sha256,
        1 => Hash::Sha512,
        tag => {
            return Err(DecodeError::Illegal {
                what: "hash",
                value: tag.into(),
            });
        }
    };
    Ok(UserChange {
        user,
        hash,
        verifier: take_verifier(from)?,
    })
}

pub(super) fn put_user(out: &mut Writer, name: &str, user: &User) {
    out.text(name);
    put_verifier(out, user.sha256.as_ref());
    put_verifier(out, user.sha512.as_ref());
}

pub(super) fn take_name(from: &mut Reader<'_>) -> Result<String, DecodeError> {
    from.text(USER_BYTES_MAX).map(str::to_owned)
}

fn take_verifiers(from: &mut Reader<'_>) -> Result<User, DecodeError> {
    Ok(User {
        sha256: take_verifier(from)?,
        sha512: take_verifier(from)?,
    })
}

pub(super) fn take_user(from: &mut Reader<'_>, image: &mut Image) -> Result<(), DecodeError> {
    let (name, user) = (take_name(from)?, take_verifiers(from)?);
    let is_known = image.users.contains_key(&name);
    if is_known || user == User::default() || image.users.size() >= USERS_MAX {
        return Err(DecodeError::Illegal {
            what: "user",
            value: name.len() as u64,
        });
    }
    for (hash, verifier) in user.verifiers() {
        image.learn_verifier(hash, verifier);
    }
    image.users.insert_mut(name, user);
    Ok(())
}

pub(super) fn put_token(out: &mut Writer, Token { view, verifiers }: &Token) {
    put_user(out, &view.id, verifiers);
    out.text(&view.user).text(&view.creator);
    put_list(out, &view.roles, |out, role| {
        out.text(role);
    });
    out.i64(view.created_ms).i64(view.expires_ms);
}

pub(super) fn take_token(from: &mut Reader<'_>) -> Result<Token, DecodeError> {
    let (id, verifiers) = (take_name(from)?, take_verifiers(from)?);
    let view = TokenView {
        id,
        user: take_name(from)?,
        creator: take_name(from)?,
        roles: take_list(from, 4, take_name)?,
        created_ms: from.i64()?,
        expires_ms: from.i64()?,
    };
    Ok(Token { view, verifiers })
}
