//! The bundle has no secrets.
//!
//! Owns: the redaction cases.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#http.

use super::without_secrets;

#[test]
fn secrets_are_taken_out_wherever_they_stand() {
    for (text, expected) in [
        ("password=abc next", "password=*** next"),
        (
            r#"{"password":"a b","x":1}"#,
            r#"{"password":"*** b","x":1}"#,
        ),
        (
            r#"{"sasl.password":"abc","token":"def"}"#,
            r#"{"sasl.password":"***","token":"***"}"#,
        ),
        ("Authorization: Bearer abc.def", "Authorization: Bearer ***"),
        ("http://me:pw@host/path", "http://***@host/path"),
        ("http://host/a@b", "http://host/a@b"),
        (
            "the secret is kept as {secret:night}",
            "the secret is kept as {secret:night}",
        ),
        ("tokens: none", "tokens: none"),
        ("", ""),
    ] {
        assert_eq!(without_secrets(text), expected);
        assert_eq!(without_secrets(expected), expected);
    }
}
