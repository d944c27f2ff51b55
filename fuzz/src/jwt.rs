//! Key sets, tokens and claims of an identity provider.
//!
//! Owns: the rules of one provider.
//! Never: signs; claims are also judged without a signature, which a fuzzer cannot make.
//! Invariants: no panic; no token passes without keys; an identity has a name, time left and only mapped roles.
//! Source: docs/design/security.md#tests.

use crypto::jwt::{KeySet, Rules};

const NOW_MS: i64 = 1_000_000;

/// The input is three lines: a key set, a token, claims.
///
/// # Panics
/// If an invariant is violated.
pub fn run(data: &[u8]) {
    let mut lines = data.splitn(3, |byte| *byte == b'\n');
    let [keys, token, claims] = std::array::from_fn(|_| lines.next().unwrap_or_default());
    let rules = Rules {
        issuer: "idp".to_owned(),
        audiences: vec!["broker".to_owned()],
        name_claim: "sub".to_owned(),
        roles_claim: "realm.roles".to_owned(),
        roles: vec![("writers".to_owned(), "producer".to_owned())],
    };
    assert!(rules.verify(&KeySet::default(), token, NOW_MS).is_err());
    let keys = KeySet::read(keys).unwrap_or_default();
    let results = [
        rules.verify(&keys, token, NOW_MS),
        rules.judge(claims, NOW_MS),
    ];
    for identity in results.into_iter().flatten() {
        assert!(!identity.name.is_empty());
        assert!(identity.expires_ms > NOW_MS);
        assert!(identity.roles.iter().all(|role| role == "producer"));
    }
}
