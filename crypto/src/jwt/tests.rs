//! The examples of the standards, and the known ways to forge a token.

use aws_lc_rs::hmac;
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::json;

use super::*;

const NOW_MS: i64 = 1_000_000;
const RFC_CLAIMS: &str = "eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFtcGxlLmNvbS9pc19yb290Ijp0cnVlfQ";
const RFC_MODULUS: &str = "ofgWCuLjybRlzo0tZWJjNiuSfb4p4fAkd_wWJcyQoTbji9k0l8W26mPddxHmfHQp-Vaw-4qPCJrcS2mJPMEzP1Pt\
    0Bm4d4QlL-yRT-SFd2lZS-pCgNMsD1W_YpRPEwOWvG6b32690r2jZ47soMZo9wGzjb_7OMg0LOL-bSf63kpaSHSXndS5z5rexMdbBYUsLA9e\
    -KXBdQOS-UTo7WTBEMa2R2CapHg665xsmtdVMTBQY4uDZlxvb3qCo5ZwKh9kG4LT6_I5IhlJH7aGhyxXFvUK-DWNmoudF8NAco9_h9iaGNj8\
    q2ethFkMLs91kzk2PAcDTW9gb54h4FRWyuXpoQ";
const RFC_RS256: &str = "cC4hiUPoj9Eetdgtv3hF80EGrhuB__dzERat0XF9g2VtQgr9PJbu3XOiZj5RZmh7AAuHIm4Bh-0Qc_lF5YKt_O8W\
    2Fp5jujGbds9uJdbF9CUAr7t1dnZcAcQjbKBYNX4BAynRFdiuB--f_nZLgrnbyTyWzO75vRK5h6xBArLIARNPvkSjtQBMHlb1L07Qe7K0Gar\
    ZRmB_eSN9383LcOLn6_dO--xi12jzDwusC-eOkHWEsqtFZESc6BfI7noOPqvhJ1phCnvWh6IeYI2w9QOYEUipUTI8np6LbgGY9Fs98rqVt5A\
    XLIhWkWywlVmtVrBp0igcN_IoypGlUPQGe77Rw";
const RFC_ES256: &str =
    "DtEhU3ljbEg8L38VWAfUAqOyKAM6-Xx-F4GawxaepmXFCgfTjDxw5djxLa8ISlSApmWQxfKTUJqPP3-Kg6NU1Q";

fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

fn set(keys: &[Value]) -> KeySet {
    KeySet::read(json!({ "keys": keys }).to_string().as_bytes()).unwrap()
}

fn pair(seed: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
}

fn public(seed: u8) -> Value {
    json!({"kty": "OKP", "crv": "Ed25519", "kid": "k", "x": encode(pair(seed).public_key())})
}

fn unsigned(header: &Value, changes: &Value) -> String {
    let mut claims = json!({"iss": "idp", "aud": "broker", "sub": "anna", "exp": 2_000});
    claims
        .as_object_mut()
        .unwrap()
        .extend(changes.as_object().unwrap().clone());
    format!(
        "{}.{}",
        encode(header.to_string()),
        encode(claims.to_string())
    )
}

fn signed(seed: u8, header: &Value, changes: &Value) -> String {
    let text = unsigned(header, changes);
    format!("{text}.{}", encode(pair(seed).sign(text.as_bytes())))
}

fn verify(roles_claim: &str, token: &str) -> Result<Identity, JwtError> {
    let rules = Rules {
        issuer: "idp".into(),
        audiences: vec!["broker".into()],
        name_claim: "sub".into(),
        roles_claim: roles_claim.into(),
        roles: vec![("writers".into(), "producer".into())],
    };
    rules.verify(&set(&[public(1)]), token.as_bytes(), NOW_MS)
}

fn check(roles_claim: &str, changes: &Value) -> Result<Identity, JwtError> {
    verify(
        roles_claim,
        &signed(1, &json!({"alg": "EdDSA", "kid": "k"}), changes),
    )
}

