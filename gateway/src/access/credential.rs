//! Credentials in the headers of a request.
//!
//! Owns: the syntax of `Authorization` and `Cookie`.
//! Never: takes a credential from a URL; repeats one in an error (V6).
//! Invariants: a password may contain any byte; the user name ends at the first colon.
//! Source: RFC 7617, RFC 6750 section 2.1, RFC 6265 section 5.4.

use api::Secret;
use api::login::LoginInput;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// The login in the value of an `Authorization` header.
pub(crate) fn parse(value: &[u8]) -> Option<LoginInput> {
    let (scheme, rest) = split(value, b' ')?;
    let rest = rest.trim_ascii();
    if scheme.eq_ignore_ascii_case(b"bearer") {
        return Some(LoginInput::Bearer(Secret::new(rest)));
    }
    if !scheme.eq_ignore_ascii_case(b"basic") {
        return None;
    }
    let pair = Secret::new(STANDARD.decode(rest).ok()?);
    let (user, password) = split(pair.expose(), b':')?;
    let user = std::str::from_utf8(user).ok()?;
    Some(LoginInput::Password(user.to_owned(), Secret::new(password)))
}

/// The value of one cookie. Other programs on the same host set cookies too, and these need not be text.
pub(crate) fn cookie<'a>(header: &'a [u8], name: &str) -> Option<&'a [u8]> {
    let pairs = header.split(|byte| *byte == b';');
    let mut pairs = pairs.filter_map(|pair| split(pair.trim_ascii(), b'='));
    pairs
        .find(|(own, _)| *own == name.as_bytes())
        .map(|(_, value)| value)
}

fn split(bytes: &[u8], at: u8) -> Option<(&[u8], &[u8])> {
    let mut parts = bytes.splitn(2, |byte| *byte == at);
    parts.next().zip(parts.next())
}

#[cfg(test)]
mod tests;
