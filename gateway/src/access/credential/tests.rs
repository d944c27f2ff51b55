//! Tests of credentials in headers.
//!
//! Owns: their cases.
//! Never: part of the product.
//! Invariants: no socket is opened.
//! Source: ADR-0026.

use super::*;

fn read(value: &str) -> Option<(String, Vec<u8>)> {
    match parse(value.as_bytes())? {
        LoginInput::Password(user, password) => Some((user, password.expose().to_vec())),
        LoginInput::Bearer(token) => Some((String::new(), token.expose().to_vec())),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_password_keeps_its_colons_and_its_bytes() {
    let value = format!("bAsIc  {}", STANDARD.encode("jürgen:a:£ "));
    assert_eq!(read(&value), Some(("jürgen".into(), "a:£ ".into())));
}

#[test]
fn a_bearer_token_is_passed_on_as_it_is() {
    assert_eq!(
        read("Bearer a.b=.c"),
        Some((String::new(), "a.b=.c".into()))
    );
}

#[test]
fn other_schemes_and_broken_values_are_no_login() {
    for value in [
        "",
        "Basic",
        "Basic !",
        "Basic YWJj",
        "Basic /zph",
        "Digest YTpi",
    ] {
        assert_eq!(read(value), None, "{value}");
    }
}

#[test]
fn a_cookie_is_found_by_its_whole_name_among_broken_ones() {
    let header = b"x; other=\xff\"; not-ours=1; ours=a=b; ours-too=2";
    assert_eq!(cookie(header, "ours"), Some(&b"a=b"[..]));
    assert_eq!(cookie(header, "our"), None);
}