#[test]
fn the_examples_of_rfc_7515_verify_and_no_altered_one_does() {
    let keys = set(&[
        json!({"kty": "RSA", "n": RFC_MODULUS, "e": "AQAB"}),
        json!({"kty": "EC", "crv": "P-256",
            "x": "f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU", "y": "x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0"}),
    ]);
    for (header, signature) in [
        ("eyJhbGciOiJSUzI1NiJ9", RFC_RS256),
        ("eyJhbGciOiJFUzI1NiJ9", RFC_ES256),
    ] {
        let token = format!("{header}.{RFC_CLAIMS}.{signature}").into_bytes();
        assert!(
            payload(&keys, &token)
                .unwrap()
                .starts_with(br#"{"iss":"joe""#)
        );
        for place in 0..token.len() {
            let mut altered = token.clone();
            altered[place] ^= 1;
            assert!(payload(&keys, &altered).is_err(), "byte {place}");
        }
    }
    // Java's CVE-2022-21449 accepted a signature of zeros.
    let zeros = format!("eyJhbGciOiJFUzI1NiJ9.{RFC_CLAIMS}.{}", encode([0; 64]));
    assert_eq!(payload(&keys, zeros.as_bytes()), Err(JwtError::Signature));
}

#[test]
fn a_token_cannot_choose_none_or_hmac_over_the_public_key() {
    let key = hmac::Key::new(hmac::HMAC_SHA256, pair(1).public_key().as_ref());
    for algorithm in [json!("none"), json!("None"), json!("HS256"), json!(null)] {
        let text = unsigned(&json!({"alg": algorithm, "kid": "k"}), &json!({}));
        for signature in [String::new(), encode(hmac::sign(&key, text.as_bytes()))] {
            assert_eq!(
                verify("", &format!("{text}.{signature}")),
                Err(JwtError::Algorithm)
            );
        }
    }
}

#[test]
fn a_header_cannot_bring_a_key_or_change_the_use_of_one() {
    for (seed, header, error) in [
        (
            2,
            json!({"alg": "EdDSA", "jwk": public(2)}),
            JwtError::Signature,
        ),
        (
            1,
            json!({"alg": "EdDSA", "kid": "../k"}),
            JwtError::UnknownKey,
        ),
        (1, json!({"alg": "ES256", "kid": "k"}), JwtError::UnknownKey),
        (
            1,
            json!({"alg": "EdDSA", "crit": ["b64"]}),
            JwtError::Malformed,
        ),
    ] {
        assert_eq!(
            verify("", &signed(seed, &header, &json!({}))),
            Err(error),
            "{header}"
        );
    }
}

#[test]
fn issuer_audience_times_and_name_are_checked() {
    for (changes, expected) in [
        (json!({}), Ok(2_030_000)),
        (
            json!({"aud": ["other", "broker"], "nbf": 1_030}),
            Ok(2_030_000),
        ),
        (json!({"exp": 970.5}), Ok(1_000_500)),
        (json!({"exp": 1e300}), Ok(i64::MAX)),
        (json!({"exp": 970}), Err(JwtError::Expired)),
        (json!({"exp": null}), Err(JwtError::Expired)),
        (json!({"nbf": 1_031}), Err(JwtError::Early)),
        (json!({"nbf": "9999"}), Err(JwtError::Early)),
        (json!({"iss": "idp.example"}), Err(JwtError::Issuer)),
        (json!({"iss": ["idp"]}), Err(JwtError::Issuer)),
        (json!({"aud": []}), Err(JwtError::Audience)),
        (json!({"aud": "other broker"}), Err(JwtError::Audience)),
        (json!({"sub": ""}), Err(JwtError::Name)),
        (json!({"sub": "a\nb"}), Err(JwtError::Name)),
        (
            json!({"sub": "x".repeat(NAME_BYTES_MAX + 1)}),
            Err(JwtError::Name),
        ),
        (
            json!({"more": "x".repeat(TOKEN_BYTES_MAX)}),
            Err(JwtError::Malformed),
        ),
    ] {
        assert_eq!(
            check("", &changes).map(|one| one.expires_ms),
            expected,
            "{changes}"
        );
    }
}

#[test]
fn only_mapped_values_give_roles() {
    for (claim, changes, expected) in [
        ("roles", json!({"roles": ["admin", "writers"]}), "producer"),
        ("roles", json!({"roles": "not writers"}), ""),
        ("scope", json!({"scope": "email writers"}), "producer"),
        (
            "realm.roles",
            json!({"realm": {"roles": ["writers"]}}),
            "producer",
        ),
        (
            "https://a.example/r",
            json!({"https://a.example/r": "writers"}),
            "producer",
        ),
        ("sub.roles", json!({}), ""),
    ] {
        assert_eq!(
            check(claim, &changes).unwrap().roles.join(","),
            expected,
            "{changes}"
        );
    }
}

/// Pulsar #22419: the keys of Microsoft Entra have no `alg`.
#[test]
fn a_key_needs_no_algorithm_and_unusable_keys_do_not_spoil_the_set() {
    let good = json!({"kty": "RSA", "use": "sig", "n": RFC_MODULUS, "e": "AQAB"});
    let mixed = set(&[
        json!({"kty": "RSA", "use": "enc", "n": RFC_MODULUS, "e": "AQAB"}),
        json!({"kty": "RSA", "alg": "RSA-OAEP", "n": RFC_MODULUS, "e": "AQAB"}),
        json!({"kty": "RSA", "n": encode([255; 128]), "e": "AQAB"}),
        json!({"kty": "oct", "k": "AAAA"}),
        json!(7),
        good.clone(),
    ]);
    assert_eq!(mixed.count(), 1);
    assert_eq!(mixed, set(&[good]));
}
