//! Principal rules, and the certificates that they are applied to.
//!
//! Owns: the promises of both parsers about arbitrary bytes.
//! Never: verifies a signature: a stranger's certificate is parsed for the log without one.
//! Invariants: a user name is never empty and has no control character; `DEFAULT` gives the subject unchanged.
//! Source: docs/design/security.md#tests.

use tls::{Certificate, Rules};

/// The first line holds the rules, and the rest is a certificate as DER.
///
/// # Panics
/// If an invariant is violated.
pub fn run(data: &[u8]) {
    let mut parts = data.splitn(2, |byte| *byte == b'\n');
    let rules = Rules::parse(&String::from_utf8_lossy(parts.next().unwrap_or_default()));
    let Some(certificate) = parts.next().and_then(Certificate::parse) else {
        return;
    };
    if let Some(user) = Rules::default().user(&certificate) {
        assert_eq!(user, certificate.subject);
    }
    if let Some(user) = rules.ok().and_then(|rules| rules.user(&certificate)) {
        assert!(
            !user.is_empty() && !user.contains(char::is_control),
            "{user:?}"
        );
    }
}
